//! What the agents have reported: votes, samples, latencies, edges and server versions.

/// Serialises the fields of a struct without their names, because there can be ten million of it.
/// The order is part of the stored form of [`Baselines`](crate::Baselines).
macro_rules! stored_as_tuple {
    ($name:ident { $($field:ident),+ } $(without $($skipped:ident),+)?) => {
        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                ($(&self.$field),+).serialize(to)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                let ($($field),+) = serde::Deserialize::deserialize(from)?;
                Ok(Self { $($field,)+ $($($skipped: Default::default()),+)? })
            }
        }
    };
}

mod absent;
mod addresses;
mod ballot;
mod classify;
mod dns;
mod edge;
mod latency;
mod path;
mod rollout;
mod samples;
mod sequential;
mod vote;

use crate::agent_set::AgentSet;
use crate::excuse::{Examination, Excuse, HostFacts};
use crate::labels::VerdictCause;
use crate::{Ms, Policy, ProbeResult};
use absent::AbsentAgents;
pub(crate) use addresses::{AddressResults, Addresses, report_period};
pub(crate) use ballot::{Ballot, Ballots, Observations, Pending};
pub(crate) use classify::classify;
pub use classify::fails_noticed_check;
pub(crate) use dns::DnsAnswers;
pub(crate) use edge::{Edges, is_lookup_failure};
pub(crate) use latency::{
    Decisive, Ending, Latency, LatencyDetails, Measurement, Parts, StoredLatency,
};
pub use path::Timing;
pub(crate) use path::{AddressHistory, Gauge, MIN_DURATION, MIN_LOSS_WINDOW, Measure, Path, Trend};
pub use rollout::MAX_ROLLOUT_DURATION;
pub(crate) use rollout::{ServerVersion, ServerVersions};
pub(crate) use samples::{Sample, Samples};
pub(crate) use sequential::Weight;
pub(crate) use vote::{Checks, Observation, Vote};

/// Samples are dropped when no probe has failed for this long.
pub(crate) const FAILURE_MEMORY: Ms = 300_000;
/// For a call that only scheduled probes make, they are kept for at least this many of those.
const SLOTS_OF_MEMORY: Ms = 10;

/// How long a failure waits for its self-test before the agent abstains.
pub(crate) const SELF_TEST_TIMEOUT: Ms = 3000;
/// Maximum number of self-tests stored per agent while their failures have not arrived.
const MAX_EARLY_SELF_TESTS: usize = 4;

/// Everything that is remembered of a monitor's probe results.
#[derive(Debug, Default)]
pub(crate) struct Results {
    pub(crate) ballots: Ballots,
    pub(crate) absent: AbsentAgents,
    pub(crate) samples: Samples,
    pub(crate) edges: Edges,
    pub(crate) server_versions: ServerVersions,
    /// By agent index. It is empty until a timing arrives.
    pub(crate) paths: Vec<Path>,
    /// The addresses of those paths, in the same order.
    pub(crate) addresses: Vec<AddressHistory>,
    pub(crate) by_address: Addresses,
    pub(crate) dns: DnsAnswers,
    /// How long the latest probe that timed out took.
    pub(crate) hang_time: Ms,
}

impl Results {
    /// Returns an agent's path and its addresses.
    pub(crate) fn path_mut(&mut self, index: usize) -> (&mut Path, &mut AddressHistory) {
        if self.paths.is_empty() {
            self.paths = vec![Path::default(); self.ballots.len()];
            self.addresses = vec![AddressHistory::default(); self.ballots.len()];
        }
        (&mut self.paths[index], &mut self.addresses[index])
    }

    /// Adds an observation to the samples. Call this before it becomes a vote.
    pub(crate) fn record_sample(
        &mut self,
        index: usize,
        level: usize,
        observation: Observation,
        began: Ms,
        status: u16,
    ) {
        if self.samples.is_empty() && !observation.is_fail() {
            return;
        }
        let vote = &self.ballots.votes(index)[level];
        let was_failing = vote.observation.is_fail() && vote.is_persistent();
        let sample = Sample {
            began,
            agent: u8::try_from(index).unwrap_or(0),
            observation,
            status,
            is_new_failure: observation.is_fail() && !was_failing,
        };
        self.samples.record(level, sample, self.ballots.len());
    }

    /// Runs the sequential tests, and forgets old failures. Those that recur last `steady_memory`.
    pub(crate) fn weigh(
        &mut self,
        policy: &Policy,
        [voters, excused]: [AgentSet; 2],
        steady_memory: Ms,
        is_outage: bool,
        now: Ms,
    ) {
        let is_over = |level, weight: &Weight, failed_at| {
            let can_confirm = policy.can_confirm(level);
            let slots = if can_confirm { 1 } else { SLOTS_OF_MEMORY };
            let memory = FAILURE_MEMORY.max(slots * policy.ttl());
            let memory = memory.max(if weight.recurs { steady_memory } else { 0 });
            (weight.is_settled() && !is_outage) || now.saturating_sub(failed_at) > memory
        };
        self.samples.weigh(voters, excused, is_over);
    }

    /// Holds a failure or refusal until its self-test arrives.
    pub(crate) fn hold(
        &mut self,
        index: usize,
        observations: Observations,
        seen: &ProbeResult,
        host: HostFacts,
        now: Ms,
    ) {
        let ballot = &mut self.ballots[index];
        ballot.is_failing = observations
            .iter()
            .flatten()
            .any(|observation| observation.is_fail());
        let unsettled = ballot.unsettled_or_default();
        unsettled.began = Some(seen.began);
        unsettled.pending = Some(Pending {
            seq: seen.seq,
            observations,
            time: (seen.began, now),
            host,
            is_confirmation_handled: false,
            retry_after: seen.retry_after,
            until: now + SELF_TEST_TIMEOUT,
        });
    }

    /// Records a self-test. Returns the failure that was waiting for it, with its excuse.
    pub(crate) fn attest(
        &mut self,
        index: usize,
        seq: u64,
        test: Examination,
        now: Ms,
    ) -> Option<(Pending, Option<Excuse>)> {
        let unsettled = self.ballots[index].unsettled_or_default();
        let pending = unsettled.pending.take_if(|pending| pending.seq == seq);
        if pending.is_none() {
            unsettled.early.push((seq, test, now));
            if unsettled.early.len() > MAX_EARLY_SELF_TESTS {
                unsettled.early.remove(0);
            }
        }

        let host = pending
            .as_ref()
            .map(|pending| pending.host)
            .unwrap_or_default();
        let excuse = |observation: &Observation| test.excuse(observation.error()?.1, &host);
        // Failures that earlier self-tests have confirmed remain evidence.
        let votes = self.ballots.votes(index).iter();
        let confirmed = votes.filter_map(Vote::last_fail).max();
        if test.fault().is_some() {
            self.samples.retain(|sample| {
                usize::from(sample.agent) != index
                    || Some(sample.began) <= confirmed
                    || excuse(&sample.observation).is_none()
            });
        }

        let pending = pending?;
        let excuse = pending.observations.iter().flatten().find_map(excuse);
        Some((pending, excuse))
    }

    /// Withdraws an agent's votes until its next usable result.
    pub(crate) fn abstain(&mut self, index: usize) {
        self.ballots[index].is_abstaining = true;
        let votes = self.ballots.votes_mut(index).iter_mut();
        votes.for_each(Vote::clear_connected_failures);
    }

    /// Discards the absent agents' usual latency if another has become usual.
    pub(crate) fn handle_slowdown_ending(&mut self, ending: Ending) {
        if matches!(ending, Ending::Accepted { .. }) {
            self.absent.clear();
        }
    }

    /// Adapts to a new panel. `before` holds each agent's previous index.
    pub(crate) fn reindex(&mut self, before: &[Option<usize>], levels: usize) {
        self.ballots.reindex(before, levels);
        self.edges.reindex(before);
        self.by_address.reindex(before);
        if !self.paths.is_empty() {
            let old = |previous: &Option<usize>| {
                previous.map(|index| self.paths[index]).unwrap_or_default()
            };
            self.paths = before.iter().map(old).collect();
            let old = |previous: &Option<usize>| {
                previous
                    .map(|index| self.addresses[index].clone())
                    .unwrap_or_default()
            };
            self.addresses = before.iter().map(old).collect();
        }
        self.samples.retain(|sample| {
            let index = (0..)
                .zip(before)
                .find(|(_, previous)| **previous == Some(sample.agent.into()));
            index.inspect(|(new, _)| sample.agent = *new).is_some()
        });
    }

    /// Discards what describes the monitor before an edit. An edit is not a recovery, so the evidence for
    /// `cause` stays until results outweigh it.
    pub(crate) fn reset(&mut self, levels: usize, cause: Option<VerdictCause>) {
        let mut ballots = Ballots::new(self.ballots.len(), levels);
        for (new, old) in ballots.iter_mut().zip(self.ballots.iter_mut()) {
            new.latency = std::mem::take(&mut old.latency);
        }
        if cause != Some(VerdictCause::MixedRollout) {
            self.server_versions = ServerVersions::default();
        }
        (self.ballots, self.edges) = (ballots, Edges::default());
    }
}
