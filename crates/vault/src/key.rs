//! Symmetric keys and key files.

use std::fmt;
use std::fs::{File, OpenOptions, Permissions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::digest::{Context, SHA256};

/// Length of a key in bytes.
pub(crate) const KEY_LEN: usize = 32;
/// Length of a key ID in bytes.
pub(crate) const ID_LEN: usize = 8;
/// Minimum number of distinct byte values in a key. About one random key in 10^30 has fewer.
const MIN_DISTINCT_BYTES: usize = 12;

/// An error in loading or creating a key file.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The file cannot be read or created.
    #[error("{}: {error}", path.display())]
    Io {
        /// The key file.
        path: PathBuf,
        /// The underlying error.
        error: io::Error,
    },
    /// The file's permissions give other users access.
    #[error("{}: the key file is accessible to other users (mode {mode:o}); run `chmod {advised:o}` on it", path.display())]
    Readable {
        /// The key file.
        path: PathBuf,
        /// The file's permission bits.
        mode: u32,
        /// The recommended permission bits.
        advised: u32,
    },
    /// The file contains neither 32 bytes nor 64 hexadecimal digits.
    #[error("{}: invalid key file: expected {KEY_LEN} bytes or their hexadecimal form, but its length is {len}; if it is text, save it as UTF-8; otherwise restore it from a backup, or delete it together with the data that it encrypts", path.display())]
    Length {
        /// The key file.
        path: PathBuf,
        /// The number of bytes read from the file.
        len: usize,
    },
    /// The key looks like text or a pattern, so it could be guessed.
    #[error("{}: the key file contains text or a pattern, not a random key; generate one with `head -c {KEY_LEN} /dev/urandom`", .0.display())]
    NotRandom(PathBuf),
}

/// The users who may read a key file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AllowedReaders {
    /// Only the owner. This applies to files that the daemon creates.
    Owner,
    /// The owner and the group, as is usual for Kubernetes volumes and systemd credentials.
    Group,
}

impl AllowedReaders {
    /// Returns the permission bits that must not be set.
    const fn forbidden_bits(self) -> u32 {
        match self {
            Self::Owner => 0o077,
            Self::Group => 0o027,
        }
    }

    /// Returns the mode to recommend in error messages.
    const fn recommended_mode(self) -> u32 {
        match self {
            Self::Owner => 0o600,
            Self::Group => 0o440,
        }
    }
}

/// Identifies a key. It is a truncated hash and does not reveal the key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyId(pub(crate) [u8; ID_LEN]);

impl KeyId {
    /// Parses a key ID. Returns `None` unless `bytes` is 8 bytes long.
    #[must_use]
    pub fn of(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }

    /// Returns the 8 bytes of the ID.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// Maximum number of bytes read from a key file. Valid files are much smaller.
const MAX_FILE_BYTES: u64 = 4096;

/// Decodes a key that is written as 64 hexadecimal digits.
fn decode_hex(text: &[u8]) -> Option<Vec<u8>> {
    hex::decode(text).ok().filter(|key| key.len() == KEY_LEN)
}

/// Returns `false` for printable text and for repetitive patterns.
fn looks_random(bytes: &[u8]) -> bool {
    let values: std::collections::BTreeSet<&u8> = bytes.iter().collect();
    values.len() >= MIN_DISTINCT_BYTES && !bytes.iter().all(|byte| (0x20..0x7f).contains(byte))
}

/// Encryption or decryption failed. Decryption fails if the key or context is wrong, or if the
/// ciphertext was modified.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the value is corrupt or was encrypted with another key")]
pub struct SealError;

/// An AES-256-GCM key.
pub struct Key {
    id: KeyId,
    cipher: RandomizedNonceKey,
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key")
    }
}

impl Key {
    /// Loads a key from a file that contains 32 raw bytes or 64 hexadecimal digits.
    ///
    /// # Errors
    /// Fails if the file cannot be read, is accessible to anyone but its owner, or does not contain
    /// a valid key.
    pub fn open(path: &Path) -> Result<Self, OpenError> {
        Self::read(path, AllowedReaders::Owner)
    }

    /// Loads a key from an externally managed file, such as a systemd credential or a Kubernetes
    /// volume. Unlike [`Self::open`], this allows the file's group to read it.
    ///
    /// # Errors
    /// Otherwise fails like [`Self::open`].
    pub fn open_given(path: &Path) -> Result<Self, OpenError> {
        Self::read(path, AllowedReaders::Group)
    }

    /// Loads a key from a file, or generates one and saves it if the file does not exist.
    ///
    /// # Errors
    /// Fails like [`Self::open`], or if the file cannot be created.
    pub fn open_or_create(path: &Path) -> Result<Self, OpenError> {
        if path.exists() {
            return Self::open(path);
        }
        Self::create(path).map_err(|error| OpenError::Io {
            path: path.to_owned(),
            error,
        })
    }

    fn read(path: &Path, readers: AllowedReaders) -> Result<Self, OpenError> {
        let io = |error| OpenError::Io {
            path: path.to_owned(),
            error,
        };
        let file = input::file::open(path).map_err(io)?;
        let mode = file.metadata().map_err(io)?.mode() & 0o777;
        if mode & readers.forbidden_bits() != 0 {
            return Err(OpenError::Readable {
                path: path.to_owned(),
                mode,
                advised: readers.recommended_mode(),
            });
        }
        let mut bytes = Vec::new();
        file.take(MAX_FILE_BYTES)
            .read_to_end(&mut bytes)
            .map_err(io)?;
        let length_error = || OpenError::Length {
            path: path.to_owned(),
            len: bytes.len(),
        };
        let key = if bytes.len() == KEY_LEN {
            bytes.clone()
        } else {
            let text = input::text::decode(&bytes).map_err(|_| length_error())?;
            decode_hex(input::text::trim(&text).as_bytes()).ok_or_else(length_error)?
        };
        if !looks_random(&key) {
            return Err(OpenError::NotRandom(path.to_owned()));
        }
        Self::from_bytes(&key).ok_or_else(length_error)
    }

    /// Returns the key's ID.
    #[must_use]
    pub const fn id(&self) -> KeyId {
        self.id
    }

    /// Generates a key and saves it. The file is synced under a temporary name and then renamed, so
    /// a crash cannot leave a partial key.
    fn create(path: &Path) -> io::Result<Self> {
        let mut bytes = [0; KEY_LEN];
        aws_lc_rs::rand::fill(&mut bytes)
            .map_err(|_| io::Error::other("the random number generator failed"))?;
        let temporary = path.with_extension("new");
        let mut file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&temporary)?;
        file.set_permissions(Permissions::from_mode(0o600))?;
        file.write_all(&bytes)?;
        file.sync_all()?;
        std::fs::rename(&temporary, path)?;
        if let Some(folder) = path
            .parent()
            .filter(|folder| !folder.as_os_str().is_empty())
        {
            File::open(folder)?.sync_all()?;
        }
        Self::from_bytes(&bytes).ok_or_else(|| io::Error::other("cannot initialise the cipher"))
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let exact = bytes.len() == KEY_LEN;
        let cipher = exact.then(|| RandomizedNonceKey::new(&AES_256_GCM, bytes));
        let cipher = cipher?.ok()?;
        // The prefix separates this hash from any other hash of the same key.
        let mut hash = Context::new(&SHA256);
        hash.update(b"parallax key id");
        hash.update(bytes);
        let hash = hash.finish();
        let id = KeyId(*hash.as_ref().first_chunk()?);
        Some(Self { id, cipher })
    }

    /// Encrypts `plain` and binds it to `context`.
    ///
    /// # Errors
    /// Fails if the system's random number generator fails.
    pub fn seal(&self, context: &[u8], plain: &[u8]) -> Result<Vec<u8>, SealError> {
        let mut sealed = plain.to_vec();
        let nonce = self
            .cipher
            .seal_in_place_append_tag(Aad::from(context), &mut sealed);
        let nonce = nonce.map_err(|_| SealError)?;
        let mut output = nonce.as_ref().to_vec();
        output.append(&mut sealed);
        Ok(output)
    }

    /// Decrypts the output of [`Self::seal`].
    ///
    /// # Errors
    /// Fails if the key or context differs, or if the ciphertext was modified.
    pub fn open_sealed(&self, context: &[u8], sealed: &[u8]) -> Result<Vec<u8>, SealError> {
        let (nonce, body) = sealed.split_at_checked(NONCE_LEN).ok_or(SealError)?;
        let nonce = Nonce::try_assume_unique_for_key(nonce).map_err(|_| SealError)?;
        let mut body = body.to_vec();
        let plain = self
            .cipher
            .open_in_place(nonce, Aad::from(context), &mut body);
        plain.map(|plain| plain.to_vec()).map_err(|_| SealError)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decrypts_only_with_the_same_key_and_context() {
        let folder = tempfile::tempdir().unwrap();
        let key = Key::open_or_create(&folder.path().join("a.key")).unwrap();
        let reloaded = Key::open(&folder.path().join("a.key")).unwrap();
        let other = Key::open_or_create(&folder.path().join("b.key")).unwrap();
        let sealed = key.seal(b"docs", b"Bearer s3cret").unwrap();
        assert!(!sealed.windows(6).any(|part| part == b"s3cret"));
        assert_ne!(sealed, key.seal(b"docs", b"Bearer s3cret").unwrap());
        assert_eq!(
            reloaded.open_sealed(b"docs", &sealed).unwrap(),
            b"Bearer s3cret"
        );
        assert_eq!(other.open_sealed(b"docs", &sealed), Err(SealError));
        assert_eq!(key.open_sealed(b"shop", &sealed), Err(SealError));
        let mut corrupt = sealed;
        *corrupt.last_mut().unwrap() ^= 1;
        assert_eq!(key.open_sealed(b"docs", &corrupt), Err(SealError));
        assert_eq!(key.open_sealed(b"docs", &corrupt[..5]), Err(SealError));
    }

    #[test]
    fn rejects_key_files_with_loose_permissions_or_wrong_length() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("secrets.key");
        assert!(Key::open(&path).is_err(), "open does not create a key");
        Key::open_or_create(&path).unwrap();
        let mode = |path: &Path| path.metadata().unwrap().mode() & 0o777;
        assert_eq!(mode(&path), 0o600);
        std::fs::set_permissions(&path, Permissions::from_mode(0o640)).unwrap();
        let error = Key::open(&path).unwrap_err().to_string();
        assert!(
            error.contains("secrets.key: the key file is accessible to other users (mode 640)")
        );
        Key::open_given(&path).unwrap();
        std::fs::set_permissions(&path, Permissions::from_mode(0o444)).unwrap();
        let error = Key::open_given(&path).unwrap_err().to_string();
        assert!(error.contains("run `chmod 440` on it"), "{error}");
        std::fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
        std::fs::write(&path, b"short").unwrap();
        let error = Key::open(&path).unwrap_err().to_string();
        assert!(
            error.contains("expected 32 bytes or their hexadecimal form, but its length is 5"),
            "{error}"
        );
        let utf16 = "0f"
            .repeat(KEY_LEN)
            .bytes()
            .flat_map(|byte| [byte, 0])
            .collect::<Vec<u8>>();
        std::fs::write(&path, utf16).unwrap();
        let error = Key::open(&path).unwrap_err().to_string();
        assert!(error.contains("save it as UTF-8"), "{error}");
        let nowhere = folder.path().join("no/such/folder.key");
        assert!(Key::open_or_create(&nowhere).is_err());
    }

    #[test]
    fn accepts_hex_keys_and_rejects_guessable_ones() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("master.key");
        let load = |bytes: &[u8]| {
            std::fs::write(&path, bytes).unwrap();
            std::fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
            Key::open(&path)
        };
        let bytes: Vec<u8> = (100..132).collect();
        let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        let (raw, text) = (
            load(&bytes).unwrap(),
            load(format!("{digits}\n").as_bytes()),
        );
        assert_eq!(raw.id(), text.unwrap().id());
        for guessable in [
            &b"changemechangemechangemechangeme"[..],
            &[0; 32],
            &[0xff; 32],
        ] {
            let error = load(guessable).unwrap_err().to_string();
            assert!(
                error.contains("not a random key; generate one with"),
                "{error}"
            );
        }
    }
}
