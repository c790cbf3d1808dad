//! Step reports and check results, collected while a probe runs.

mod merge;
pub(crate) mod readings;
mod reasons;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::report::{CheckReport, ServerInfo, StepReport};
use model::{
    CallLimit, CheckId, Client, Era, Failure, ListKind, Phase, Revision, Severity, Step, Transport,
};

use crate::call_result::CallResult;
use crate::limits::MAX_DETAIL_CHARS;
use crate::listing::{Collector, Listing};
use crate::plan::Plan;
use crate::quota::QuotaLog;
use crate::sequence::error_results::JudgedCalls;
use crate::sequence::evidence::RawResponse;
use reasons::breakage_reason;

const BOTH_CLIENTS: &str = "TypeScript and Python SDK clients";

/// Everything that the state machine learned about the target.
#[derive(Debug, Default)]
pub struct Findings {
    /// Reports of the steps that ran, in order.
    pub steps: Vec<StepReport>,
    /// The failure that ended the probe. Later failures during cleanup do not replace it.
    pub failure: Option<Failure>,
    /// The negotiated protocol era.
    pub era: Option<Era>,
    /// The negotiated protocol revision.
    pub revision: Option<Revision>,
    /// The transport that carried the messages.
    pub transport: Option<Transport>,
    /// The name and version that the server reported in the handshake.
    pub server: Option<ServerInfo>,
    /// Any different names or versions reported in later results of the same probe.
    pub more_servers: Vec<ServerInfo>,
    /// Names of the server instances that responded, in order of first appearance. They are
    /// extracted with the JSON paths in [`crate::Plan::instance`].
    pub instances: Vec<String>,
    /// The number of tools, set once the whole list has been read.
    pub tools: Option<u32>,
    /// The number of items in each other list that was read completely.
    pub lists: BTreeMap<ListKind, u32>,
    /// The size of the largest response body, in bytes.
    pub largest_response: u64,
    /// The longest time to first byte of any request, and the step in which it occurred.
    pub(crate) longest_ttfb: Option<(Duration, Step)>,
    /// The tool definitions, set once the whole list has been read if [`crate::Plan::keep_listing`]
    /// is enabled.
    pub listing: Option<Listing>,
    pub(crate) collector: Collector,
    /// The hash of each tool list that was read from a server that declares `listChanged`.
    pub(crate) read_lists: Vec<u64>,
    /// The delay that the server requested with `Retry-After`, in seconds from the response.
    pub retry_after: Option<u64>,
    pub(crate) quota: QuotaLog,
    /// The responses to the failed steps, by their index in `steps`.
    pub(crate) responses: BTreeMap<usize, RawResponse>,
    pub(crate) call_results: Vec<CallResult>,
    pub(crate) judged_calls: JudgedCalls,
    /// The tools whose results a limit of the prober kept from being checked.
    pub(crate) unchecked_tools: BTreeSet<String>,
    /// The first limit that kept a call from being completed.
    call_limit: Option<CallLimit>,
    /// The latest `Date` header as the time since the Unix epoch, and when it arrived.
    server_date: Option<(Duration, std::time::Instant)>,
    pub(crate) untimed: Duration,
    /// The first step whose response came in a new coding that was requested.
    pub new_coding_in: Option<Step>,
    /// Whether a response had a fault that a new coding can explain.
    pub has_new_coding_failed: bool,
    /// Describes the tools that are not on the first page.
    pub(crate) later_tools: Option<String>,
    checks: BTreeMap<CheckId, CheckState>,
}

#[derive(Debug, Default)]
struct CheckState {
    /// The first violation's detail, severity cap and step, or `None` if the check passed.
    violation: Option<(String, Option<Severity>, Step)>,
    /// The first part that exceeded a limit of the prober, and its step.
    not_checked: Option<(String, Step)>,
    /// The first cause for each client that a violation of this check breaks.
    broken: BTreeMap<Client, Breakage>,
}

/// Why and where a client fails.
#[derive(Debug)]
struct Breakage {
    cause: String,
    step: Step,
    /// The number of steps that had ended before it.
    position: usize,
}

impl CheckState {
    fn has_passed(&self) -> bool {
        self.violation.is_none() && self.not_checked.is_none() && self.broken.is_empty()
    }

    /// Returns the check's report and, if it was violated, the step in which that happened. `given`
    /// is the user's severity for the check.
    fn report(
        &self,
        id: CheckId,
        given: Option<Severity>,
        breakage_severity: Severity,
    ) -> (CheckReport, Option<Step>) {
        let (mut detail, cap, mut step) = match &self.violation {
            Some((detail, cap, step)) => (Some(detail.clone()), *cap, Some(*step)),
            None => (None, None, None),
        };
        let rule = id.rule();
        // `Fail` sorts before `Note`, so `max` selects the milder severity.
        let mut default_severity = rule.severity.max(cap.unwrap_or(Severity::Fail));
        let mut source = rule.source.to_owned();

        // A violation that fails the probe matters more than one that breaks a single client.
        let is_fatal = detail.is_some() && default_severity == Severity::Fail;
        if !is_fatal && let Some((cause, at)) = self.breakage() {
            detail = Some(cause);
            step = Some(at);
            default_severity = breakage_severity;
            for client in self.broken.keys() {
                source.push_str("; ");
                source.push_str(client.source());
            }
        }

        let mut severity = given.unwrap_or(default_severity);
        if detail.is_none()
            && let Some((cause, at)) = &self.not_checked
        {
            detail = Some(cause.clone());
            step = Some(*at);
            // The prober's limits are not the server's fault, so no override makes them fail a probe.
            severity = severity.max(Severity::Degrade);
        }

        let report = CheckReport {
            id,
            passed: detail.is_none(),
            severity,
            source,
            detail,
        };
        (report, step)
    }

    /// Returns a description that names each broken client and its cause, and the step in which the
    /// last of them broke. Returns `None` if no client is broken.
    fn breakage(&self) -> Option<(String, Step)> {
        let step = self.broken.values().map(|broken| broken.step).max()?;
        let causes: Vec<_> = self.broken.iter().collect();
        let detail = match causes.as_slice() {
            [(_, first), (_, second)] if first.cause == second.cause => {
                format!("{BOTH_CLIENTS} fail: {}", first.cause)
            }
            _ => {
                let parts = causes
                    .iter()
                    .map(|(client, it)| format!("{}s fail: {}", client.source(), it.cause));
                parts.collect::<Vec<_>>().join("; ")
            }
        };
        Some((detail, step))
    }
}

/// Rewrites a violation of the modern era so that it no longer names the default TypeScript
/// clients, which use the legacy era.
pub fn exempt_legacy_clients(check: &mut CheckReport) {
    let typescript = Client::TypeScript.source();
    check.source = check.source.replace(&format!("; {typescript}"), "");
    if let Some(detail) = &mut check.detail {
        *detail = match detail.strip_prefix(BOTH_CLIENTS) {
            Some(rest) => format!("{}s{rest}", Client::Python.source()),
            None => detail.replacen(
                typescript,
                "TypeScript 2.x (with versionNegotiation) client",
                1,
            ),
        };
    }
}

/// Returns the time that is neither latency nor the prober's own work: the pause before `DELETE`, and
/// the legacy handshake with a server that turned out to be modern.
#[must_use]
pub const fn untimed(findings: &Findings) -> Duration {
    findings.untimed
}

/// Returns the tools whose results a limit of the prober kept from being checked.
#[must_use]
pub fn unchecked_tools(findings: &Findings) -> Vec<String> {
    let names = findings.unchecked_tools.iter();
    names.map(|name| model::text::line(name, 128)).collect()
}

/// Describes a limit of the prober that stopped a check which could have failed the probe.
#[must_use]
pub fn undecided_check(findings: &Findings, plan: &Plan) -> Option<String> {
    let checks = findings.checks.iter();
    let mut decisive = checks.filter(|(id, _)| plan.severity(**id) == Severity::Fail);
    let (detail, _) = decisive.find_map(|(_, state)| state.not_checked.as_ref())?;
    Some(detail.clone())
}

impl Findings {
    /// Records the number of body bytes received so far for a response.
    pub(crate) fn record_size(&mut self, bytes: usize) {
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        self.largest_response = self.largest_response.max(bytes);
    }

    /// Records the time to first byte of a response in `step`.
    pub(crate) fn record_ttfb(&mut self, step: Step, ttfb: Duration) {
        // A server may delay the headers of an idle stream until it has an event to send.
        if step != Step::Subscribe {
            self.longest_ttfb = self.longest_ttfb.max(Some((ttfb, step)));
        }
    }

    /// Records that the check was evaluated. This does not clear an earlier violation.
    pub fn pass(&mut self, id: CheckId) {
        self.checks.entry(id).or_default();
    }

    /// Records a violation of the check. Only the first violation of each check is reported.
    pub fn violate(&mut self, id: CheckId, step: Step, detail: impl AsRef<str>) {
        self.violate_with(id, step, None, detail.as_ref());
    }

    /// Records a violation that real clients usually tolerate. It is reported with at most
    /// `severity`, unless the user configured a severity for the check.
    pub fn violate_mildly(
        &mut self,
        id: CheckId,
        severity: Severity,
        step: Step,
        detail: impl AsRef<str>,
    ) {
        self.violate_with(id, step, Some(severity), detail.as_ref());
    }

    /// Records that a limit of the prober kept it from checking an expectation. The check then does not
    /// pass, but at most degrades the probe. A violation is reported instead if there is one.
    pub fn leave_unchecked(&mut self, id: CheckId, step: Step, detail: impl AsRef<str>) {
        let detail = model::text::line(detail.as_ref(), MAX_DETAIL_CHARS);
        let state = self.checks.entry(id).or_default();
        state.not_checked.get_or_insert((detail, step));
    }

    /// Records a violation that makes `clients` fail although the probe can continue. The report
    /// names the clients before `cause`.
    ///
    /// The probe is degraded while one client still works. It fails once every client is broken,
    /// even if by different checks. A severity that the user configured for the check takes
    /// precedence. A violation in [`Step::Authorize`] never fails the probe, because the server still
    /// serves the clients that have a token.
    pub fn break_clients(
        &mut self,
        clients: &[Client],
        id: CheckId,
        step: Step,
        cause: impl AsRef<str>,
    ) {
        let position = self.steps.len();
        let broken = &mut self.checks.entry(id).or_default().broken;
        for client in clients {
            broken.entry(*client).or_insert_with(|| Breakage {
                cause: model::text::line(cause.as_ref(), MAX_DETAIL_CHARS),
                step,
                position,
            });
        }
    }

    /// Deletes the record of the clients that a violation of the check broke in `step`.
    pub(crate) fn clear_breakages(&mut self, id: CheckId, step: Step) {
        if let Some(state) = self.checks.get_mut(&id) {
            state.broken.retain(|_, broken| broken.step != step);
        }
    }

    /// Returns the position, step and check of the violation that broke the last working client, or
    /// `None` if a client still works. Checks that have a severity in `given` do not count.
    fn last_breakage(&self, given: &BTreeMap<CheckId, Severity>) -> Option<(usize, Step, CheckId)> {
        let mut last: Option<(usize, Step, CheckId)> = None;
        for client in Client::ALL {
            let counted = self
                .checks
                .iter()
                .filter(|(id, _)| !given.contains_key(*id));
            let breakages = counted.filter_map(|(id, state)| {
                let broken = state.broken.get(client);
                let broken = broken.filter(|broken| broken.step != Step::Authorize)?;
                Some((broken.position, broken.step, *id))
            });
            last = last.max(Some(breakages.min()?));
        }
        last
    }

    /// Fails the probe at the step in which the last working client broke, if there is such a step
    /// and the probe has no other failure.
    pub(crate) fn fail_if_no_client_works(&mut self, given: &BTreeMap<CheckId, Severity>) {
        let (None, Some((position, step, id))) = (self.failure, self.last_breakage(given)) else {
            return;
        };
        let (phase, reason) = (Phase::Receive, breakage_reason(id));
        self.failure = Some(Failure {
            step,
            phase,
            reason,
        });
        // The step was either running at the time or had already ended.
        let (ended, later) = self.steps.split_at_mut(position);
        let mut reports = later.iter_mut().chain(ended.iter_mut().rev());
        if let Some(report) = reports.find(|report| report.step == step) {
            let breakage = self.checks.get(&id).and_then(CheckState::breakage);
            report.detail = breakage.map(|(detail, _)| detail);
            (report.failed_phase, report.reason) = (Some(phase), Some(reason));
        }
    }

    /// Records a pass if `holds` is true, and otherwise a violation with `detail`.
    pub fn demand(&mut self, holds: bool, id: CheckId, step: Step, detail: impl AsRef<str>) {
        if holds {
            self.pass(id);
        } else {
            self.violate(id, step, detail);
        }
    }

    fn violate_with(&mut self, id: CheckId, step: Step, cap: Option<Severity>, detail: &str) {
        let examined = self.checks.entry(id).or_default();
        if examined.violation.is_none() {
            let shown = model::text::line(detail, MAX_DETAIL_CHARS);
            examined.violation = Some((shown, cap, step));
        }
    }

    /// Returns the evaluated checks in check table order, each with its effective severity and, if
    /// it was violated, the step in which that happened. `given` holds the user's severity
    /// overrides.
    pub fn examined(
        &self,
        given: &BTreeMap<CheckId, Severity>,
    ) -> Vec<(CheckReport, Option<Step>)> {
        self.reports(self.checks.iter(), given).collect()
    }

    /// Like [`Self::examined`], but leaves out the checks that passed.
    pub(crate) fn violations(
        &self,
        given: &BTreeMap<CheckId, Severity>,
    ) -> impl Iterator<Item = (CheckReport, Option<Step>)> {
        let violated = self.checks.iter().filter(|(_, state)| !state.has_passed());
        self.reports(violated, given)
    }

    fn reports<'a>(
        &self,
        checks: impl Iterator<Item = (&'a CheckId, &'a CheckState)>,
        given: &BTreeMap<CheckId, Severity>,
    ) -> impl Iterator<Item = (CheckReport, Option<Step>)> {
        let breakage_severity = match self.last_breakage(given) {
            Some(_) => Severity::Fail,
            None => Severity::Degrade,
        };
        checks.map(move |(id, state)| state.report(*id, given.get(id).copied(), breakage_severity))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_first_violation_with_its_capped_severity() {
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
    fn one_broken_client_degrades_and_two_fail_at_the_later_step() {
        let mut findings = Findings::default();
        let (list, call) = (Step::ToolsList, Step::ToolsCall);
        findings.break_clients(&[Client::TypeScript], CheckId::ResSchema, list, "a");
        findings.steps.push(StepReport::unsent(list));
        findings.fail_if_no_client_works(&[].into());
        let (row, _) = &findings.examined(&[].into())[0];
        assert_eq!((row.severity, findings.failure), (Severity::Degrade, None));
        assert!(row.breaks(Client::TypeScript) && !row.breaks(Client::Python));

        findings.steps.push(StepReport::unsent(call));
        findings.break_clients(&[Client::Python], CheckId::CallContent, call, "b");
        findings.steps.push(StepReport::unsent(call));
        findings.fail_if_no_client_works(&[(CheckId::ResSchema, Severity::Note)].into());
        assert_eq!(findings.failure, None, "the user accepted one violation");
        findings.fail_if_no_client_works(&[].into());
        assert_eq!(findings.failure.map(|failure| failure.step), Some(call));
        let details: Vec<_> = findings
            .steps
            .iter()
            .map(|it| it.detail.as_deref())
            .collect();
        assert_eq!(details, [None, None, Some("Python SDK clients fail: b")]);
    }

    #[test]
    fn configured_severity_overrides_the_cap() {
        let mut findings = Findings::default();
        let id = CheckId::HttpRedirect;
        findings.violate_mildly(id, Severity::Degrade, Step::Discover, "307");
        let severity = |given| findings.examined(&given)[0].0.severity;
        assert_eq!(severity(BTreeMap::new()), Severity::Degrade);
        assert_eq!(severity([(id, Severity::Fail)].into()), Severity::Fail);
    }

    #[test]
    fn override_does_not_raise_severity_of_unvalidated_result() {
        let mut findings = Findings::default();
        let id = CheckId::CallExpected;
        findings.leave_unchecked(id, Step::ToolsCall, "too large");
        let rows = findings.examined(&[(id, Severity::Fail)].into());
        assert_eq!(rows[0].0.severity, Severity::Degrade);
    }
}
