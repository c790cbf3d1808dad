//! Finds the gate that answers a repeated request.

use api_types::gate_evidence::Decision;
use api_types::gates::Gate;
use api_types::gates::GateRequest;
use deploy_gate::{Present, Repeat, gate_key};
use model::verdict::Verdict;
use model::{MonitorId, Outcome};

use super::gates::SHORT_HISTORY;
use super::{DeployError, Deploys, Requester, RolloutWait, now_ms};

/// How many reported rollbacks are remembered. A forgotten one is reported once more.
const MAX_REPORTED: usize = 1024;

impl Deploys {
    /// Returns `None` if the request needs a new gate.
    pub(super) async fn repeated_gate(
        &self,
        requester: &Requester,
        request: &GateRequest,
    ) -> Result<Option<Gate>, DeployError> {
        let name = request.monitor.as_str();
        let Some(gate) = self
            .gate_by_key(requester, name, &gate_key(request))
            .await?
        else {
            return Ok(None);
        };
        let history = self
            .history(name, SHORT_HISTORY, &[request.deploy, gate.deploy])
            .await?;
        let now = now_ms();
        if !history.repeats_gate(&gate, request, now) {
            return Ok(None);
        } else if gate.decided_at.is_none() {
            return Ok(Some(gate));
        }
        match history.repeat(&gate, self.present(&request.monitor, &gate).await, now) {
            Repeat::Same => {
                self.note_reported(requester, &gate);
                Ok(Some(gate))
            }
            Repeat::Withheld => Ok(Some(withheld(gate))),
            Repeat::Blocked(id) => Err(DeployError::TooManyGates(format!(
                "{name} is failing while gate {id} judges another version; wait for its decision"
            ))),
            Repeat::New => Ok(None),
        }
    }

    /// Returns `gate`, unless the probes now contradict its promotion. Its release is then judged
    /// again, by the same rules.
    pub(super) async fn reconsidered(
        &self,
        requester: &Requester,
        monitor: &MonitorId,
        gate: Gate,
    ) -> Result<Gate, DeployError> {
        if gate.decision != Decision::Promote
            || !self.present(monitor, &gate).await.contradicts(&gate)
        {
            return Ok(gate);
        }
        let mut request = GateRequest::new(
            monitor.clone(),
            gate.rules.known().cloned().unwrap_or_default(),
        );
        (request.key, request.deploy) = (Some(gate.key.clone()), gate.deploy);
        Ok(self
            .start_gate(requester, request, RolloutWait::default())
            .await?
            .0)
    }

    pub(super) fn note_reported(&self, requester: &Requester, gate: &Gate) {
        if gate.decision == Decision::Rollback && gate.actor.as_ref() == Some(&requester.actor) {
            let mut reported = self.reported.lock();
            reported.insert(gate.id, now_ms());
            if reported.len() > MAX_REPORTED {
                reported.pop_first();
            }
        }
    }

    async fn present(&self, monitor: &MonitorId, gate: &Gate) -> Present {
        let row = self.status.summaries().get(monitor.as_str());
        let mut present = Present {
            is_failing: row.is_some_and(|it| it.summary.verdict == Verdict::Outage),
            up_since: None,
            reported_at: self.reported.lock().get(&gate.id).copied(),
        };
        if let Ok(Some(detail)) = self.status.detail(monitor, None).await {
            let agents = detail
                .witnesses
                .iter()
                .map(|it| &it.agent)
                .filter(|it| !gate.excluded_agents.contains(it));
            let probes = agents.filter_map(|it| detail.last_probes.get(it));
            // The gate has already weighed the failures from before its decision.
            let decided_for = gate
                .decided_at
                .map(|at| telemetry::clock::wall().duration_since(at.0).unsigned_abs());
            let failed = probes.clone().filter(|it| {
                matches!(it.outcome, Outcome::Failed(_))
                    && Some(it.observed.elapsed()) < decided_for
            });
            present.is_failing |= 2 * failed.count() > probes.count();
            // Verdicts use the monotonic clock, and gates the wall clock.
            let age = self.status.now().saturating_sub(detail.verdict.since);
            present.up_since =
                (detail.verdict.verdict == Verdict::Up).then(|| now_ms().saturating_sub(age));
        }
        present
    }
}

fn withheld(mut gate: Gate) -> Gate {
    (gate.decision, gate.decided_at) = (Decision::Pending.into(), None);
    "The gate promoted, but probes now fail. It is armed, and rolls back if that lasts."
        .clone_into(&mut gate.why);
    gate
}
