//! Captures values from tool results, and skips the later calls that a limit leaves without a value or
//! a guard.

use std::collections::BTreeSet;

use model::{CheckId, Severity, Step, capture, flow, has_assertion};
use serde_json::Value;

use super::Sequence;
use crate::plan::{Plan, ToolCall};

/// Decides which calls cannot be made after a path has exceeded a limit.
#[derive(Debug)]
pub(super) struct Skips {
    /// The names whose latest values were not captured.
    uncaptured: BTreeSet<String>,
    unrepeatable_tools: Vec<String>,
    /// Whether an assertion was not checked that could have ended the probe.
    pub(super) lacks_guard: bool,
}

impl Skips {
    pub(super) fn new(plan: &Plan) -> Self {
        Self {
            uncaptured: BTreeSet::new(),
            unrepeatable_tools: plan.unrepeatable_tools.clone(),
            lacks_guard: false,
        }
    }

    pub(super) fn may_repeat(&self, call: &ToolCall) -> bool {
        !self.unrepeatable_tools.contains(&call.name)
    }

    pub(super) fn contains(&self, call: &ToolCall) -> bool {
        let is_unguarded = self.lacks_guard && !call.cleanup && !self.may_repeat(call);
        let lacks_value = !self.uncaptured.is_empty()
            && !flow::names(&call.arguments).is_disjoint(&self.uncaptured);
        is_unguarded || lacks_value
    }
}

impl Sequence {
    /// Stores the values that the current call captures. Returns a description of the first one that
    /// the result lacks.
    pub(super) fn capture_values(&mut self, result: &Value) -> Option<String> {
        let (call, later_calls) = self.plan.calls.get(self.next_call..)?.split_first()?;
        if call.capture.is_empty() {
            return None;
        }
        let arguments = later_calls.iter().map(|later| &later.arguments);
        let placeholders = Vec::from_iter(arguments.flat_map(flow::placeholders));

        let mut missing = None;
        for (name, path) in &call.capture {
            let uses = placeholders.iter().filter(|used| *used == name).count();
            match capture(path, result, uses, &mut self.path_budget) {
                Ok(Some(value)) => {
                    self.skips.uncaptured.remove(name);
                    self.captured.insert(name.clone(), value);
                }
                Ok(None) => {
                    missing.get_or_insert_with(|| {
                        format!(
                            "cannot capture `{name}`: {path} matches nothing, or the value is too large"
                        )
                    });
                }
                Err(limit) => {
                    self.skips.uncaptured.insert(name.clone());
                    self.findings.unchecked_tools.insert(call.name.clone());
                    let detail = format!(
                        "`{name}` was not captured: {limit}; calls that use it are skipped"
                    );
                    let id = CheckId::CallExpected;
                    self.findings.leave_unchecked(id, Step::ToolsCall, detail);
                }
            }
        }
        missing
    }

    /// Moves past the current call, which gave no result to check or to capture from.
    pub(super) fn abandon_call(&mut self) {
        if let Some(call) = self.plan.calls.get(self.next_call) {
            self.skips.uncaptured.extend(call.capture.keys().cloned());
            self.skips.lacks_guard |= has_assertion(&call.expect)
                && self.plan.severity(CheckId::CallExpected) == Severity::Fail;
            self.findings.unchecked_tools.insert(call.name.clone());
        }
        self.input_rounds = 0;
        self.advance_call();
    }

    /// Moves to the next call that is not skipped.
    pub(super) fn advance_call(&mut self) {
        self.next_call += 1;
        while let Some(call) = self.plan.calls.get(self.next_call)
            && self.skips.contains(call)
        {
            self.skips.uncaptured.extend(call.capture.keys().cloned());
            self.findings.unchecked_tools.insert(call.name.clone());
            self.next_call += 1;
        }
    }
}
