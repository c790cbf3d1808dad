//! Continues the probe after a call that needs what the probe cannot do. Such a call is not checked,
//! and does not count as a failure of the server.

use std::time::Instant;

use model::{CallLimit, CheckId, Client, Era, Reason, Step};

use super::Sequence;
use super::requests::ExtraParams;
use crate::reply::{Fault, SizeLimit};
use crate::request::REFUSAL;

/// What a server can ask of a client: the capability, its method, and the limit that the probe meets.
const CAPABILITIES: [(&str, &str, CallLimit); 3] = [
    ("elicitation", "elicitation/create", CallLimit::Input),
    ("sampling", "sampling/createmessage", CallLimit::Extension),
    ("roots", "roots/list", CallLimit::Extension),
];
/// How SDKs and tools say that the client lacks the capability that follows.
const CLIENT_LACKS: [&str; 5] = [
    "client does not support",
    "client doesn't support",
    "client did not declare",
    "client must support",
    "client that supports",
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

/// Returns the limit that a tool's error names. The legacy era has no error code for it, and the Python
/// SDK uses none in the modern era.
///
/// The names of capabilities also occur in the errors of a tool's own work, so only whole phrases count.
pub(super) fn named_in(error: &str) -> Option<CallLimit> {
    let error = error.to_ascii_lowercase();
    let named = CAPABILITIES.into_iter().find(|(capability, method, _)| {
        error.contains(method) || says_client_lacks(&error, capability)
    });
    let repeats_refusal = error.contains(REFUSAL).then_some(CallLimit::Extension);
    named.map(|(.., limit)| limit).or(repeats_refusal)
}

fn says_client_lacks(error: &str, capability: &str) -> bool {
    // "form elicitation" and "listing roots" have a word before the name.
    let starts_with_it = |rest: &str| {
        let words = rest.split(|it: char| !it.is_alphanumeric());
        words.take(4).any(|word| word == capability)
    };
    let follows = |phrase| error.split(phrase).skip(1).any(starts_with_it);

    // A database can also lack sampling, but then the sentence goes on.
    let ends_there = |rest: &str| {
        let is_end = rest.chars().all(|it| !it.is_alphanumeric());
        is_end || rest.starts_with(" by the client") || rest.starts_with(" by this client")
    };
    let precedes = |phrase| {
        let phrase = format!("{capability} {phrase}");
        error.split(&phrase).skip(1).any(ends_there)
    };
    CLIENT_LACKS.into_iter().any(follows)
        || ["not supported", "is not supported"]
            .into_iter()
            .any(precedes)
}

impl Sequence {
    /// Continues the probe if a limit of the probe explains the current call's fault. Returns `true` if
    /// it does.
    pub(super) fn tolerate_call_limit(&mut self, fault: &Fault, now: Instant) -> bool {
        let Some(limit) = self.call_limit(fault) else {
            return false;
        };

        // The server names the key of its question only to a client that declares elicitation.
        let call = self.plan.calls.get(self.next_call);
        let can_learn_key = fault.reason == Reason::McpInputRequired
            && self.protocol.era == Era::Modern
            && !self.protocol.declares_elicitation
            && call.is_some_and(|call| self.skips.may_repeat(call));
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
            self.refused_request.or_else(|| named_in(&fault.detail))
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
