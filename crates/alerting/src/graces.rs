//! The running time that has been spent in each grace period.
//!
//! Scans add the time, and the caller stores it. A restart therefore renews no grace period, and the
//! time for which the coordinator was stopped uses none up.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use api_types::incidents::IncidentKind;
use incident::{Engine, MINUTE, Ms, Subject};
use serde::{Deserialize, Serialize};
use verdict::DEPARTURE_TIMEOUT;

use crate::findings::AgentState;
use crate::unseen::Gap;

/// How long after a start a delayed problem opens no incident. Its delay may have ended while the
/// coordinator was stopped, and agents need this time to reconnect and probe. It is also the most
/// that all starts together add to one problem's delay.
const STARTUP_GRACE: Ms = 2 * MINUTE;
/// Maximum number of gaps, and of openings, that are stored. Others follow when these have alerted.
const MAX_STORED: usize = 1024;

/// The grace periods that are running. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Graces {
    /// The monitors that have no usable evidence.
    pub(crate) gaps: BTreeMap<String, Gap>,
    /// How long each missing agent has been absent.
    absences: BTreeMap<String, Ms>,
    /// How much of [`STARTUP_GRACE`] each deferred problem has used.
    openings: Vec<(Subject, Ms)>,
}

impl Graces {
    /// Returns how long a running coordinator has been without an agent.
    #[must_use]
    pub fn absence(&self, agent: &str) -> Ms {
        self.absences.get(agent).copied().unwrap_or_default()
    }

    /// Adds the time between two scans. The counts stop where nothing depends on them any more, so that
    /// a lasting problem causes no further writes.
    pub(crate) fn advance(&mut self, agents: &[AgentState], engine: &Engine, elapsed: Ms) {
        let absent = agents
            .iter()
            .filter(|it| !it.is_connected || it.is_silent());
        self.absences = BTreeMap::from_iter(absent.map(|agent| {
            let absence = self.absences.get(&agent.name).map_or(0, |it| it + elapsed);
            (agent.name.clone(), absence.min(DEPARTURE_TIMEOUT))
        }));
        if !self.openings.is_empty() {
            let pending = BTreeMap::from_iter(engine.openings());
            self.openings.retain_mut(|(subject, spent)| {
                *spent = (*spent + elapsed).min(STARTUP_GRACE);
                pending.contains_key(subject)
            });
        }
    }

    /// Defers the problems that are due soon after the coordinator's start.
    pub(crate) fn defer_openings(&mut self, engine: &mut Engine, started_at: Ms, now: Ms) {
        if now >= started_at + STARTUP_GRACE {
            return;
        }
        let due = engine.openings().filter(|(_, due)| *due <= now);
        let due = Vec::from_iter(due.map(|(subject, _)| subject.clone()));
        let mut spent = BTreeMap::from_iter(self.openings.drain(..));
        for subject in due {
            let left = STARTUP_GRACE.saturating_sub(*spent.entry(subject.clone()).or_default());
            engine.defer_opening(&subject, (now + left).min(started_at + STARTUP_GRACE));
        }
        self.openings.extend(spent);
    }

    /// Returns the part to store. The longest gaps without an alert come first.
    pub(crate) fn stored(&self, engine: &Engine) -> Self {
        let mut gaps = Vec::from_iter(&self.gaps);
        gaps.sort_by_cached_key(|(name, gap)| {
            let incident = engine.active_incident(&Subject::new(IncidentKind::Mesh, *name));
            (incident.is_some(), Reverse(gap.lasted))
        });
        gaps.truncate(MAX_STORED);
        Self {
            gaps: gaps
                .into_iter()
                .map(|(name, gap)| (name.clone(), *gap))
                .collect(),
            absences: self.absences.clone(),
            openings: self.openings.iter().take(MAX_STORED).cloned().collect(),
        }
    }
}
