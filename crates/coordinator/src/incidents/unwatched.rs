//! Lists the monitors that may have no usable evidence.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use alerting::{Findings, Sight};
use api_types::incidents::IncidentKind;
use incident::Subject;
use model::verdict::Verdict;
use tokio::time::Instant;

use super::{Incidents, Sources};
use crate::control::voters::live_voters;
use crate::monitors::warnings::addresses::is_loopback;

/// How long a list is used. Making one reads every monitor.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// The latest list.
#[derive(Debug, Default)]
pub(super) struct Unwatched {
    made_at: Option<Instant>,
    sights: Vec<Sight>,
    /// The monitors that no replica reports. The alert about the cluster covers them until one does.
    stale: Vec<Subject>,
    /// The tracker's conclusion from the latest scan.
    pub(super) blind: Arc<BTreeSet<Arc<str>>>,
}

impl Incidents {
    /// Returns the monitors whose live agents supply no usable results.
    pub(crate) fn blind_monitors(&self) -> Arc<BTreeSet<Arc<str>>> {
        Arc::clone(&self.unwatched.lock().blind)
    }
}

impl Unwatched {
    pub(super) fn add_to(&mut self, findings: &mut Findings, sources: &Sources) {
        if self
            .made_at
            .is_none_or(|at| at.elapsed() >= REFRESH_INTERVAL)
        {
            self.refresh(sources);
        }
        findings.sights.clone_from(&self.sights);
        findings.skipped.extend(self.stale.iter().cloned());
    }

    fn refresh(&mut self, sources: &Sources) {
        let Sources { fleet, status, .. } = sources;
        let voters = live_voters(fleet, status);
        let now = Instant::now().into_std();
        let mut reporting = BTreeSet::from_iter(fleet.views(now).into_iter().map(|agent| agent.id));
        let are_all_live = voters.len() == reporting.len();
        reporting.retain(|agent| fleet.is_alive(agent, now));

        (self.made_at, self.sights, self.stale) = (Some(Instant::now()), Vec::new(), Vec::new());
        for row in status.summaries().rows() {
            let overdue = row.summary.signals.overdue;
            let is_judged = overdue.is_none()
                && row.summary.independent > 0
                && row.verdict() != Verdict::Unknown;
            if row.monitor.is_paused || are_all_live && is_judged {
                continue;
            }
            let name = Arc::clone(&row.monitor.name);
            let agents = name
                .parse()
                .ok()
                .and_then(|id| sources.assignments.watchers(&id));
            let has_live_agent = agents.iter().flatten().any(|it| voters.contains(it));
            if has_live_agent && row.is_stale {
                self.stale.push(Subject::new(IncidentKind::Mesh, &*name));
            } else if !has_live_agent || overdue.is_some() {
                self.sights.push(Sight {
                    name,
                    has_live_agent,
                    has_reporting_agent: agents
                        .iter()
                        .flatten()
                        .any(|agent| reporting.contains(agent)),
                    overdue,
                    unserved_since: row.summary.signals.unserved_since,
                    has_lost_route: row.summary.signals.has_lost_route,
                    is_loopback: row.monitor.url.parse().is_ok_and(|url| is_loopback(&url)),
                    was_never_allowed: row.summary.signals.was_never_allowed,
                    was_never_supported: row.summary.signals.was_never_supported,
                });
            }
        }
    }
}
