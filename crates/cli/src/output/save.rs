//! `--save`: atomically writes the full report to a file that only its owner can read.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

/// The `--save` file cannot be written.
#[derive(Debug, thiserror::Error)]
#[error("{option} {}: {error}; choose a file in an existing, writable directory", path.display())]
pub(crate) struct SaveError {
    option: &'static str,
    path: PathBuf,
    error: std::io::Error,
}

/// The `--save` file. It is created before probing, so that a bad path is reported before there is
/// a result to lose.
#[derive(Debug)]
pub(crate) struct ReportFile {
    option: &'static str,
    path: PathBuf,
    file: NamedTempFile,
}

impl ReportFile {
    /// Creates a temporary file in the same directory as `path`.
    pub(crate) fn prepare(path: &Path) -> Result<Self, SaveError> {
        Self::prepare_for("--save", path)
    }

    /// Prepares a file like [`Self::prepare`], for the option that errors name.
    pub(crate) fn prepare_for(option: &'static str, path: &Path) -> Result<Self, SaveError> {
        let failed = |error| SaveError {
            option,
            path: path.to_owned(),
            error,
        };
        if path.is_dir() {
            return Err(failed(std::io::Error::other("the path is a directory")));
        }
        let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty());
        let dir = dir.unwrap_or_else(|| Path::new("."));
        // `tempfile` uses mode 0600. A report lists addresses and tools that may be confidential.
        let file = tempfile::Builder::new()
            .prefix(".parallax-")
            .tempfile_in(dir)
            .map_err(failed)?;
        Ok(Self {
            option,
            path: path.to_owned(),
            file,
        })
    }

    /// Writes the document and renames the temporary file to the final path.
    pub(crate) fn save(self, document: &impl serde::Serialize) -> Result<(), SaveError> {
        self.save_text(&super::pretty(document))
    }

    /// Writes the text and renames the temporary file to the final path.
    pub(crate) fn save_text(mut self, text: &str) -> Result<(), SaveError> {
        let written = self.file.write_all(text.as_bytes());
        let written = written.and_then(|()| self.file.as_file().sync_all());
        let Self { option, path, file } = self;
        let persisted = written.and_then(|()| {
            file.persist(&path)
                .map(drop)
                .map_err(|persist| persist.error)
        });
        persisted.map_err(|error| SaveError {
            option,
            path,
            error,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_a_bad_path_before_probing() {
        let dir = tempfile::tempdir().unwrap();
        let error = ReportFile::prepare(&dir.path().join("absent/evidence.json")).unwrap_err();
        assert!(error.to_string().starts_with("--save "), "{error}");
        assert!(ReportFile::prepare(dir.path()).is_err());
        drop(ReportFile::prepare(&dir.path().join("evidence.json")).unwrap());
        let left = std::fs::read_dir(dir.path()).unwrap().count();
        assert_eq!(left, 0, "an unsaved report must leave no file behind");
    }
}
