//! The handle through which the control plane reads the state of monitors and agents.
//!
//! In a cluster, a monitor's evaluator runs on the replica that owns its shard. Reads of many
//! monitors therefore use the table of summaries, and a read of one monitor's detail can fail.
//! Every replica tracks the health of all agents, so those reads are always local.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api_types::agents::Disagreement;
use futures_util::future::{BoxFuture, join_all};
use model::MonitorId;
use model::verdict::Fault;
use rpc::v1;
use verdict::{AgentChange, Examination, Ms, Witness};

use super::detail::{self, DetailRequest, MonitorDetail};
use super::monitor_states::{MonitorStates, TwinState};
use super::summaries::{Changes, Summaries};
use crate::base::clock::MonotonicClock;

/// The replica that evaluates a monitor did not return its state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the coordinator that evaluates this monitor is not available; try again in a few seconds")]
pub(crate) struct Unavailable;

/// A monitor's detail, or `None` if the monitor does not exist.
pub(crate) type DetailResult = Result<Option<MonitorDetail>, Unavailable>;

/// Reads from the replicas that evaluate the monitors.
pub(crate) trait RemoteDetails: Debug + Send + Sync {
    /// Returns one result for each request, in order. It must apply a timeout.
    fn details<'a>(&'a self, requests: &'a [DetailRequest]) -> BoxFuture<'a, Vec<DetailResult>>;

    /// Returns the earliest [`StatusReader::stored_before`] that the owners of all shards have
    /// reported together with their summaries, or 0 until each has reported.
    fn stored_before(&self) -> Ms;

    /// Returns whether the owner of any shard has reported [`StatusReader::is_backlog_stalled`].
    fn is_backlog_stalled(&self) -> bool {
        false
    }

    /// Implements [`StatusReader::is_loaded`].
    fn is_loaded(&self) -> bool {
        true
    }

    /// Implements [`StatusReader::is_current`].
    fn is_current(&self, _shard: u16) -> bool {
        true
    }

    /// Implements [`StatusReader::unserved_since`].
    fn unserved_since(&self) -> Option<Ms> {
        None
    }

    /// Implements [`StatusReader::unserved_shards`].
    fn unserved_shards(&self) -> BTreeSet<u16> {
        BTreeSet::new()
    }

    /// Returns when the last outcome arrived at any replica, or `None` if none has.
    fn last_evidence(&self) -> Option<Ms>;
}

/// Reads the state of monitors and agents. Clones share that state.
#[derive(Debug, Clone)]
pub(crate) struct StatusReader {
    states: Arc<MonitorStates>,
    summaries: Arc<Summaries>,
    remote: Option<Arc<dyn RemoteDetails>>,
}

impl StatusReader {
    /// Creates a reader of the monitors that this process evaluates.
    pub(crate) fn local(states: Arc<MonitorStates>) -> Self {
        Self {
            summaries: Arc::clone(states.summaries()),
            states,
            remote: None,
        }
    }

    /// Creates a reader for a cluster's leader. Every monitor must be declared in `summaries`.
    pub(crate) const fn remote(
        states: Arc<MonitorStates>,
        summaries: Arc<Summaries>,
        remote: Arc<dyn RemoteDetails>,
    ) -> Self {
        Self {
            states,
            summaries,
            remote: Some(remote),
        }
    }

    /// Returns the rows of all monitors.
    pub(crate) fn summaries(&self) -> &Summaries {
        &self.summaries
    }

    /// Subscribes to the changes of those rows.
    pub(crate) fn subscribe(&self) -> Changes {
        self.summaries.subscribe()
    }

    /// Returns the clock that verdicts use.
    pub(crate) fn clock(&self) -> MonotonicClock {
        self.states.clock
    }

    /// Returns the current time, as transitions record it.
    pub(crate) fn now(&self) -> Ms {
        self.clock().wall_at(tokio::time::Instant::now().into_std())
    }

    /// Returns a monitor's detail, with a comparison with `twin` if that is given.
    pub(crate) async fn detail(
        &self,
        monitor: &MonitorId,
        twin: Option<&MonitorId>,
    ) -> DetailResult {
        let request = DetailRequest {
            monitor: monitor.clone(),
            twin: twin.cloned(),
            with_failures: false,
            is_brief: false,
        };
        let mut results = self.details(&[request]).await;
        results.pop().unwrap_or(Err(Unavailable))
    }

    /// Returns one result for each request, in order.
    pub(crate) async fn details(&self, requests: &[DetailRequest]) -> Vec<DetailResult> {
        let Some(remote) = self.remote.as_ref().filter(|_| !requests.is_empty()) else {
            let details = detail::answer(&self.states, requests).await;
            return details.into_iter().map(Ok).collect();
        };
        let mut results = remote.details(requests).await.into_iter();
        // The table decides whether a monitor exists, because its owner learns of changes later.
        let result = |request: &DetailRequest| {
            let found = results.next().and_then(Result::ok).flatten();
            let exists = self.summaries.has(request.monitor.as_str());
            exists.then(|| found.ok_or(Unavailable)).transpose()
        };
        let mut results: Vec<DetailResult> = requests.iter().map(result).collect();
        self.compare_remote_twins(&**remote, &mut results).await;
        results
    }

    /// Like [`Self::details`], but a monitor whose replica does not reply within `timeout` is
    /// unavailable. The other replies are kept.
    pub(crate) async fn details_within(
        &self,
        requests: &[DetailRequest],
        timeout: Duration,
    ) -> Vec<DetailResult> {
        if self.remote.is_none() {
            return self.details(requests).await;
        }
        let deadline = tokio::time::Instant::now() + timeout;
        // One replica has all monitors of a shard.
        let mut shards = BTreeMap::<u16, Vec<usize>>::new();
        for (at, request) in requests.iter().enumerate() {
            shards.entry(request.monitor.shard()).or_default().push(at);
        }
        let ask = |indexes: Vec<usize>| async move {
            let own: Vec<_> = indexes.iter().map(|at| requests[*at].clone()).collect();
            let found = tokio::time::timeout_at(deadline, self.details(&own)).await;
            indexes.into_iter().zip(found.unwrap_or_default())
        };
        let calls: Vec<_> = shards.into_values().map(ask).collect();
        let mut results: Vec<DetailResult> = requests.iter().map(|_| Err(Unavailable)).collect();
        for (at, result) in join_all(calls).await.into_iter().flatten() {
            results[at] = result;
        }
        results
    }

    /// Completes the comparisons with twins that exist, but that the monitor's owner does not have.
    async fn compare_remote_twins(&self, remote: &dyn RemoteDetails, results: &mut [DetailResult]) {
        let (mut incomplete, mut requests) = (Vec::new(), Vec::new());
        for detail in results.iter_mut().flatten().flatten() {
            if let Some((twin, _)) = &detail.twin
                && twin.verdict.is_none()
                && self.summaries.has(twin.monitor.as_str())
            {
                requests.push(DetailRequest {
                    monitor: twin.monitor.clone(),
                    twin: None,
                    with_failures: false,
                    is_brief: false,
                });
                incomplete.push(detail);
            }
        }
        if requests.is_empty() {
            return;
        }
        let twins = requests.iter().zip(remote.details(&requests).await);
        for (detail, (request, twin)) in incomplete.into_iter().zip(twins) {
            let inside = twin.ok().flatten().map(|twin| twin.as_twin);
            let inside = inside.or(Some(TwinState::UNAVAILABLE));
            detail.twin = Some(TwinState::compare(
                &request.monitor,
                inside,
                &detail.verdict,
            ));
        }
    }

    /// Returns the agents that are assigned to a monitor. A monitor that does not exist has none.
    pub(crate) async fn witnesses(&self, monitor: &MonitorId) -> Result<Vec<Witness>, Unavailable> {
        let detail = self.detail(monitor, None).await?;
        Ok(detail.map(|detail| detail.witnesses).unwrap_or_default())
    }

    /// Returns a time before which every transition of every monitor is stored.
    pub(crate) fn stored_before(&self) -> Ms {
        if let Some(remote) = &self.remote {
            return remote.stored_before();
        }
        let now = self.now();
        let oldest = self.states.oldest_unstored();
        oldest.map_or(now, |oldest| oldest.transition.at)
    }

    /// Returns `false` until a new leader has loaded the monitors and their summaries.
    pub(crate) fn is_loaded(&self) -> bool {
        self.remote.as_ref().is_none_or(|it| it.is_loaded())
    }

    /// Returns `false` while a monitor's latest results may be waiting for a new owner of its shard.
    pub(crate) fn is_current(&self, monitor: &MonitorId) -> bool {
        let remote = self.remote.as_ref();
        remote.is_none_or(|it| it.is_current(monitor.shard()))
    }

    /// Returns since when a shard of the cluster has been without an owner that reports, if one is.
    pub(crate) fn unserved_since(&self) -> Option<Ms> {
        self.remote.as_ref()?.unserved_since()
    }

    /// Returns the shards of the cluster that are without an owner that reports.
    pub(crate) fn unserved_shards(&self) -> BTreeSet<u16> {
        self.remote
            .as_ref()
            .map(|it| it.unserved_shards())
            .unwrap_or_default()
    }

    /// Returns whether the store keeps rejecting a transition, on any replica.
    pub(crate) fn is_backlog_stalled(&self) -> bool {
        let now = tokio::time::Instant::now().into_std();
        let is_remote = self
            .remote
            .as_ref()
            .is_some_and(|it| it.is_backlog_stalled());
        is_remote || self.states.is_backlog_stalled(now)
    }

    /// Returns when the last outcome arrived, or `None` if none has.
    pub(crate) fn last_evidence(&self) -> Option<Ms> {
        let remote = self.remote.as_ref().and_then(|it| it.last_evidence());
        self.states.last_evidence().max(remote)
    }

    /// Returns the fault that makes an agent ineligible to vote, if any, and the time at which its
    /// health last changed.
    pub(crate) fn fault(&self, agent: &str) -> (Option<Fault>, Option<Ms>) {
        self.states.fault(agent)
    }

    /// Like [`Self::fault`], but also returns faults that do not affect the agent's vote.
    pub(crate) fn reported_fault(&self, agent: &str) -> (Option<Fault>, Option<Ms>) {
        self.states.reported_fault(agent)
    }

    /// Returns how often other agents contradict an agent.
    pub(crate) fn disagreement(&self, agent: &str, now: Instant) -> Option<Disagreement> {
        self.states.disagreement(agent, now)
    }

    /// Returns the changes of agent health since the previous call, oldest first.
    pub(crate) fn take_health_log(&self) -> Vec<AgentChange> {
        self.states.take_health_log()
    }

    /// Returns whether a self-test shows that the agent itself was faulty.
    pub(crate) fn examine(&self, agent: &str, record: &v1::Attestation) -> Examination {
        self.states.examine(agent, record)
    }
}

#[cfg(test)]
mod tests;
