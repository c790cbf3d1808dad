//! Copies an embedded store into PostgreSQL.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use store::StoreError;
use store::transfer::Page;
use store_postgres::{DatabaseUrl, Import};
use store_rocksdb::Export;
use tokio::time::Instant;

use crate::offline::runtime;

/// How often the progress is printed.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// The numbers of copied items that the command reports.
#[derive(Default)]
struct Totals {
    monitors: usize,
    entries: usize,
    transitions: usize,
    records: usize,
    rollups: usize,
}

impl Totals {
    fn add(&mut self, page: &Page) {
        match page {
            Page::Monitors(all) => self.monitors += all.len(),
            Page::Entries(all) => self.entries += all.len(),
            Page::Transitions(all) => self.transitions += all.len(),
            Page::Evidence(all) => {
                self.records += all.iter().map(|batch| batch.records.len()).sum::<usize>();
            }
            Page::Rollups(all) => self.rollups += all.len(),
            Page::Ordinals(_) | Page::Feed(_) | Page::Spools(_) | Page::RollupProgress(_) => {}
        }
    }
}

impl std::fmt::Display for Totals {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "monitors: {}, other entries: {}, transitions: {}, evidence records: {}, rollups: {}",
            self.monitors, self.entries, self.transitions, self.records, self.rollups
        )
    }
}

/// Imports the store in `folder`, and returns the message to print. The database gets the store's key.
#[expect(clippy::print_stderr, reason = "the command reports to the terminal")]
pub(super) fn run(folder: &Path, key: Option<&Path>, url: &DatabaseUrl) -> anyhow::Result<String> {
    let export = Export::open(folder, key).context("data-dir")?;
    let counters = export.counters().context("data-dir")?;
    let runtime = runtime()?;
    let import = runtime.block_on(Import::begin(url, export.key_file()));
    let import = import.context("database-url")?;
    let (mut totals, mut printed_at) = (Totals::default(), Instant::now());
    let skipped = export.read(|page| {
        if printed_at.elapsed() >= PROGRESS_INTERVAL {
            eprintln!("Copied so far: {totals}");
            printed_at = Instant::now();
        }
        totals.add(&page);
        runtime.block_on(import.write(page))
    });
    let skipped = skipped.map_err(interrupted)?;
    runtime
        .block_on(import.finish(&counters))
        .map_err(interrupted)?;
    if skipped > 0 {
        eprintln!(
            "Skipped {skipped} corrupt blocks, each with up to 512 batches of probe results."
        );
    }
    Ok(format!(
        "Imported {} into {url} ({totals}).\n\
         - Start every coordinator with the database URL, with a copy of {} as its \
         --secrets-key-file, and with a copy of the admin key file (by default {}) as its \
         --admin-key-file.\n\
         - Agents stay enrolled. They must reach a coordinator at the address that they used before.\n\
         - The data directory is unchanged. Do not run a coordinator on it beside the cluster.",
        folder.display(),
        export.key_file().display(),
        folder.join("admin.key").display(),
    ))
}

fn interrupted(error: StoreError) -> anyhow::Error {
    if matches!(error, StoreError::Fenced { .. }) {
        return anyhow!("the import stopped, because another import into the database has begun");
    }
    anyhow!(
        "the import stopped: {error}; no coordinator starts on the database until you run the \
         command again"
    )
}
