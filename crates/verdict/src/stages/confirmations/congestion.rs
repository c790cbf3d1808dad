//! Spaces out the confirmations of a target that answers slowly.
//!
//! A slow probe occupies the server. If the server handles one request at a time, overlapping
//! confirmations turn one slow tool into an outage. A prompt result lifts these limits.

use model::verdict::Verdict;
use model::{Class, Reason};

use crate::stages::evidence::{Observation, Observations};
use crate::stages::view::View;
use crate::types::PROTOCOL;
use crate::{Ms, ProbeResult};

/// A probe is slow if it takes this much longer than its agent's last success, which allows for a
/// long network path.
const SLOW_EXCESS: Ms = 1000;
/// A probe that takes this long is slow, even if that is usual.
const ALWAYS_SLOW: Ms = 3000;
/// After a slow probe, tool calls wait for this multiple of its duration.
const REST_FACTOR: Ms = 2;
/// Limits each wait before a verdict, because the page waits too.
const MAX_REST: Ms = 6000;
/// Confirmations without calls that may follow a slow failure at full pace. With the probes that
/// already hang, they supply the 8 failures that an outage needs.
const BURST: u8 = 6;
/// How many of them may overlap afterwards.
const OVERLAP: Ms = 3;
/// The wait after a slow failure that only repeats the verdict. A scheduled probe comes first,
/// unless the interval is long.
const OUTAGE_REST: Ms = 60_000;

/// How far a confirmation goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Depth {
    Listing,
    Calls,
}

/// How the target has answered its latest probes.
#[derive(Debug, Default)]
pub(crate) struct Congestion {
    /// Start of the latest probe that has a result.
    latest_began: Ms,
    /// `None` while the target answers promptly. It is boxed to keep healthy monitors small.
    slow: Option<Box<SlowProbe>>,
}

/// The latest slow probe.
#[derive(Debug, Default)]
struct SlowProbe {
    took: Ms,
    failed_level: Option<usize>,
    /// When it ended, or when the calls that were requested since are expected to end.
    busy_until: Ms,
    /// Confirmations since probes began to fail on this level.
    requests: u8,
}

impl Congestion {
    /// Records the result of the agent at `index`. Call this before the result becomes a vote.
    pub(crate) fn record(
        &mut self,
        view: &View,
        index: usize,
        seen: &ProbeResult,
        found: &Observations,
    ) {
        let failed_level = found
            .iter()
            .position(|level| level.is_some_and(Observation::is_fail));
        let has_skipped_calls = seen.confirms == Some(false) && !view.policy.calls.is_empty();
        if has_skipped_calls && failed_level.is_none() {
            // The server answers, but its tools may be as slow as before.
            if let Some(slow) = &mut self.slow {
                slow.failed_level.take_if(|level| *level == PROTOCOL);
            }
            return;
        }

        // An agent that still cannot connect knows nothing about a slow tool.
        let is_cut_off = seen.outcome.reason().map(Reason::class) == Some(Class::Network)
            && view.ballots.protocol_vote(index).observation.is_fail();
        let is_frozen = self
            .slow
            .as_ref()
            .is_some_and(|slow| slow.failed_level == Some(PROTOCOL));
        let is_prompt = !is_slow(seen, view.ballots[index].took());
        if is_cut_off && is_prompt && !is_frozen {
            return;
        }

        // Timeouts from before a recovery arrive after its first successes.
        if seen.began < self.latest_began {
            return;
        }
        self.latest_began = seen.began;
        if is_prompt {
            self.slow = None;
            return;
        }

        let slow = self.slow.get_or_insert_default();
        if slow.failed_level != failed_level {
            slow.requests = 0;
        }
        slow.took = seen.took;
        slow.failed_level = failed_level;
        slow.busy_until = slow.busy_until.max(view.now.min(seen.began + seen.took));
    }

    /// Returns when a confirmation may start, and how far it may go.
    pub(super) fn admit(&self, view: &View, wanted: Depth, last_request: Ms) -> (Ms, Depth) {
        let Some(slow) = &self.slow else {
            return (0, wanted);
        };
        if slow
            .failed_level
            .is_some_and(|level| is_steady_outage(view, level))
        {
            return (slow.busy_until.max(last_request) + OUTAGE_REST, wanted);
        }

        // A server that stops answering must not page at the pace of its tools. Once it is down,
        // only calls can show the recovery.
        let is_unresponsive = slow.failed_level == Some(PROTOCOL);
        let is_down = view
            .unrecovered
            .is_some_and(|outage| outage.level == PROTOCOL);
        let depth = if is_unresponsive && !is_down {
            Depth::Listing
        } else {
            wanted
        };

        let at = match depth {
            Depth::Calls => slow.busy_until + (REST_FACTOR * slow.took).min(MAX_REST),
            Depth::Listing if is_unresponsive && slow.requests >= BURST => {
                last_request + (slow.took / OVERLAP).min(MAX_REST)
            }
            Depth::Listing => 0,
        };
        (at, depth)
    }

    /// Counts a confirmation. Its calls are assumed to be slow too, so an agent that never answers
    /// delays the others by only one turn.
    pub(super) fn spend(&mut self, depth: Depth, now: Ms) {
        let Some(slow) = &mut self.slow else {
            return;
        };

        slow.requests = slow.requests.saturating_add(1);
        if depth == Depth::Calls {
            slow.busy_until = now + slow.took;
        }
    }
}

/// Returns whether a probe occupied the server for long. `usual` is its agent's last success.
fn is_slow(seen: &ProbeResult, usual: Option<Ms>) -> bool {
    let threshold = (usual.unwrap_or(0) + SLOW_EXCESS).min(ALWAYS_SLOW);
    let is_unreached = matches!(
        seen.outcome.reason(),
        Some(Reason::DnsTimeout | Reason::TcpTimeout | Reason::TcpUnreachable)
    );
    seen.took >= threshold && !is_unreached
}

/// Returns whether an outage is declared on `level`, and no result points to its end.
fn is_steady_outage(view: &View, level: usize) -> bool {
    let has_answer = |index: usize| {
        let vote = &view.ballots.votes(index)[level];
        !vote.observation.is_fail() && vote.began() >= view.current.since
    };
    view.current.verdict == Verdict::Outage
        && view.current.evidence.level == level
        && view.set_of(has_answer).is_empty()
        && !view.samples.level(level).affected.may_be_recovering()
}
