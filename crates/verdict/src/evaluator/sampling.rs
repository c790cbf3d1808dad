//! Requests confirmations while the share of probes that fail is in doubt. The agents take turns,
//! whatever their last result was.

use model::verdict::Verdict;

use super::Evaluator;
use super::confirm::SPAN_MARGIN;
use super::tally::Tally;
use crate::Ms;
use crate::mesh::Mesh;

/// Time between a monitor's probes while an outage may be starting or ending.
const FAST_GAP: Ms = 1000;
/// Time between a monitor's probes while failures may be recurring.
const SLOW_GAP: Ms = 10_000;
/// For how long the fast pace continues although the tests have decided. A single witness must also
/// fail for long enough.
const MIN_FAST_PERIOD: Ms = 25_000;
/// Requests that an agent may leave unanswered. They overlap if the target hangs.
const MAX_UNANSWERED: u8 = 10;

impl Evaluator {
    /// Requests a probe if one is due. Returns when the next one is due.
    pub(super) fn sample(&mut self, tally: &Tally, mesh: &Mesh, now: Ms) -> Ms {
        let Some((gap, level)) = self.sampling_gap(tally, now) else {
            return Ms::MAX;
        };
        let probed_at = self.samples.level(level).overall.probed_at;
        let when = self.next_sample_at(probed_at.max(self.budget.last_request()), gap);
        let affordable = self.budget.available_at(self.allowance(), self.is_urgent());
        let when = when
            .max(affordable)
            .max(self.paused_until)
            .max(self.paced_at(now));
        if when > now {
            return when;
        }
        let candidates = self.panel.members(tally.eligible & !self.excused());
        let ready = candidates.map(|(index, _)| index).filter(|index| {
            let (ballot, vote) = (&self.ballots[*index], &self.ballots.votes(*index)[level]);
            // A challenge can be the only sign of a recovery.
            let may_recover =
                self.standing.verdict == Verdict::Outage && vote.observation.is_challenge();
            let is_refused =
                vote.observation.is_limited() || vote.observation.is_denied() && !may_recover;
            // A new result would replace the failure that is waiting for its self-test.
            !is_refused && !ballot.is_waiting() && ballot.unanswered() < MAX_UNANSWERED
        });
        let index = ready.min_by_key(|index| {
            let asked_at = self.ballots[*index].asked_at();
            self.ballots.began(*index).max(asked_at)
        });
        if let Some(index) = index.filter(|index| self.faulty(mesh) >> index & 1 == 0) {
            self.request(index, level > 0, now);
        }
        self.next_sample_at(now, gap)
    }

    /// Returns `gap` after `last`, or the nearby moment at which failures have lasted for the span.
    fn next_sample_at(&self, last: Ms, gap: Ms) -> Ms {
        let wave = self.incident.as_ref().map(|incident| incident.wave);
        let span_reached = wave.map(|wave| wave + self.policy.span + SPAN_MARGIN);
        let nearby = last + FAST_GAP / 3..last + FAST_GAP * 3 / 2;
        span_reached
            .filter(|at| nearby.contains(at))
            .unwrap_or(last + gap)
    }

    /// Returns how often the monitor should be probed, and the level that is in doubt.
    fn sampling_gap(&self, tally: &Tally, now: Ms) -> Option<(Ms, usize)> {
        if self.in_maintenance || self.policy.rule.is_some() {
            return None;
        }
        let is_outage = self.standing.verdict == Verdict::Outage && !self.has_ended;
        let gap = |level: usize| {
            let weight = &self.samples.level(level).overall;
            if is_outage && (level > 0 || self.standing.evidence.level == 0) {
                let outage = self.unsteady_outage(tally);
                let is_ending =
                    outage.is_some_and(|it| it.may_be_recovering() && it.recovered_since.is_none());
                return (is_ending && level == self.standing.evidence.level).then_some(FAST_GAP);
            }
            // More probes would only run into the limit again.
            if self.samples.level(level).affected.was_limited && !self.is_urgent() {
                return None;
            }
            let is_undecided = weight.suspected_since().is_some_and(|since| {
                let is_young = now.saturating_sub(since) < MIN_FAST_PERIOD;
                is_young || weight.relapsed != 0 || !self.has_outage_evidence(level)
            });
            if is_undecided || (level == 0 && self.hangs_in_small_fleet(tally, now)) {
                Some(FAST_GAP)
            } else {
                let may_recur = weight.scattered_since().is_some() && weight.recovered != 0;
                may_recur.then_some(SLOW_GAP)
            }
        };
        let levels = (0..tally.levels.len()).filter(|level| self.policy.can_confirm(*level));
        // A probe with calls also tests the protocol.
        let gaps = levels.filter_map(|level| Some((gap(level)?, level)));
        gaps.min_by_key(|(gap, level)| (*gap, std::cmp::Reverse(*level)))
    }

    /// Returns whether a probe hangs, and a round of confirmations would bring too few results.
    fn hangs_in_small_fleet(&self, tally: &Tally, now: Ms) -> bool {
        let is_slow = |index: usize| self.ballots[index].is_slow(self.policy.ttl(), now);
        tally.eligible.count_ones() <= 2 && tally.eligible & self.set_of(is_slow) != 0
    }
}
