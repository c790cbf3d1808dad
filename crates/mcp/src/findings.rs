//! What a probe found, as the sequence goes along.

use std::collections::BTreeMap;
use std::time::Duration;

use model::report::{CheckReport, ServerInfo, StepReport};
use model::{CheckId, Era, Failure, ListKind, Revision, Severity, Step, Transport};

use crate::limits::MAX_DETAIL_CHARS;
use crate::surface::{Collector, Listing};

/// Everything that the state machine learned about the target.
#[derive(Debug, Default)]
pub struct Findings {
    /// The steps that ran, in order.
    pub steps: Vec<StepReport>,
    /// The first failure.
    pub failure: Option<Failure>,
    /// Which era the server spoke.
    pub era: Option<Era>,
    /// Which revision was used.
    pub revision: Option<Revision>,
    /// How the messages travelled.
    pub transport: Option<Transport>,
    /// What the server says it is.
    pub server: Option<ServerInfo>,
    /// Other servers, or versions of it, that gave results of the same probe.
    pub more_servers: Vec<ServerInfo>,
    /// The instances that answered, as the plan's paths find them; the first one first.
    pub instances: Vec<String>,
    /// How many tools it listed, once the list was complete.
    pub tools: Option<u32>,
    /// How many items the other lists had, each once it was complete.
    pub lists: BTreeMap<ListKind, u32>,
    /// The size of the largest answer, bytes.
    pub largest_response: u64,
    /// The longest that a request waited for the first byte of its answer, and in which step.
    pub(crate) longest_ttfb: Option<(Duration, Step)>,
    /// The tools themselves, once the list was complete, where the plan keeps them.
    pub listing: Option<Listing>,
    pub(crate) collector: Collector,
    /// When, in a `Retry-After`, the server wants to be asked again, seconds from the answer.
    pub retry_after: Option<u64>,
    checks: BTreeMap<CheckId, Examined>,
}

#[derive(Debug, Default)]
struct Examined {
    violation: Option<(String, Option<Severity>, Step)>,
}

impl Findings {
    /// An answer has come to so many bytes.
    pub(crate) fn note_size(&mut self, bytes: usize) {
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        self.largest_response = self.largest_response.max(bytes);
    }

    /// An answer of `step` began so long after its request.
    pub(crate) fn note_ttfb(&mut self, step: Step, ttfb: Duration) {
        // A stream that has nothing to say may keep its head until it has.
        if step != Step::Subscribe {
            self.longest_ttfb = self.longest_ttfb.max(Some((ttfb, step)));
        }
    }

    /// The check was examined and holds so far.
    pub fn pass(&mut self, id: CheckId) {
        self.checks.entry(id).or_default();
    }

    /// The check is violated. The first violation is kept.
    pub fn violate(&mut self, id: CheckId, step: Step, detail: impl AsRef<str>) {
        self.violate_with(id, step, None, detail.as_ref());
    }

    /// The check is violated, but in a way that the field lives with: at most `severity`, unless the
    /// user gave the check one.
    pub fn violate_mildly(
        &mut self,
        id: CheckId,
        severity: Severity,
        step: Step,
        detail: impl AsRef<str>,
    ) {
        self.violate_with(id, step, Some(severity), detail.as_ref());
    }

    /// Passes or violates, by a condition.
    pub fn demand(&mut self, holds: bool, id: CheckId, step: Step, detail: impl AsRef<str>) {
        if holds {
            self.pass(id);
        } else {
            self.violate(id, step, detail);
        }
    }

    fn violate_with(&mut self, id: CheckId, step: Step, mild: Option<Severity>, detail: &str) {
        let examined = self.checks.entry(id).or_default();
        if examined.violation.is_none() {
            let shown = model::text::line(detail, MAX_DETAIL_CHARS);
            examined.violation = Some((shown, mild, step));
        }
    }

    /// The examined checks with the severities that apply, in the order of the check table, and
    /// for each violation the step in which it was found. `given` are those that the user chose.
    pub fn examined(
        &self,
        given: &BTreeMap<CheckId, Severity>,
    ) -> Vec<(CheckReport, Option<Step>)> {
        let mut rows = Vec::with_capacity(self.checks.len());
        for (id, examined) in &self.checks {
            let (detail, mild, step) = match &examined.violation {
                Some((detail, mild, step)) => (Some(detail.clone()), *mild, Some(*step)),
                None => (None, None, None),
            };
            // `Fail` sorts before `Note`: the milder one is the larger one.
            let usual = id.rule().severity.max(mild.unwrap_or(Severity::Fail));
            let mut severity = given.get(id).copied().unwrap_or(usual);
            // That one is mild where a result is beyond our own bounds, which is no failure of the tool.
            if *id == CheckId::CallExpected {
                severity = severity.max(usual);
            }
            let report = CheckReport {
                id: *id,
                passed: detail.is_none(),
                severity,
                source: id.rule().source.to_owned(),
                detail,
            };
            rows.push((report, step));
        }
        rows
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_violation_stays_and_mildness_never_raises() {
        let mut findings = Findings::default();
        findings.pass(CheckId::RpcId);
        findings.violate_mildly(CheckId::RpcId, Severity::Note, Step::Ping, "type");
        findings.violate(CheckId::RpcId, Step::ToolsList, "value");
        findings.pass(CheckId::RpcId);
        let rows = findings.examined(&[].into());
        assert_eq!(rows.len(), 1);
        let (row, step) = &rows[0];
        assert_eq!(
            (row.passed, row.severity, *step),
            (false, Severity::Note, Some(Step::Ping))
        );
        assert_eq!(row.detail.as_deref(), Some("type"));
    }

    #[test]
    fn a_severity_that_was_given_holds_for_mild_violations_too() {
        let mut findings = Findings::default();
        let id = CheckId::HttpRedirect;
        findings.violate_mildly(id, Severity::Degrade, Step::Discover, "307");
        let severity = |given| findings.examined(&given)[0].0.severity;
        assert_eq!(severity(BTreeMap::new()), Severity::Degrade);
        assert_eq!(severity([(id, Severity::Fail)].into()), Severity::Fail);
    }

    #[test]
    fn a_result_that_is_not_judged_fails_no_tool() {
        let mut findings = Findings::default();
        let id = CheckId::CallExpected;
        findings.violate_mildly(id, Severity::Degrade, Step::ToolsCall, "too large");
        let rows = findings.examined(&[(id, Severity::Fail)].into());
        assert_eq!(rows[0].0.severity, Severity::Degrade);
    }
}
