//! Polls the conditions of a gate that do not come from its probes: `history` and `promql`.

use std::convert::Infallible;
use std::time::Duration;

use api_types::gate_evidence::ConditionState;
use deploy_gate::Condition;
use futures_util::future::join_all;
use model::MonitorId;
use model::monitor::GateSpec;

use super::runner::RunningGate;
use super::{Deploys, now_ms};

/// Maximum time between two evaluations. The core discards a result after a minute.
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(15);

impl Deploys {
    /// Evaluates each condition once per probe interval, beside the gate's ticks. It is cancelled
    /// when the gate ends.
    pub(super) async fn poll_conditions(&self, running: &RunningGate) -> Infallible {
        let rules = running.progress.lock().await.core.spec().clone();
        let history = rules.history.iter().map(|_| Condition::History);
        let queries = (0..rules.promql.len()).map(Condition::Promql);
        let conditions: Vec<Condition> = history.chain(queries).collect();
        let poll = async |condition| {
            let (state, detail) = self.evaluate(&running.monitor, &rules, condition).await;
            let mut progress = running.progress.lock().await;
            progress
                .core
                .handle_condition(condition, state, &detail, now_ms());
        };
        loop {
            join_all(conditions.iter().copied().map(&poll)).await;
            tokio::time::sleep(rules.effective_interval().min(MAX_POLL_INTERVAL)).await;
        }
    }

    /// Returns the state of a condition, and its value or error as a phrase.
    async fn evaluate(
        &self,
        _monitor: &MonitorId,
        _rules: &GateSpec,
        _condition: Condition,
    ) -> (ConditionState, String) {
        (
            ConditionState::NoData,
            "this coordinator cannot evaluate the condition".to_owned(),
        )
    }
}
