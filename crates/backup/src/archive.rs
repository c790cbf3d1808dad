//! Writes and reads the tar stream in which the coordinator sends a backup: the files of a
//! directory, followed by the manifest.

use std::fs;
use std::io::{self, BufReader, Read, Write};
use std::mem::ManuallyDrop;
use std::path::Path;

use aws_lc_rs::digest::{Context, SHA256};
use bytes::{Buf as _, Bytes, BytesMut};

use crate::manifest::{About, File, Manifest, is_valid_name};
use crate::{MAX_FILE_BYTES, MAX_FILES};

/// The size of the buffer for reading a file.
const READ_BUFFER_BYTES: usize = 256 << 10;
/// The size of a tar header. File contents are padded to a multiple of it.
const BLOCK: usize = 512;

/// Writes the files in `folder` and their manifest to `out` as a ustar archive. The files must not
/// change during the call. `seal` computes the tag that authenticates the manifest.
///
/// # Errors
/// Fails if a file cannot be read, `seal` fails or `out` cannot be written.
pub fn pack(
    folder: &Path,
    about: About,
    seal: impl FnOnce(&[u8]) -> io::Result<Vec<u8>>,
    out: &mut impl Write,
) -> io::Result<()> {
    let mut names = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name().into_string();
        let name = name.ok().filter(|name| is_valid_name(name));
        let invalid = || io::Error::other("a store file has a name that a backup does not allow");
        names.push(name.ok_or_else(invalid)?);
    }
    names.sort_unstable();
    // Dropping a builder writes the end-of-archive marker. After an error, that would make a
    // partial archive look complete and could block on a stalled writer again.
    let mut builder = ManuallyDrop::new(tar::Builder::new(out));
    let mut files = Vec::new();
    for name in names {
        files.push(append_file(&mut builder, folder, name)?);
    }
    let manifest = Manifest::new(about, files).sealed(seal)?;
    let manifest = serde_json::to_vec_pretty(&manifest)?;
    builder.append(
        &header(Manifest::NAME, manifest.len() as u64)?,
        &manifest[..],
    )?;
    ManuallyDrop::into_inner(builder).into_inner()?.flush()
}

/// Appends one file and returns its manifest entry.
fn append_file(
    builder: &mut tar::Builder<impl Write>,
    folder: &Path,
    name: String,
) -> io::Result<File> {
    let file = fs::File::open(folder.join(&name))?;
    let bytes = file.metadata()?.len();
    let mut reader = HashingReader {
        inner: BufReader::with_capacity(READ_BUFFER_BYTES, file).take(bytes),
        hash: Context::new(&SHA256),
    };
    builder.append(&header(&name, bytes)?, &mut reader)?;
    if reader.inner.limit() > 0 {
        let problem = format!("{name} became shorter during the backup");
        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, problem));
    }
    Ok(File {
        name,
        bytes,
        sha256: hex::encode(reader.hash.finish()),
    })
}

/// Returns the header of a regular file that only its owner may read.
fn header(name: &str, size: u64) -> io::Result<tar::Header> {
    let mut header = tar::Header::new_ustar();
    header.set_path(name)?;
    header.set_entry_type(tar::EntryType::Regular);
    header.set_mode(0o600);
    header.set_uid(0);
    header.set_gid(0);
    header.set_size(size);
    header.set_cksum();
    Ok(header)
}

/// Returns the name and size from a ustar header. Returns `None` if the header is corrupt, or does
/// not describe a regular file with a valid backup file name.
fn parse_header(block: &[u8; BLOCK]) -> Option<(String, u64)> {
    let mut archive = tar::Archive::new(&block[..]);
    // In raw mode, pax and GNU extension headers are returned as entries and rejected below.
    let entry = archive.entries().ok()?.raw(true).next()?.ok()?;
    let header = entry.header();
    let name = String::from_utf8(header.as_ustar()?.path_bytes().into_owned()).ok()?;
    (header.entry_type().is_file() && is_valid_name(&name)).then(|| (name, entry.size()))
}

struct HashingReader<R> {
    inner: R,
    hash: Context,
}

impl<R: Read> Read for HashingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.inner.read(buffer)?;
        self.hash.update(&buffer[..read]);
        Ok(read)
    }
}

/// A stream that is not a valid backup archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    /// A header is corrupt, or describes something that a backup cannot contain.
    #[error("the response is not a backup: it contains an invalid tar header")]
    Head,
    /// The archive exceeds [`MAX_FILES`] or [`MAX_FILE_BYTES`].
    #[error("the response is not a backup: it has too many files, or a file is too large")]
    TooLarge,
}

/// Extracts files from an archive as its bytes arrive. It buffers one file at a time, provided that
/// the caller calls [`Self::poll`] until it returns `None` after each [`Self::push`].
#[derive(Debug, Default)]
pub struct Unpacker {
    buffer: BytesMut,
    /// The name and size of the file that is being received.
    current: Option<(String, usize)>,
    files: usize,
    has_ended: bool,
}

impl Unpacker {
    /// Adds the next bytes of the archive. Bytes after its end are ignored.
    pub fn push(&mut self, bytes: &[u8]) {
        if !self.has_ended {
            self.buffer.extend_from_slice(bytes);
        }
    }

    /// Returns the name and contents of the next complete file, or `None` if more bytes are needed
    /// or the archive has ended.
    ///
    /// # Errors
    /// Fails if the stream is not a valid backup archive.
    pub fn poll(&mut self) -> Result<Option<(String, Bytes)>, ArchiveError> {
        if self.current.is_none() {
            let Some(block) = self.buffer.first_chunk::<BLOCK>() else {
                return Ok(None);
            };
            if block.iter().all(|byte| *byte == 0) {
                (self.has_ended, self.buffer) = (true, BytesMut::new());
                return Ok(None);
            }
            let (name, size) = parse_header(block).ok_or(ArchiveError::Head)?;
            self.files += 1;
            let size = usize::try_from(size).ok();
            let size = size.filter(|size| *size <= MAX_FILE_BYTES && self.files <= MAX_FILES + 1);
            self.current = Some((name, size.ok_or(ArchiveError::TooLarge)?));
            self.buffer.advance(BLOCK);
        }
        let is_complete =
            |(_, size): &mut (String, usize)| self.buffer.len() >= size.next_multiple_of(BLOCK);
        let Some((name, size)) = self.current.take_if(is_complete) else {
            return Ok(None);
        };
        let mut body = self.buffer.split_to(size.next_multiple_of(BLOCK));
        body.truncate(size);
        Ok(Some((name, body.freeze())))
    }

    /// Returns `true` once the end-of-archive marker has been read.
    #[must_use]
    pub const fn has_ended(&self) -> bool {
        self.has_ended
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn about() -> About {
        About {
            release: "0.1.0".into(),
            made_at: "2026-12-18T00:00:00Z".into(),
            key_id: "00".into(),
        }
    }

    fn seal(_: &[u8]) -> io::Result<Vec<u8>> {
        Ok(vec![7])
    }

    #[test]
    fn round_trips_in_chunks_of_any_size() {
        let folder = tempfile::tempdir().unwrap();
        let large = vec![7; READ_BUFFER_BYTES + 3];
        fs::write(folder.path().join("000009.sst"), &large).unwrap();
        fs::write(folder.path().join("CURRENT"), b"x").unwrap();
        fs::write(folder.path().join("empty.log"), b"").unwrap();
        let mut archive = Vec::new();
        pack(folder.path(), about(), seal, &mut archive).unwrap();
        for cut in [1, 511, 4096, archive.len()] {
            let (mut unpacker, mut files) = (Unpacker::default(), Vec::new());
            for part in archive.chunks(cut) {
                unpacker.push(part);
                while let Some((name, body)) = unpacker.poll().unwrap() {
                    files.push((name, body));
                }
            }
            assert!(unpacker.has_ended());
            let names: Vec<&str> = files.iter().map(|(name, _)| &name[..]).collect();
            assert_eq!(
                names,
                ["000009.sst", "CURRENT", "empty.log", "manifest.json"]
            );
            assert_eq!(files[0].1, large);
            let manifest = Manifest::read(&files.pop().unwrap().1).unwrap();
            assert_eq!(manifest.seal(), Some(vec![7]));
            let files: Vec<File> = files.iter().map(|(n, body)| File::of(n, body)).collect();
            assert_eq!(manifest.check(&files), Ok(()));
        }
    }

    #[test]
    fn system_tar_extracts_the_archive() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("store")).unwrap();
        fs::write(folder.path().join("store/CURRENT"), b"x").unwrap();
        let archive = folder.path().join("backup.tar");
        let mut out = fs::File::create(&archive).unwrap();
        pack(&folder.path().join("store"), about(), seal, &mut out).unwrap();
        let tar = std::process::Command::new("tar")
            .args(["-xf", "backup.tar"])
            .current_dir(folder.path())
            .output()
            .unwrap();
        assert!(tar.status.success() && tar.stderr.is_empty(), "{tar:?}");
        assert_eq!(fs::read(folder.path().join("CURRENT")).unwrap(), b"x");
        assert!(folder.path().join(Manifest::NAME).exists());
    }

    fn unpack_header(block: &[u8]) -> Result<Option<(String, Bytes)>, ArchiveError> {
        let mut unpacker = Unpacker::default();
        unpacker.push(block);
        unpacker.poll()
    }

    #[test]
    fn rejects_anything_but_regular_files_with_plain_names() {
        assert_eq!(unpack_header(&[b'<'; BLOCK]), Err(ArchiveError::Head));
        let with = |change: &dyn Fn(&mut tar::UstarHeader)| {
            let mut header = header("a", 0).unwrap();
            change(header.as_ustar_mut().unwrap());
            header.set_cksum();
            unpack_header(header.as_bytes())
        };
        assert_eq!(with(&|_| {}), Ok(Some(("a".to_owned(), Bytes::new()))));
        for name in ["../etc/passwd", "/etc/passwd", "a/b", "a\\b", ".."] {
            let found = with(&|h| h.name[..name.len()].copy_from_slice(name.as_bytes()));
            assert_eq!(found, Err(ArchiveError::Head), "{name}");
        }
        assert_eq!(with(&|h| h.prefix[0] = b'b'), Err(ArchiveError::Head));
        assert_eq!(with(&|h| h.magic = [0; 6]), Err(ArchiveError::Head));
        // Links, devices, directories, FIFOs, pax and GNU extensions, and sparse files.
        for kind in *b"1234567xgLKS" {
            let found = with(&|h| h.typeflag = [kind]);
            assert_eq!(found, Err(ArchiveError::Head), "{}", char::from(kind));
        }
        for size in [2 << 30, 1 << 40] {
            let found = unpack_header(header("a", size).unwrap().as_bytes());
            assert_eq!(found, Err(ArchiveError::TooLarge));
        }
    }

    #[test]
    fn rejects_a_corrupt_header() {
        let good = *header("CURRENT", 0o1234).unwrap().as_bytes();
        assert_eq!(parse_header(&good), Some(("CURRENT".to_owned(), 0o1234)));
        // A byte of the name, the size, the type and the magic number.
        for at in [0, 133, 156, 257] {
            let mut corrupt = good;
            corrupt[at] ^= 1;
            assert_eq!(parse_header(&corrupt), None, "byte {at}");
        }
        assert_eq!(parse_header(&[0; BLOCK]), None);
    }

    /// Coordinators and CLIs of different releases must be able to exchange backups.
    #[test]
    fn headers_are_compatible_with_release_0_1_0() {
        let mut old = [0; BLOCK];
        for (at, field) in [
            (0, "CURRENT"),
            (100, "0000600\x000000000\x000000000"),
            (124, "00000001234\x0000000000000"),
            (148, "007002\0 0"),
            (257, "ustar\x0000"),
        ] {
            old[at..at + field.len()].copy_from_slice(field.as_bytes());
        }
        assert_eq!(parse_header(&old), Some(("CURRENT".to_owned(), 0o1234)));
        // Only the padding of the checksum differs, and that release accepts both forms.
        old[148..156].copy_from_slice(b"0007002\0");
        assert_eq!(header("CURRENT", 0o1234).unwrap().as_bytes(), &old);
    }

    #[test]
    fn a_failed_backup_has_no_end_marker() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("CURRENT"), b"x").unwrap();
        let mut archive = Vec::new();
        let failing_seal = |_: &[u8]| Err(io::Error::other("no key"));
        pack(folder.path(), about(), failing_seal, &mut archive).unwrap_err();
        assert_eq!(archive.len(), 2 * BLOCK, "one header and one data block");
    }
}
