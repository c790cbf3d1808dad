//! Reads and writes the file that holds a user's OAuth tokens. Writes take a lock, and are atomic
//! where the file system allows it.

use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use auth::TokenSet;
use tokio::time::Instant;

/// Maximum size of a token file.
const MAX_FILE_BYTES: usize = 256 << 10;
/// How long to wait for the lock. Another command may hold it during a token refresh, which can
/// take a minute.
const LOCK_TIMEOUT: Duration = Duration::from_secs(75);
/// Delay between attempts to take the lock.
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(50);

/// A token file cannot be read, locked or written. The message never includes its contents.
#[derive(Debug, thiserror::Error)]
#[error("{option} {}: {problem}", path.display())]
pub(crate) struct TokenFileError {
    option: &'static str,
    path: PathBuf,
    problem: String,
}

/// Exclusive lock on a token file, released on drop or process exit.
///
/// A refresh token may be single-use. If two commands used the same one, the authorization server
/// would treat it as stolen and revoke all of the user's tokens (RFC 9700 section 4.14.2).
///
/// The lock is advisory. It is taken on a separate, empty `.lock` file because the token file
/// itself gets replaced. The lock file is never deleted, because another process may have locked
/// it.
#[derive(Debug)]
pub(crate) struct Lock(#[expect(dead_code, reason = "closing the file releases the lock")] File);

/// Locks a token file, waiting up to [`LOCK_TIMEOUT`].
pub(crate) async fn lock(option: &'static str, path: &Path) -> Result<Lock, TokenFileError> {
    lock_within(option, path, LOCK_TIMEOUT).await
}

async fn lock_within(
    option: &'static str,
    path: &Path,
    timeout: Duration,
) -> Result<Lock, TokenFileError> {
    let mut lock_path = path.as_os_str().to_owned();
    lock_path.push(".lock");
    let bad = |problem: String| TokenFileError {
        option,
        path: path.to_owned(),
        problem,
    };
    let shown = model::text::line(&lock_path.to_string_lossy(), 160);
    let opened = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .open(&lock_path);
    let file = opened.map_err(|error| bad(format!("cannot open lock file {shown}: {error}")))?;
    let deadline = Instant::now() + timeout;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(Lock(file)),
            Err(TryLockError::WouldBlock) if Instant::now() < deadline => {
                tokio::time::sleep(LOCK_RETRY_DELAY).await;
            }
            Err(TryLockError::WouldBlock) => {
                let seconds = timeout.as_secs();
                return Err(bad(format!(
                    "another command has been refreshing these tokens for {seconds} s (it \
                     holds {shown}); wait for it to finish or stop it, then try again"
                )));
            }
            Err(TryLockError::Error(error)) => {
                return Err(bad(format!("cannot lock {shown}: {error}")));
            }
        }
    }
}

/// Reads and parses a token file.
pub(crate) fn read(option: &'static str, path: &Path) -> Result<TokenSet, TokenFileError> {
    let bad = |problem: String| TokenFileError {
        option,
        path: path.to_owned(),
        problem,
    };
    let text = input::file::text(path, MAX_FILE_BYTES).map_err(|error| bad(error.to_string()))?;
    TokenSet::read(&text).map_err(|error| bad(error.to_string()))
}

/// Replaces a token file. A new file gets mode 0600.
pub(crate) fn write(
    option: &'static str,
    path: &Path,
    set: &TokenSet,
    _lock: &Lock,
) -> Result<(), TokenFileError> {
    let text = set.write();
    let bytes = text.expose().as_bytes();
    let written = match replace(path, bytes) {
        // A bind-mounted file, as is common in containers, cannot be replaced by renaming.
        Err(error) if error.kind() == ErrorKind::ResourceBusy => overwrite(path, bytes),
        written => written,
    };
    written.map_err(|error| TokenFileError {
        option,
        path: path.to_owned(),
        problem: error.to_string(),
    })
}

/// Replaces a file atomically with one that only its owner can read.
pub(crate) fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut new = path.as_os_str().to_owned();
    new.push(".new");
    // Remove any file left by a crash, because it may have a different mode.
    let _ = std::fs::remove_file(&new);
    let mut file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&new)?;
    let written = file
        .write_all(bytes)
        .and_then(|()| file.sync_all())
        .and_then(|()| std::fs::rename(&new, path));
    if written.is_err() {
        // Do not leave tokens behind in the temporary file.
        let _ = std::fs::remove_file(&new);
    }
    written
}

/// Overwrites a file in place. It is truncated after the write, so that its disk space is not
/// released before the new contents are stored.
fn overwrite(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::options().write(true).open(path)?;
    file.write_all(bytes)?;
    file.set_len(bytes.len() as u64)?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_one_command_holds_the_lock() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("tokens.json");
        let held = lock("--token-set", &path).await.unwrap();
        let error = lock_within("--token-set", &path, Duration::ZERO).await;
        let message = error.unwrap_err().to_string();
        let prefix = format!("--token-set {}: another command has been", path.display());
        assert!(message.starts_with(&prefix), "{message}");
        assert!(
            message.contains("tokens.json.lock); wait for it"),
            "{message}"
        );
        let (waiting, ()) = tokio::join!(lock("--out", &path), async { drop(held) });
        drop(waiting.unwrap());
        let nowhere = dir.path().join("gone/tokens.json");
        let message = lock("--out", &nowhere).await.unwrap_err().to_string();
        assert!(
            message.contains("cannot open lock file") && message.contains("No such file"),
            "{message}"
        );
    }

    /// A bind-mounted file must keep its inode, and none of the old contents may remain.
    #[test]
    fn overwrite_keeps_the_inode_and_truncates() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("tokens.json");
        std::fs::write(&path, "a longer text than the new one").unwrap();
        let same = File::open(&path).unwrap();
        overwrite(&path, b"new").unwrap();
        assert_eq!(io::read_to_string(same).unwrap(), "new");
        let left = std::fs::read_dir(dir.path()).unwrap().count();
        assert_eq!(left, 1);
    }
}
