//! Decides the state of each moment from its votes.

use std::collections::BTreeSet;
use std::ops::Range;

use verdict::Ms;

use super::moments::{Moment, Vote};
use super::{Quorum, Sighting};
use crate::Service;

/// An agent keeps failing after this many slots, if all others fail too.
const RUN_FOR_OUTAGE: u64 = 2;
/// The same if another agent is served. One path loses two probes in a row too easily.
const RUN_FOR_PARTIAL: u64 = 3;
/// The same, at most, among scattered failures, which form shorter runs by chance.
const RUN_AMONG_ERRORS: u64 = 7;
/// Failures are scattered if one of this many probes is a stray, within this many intervals either way.
const PROBES_PER_STRAY: usize = 14;
const ERROR_WINDOW_INTERVALS: u64 = 10;
/// Failures that are at most this many intervals apart belong together.
const NEARBY_INTERVALS: u64 = 6;
/// This many scattered failures that belong together are a degradation, and not rare errors.
const MIN_SCATTERED: usize = 4;

/// Returns the state of each moment, or `None` if its votes prove none.
pub(super) fn of(moments: &[Moment<'_>], quorum: Quorum) -> Vec<Option<Service>> {
    let probes = starts(moments, |_, _| true);
    let strays = starts(moments, is_stray);
    let states = moments.iter().map(|moment| {
        let reach = ERROR_WINDOW_INTERVALS * moment.interval();
        let window = moment.period.start.saturating_sub(reach)..moment.period.end + reach;
        let count = |starts: &[Ms]| {
            starts.partition_point(|at| *at < window.end)
                - starts.partition_point(|at| *at < window.start)
        };
        let strays = count(&strays);
        let is_among_errors = strays >= (count(&probes) / PROBES_PER_STRAY).max(2);
        state(moment, quorum, is_among_errors.then_some(strays))
    });
    let mut states = Vec::from_iter(states);
    for outage in outages(moments, &states) {
        settle_outage(moments, &mut states, outage, quorum.span);
    }
    mark_degradations(moments, &mut states);
    states
}

/// Returns when each selected probe started.
fn starts(moments: &[Moment<'_>], is_selected: fn(&Moment<'_>, &Vote<'_>) -> bool) -> Vec<Ms> {
    let mut starts = Vec::new();
    for moment in moments {
        let new = moment
            .votes
            .iter()
            .filter(|vote| vote.probe.at == moment.period.start);
        starts.extend(
            new.filter(|vote| is_selected(moment, vote))
                .map(|vote| vote.probe.at),
        );
    }
    starts
}

/// Returns whether a probe ends a run of failures that is too short for any outage, full or partial.
fn is_stray(moment: &Moment<'_>, vote: &Vote<'_>) -> bool {
    let is_other_served = moment.votes.iter().any(|other| other.run == 0);
    let shortest = if is_other_served {
        RUN_FOR_PARTIAL
    } else {
        RUN_FOR_OUTAGE
    };
    vote.ends_whole_run && vote.run < shortest
}

/// `strays` is their number around the moment, if it lies among scattered failures.
fn state(moment: &Moment<'_>, quorum: Quorum, strays: Option<usize>) -> Option<Service> {
    let votes = &moment.votes;
    // A short outage leaves one stray for each agent, and must not hide the next outage.
    let outage_run = strays.map_or(0, |strays| (2 * strays).div_ceil(votes.len())) as u64;
    let outage_run = outage_run.clamp(RUN_FOR_OUTAGE, RUN_AMONG_ERRORS);
    let partial_run = strays.map_or(RUN_FOR_PARTIAL, |_| RUN_AMONG_ERRORS);

    if votes.iter().all(|vote| vote.run >= outage_run) {
        let regions = BTreeSet::from_iter(votes.iter().map(|vote| vote.probe.region));
        let providers = BTreeSet::from_iter(votes.iter().map(|vote| vote.probe.provider));
        // An agent that had lost its own network uploads the same backlog, unless it has canaries.
        let is_attested = votes
            .iter()
            .any(|vote| vote.probe.sighting != Sighting::Failure);
        let is_proven =
            regions.len().min(providers.len()) >= quorum.agents || is_attested && !quorum.is_strict;
        is_proven.then_some(Service::Down)
    } else if votes.iter().any(|vote| vote.run >= partial_run) {
        Some(Service::Partial)
    } else {
        Some(Service::Up)
    }
}

/// Returns the positions of each run of adjoining moments that are down.
fn outages(moments: &[Moment<'_>], states: &[Option<Service>]) -> Vec<Range<usize>> {
    let mut outages = Vec::<Range<usize>>::new();
    for index in (0..moments.len()).filter(|index| states[*index] == Some(Service::Down)) {
        match outages.last_mut() {
            Some(last)
                if last.end == index
                    && moments[index - 1].period.end == moments[index].period.start =>
            {
                last.end += 1;
            }
            Some(_) | None => outages.push(index..index + 1),
        }
    }
    outages
}

/// Makes an outage last from its first failed probe to the first success, as one with a verdict does. The
/// agents' slots differ, so otherwise a partial outage would seem to precede and follow it.
fn settle_outage(
    moments: &[Moment<'_>],
    states: &mut [Option<Service>],
    outage: Range<usize>,
    span: Ms,
) {
    let (first, last) = (&moments[outage.start], &moments[outage.end - 1]);
    let (start, end) = (first.period.start, last.period.end);

    let earlier = moments[..outage.start].iter().rev();
    let lead_in = earlier.take_while(|moment| {
        let is_new_failure = |vote: &Vote<'_>| {
            vote.run >= RUN_FOR_OUTAGE && vote.probe.at + vote.probe.interval > start
        };
        moment.period.start + first.interval() > start && moment.votes.iter().any(is_new_failure)
    });
    let mut from = outage.start - lead_in.count();
    // Failures that began earlier are a partial outage of their own, which the outage does not reach into.
    if from
        .checked_sub(1)
        .is_some_and(|before| states[before] == Some(Service::Partial))
    {
        from = outage.start;
    }
    let is_long = moments[from].period.start + span <= end;
    states[from..outage.end].fill(Some(if is_long { Service::Down } else { Service::Up }));

    for (moment, state) in moments.iter().zip(states).skip(outage.end) {
        let mut failures = moment.votes.iter().filter(|vote| vote.run > 0).peekable();
        if failures.peek().is_none() || failures.any(|vote| vote.probe.at >= end) {
            break;
        }
        *state = Some(Service::Up);
    }
}

/// Marks the time from the first to the last of many scattered failures.
fn mark_degradations(moments: &[Moment<'_>], states: &mut [Option<Service>]) {
    let is_up = |index: &usize| states[*index] == Some(Service::Up);
    let has_new_failure = |index: &usize| {
        let moment = &moments[*index];
        moment
            .votes
            .iter()
            .any(|vote| vote.run > 0 && vote.probe.at == moment.period.start)
    };
    let scattered = Vec::from_iter((0..moments.len()).filter(is_up).filter(has_new_failure));

    let is_near = |first: &usize, second: &usize| {
        let (first, second) = (&moments[*first], &moments[*second]);
        second.period.start <= first.period.start + NEARBY_INTERVALS * first.interval()
    };
    for group in scattered
        .chunk_by(is_near)
        .filter(|group| group.len() >= MIN_SCATTERED)
    {
        let last = &moments[group[group.len() - 1]];
        let end = last.period.start + last.interval();
        let later = moments.iter().zip(states.iter_mut()).skip(group[0]);
        for (_, state) in later.take_while(|(moment, _)| moment.period.start < end) {
            if *state == Some(Service::Up) {
                *state = Some(Service::Degraded);
            }
        }
    }
}
