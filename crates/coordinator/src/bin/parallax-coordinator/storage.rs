//! Selects the store from the settings.

use std::path::PathBuf;

use parallax_coordinator::{Durability, Storage};
use telemetry::daemon;

use crate::{Cli, DurabilityArg};

/// Fails if this build has no embedded store, and the settings select no other.
pub(crate) fn require(cli: &Cli) -> Result<(), String> {
    if cfg!(feature = "rocksdb") || cli.in_memory || cli.cluster.database.url()?.is_some() {
        return Ok(());
    }
    let fix =
        "set --database-url or --database-url-file, or use a build with the `rocksdb` feature";
    Err(format!(
        "database-url: is not set; this build has no embedded store, so it needs a PostgreSQL database; {fix}"
    ))
}

/// Selects the store. Returns it with the admin key file that it implies.
pub(crate) fn select(cli: &Cli) -> Result<(Storage, Option<PathBuf>), String> {
    let data_dir = cli.data_dir.clone().filter(|folder| !folder.is_empty());
    let has_database = cli.cluster.database.url()?.is_some();
    if cli.in_memory && (data_dir.is_some() || has_database) {
        let other = if has_database {
            "database-url"
        } else {
            "data-dir"
        };
        return Err(format!(
            "in-memory: cannot be used with {other}; set only one"
        ));
    }
    let folder = data_dir.map(PathBuf::from).or_else(daemon::state_directory);
    let folder = folder.or_else(|| cli.local.default_data_dir());
    let default_key = folder.as_ref().map(|folder| folder.join("admin.key"));
    let durability = match cli.durability {
        DurabilityArg::Process => Durability::Process,
        DurabilityArg::Power => Durability::Power,
    };
    let storage = match folder.filter(|_| !cli.in_memory) {
        Some(folder) => Storage::Embedded { folder, durability },
        // A replica does not use this store.
        None if cli.in_memory || has_database => {
            let now_us = telemetry::clock::wall().as_microsecond();
            let seed = u64::try_from(now_us).unwrap_or_default();
            Storage::Memory(store::MemoryStore::new(seed))
        }
        None => {
            let fix = "set a directory, or use --in-memory to lose all data at exit";
            return Err(format!("data-dir: is not set; {fix}"));
        }
    };
    Ok((storage, default_key.filter(|_| !has_database)))
}
