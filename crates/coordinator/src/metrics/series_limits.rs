//! Limits the number of series in `/metrics`, whatever users, agents and targets send.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

use super::MetricsDetail;
use crate::fleet::connections::AgentView;

/// Maximum number of `version` label values per agent. Each creates a series, and the agent chooses
/// the value.
const MAX_VERSIONS: usize = 8;
/// The `version` label for any further versions.
const OTHER: &str = "other";

/// The versions that each agent has reported.
#[derive(Debug, Default)]
pub(super) struct AgentVersions(Mutex<BTreeMap<String, BTreeSet<String>>>);

impl AgentVersions {
    /// Replaces an agent's version with `other` if the agent has reported too many versions.
    pub(super) fn limit(&self, agents: &mut [AgentView]) {
        let mut known = self.0.lock();
        let mut next = BTreeMap::new();
        for agent in agents {
            let mut versions = known.remove(&agent.id).unwrap_or_default();
            if versions.len() < MAX_VERSIONS {
                versions.insert(agent.version.clone());
            } else if !versions.contains(&agent.version) {
                OTHER.clone_into(&mut agent.version);
            }
            next.insert(agent.id.clone(), versions);
        }
        // This drops the versions of agents that no longer exist.
        *known = next;
    }
}

/// The number of series that a scrape can still export. Monitors draw on it in name order, so that
/// every scrape exports the same monitors.
#[derive(Debug)]
pub(super) struct Budget {
    left: u64,
    /// The first monitor that did not fit.
    end: Option<String>,
    omitted: usize,
}

impl Budget {
    pub(super) const fn new(series: u64) -> Self {
        Self {
            left: series,
            end: None,
            omitted: 0,
        }
    }

    /// Deducts all series of the next monitor. Returns `false` if it or an earlier one does not fit.
    pub(super) fn take(&mut self, monitor: &str, series: usize) -> bool {
        let left = self.left.checked_sub(series as u64);
        if let Some(left) = left.filter(|_| self.end.is_none()) {
            self.left = left;
            return true;
        }
        self.end.get_or_insert_with(|| monitor.to_owned());
        self.omitted += 1;
        false
    }

    /// Returns `true` if a monitor precedes the first one that did not fit.
    pub(super) fn has(&self, monitor: &str) -> bool {
        self.end.as_deref().is_none_or(|end| monitor < end)
    }

    /// Returns a budget of the series that are left, on which each of `monitors` has drawn.
    pub(super) fn remainder_after<'a>(
        &self,
        monitors: impl Iterator<Item = (&'a str, usize)>,
    ) -> Self {
        let mut remainder = Self::new(self.left);
        for (monitor, series) in monitors {
            remainder.take(monitor, series);
        }
        remainder
    }

    /// Returns the number of monitors that did not fit.
    pub(super) const fn omitted(&self) -> usize {
        self.omitted
    }
}

/// Logs a warning when the series limit starts to remove series from a detail level.
#[derive(Debug, Default)]
pub(super) struct OmissionLog(Mutex<BTreeSet<(MetricsDetail, &'static str)>>);

impl OmissionLog {
    /// Takes the number of monitors that lack each kind of series in one scrape or push.
    pub(super) fn record(&self, detail: MetricsDetail, unexported: &[(&'static str, usize)]) {
        let mut logged = self.0.lock();
        for &(series, monitors) in unexported {
            if monitors == 0 {
                logged.remove(&(detail, series));
            } else if logged.insert((detail, series)) {
                tracing::warn!(
                    %detail,
                    series,
                    monitors,
                    "max-exported-series: the limit removes series of the monitors that are last by \
                     name; raise the limit, or use a smaller detail level"
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::connections::{Fleet, Identity};

    #[test]
    fn monitors_are_exported_completely_or_not_at_all() {
        let mut budget = Budget::new(10);
        let monitors = [("a", 4), ("b", 8), ("c", 0)];
        let taken = monitors.map(|(monitor, series)| budget.take(monitor, series));
        assert_eq!(taken, [true, false, false]);
        assert_eq!(monitors.map(|(monitor, _)| budget.has(monitor)), taken);
        assert_eq!(budget.omitted(), 2);
    }

    /// An agent can report any version string.
    #[test]
    fn version_labels_are_limited_per_agent() {
        let fleet = Fleet::default();
        let exported = AgentVersions::default();
        let now = tokio::time::Instant::now().into_std();
        let mut named = BTreeSet::new();
        for version in 0..100 {
            for (agent, version) in [("liar", version), ("honest", version / 50)] {
                let identity = Identity {
                    agent: agent.to_owned(),
                    region: "eu".to_owned(),
                    provider: "a".to_owned(),
                    is_private: false,
                };
                assert!(fleet.stream_opened(&identity, &version.to_string(), now));
            }
            let mut agents = fleet.views(now);
            exported.limit(&mut agents);
            named.extend(agents.into_iter().map(|agent| (agent.id, agent.version)));
        }
        let of = |agent: &str| named.iter().filter(|(id, _)| id == agent).count();
        assert_eq!((of("liar"), of("honest")), (MAX_VERSIONS + 1, 2));
    }
}
