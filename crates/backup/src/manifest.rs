//! The manifest, which lists the files of a backup and proves that it is complete and authentic.

use std::io;

use aws_lc_rs::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

use crate::MAX_FILES;

/// The version of the backup format that this release writes.
const FORMAT: u32 = 1;

/// Metadata about the origin of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct About {
    /// The version of the coordinator that created the backup.
    pub release: String,
    /// The creation time in RFC 3339 format.
    pub made_at: String,
    /// The ID of the key that decrypts the secrets in the backup.
    pub key_id: String,
}

/// The manifest entry of one file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct File {
    /// The file name.
    pub name: String,
    /// The size in bytes.
    pub bytes: u64,
    /// The SHA-256 of the contents, in hexadecimal.
    pub sha256: String,
}

/// The list of files in a backup. It is written after all of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    format: u32,
    /// The origin of the backup.
    #[serde(flatten)]
    pub about: About,
    /// All files except the manifest.
    pub files: Vec<File>,
    /// The authentication tag of [`Self::text`] under the store's key, in hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    seal: Option<String>,
}

/// An invalid or incomplete backup.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ManifestError {
    /// The manifest cannot be parsed.
    #[error("{name}: not a valid backup manifest", name = Manifest::NAME)]
    Unreadable,
    /// The backup has a format version that this release does not support.
    #[error(
        "the backup has format {0}, but this release supports only format {FORMAT}; use the release that created it"
    )]
    Format(u32),
    /// The manifest lists too many files, an unsafe file name or a malformed checksum.
    #[error("{name}: lists too many files, or an invalid file name or checksum", name = Manifest::NAME)]
    Files,
    /// The named file does not match the manifest.
    #[error(
        "{0}: the file is corrupt: its size or checksum does not match the manifest; use another backup"
    )]
    Damaged(String),
    /// The named file is missing.
    #[error("{0}: the file is missing; the backup is incomplete")]
    Missing(String),
}

/// Returns `true` if `name` is a valid backup file name: one path segment without a leading dot.
pub(crate) fn is_valid_name(name: &str) -> bool {
    let legal = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_');
    (1..=100).contains(&name.len()) && !name.starts_with('.') && name.bytes().all(legal)
}

impl File {
    /// Computes the manifest entry of a file with these contents.
    #[must_use]
    pub fn of(name: &str, body: &[u8]) -> Self {
        Self {
            name: name.to_owned(),
            bytes: body.len() as u64,
            sha256: hex::encode(digest(&SHA256, body)),
        }
    }
}

impl Manifest {
    /// The file name of the manifest.
    pub const NAME: &str = "manifest.json";

    pub(crate) const fn new(about: About, files: Vec<File>) -> Self {
        Self {
            format: FORMAT,
            about,
            files,
            seal: None,
        }
    }

    /// Adds the authentication tag that `seal` computes.
    pub(crate) fn sealed(
        self,
        seal: impl FnOnce(&[u8]) -> io::Result<Vec<u8>>,
    ) -> io::Result<Self> {
        let seal = seal(&self.text())?;
        Ok(Self {
            seal: Some(hex::encode(&seal)),
            ..self
        })
    }

    /// Returns the canonical text that the authentication tag covers: one line for the backup and
    /// one for each file. Later releases must produce the same text.
    #[must_use]
    pub fn text(&self) -> Vec<u8> {
        let About {
            release,
            made_at,
            key_id,
        } = &self.about;
        let mut text = format!("{} {release} {made_at} {key_id}\n", self.format);
        for file in &self.files {
            text.push_str(&format!("{} {} {}\n", file.name, file.bytes, file.sha256));
        }
        text.into_bytes()
    }

    /// Returns the authentication tag, or `None` if an older release created the backup or the tag
    /// was removed. A tag that is not valid hexadecimal is returned as empty.
    #[must_use]
    pub fn seal(&self) -> Option<Vec<u8>> {
        let seal = self.seal.as_ref()?;
        Some(hex::decode(seal).unwrap_or_default())
    }

    /// Parses and validates a manifest. It does not verify the authentication tag.
    ///
    /// # Errors
    /// Fails if the manifest is invalid or has an unsupported format version.
    pub fn read(bytes: &[u8]) -> Result<Self, ManifestError> {
        /// The part of the manifest that is the same in every format version.
        #[derive(Deserialize)]
        struct Versioned {
            format: u32,
        }
        let unreadable = |_| ManifestError::Unreadable;
        let versioned: Versioned = serde_json::from_slice(bytes).map_err(unreadable)?;
        if versioned.format != FORMAT {
            return Err(ManifestError::Format(versioned.format));
        }
        let manifest: Self = serde_json::from_slice(bytes).map_err(unreadable)?;
        // These fields are printed, so they must not contain control characters.
        let about = &manifest.about;
        let is_printable =
            |text: &String| text.len() <= 64 && text.bytes().all(|b| b.is_ascii_graphic());
        if ![&about.release, &about.made_at, &about.key_id]
            .into_iter()
            .all(is_printable)
        {
            return Err(ManifestError::Unreadable);
        }
        let is_hash = |text: &str| text.len() == 64 && text.bytes().all(|b| b.is_ascii_hexdigit());
        let is_file = |file: &File| {
            is_valid_name(&file.name) && file.name != Self::NAME && is_hash(&file.sha256)
        };
        if manifest.files.len() > MAX_FILES || !manifest.files.iter().all(is_file) {
            return Err(ManifestError::Files);
        }
        Ok(manifest)
    }

    /// Checks that `received` contains every listed file, with the right size and checksum.
    ///
    /// # Errors
    /// Names the first file that is missing or corrupt.
    pub fn check(&self, received: &[File]) -> Result<(), ManifestError> {
        for file in &self.files {
            let found = received.iter().find(|found| found.name == file.name);
            match found {
                None => return Err(ManifestError::Missing(file.name.clone())),
                Some(found) if found != file => {
                    return Err(ManifestError::Damaged(file.name.clone()));
                }
                Some(_) => {}
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest() -> Manifest {
        let about = About {
            release: "0.1.0".into(),
            made_at: "2026-12-18T00:00:00Z".into(),
            key_id: "00".into(),
        };
        Manifest::new(about, vec![File::of("CURRENT", b"abc")])
    }

    #[test]
    fn reports_missing_and_corrupt_files() {
        let bytes = serde_json::to_vec(&manifest()).unwrap();
        let read = Manifest::read(&bytes).unwrap();
        assert_eq!(read, manifest());
        // FIPS 180-2, appendix B.1.
        let known = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(read.files[0].sha256, known);
        assert_eq!(read.check(&[File::of("CURRENT", b"abc")]), Ok(()));
        let missing = ManifestError::Missing("CURRENT".into());
        assert_eq!(read.check(&[]), Err(missing));
        let damaged = ManifestError::Damaged("CURRENT".into());
        assert_eq!(read.check(&[File::of("CURRENT", b"abd")]), Err(damaged));
    }

    /// Changing any field changes the canonical text, which invalidates the tag.
    #[test]
    fn the_tag_covers_every_field() {
        let sealed = manifest().sealed(|text| Ok(text.to_vec())).unwrap();
        let written = serde_json::to_string(&sealed).unwrap();
        let read = Manifest::read(written.as_bytes()).unwrap();
        assert_eq!(read.seal(), Some(read.text()));
        let (sum, other) = (read.files[0].sha256.as_str(), "0".repeat(64));
        for (from, to) in [
            ("0.1.0", "0.1.1"),
            ("2026", "2027"),
            (r#""key_id":"00""#, r#""key_id":"01""#),
            ("CURRENT", "CURRENT2"),
            (r#""bytes":3"#, r#""bytes":4"#),
            (sum, other.as_str()),
        ] {
            let changed = written.replacen(from, to, 1);
            assert_ne!(changed, written, "{from}");
            let read = Manifest::read(changed.as_bytes()).unwrap();
            assert_ne!(read.seal(), Some(read.text()), "{from}");
        }
        assert_eq!(manifest().seal(), None);
    }

    #[test]
    fn rejects_unsafe_names_and_invalid_manifests() {
        assert!(is_valid_name("000012.sst") && is_valid_name("MANIFEST-000005"));
        for name in ["", "..", ".hidden", "a/b", "/etc/passwd", "a b", "é"] {
            assert!(!is_valid_name(name), "{name}");
            let mut hostile = manifest();
            hostile.files[0].name = name.into();
            let bytes = serde_json::to_vec(&hostile).unwrap();
            assert_eq!(Manifest::read(&bytes), Err(ManifestError::Files));
        }
        assert_eq!(Manifest::read(b"{}"), Err(ManifestError::Unreadable));
        let mut hostile = manifest();
        hostile.about.made_at = "\u{1b}[2J".into();
        let bytes = serde_json::to_vec(&hostile).unwrap();
        assert_eq!(Manifest::read(&bytes), Err(ManifestError::Unreadable));
        let newer = br#"{"format": 2, "parts": []}"#;
        assert_eq!(Manifest::read(newer), Err(ManifestError::Format(2)));
    }
}
