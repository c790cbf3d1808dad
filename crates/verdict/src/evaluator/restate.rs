//! Keeps the announced error of a lasting fault current.

use model::Reason;
use model::verdict::Verdict;

use super::Evaluator;
use super::classify::is_refusal;
use super::decide::Finding;
use super::tally::Tally;
use crate::Ms;

/// Errors that alternate must not fill the history. After a burst of transitions that change only
/// the error, one is allowed in each period. The status has the latest error meanwhile.
const BURST: Ms = 5;
const PERIOD: Ms = 300_000;

impl Evaluator {
    /// Returns whether an unchanged verdict needs a transition, because its error has stopped.
    pub(super) fn has_new_error(&mut self, finding: &Finding, tally: &Tally, now: Ms) -> bool {
        if !matches!(
            finding.verdict,
            Verdict::Outage | Verdict::Regional | Verdict::Partial
        ) || self.restated_until > now + (BURST - 1) * PERIOD
            || is_refusal(finding.reason.as_deref())
        {
            return false;
        }
        let announced = || {
            self.standing
                .evidence
                .failing
                .iter()
                .filter_map(|it| it.reason)
        };
        let old = announced().min_by_key(|it| {
            (
                std::cmp::Reverse(announced().filter(|other| other == it).count()),
                *it,
            )
        });
        let errors = |set| {
            let votes = self
                .panel
                .members(set)
                .map(|(index, _)| self.ballots.votes(index));
            // As in the evidence, a failure to reach the server stands for that of a tool.
            votes.filter_map(|it| {
                Some(
                    it[0]
                        .observation
                        .error()
                        .or(it[finding.level].observation.error())?
                        .1,
                )
            })
        };
        // The last agents to recover may have had another error all along.
        let is_news = |new| tally.levels[finding.level].ok == 0 || !announced().any(|it| it == new);
        let is_new = old.is_some_and(|old| errors(tally.eligible).all(|it| it != old))
            && errors(finding.failing).any(is_news);
        if is_new {
            self.restated_until = self.restated_until.max(now) + PERIOD;
        }
        is_new
    }

    /// Puts the latest HTTP status of the verdict's error into its explanation.
    pub(super) fn with_status(&self, why: &str) -> String {
        let reason = self
            .standing
            .reason
            .as_deref()
            .and_then(|it| it.parse::<Reason>().ok());
        let samples = self.samples.level(self.standing.evidence.level).of(!0);
        let latest = samples
            .rev()
            .find(|it| reason.is_some() && it.observation.error().map(|it| it.1) == reason);
        model::internal::with_status(why, latest.map(|it| it.status))
    }
}
