//! The load generator: simulated agents that speak the real gRPC protocol but do not probe.

mod agent;
mod link;
pub(crate) mod records;
mod spool;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::deployment::Deployment;
use crate::workload::{Outage, Workload};
use agent::Agent;
use link::Link;

/// The agents run on a thread of their own, which ends when this value is dropped.
pub(crate) struct Generator {
    agents: Vec<Arc<Mutex<Agent>>>,
    _stop: oneshot::Sender<()>,
}

/// The counters of one agent, or their sums over all agents.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Counts {
    /// Monitors that are scheduled at their configured interval, and so are not throttled.
    pub(crate) scheduled: u64,
    /// Monitors that have been probed at least once.
    pub(crate) probed: u64,
    /// Schedule items that replaced an earlier generation.
    pub(crate) changes: u64,
    /// Complete schedule snapshots.
    pub(crate) snapshots: u64,
    /// Outcomes of scheduled probes.
    pub(crate) results: u64,
    pub(crate) acknowledged_results: u64,
    /// Records of any kind.
    pub(crate) records: u64,
    pub(crate) acknowledged_records: u64,
    /// Acknowledged records that the coordinator did not have when a later stream opened.
    pub(crate) lost_records: u64,
}

impl Counts {
    const fn add(self, other: Self) -> Self {
        Self {
            scheduled: self.scheduled + other.scheduled,
            probed: self.probed + other.probed,
            changes: self.changes + other.changes,
            snapshots: self.snapshots + other.snapshots,
            results: self.results + other.results,
            acknowledged_results: self.acknowledged_results + other.acknowledged_results,
            records: self.records + other.records,
            acknowledged_records: self.acknowledged_records + other.acknowledged_records,
            lost_records: self.lost_records + other.lost_records,
        }
    }
}

impl Generator {
    /// Enrols the workload's agents, spreads them over the replicas and starts them.
    pub(crate) async fn start(
        deployment: &Deployment,
        workload: &Arc<Workload>,
    ) -> anyhow::Result<Self> {
        let (mut agents, mut tasks) = (Vec::new(), Vec::new());
        let mut addresses = Vec::from_iter(deployment.replicas.iter().map(|replica| replica.grpc));
        for number in 0..workload.agents as usize {
            let link = Link::enrol(addresses.clone(), &deployment.token(number).await?).await?;
            addresses.rotate_left(1);
            let agent = Arc::new(Mutex::new(Agent::new(Arc::clone(workload))));
            agents.push(Arc::clone(&agent));
            tasks.push(link.run(agent));
        }
        let (stop, stopped) = oneshot::channel();
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().build()?;
        let thread = std::thread::Builder::new().name("generator".to_owned());
        thread.spawn(move || {
            runtime.block_on(async {
                tokio::select! {
                    _ = join_all(tasks.into_iter().map(tokio::spawn)) => {}
                    _ = stopped => {}
                }
            });
        })?;
        Ok(Self {
            agents,
            _stop: stop,
        })
    }

    pub(crate) fn counts(&self) -> Counts {
        let counts = self.agents.iter().map(|agent| agent.lock().counts());
        counts.fold(Counts::default(), Counts::add)
    }

    /// Suspends or resumes probing. Slots that pass in between are probed on resumption.
    pub(crate) fn set_paused(&self, is_paused: bool) {
        for agent in &self.agents {
            agent.lock().is_paused = is_paused;
        }
    }

    /// Makes every later probe of the affected monitors fail, or with `None` succeed again.
    pub(crate) fn set_outage(&self, outage: Option<Outage>) {
        for agent in &self.agents {
            agent.lock().outage = outage;
        }
    }

    /// Returns when an agent's probes of a monitor failed, oldest first.
    pub(crate) fn failures(&self, agent: usize, monitor: u32) -> Vec<Timestamp> {
        let agent = self.agents[agent].lock();
        agent.failures.get(&monitor).cloned().unwrap_or_default()
    }

    /// Waits until the coordinator has acknowledged every record that exists now. Returns `false`
    /// if that takes longer than `limit`.
    pub(crate) async fn drain(&self, limit: Duration) -> anyhow::Result<bool> {
        let ends = Vec::from_iter(self.agents.iter().map(|agent| agent.lock().spool.ends()));
        crate::process::wait_until(limit, async || {
            let mut agents = self.agents.iter().zip(&ends);
            Ok(agents.all(|(agent, ends)| agent.lock().spool.is_acknowledged(ends)))
        })
        .await
    }
}
