//! Collects the monitors, agents and channels that decide whether an outage could page.

use std::sync::Arc;

use notify::internal::{Unready, Watched, unready};

use crate::control::voters::live_voters;
use crate::fleet::connections::Fleet;
use crate::notifications::Notifier;
use crate::resources::Resources;
use crate::scheduling::assignment::Assignments;
use crate::state::AppState;
use crate::status::reader::StatusReader;
use crate::status::summaries::Row;

/// The components that an outage must pass through to page.
#[derive(Clone)]
pub(in crate::app) struct Readiness {
    fleet: Arc<Fleet>,
    status: StatusReader,
    assignments: Arc<Assignments>,
    resources: Arc<Resources>,
    notifier: Arc<Notifier>,
}

impl Readiness {
    pub(in crate::app) fn new(state: &AppState) -> Self {
        Self {
            fleet: Arc::clone(&state.agents.fleet),
            status: state.monitors.status.clone(),
            assignments: Arc::clone(&state.scheduling.assignments),
            resources: Arc::clone(&state.resources),
            notifier: Arc::clone(&state.features.notifier),
        }
    }

    /// Returns the time in milliseconds, from a monotonic clock.
    pub(super) fn now(&self) -> u64 {
        self.status.now()
    }

    /// Returns whether the store keeps rejecting a transition, on any replica.
    pub(super) fn is_backlog_stalled(&self) -> bool {
        self.status.is_backlog_stalled()
    }

    /// Returns why no outage would page, or `None` if one would.
    pub(super) async fn problem(&self) -> Option<Unready> {
        // While there is a problem, every monitor is read.
        let this = self.clone();
        let examined = tokio::task::spawn_blocking(move || this.examine());
        examined.await.ok().flatten()
    }

    fn examine(&self) -> Option<Unready> {
        let voters = live_voters(&self.fleet, &self.status);
        let watched = |Row {
                           monitor, summary, ..
                       }| {
            let id = monitor.name.parse().ok();
            let agents = id.and_then(|id| self.assignments.watchers(&id));
            let live = agents.iter().flatten().filter(|it| voters.contains(*it));
            Watched {
                name: Arc::clone(&monitor.name),
                labels: Arc::clone(&monitor.labels),
                live_agents: live.count(),
                independent: summary.independent,
                quorum: summary.quorum,
            }
        };
        let rows = self.status.summaries().rows();
        let monitors = rows.filter(|row| !row.monitor.is_paused).map(watched);
        let channels = self.notifier.channel_health();
        unready(&self.resources.snapshot(), &channels, monitors)
    }
}
