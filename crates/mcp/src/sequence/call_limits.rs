//! Continues the probe after a call that needs what the probe cannot do. Such a call is not checked,
//! and is no failure of the server.

use std::time::Instant;

use model::internal::CallLimit;
use model::{CheckId, Client, Era, Reason, Step};

use super::Sequence;
use super::requests::ExtraParams;
use crate::reply::{Fault, SizeLimit};

/// How SDKs report that the client has not declared a capability.
const UNSUPPORTED: [&str; 6] = [
    "not support",
    "n't support",
    "unsupported",
    "not available",
    "not declare",
    "capabilit",
];

/// Returns the limit that the probe meets when it refuses a server's request.
pub(super) fn of_request(method: &str) -> Option<CallLimit> {
    match method {
        "elicitation/create" => Some(CallLimit::Input),
        "sampling/createMessage" => Some(CallLimit::Extension),
        // Many servers ask every client for its roots, and work without them.
        _ => None,
    }
}

/// Returns the limit that a tool's error names. The legacy era has no error code for it.
pub(super) fn named_in(error: &str) -> Option<CallLimit> {
    let error = error.to_ascii_lowercase();
    let mentions = |phrases: &[&str]| phrases.iter().any(|phrase| error.contains(phrase));
    if !mentions(&UNSUPPORTED) {
        return None;
    }

    // Unlike "elicitation", these words also occur in the errors of a tool's own work.
    let is_about_client = mentions(&["client"]) && mentions(&["sampling", "roots"]);
    if mentions(&["elicitation"]) {
        Some(CallLimit::Input)
    } else if is_about_client
        || error
            .trim_end_matches('.')
            .ends_with(": sampling not supported")
    {
        Some(CallLimit::Extension)
    } else {
        None
    }
}

impl Sequence {
    /// Continues the probe if a limit of the probe explains the current call's fault. Returns `true` if
    /// it does.
    pub(super) fn tolerate_call_limit(&mut self, fault: &Fault, now: Instant) -> bool {
        let Some(limit) = self.call_limit(fault) else {
            return false;
        };

        // The server names the key of its question only to a client that declares elicitation.
        let can_learn_key = fault.reason == Reason::McpInputRequired
            && self.protocol.era == Era::Modern
            && !self.protocol.declares_elicitation;
        if can_learn_key {
            self.protocol.declares_elicitation = true;
            self.release(now);
            self.send_follow_up(ExtraParams::Empty);
            return true;
        }

        if fault.check == Some(CheckId::CallTask) {
            self.findings
                .violate(CheckId::CallTask, Step::ToolsCall, &fault.detail);
        }
        let cause = if *fault == SizeLimit::Values.fault() {
            "the result has too many JSON values"
        } else {
            &fault.detail
        };
        self.leave_call_unchecked(limit, &format!("{} ({cause})", limit.fix()), now);
        true
    }

    fn call_limit(&self, fault: &Fault) -> Option<CallLimit> {
        let sizes = [SizeLimit::Result, SizeLimit::Values];
        let is_tools_error = matches!(fault.reason, Reason::ToolError | Reason::McpRpcError);
        if fault.reason == Reason::McpInputRequired {
            Some(CallLimit::Input)
        } else if fault.reason == Reason::McpCapabilityRequired
            || fault.check == Some(CheckId::CallTask)
            || is_tools_error && self.calls_task_only_tool()
        {
            Some(CallLimit::Extension)
        } else if sizes.into_iter().any(|size| size.fault() == *fault) {
            Some(CallLimit::Size)
        } else if is_tools_error {
            named_in(&fault.detail).or(self.refused_request)
        } else {
            None
        }
    }

    /// Reports a tool that has answered a plain call although it is listed as requiring a task.
    pub(super) fn check_task_support(&mut self) {
        if self.calls_task_only_tool() {
            let tool = model::text::line(&self.plan.calls[self.next_call].name, 64);
            let cause = format!("tool {tool} can only be called as a task");
            let (id, step) = (CheckId::CallTask, Step::ToolsList);
            self.findings
                .break_clients(&[Client::TypeScript], id, step, cause);
        }
    }

    /// Returns whether the current call's tool is listed as one that can only be called as a task.
    fn calls_task_only_tool(&self) -> bool {
        let call = self.plan.calls.get(self.next_call);
        let definition = call.and_then(|call| self.tools.definition(&call.name));
        definition.is_some_and(|tool| tool.requires_task)
    }

    /// Ends the current call without a result, and starts the next step.
    pub(super) fn leave_call_unchecked(&mut self, limit: CallLimit, fix: &str, now: Instant) {
        let call = self.plan.calls.get(self.next_call);
        let tool = call.map(|call| model::text::line(&call.name, 40));
        let detail = format!(
            "tool {} {}; {fix}",
            tool.unwrap_or_default(),
            limit.predicate()
        );

        self.findings.record_call_limit(limit, &detail);
        self.end_step(Some(limit.reason()), Some(detail), now);
        self.abandon_call();
        self.advance(Step::ToolsCall, now);
    }
}
