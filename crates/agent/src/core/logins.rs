//! Shares one memory between the login checks of all monitors, and stores how the
//! OAuth endpoints usually respond. A restart would otherwise turn their errors into a recovery.

use std::collections::BTreeMap;
use std::sync::Arc;

use probe::{Job, LoginMemory};

use super::state::RestoredState;
use crate::clock::wall_ms;
use crate::disk::Disk;

/// How often an endpoint's success is written again.
pub(super) const DAY_MS: u64 = 86_400_000;
/// An endpoint that has not worked for this long is deleted at the next start.
pub(super) const RETENTION_MS: u64 = 30 * DAY_MS;

pub(super) struct Logins {
    memory: Arc<LoginMemory>,
    /// The stored time of each endpoint's success, in milliseconds since the Unix epoch.
    stored: BTreeMap<String, u64>,
}

impl Logins {
    pub(super) fn restore(restored: &RestoredState) -> Self {
        let (mut stored, now) = (restored.login_endpoints.clone(), wall_ms());
        for (endpoint, _) in stored.extract_if(.., |_, at| now.saturating_sub(*at) > RETENTION_MS) {
            if let Some(disk) = &restored.disk {
                disk.login_endpoint(&endpoint, None);
            }
        }
        let memory = Arc::new(LoginMemory::with_proven(stored.keys().cloned().collect()));
        Self { memory, stored }
    }

    /// Gives a job's login check this agent's memory.
    pub(super) fn share(&self, job: &mut Job, uses_cache: bool) {
        if let Some(check) = job.login_check_mut() {
            (check.memory, check.uses_cache) = (Arc::clone(&self.memory), uses_cache);
            check.has_history = true;
        }
    }

    pub(super) fn save(&mut self, disk: &Disk) {
        for endpoint in self.memory.take_proven() {
            let now = wall_ms();
            if self
                .stored
                .get(&endpoint)
                .is_none_or(|at| at.abs_diff(now) > DAY_MS)
            {
                disk.login_endpoint(&endpoint, Some(now));
                self.stored.insert(endpoint, now);
            }
        }
    }
}
