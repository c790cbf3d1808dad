//! What a monitor's transitions mean for the gate of a release. They are passed newest first.

use model::verdict::Verdict;
use verdict::{Ms, Transition, singled_out_after};

use crate::access::{Access, LATE_DEPLOY};
use crate::impact::Impact;
use crate::state::Assessment;
use crate::title::Number;
use crate::usual::first_denial;

/// A state that rolls a release back, if the gate's own probes agree.
#[derive(Debug, Clone)]
pub struct Downtime {
    /// When the verdict began.
    pub since: Ms,
    /// Sentences about the refusal, if the state is a lockout and not an outage.
    pub lockout: Option<String>,
}

impl Downtime {
    /// Returns the present downtime, for a release that was deployed at `deployed`.
    #[must_use]
    pub fn of(past: &[Transition], access: &Access, deployed: Ms) -> Option<Self> {
        let latest = past.first()?;
        let assessment = Assessment::of(latest).with_access(access);
        if assessment.lockout().is_none() {
            return (assessment.impact == Impact::AllUsers).then_some(Self {
                since: latest.since,
                lockout: None,
            });
        }
        // An older refusal may be intended, and a rollback would not end it.
        let since = first_denial(past)
            .filter(|transition| transition.at + LATE_DEPLOY >= deployed)?
            .at;
        Some(Self {
            since,
            lockout: Some(format!(
                "The server {}. {}.",
                assessment.headline("", Number::Singular),
                latest.why
            )),
        })
    }
}

/// Returns the agents that already had a fault of their own at `deployed`, in the order of their names.
#[must_use]
pub fn excluded_agents(past: &[Transition], deployed: Ms) -> Vec<String> {
    let past = &past[past
        .iter()
        .take_while(|transition| transition.at > deployed)
        .count()..];
    let mut agents = singled_out_after(past);
    if let Some(then) = past
        .first()
        .filter(|transition| transition.verdict == Verdict::Regional)
    {
        agents.extend(then.evidence.failing.iter().map(|said| said.agent.clone()));
    }
    agents.sort_unstable();
    agents.dedup();
    agents
}
