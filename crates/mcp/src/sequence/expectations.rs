//! Checks the user's expectations, captures values from tool results and runs cleanup calls.

use std::time::{Duration, Instant};

use model::report::CallNumber;
use model::{
    CheckId, Checked, Era, Reason, Severity, Step, check_result, has_assertion, json_schema,
};
use serde_json::Value;

use super::Sequence;
use super::flow::after;
use crate::call_result::CallResult;
use crate::limits::CLEANUP_TIMEOUT;
use crate::reply::Fault;

impl Sequence {
    /// Checks that every expected tool is listed.
    pub(super) fn check_expected_tools(&mut self) {
        let expected = &self.plan.expect.tools;
        if expected.is_empty() {
            return;
        }
        let is_missing = |name: &&String| !self.tools.names.contains(*name);
        let missing = expected.iter().find(is_missing);
        let detail = missing.map(|name| {
            format!(
                "expected tool `{}` is not listed",
                model::text::line(name, 64)
            )
        });
        let (holds, detail) = (detail.is_none(), detail.unwrap_or_default());
        let id = CheckId::ListExpected;
        self.findings.demand(holds, id, Step::ToolsList, detail);
    }

    /// Checks the current call's result against its expectations, and captures values for later
    /// calls.
    pub(super) fn check_call_result(&mut self, result: &Value) -> Result<(), Fault> {
        let Some(call) = self.plan.calls.get(self.next_call) else {
            return Ok(());
        };
        let has_assertion = has_assertion(&call.expect);
        let kept = CallResult::new(&call.name, &call.expect.assertions, result);

        let (id, step) = (CheckId::CallExpected, Step::ToolsCall);
        // Capture first, even if the result is wrong. Cleanup calls need these values to delete
        // whatever the call created.
        let missing = self.capture_values(result);

        let checked = self.check_call_expectations(result);
        self.judge_result(&kept, &checked)?;
        self.findings.call_results.push(kept);

        match checked {
            Checked::Failed(detail) if self.plan.severity(id) == Severity::Fail => {
                return Err(Fault::new(Reason::ToolOutputInvalid, id, detail));
            }
            Checked::Failed(detail) => self.findings.violate(id, step, detail),
            Checked::NotChecked(detail) => {
                let tool = self.plan.calls[self.next_call].name.clone();
                self.findings.unchecked_tools.insert(tool);
                let detail = self.with_call_number(detail);
                self.findings.leave_unchecked(id, step, detail);
            }
            Checked::Passed if has_assertion => self.findings.pass(id),
            Checked::Passed => {}
        }
        require_captures(missing)
    }

    /// Evaluates the current call's schema and assertions.
    fn check_call_expectations(&mut self, result: &Value) -> Checked {
        let expect = &self.plan.calls[self.next_call].expect;
        let content = &result["structuredContent"];
        let validation = match &expect.schema {
            Some(schema) => json_schema::conforms(schema, content),
            None => Some(Ok(())),
        };
        if let Some(Err(error)) = &validation {
            return Checked::Failed(format!("structuredContent: {error}"));
        }

        match check_result(&expect.assertions, result, &mut self.path_budget) {
            Checked::Passed if validation.is_none() => Checked::NotChecked(
                "structuredContent or its schema is too large or complex for a probe to validate"
                    .to_owned(),
            ),
            Checked::NotChecked(detail) => {
                self.skips.lacks_guard |=
                    self.plan.severity(CheckId::CallExpected) == Severity::Fail;
                Checked::NotChecked(detail)
            }
            checked @ (Checked::Passed | Checked::Failed(_)) => checked,
        }
    }

    /// After a failure, starts the next cleanup call whose captured values are all available. If
    /// there is none, closes the session.
    pub(super) fn clean_up(&mut self, now: Instant) {
        self.teardown.is_cleaning_up = false;
        let is_runnable_cleanup = |sequence: &Self| {
            let call = sequence.plan.calls.get(sequence.next_call);
            call.filter(|call| call.cleanup).is_some_and(|call| {
                let definition = sequence.tools.definition(&call.name);
                let is_invalid = definition.is_some_and(|tool| tool.mirror.is_err());
                let names = model::flow::names(&call.arguments);
                !is_invalid
                    && names
                        .iter()
                        .all(|name| sequence.captured.contains_key(name))
                    && !sequence.skips.contains(call)
            })
        };
        // If no tool was called, there is nothing to clean up.
        let called = self
            .findings
            .steps
            .iter()
            .any(|s| s.step == Step::ToolsCall);
        let until = self.teardown.limit_cleanup(self.cleanup_deadline_from(now));
        while called && now < until && self.next_call < self.plan.calls.len() {
            if is_runnable_cleanup(self) {
                self.teardown.is_cleaning_up = true;
                self.start(Step::ToolsCall, now);
                return;
            }
            self.next_call += 1;
        }
        self.close(now);
    }

    /// Returns the deadline for cleanup calls that start at `now`. It is never more than
    /// [`CLEANUP_TIMEOUT`] after the probe's own deadline.
    pub(super) fn cleanup_deadline_from(&self, now: Instant) -> Instant {
        after(now.min(self.deadline), CLEANUP_TIMEOUT)
    }

    /// Prefixes the latest call's detail with "call N of M" if the plan calls that tool more than
    /// once.
    pub(super) fn with_call_number(&self, detail: String) -> String {
        match self.call_number() {
            Some(call) => format!("{call}: {detail}"),
            None => detail,
        }
    }

    /// Returns the number of the latest call, if the plan calls that tool more than once.
    pub(super) fn call_number(&self) -> Option<CallNumber> {
        let (calls, latest) = (&self.plan.calls, *self.called.last()?);
        let name = &calls.get(latest)?.name;
        let count = |calls: &[crate::ToolCall]| {
            u32::try_from(calls.iter().filter(|call| call.name == *name).count()).ok()
        };
        let call = CallNumber {
            number: count(&calls[..=latest])?,
            count: count(calls)?,
        };
        (call.count > 1).then_some(call)
    }

    /// Checks the expectations that can only be evaluated when the probe has finished.
    pub(super) fn check_expectations(&mut self) {
        let expect = &self.plan.expect;
        let findings = &mut self.findings;
        let step = match findings.era {
            Some(Era::Modern) => Step::Discover,
            Some(Era::Legacy) | None => Step::Initialize,
        };
        let expects_server_info = expect.server_name.is_some() || expect.server_version.is_some();
        if expects_server_info && findings.server.is_none() && findings.revision.is_some() {
            let detail = "the server did not send serverInfo";
            findings.violate(CheckId::ServerExpected, step, detail);
        }
        if let Some(server) = findings.server.clone() {
            // During a rollout, later responses may come from another version, so check those too.
            // A different name indicates a backend behind this server and is ignored.
            let others = findings.more_servers.iter();
            let others = others.filter(|other| other.name == server.name);
            let later: Vec<_> = others.map(|other| other.version.clone()).collect();
            let versions = [&server.version].into_iter().chain(&later);
            let versions = versions.map(|version| ("version", &expect.server_version, version));
            let name = ("name", &expect.server_name, &server.name);
            for (field, wanted, found) in [name].into_iter().chain(versions) {
                let Some(wanted) = wanted else { continue };
                let detail = format!("serverInfo.{field} is `{found}`, expected `{wanted}`");
                findings.demand(wanted == found, CheckId::ServerExpected, step, detail);
            }
        }
        if let (Some(era), Some(revision)) = (findings.era, findings.revision) {
            let id = CheckId::EraExpected;
            if let Some(wanted) = expect.era {
                let detail = format!("the server uses the {era} era, expected {wanted}");
                findings.demand(era == wanted, id, step, detail);
            }
            if let Some(wanted) = expect.protocol_version {
                let detail = format!("the server uses revision {revision}, expected {wanted}");
                findings.demand(revision == wanted, id, step, detail);
            }
        }
        if let Some(limit) = expect.max_response_bytes {
            let size = findings.largest_response;
            let detail = format!("the largest response is {size} bytes; the limit is {limit}");
            findings.demand(size <= limit, CheckId::HttpSize, Step::ToolsList, detail);
        }
        self.check_latency();
    }

    fn check_latency(&mut self) {
        let expect = &self.plan.expect;
        let mut slow = Vec::new();
        let mut is_timed = !expect.max_step.is_empty();
        let mut called = self.called.iter();
        for step in &self.findings.steps {
            // A tool may be called more than once, so match steps to calls by their order.
            let is_call = step.step == Step::ToolsCall && step.tool.is_some();
            let at = is_call.then(|| called.next()).flatten();
            if step.reason.is_some() {
                continue;
            }
            let step_limit = expect.max_step.get(&step.step);
            let call = at.and_then(|at| self.plan.calls.get(*at));
            let call_limit = call.and_then(|call| call.expect.max.as_ref());
            is_timed |= call_limit.is_some();
            let limit = [step_limit, call_limit].into_iter().flatten();
            let Some(limit) = limit.map(|period| period.duration()).min() else {
                continue;
            };
            if Duration::from_micros(step.total_us) > limit {
                let tool = step.tool.as_deref();
                let tool = tool.map_or_else(String::new, |tool| format!(" {tool}"));
                let took = format_millis(Duration::from_micros(step.total_us));
                let limit = format_millis(limit);
                slow.push((
                    step.step,
                    format!("{}{tool} took {took}; the limit is {limit}", step.step),
                ));
            }
        }
        if is_timed {
            self.findings.pass(CheckId::PerfStep);
        }
        for (step, detail) in slow {
            self.findings.violate(CheckId::PerfStep, step, detail);
        }
        if let (Some(limit), Some((ttfb, step))) = (expect.max_ttfb, self.findings.longest_ttfb) {
            let holds = ttfb <= limit.duration();
            let (ttfb, limit) = (format_millis(ttfb), format_millis(limit.duration()));
            let detail =
                format!("{step}: the first byte arrived after {ttfb}; the limit is {limit}");
            self.findings.demand(holds, CheckId::PerfTtfb, step, detail);
        }
        if let Some(limit) = expect.max_total {
            let total: u64 = self.findings.steps.iter().map(|step| step.total_us).sum();
            let limit = limit.duration();
            let took = Duration::from_micros(total);
            let detail = format!(
                "the probe took {}; the limit is {}",
                format_millis(took),
                format_millis(limit)
            );
            let holds = took <= limit;
            self.findings
                .demand(holds, CheckId::PerfTotal, Step::Close, detail);
        }
    }
}

/// Converts the description of a failed capture, if any, into a fault.
fn require_captures(missing: Option<String>) -> Result<(), Fault> {
    let invalid = |detail| Fault::new(Reason::ToolOutputInvalid, CheckId::CallExpected, detail);
    missing.map_or(Ok(()), |detail| Err(invalid(detail)))
}

fn format_millis(time: Duration) -> String {
    format!("{:.1} ms", time.as_secs_f64() * 1000.0)
}
