//! The periods in which only some requests failed, and whose share must therefore be measured.

use std::collections::BTreeSet;
use std::ops::Range;

use assessment::{Assessment, Impact};
use model::verdict::Verdict;
use serde::{Deserialize, Serialize};
use verdict::{Ms, Transition};

use super::{Log, Measurement};
use crate::clock_steps::Step;

/// The failures that lower uptime during a fault. This is a stored format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Counted {
    /// Only the server's own errors, because the others can be faults of an agent's path.
    OwnErrors,
    /// All that count against an SLO.
    Failures,
}

/// A period in which the verdict was about failures of some requests. This is a stored format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fault {
    /// It ends at `Ms::MAX` while the fault continues.
    pub(crate) period: Range<Ms>,
    pub(crate) counted: Counted,
    /// The regions that the verdicts named.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) regions: BTreeSet<String>,
}

impl Log {
    /// Returns the faults, including the one that continues.
    pub(crate) fn faults(&self) -> impl Iterator<Item = &Fault> {
        self.body.faults.iter().chain(&self.head.fault)
    }

    /// Begins, continues or ends a fault.
    pub(super) fn follow_fault(&mut self, transition: &Transition, it: &Assessment) {
        let counted = match (it.impact, transition.verdict) {
            (Impact::SomePlaces, Verdict::Regional) => Counted::OwnErrors,
            (Impact::SomePlaces | Impact::SomeRequests, _) => Counted::Failures,
            _ => return self.end_fault(transition.at),
        };
        if self
            .head
            .fault
            .as_ref()
            .is_none_or(|open| open.counted != counted)
        {
            self.end_fault(transition.at);
            let previous_end = self.body.faults.last().map_or(0, |last| last.period.end);
            let start = it
                .since
                .min(transition.at)
                .max(previous_end)
                .max(self.head.run_start);
            self.require_measurement(start);
            self.head.fault = Some(Fault {
                period: start..Ms::MAX,
                counted,
                regions: BTreeSet::new(),
            });
        }
        if let Some(open) = &mut self.head.fault {
            open.regions.extend(
                it.place
                    .regions
                    .iter()
                    .map(|name| name.to_ascii_lowercase()),
            );
        }
    }

    pub(super) fn end_fault(&mut self, at: Ms) {
        if let Some(mut fault) = self.head.fault.take() {
            fault.period.end = at;
            self.body.faults.push(fault);
        }
    }

    /// Continues the present fault after a step of the clock.
    pub(super) fn move_fault(&mut self, step: Step) {
        let continued = self.head.fault.clone().map(|fault| Fault {
            period: step.to..Ms::MAX,
            ..fault
        });
        self.end_fault(step.from.min(step.to));
        self.head.unmeasured_since = continued.as_ref().map(|_| step.to);
        self.head.kept_until = self.head.kept_until.map(|until| until.min(step.to));
        self.head.fault = continued;
    }

    pub(super) fn add_regional_fault(&mut self, period: Range<Ms>) {
        self.require_measurement(period.start);
        let faults = &mut self.body.faults;
        let position = faults.partition_point(|fault| fault.period.start < period.start);
        let fault = Fault {
            period,
            counted: Counted::OwnErrors,
            regions: BTreeSet::new(),
        };
        faults.insert(position, fault);
    }

    /// Makes the time since `since` be measured.
    pub fn require_measurement(&mut self, since: Ms) {
        let known = self.head.unmeasured_since.get_or_insert(since);
        *known = since.min(*known);
    }

    /// Returns whether any part of a period has been measured.
    #[must_use]
    pub fn is_measured(&self, period: &Range<Ms>) -> bool {
        let mut periods = self
            .body
            .measurements
            .iter()
            .map(|measurement| &measurement.period);
        periods.any(|known| known.start.max(period.start) < known.end.min(period.end))
    }

    /// Replaces the measurements of a period. No more results are expected from before `settled`.
    pub fn handle_measurements(&mut self, period: &Range<Ms>, new: &[Measurement], settled: Ms) {
        let mut all = new.to_vec();
        for old in std::mem::take(&mut self.body.measurements) {
            let before = old.period.start..old.period.end.min(period.start);
            let after = old.period.start.max(period.end)..old.period.end;
            let parts = [before, after].into_iter().filter(|part| !part.is_empty());
            all.extend(parts.map(|period| Measurement {
                period,
                ..old.clone()
            }));
        }
        all.sort_by_key(|measurement| measurement.period.start);
        self.body.measurements = all;

        // A fault can have begun while the probes were read.
        if let Some(since) = self
            .head
            .unmeasured_since
            .filter(|since| *since >= period.start)
        {
            let since = since.max(settled.min(period.end));
            let remains = self.faults().any(|fault| fault.period.end > since);
            self.head.unmeasured_since = remains.then_some(since);
        }
    }
}
