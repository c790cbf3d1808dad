//! Captures values from tool results for the arguments of later calls.

use model::internal::capture;
use model::{CheckId, Step, flow};
use serde_json::Value;

use super::Sequence;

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
                    self.uncaptured.remove(name);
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
                    self.uncaptured.insert(name.clone());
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

    /// Moves to the next call that needs no value that was too costly to capture.
    pub(super) fn advance_call(&mut self) {
        self.next_call += 1;
        while let Some(call) = self.plan.calls.get(self.next_call)
            && !self.uncaptured.is_empty()
            && !flow::names(&call.arguments).is_disjoint(&self.uncaptured)
        {
            self.uncaptured.extend(call.capture.keys().cloned());
            self.next_call += 1;
        }
    }
}
