//! Explains why the evidence for a verdict is weak.

use model::verdict::{Flag, Verdict};
use model::{Class, Reason};

use super::{waiting_for, witnesses};
use crate::current::CurrentVerdict;
use crate::labels::{RuleId, SINGLED_OUT};
use crate::transition::{Evidence, Said, Transition};

/// Why the evidence for a verdict is weak.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Weakness {
    /// The sentence that states the reason.
    pub reason: String,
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
        explain(current).map(|(reason, advice)| Self {
            reason,
            advice,
            is_transient: !current.evidence.abstaining.is_empty(),
        })
    }

    /// Returns the text that a verdict's explanation appends.
    #[must_use]
    pub fn suffix(&self) -> String {
        format!(". {}{}", self.reason, self.advice)
    }
}

/// Returns the reason and the advice.
fn explain(current: &CurrentVerdict) -> Option<(String, String)> {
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
    let benefit = "would show whether a failure is the target's or only that of one network path";
    let weak = |cause: &str, advice: String| {
        Some((format!("This is weak evidence, because {cause}"), advice))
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
        weak(
            "the monitor has only 1 independent agent",
            format!(". An agent at a second provider, in another region, {benefit}"),
        )
    } else if is_single && has_singled_out {
        weak(
            "the target was already refusing or failing other agents",
            waiting,
        )
    } else if is_single {
        weak(
            &format!("only 1 of {all} reports"),
            format!(". A working agent at a second provider {benefit}{waiting}"),
        )
    } else if is_outage
        && evidence.decided_by.is_none()
        && evidence.independent > 3
        && reporting < 3
    {
        Some((
            format!("This is weaker evidence than usual, because only {reporting} of {all} report"),
            waiting,
        ))
    } else if is_outage && current.flags.contains(&Flag::WeaklyAttested) {
        weak(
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
