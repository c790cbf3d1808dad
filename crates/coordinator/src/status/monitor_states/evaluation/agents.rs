//! Tracks the health of agents from their heartbeats and self-tests, and applies revocations and
//! quarantines.

use std::time::Instant;

use rpc::convert::{self, ConvertError};
use rpc::v1;
use verdict::{Ms, SelfTest, SelfTestResult, handle_self_test, restore_agent};

use crate::status::monitor_states::eligibility::self_test;
use crate::status::monitor_states::{MonitorStates, RecordContext, State};

impl MonitorStates {
    /// Records that an agent opened a stream. `references` are the names of its canaries.
    pub(crate) fn apply_hello(&self, agent: &str, references: &[String], now: Instant) {
        let shown = references.iter().take(64);
        let references = shown.map(|name| model::text::line(name, 128)).collect();
        self.update_mesh(now, |state, at| {
            state.mesh.handle_hello(agent, references, at);
        });
    }

    /// Records that a message arrived from an agent.
    pub(crate) fn record_activity(&self, agent: &str, now: Instant) {
        self.update_mesh(now, |state, at| state.mesh.handle_heard(agent, at));
    }

    /// Adds an agent at startup. It had been absent for `absence` when the coordinator stopped.
    pub(crate) fn restore_agent(&self, agent: &str, absence: Ms, now: Instant) {
        self.update_mesh(now, |state, at| {
            restore_agent(&mut state.mesh, agent, absence, at);
        });
    }

    /// Applies the self-test results in an agent's heartbeat.
    pub(crate) fn apply_heartbeat(&self, agent: &str, beat: &v1::Heartbeat, now: Instant) {
        let test = SelfTest {
            asked: beat.canaries_asked,
            answered: beat.canaries_ok,
            peers: beat.peers_asked.count_ones(),
            peers_ok: (beat.peers_asked & beat.peers_ok).count_ones(),
            lag: beat.scheduler_lag_us / 1000,
            ..SelfTest::default()
        };
        self.update_mesh(now, |state, at| {
            let mesh = &mut state.mesh;
            mesh.handle_heartbeat(agent, beat.tested_at_us, test, at);
        });
    }

    /// Applies the self-test that an agent ran after a failed probe.
    pub(crate) fn apply_attestation(
        &self,
        context: &RecordContext<'_>,
        record: &v1::Attestation,
    ) -> Result<(), ConvertError> {
        let monitor = convert::id_from("monitor_id", &record.monitor_id)?;
        if !context.is_live {
            return Ok(());
        }
        let test = self_test(record);
        let agent = &context.identity.agent;
        self.update_mesh(context.received, |state, at| {
            if let Some(entry) = state.monitors.get_mut(&monitor) {
                let result = SelfTestResult {
                    agent,
                    of_seq: record.of_seq,
                    test: &test,
                    is_replayed: context.is_replayed,
                };
                handle_self_test(&mut entry.evaluator, &mut state.mesh, result, at);
                state.collect_output(&monitor);
            }
        });
        Ok(())
    }

    /// Returns the fault that removes or limits an agent's vote, if any, and the time at which its
    /// health last changed.
    pub(crate) fn fault(&self, agent: &str) -> (Option<model::verdict::Fault>, Option<Ms>) {
        let state = self.lock();
        (
            state.mesh.fault(agent),
            state.mesh.since(agent).map(|at| self.clock.wall(at)),
        )
    }

    /// Like [`Self::fault`], but also returns faults that do not affect the agent's vote.
    pub(crate) fn reported_fault(
        &self,
        agent: &str,
    ) -> (Option<model::verdict::Fault>, Option<Ms>) {
        let state = self.lock();
        (
            state.mesh.told(agent),
            state.mesh.since(agent).map(|at| self.clock.wall(at)),
        )
    }

    pub(in crate::status::monitor_states) fn update_mesh(
        &self,
        now: Instant,
        change: impl FnOnce(&mut State, Ms),
    ) {
        let at = self.clock.ms(now);
        let mut state = self.lock();
        change(&mut state, at);
        state.collect_agent_changes(at);
        if state.is_silence_unawaited(at) {
            self.evaluation_signal.notify_one();
        }
        self.unlock_and_wake(state);
    }

    /// Removes an agent that has been revoked.
    pub(crate) fn remove_agent(&self, agent: &str, now: Instant) {
        self.update_mesh(now, |state, _| {
            for entry in state.monitors.values_mut() {
                entry.remove_region_of(agent);
            }
            state.mesh.handle_gone(agent);
        });
    }

    /// Starts or ends an agent's quarantine, during which its results do not count as votes.
    pub(crate) fn quarantine(&self, agent: &str, is_quarantined: bool, now: Instant) {
        self.update_mesh(now, |state, at| {
            state.mesh.handle_quarantine(agent, is_quarantined, at);
        });
    }
}
