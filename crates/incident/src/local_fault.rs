//! A fault of one place keeps its start, whatever verdicts it passes through.

use api_types::incidents::IncidentSeverity;
use assessment::Impact;
use model::verdict::Verdict;
use serde::{Deserialize, Serialize};

use crate::problem::Problem;
use crate::{Member, Ms};

/// Probes have failed in some regions, or at some edges, without a break.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LocalFault {
    pub(crate) since: Ms,
    regions: Vec<String>,
    scope: Option<String>,
}

impl LocalFault {
    fn of(problem: &Problem, since: Ms) -> Option<Self> {
        (problem.assessment.impact == Impact::SomePlaces).then(|| Self {
            since,
            regions: problem.details.regions.clone(),
            scope: problem.details.scope.clone(),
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
    pub(crate) fn next_local_fault(&self, problem: &Problem, since: Ms) -> Option<LocalFault> {
        if problem.verdict == Some(Verdict::Outage) {
            return self.local_fault.clone();
        }

        let since = self.local_start(problem).unwrap_or(since);
        LocalFault::of(problem, since)
    }

    /// Returns the start of the member's local fault, if a verdict continues it.
    pub(crate) fn local_start(&self, problem: &Problem) -> Option<Ms> {
        let known = self.local_fault.as_ref()?;
        let next = LocalFault::of(problem, known.since)?;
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
    pub(crate) fn recedes_to(&self, problem: &Problem) -> bool {
        let (known, regions) = (&self.details().regions, &problem.details.regions);

        self.local_start(problem).is_some()
            && regions.len() < known.len()
            && regions.iter().all(|region| known.contains(region))
    }
}
