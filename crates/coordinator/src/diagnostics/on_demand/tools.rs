//! The tools that recent runs have found. A form needs them again each time that it is sent.

use std::collections::VecDeque;

use model::Report;
use model::internal::TrialTools;
use parking_lot::Mutex;
use rpc::v1::OnDemandResult;
use rpc::v1::on_demand_result::Result as AgentResult;
use serde_json::{Value, json};

/// Maximum number of runs. A form whose run was evicted needs another trial to list the tools.
const MAX_RUNS: usize = 64;

/// Each run's random ID and its tools as JSON, oldest first.
#[derive(Debug, Default)]
pub(crate) struct RecentTools(Mutex<VecDeque<(String, String)>>);

impl RecentTools {
    /// Records the tools in a valid result, unless another agent of the run has supplied more.
    pub(super) fn record(&self, result: &OnDemandResult, report: &Report) {
        let Some(AgentResult::ReportJson(json)) = &result.result else {
            return;
        };
        let tools = serde_json::from_slice(json).unwrap_or_else(|_| TrialTools::named_in(report));
        if tools.tool_definitions.is_empty() {
            return;
        }
        let tools = json!(tools.tool_definitions).to_string();
        let mut runs = self.0.lock();
        match runs.iter_mut().find(|(id, _)| *id == result.run_id) {
            Some((_, known)) if known.len() < tools.len() => *known = tools,
            Some(_) => {}
            None => runs.push_back((result.run_id.clone(), tools)),
        }
        if runs.len() > MAX_RUNS {
            runs.pop_front();
        }
    }

    /// Returns the definitions of a run's tools. They are untrusted.
    pub(crate) fn of_run(&self, run: &str) -> Option<Vec<Value>> {
        let runs = self.0.lock();
        let (_, tools) = runs.iter().find(|(id, _)| id == run)?;
        serde_json::from_str(tools).ok()
    }
}
