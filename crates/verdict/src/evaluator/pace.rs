//! Limits the confirmations of a lasting fault to twice the scheduled probes.
//!
//! Scheduled probes always run. If one of them contradicts the verdict, confirmations follow until
//! one agrees with it again, so the limit hides neither a new outage nor a recovery.

use model::verdict::Verdict;

use super::Evaluator;
use super::budget::BUDGET_WINDOW;
use super::share::RULE_UNSTEADY_CHALLENGE;
use crate::Ms;

/// Confirmations for each scheduled probe. The promise is three, which leaves one for the burst
/// after a pause and for the results that contradict the verdict.
const RATIO: Ms = 2;
/// How long a fault is confirmed without this limit. It began up to an interval earlier.
const UNLIMITED_PERIOD: Ms = 240_000;
/// Maximum number of confirmations above the limit that later ones must make up for.
const MAX_DEBT: Ms = 60;
/// Confirmations that may be requested ahead of the limit while most probes may be failing.
const ADVANCE: Ms = 4;
/// Time between confirmations while the latest results contradict the verdict.
const CONTRADICTION_GAP: Ms = 1000;
/// Results that have not changed the verdict in this time will not change it.
const CONTRADICTION_PERIOD: Ms = 120_000;

/// The confirmations so far, measured against the limit.
#[derive(Debug, Default)]
pub(super) struct Pace {
    /// When the limit applies, unless the confirmations are within it again by then.
    limited_from: Ms,
    /// When all confirmations so far will be within the limit. The next fault then starts afresh.
    repaid_at: Ms,
    /// When the limit allows the next confirmation.
    next_at: Ms,
}

impl Evaluator {
    /// Returns the mean time between confirmations at the limit.
    fn steady_gap(&self) -> Ms {
        let agents = (self.panel.all() & !self.faulty.get().1).count_ones();
        self.policy.interval / (RATIO * Ms::from(agents.max(1)))
    }

    /// Returns the time in which a target gets this many probes at the limit.
    pub(super) fn steady_time_for(&self, probes: Ms) -> Ms {
        probes * self.steady_gap() * RATIO / (RATIO + 1)
    }

    /// Returns when the limit allows a confirmation.
    pub(super) fn paced_at(&self, now: Ms) -> Ms {
        let pace = &self.pace;
        let is_suspect = |level| {
            self.samples
                .level(level)
                .affected
                .suspected_since()
                .is_some()
        };
        if !(pace.limited_from..pace.repaid_at).contains(&now) || pace.next_at <= now {
            now
        } else if self.is_contradicted(now) {
            // Successes overtake hanging probes, so a recovery is confirmed by one probe at a time.
            let is_waiting = self.standing.verdict == Verdict::Outage
                && self.ballots.iter().any(|it| it.asked_until() > Some(now));
            let last = if is_waiting {
                now
            } else {
                self.budget.last_request()
            };
            pace.next_at.min(last + CONTRADICTION_GAP)
        } else if self.standing.verdict != Verdict::Outage
            && (0..=self.policy.calls.len()).any(is_suspect)
        {
            pace.next_at.saturating_sub(ADVANCE * self.steady_gap())
        } else {
            pace.next_at
        }
    }

    /// Counts a confirmation.
    pub(super) fn spend_pace(&mut self, now: Ms) {
        let (gap, pace) = (self.steady_gap(), &mut self.pace);
        if pace.repaid_at <= now {
            pace.limited_from = now + UNLIMITED_PERIOD;
            (pace.repaid_at, pace.next_at) = (now, pace.limited_from);
        }
        let latest = now + (MAX_DEBT * gap).max(BUDGET_WINDOW);
        pace.repaid_at = (pace.repaid_at + gap).min(latest);
        if now >= pace.limited_from {
            // A pause saves up to one round of all agents.
            let earliest = now.saturating_sub(self.policy.interval / RATIO);
            pace.next_at = (pace.next_at.max(earliest) + gap).min(pace.repaid_at);
        }
    }

    /// Returns whether the latest results succeed during an outage, or nearly all fail where there
    /// is none.
    fn is_contradicted(&self, now: Ms) -> bool {
        let period = CONTRADICTION_PERIOD + self.policy.span + self.policy.timeout;
        let is_recent = |since: Ms| now < since + period;
        let has_failed = |level: usize| {
            let weight = &self.samples.level(level).affected;
            weight.nearly_all_fail_since().is_some_and(is_recent)
        };
        if self.standing.verdict != Verdict::Outage {
            let is_hanging = self
                .ballots
                .iter()
                .any(|it| it.is_slow(self.policy.timeout, now));
            let is_recovering =
                matches!(self.standing.verdict, Verdict::Regional | Verdict::Partial)
                    && self
                        .ballots
                        .all()
                        .iter()
                        .any(|it| it.observation.is_ok() && it.is_persistent());
            // One agent's earlier failures hide the start of the others' from the tests.
            let has_stopped_refusing = self.standing.verdict == Verdict::AuthWalled
                && self.standing.evidence.rule != RULE_UNSTEADY_CHALLENGE
                && self.samples.level(0).overall.run.0 > 0
                && self.incident.as_ref().is_some_and(|it| is_recent(it.wave));
            return is_hanging
                || is_recovering
                || has_stopped_refusing
                || (0..=self.policy.calls.len()).any(has_failed);
        }
        let down = self.standing.evidence.level;
        let latest = self.samples.level(down).of(!self.faulty.get().1).rev();
        let first_success = latest
            .take_while(|it| it.observation.is_ok() || it.observation.is_challenge())
            .last();
        first_success.is_some_and(|it| is_recent(it.began)) || (0..down).any(has_failed)
    }
}
