//! Files that are read anew while a daemon runs: when one of them changes, and when SIGHUP asks for it.
//!
//! They are looked at again and again, and taken once they were twice the same: what a volume or a
//! swapped link notifies differs, and a file may be half written. What cannot be used changes nothing.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use crate::service;
use crate::signal::Hangup;

/// How often the files are looked at.
const LOOK: Duration = Duration::from_secs(5);
/// What is looked at of each: none of them may be larger.
const MAX_BYTES: u64 = 1 << 20;

/// What is made of files, and stays in force until others can be used.
pub trait OfFiles: Send + Sync + 'static {
    /// What it is, as the log names it: `certificate and key of the API`.
    const NAME: &'static str;

    /// The files that it is made of now.
    fn files(&self) -> Vec<PathBuf>;

    /// Whether the last reading was taken.
    fn is_good(&self) -> bool;

    /// Reads everything anew. It may block.
    ///
    /// # Errors
    /// Names the setting, the file and the problem; what was in force before stays so.
    fn read(&self) -> Result<(), String>;
}

/// Follows the files until `stopping` fires; `taken` is called after each reading that is taken.
pub async fn follow<F: OfFiles>(
    made: Arc<F>,
    hangup: Hangup,
    taken: impl Fn() + Send,
    stopping: CancellationToken,
) {
    follow_every(LOOK, made, hangup, taken, stopping).await;
}

async fn follow_every<F: OfFiles>(
    period: Duration,
    made: Arc<F>,
    mut hangup: Hangup,
    taken: impl Fn() + Send,
    stopping: CancellationToken,
) {
    let mut held = look(&made).await;
    catch_up(&made).await;
    let mut before = held;
    let mut said = None;
    loop {
        let is_asked = tokio::select! {
            () = stopping.cancelled() => return,
            () = hangup.recv() => true,
            () = tokio::time::sleep(period) => false,
        };
        let seen = look(&made).await;
        let is_whole = seen == before;
        before = seen;
        // What was wrong may be mended in a file that is not known yet.
        let is_due = seen != held || !made.is_good();
        if !(is_asked || (is_whole && is_due)) {
            continue;
        }
        if is_asked {
            service::reloading();
        }
        let reading = {
            let made = Arc::clone(&made);
            tokio::task::spawn_blocking(move || made.read())
        };
        let read = reading.await.map_err(|error| format!("reading: {error}"));
        let read = read.and_then(|read| read);
        // What was there before the reading: a change meanwhile is seen the next time.
        held = seen;
        match read {
            Ok(()) => {
                taken();
                said = None;
                tracing::info!("{} are read anew", F::NAME);
            }
            Err(problem) => {
                if is_asked || said.as_ref() != Some(&problem) {
                    tracing::error!("not taken, what was in force before stays so: {problem}");
                }
                said = Some(problem);
            }
        }
        if is_asked {
            service::reloaded();
        }
    }
}

/// Reads once more what may have changed since the daemon read it at its start, which can be minutes ago.
async fn catch_up<F: OfFiles>(made: &Arc<F>) {
    let made = Arc::clone(made);
    // A pipe has nothing the second time.
    let read = move || {
        let are_files = made.files().iter().all(|path| path.is_file());
        are_files.then(|| made.read())
    };
    // What fails is not good, and so is read again, and said, at the next look.
    let _ = tokio::task::spawn_blocking(read).await;
}

/// What the files hold, as one number.
async fn look<F: OfFiles>(made: &Arc<F>) -> u64 {
    let files = made.files();
    let look = move || {
        let mut hasher = DefaultHasher::new();
        for path in &files {
            content(path).hash(&mut hasher);
        }
        hasher.finish()
    };
    // It cannot fail but by a panic, and then it is as if nothing could be read.
    tokio::task::spawn_blocking(look).await.unwrap_or_default()
}

fn content(path: &Path) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path).ok()?;
    file.take(MAX_BYTES).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}

#[cfg(test)]
mod tests;
