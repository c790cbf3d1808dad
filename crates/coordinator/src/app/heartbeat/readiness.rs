//! Collects the monitors, agents and channels that decide whether an outage could page.

use std::sync::Arc;

use notify::{Unready, Watched};
use resource::Kind;

use crate::control::voters::live_voters;
use crate::fleet::connections::Fleet;
use crate::incidents::Incidents;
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
    notifier: Arc<Notifier>,
    incidents: Arc<Incidents>,
    resources: Arc<Resources>,
}

impl Readiness {
    pub(in crate::app) fn new(state: &AppState) -> Self {
        Self {
            fleet: Arc::clone(&state.agents.fleet),
            status: state.monitors.status.clone(),
            assignments: Arc::clone(&state.scheduling.assignments),
            notifier: Arc::clone(&state.features.notifier),
            incidents: Arc::clone(&state.features.incidents),
            resources: Arc::clone(&state.resources),
        }
    }

    /// Returns whether the store keeps rejecting a transition, on any replica.
    pub(super) fn is_backlog_stalled(&self) -> bool {
        self.status.is_backlog_stalled()
    }

    /// Returns why the heartbeat is withheld, if it is.
    pub(super) async fn withheld(&self) -> Option<Unready> {
        // While there is a problem, every monitor is read.
        let this = self.clone();
        let examined = tokio::task::spawn_blocking(move || this.examine());
        examined.await.ok().flatten()
    }

    fn examine(&self) -> Option<Unready> {
        if [Kind::Channel, Kind::Route]
            .into_iter()
            .any(|kind| !self.resources.unreadable(kind).is_empty())
        {
            return Some(Unready::Unreadable);
        }
        let voters = live_voters(&self.fleet, &self.status);
        let blind = self.incidents.blind_monitors();
        let watched = |Row {
                           monitor, summary, ..
                       }| {
            let id = monitor.name.parse().ok();
            let agents = id.and_then(|id| self.assignments.watchers(&id));
            let live = agents.iter().flatten().filter(|it| voters.contains(*it));
            Watched {
                name: Arc::clone(&monitor.name),
                labels: Arc::clone(&monitor.labels),
                live_agents: if blind.contains(&monitor.name) {
                    0
                } else {
                    live.count()
                },
                independent: summary.independent,
                quorum: summary.quorum,
            }
        };
        let rows = self.status.summaries().rows();
        let monitors = rows.filter(|row| !row.monitor.is_paused).map(watched);
        self.notifier.withheld(monitors)
    }
}
