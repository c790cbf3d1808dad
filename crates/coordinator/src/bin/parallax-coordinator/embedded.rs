//! The commands for the embedded store of a stopped coordinator: key rotation, restore, downgrade
//! and import.

use std::fs::File;
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use backup::Place;
use store_rocksdb::{OpenError, downgrade as downgrade_store};
use telemetry::daemon;

use crate::cluster::DatabaseArgs;
use crate::offline::{DataDirArgs, runtime};

/// What an operator must repeat after returning to an earlier state.
const LOST_CHANGES: &str = "\
    - Agents revoked since then are enrolled again. Revoke them again.\n\
    - API keys revoked or rotated since then are valid again. Check `parallax key list` and \
    revoke them again.\n\
    - If admin.key is missing, the next start writes a new one, and the former admin key stops working.\n\
    - Existing enrolment tokens are no longer valid.\n\
    - Pending invitations are void, and all web sessions have ended. Invite those people \
    again, including anyone who joined since then.\n\
    - Alerts sent since then are unknown to this coordinator, which never resolves them. \
    Resolve them in PagerDuty and in webhook receivers. An incident that continues pages \
    again.\n\
    - If the CA was rotated since then (`parallax agents rotate-ca`), agents do not trust \
    this coordinator. Restore a backup made after the rotation, or enrol every agent again.";

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Create a data directory from a backup made by `parallax backup`
    Restore {
        /// Location of the backup: a directory, or s3://bucket/prefix
        from: String,
        /// Accept a backup whose manifest is not authenticated, as made by older releases. Anyone
        /// with write access to the backup location could have modified it
        #[arg(long)]
        unsealed: bool,
        #[command(flatten)]
        folder: DataDirArgs,
        #[command(flatten)]
        database: RejectedDatabaseArgs,
    },
    /// Return a stopped coordinator's store to its state just before a release raised its format,
    /// for up to 7 days. Later results and changes are set aside. Run it before you install the
    /// older release
    Downgrade {
        #[command(flatten)]
        folder: DataDirArgs,
    },
    /// Copy a stopped coordinator's data directory into an empty PostgreSQL database. The data
    /// directory is not changed. If the command is interrupted, run it again
    Import {
        #[command(flatten)]
        folder: DataDirArgs,
        #[command(flatten)]
        database: DatabaseArgs,
    },
}

impl Command {
    /// Runs the command, and returns the message to print.
    pub(super) fn run(self) -> anyhow::Result<String> {
        match self {
            Self::Restore {
                from,
                unsealed,
                folder,
                database,
            } => {
                database.reject(
                    "`restore` works only on a data directory; restore a database from its pg_dump \
                     backup with pg_restore, and start the coordinators with the same secrets key \
                     file. To move a backup made by `parallax backup` into a database, run \
                     `restore` without the database URL and then `import`",
                )?;
                restore(&from, unsealed, folder)
            }
            Self::Downgrade { folder } => downgrade(folder),
            Self::Import { folder, database } => {
                let (folder, key) = folder.resolve()?;
                crate::import::run(&folder, key.as_deref(), &database.required_url()?)
            }
        }
    }
}

// Parsed only to explain that a command does not apply to a database.
#[derive(Debug, clap::Args)]
pub(super) struct RejectedDatabaseArgs {
    #[arg(long, env = "PARALLAX_DATABASE_URL", hide = true)]
    database_url: Option<String>,
    #[arg(long, env = "PARALLAX_DATABASE_URL_FILE", hide = true)]
    database_url_file: Option<String>,
}

impl RejectedDatabaseArgs {
    /// Fails with `advice` if either setting has a value.
    fn reject(self, advice: &str) -> anyhow::Result<()> {
        for (setting, value) in [
            ("database-url", self.database_url),
            ("database-url-file", self.database_url_file),
        ] {
            anyhow::ensure!(value.is_none_or(|it| it.is_empty()), "{setting}: {advice}");
        }
        Ok(())
    }
}

impl DataDirArgs {
    /// Returns the data directory, and the key file if one was specified.
    fn resolve(self) -> anyhow::Result<(PathBuf, Option<PathBuf>)> {
        let set = |path: Option<PathBuf>| path.filter(|path| !path.as_os_str().is_empty());
        let folder = set(self.data_dir).or_else(daemon::state_directory);
        let folder = folder.context("data-dir: is not set; specify the data directory")?;
        Ok((folder, set(self.secrets_key_file)))
    }
}

/// Gives all files the same owner as the data directory. The command may run as root, while the
/// coordinator runs as the directory's owner.
fn match_directory_owner(folder: &Path) -> anyhow::Result<()> {
    let owner = std::fs::metadata(folder)?;
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        for found in std::fs::read_dir(&folder)? {
            let found = found?;
            let (path, metadata) = (found.path(), found.metadata()?);
            if (metadata.uid(), metadata.gid()) != (owner.uid(), owner.gid()) {
                std::os::unix::fs::lchown(&path, Some(owner.uid()), Some(owner.gid()))
                    .with_context(|| {
                        format!(
                            "{}: cannot change its owner to that of the data directory",
                            path.display()
                        )
                    })?;
            }
            if metadata.is_dir() {
                folders.push(path);
            }
        }
    }
    Ok(())
}

pub(super) fn rotate_key(folder: DataDirArgs, new: Option<&Path>) -> anyhow::Result<String> {
    let (folder, current) = folder.resolve()?;
    let key = store_rocksdb::rotate_key(&folder, current.as_deref(), new)?;
    match_directory_owner(&folder)?;
    let next_step = match new {
        Some(new) => format!(
            "start the coordinator with --secrets-key-file {}",
            new.display()
        ),
        None => "keep a copy of its secrets.key, separate from your backups".to_owned(),
    };
    let folder = folder.display();
    Ok(format!(
        "{folder} is now encrypted with key {key}; {next_step}"
    ))
}

fn downgrade(folder: DataDirArgs) -> anyhow::Result<String> {
    let (folder, key) = folder.resolve()?;
    let seed = u64::try_from(telemetry::clock::wall().as_microsecond()).unwrap_or_default();
    let result = downgrade_store(&folder, seed, key.as_deref());
    // Even a failed attempt can create files.
    let owned = match_directory_owner(&folder);
    let done = result?;
    owned?;

    Ok(format!(
        "Returned {} to format {} and its state at {:.0}. Install the older release now.\n\
         The upgraded store is in {}; delete it when you no longer need it.\n{LOST_CHANGES}",
        folder.display(),
        done.format,
        jiff::Timestamp::try_from(done.taken_at)?,
        done.replaced.display(),
    ))
}

fn restore(from: &str, unsealed: bool, folder: DataDirArgs) -> anyhow::Result<String> {
    let (folder, key) = folder.resolve()?;
    let location = Place::find(from)?;
    let about = runtime()?.block_on(fetch_into(&location, unsealed, &folder, key.as_deref()))?;
    let seed = u64::try_from(telemetry::clock::wall().as_microsecond()).unwrap_or_default();
    store_rocksdb::restored(&folder, seed, key.as_deref())?;
    match_directory_owner(&folder)?;
    Ok(format!(
        "Restored {} to its state at {}.\n\
         {LOST_CHANGES}",
        folder.display(),
        about.made_at
    ))
}

/// Verifies a backup and downloads its files into the store's restore directory.
async fn fetch_into(
    location: &Place,
    unsealed: bool,
    folder: &Path,
    key: Option<&Path>,
) -> anyhow::Result<backup::About> {
    let manifest = location.manifest().await?;
    let needed = &manifest.about.key_id;
    let staging = store_rocksdb::restoring(folder, needed, key).map_err(|error| {
        let is_key_error = matches!(error, OpenError::Key(_) | OpenError::OtherKey { .. });
        let fix = "copy the coordinator's secrets.key into the data directory, or pass it with --secrets-key-file";
        let error = anyhow::Error::from(error);
        if is_key_error {
            error.context(format!("the backup requires key {needed}, which is not included in the backup; {fix}"))
        } else {
            error
        }
    })?;
    // Authenticate the manifest before downloading anything. It lists the checksum of every file.
    match manifest.seal() {
        Some(seal) => anyhow::ensure!(
            store_rocksdb::vouches(folder, key, &manifest.text(), &seal)?,
            "the backup was modified after it was made; use a different backup"
        ),
        None => anyhow::ensure!(
            unsealed,
            "the backup's manifest is not authenticated: it was made by an older release or has \
             been modified; pass --unsealed only if nobody else can write to the backup location"
        ),
    }
    for file in &manifest.files {
        let body = location.file(file).await?;
        let path = staging.join(&file.name);
        let written = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&path)
            .and_then(|mut file| {
                file.write_all(&body)?;
                file.sync_all()
            });
        written.with_context(|| path.display().to_string())?;
    }
    Ok(manifest.about)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::chown;

    /// Covers root rotating the key of a coordinator that runs as another user.
    #[test]
    fn files_get_the_owner_of_the_data_directory() {
        let folder = tempfile::tempdir().unwrap();
        let (inner, file) = (folder.path().join("db"), folder.path().join("db/CURRENT"));
        std::fs::create_dir(&inner).unwrap();
        std::fs::write(&file, "").unwrap();
        let is_root = chown(folder.path(), Some(12_345), Some(12_346)).is_ok();
        match_directory_owner(folder.path()).unwrap();
        let owner = std::fs::metadata(folder.path()).unwrap();
        for path in [inner, file] {
            let metadata = std::fs::metadata(path).unwrap();
            assert_eq!((metadata.uid(), metadata.gid()), (owner.uid(), owner.gid()));
            assert!(!is_root || metadata.uid() == 12_345);
        }
    }
}
