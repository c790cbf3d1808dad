//! Reads, lists and overrides gates.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use api_types::Time;
use api_types::gate_evidence::Decision;
use api_types::gates::GateList;
use api_types::gates::{Gate, GateOverrideRequest};
use deploy_gate::History;
use model::MonitorId;
use model::monitor::GateSpec;
use notify::Event;
use store::{Collection, StoreError, Transaction};

use super::records::{Record, Records};
use super::runner::{RUNNING_GATES, RunningGate};
use super::{DeployError, Deploys, RecordFilter, Requester, now_ms, overrides};
use crate::base::clock::unix_ms;
use crate::base::table::{OnCorrupt, Table};
use crate::scheduling::placement::Update;

/// Number of a monitor's latest gates, and of its markers, that a new or decided gate reads.
pub(super) const LONG_HISTORY: usize = 200;
/// The same number for requests and ticks, which are repeated and need only the present release.
pub(super) const SHORT_HISTORY: usize = 32;

impl Record for Gate {
    const NOUN: &'static str = "gate";
    const VALUES: Table<Self> = Table::named("gates", OnCorrupt::Skip);
    const INDEX: Collection = Collection::named("gate-index");

    fn id(&self) -> u64 {
        self.id
    }

    fn at_ms(&self) -> u64 {
        unix_ms(self.started_at.0)
    }

    fn index_names(&self) -> Vec<String> {
        let mut names = vec![self.monitor.clone(), key_name(&self.monitor, &self.key)];
        names.extend(self.deploy.map(deploy_name));
        names
    }

    /// The evidence reveals the latency or availability of the other monitors in the rules.
    fn is_visible_to(&self, requester: &Requester) -> bool {
        let mut others = self.rules.known().into_iter().flat_map(other_monitors);
        requester.allows(&self.monitor) && others.all(|(_, other)| requester.allows(other.as_str()))
    }
}

/// Returns the monitors that the rules read, each with the JSON pointer of its field.
pub(super) fn other_monitors(rules: &GateSpec) -> impl Iterator<Item = (&'static str, &MonitorId)> {
    let history = rules
        .history
        .as_ref()
        .and_then(|check| check.monitor.as_ref());
    let named = [
        ("/baseline", rules.baseline.as_ref()),
        ("/history/monitor", history),
    ];
    named
        .into_iter()
        .filter_map(|(pointer, monitor)| Some((pointer, monitor?)))
}

/// Returns the name under which the gates with a key are indexed. It contains no spaces.
fn key_name(monitor: &str, key: &str) -> String {
    let key: String = url::form_urlencoded::byte_serialize(key.as_bytes()).collect();
    format!("{monitor}/{key}")
}

/// Returns the name under which the gates of a deploy are indexed. It is not a valid monitor name.
fn deploy_name(id: u64) -> String {
    format!("#deploy/{id}")
}

impl Deploys {
    /// Returns a gate with its current evidence.
    pub(crate) async fn gate(&self, requester: &Requester, id: u64) -> Result<Gate, DeployError> {
        Ok(self.current(self.gates.read_for(requester, id).await?))
    }

    /// Returns a gate once it is decided, or after `limit`.
    pub(crate) async fn wait_for_gate(
        &self,
        requester: &Requester,
        id: u64,
        limit: Duration,
    ) -> Result<Gate, DeployError> {
        let stored = self.gates.read_for(requester, id).await?;
        if let Some(running) = self.running_gate(id) {
            if !limit.is_zero() && stored.actor.as_ref() == Some(&requester.actor) {
                running.blocks_caller.store(true, Ordering::Relaxed);
            }
            let mut view = running.view.subscribe();
            let decided = view.wait_for(|gate| gate.decision != Decision::Pending);
            drop(tokio::time::timeout(limit, decided).await);
        }
        let gate = self.gate(requester, id).await?;
        self.note_reported(requester, &gate);
        Ok(gate)
    }

    /// Returns a page of gates, newest first. Unless `deploys` is empty, it has only their gates.
    pub(crate) async fn gates(
        &self,
        requester: &Requester,
        filter: &RecordFilter,
        deploys: &[u64],
    ) -> Result<GateList, DeployError> {
        let (gates, next_after) = if deploys.is_empty() {
            self.gates.list(requester, filter).await?
        } else {
            let names = Vec::from_iter(deploys.iter().copied().map(deploy_name));
            self.gates.list_under(&names, requester, filter).await?
        };
        let gates = gates.into_iter().map(|gate| self.current(gate)).collect();
        Ok(GateList { gates, next_after })
    }

    /// Adds the index entries by deploy, which releases up to 0.10.0 do not write.
    pub(super) async fn index_gates(&self) -> Result<(), StoreError> {
        // A running gate can still adopt a deploy, also after an older replica has taken over.
        let first_running = self.running.lock().keys().next().copied();
        let writes = &self.gate_writes;
        self.gates.complete_index(first_running, writes).await
    }

    /// Returns the latest gate with a key, however old it is, unless the key was released.
    pub(crate) async fn gate_by_key(
        &self,
        requester: &Requester,
        monitor: &str,
        key: &str,
    ) -> Result<Option<Gate>, DeployError> {
        requester.require(monitor)?;
        let latest = self
            .gates
            .until(Some(&key_name(monitor, key)), u64::MAX, 1)
            .await?
            .pop();
        match latest.filter(|gate| !gate.key_released) {
            Some(gate) if !gate.is_visible_to(requester) => Err(requester.forbidden()),
            gate => Ok(gate.map(|gate| self.current(gate))),
        }
    }

    /// Makes the next request with this key start a new gate. A pending gate becomes inconclusive,
    /// and an armed one stays armed.
    pub(crate) async fn release_key(
        &self,
        requester: &Requester,
        monitor: &str,
        key: &str,
    ) -> Result<(), DeployError> {
        let Some(gate) = self.gate_by_key(requester, monitor, key).await? else {
            return Ok(());
        };
        let release = |gate: &mut Gate| {
            gate.key_released = true;
            if gate.decision == Decision::Pending {
                let why = "The rollout ended before the gate decided.".to_owned();
                conclude(gate, Decision::Inconclusive, why);
            }
        };
        self.amend(requester, gate.id, release).await.map(drop)
    }

    /// Sets a gate's decision and stops the gate.
    pub(crate) async fn override_gate(
        &self,
        requester: &Requester,
        id: u64,
        request: GateOverrideRequest,
    ) -> Result<Gate, DeployError> {
        DeployError::unless_empty(overrides::problems(&request))?;
        let decision = request.decision;
        let apply = |gate: &mut Gate| overrides::apply(gate, &requester.actor, request);
        let was_promoted = self.gate(requester, id).await?.decision == Decision::Promote;
        let gate = self.amend(requester, id, apply).await?;

        if decision == Decision::Promote
            && !was_promoted
            && let Ok(monitor) = gate.monitor.parse()
        {
            self.assigner
                .placement
                .send(Update::AcceptSlowdown(monitor));
        }
        Ok(gate)
    }

    /// Changes a gate outside of the runner. The gate ends unless it is still pending or armed.
    async fn amend(
        &self,
        requester: &Requester,
        id: u64,
        change: impl FnOnce(&mut Gate) + Send,
    ) -> Result<Gate, DeployError> {
        let _writing = self.gate_writes.lock().await;
        let running = self.running_gate(id);
        let mut progress = match &running {
            Some(running) => Some(running.progress.lock().await),
            None => None,
        };
        let before = self.gate(requester, id).await?;
        let mut gate = before.clone();
        change(&mut gate);
        if gate == before {
            return Ok(gate);
        }
        let has_ended = gate.decision != Decision::Pending && gate.armed_until.is_none();
        let mut transaction = Transaction::new();
        if has_ended {
            transaction = RUNNING_GATES.delete(transaction, id.to_string());
        }
        self.save(transaction, &before, &mut gate).await?;
        if let (Some(running), Some(progress)) = (&running, &mut progress) {
            progress.has_ended |= has_ended;
            progress.watch.gate = gate.clone();
            running.view.send_replace(gate.clone());
        }
        Ok(gate)
    }

    /// Commits `transaction` with a gate, and with its event if the decision differs from `before`.
    pub(super) async fn save(
        &self,
        mut transaction: Transaction,
        before: &Gate,
        gate: &mut Gate,
    ) -> Result<(), StoreError> {
        let decision = gate.decision.known().copied();
        let decision = decision.filter(|decision| before.decision != *decision);
        if decision.is_some() {
            let history = self.history(&gate.monitor, LONG_HISTORY, &[]).await?;
            gate.last_promoted_version = history.version_to_restore(gate);
            let event = Event::Gate {
                gate: Box::new(gate.clone().without_findings()),
            };
            transaction = self.notifier.publish(transaction, event);
        }
        self.commit(Records::put(transaction, gate)?).await?;
        if let Some(decision) = decision {
            self.notifier.wake();
            self.stats.lock().count_decision(decision);
            tracing::info!(
                gate = gate.id, monitor = %gate.monitor, decision = decision.as_str(),
                why = %gate.why, "a gate was decided"
            );
        }
        Ok(())
    }

    /// Returns up to `limit` of a monitor's latest markers and stored gates, and the `named` markers.
    pub(super) async fn history(
        &self,
        monitor: &str,
        limit: usize,
        named: &[Option<u64>],
    ) -> Result<History, StoreError> {
        let mut deploys = self.deploys.until(Some(monitor), u64::MAX, limit).await?;
        for id in named.iter().flatten() {
            if deploys.iter().all(|deploy| deploy.id != *id) {
                let deploy = self.deploy(*id).await?;
                deploys.extend(deploy.filter(|it| it.monitors.iter().any(|name| name == monitor)));
            }
        }
        let gates = self.gates.until(Some(monitor), u64::MAX, limit).await?;
        Ok(History { deploys, gates })
    }

    pub(super) fn running_gate(&self, id: u64) -> Option<Arc<RunningGate>> {
        self.running.lock().get(&id).cloned()
    }

    /// Replaces a stored gate with its latest evidence, if it is running.
    fn current(&self, stored: Gate) -> Gate {
        let running = self.running_gate(stored.id);
        running.map_or(stored, |running| running.view.borrow().clone())
    }
}

/// Sets a decision that does not come from probes, and disarms the gate.
pub(super) fn conclude(gate: &mut Gate, decision: Decision, why: String) {
    gate.decision = decision.into();
    gate.why = why;
    gate.decided_at = Some(Time::from_unix_ms(now_ms()));
    (gate.armed_until, gate.evidence.armed_until) = (None, None);
    gate.evidence.missing.clear();
}
