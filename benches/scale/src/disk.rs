//! Reads the sizes of an embedded store's column families, while the store may be in use.

use std::path::Path;

use anyhow::Context as _;
use rocksdb::{DB, IteratorMode, Options};

/// The column families that hold transitions, incidents, failing responses and deliveries.
const ALERT_FAMILIES: [&str; 3] = ["transitions", "feed", "entries"];

fn open(dir: &Path, families: &[&str]) -> anyhow::Result<DB> {
    let open =
        || DB::open_cf_for_read_only(&Options::default(), dir.join("data/db"), families, false);
    // The coordinator may delete a file at this moment.
    Ok(open().or_else(|_| open()).or_else(|_| open())?)
}

/// Returns the size of a column family's files.
pub(crate) fn file_bytes(dir: &Path, name: &str) -> anyhow::Result<u64> {
    let files = open(dir, &[name])?.live_files()?.into_iter();
    Ok(files
        .filter(|it| it.column_family_name == name)
        .map(|it| it.size as u64)
        .sum())
}

/// Returns the uncompressed size of the rows to which an outage adds, apart from its results.
pub(crate) fn alert_bytes(dir: &Path) -> anyhow::Result<u64> {
    let (db, mut bytes) = (open(dir, &ALERT_FAMILIES)?, 0);
    for name in ALERT_FAMILIES {
        for row in db.iterator_cf(db.cf_handle(name).context(name)?, IteratorMode::Start) {
            let (key, value) = row?;
            bytes += (key.len() + value.len()) as u64;
        }
    }
    Ok(bytes)
}
