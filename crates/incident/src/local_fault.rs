//! A fault of one place keeps its start, whatever verdicts it passes through.

use api_types::incidents::IncidentSeverity;
use assessment::internal::Impact;
use model::verdict::Verdict;
use serde::{Deserialize, Serialize};

use crate::{Details, Member, Ms};

/// Probes have failed in some regions, or at some edges, without a break.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LocalFault {
    pub(crate) since: Ms,
    regions: Vec<String>,
    scope: Option<String>,
}

impl LocalFault {
    fn of(verdict: Option<Verdict>, details: &Details, since: Ms) -> Option<Self> {
        (details.assess(verdict?).impact == Impact::SomePlaces).then(|| Self {
            since,
            regions: details.regions.clone(),
            scope: details.scope.clone(),
        })
    }

    fn overlaps(&self, other: &Self) -> bool {
        self.scope == other.scope
            || self
                .regions
                .iter()
                .any(|region| other.regions.contains(region))
    }
}

impl Member {
    /// Returns the local fault after a verdict whose own failures began at `since`. An outage hides
    /// such a fault, but does not end it.
    pub(crate) fn next_local_fault(
        &self,
        verdict: Option<Verdict>,
        details: &Details,
        since: Ms,
    ) -> Option<LocalFault> {
        if verdict == Some(Verdict::Outage) {
            return self.local_fault.clone();
        }

        let since = self.local_start(verdict, details).unwrap_or(since);
        LocalFault::of(verdict, details, since)
    }

    /// Returns the start of the member's local fault, if a verdict continues it.
    pub(crate) fn local_start(&self, verdict: Option<Verdict>, details: &Details) -> Option<Ms> {
        let known = self.local_fault.as_ref()?;
        let next = LocalFault::of(verdict, details, known.since)?;
        known.overlaps(&next).then_some(known.since)
    }

    /// Dates a warning from the start of its local fault. A page has the start of its own outage.
    pub(crate) fn adopt_local_start(&mut self) {
        if self.severity == IncidentSeverity::Warning
            && let Some(fault) = &self.local_fault
        {
            self.since = self.since.min(fault.since);
        }
    }

    /// Returns whether a verdict continues the member's local fault in fewer regions.
    pub(crate) fn recedes_to(&self, verdict: Option<Verdict>, details: &Details) -> bool {
        let known = &self.details.regions;

        self.local_start(verdict, details).is_some()
            && details.regions.len() < known.len()
            && details.regions.iter().all(|region| known.contains(region))
    }
}
