//! Measures how often an agent's results contradict the majority of the other agents.
//!
//! A result is compared only when the agent's next probe gives the same result, and only with the
//! probes that other agents ran in between. A target that goes down or recovers therefore causes no
//! disagreement. The figure is informational, because a poor network also causes disagreement.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use api_types::agents::Disagreement;
use model::Outcome;
use smallvec::SmallVec;
use verdict::Ms;
use window::Counted;

use super::{MonitorEntry, MonitorStates, RecordContext};

/// Minimum number of other agents that must have probed in between.
const MIN_OTHER_AGENTS: usize = 3;
/// Number of hours that the ratio covers.
const HOURS: u64 = 24;
const HOUR_MS: Ms = 3_600_000;

/// The numbers of compared results and of contradicted results.
pub(super) type Counts = (u64, u64);

/// For each agent, hourly counts as `(hour, compared results, contradicted results)`.
#[derive(Debug, Default)]
pub(super) struct Disagreements(BTreeMap<String, VecDeque<(u64, u64, u64)>>);

impl Disagreements {
    fn add(&mut self, agent: &str, at: Ms, is_contradicted: bool) {
        let hour = at / HOUR_MS;
        let hours = match self.0.get_mut(agent) {
            Some(hours) => hours,
            None => self.0.entry(agent.to_owned()).or_default(),
        };
        let is_new = hours.back().is_none_or(|(last, ..)| *last < hour);
        if is_new {
            hours.push_back((hour, 0, 0));
        }
        if let Some((_, compared, contradicted)) = hours.back_mut() {
            *compared += 1;
            *contradicted += u64::from(is_contradicted);
        }
        if is_new {
            // Expire old hours for all agents, so that removed agents are deleted too.
            for hours in self.0.values_mut() {
                hours.retain(|(of, ..)| of + HOURS > hour);
            }
            self.0.retain(|_, hours| !hours.is_empty());
        }
    }

    fn counts(&self, agent: &str, now: Ms) -> Counts {
        let hours = self.0.get(agent).into_iter().flatten();
        let recent = hours.filter(|(hour, ..)| hour + HOURS > now / HOUR_MS);
        recent.map(|hour| (hour.1, hour.2)).fold((0, 0), sum)
    }

    /// Returns the counts of every agent.
    pub(super) fn all(&self, now: Ms) -> BTreeMap<String, Counts> {
        let counts = |agent: &String| (agent.clone(), self.counts(agent, now));
        self.0.keys().map(counts).collect()
    }
}

const fn sum(left: Counts, right: Counts) -> Counts {
    (left.0 + right.0, left.1 + right.1)
}

#[expect(clippy::cast_precision_loss, reason = "the ratio is only displayed")]
fn ratio_of((compared, contradicted): Counts) -> Option<Disagreement> {
    (compared > 0).then(|| Disagreement {
        ratio: contradicted as f64 / compared as f64,
        compared,
    })
}

/// Returns whether most of `others` contradict `is_up`, or `None` if there are too few of them.
fn is_contradicted(is_up: bool, others: &[bool]) -> Option<bool> {
    let against = others.iter().filter(|other| **other != is_up).count();
    (others.len() >= MIN_OTHER_AGENTS).then(|| 2 * against > others.len())
}

impl Disagreements {
    /// Compares an agent's previous result with the other agents' if `outcome` repeats it.
    pub(super) fn track(
        &mut self,
        entry: &MonitorEntry,
        context: &RecordContext<'_>,
        outcome: &Outcome,
        at: Ms,
    ) {
        let agent = context.identity.agent.as_str();
        let last_probes = || {
            entry
                .regions
                .values()
                .flat_map(|region| region.probes.iter())
        };
        let counts_as_up = |outcome: &Outcome| Counted::of(outcome).is_up();
        let Some(before) = last_probes().find(|probe| *probe.agent == *agent) else {
            return;
        };
        let now = counts_as_up(outcome);
        let Some(is_up) = now.filter(|_| now == counts_as_up(&before.outcome)) else {
            return;
        };
        let between = |seen: Instant| before.observed < seen && seen <= context.observed;
        let others =
            last_probes().filter(|probe| between(probe.observed) && *probe.agent != *agent);
        let others = others.filter_map(|probe| counts_as_up(&probe.outcome));
        let others: SmallVec<bool, 32> = others.collect();
        if let Some(is_contradicted) = is_contradicted(is_up, &others) {
            self.add(agent, at, is_contradicted);
        }
    }
}

impl MonitorStates {
    /// Returns an agent's disagreement, or `None` if none of its recent results could be compared.
    pub(crate) fn disagreement(&self, agent: &str, now: Instant) -> Option<Disagreement> {
        let at = self.clock.ms(now);
        let state = self.lock();
        let others = state.cluster.iter().flat_map(|it| it.disagreements(agent));
        ratio_of(others.fold(state.disagreements.counts(agent, at), sum))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contradiction_needs_a_majority_of_at_least_three_others() {
        let table: [(bool, &[bool], Option<bool>); 6] = [
            (false, &[true, true], None),
            (false, &[true, true, true], Some(true)),
            (true, &[false, false, true], Some(true)),
            (false, &[true, true, false, false], Some(false)),
            (true, &[true, true, true], Some(false)),
            (false, &[false, true, true, true], Some(true)),
        ];
        for (is_up, others, expected) in table {
            assert_eq!(
                is_contradicted(is_up, others),
                expected,
                "{is_up} {others:?}"
            );
        }
    }

    #[test]
    fn ratio_covers_the_last_24_hours() {
        let mut all = Disagreements::default();
        assert_eq!(ratio_of(all.counts("a", 0)), None);
        for (hour, is_contradicted) in [(0, true), (1, true), (1, false), (2, false), (2, false)] {
            all.add("a", hour * HOUR_MS, is_contradicted);
        }
        let (ratio, compared) = (0.4, 5);
        assert_eq!(
            ratio_of(all.counts("a", 2 * HOUR_MS)),
            Some(Disagreement { ratio, compared })
        );
        let (ratio, compared) = (0.25, 4);
        assert_eq!(
            ratio_of(all.counts("a", 24 * HOUR_MS)),
            Some(Disagreement { ratio, compared })
        );
        assert_eq!(ratio_of(all.counts("a", 26 * HOUR_MS)), None);
        all.add("b", 30 * HOUR_MS, false);
        assert_eq!(all.0.len(), 1, "agents without recent results are deleted");
    }
}
