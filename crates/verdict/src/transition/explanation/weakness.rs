//! Explains why the evidence for a verdict is weak.

use model::verdict::{Flag, Verdict};
use model::{Class, Reason};

use super::{waiting_for, witnesses};
use crate::current::CurrentVerdict;
use crate::labels::{RuleId, SINGLED_OUT};
use crate::transition::{Evidence, Said, Transition};

const WEAK: &str = "This is weak evidence";
const WEAKER: &str = "This is weaker evidence than usual";
const BENEFIT: &str =
    "would show whether a failure is the target's or only that of one network path";

/// Why the evidence for a verdict is weak.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Weakness {
    /// The start of the sentence that states the cause.
    degree: &'static str,
    /// A clause that can follow "because".
    pub cause: String,
    /// Whether agents are missing, whose return would change it.
    pub is_transient: bool,
    /// Further sentences about what would improve it, each after a full stop.
    advice: String,
}

impl Weakness {
    /// Returns `None` if the evidence for a transition is not weak.
    #[must_use]
    pub fn of(transition: &Transition) -> Option<Self> {
        Self::of_current(&CurrentVerdict::after(transition))
    }

    pub(super) fn of_current(current: &CurrentVerdict) -> Option<Self> {
        let failing = &current.evidence.failing;
        let is_cause =
            |agent: &&Said| agent.reason.map(Reason::as_str) == current.reason.as_deref();
        let is_admitted = if lists_singled_out(&current.evidence) {
            failing.iter().filter(is_cause).any(has_server_error)
        } else {
            !failing.is_empty() && failing.iter().all(has_server_error)
        };
        if is_admitted {
            return None;
        }
        explain(current)
    }

    /// Returns the weakness of every verdict of a monitor that has one independent agent.
    #[must_use]
    pub fn of_single_agent() -> Self {
        Self {
            degree: WEAK,
            cause: "the monitor has only 1 independent agent".to_owned(),
            is_transient: false,
            advice: format!(". An agent at a second provider, in another region, {BENEFIT}"),
        }
    }

    /// Returns the sentence that states the cause.
    #[must_use]
    pub fn sentence(&self) -> String {
        format!("{}, because {}", self.degree, self.cause)
    }

    /// Returns the cause, and what would remove it.
    #[must_use]
    pub fn cause_with_advice(&self) -> String {
        format!("{}{}", self.cause, self.advice)
    }

    /// Returns the text that a verdict's explanation appends.
    #[must_use]
    pub fn suffix(&self) -> String {
        format!(". {}{}", self.sentence(), self.advice)
    }
}

fn explain(current: &CurrentVerdict) -> Option<Weakness> {
    let evidence = &current.evidence;
    let is_outage = current.verdict == Verdict::Outage;
    let is_single = match current.verdict {
        _ if evidence.decided_by.is_some() => false,
        Verdict::Unknown | Verdict::Maintenance => false,
        // The failing agents report too, although they do not count as witnesses.
        Verdict::Regional | Verdict::Partial => false,
        Verdict::Outage | Verdict::AuthWalled => {
            evidence.is_by(RuleId::WeakOutage)
                || evidence.is_by(RuleId::Unserved) && evidence.independent_eligible == 1
        }
        Verdict::Up | Verdict::Degraded | Verdict::RateLimited => {
            evidence.independent_eligible == 1
        }
    };
    let is_transient = !evidence.abstaining.is_empty();
    let weakness = |degree, cause: &str, advice| {
        Some(Weakness {
            degree,
            cause: cause.to_owned(),
            is_transient,
            advice,
        })
    };
    let (all, waiting) = (witnesses(evidence.independent), waiting_for(evidence));
    let reporting = evidence
        .independent_eligible
        .max(evidence.independent_failing);
    let has_singled_out = lists_singled_out(evidence)
        || evidence
            .abstaining
            .iter()
            .any(|agent| agent.why == SINGLED_OUT);

    if is_single && evidence.independent < 2 {
        Some(Weakness {
            is_transient,
            ..Weakness::of_single_agent()
        })
    } else if is_single && has_singled_out {
        weakness(
            WEAK,
            "the target was already refusing or failing other agents",
            waiting,
        )
    } else if is_single {
        weakness(
            WEAK,
            &format!("only 1 of {all} reports"),
            format!(". A working agent at a second provider {BENEFIT}{waiting}"),
        )
    } else if is_outage
        && evidence.decided_by.is_none()
        && evidence.independent > 3
        && reporting < 3
    {
        weakness(
            WEAKER,
            &format!("only {reporting} of {all} report"),
            waiting,
        )
    } else if is_outage && current.flags.contains(&Flag::WeaklyAttested) {
        weakness(
            WEAK,
            "the agents' self-tests cannot rule out their own networks",
            ". Give each agent at least 3 canaries".to_owned(),
        )
    } else {
        None
    }
}

/// Returns whether the failing agents include some that have no vote, because they are singled out.
const fn lists_singled_out(evidence: &Evidence) -> bool {
    evidence.independent_failing > evidence.independent_eligible
}

/// Returns whether an agent received an error from the server, which its own network cannot cause.
fn has_server_error(agent: &Said) -> bool {
    agent.reason.is_some_and(|reason| {
        reason.class() == Class::Tool
            || matches!(
                reason,
                Reason::Server5xx
                    | Reason::Upstream5xx
                    | Reason::McpRpcError
                    | Reason::McpInitRejected
            )
    })
}
