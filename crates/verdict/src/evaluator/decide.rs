//! Runs an evaluation: tallies the votes, applies the rules in order and schedules the next
//! evaluation.
//!
//! - A *level* is the subject of a vote: level 0 is the protocol, and level `n` is the `n`th
//!   configured tool call.
//! - A *domain* is a failure domain: something that agents share and that can make them fail
//!   together, such as a region or a provider.
//! - An *anomaly* is a period in which many targets and the agents' canaries fail at once. The mesh
//!   itself is then the likely cause, so failures do not count against the target.
//! - An agent's *stance* is whether its vote on this target agrees with those of the other agents.

use model::verdict::Verdict;

use super::Evaluator;
use super::ballot::{Ballot, Vote};
use super::budget::BUDGET_WINDOW;
use super::pace::Pace;
use super::recovery::Unrecovered;
use super::sequential::Weight;
use super::tally::{LevelTally, Tally};
use crate::Ms;
use crate::mesh::Mesh;
use crate::witness::Set;

/// Longest time between evaluations while an incident is open or the verdict is not `up`.
const ACTIVE_EVALUATION_INTERVAL: Ms = 5000;
/// Longest time between evaluations while the target is healthy.
const IDLE_EVALUATION_INTERVAL: Ms = 60_000;
/// Minimum time that an incident stays open, even if no failure confirms it.
const MIN_INCIDENT_DURATION: Ms = 3000;
/// With this many failures among the results that ended an outage, the target still has a fault.
const MIN_LATER_FAILURES: usize = 4;

/// The verdict that a rule proposes.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Finding {
    pub(super) verdict: Verdict,
    pub(super) scope: Option<String>,
    pub(super) reason: Option<String>,
    /// Label of the rule that applied, such as `1` or `2b`. See
    /// [`Evidence::rule`](crate::Evidence::rule).
    pub(super) rule: &'static str,
    /// The level that the finding is about.
    pub(super) level: usize,
    /// The agents that fail on that level.
    pub(super) failing: Set,
    /// Typical time between failures, if the target is flapping.
    pub(super) period: Option<Ms>,
}

impl Finding {
    pub(super) const fn new(verdict: Verdict, rule: &'static str) -> Self {
        Self {
            verdict,
            scope: None,
            reason: None,
            rule,
            level: 0,
            failing: 0,
            period: None,
        }
    }

    pub(super) fn with_reason(self, reason: &'static str) -> Self {
        Self {
            reason: Some(reason.to_owned()),
            ..self
        }
    }
}

impl Evaluator {
    /// Evaluates the votes and emits a transition if the verdict changes.
    pub(super) fn decide(&mut self, mesh: &Mesh, now: Ms) {
        self.evaluations += 1;
        self.select_voters(mesh, now);
        if self.is_replaying {
            // A replay restores only the region states and the flap history. For the flaps, the
            // stored self-tests decide which votes counted, not the agents' current health.
            self.update_regions(self.faulty(mesh), now);
            self.track_flaps(&self.tally_without(0, now), now);
            return;
        }
        if let Some(until) = self.late.wait(now) {
            self.next_evaluation = until;
            return;
        }
        self.late.handle_verdict(self.standing.verdict, now);
        let rule_deadline = self.advance_alternative_rule(now);
        let mut tally = self.tally(mesh, now);
        let has_too_few_witnesses = self.panel.independent(tally.eligible) < 2;
        self.too_few_since = has_too_few_witnesses.then(|| self.too_few_since.unwrap_or(now));
        // If some agents succeed while others fail, any shared dependency may be the cause, even if
        // too few agents without it are available.
        let has_mixed_results = |level: &LevelTally| level.fail != 0 && level.ok_since != 0;
        if tally.levels.iter().any(has_mixed_results) {
            self.panel.select_shared_domains(self.panel.all(), 0);
        }
        if self.is_over(&tally, now) {
            self.incident = None;
            tally = self.tally(mesh, now);
        }
        self.update_weak(&tally, mesh, now);
        let was_global = self.standing.is_global();
        let declared = self.declared_outage(&tally, mesh, now);
        if declared.is_some() {
            self.outage_confirmed_at = now;
        }
        let ongoing = declared.or_else(|| self.ongoing_outage(&tally, now));
        let anomaly_ended = self.end_anomaly(mesh);
        // The verdict can outlast its end. Restarting the streaks every time would keep the next
        // failure from ever lasting long enough to replace it.
        let has_ended = was_global && ongoing.is_none();
        let had_ended = std::mem::replace(&mut self.has_ended, has_ended);
        if anomaly_ended || (has_ended && !had_ended) {
            self.discard_explained_failures(&tally, anomaly_ended);
            tally = self.tally(mesh, now);
        }
        self.update_fails_since(&tally, now);
        if self.limited(&tally).is_some() {
            self.limited_at = now;
        }
        let finding = self.find(&tally, mesh, now);
        if let Some(finding) = finding.and_then(|it| self.require_recovery(it, &tally)) {
            if (self.standing.verdict, finding.verdict) == (Verdict::Outage, Verdict::Up) {
                // The next failure is a new fault.
                self.pace = Pace::default();
            }
            if self.is_challenged_again(&finding) {
                self.samples.clear();
                self.pace = Pace::default();
            }
            self.apply(finding, &tally, mesh, now);
            self.unrecovered = Unrecovered::after(self.unrecovered, &self.standing);
        }
        self.report_past_outage(mesh, now);
        self.update_masked(&tally);
        self.track_flaps(&tally, now);
        self.update_stances(&tally, now);
        self.update_regions(self.faulty(mesh), now);
        let next_sample = self.sample(&tally, mesh, now);
        self.finish_evaluation(&tally, rule_deadline.min(next_sample), now);
    }

    /// Returns whether `finding` ends an outage with steady challenges, which can be a recovery.
    fn is_challenged_again(&self, finding: &Finding) -> bool {
        (self.standing.verdict, finding.verdict) == (Verdict::Outage, Verdict::AuthWalled)
            && finding.rule != super::share::RULE_UNSTEADY_CHALLENGE
            && self
                .ballots
                .all()
                .iter()
                .any(|it| it.observation.is_challenge())
    }

    /// Prepares the panel and the samples for the agents that may vote.
    fn select_voters(&mut self, mesh: &Mesh, now: Ms) {
        self.update_departures(mesh, now);
        let voters = self.panel.all() & !self.faulty(mesh);
        let min_remaining = self
            .policy
            .quorum
            .map_or(0, |quorum| quorum.saturating_sub(1));
        self.panel.select_shared_domains(voters, min_remaining);
        self.weigh_samples(
            if self.is_replaying {
                self.panel.all()
            } else {
                voters
            },
            now,
        );
    }

    /// Discards the failures that an ended verdict or anomaly explained, so that those which
    /// continue start a new streak. A verdict explains neither the failures that predate it nor
    /// those of another tool.
    fn discard_explained_failures(&mut self, tally: &Tally, was_anomaly: bool) {
        let failed_earlier = if was_anomaly {
            0
        } else {
            self.failing_before_verdict()
        };
        for index in (0..self.ballots.len()).filter(|index| failed_earlier >> index & 1 == 0) {
            let votes = self.ballots.votes_mut(index).iter_mut();
            votes.for_each(Vote::restart_streak);
        }
        let ended = self.standing.evidence.level;
        // An outage can ease into a smaller share of failures, which is not a recovery.
        let eased_at = self
            .unsteady_outage(tally)
            .and_then(Weight::eased_since)
            .filter(|since| {
                let later = self
                    .samples
                    .level(ended)
                    .of(Set::MAX)
                    .filter(|it| it.began >= *since);
                later.filter(|it| it.observation.is_fail()).count() >= MIN_LATER_FAILURES
            });
        if let Some(since) = eased_at {
            self.samples.retain(|it| it.began >= since);
        }
        self.samples.retain_levels(|level| {
            let continues = if level == ended {
                eased_at.is_some()
            } else {
                level > 0 && tally.levels[level].fail != 0
            };
            !was_anomaly && continues
        });
    }

    /// Frees old history and enables the fast path if the target is healthy, and sets the timer.
    fn finish_evaluation(&mut self, tally: &Tally, deadline: Ms, now: Ms) {
        let is_active = self.standing.verdict != Verdict::Up || self.incident.is_some();
        if !is_active {
            self.release_history(now);
        }
        self.healthy_until = if is_active || !self.is_healthy(tally, now) {
            0
        } else {
            self.ballots.first_expiry(self.policy.ttl())
        };
        self.schedule_next_evaluation(is_active, deadline, now);
    }

    /// Schedules the next evaluation: after the usual interval, or earlier if a deadline is closer.
    fn schedule_next_evaluation(&mut self, is_active: bool, deadline: Ms, now: Ms) {
        let wait = if is_active {
            ACTIVE_EVALUATION_INTERVAL
        } else {
            IDLE_EVALUATION_INTERVAL
        };
        let next = deadline.min(now + wait);
        let too_few_deadline = self
            .too_few_since
            .map(|since| since + self.policy.ttl() + 1);
        self.next_evaluation = too_few_deadline
            .filter(|deadline| *deadline > now)
            .map_or(next, |deadline| deadline.min(next));
    }

    /// Returns whether every agent reports a healthy result on every level.
    fn is_healthy(&self, tally: &Tally, now: Ms) -> bool {
        let all_can_vote = tally.eligible == self.panel.all() && tally.slow == 0;
        let is_healthy = |level: &LevelTally| {
            let others = level.degraded | level.intermittent | level.persistent;
            level.ok == tally.eligible && others == 0
        };
        all_can_vote
            && self.samples.is_empty()
            && tally.levels.iter().all(is_healthy)
            && self.server_versions.has_single_version(now)
    }

    /// Frees history that is too old to matter. Called while the target is healthy.
    fn release_history(&mut self, now: Ms) {
        self.ballots.release_history(BUDGET_WINDOW, now);
        if self.due.is_empty() {
            self.due = Vec::new();
        }
    }

    /// Returns whether the incident can be closed because no agent fails and enough agents succeed.
    fn is_over(&self, tally: &Tally, now: Ms) -> bool {
        let Some(incident) = &self.incident else {
            return false;
        };
        let fails = |level: &LevelTally| level.fail | level.persistent | level.denied;
        let has_no_failures = tally.levels.iter().all(|level| fails(level) == 0);
        let is_waiting = self.ballots.iter().any(Ballot::is_waiting);
        let succeeding = self.panel.independent(tally.levels[0].ok_confirmed);
        let needed = self.panel.independent(tally.eligible).min(2);
        has_no_failures
            && !is_waiting
            && succeeding >= needed
            && now.saturating_sub(incident.began) > MIN_INCIDENT_DURATION
    }
}
