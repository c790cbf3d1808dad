//! The settings of a sequence that the released [`crate::Plan`] cannot hold.

use model::MonitorDefinition;

use super::error_results::ErrorRule;
use super::list_changes::ListWait;
use super::paused_calls::PausedCalls;
use super::reads::Read;
use crate::additions::Addition;

/// What a sequence does in addition to its plan.
#[derive(Debug, Clone, Default)]
pub struct PlanOptions {
    /// The resources and prompts to fetch.
    pub reads: Vec<Read>,
    /// Which results that are plainly errors fail the probe.
    pub error_rule: ErrorRule,
    /// The tools that are not called after an assertion that was not checked, because it may guard them.
    pub unrepeatable_tools: Vec<String>,
    /// What real applications would add to the requests.
    pub additions: Vec<&'static Addition>,
    /// When to wait for a change of the tool list.
    pub list_wait: ListWait,
    /// Set while no tool may be called.
    pub paused_calls: Option<PausedCalls>,
    /// Whether the plan's trace is also sent as the HTTP header `traceparent`.
    pub sends_trace_header: bool,
}

impl PlanOptions {
    /// The options of a sequence that follows only its plan.
    pub const NONE: &Self = &Self {
        reads: Vec::new(),
        error_rule: ErrorRule::Never,
        unrepeatable_tools: Vec::new(),
        additions: Vec::new(),
        list_wait: ListWait::NEVER,
        paused_calls: None,
        sends_trace_header: false,
    };

    /// Returns the options of a monitor's probes.
    #[must_use]
    pub fn of(definition: &MonitorDefinition) -> Self {
        let options = &definition.options;
        let unrepeatable = definition.calls.iter().filter(|call| !call.idempotent);
        Self {
            reads: Read::all(options),
            error_rule: ErrorRule::of(options),
            unrepeatable_tools: unrepeatable.map(|call| call.name.clone()).collect(),
            additions: Vec::new(),
            list_wait: ListWait::NEVER,
            paused_calls: None,
            sends_trace_header: options.trace_header,
        }
    }
}
