//! The tools that recent runs have found, and their results. A form needs the tools again each time that it is sent.

use std::collections::VecDeque;

use model::{ResultPreview, TrialTools};
use parking_lot::Mutex;
use rpc::v1::OnDemandResult;
use rpc::v1::on_demand_result::Result as AgentResult;
use serde_json::{Value, json};

/// Maximum number of runs. A form whose run was evicted needs another trial to list the tools.
const MAX_RUNS: usize = 64;

/// The runs, oldest first.
#[derive(Debug, Default)]
pub(crate) struct RecentTools(Mutex<VecDeque<Run>>);

#[derive(Debug, Default)]
struct Run {
    /// Its random ID.
    id: String,
    /// Its tools as JSON.
    tools: String,
    results: Vec<ResultPreview>,
}

impl RecentTools {
    /// Records the tools and results in a valid report, unless another agent of the run has supplied more.
    pub(super) fn record(&self, result: &OnDemandResult) {
        let Some(AgentResult::ReportJson(json)) = &result.result else {
            return;
        };
        let found: TrialTools = serde_json::from_slice(json).unwrap_or_default();
        if found.tool_definitions.is_empty() {
            return;
        }
        let tools = json!(found.tool_definitions).to_string();

        let mut runs = self.0.lock();
        let run = match runs.iter().position(|run| run.id == result.run_id) {
            Some(position) => &mut runs[position],
            None => runs.push_back_mut(Run {
                id: result.run_id.clone(),
                ..Run::default()
            }),
        };
        if run.tools.len() < tools.len() {
            run.tools = tools;
        }
        if run.results.len() < found.call_results.len() {
            run.results = found.call_results;
        }
        if runs.len() > MAX_RUNS {
            runs.pop_front();
        }
    }

    /// Returns the definitions of a run's tools. They are untrusted.
    pub(crate) fn of_run(&self, id: &str) -> Option<Vec<Value>> {
        let runs = self.0.lock();
        serde_json::from_str(&runs.iter().find(|run| run.id == id)?.tools).ok()
    }

    /// Removes and returns the results of a run's calls. They are private, so `id` must not come from a client.
    pub(crate) fn take_results(&self, id: &str) -> Vec<ResultPreview> {
        let mut runs = self.0.lock();
        let run = runs.iter_mut().find(|run| run.id == id);
        run.map(|run| std::mem::take(&mut run.results))
            .unwrap_or_default()
    }
}
