//! The facts about agents and verdicts that decide whether a stored probe counts towards an SLO.

use rpc::v1;
use verdict::{AgentChange, Examination, SelfTest, examine};

use super::{MonitorStates, State};

/// Maximum number of changes of agent health that wait for [`MonitorStates::take_health_log`].
const MAX_HEALTH_LOG: usize = 10_000;

/// Converts the record of the self-test that followed a failed probe.
pub(super) fn self_test(record: &v1::Attestation) -> SelfTest {
    SelfTest {
        asked: record.canaries_asked,
        answered: record.canaries_ok,
        peers: record.peers_asked.count_ones(),
        peers_ok: (record.peers_asked & record.peers_ok).count_ones(),
        others: record.others_asked,
        others_ok: record.others_ok,
        lag: record.scheduler_lag_us / 1000,
    }
}

impl State {
    pub(super) fn log_health(&mut self, change: &AgentChange) {
        if self.health_log.len() >= MAX_HEALTH_LOG {
            self.health_log.pop_front();
        }
        self.health_log.push_back(change.clone());
    }
}

impl MonitorStates {
    /// Returns the changes of agent health since the previous call, oldest first.
    pub(crate) fn take_health_log(&self) -> Vec<AgentChange> {
        let mut log = std::mem::take(&mut self.lock().health_log);
        log.iter_mut().for_each(|it| it.at = self.clock.wall(it.at));
        log.into()
    }

    /// Returns what a stored self-test shows about its agent.
    pub(crate) fn examine(&self, agent: &str, record: &v1::Attestation) -> Examination {
        examine(&self.lock().mesh, agent, &self_test(record))
    }
}
