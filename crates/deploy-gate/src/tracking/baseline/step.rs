//! Finds a change at the end of a period, which may be the next release: a step in latency or errors, or
//! a new tool list.

use std::collections::BTreeMap;
use std::time::Duration;

use super::samples::{ListSighting, MAX_MARKER_DELAY, Sample};
use crate::Ms;
use crate::agent::default_slow_limit;
use crate::tracking::queue::QueuedResult;

/// The bad probes in a row that each agent must have.
const MIN_RUN: usize = 3;
/// An agent's usual latency comes from the first quarter of its probes, and from at least this many.
pub(super) const MIN_REFERENCE: usize = 5;
/// A step reaches back over this many good probes for each bad one, because a rollout is gradual.
const GOOD_PER_BAD: i64 = 4;

/// Returns the index of the first probe of a step that lasts until `end`. `probes` are sorted by time.
pub(super) fn find(probes: &[Sample], end: Ms) -> Option<usize> {
    let limits = slow_limits(probes);
    let is_bad = |probe: &Sample| match probe.result {
        QueuedResult::Ok(took) => Some(limits.get(&*probe.agent).is_some_and(|it| took > *it)),
        QueuedResult::ServerError | QueuedResult::NetworkError => Some(true),
        QueuedResult::Uncounted => None,
    };

    // The step is the end of the period that has the highest score.
    let (mut score, mut best) = (0, (0, probes.len()));
    for (index, probe) in probes.iter().enumerate().rev() {
        score += is_bad(probe).map_or(0, |is_bad| if is_bad { GOOD_PER_BAD } else { -1 });
        if score > best.0 {
            best = (score, index);
        }
    }
    let start = best.1;
    let began = probes.get(start)?.started;

    let mut results = BTreeMap::<&str, Vec<bool>>::new();
    for probe in &probes[start..] {
        let own = results.entry(&probe.agent);
        if let Some(is_bad) = is_bad(probe) {
            own.or_default().push(is_bad);
        }
    }
    let has_run = |own: &Vec<bool>| own.windows(MIN_RUN).any(|run| run == [true; MIN_RUN]);
    let latest = results.values().flat_map(|own| own.iter().rev().take(2));
    let lasts = 2 * latest.clone().filter(|is_bad| **is_bad).count() > latest.count();
    let is_step = start > 0 && results.values().all(has_run) && lasts;
    (is_step && began + MAX_MARKER_DELAY >= end).then_some(start)
}

/// Returns when a tool list first appeared that replaced another after `start`, shortly before `end`,
/// and that an agent still saw then. `lists` are sorted by time.
pub(super) fn find_new_list(lists: &[ListSighting], start: Ms, end: Ms) -> Option<Ms> {
    let lists = &lists[..lists.partition_point(|it| it.at < end)];
    let latest = BTreeMap::from_iter(lists.iter().map(|it| (&it.agent, &it.fingerprint)));
    let first_sightings = latest.values().filter_map(|fingerprint| {
        let first = lists
            .iter()
            .position(|it| it.fingerprint == **fingerprint)?;
        (first > 0).then_some(lists[first].at)
    });
    let recent = first_sightings.filter(|at| *at > start && at + MAX_MARKER_DELAY >= end);
    recent.min()
}

/// Returns, for each agent, the duration above which a probe differs from its earliest ones.
fn slow_limits(probes: &[Sample]) -> BTreeMap<&str, Duration> {
    let mut durations = BTreeMap::<&str, Vec<Duration>>::new();
    for probe in probes {
        let own = durations.entry(&probe.agent).or_default();
        own.extend(probe.duration());
    }

    let limit = |mut own: Vec<Duration>| {
        own.truncate((own.len() / 4).max(MIN_REFERENCE));
        own.sort_unstable();
        // The upper quartile, because a p95 needs more probes.
        let usual = own.get(own.len().checked_sub(1)? * 3 / 4)?;
        Some(default_slow_limit(*usual))
    };
    let limits = durations.into_iter();
    limits
        .filter_map(|(agent, own)| Some((agent, limit(own)?)))
        .collect()
}
