//! Reads a consistent snapshot of the files in the monitors directory.

use std::collections::BTreeMap;
use std::path::Path;

use model::file::{DefinitionFile, Format, MAX_FILE_BYTES, Source};
use resource::{Definition, parse_definitions};

/// Limits on the number of files and their total size, well above what the maximum number of
/// monitors needs.
const MAX_FILES: usize = 1000;
const MAX_BYTES: usize = 16 << 20;
/// Maximum number of rereads to get the same contents twice in a row.
const MAX_REREADS: usize = 3;

/// File contents by file name.
pub(super) type Contents = BTreeMap<String, String>;

/// Reads the monitor files in a directory. Files can be replaced while they are read one by one, so
/// the directory is read until two consecutive reads match.
pub(super) fn contents(folder: &Path) -> Result<Contents, String> {
    let mut before = read_once(folder)?;
    for _ in 0..MAX_REREADS {
        let now = read_once(folder)?;
        if now == before {
            return Ok(now);
        }
        before = now;
    }
    Err("the files changed while they were being read; they will be read again".to_owned())
}

/// Parses all files into one set of monitors and resources.
pub(super) fn parse(contents: &Contents) -> Result<(DefinitionFile, Vec<Definition>), String> {
    let sources = contents.iter().filter_map(|(name, text)| {
        let format = Format::of_name(name)?;
        Some(Source { name, text, format })
    });
    let variable = |name: &str| std::env::var(name).ok();
    let parsed = parse_definitions(&sources.collect::<Vec<_>>(), &variable);
    parsed.map_err(|problems| problems.to_string())
}

/// Reads each file once. Follows symlinks, because the files of a mounted ConfigMap are symlinks.
fn read_once(folder: &Path) -> Result<Contents, String> {
    let with_path = |error: std::io::Error| format!("{}: {error}", folder.display());
    let mut contents = Contents::new();
    let mut bytes = 0;
    for entry in std::fs::read_dir(folder).map_err(with_path)? {
        let entry = entry.map_err(with_path)?;
        let Some(name) = monitor_file_name(&entry.file_name()) else {
            continue;
        };
        let path = entry.path();
        let file_error = |problem: String| format!("{}: {problem}", model::text::line(&name, 200));
        let metadata = std::fs::metadata(&path).map_err(|error| file_error(error.to_string()))?;
        if !metadata.is_file() {
            return Err(file_error("is not a regular file".to_owned()));
        }
        if metadata.len() > MAX_FILE_BYTES as u64 {
            return Err(file_error(format!(
                "is larger than {MAX_FILE_BYTES} bytes; split it into several files"
            )));
        }
        let text = input::file::text(&path, MAX_FILE_BYTES);
        let text = text.map_err(|error| file_error(error.to_string()))?;
        bytes += text.len();
        contents.insert(name, text);
        if contents.len() > MAX_FILES || bytes > MAX_BYTES {
            let limit = format!("{MAX_FILES} files or {MAX_BYTES} bytes in total");
            return Err(format!(
                "{}: exceeds the limit of {limit}",
                folder.display()
            ));
        }
    }
    Ok(contents)
}

/// Returns `name` if it is the name of a monitor file. Dotfiles are ignored, because editors and
/// the volume itself create them.
fn monitor_file_name(name: &std::ffi::OsStr) -> Option<String> {
    let name = name.to_str()?;
    let is_monitor_file = !name.starts_with('.') && Format::of_name(name).is_some();
    is_monitor_file.then(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// In a ConfigMap volume, each file is a symlink through `..data`, a directory symlink that is
    /// swapped on every update.
    #[cfg(unix)]
    #[test]
    fn a_mounted_config_map_is_read_through_its_links() {
        use std::os::unix::fs::symlink;

        let volume = tempfile::tempdir().unwrap();
        let at = |name: &str| volume.path().join(name);
        for (revision, text) in [("..1", "monitors: []"), ("..2", "monitors: {}")] {
            std::fs::create_dir(at(revision)).unwrap();
            std::fs::write(at(revision).join("a.yaml"), text).unwrap();
        }
        symlink("..1", at("..data")).unwrap();
        symlink("..data/a.yaml", at("a.yaml")).unwrap();
        std::fs::write(at("README"), "no monitors").unwrap();
        std::fs::write(at(".a.yaml"), "an editor's temporary file").unwrap();
        let read = || contents(volume.path()).unwrap();
        let expected = |text: &str| Contents::from([("a.yaml".to_owned(), text.to_owned())]);
        assert_eq!(read(), expected("monitors: []"));
        symlink("..2", at("..new")).unwrap();
        std::fs::rename(at("..new"), at("..data")).unwrap();
        assert_eq!(read(), expected("monitors: {}"));
    }

    #[test]
    fn errors_name_the_unreadable_file() {
        let folder = tempfile::tempdir().unwrap();
        let missing = contents(&folder.path().join("none")).unwrap_err();
        assert!(missing.contains("none: No such file"), "{missing}");
        std::fs::write(folder.path().join("a.json"), [0xff]).unwrap();
        let binary = contents(folder.path()).unwrap_err();
        assert!(binary.starts_with("a.json: "), "{binary}");
        std::fs::write(folder.path().join("a.json"), "{}").unwrap();
        let problem = parse(&contents(folder.path()).unwrap()).unwrap_err();
        assert!(
            problem.starts_with("a.json: defines no monitors"),
            "{problem}"
        );
        std::fs::create_dir(folder.path().join("b.toml")).unwrap();
        let folder = contents(folder.path()).unwrap_err();
        assert_eq!(folder, "b.toml: is not a regular file");
    }
}
