//! Applies a monitor's policy and maintenance to its evaluator, and compares it with its twin. A
//! twin is a monitor that probes the same server from inside its network.

use std::time::Instant;

use api_types::status::Twin;
use model::monitor::OutageRule;
use model::{MonitorId, MonitorSpec};
use verdict::evaluator::Standing;
use verdict::transition::Evidence;
use verdict::twin::{Sight, compare};
use verdict::{Ms, Policy, Rule, Transition, Witness};

use super::{MonitorStates, State};
use crate::base::clock::duration_ms;

/// Default number of agents that must fail under the `k_of_n` rule.
const DEFAULT_K: u32 = 2;

/// Adds the user's settings from `spec` to `policy`.
pub(super) fn with_user_settings(spec: &MonitorSpec, policy: Policy) -> Policy {
    let settings = &spec.policy;
    let size = |count: u32| usize::try_from(count).unwrap_or(usize::MAX);
    let rule = match settings.rule {
        OutageRule::Quorum => None,
        OutageRule::AnyRegion => Some(Rule::AnyRegion),
        OutageRule::KOfN => Some(Rule::KOfN {
            k: size(settings.quorum.unwrap_or(DEFAULT_K)),
            n: size(spec.max_agents),
        }),
        OutageRule::HealthyShare => Some(Rule::HealthyShare),
        OutageRule::Majority => Some(Rule::Majority),
        OutageRule::Consecutive => Some(Rule::Consecutive),
        OutageRule::PhiAccrual => Some(Rule::PhiAccrual),
    };
    Policy {
        accept_weak: spec.accepts_weak(),
        span: duration_ms(settings.least_span()),
        quorum: settings.quorum,
        rule,
        ..policy
    }
}

/// Returns the start time of the first failing probe behind a verdict that was reached at `at`.
fn first_failure_at(evidence: &Evidence, at: Ms) -> Ms {
    let last = evidence.failing.iter().map(|vote| vote.began).max();
    last.unwrap_or(at).saturating_sub(evidence.span_ms)
}

impl State {
    /// Compares the twin's state with `outside`, which the monitor has observed from `since`.
    /// Returns the comparison and its explanation for users, if there is one.
    fn twin(&self, twin: &MonitorId, outside: Sight, since: Ms, at: Ms) -> (Twin, Option<String>) {
        let evaluator = self
            .monitors
            .get(twin.as_str())
            .map(|inside| &inside.evaluator);
        let inside = evaluator.map(|evaluator| {
            let regions = evaluator.regions(&self.mesh, at);
            let sight = Sight::inside(evaluator.standing(), &regions);
            // A success from before the failure began does not show that the server works inside.
            let is_old = matches!(outside, Sight::Fails(_)) && !evaluator.is_answered_since(since);
            if is_old && sight == Sight::Well {
                return Sight::Unclear;
            }
            sight
        });
        let (side, why) = compare(twin.as_str(), outside, inside.unwrap_or(Sight::Unclear));
        let comparison = Twin {
            monitor: twin.clone(),
            verdict: evaluator.map(|evaluator| evaluator.standing().verdict.into()),
            side: side.into(),
        };
        (comparison, why)
    }

    /// Appends the comparison with the twin to a transition's explanation, if the monitor has a
    /// twin and the transition reports a failure.
    pub(super) fn append_twin_explanation(&self, monitor: &str, change: &mut Transition) {
        let entry = self.monitors.get(monitor);
        let Some(twin) = entry.and_then(|entry| entry.twin.as_ref()) else {
            return;
        };
        let outside = Sight::outside(change.verdict, change.reason.as_deref());
        let since = first_failure_at(&change.evidence, change.at);
        if let (_, Some(why)) = self.twin(twin, outside, since, change.at) {
            change.why = format!("{}; {why}", change.why);
        }
    }
}

impl MonitorStates {
    /// Starts or ends a monitor's maintenance.
    pub(crate) fn set_maintenance(&self, monitor: &str, is_declared: bool, now: Instant) {
        let at = self.clock.ms(now);
        let mut state = self.lock();
        if let Some(entry) = state.monitors.get_mut(monitor) {
            entry.evaluator.handle_maintenance(is_declared, at);
            state.collect_output(monitor);
            self.unlock_and_wake(state);
        }
    }

    /// Returns the agents that are assigned to a monitor, or `None` if it does not exist.
    pub(crate) fn witnesses(&self, monitor: &str) -> Option<Vec<Witness>> {
        let state = self.lock();
        let entry = state.monitors.get(monitor)?;
        let witnesses = entry.evaluator.panel().witnesses().iter();
        Some(witnesses.map(|witness| Witness::clone(witness)).collect())
    }

    /// Compares a monitor's verdict, `standing`, with the current state of its twin. Returns the
    /// comparison and its explanation for users, if there is one.
    pub(crate) fn twin(
        &self,
        twin: &MonitorId,
        standing: &Standing,
        now: Instant,
    ) -> (Twin, Option<String>) {
        let outside = Sight::outside(standing.verdict, standing.reason.as_deref());
        let since = first_failure_at(&standing.evidence, standing.since);
        self.lock().twin(twin, outside, since, self.clock.ms(now))
    }
}
