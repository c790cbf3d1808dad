//! The steps that every probe result passes before it becomes a vote.

use model::{Outcome, Reason};

use super::{Arrival, Evaluator};
use crate::excuse::Excuse;
use crate::stages::evidence::Observations;

impl Evaluator {
    /// Returns whether a result has expired, or was cancelled by an agent's shutdown. It then changes no vote.
    pub(super) fn is_unusable(&mut self, (index, seen, _, now): Arrival) -> bool {
        let is_cancelled =
            matches!(seen.outcome, Outcome::Inconclusive { reason } if reason == Reason::Cancelled);
        let is_unusable = now.saturating_sub(seen.began) > self.policy.ttl() || is_cancelled;

        // A buffered success still shows that the target has stopped singling the agent out.
        let is_latest = self.results.ballots.began(index) < Some(seen.began);
        if is_unusable && is_latest && seen.outcome.reason().is_none() {
            let agent = &self.witnesses.panel.witnesses()[index].agent;
            self.witnesses.singled_out.remove(agent);
        }
        is_unusable
    }

    /// Repeats a probe that a passing fault of the agent's host has spoilt. Returns whether it did.
    pub(super) fn repeat_if_spoilt(&mut self, (index, seen, _, now): Arrival) -> bool {
        let is_spoilt = seen.outcome.reason() == Some(Reason::ProberInternal)
            && Excuse::shown_by(&seen.host)
                .next()
                .is_some_and(Excuse::is_sporadic);
        is_spoilt && self.repeat_probe(index, seen.confirms.is_some(), now)
    }

    /// Records a result for the rules about intermittent failures.
    pub(super) fn record_samples(
        &mut self,
        (index, seen, ..): Arrival,
        found: Option<&Observations>,
    ) {
        // Restarts during maintenance must not count as intermittent failures afterwards.
        if self.in_maintenance {
            return;
        }

        for (level, observation) in found.into_iter().flatten().enumerate() {
            if let Some(observation) = *observation {
                self.results.record_sample(
                    index,
                    level,
                    observation,
                    seen.began,
                    seen.http_status.unwrap_or(0),
                );
            }
        }
    }

    /// Records what an agent's newest result shows, apart from its votes.
    pub(super) fn record_latest(&mut self, (index, seen, mesh, now): Arrival) {
        let results = &mut self.results;
        results.ballots[index].record_result(&seen.outcome, now);
        results.ballots[index].record_route(&seen.host, seen.began);
        results.edges.record(index, seen, now);
        let versions = &mut results.server_versions;
        versions.record(&mut results.ballots, index, seen, now);
        self.confirmations.handle_result(index);

        let view = view!(self, mesh, now);
        self.memory
            .block
            .track(&view, index, seen, seen.http_status.unwrap_or(0));
        self.memory.browser_challenges.track(index, seen);
        self.memory.lasting_limit.track(&view, index, seen);
        if let (Some(rule), None) = (&mut self.memory.alternative_rule, seen.confirms) {
            rule.record(index, seen, now);
        }
        let backoff = &mut self.confirmations.backoff;
        backoff.pause_if_limited(&view, index, seen);
    }
}
