//! Compares a monitor with its twin, a monitor that probes the same server from inside its network.

use std::time::Instant;

use api_types::status::Twin;
use model::MonitorId;
use model::verdict::Verdict;
use serde::{Deserialize, Serialize};
use verdict::evaluator::CurrentVerdict;
use verdict::transition::Evidence;
use verdict::twin::{Sight, compare};
use verdict::{Evaluator, Ms, RegionView, Transition};

use super::{MonitorStates, State};

/// What a comparison needs to know about the twin, which another replica may evaluate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TwinState {
    verdict: Verdict,
    sight: Sight,
    /// When the latest probe started to which the server responded.
    pub(in crate::status) answered_at: Option<Ms>,
}

impl TwinState {
    /// The state of a twin that exists, but whose replica cannot be reached.
    pub(crate) const UNAVAILABLE: Self = Self {
        verdict: Verdict::Unknown,
        sight: Sight::Unclear,
        answered_at: None,
    };

    pub(super) fn of(evaluator: &Evaluator, regions: &[RegionView]) -> Self {
        Self {
            verdict: evaluator.standing().verdict,
            sight: Sight::inside(evaluator.standing(), regions),
            answered_at: evaluator.answered_at(),
        }
    }

    /// Returns the state of the server for a comparison with `outside`, which began at `since`.
    fn sight(self, outside: Sight, since: Ms) -> Sight {
        // A success from before the failure began does not show that the server works inside.
        let is_old = matches!(outside, Sight::Fails(_)) && self.answered_at < Some(since);
        if is_old && self.sight == Sight::Well {
            return Sight::Unclear;
        }
        self.sight
    }

    /// Compares a monitor's verdict, `standing`, with `inside`, which is `None` if `twin` does not
    /// exist. Returns the comparison and its explanation for users, if there is one.
    pub(crate) fn compare(
        twin: &MonitorId,
        inside: Option<Self>,
        standing: &CurrentVerdict,
    ) -> (Twin, Option<String>) {
        let outside = Sight::outside(standing.verdict, standing.reason.as_deref());
        let since = first_failure_at(&standing.evidence, standing.since);
        let sight = inside.map_or(Sight::Unclear, |inside| inside.sight(outside, since));
        let (side, why) = compare(twin.as_str(), outside, sight);
        let comparison = Twin {
            monitor: twin.clone(),
            verdict: inside.map(|inside| inside.verdict.into()),
            side: side.into(),
        };
        (comparison, why)
    }
}

/// Returns the start time of the first failing probe behind a verdict that was reached at `at`.
fn first_failure_at(evidence: &Evidence, at: Ms) -> Ms {
    let last = evidence.failing.iter().map(|vote| vote.began).max();
    last.unwrap_or(at).saturating_sub(evidence.span_ms)
}

impl State {
    /// Returns the state of a twin that this process evaluates.
    pub(super) fn local_twin(&self, twin: &str, at: Ms) -> Option<TwinState> {
        let evaluator = &self.monitors.get(twin)?.evaluator;
        Some(TwinState::of(evaluator, &evaluator.regions(&self.mesh, at)))
    }

    /// Makes a twin probe at once, if this process evaluates it.
    pub(super) fn probe_twin(&mut self, twin: &str) {
        if let Some(inside) = self.monitors.get_mut(twin) {
            inside.evaluator.look_now();
            self.collect_output(twin);
        }
    }

    /// Appends the comparison with the twin to a transition's explanation, if the monitor has a
    /// twin and either of them fails.
    pub(super) fn append_twin_explanation(&self, monitor: &str, change: &mut Transition) {
        let entry = self.monitors.get(monitor);
        let Some(twin) = entry.and_then(|entry| entry.twin.as_ref()) else {
            return;
        };
        let remote = || self.cluster.as_ref()?.twin(twin.as_str());
        let Some(inside) = self.local_twin(twin.as_str(), change.at).or_else(remote) else {
            return;
        };
        let outside = Sight::outside(change.verdict, change.reason.as_deref());
        let since = first_failure_at(&change.evidence, change.at);
        if let (_, Some(why)) = compare(twin.as_str(), outside, inside.sight(outside, since)) {
            change.why = format!("{}; {why}", change.why);
        }
    }
}

impl MonitorStates {
    /// Returns the result of [`TwinState::compare`] for a twin that this process evaluates. Any
    /// other twin is reported as missing.
    pub(crate) fn twin(
        &self,
        twin: &MonitorId,
        standing: &CurrentVerdict,
        now: Instant,
    ) -> (Twin, Option<String>) {
        let inside = self.lock().local_twin(twin.as_str(), self.clock.ms(now));
        TwinState::compare(twin, inside, standing)
    }
}
