//! The thread that syncs the write-ahead log periodically. Writes continue during a sync.

use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};
use store::Position;
use tokio::sync::watch;

use crate::open::Durability;

/// When a write is synced to disk. A sync also covers all earlier writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SyncMode {
    /// The write causes no sync.
    Never,
    /// The next periodic sync covers the write.
    Periodic,
    /// The write is synced before it returns.
    Immediate,
}

impl Durability {
    /// Returns the minimum time between two periodic syncs.
    pub(crate) const fn sync_interval(self) -> Duration {
        match self {
            Self::Process => Duration::from_secs(5),
            Self::Power => Duration::from_secs(1),
        }
    }

    /// Returns the mode for a change that is reported to a client as soon as it is written.
    pub(crate) const fn acknowledged_write(self) -> SyncMode {
        match self {
            Self::Process => SyncMode::Periodic,
            Self::Power => SyncMode::Immediate,
        }
    }
}

#[derive(Default)]
struct State {
    /// The position of the latest evidence in the log.
    written: Position,
    is_due: bool,
    is_closed: bool,
}

/// Requests for a periodic sync.
#[derive(Default)]
pub(crate) struct SyncRequests {
    state: Mutex<State>,
    changed: Condvar,
}

impl SyncRequests {
    /// Requests a sync of everything that has been written.
    pub(crate) fn request(&self) {
        if !std::mem::replace(&mut self.state.lock().is_due, true) {
            self.changed.notify_one();
        }
    }

    /// Syncs at once after an idle period, and then at most once in each `interval`.
    fn serve(
        &self,
        interval: Duration,
        durable: &watch::Sender<Position>,
        mut sync: impl FnMut() -> Result<(), String>,
    ) {
        let mut has_failed = false;
        let mut state = self.state.lock();
        loop {
            let is_idle = |state: &mut State| !state.is_due && !state.is_closed;
            self.changed.wait_while(&mut state, is_idle);
            if !std::mem::take(&mut state.is_due) {
                return;
            }
            // The sync may miss evidence that is written while it runs.
            let (position, is_last) = (state.written, state.is_closed);
            let result = MutexGuard::unlocked(&mut state, &mut sync);
            match &result {
                Ok(()) => advance(durable, position),
                Err(error) if !has_failed => {
                    tracing::error!(%error, "cannot sync the store to disk; check the disk and its free space");
                }
                Err(_) => {}
            }
            if is_last {
                return;
            }
            // After a failure, RocksDB fails each sync until it has rewritten the log's contents.
            has_failed = result.is_err();
            state.is_due |= has_failed;
            let is_open = |state: &mut State| !state.is_closed;
            self.changed.wait_while_for(&mut state, is_open, interval);
        }
    }
}

fn advance(durable: &watch::Sender<Position>, position: Position) {
    durable.send_if_modified(|durable| {
        let is_newer = position > *durable;
        *durable = position.max(*durable);
        is_newer
    });
}

/// Reports written evidence as durable. Dropping it syncs what is left, without waiting for the
/// interval, and closes the channel of durable positions.
pub(crate) struct Syncer {
    durability: Durability,
    durable: watch::Sender<Position>,
    requests: Arc<SyncRequests>,
    thread: Option<JoinHandle<()>>,
}

impl Syncer {
    /// Starts the thread, which calls `sync` at most once in each `interval`.
    pub(crate) fn spawn(
        durability: Durability,
        interval: Duration,
        durable: watch::Sender<Position>,
        sync: impl FnMut() -> Result<(), String> + Send + 'static,
    ) -> std::io::Result<Self> {
        let requests = Arc::<SyncRequests>::default();
        let (served, synced) = (Arc::clone(&requests), durable.clone());
        let thread = std::thread::Builder::new()
            .name("store-syncer".to_owned())
            .spawn(move || served.serve(interval, &synced, sync))?;
        Ok(Self {
            durability,
            durable,
            requests,
            thread: Some(thread),
        })
    }

    pub(crate) fn requests(&self) -> Arc<SyncRequests> {
        Arc::clone(&self.requests)
    }

    /// Records that the evidence up to `position` has reached the operating system.
    pub(crate) fn handle_written(&self, position: Position) {
        self.requests.state.lock().written = position;
        self.requests.request();
        if self.durability == Durability::Process {
            advance(&self.durable, position);
        }
    }
}

impl Drop for Syncer {
    fn drop(&mut self) {
        self.requests.state.lock().is_closed = true;
        self.requests.changed.notify_one();
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the store's sync thread panicked");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

    use super::*;

    /// Longer than any test.
    const HOUR: Duration = Duration::from_secs(3600);

    /// A disk whose syncs last until the test ends them.
    struct Disk {
        started: Receiver<()>,
        results: SyncSender<Result<(), String>>,
        durable: watch::Receiver<Position>,
    }

    fn start(durability: Durability, interval: Duration) -> (Syncer, Disk) {
        let (starts, started) = sync_channel(16);
        let (results, ends) = sync_channel(16);
        let (sender, durable) = watch::channel(0);
        let sync = move || {
            let _ = starts.send(());
            ends.recv().unwrap_or(Ok(()))
        };
        let disk = Disk {
            started,
            results,
            durable,
        };
        let syncer = Syncer::spawn(durability, interval, sender, sync);
        (syncer.unwrap(), disk)
    }

    #[tokio::test]
    async fn evidence_is_durable_after_a_sync_that_started_later() {
        let (syncer, mut disk) = start(Durability::Power, HOUR);
        syncer.handle_written(1);
        disk.started.recv().unwrap();
        syncer.handle_written(2);
        assert_eq!(*disk.durable.borrow(), 0);
        disk.results.send(Ok(())).unwrap();
        disk.durable.changed().await.unwrap();
        assert_eq!(*disk.durable.borrow(), 1);

        (3..=1000).for_each(|position| syncer.handle_written(position));
        drop(disk.results);
        drop(syncer);
        assert_eq!(*disk.durable.borrow(), 1000, "closing syncs at once");
        assert_eq!(disk.started.iter().count(), 1, "one sync covers them all");
    }

    #[tokio::test]
    async fn a_failed_sync_is_retried_and_makes_nothing_durable() {
        let (syncer, mut disk) = start(Durability::Power, Duration::ZERO);
        syncer.handle_written(1);
        disk.started.recv().unwrap();
        disk.results.send(Err("no space".to_owned())).unwrap();
        disk.started.recv().unwrap();
        assert_eq!(*disk.durable.borrow(), 0);
        disk.results.send(Ok(())).unwrap();
        disk.durable.changed().await.unwrap();
        assert_eq!(*disk.durable.borrow(), 1);
    }

    #[test]
    fn process_durability_does_not_wait_for_the_sync() {
        let (syncer, disk) = start(Durability::Process, HOUR);
        syncer.handle_written(1);
        disk.started.recv().unwrap();
        assert_eq!(*disk.durable.borrow(), 1);
        disk.results.send(Ok(())).unwrap();
        drop(syncer);
        assert!(disk.durable.has_changed().is_err(), "the channel closes");
    }
}
