//! Drives the self-test: checks the canaries and records an attestation for each failed probe.
//!
//! An attestation is a record of whether the agent's own network worked when the probe failed.

use std::time::Instant;

use tokio::task::JoinError;

use super::state::wall_ms;
use super::{Core, now};
use crate::canary;
use crate::record;
use crate::self_test::{Failure, RoundId};

/// Unreachable canaries are logged in this round. A canary that has never responded does not count
/// in the self-test, so nothing else would report it.
const FIRST_ROUND: RoundId = 1;

/// The result of checking one canary.
pub(super) struct CanaryResult {
    round: RoundId,
    /// The canary's index in the settings, which is also its bit in the masks.
    bit: usize,
    result: Result<(), String>,
    lookup: canary::Lookup,
}

impl Core {
    /// Starts the self-test for a failed probe.
    pub(super) fn attest_failure(&mut self, failure: Failure) {
        let at = now();
        if self.self_test.has_canaries() || !self.peers.has_usable(at) {
            self.self_test.handle_failure(failure, at);
        } else {
            // A canary round would also ping the peers. Without canaries, ping them here.
            self.peers.request_pings();
            self.self_test.wait_for_peers(failure, at);
        }
    }

    /// Starts the self-test rounds that are due and records the results of finished ones.
    pub(super) fn run_self_test(&mut self, at: Instant) {
        self.self_test.handle_timeout(at);
        while let Some(round) = self.self_test.poll_round(at) {
            self.peers.request_pings();
            self.check_canaries(round);
        }
        while let Some((failure, canaries)) = self.self_test.poll_attested() {
            let other_monitors = self.other_monitors.count(&failure.monitor, failure.began);
            let lane = failure.lane;
            let peers = self.peers.reached(failure.began, at);
            let lag = self.lag.worst(at);
            // Attestations are spooled like any other record, so they survive a link outage.
            self.spool(
                lane,
                record::attestation(failure, canaries, peers, other_monitors, lag),
                true,
            );
        }
        while let Some(name) = self.self_test.poll_canary_to_store() {
            if let Some(disk) = &self.disk {
                disk.canary(&name, Some(wall_ms()));
            }
        }
        if let Some(masks) = self.self_test.poll_change() {
            let (asked, answered) = (masks.asked.count_ones(), masks.answered.count_ones());
            if masks.is_bad() {
                tracing::warn!(
                    asked,
                    answered,
                    "most canaries are unreachable; this agent's results may be excluded from \
                     verdicts; check its network connection"
                );
            } else {
                tracing::info!(asked, answered, "canaries are reachable again");
            }
            self.send_heartbeat(at);
        }
    }

    /// Checks all canaries concurrently, so a round takes as long as the slowest one.
    fn check_canaries(&mut self, round: RoundId) {
        for (bit, name) in self.config.canaries.iter().enumerate() {
            let (dialer, name) = (self.dialer.clone(), name.clone());
            self.canary_checks.spawn(async move {
                let (result, lookup) = canary::check(&dialer, &name).await;
                CanaryResult {
                    round,
                    bit,
                    result,
                    lookup,
                }
            });
        }
    }

    pub(super) fn handle_canary_result(&mut self, result: Result<CanaryResult, JoinError>) {
        match result {
            Ok(CanaryResult {
                round,
                bit,
                result,
                lookup,
            }) => {
                self.self_test.handle_lookup(bit, lookup);
                if let Err(problem) = &result {
                    let canary = self.config.canaries.get(bit);
                    if round == FIRST_ROUND {
                        tracing::warn!(
                            canary,
                            problem,
                            "cannot reach a canary, so it cannot confirm that this agent's network \
                             works; allow connections to it, or set --canaries to reachable hosts"
                        );
                    } else {
                        tracing::debug!(canary, problem, "canary check failed");
                    }
                }
                let is_ok = result.is_ok();
                let was_untested = self.self_test.last().is_none();
                self.self_test.handle_answer(round, bit, is_ok, now());
                if was_untested && self.self_test.last().is_some() {
                    // The coordinator warns about unreachable canaries, so report them at once.
                    self.send_heartbeat(now());
                }
            }
            // The task panicked. The round times out without this canary.
            Err(error) => tracing::error!(%error, "canary check task failed"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::canary::tests::server;
    use crate::config::Config;
    use crate::core::Inbox;
    use crate::core::tests::{closed, config, core, schedule, spooled};
    use crate::disk::{Disk, DiskEvent};
    use crate::link::LinkEvent;
    use delivery::Span;
    use rpc::internal::v1;
    use rpc::internal::v1::record::Kind;
    use std::path::{Path, PathBuf};
    use tokio::sync::mpsc;

    fn attestation(core: &Core) -> Option<v1::Attestation> {
        spooled(core).into_iter().find_map(|kind| match kind {
            Kind::Attestation(attestation) => Some(attestation),
            Kind::Outcome(_)
            | Kind::Window(_)
            | Kind::Gap(_)
            | Kind::Missed(_)
            | Kind::SurfaceSeen(_)
            | Kind::SurfacePart(_) => None,
        })
    }

    /// Returns a core that is probing a closed port. Its first canary is unreachable and its second
    /// is reachable.
    async fn core_with_failing_probe(folder: &Path, state_dir: Option<PathBuf>) -> (Core, Inbox) {
        let (address, certificate) = server().await;
        let root = folder.join("root.pem");
        std::fs::write(&root, certificate).unwrap();
        let closed_address = closed();
        let closed_address = closed_address
            .trim_start_matches("http://")
            .trim_end_matches("/mcp");
        let (mut core, inbox) = core(Config {
            extra_roots: vec![root],
            canaries: vec![closed_address.to_owned(), address],
            state_dir,
            ..config()
        });
        schedule(&mut core, &closed(), &["docs"]);
        core.handle_link(LinkEvent::Confirm(v1::ConfirmationRequest {
            confirmation_id: "c-1".into(),
            monitor_id: "docs".into(),
            generation: 3,
            ..Default::default()
        }));
        (core, inbox)
    }

    fn assert_attestation(attestation: &v1::Attestation) {
        assert_eq!(
            (attestation.canaries_asked, attestation.canaries_ok),
            (0b10, 0b10)
        );
        assert_eq!(
            (attestation.of_seq, &attestation.monitor_id[..]),
            (0, "docs")
        );
    }

    #[tokio::test]
    async fn failure_is_attested_while_the_link_is_down() {
        let folder = tempfile::tempdir().unwrap();
        let (mut core, mut inbox) = core_with_failing_probe(folder.path(), None).await;
        let work = async {
            loop {
                core.handle_time();
                if attestation(&core).is_some() {
                    return;
                }
                let wake = core.poll_timeout();
                core.handle_next_event(&mut inbox, wake).await;
            }
        };
        let in_time = tokio::time::timeout(canary::TIMEOUT * 5, work).await;
        in_time.unwrap();
        assert_attestation(&attestation(&core).unwrap());
    }

    /// Shutdown waits for the self-test round of a failure, and stores which canaries were
    /// reachable for the next start.
    #[tokio::test]
    async fn failure_before_shutdown_is_attested() {
        let folder = tempfile::tempdir().unwrap();
        let state_dir = folder.path().join("state");
        let (mut core, mut inbox) =
            core_with_failing_probe(folder.path(), Some(state_dir.clone())).await;
        let done = core.probes.join_next_with_id().await.unwrap();
        core.handle_done(done);
        core.drain(&mut inbox).await;
        let address = core.config.canaries[1].clone();
        core.close(inbox).await;

        let (sender, mut events) = mpsc::channel(64);
        let (disk, state) = Disk::open(&state_dir, sender).unwrap();
        let stored: Vec<&String> = state.canaries.keys().collect();
        assert_eq!(stored, [&address]);
        disk.load((1, 1), 5, Span { first: 1, end: 2 });
        let Some(DiskEvent::Loaded { records, .. }) = events.recv().await else {
            panic!("expected loaded records");
        };
        match records[0].1.kind.as_ref().unwrap() {
            Kind::Attestation(attestation) => assert_attestation(attestation),
            Kind::Outcome(_)
            | Kind::Window(_)
            | Kind::Gap(_)
            | Kind::Missed(_)
            | Kind::SurfaceSeen(_)
            | Kind::SurfacePart(_) => {
                panic!("{records:?}")
            }
        }
    }
}
