//! Applies a monitor's lockouts and its usual challenge to a rollup, for uptime.

use std::ops::Range;
use std::time::Duration;

use assessment::Grade;
use model::{Class, Failure, Outcome, Phase, Reason, Step};
use verdict::{AccessHistory, Ms};
use window::{Counted, MissedReason, Rollup, uptime};

use crate::credentials::lapses::Lapses;

/// What a monitor's probe success depends on, apart from its rollups.
#[derive(Debug)]
pub(crate) struct Grading {
    pub(crate) access: AccessHistory,
    /// `None` unless the coordinator obtains the monitor's tokens.
    pub(crate) lapses: Option<Lapses>,
    /// The interval and the timeout. `None` if the monitor has been deleted.
    pub(crate) timing: Option<(Duration, Duration)>,
}

impl Grading {
    /// Returns the regions' rollups of one period as they count towards probe success, in the same order.
    pub(crate) fn grade<'a>(
        &self,
        regions: impl Iterator<Item = &'a Rollup>,
        period: &Range<Ms>,
    ) -> Vec<Rollup> {
        let mut regions =
            Vec::from_iter(regions.map(|rollup| graded(rollup, period, &self.access)));
        if let Some(lapses) = &self.lapses {
            for region in &mut regions {
                lapses.excuse(region, period);
            }
        }
        if regions.iter().any(is_served) {
            regions.iter_mut().for_each(excuse_block);
        }
        regions
    }

    /// Returns the share of successes in a sum of graded rollups.
    pub(crate) fn success(&self, graded: &Rollup) -> Option<f64> {
        match self.timing {
            Some((interval, timeout)) => uptime(graded, interval, timeout),
            None => graded.uptime(),
        }
    }
}

/// Returns the rollup of `period` with each good result as a success and each bad one as a failure.
/// Other results keep their category, so that a target gains no uptime by refusing probes.
///
/// A rollup has no times. Lockouts therefore get a share of its results that equals their share of
/// the period, starting with the unsuccessful ones.
pub(crate) fn graded(rollup: &Rollup, period: &Range<Ms>, history: &AccessHistory) -> Rollup {
    let locked_ms: Ms = within(&history.lockouts, period)
        .map(|it| it.end - it.start)
        .sum();
    let locked_at = within(&history.lockouts, period).map(|it| it.start).next();
    let challenges = within(&history.challenges, period).map(|it| it.start);
    let usual_at = challenges
        .chain([period.start, period.end])
        .find(|at| !history.is_locked_out(*at));
    let witnessed = rollup.results.iter().filter(|it| outcome(*it.0).is_some());
    let total: u64 = witnessed.map(|(_, count)| count).sum();
    let length = period.end.saturating_sub(period.start).max(1);
    let mut left = (total * locked_ms + length / 2) / length;
    let mut graded = Rollup {
        duration: rollup.duration.clone(),
        ..Rollup::default()
    };
    // Successes come first in the order of categories.
    for (&category, &count) in rollup.results.iter().rev() {
        let Some(outcome) = outcome(category) else {
            graded.results.insert(category, count);
            continue;
        };
        let locked = left.min(count);
        left -= locked;
        let parts = [(locked_at, locked), (usual_at, count - locked)];
        for (at, count) in parts.into_iter().filter(|(_, count)| *count > 0) {
            let category = match at.map(|at| Grade::of(&outcome, true, Some(history), at)) {
                Some(Grade::Good) => Counted::Ok,
                Some(Grade::Bad) => Counted::Failed(Reason::Client4xx),
                Some(Grade::NoEvidence) | None => category,
            };
            *graded.results.entry(category).or_default() += count;
        }
    }
    graded
}

/// Returns whether a region's graded rollup has successes and no refusals.
pub(crate) fn is_served(graded: &Rollup) -> bool {
    graded.results.contains_key(&Counted::Ok) && !graded.results.keys().any(|it| is_refusal(*it))
}

/// Removes the refusals of a region that had no success. Call this if another region [`is_served`]
/// in the same period, because the server then singles this one out.
pub(crate) fn excuse_block(graded: &mut Rollup) {
    if !graded.results.contains_key(&Counted::Ok) {
        let held = Counted::Missed(MissedReason::Held);
        graded
            .results
            .retain(|it, _| !is_refusal(*it) && *it != held);
    }
}

fn is_refusal(category: Counted) -> bool {
    matches!(category, Counted::Failed(reason) if reason.class() == Class::Refused)
}

/// Returns the parts of `ranges` that are in `period`.
fn within(ranges: &[Range<Ms>], period: &Range<Ms>) -> impl Iterator<Item = Range<Ms>> {
    let parts = ranges
        .iter()
        .map(|it| it.start.max(period.start)..it.end.min(period.end));
    parts.filter(|it| !it.is_empty())
}

/// Returns an outcome of a category, or `None` if no probe ran or the agent failed its self-test.
fn outcome(category: Counted) -> Option<Outcome> {
    let reason = match category {
        Counted::Ok | Counted::Degraded => return Some(Outcome::Ok),
        Counted::Failed(reason) => reason,
        Counted::Inconclusive(reason) if reason.class() == Class::Ours => reason,
        // The target asked for this pause.
        Counted::Missed(MissedReason::Held) => Reason::RateLimited,
        Counted::Inconclusive(_) | Counted::Missed(_) => return None,
    };
    Some(Outcome::of_failure(Failure {
        step: Step::Initialize,
        phase: Phase::Wait,
        reason,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_refusals_of_a_region_without_successes_are_excused() {
        let [refused, error] = [Reason::Forbidden, Reason::Server5xx].map(Counted::Failed);
        for (other, left) in [(Counted::Ok, 2), (error, 1)] {
            let mut rollup = Rollup {
                results: [(refused, 9), (other, 1)].into(),
                ..Rollup::default()
            };
            assert!(!is_served(&rollup));
            excuse_block(&mut rollup);
            assert_eq!(rollup.results.len(), left);
        }
    }

    #[test]
    fn lockout_is_bad_and_the_usual_challenge_is_good() {
        let [challenge, error] = [Reason::AuthRequired, Reason::Server5xx].map(Counted::Failed);
        let (ok, offline) = (Counted::Ok, Counted::Inconclusive(Reason::TcpTimeout));
        for (results, lockout, challenged, expected) in [
            ([(challenge, 9), (error, 1)], None, Some(50..100), Some(0.9)),
            ([(challenge, 9), (offline, 1)], None, None, None),
            (
                [(challenge, 9), (offline, 1)],
                Some(0..Ms::MAX),
                None,
                Some(0.0),
            ),
            ([(ok, 8), (challenge, 2)], Some(0..20), None, Some(0.8)),
            ([(ok, 8), (challenge, 2)], None, None, Some(0.8)),
            // The last token still works while its issuer is down.
            ([(ok, 10), (offline, 5)], Some(70..200), None, Some(0.7)),
            ([(ok, 10), (offline, 5)], Some(100..200), None, Some(1.0)),
        ] {
            let history = AccessHistory {
                lockouts: Vec::from_iter(lockout),
                challenges: Vec::from_iter(challenged),
                ..AccessHistory::default()
            };
            let rollup = Rollup {
                results: results.into(),
                ..Rollup::default()
            };
            let found = graded(&rollup, &(0..100), &history).uptime();
            assert_eq!(found, expected, "{results:?} {history:?}");
        }
    }
}
