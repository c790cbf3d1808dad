//! Divides time into moments, in each of which every agent's latest probe is the same.

use std::collections::BTreeMap;
use std::ops::Range;

use verdict::Ms;

use super::{Probe, Sighting};

/// An agent's latest probe.
#[derive(Debug, Clone, Copy)]
pub(super) struct Vote<'a> {
    pub(super) probe: Probe<'a>,
    /// The number of slots in the agent's run of failures that includes the probe. 0 for a success.
    pub(super) run: u64,
    /// Whether the probe is the last failure of that run, and successes show both its ends.
    pub(super) ends_whole_run: bool,
    until: Ms,
}

/// A period in which at least one agent has a vote, and none changes.
#[derive(Debug)]
pub(super) struct Moment<'a> {
    pub(super) period: Range<Ms>,
    pub(super) votes: Vec<Vote<'a>>,
}

impl Moment<'_> {
    pub(super) fn interval(&self) -> Ms {
        self.votes
            .iter()
            .map(|vote| vote.probe.interval)
            .max()
            .unwrap_or(0)
    }
}

/// Returns the moments, oldest first.
pub(super) fn of<'a>(probes: &[Probe<'a>]) -> Vec<Moment<'a>> {
    let mut by_agent = BTreeMap::<&str, Vec<Probe<'a>>>::new();
    for probe in probes {
        by_agent.entry(probe.agent).or_default().push(*probe);
    }
    let mut votes = Vec::from_iter(by_agent.into_values().flat_map(votes_of_agent));
    votes.sort_by_key(|vote| vote.probe.at);
    let mut edges = Vec::from_iter(votes.iter().flat_map(|vote| [vote.probe.at, vote.until]));
    edges.sort_unstable();
    edges.dedup();

    let mut remaining = votes.into_iter().peekable();
    let (mut present, mut moments) = (Vec::<Vote<'a>>::new(), Vec::new());
    for &[start, end] in edges.array_windows() {
        present.extend(std::iter::from_fn(|| {
            remaining.next_if(|vote| vote.probe.at <= start)
        }));
        present.retain(|vote| vote.until > start);
        if !present.is_empty() {
            moments.push(Moment {
                period: start..end,
                votes: present.clone(),
            });
        }
    }
    moments
}

/// Returns the number of slots that began while a probe ran, including its own.
fn slots(probe: &Probe<'_>) -> u64 {
    1 + probe.duration / probe.interval.max(1)
}

fn votes_of_agent(mut probes: Vec<Probe<'_>>) -> Vec<Vote<'_>> {
    probes.sort_by_key(|probe| probe.at);
    let following = probes.iter().skip(1).map(Some).chain([None]);
    let votes = probes.iter().zip(following).map(|(probe, next)| {
        let due = probe.at + slots(probe) * probe.interval;
        let next = next.filter(|next| {
            // One slot can be missed, or move with a new interval. Only equal results tell its state.
            let is_equal = next.sighting.is_failure() == probe.sighting.is_failure();
            next.at <= due + probe.interval / 4 + Ms::from(is_equal) * probe.interval
        });
        let until = next.map_or(due, |next| next.at);
        Vote {
            probe: *probe,
            run: 0,
            ends_whole_run: false,
            until,
        }
    });
    let mut votes = Vec::from_iter(votes.filter(|vote| vote.probe.sighting != Sighting::Nothing));

    let is_same_run = |first: &Vote<'_>, second: &Vote<'_>| {
        first.probe.sighting.is_failure()
            && second.probe.sighting.is_failure()
            && first.until == second.probe.at
    };
    for run in votes.chunk_by_mut(is_same_run) {
        let failures = run.iter().filter(|vote| vote.probe.sighting.is_failure());
        let length = failures.map(|vote| slots(&vote.probe)).sum();
        run.iter_mut().for_each(|vote| vote.run = length);
    }
    let mut follows_success = false;
    for next in 1..votes.len() {
        let (vote, following) = (votes[next - 1], votes[next]);
        follows_success |= vote.run == 0;
        votes[next - 1].ends_whole_run = vote.run > 0 && follows_success && following.run == 0;
    }
    votes
}
