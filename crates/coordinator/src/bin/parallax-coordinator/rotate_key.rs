//! The command `rotate-key`, for a database or a data directory.

use std::path::PathBuf;

use anyhow::Context as _;
use store_postgres::{DatabaseUrl, rotate_key};

use crate::cluster::DatabaseArgs;
use crate::offline::{DataDirArgs, runtime};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    folder: DataDirArgs,
    /// File containing the new key. A database requires it. For a data directory, use it if the key
    /// should not be stored there
    #[arg(long, value_name = "FILE")]
    new_key_file: Option<PathBuf>,
    #[command(flatten)]
    database: DatabaseArgs,
}

impl Args {
    /// Runs the command, and returns the message to print.
    pub(super) fn run(self) -> anyhow::Result<String> {
        match self.database.url().map_err(anyhow::Error::msg)? {
            Some(url) => self.rotate_database(&url),
            #[cfg(feature = "rocksdb")]
            None => crate::embedded::rotate_key(self.folder, self.new_key_file.as_deref()),
            #[cfg(not(feature = "rocksdb"))]
            None => {
                drop(self.folder.data_dir);
                anyhow::bail!(
                    "rotate-key: this build has no embedded store; pass --database-url or --database-url-file"
                )
            }
        }
    }

    fn rotate_database(self, url: &DatabaseUrl) -> anyhow::Result<String> {
        let set = |path: Option<PathBuf>| path.filter(|path| !path.as_os_str().is_empty());
        let old = set(self.folder.secrets_key_file).context(
            "secrets-key-file: is not set; a database requires it. Pass the replicas' current key",
        )?;
        let new = set(self.new_key_file).context(
            "new-key-file: is not set; a database requires it. Create a key with `openssl rand -hex 32`",
        )?;
        let rotated = rotate_key(url, &old, &new);
        let key = runtime()?.block_on(rotated).context("rotate-key")?;
        Ok(format!(
            "{url} is now encrypted with key {key}; give every replica {} as --secrets-key-file, \
             and keep the old key for older backups",
            new.display()
        ))
    }
}
