//! Reads files with a size limit. The limit applies to the bytes that are read and not to the
//! file's metadata, so pipes and devices such as `/dev/stdin` work and are limited too.
//!
//! An oversized file gives [`ErrorKind::FileTooLarge`], and an unknown encoding gives
//! [`ErrorKind::InvalidData`]. No error includes the file's contents.

use std::fs::File;
use std::io::{Error, ErrorKind, Read, Result};
use std::path::Path;

use crate::text::{decode, trim};

/// Maximum size of a file with a key, token or password.
pub const MAX_SECRET_BYTES: usize = 64 << 10;
/// Maximum size of a PEM file. A bundle of all public CAs takes about 250 KiB.
pub const MAX_PEM_BYTES: usize = 4 << 20;

/// Opens a file for reading.
///
/// # Errors
/// If a systemd service may not read the file, the error explains how to pass it in.
pub fn open(path: impl AsRef<Path>) -> Result<File> {
    let path = path.as_ref();
    File::open(path).map_err(|error| {
        // Unlike `INVOCATION_ID`, this variable is not set in a desktop's terminal.
        let is_service = std::env::var_os("STATE_DIRECTORY").is_some();
        if !is_service || error.kind() != ErrorKind::PermissionDenied {
            return error;
        }
        let name = path.file_name().unwrap_or_default().display();
        let folder = std::env::var("CREDENTIALS_DIRECTORY").unwrap_or_else(|_| "/run/credentials/UNIT".to_owned());
        let message = format!(
            "{error}; the service has its own user, so add `LoadCredential={name}:{}` with `systemctl edit`, \
             and use the path {folder}/{name} instead",
            path.display()
        );
        Error::new(error.kind(), message)
    })
}

fn bytes_from(source: impl Read, limit: usize) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(limit as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > limit {
        let message = format!("is larger than the limit of {}", crate::size::show(limit));
        return Err(Error::new(ErrorKind::FileTooLarge, message));
    }
    Ok(bytes)
}

/// Reads a text file of at most `limit` bytes in any Unicode encoding.
///
/// # Errors
/// Fails if the file is unreadable, is too large or is not text.
pub fn text(path: impl AsRef<Path>, limit: usize) -> Result<String> {
    text_from(open(path)?, limit)
}

/// Like [`text()`], for an open file or stream.
///
/// # Errors
/// Fails like [`text()`].
pub fn text_from(source: impl Read, limit: usize) -> Result<String> {
    let bytes = bytes_from(source, limit)?;
    let text = decode(&bytes).map_err(|error| Error::new(ErrorKind::InvalidData, error))?;
    Ok(text.into_owned())
}

/// Reads a key, token or password, without the white space and invisible characters around it.
///
/// # Errors
/// Fails like [`text()`], with a limit of [`MAX_SECRET_BYTES`].
pub fn secret(path: impl AsRef<Path>) -> Result<String> {
    secret_from(open(path)?)
}

/// Like [`secret`], for an open file or stream.
///
/// # Errors
/// Fails like [`secret`].
pub fn secret_from(source: impl Read) -> Result<String> {
    Ok(trim(&text_from(source, MAX_SECRET_BYTES)?).to_owned())
}

/// Reads a PEM file as UTF-8 and trims each line. A PEM parser silently skips a section whose first
/// line starts with a space or a byte order mark, as it does after two files were concatenated.
///
/// # Errors
/// Fails if the file is unreadable or is larger than [`MAX_PEM_BYTES`].
pub fn pem(path: impl AsRef<Path>) -> Result<Vec<u8>> {
    let bytes = bytes_from(open(path)?, MAX_PEM_BYTES)?;
    // The comments between sections may be in any encoding.
    let (text, ..) = encoding_rs::UTF_8.decode(&bytes);
    let lines = text.lines().flat_map(|line| line.split('\r'));
    let lines = lines.flat_map(|line| [trim(line), "\n"]);
    Ok(lines.collect::<String>().into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_decoded_and_trimmed() {
        for bytes in [&b"ab"[..], b"\xef\xbb\xbfab\r\n", b"\xff\xfea\0b\0\r\0\n\0"] {
            assert_eq!(secret_from(bytes).unwrap(), "ab");
        }
    }

    #[test]
    fn an_endless_stream_ends_at_the_limit() {
        let error = secret_from(std::io::repeat(b'x')).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::FileTooLarge);
        assert_eq!(error.to_string(), "is larger than the limit of 64 KiB");
        assert_eq!(text_from(&b"abc"[..], 3).unwrap(), "abc");
    }

    #[test]
    fn pem_lines_start_at_the_margin() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, b"\xef\xbb\xbf-A\r\n# \xe9\n\xef\xbb\xbf-B\n  -C").unwrap();
        assert_eq!(pem(&file).unwrap(), "-A\n# \u{fffd}\n-B\n-C\n".as_bytes());
    }
}
