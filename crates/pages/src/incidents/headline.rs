//! The top of an incident's page, which shows what broke and where.

use std::collections::BTreeSet;

use api_types::failures::IncidentFailure;
use api_types::incidents::{Incident, IncidentKind, WitnessState};
use api_types::{Time, course, recovered_at};
use assessment::Selection;

use super::IncidentPage;
use crate::wording::ShownError;

pub(super) fn error(failure: &IncidentFailure) -> ShownError {
    ShownError::new(&failure.headline(), failure.words())
}

/// Returns the failures, without those that only repeat an earlier one at another step.
pub(super) fn distinct(failures: &[IncidentFailure]) -> Vec<&IncidentFailure> {
    let mut seen = BTreeSet::new();
    let mut distinct = Vec::new();
    for failure in failures {
        let error = (
            failure.reason.to_string(),
            failure.status(),
            failure.words(),
        );
        if seen.insert((&failure.monitor, &failure.tool, error)) {
            distinct.push(failure);
        }
    }
    distinct
}

/// Returns the regions in which an agent succeeds and none is affected.
fn unaffected_regions(incident: &Incident) -> BTreeSet<&str> {
    let witnesses = incident.evidence.iter().flat_map(|it| &it.witnesses);
    witnesses
        .filter(|witness| witness.state == WitnessState::Ok)
        .filter(|witness| !witness.region.is_empty() && !incident.regions.contains(&witness.region))
        .map(|witness| witness.region.as_str())
        .collect()
}

impl IncidentPage<'_> {
    /// Returns the error with which the page of a problem that continues starts.
    pub(super) fn lead_error(&self, failures: &[IncidentFailure]) -> Option<ShownError> {
        let first = failures.first()?;
        let is_cause = Some(first.reason.to_string()) == self.incident.reason;
        let is_over = self.incident.is_resolved() || recovered_at(self.incident).is_some();
        (is_cause && !is_over).then(|| error(first))
    }

    /// Returns the sentences that name the affected regions, and those that are not.
    pub(super) fn location(&self) -> Option<String> {
        if self.incident.regions.is_empty() {
            return None;
        }
        let affected = self.incident.regions.join(", ");
        let others = Vec::from_iter(unaffected_regions(self.incident)).join(", ");
        Some(if others.is_empty() || self.is_tool_change() {
            format!("Seen from {affected}.")
        } else {
            format!("Seen from {affected}. The server works from {others}.")
        })
    }

    pub(super) fn is_tool_change(&self) -> bool {
        self.incident.kind == IncidentKind::Contract && !self.incident.manual
    }
}

impl IncidentPage<'_> {
    /// Returns whether the problem is a rollout that has missed some regions.
    pub(super) fn is_about_rollout(&self) -> bool {
        Selection::all(self.incident)
            .lead_facts(self.facts)
            .is_some_and(|(_, facts)| facts.rollout.is_some())
    }

    /// Returns the words about the deploy or the edit before the problem, if there was one.
    pub(super) fn change(&self) -> Option<&str> {
        let change = self.incident.relevant_change();
        if self.incident.deploy.is_some() {
            return Some(change).filter(|change| !change.is_empty());
        }
        // The last clause only says that there was no deploy.
        Some(change.rsplit_once("; ")?.0)
    }

    /// Returns the lines about earlier episodes, and about a correction by late results.
    pub(super) fn course(&self) -> Vec<(&'static str, String)> {
        let clock = |time: Time| time.0.strftime("%F %T UTC").to_string();
        let lead = Selection::all(self.incident).lead_facts(self.facts);
        course(self.incident, lead, clock)
    }
}
