//! Persistent state: opens it at startup, resumes the stored schedule and closes it at shutdown.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tokio::sync::mpsc;

use super::{Core, Inbox, now};
use crate::clock::wall_ms;
use crate::config::Config;
use crate::disk::{Disk, DiskEvent, Lease, OpenError, ReachedAddress};
use crate::spool::Spool;

/// Maximum time to wait at shutdown for the last changes to reach the disk.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The state that the previous run of the agent left on disk.
pub(super) struct RestoredState {
    pub(super) disk: Option<Disk>,
    pub(super) spool: Spool,
    pub(super) epoch: u64,
    pub(super) token: u64,
    pub(super) items: Vec<(String, Option<Vec<u8>>)>,
    pub(super) lease: Lease,
    /// When each canary last responded, in milliseconds since the Unix epoch.
    pub(super) canaries: BTreeMap<String, u64>,
    /// The same for each authorization endpoint.
    pub(super) login_endpoints: BTreeMap<String, u64>,
    /// The same for each call or login of a monitor.
    pub(super) successes: BTreeMap<String, u64>,
    pub(super) reached: Vec<(String, ReachedAddress)>,
}

/// Opens the state directory. If the disk is broken, full or read-only, falls back to an in-memory
/// spool so that the agent can still probe.
pub(super) fn open(
    config: &Config,
    boot_id: &str,
    events: mpsc::Sender<DiskEvent>,
) -> Result<RestoredState, OpenError> {
    let at = wall_ms() / 1000;
    let in_memory = || RestoredState {
        disk: None,
        spool: Spool::in_memory(boot_id, config.spool_bytes).bounded_by(config.spool_age, at),
        epoch: 0,
        token: 0,
        items: Vec::new(),
        lease: Lease::default(),
        canaries: BTreeMap::new(),
        login_endpoints: BTreeMap::new(),
        successes: BTreeMap::new(),
        reached: Vec::new(),
    };
    let Some(folder) = &config.state_dir else {
        tracing::warn!("running without a state directory; unsent results will be lost at exit");
        return Ok(in_memory());
    };
    match Disk::open(folder, events) {
        Ok((disk, state)) => Ok(RestoredState {
            disk: Some(disk),
            spool: Spool::on_disk(boot_id, config.spool_bytes, state.lanes)
                .bounded_by(config.spool_age, at),
            epoch: state.epoch,
            token: state.token,
            items: state.items,
            lease: state.lease,
            canaries: state.canaries,
            login_endpoints: state.login_endpoints,
            successes: state.successes,
            reached: state.reached,
        }),
        Err(error) if error.is_storage_failure() => {
            tracing::error!(%error, "cannot use the state directory; probing continues, but unsent \
                                     results are buffered in memory only");
            // Use the stored schedule if it can still be read.
            let Some(state) = Disk::read_only(folder) else {
                return Ok(in_memory());
            };
            Ok(RestoredState {
                items: state.items,
                lease: state.lease,
                canaries: state.canaries,
                login_endpoints: state.login_endpoints,
                successes: state.successes,
                reached: state.reached,
                ..in_memory()
            })
        }
        Err(error) => Err(error),
    }
}

/// Returns how long ago each configured canary last responded, if known. Deletes the stored entries
/// of canaries that are no longer configured.
pub(super) fn canary_ages(config: &Config, restored: &RestoredState) -> BTreeMap<String, Duration> {
    let at_ms = wall_ms();
    let mut ages = BTreeMap::new();
    for (canary, answered_ms) in &restored.canaries {
        if config.canaries.contains(canary) {
            let age = Duration::from_millis(at_ms.saturating_sub(*answered_ms));
            ages.insert(canary.clone(), age);
        } else if let Some(disk) = &restored.disk {
            disk.canary(canary, None);
        }
    }
    ages
}

impl Core {
    /// Resumes the stored schedule, and announces the stored spool to the link.
    pub(super) fn resume(&mut self, items: Vec<(String, Option<Vec<u8>>)>, lease: Lease) {
        self.stream.publish_claim(&self.spool);
        self.schedule
            .resume(items, lease, self.persistence.disk(), now());
        self.reached
            .retain(&self.schedule.items, self.persistence.disk());
        tracing::info!(
            monitors = self.schedule.items.len(),
            records = self.spool.len(),
            "resumed"
        );
    }

    /// Stops all probing if the coordinator has been out of contact for the whole lease.
    pub(super) fn check_lease_expiry(&mut self, at: Instant) {
        if !self.schedule.lease.has_expired(at) {
            return;
        }
        tracing::warn!(
            "the schedule expired without contact with the coordinator; probing stops until it \
             sends a new one"
        );
        self.clear_schedule();
    }

    /// Flushes pending changes and closes the disk. Gives up after [`CLOSE_TIMEOUT`].
    pub(super) async fn close(mut self, mut inbox: Inbox) {
        let deadline = tokio::time::Instant::now() + CLOSE_TIMEOUT;
        self.spool.trim();
        while self.persistence.disk().is_some() && self.spool.is_waiting() {
            self.persist(now());
            match tokio::time::timeout_at(deadline, inbox.disk.recv()).await {
                Ok(event) => self.handle_disk_or_end(event),
                Err(_) => break,
            }
        }
        // Close the event channel so that the disk thread cannot block on it.
        drop(inbox);
        let Some(thread) = self.persistence.close() else {
            return;
        };
        while !thread.is_finished() {
            if tokio::time::Instant::now() > deadline {
                tracing::warn!("timed out writing the last records to disk");
                return;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::super::tests::{config, core, schedule};
    use super::*;
    use crate::spool::Change;

    const HOUR: Duration = Duration::from_secs(3600);
    const DAY_MS: u64 = 24 * 3_600_000;

    fn config_with(state_dir: &Path) -> Config {
        Config {
            state_dir: Some(state_dir.to_owned()),
            ..config()
        }
    }

    /// Runs a core that receives the monitor `docs` with a one-hour lease, then shuts it down.
    async fn run_with_schedule(state_dir: &Path) {
        let (mut core, inbox) = core(config_with(state_dir));
        schedule(&mut core, "http://127.0.0.1:9/mcp", &["docs"]);
        core.close(inbox).await;
    }

    #[tokio::test]
    async fn probing_stops_when_the_lease_expires() {
        let (mut core, _inbox) = core(config());
        schedule(&mut core, "http://127.0.0.1:9/mcp", &["docs"]);
        let contact = now();
        core.schedule.lease.handle_contact(contact);
        core.check_lease_expiry(contact + HOUR);
        assert_eq!(
            core.schedule.items.len(),
            1,
            "valid until the end of the lease"
        );
        core.check_lease_expiry(contact + HOUR + Duration::from_millis(1));
        assert!(core.schedule.items.is_empty() && core.schedule.timetable.poll_timeout().is_none());
    }

    /// Reads the state in a directory and closes it again.
    fn restored(state_dir: &Path) -> RestoredState {
        let sender = mpsc::channel(8).0;
        let mut restored = open(&config_with(state_dir), "b", sender).unwrap();
        drop(restored.disk.take());
        restored
    }

    /// After a restart the schedule runs for the rest of the lease, whatever the clock shows. An
    /// expired schedule is deleted.
    #[tokio::test]
    async fn lease_continues_across_restarts() {
        let folder = tempfile::tempdir().unwrap();
        run_with_schedule(folder.path()).await;
        let at = wall_ms();
        let table = [
            (at, at + DAY_MS, Some(24 * HOUR)),
            // The clock is ten days ahead now, or was behind when the lease was written.
            (at - 10 * DAY_MS, at - 9 * DAY_MS, Some(24 * HOUR)),
            (at + 9 * DAY_MS, at + 10 * DAY_MS, Some(24 * HOUR)),
            (at, at + 365 * DAY_MS, Some(30 * 24 * HOUR)),
            (at, at, None),
            (at, at + DAY_MS, None),
        ];
        for (written_ms, ends_ms, expected) in table {
            let items = restored(folder.path()).items;
            let (mut core, inbox) = core(config_with(folder.path()));
            core.resume(
                items,
                Lease {
                    ends_ms,
                    written_ms,
                },
            );
            assert_eq!(core.schedule.lease.duration(), expected);
            assert_eq!(core.schedule.items.len(), usize::from(expected.is_some()));
            core.close(inbox).await;
        }
    }

    #[tokio::test]
    async fn lease_without_a_write_time_expires_by_the_clock() {
        let at = wall_ms();
        for (ends_ms, is_valid) in [(at - 1, false), (at + DAY_MS, true)] {
            let folder = tempfile::tempdir().unwrap();
            run_with_schedule(folder.path()).await;
            let items = restored(folder.path()).items;
            let (mut core, inbox) = core(config_with(folder.path()));
            let written_ms = 0;
            core.resume(
                items,
                Lease {
                    ends_ms,
                    written_ms,
                },
            );
            assert_eq!(core.schedule.lease.duration().is_some(), is_valid);
            assert!(
                core.schedule
                    .lease
                    .duration()
                    .is_none_or(|remaining| remaining <= 24 * HOUR)
            );
            core.close(inbox).await;
        }
    }

    #[tokio::test]
    async fn time_without_contact_shortens_the_stored_lease() {
        let folder = tempfile::tempdir().unwrap();
        let (mut core, inbox) = core(config_with(folder.path()));
        schedule(&mut core, "http://127.0.0.1:9/mcp", &["docs"]);
        let contact = now();
        core.schedule.lease.handle_contact(contact);
        let later = contact + HOUR / 4;
        core.schedule.lease.store(core.persistence.disk(), later);
        core.close(inbox).await;
        let lease = restored(folder.path()).lease;
        assert_eq!(lease.ends_ms - lease.written_ms, 45 * 60_000);
    }

    /// Records do not expire because the clock is a month ahead now, or was behind when they were
    /// created.
    #[tokio::test]
    async fn wrong_clock_does_not_expire_the_backlog() {
        let folder = tempfile::tempdir().unwrap();
        let (events, _receiver) = mpsc::channel(8);
        let (disk, _) = Disk::open(folder.path(), events).unwrap();
        let long_ago = wall_ms() / 1000 - 30 * DAY_MS / 1000;
        for seq in 0..3 {
            let put = Change::Put {
                lane: 5,
                seq,
                created_at: long_ago + seq,
                is_failure: false,
                record: Vec::new(),
            };
            disk.change(seq + 1, put, false);
        }
        drop(disk);
        let (mut core, inbox) = core(config_with(folder.path()));
        core.expire_records(now() + 24 * HOUR);
        assert_eq!(core.spool.len(), 3);
        core.expire_records(now() + Config::SPOOL_AGE + 2 * HOUR);
        assert_eq!(core.spool.len(), 0, "running time does expire records");
        core.close(inbox).await;
    }
}
