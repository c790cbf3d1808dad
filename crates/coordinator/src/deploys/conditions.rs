//! Polls the conditions of a gate that do not come from its probes: `history` and `promql`.

use std::convert::Infallible;
use std::time::Duration;

use api_types::gate_evidence::{ConditionState, Decision};
use deploy_gate::Condition;
use fetch::CachedConnection;
use futures_util::future::{join, join_all};
use model::monitor::{GateSpec, PromqlSpec};

use super::runner::RunningGate;
use super::{DeployError, Deploys, Requester, now_ms};

/// Maximum time between two queries. The core discards a result after a minute.
const MAX_QUERY_INTERVAL: Duration = Duration::from_secs(15);
/// Maximum time between two checks of a history that lacks data.
const MAX_HISTORY_INTERVAL: Duration = Duration::from_secs(30);
const NO_PROMETHEUS: &str = "needs a Prometheus server; start the coordinator with \
                             --prometheus-url, or remove `promql` from the request and the monitor";

/// Returns the index of the first query in `rules` that `known` does not have.
pub(crate) fn first_new_query(rules: &GateSpec, known: &GateSpec) -> Option<usize> {
    let is_new = |asked: &PromqlSpec| known.promql.iter().all(|it| it.query != asked.query);
    rules.promql.iter().position(is_new)
}

impl Deploys {
    /// Fails unless the coordinator can run the queries in `rules`, and the key may ask for them.
    ///
    /// A query can read any series, including those of other monitors. A restricted key can
    /// therefore use only the queries in the monitor's `defaults`.
    pub(super) fn require_queries(
        &self,
        requester: &Requester,
        rules: &GateSpec,
        defaults: &GateSpec,
    ) -> Result<(), DeployError> {
        if !rules.promql.is_empty() && self.prometheus.is_none() {
            return Err(DeployError::field("/promql", NO_PROMETHEUS));
        }
        match first_new_query(rules, defaults) {
            Some(n) if requester.monitors.is_some() => Err(DeployError::field(
                &format!("/promql/{n}/query"),
                "is not allowed for a key that is restricted to some monitors, because a query can \
                 read any series; add the query to the monitor's `gate.promql`",
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// Evaluates each condition in its own loop, beside the gate's ticks, so that a slow query
    /// delays nothing else. It is cancelled when the gate ends.
    pub(super) async fn poll_conditions(&self, running: &RunningGate) -> Infallible {
        let rules = running.progress.lock().await.watch.core.spec().clone();
        let interval = rules.effective_interval().min(MAX_QUERY_INTERVAL);
        let queries = rules.promql.iter().enumerate();
        let queries = queries.map(|(n, query)| self.poll_query(running, n, query, interval));
        join(self.poll_history(running, &rules), join_all(queries)).await;
        std::future::pending().await
    }

    async fn poll_query(
        &self,
        running: &RunningGate,
        index: usize,
        query: &PromqlSpec,
        interval: Duration,
    ) {
        let mut connection = CachedConnection::default();
        loop {
            let result = match &self.prometheus {
                Some(prometheus) => prometheus.evaluate(query, &mut connection).await,
                // The coordinator was restarted without the setting.
                None => (ConditionState::NoData, NO_PROMETHEUS.to_owned()),
            };
            report(running, Condition::Promql(index), result).await;
            tokio::time::sleep(interval).await;
        }
    }

    /// Checks the history until it passes or fails. The gated monitor's own window ends at the
    /// deploy, because the gate's other rules judge the new version.
    async fn poll_history(&self, running: &RunningGate, rules: &GateSpec) {
        let Some(check) = &rules.history else {
            return;
        };
        let monitor = check.monitor.as_ref().unwrap_or(&running.monitor);
        let deployed_ms = running.progress.lock().await.watch.deployed_ms;
        let fixed_end_ms = (*monitor == running.monitor).then_some(deployed_ms);
        let interval = (check.window.duration() / 10).min(MAX_HISTORY_INTERVAL);
        while running.view.borrow().decision == Decision::Pending {
            let result = self.check_history(monitor, check, fixed_end_ms.unwrap_or_else(now_ms));
            let result = result.await.unwrap_or_else(|error| {
                let detail = format!("cannot read the history: {error}");
                (ConditionState::NoData, detail)
            });
            let is_final = result.0 != ConditionState::NoData;
            report(running, Condition::History, result).await;
            if is_final {
                return;
            }
            tokio::time::sleep(interval.max(rules.effective_interval())).await;
        }
    }
}

async fn report(running: &RunningGate, condition: Condition, result: (ConditionState, String)) {
    let mut progress = running.progress.lock().await;
    progress
        .watch
        .core
        .handle_condition(condition, result.0, &result.1, now_ms());
}
