//! A history of scenario runs. Each run appends one line, and the scenario prints all runs as a
//! table.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use serde_json::Value;

/// The JSON Lines file `ledger.jsonl` in a directory.
pub struct Ledger(PathBuf);

impl Ledger {
    /// Opens the ledger in `folder`, creating the directory if necessary.
    ///
    /// # Panics
    /// If the directory cannot be created.
    #[must_use]
    pub fn open(folder: &Path) -> Self {
        std::fs::create_dir_all(folder).unwrap();
        Self(folder.join("ledger.jsonl"))
    }

    /// Appends a run.
    ///
    /// # Panics
    /// If the file cannot be written.
    pub fn add(&self, row: &Value) {
        let mut file = File::options()
            .create(true)
            .append(true)
            .open(&self.0)
            .unwrap();
        // One write, because several processes may share the file.
        file.write_all(format!("{row}\n").as_bytes()).unwrap();
    }

    /// Returns all runs, oldest first.
    ///
    /// # Panics
    /// If a line is not valid JSON.
    #[must_use]
    pub fn rows(&self) -> Vec<Value> {
        let rows = std::fs::read_to_string(&self.0).unwrap_or_default();
        let rows = rows.lines().map(serde_json::from_str);
        rows.collect::<Result<_, _>>().unwrap()
    }
}

/// Formats milliseconds since the Unix epoch as a date.
#[must_use]
pub fn day(at_ms: &Value) -> String {
    let at = at_ms.as_i64().unwrap_or_default();
    let at = jiff::Timestamp::from_millisecond(at).unwrap_or_default();
    at.strftime("%F").to_string()
}

/// Prints a Markdown table.
pub fn table(head: &[&str], rows: impl IntoIterator<Item = Vec<String>>) {
    println!("\n| {} |", head.join(" | "));
    println!("|{}", "---|".repeat(head.len()));
    for row in rows {
        println!("| {} |", row.join(" | "));
    }
}

/// Returns the descriptions of the checks that failed.
#[must_use]
pub fn failed_checks<const N: usize>(checks: [(bool, &'static str); N]) -> Vec<&'static str> {
    let failed = checks.into_iter().filter(|(passed, _)| !passed);
    failed.map(|(_, check)| check).collect()
}

/// Returns the table cell that summarises a run's checks.
#[must_use]
pub fn result_cell(failed: &[&str]) -> String {
    let result = if failed.is_empty() {
        "passed"
    } else {
        "failed"
    };
    result.to_owned()
}

/// Prints the failed checks and returns the exit code.
pub fn report_failures(failed: &[&str]) -> ExitCode {
    for check in failed {
        println!("\nfailed: {check}");
    }
    ExitCode::from(u8::from(!failed.is_empty()))
}

/// Runs a future on a new runtime with two worker threads. Returns `None` if it panics, in which
/// case the panic message has already been printed.
///
/// # Panics
/// If the runtime cannot be started.
pub fn catch_panic<T, R>(run: impl FnOnce() -> R + Send + 'static) -> Option<T>
where
    T: Send + 'static,
    R: Future<Output = T>,
{
    let thread = std::thread::spawn(move || {
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(2).enable_all().build().unwrap();
        runtime.block_on(run())
    });
    thread.join().ok()
}
