//! The directory of a mesh: its layout and its lock.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::Context as _;

use super::postgres::{self, POSTGRES};

/// A marker file that identifies a directory created by the testbed.
const MARKER: &str = "made-by-parallax-testbed";
const LOCK: &str = "lock";
const FOLDERS: [&str; 8] = [
    "agents",
    "alertmanager",
    "cluster",
    "coordinator",
    "logs",
    "pids",
    "prometheus",
    "tokens",
];
const FILES: [&str; 7] = [
    "admin.header",
    "admin.key",
    "ca.pem",
    "read.header",
    "read.key",
    LOCK,
    MARKER,
];

/// The directory of a mesh, locked exclusively for the lifetime of this value.
#[derive(Debug)]
pub(crate) struct Folder {
    display_path: PathBuf,
    path: PathBuf,
    _lock: File,
}

impl Folder {
    /// Opens the directory at `path`, creating it if necessary.
    pub(crate) fn make(path: &Path) -> anyhow::Result<Self> {
        let error_context = || format!("folder: {}", path.display());
        let mut builder = fs::DirBuilder::new();
        // The directory holds keys and tokens.
        builder.recursive(true).mode(0o700);
        builder.create(path).with_context(error_context)?;
        let folder = Self::lock(path)?;
        for name in FOLDERS {
            builder
                .create(folder.path.join(name))
                .with_context(error_context)?;
        }
        fs::write(folder.path.join(MARKER), "").with_context(error_context)?;
        Ok(folder)
    }

    /// Opens the directory at `path`, which must already contain a mesh.
    pub(crate) fn open(path: &Path) -> anyhow::Result<Self> {
        anyhow::ensure!(
            path.join(MARKER).is_file(),
            "folder: {} contains no mesh; run `parallax-testbed up` to create one",
            path.display()
        );
        Self::lock(path)
    }

    fn lock(path: &Path) -> anyhow::Result<Self> {
        let error_context = || format!("folder: {}", path.display());
        let lock = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .mode(0o600)
            .open(path.join(LOCK))
            .with_context(error_context)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(fs::TryLockError::WouldBlock) => anyhow::bail!(
                "folder: another up, down or demo command is using {}; wait until it finishes",
                path.display()
            ),
            Err(fs::TryLockError::Error(error)) => return Err(error).with_context(error_context),
        }
        Ok(Self {
            display_path: path.to_owned(),
            path: path.canonicalize().with_context(error_context)?,
            _lock: lock,
        })
    }

    /// Returns the absolute path of a file in the directory.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Returns the absolute path of a file as a command argument.
    pub(crate) fn argument(&self, name: &str) -> anyhow::Result<String> {
        argument(&self.path(name))
    }

    /// Returns the path of a file for display, based on the path that the user gave.
    pub(crate) fn display(&self, name: &str) -> String {
        self.display_path.join(name).display().to_string()
    }

    /// Reads the stored API key for `scope`, which is `read` or `admin`.
    pub(crate) fn key(&self, scope: &str) -> Option<String> {
        let key = fs::read_to_string(self.path(&format!("{scope}.key"))).ok()?;
        Some(key.trim().to_owned()).filter(|key| !key.is_empty())
    }

    /// Stores an API key, and a header file for `curl -H @FILE`.
    pub(crate) fn write_key(&self, scope: &str, key: &str) -> anyhow::Result<()> {
        self.write_private(&format!("{scope}.key"), key)?;
        let header = format!("authorization: Bearer {key}\n");
        self.write_private(&format!("{scope}.header"), &header)
    }

    /// Writes a file that only its owner can read.
    pub(crate) fn write_private(&self, name: &str, text: &str) -> anyhow::Result<()> {
        let path = self.path(name);
        let write = || {
            let mut options = OpenOptions::new();
            options.create(true).truncate(true).write(true).mode(0o600);
            let mut file = options.open(&path)?;
            // `mode` applies only to new files.
            file.set_permissions(Permissions::from_mode(0o600))?;
            file.write_all(text.as_bytes())
        };
        write().with_context(|| format!("writing {}", path.display()))
    }

    /// Deletes the mesh's files, and the directory if it is then empty. Returns `true` if the
    /// directory was deleted.
    pub(crate) fn purge(self) -> anyhow::Result<bool> {
        let ignore_missing = |result: std::io::Result<()>, path: &Path| match result {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(error).with_context(|| format!("removing {}", path.display()))
            }
            _ => Ok(()),
        };
        if let Some(path) = postgres::linked_home(&self.path(POSTGRES)) {
            ignore_missing(fs::remove_dir_all(&path), &path)?;
        }
        for name in FOLDERS.into_iter().chain([POSTGRES]) {
            let path = self.path(name);
            ignore_missing(fs::remove_dir_all(&path), &path)?;
        }
        for name in FILES {
            let path = self.path(name);
            ignore_missing(fs::remove_file(&path), &path)?;
        }
        Ok(fs::remove_dir(&self.path).is_ok())
    }
}

/// Converts a path to a command argument. Pid files store arguments as UTF-8.
pub(crate) fn argument(path: &Path) -> anyhow::Result<String> {
    let text = path.to_str().map(str::to_owned);
    text.with_context(|| format!("{} is not UTF-8; use another folder", path.display()))
}

/// Returns `BYTES` random bytes in hexadecimal, for a key, a password or a file name.
pub(crate) fn random_hex<const BYTES: usize>() -> anyhow::Result<String> {
    let mut bytes = [0; BYTES];
    let filled = aws_lc_rs::rand::fill(&mut bytes).ok();
    filled.context("the random number generator failed")?;
    Ok(bytes.map(|byte| format!("{byte:02x}")).concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_is_locked_and_purge_deletes_only_mesh_files() {
        let outer = tempfile::tempdir().unwrap();
        let path = outer.path().join("mesh");
        assert!(Folder::open(&path).is_err(), "no mesh exists yet");
        let folder = Folder::make(&path).unwrap();
        let error = Folder::open(&path).unwrap_err().to_string();
        assert!(error.contains("another up, down or demo"), "{error}");
        folder.write_key("read", "plxk_1").unwrap();
        assert_eq!(folder.key("read").as_deref(), Some("plxk_1"));
        let header = folder.path("read.header");
        assert_eq!(
            fs::read_to_string(&header).unwrap(),
            "authorization: Bearer plxk_1\n"
        );
        let mode = fs::metadata(&header).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        fs::write(path.join("notes.txt"), "mine").unwrap();
        assert!(
            !folder.purge().unwrap(),
            "the directory contains another file"
        );
        let left: Vec<_> = fs::read_dir(&path).unwrap().collect();
        assert_eq!(left.len(), 1, "{left:?}");

        fs::remove_file(path.join("notes.txt")).unwrap();
        assert!(Folder::make(&path).unwrap().purge().unwrap());
        assert!(!path.exists());
    }
}
