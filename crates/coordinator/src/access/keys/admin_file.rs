//! The admin key file, which holds the first API key of a mesh. The file is watched, so the key can
//! be replaced while the coordinator runs.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Context as _;
use store::{DynStore, Kind};
use telemetry::reread::{self, OfFiles};
use telemetry::signal::Hangup;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use super::record::KeyRecord;
use super::scope::Scope;
use super::{ApiKeys, PREFIX, split_key, write_record};
use crate::base::table::read_or_empty;
use crate::base::token_hash;

/// The ID of the key in the file. It is fixed, so a new key in the file replaces the previous one.
pub(crate) const FILE_ID: &str = "file";

/// Activates the key in the file with the `admin` scope, and first generates the file if it is
/// missing. Only someone who can read the file can therefore set up a new mesh. To get a new key,
/// delete the file and restart the coordinator.
pub(crate) async fn load_admin_key(store: &DynStore, path: Option<&Path>) -> anyhow::Result<()> {
    let Some(path) = path else {
        return Ok(());
    };
    if !path.exists() {
        let key = format!("{PREFIX}{FILE_ID}_{}", token_hash::new_secret()?);
        write(path, &key).with_context(|| error_prefix(path))?;
        tracing::info!(path = %path.display(), "generated an admin API key");
    }
    activate(store, path).await
}

fn error_prefix(path: &Path) -> String {
    format!("admin-key-file: {}", path.display())
}

/// Stores the key that is in the file. The file's previous key stops working.
async fn activate(store: &DynStore, path: &Path) -> anyhow::Result<()> {
    let text = read(path).with_context(|| error_prefix(path))?;
    let (_, secret) = split_key(&text)
        .filter(|(id, secret)| *id == FILE_ID && secret.len() >= 43)
        .with_context(|| format!("{}: the file does not contain a valid admin key; delete it and restart to generate one", error_prefix(path)))?;
    let is_placeholder = model::placeholder::is_placeholder(secret);
    let problem =
        "the file contains a placeholder instead of a key; delete it and restart to generate one";
    anyhow::ensure!(!is_placeholder, "{}: {problem}", error_prefix(path));
    let stored = read_or_empty(store, Kind::ApiKey.into(), FILE_ID).await?;
    let row = stored
        .as_deref()
        .and_then(|row| KeyRecord::decode(row).ok());
    if !row.is_some_and(|row| token_hash::verify(secret, &row.secret_sha256)) {
        let row = KeyRecord::new("admin-key-file", [Scope::Admin], secret);
        // This can conflict with a concurrent update of the key's last-use time.
        let is_written = write_record(store, FILE_ID, stored.as_deref(), &row).await?;
        anyhow::ensure!(
            is_written,
            "{}: the stored key was updated concurrently; try again",
            error_prefix(path)
        );
    }
    Ok(())
}

fn read(path: &Path) -> anyhow::Result<String> {
    let file = input::file::open(path)?;
    let mode = file.metadata()?.mode() & 0o777;
    // Group read access is allowed, because Kubernetes mounts volumes that way.
    anyhow::ensure!(
        mode & 0o027 == 0,
        "the file is accessible to other users or writable by its group; set its mode to 600 or 440"
    );
    Ok(input::file::secret_from(file)?)
}

/// Writes the key to a temporary file, syncs it and renames it, so the file is never partial.
fn write(path: &Path, key: &str) -> io::Result<()> {
    let temporary = path.with_extension("new");
    match std::fs::remove_file(&temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => {}
    }
    let mut options = File::options();
    let mut file = options
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&temporary)?;
    writeln!(file, "{key}")?;
    file.sync_all()?;
    std::fs::rename(&temporary, path)
}

/// Reloads the admin key file while the coordinator runs.
struct AdminKeyFile {
    keys: Arc<ApiKeys>,
    path: PathBuf,
    runtime: Handle,
    is_good: AtomicBool,
}

impl OfFiles for AdminKeyFile {
    const NAME: &'static str = "admin-key-file";

    fn files(&self) -> Vec<PathBuf> {
        vec![self.path.clone()]
    }

    fn is_good(&self) -> bool {
        self.is_good.load(Ordering::Relaxed)
    }

    /// Does not generate a key if the file is missing, because the file may be about to be
    /// replaced.
    fn read(&self) -> Result<(), String> {
        let result = self
            .runtime
            .block_on(activate(&self.keys.store, &self.path));
        self.is_good.store(result.is_ok(), Ordering::Relaxed);
        result.map_err(|error| format!("{error:#}"))
    }
}

/// Reloads the key when the file changes or on SIGHUP, until the coordinator shuts down.
pub(crate) async fn watch_admin_key(
    keys: Arc<ApiKeys>,
    path: PathBuf,
    stopping: CancellationToken,
) {
    let file = AdminKeyFile {
        keys,
        path,
        runtime: Handle::current(),
        is_good: AtomicBool::new(true),
    };
    match Hangup::listen() {
        Ok(hangup) => reread::follow(Arc::new(file), hangup, || {}, stopping).await,
        Err(error) => {
            tracing::error!(%error, "cannot listen for SIGHUP; admin-key-file will not be reloaded");
            // The coordinator can run without reloading. Returning early would stop it.
            stopping.cancelled().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt as _;
    use store::Store as _;

    use store::MemoryStore;

    use super::*;
    use crate::access::keys::KeyProof;

    #[tokio::test]
    async fn valid_key_replaces_the_previous_one_and_invalid_key_does_not() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("admin.key");
        let store = DynStore::new(MemoryStore::new(0));
        load_admin_key(&store, Some(&path)).await.unwrap();
        let is_accepted = async |key: &str| {
            let row = store.entry(Kind::ApiKey, FILE_ID).await.unwrap().unwrap();
            let (_, secret) = split_key(key.trim()).unwrap();
            KeyRecord::decode(&row)
                .unwrap()
                .accept(&KeyProof::new("id", secret), 0)
                .is_ok()
        };
        let first = std::fs::read_to_string(&path).unwrap();
        assert!(is_accepted(&first).await);
        let second = format!("{PREFIX}{FILE_ID}_{}", token_hash::new_secret().unwrap());
        std::fs::write(&path, &second).unwrap();
        activate(&store, &path).await.unwrap();
        assert!(is_accepted(&second).await && !is_accepted(&first).await);

        std::fs::set_permissions(&path, Permissions::from_mode(0o640)).unwrap();
        activate(&store, &path).await.unwrap();

        let problem = async || format!("{:#}", activate(&store, &path).await.unwrap_err());
        std::fs::write(&path, "changeme").unwrap();
        assert!(
            problem()
                .await
                .contains("does not contain a valid admin key")
        );
        std::fs::write(&path, &first).unwrap();
        std::fs::set_permissions(&path, Permissions::from_mode(0o644)).unwrap();
        assert!(problem().await.contains("accessible to other users"));
        std::fs::remove_file(&path).unwrap();
        assert!(problem().await.contains("admin.key: No such file"));
        assert!(is_accepted(&second).await && !path.exists());
    }
}
