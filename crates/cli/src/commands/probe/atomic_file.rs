//! Writes a file so that no reader sees half of it.

use std::io::Write as _;
use std::path::Path;

/// Replaces a file atomically. A path that is not a regular file, such as a pipe, is written to
/// directly.
pub(crate) fn replace(path: &Path, text: &str) -> std::io::Result<()> {
    let target = match std::fs::canonicalize(path) {
        Ok(target) if target.is_file() => target,
        Ok(other) => return std::fs::write(other, text),
        Err(_) => path.to_owned(),
    };
    let mut name = target.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{}.part", std::process::id()));
    let part = target.with_file_name(name);
    let written = std::fs::File::create(&part)
        .and_then(|mut file| {
            file.write_all(text.as_bytes())?;
            file.sync_all()
        })
        .and_then(|()| std::fs::rename(&part, &target));
    if written.is_err() {
        let _ = std::fs::remove_file(&part);
    }
    written
}
