//! Passes the agents' checks of tool results to a monitor's history of them.

use alerting::ResultHistory;
use model::MonitorDefinition;
use rpc::{error_results, v1};
use verdict::{Ms, confirm_warning};

use super::{MonitorEntry, RecordContext};

impl MonitorEntry {
    pub(super) fn set_calls(&mut self, spec: &MonitorDefinition, is_edited: bool) {
        if spec.is_paused() {
            self.results = ResultHistory::default();
        }
        self.results.handle_calls(&spec.calls, is_edited);
    }

    /// Returns whether some tools keep returning errors, and confirmations may call all of them.
    pub(super) fn can_recheck_results(&self) -> bool {
        let (errors, calls) = (
            self.results.state().errors(),
            &self.evaluator.policy().calls,
        );
        let is_repeated = |tool: &String| {
            calls
                .iter()
                .any(|call| call.tool == *tool && call.is_repeatable)
        };
        !errors.is_empty() && errors.iter().all(|error| is_repeated(&error.tool))
    }

    pub(super) fn record_results(
        &mut self,
        context: &RecordContext<'_>,
        record: &v1::ProbeOutcome,
        began: Ms,
    ) {
        let interval = self.evaluator.policy().interval;
        self.results.handle_time(began, interval);

        let Some(check) = &record.result_check else {
            return;
        };
        let errors = error_results(check);
        if !errors.is_empty() {
            confirm_warning(&mut self.evaluator, &context.identity.agent, began);
        }

        // Probes in quick succession may end a warning, but must not open one.
        let is_recheck = !record.confirmation_id.is_empty();
        if is_recheck && !self.can_recheck_results() {
            return;
        }

        // A recheck asks every agent, so a recovery need not wait for their slots.
        let is_recovery = is_recheck && errors.is_empty();
        let interval = if is_recovery { 0 } else { interval };
        self.results
            .handle_probe(errors, began, interval, context.is_replayed);
    }
}
