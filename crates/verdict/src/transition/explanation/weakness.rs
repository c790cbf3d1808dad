//! Explains why the evidence for a verdict is weak.

use model::verdict::{Flag, Verdict};
use model::{Class, Reason};

use super::{waiting_for, witnesses};
use crate::current::CurrentVerdict;
use crate::labels::{RuleId, SINGLED_OUT};
use crate::transition::Said;

/// Returns sentences to append that state why the evidence is weak and what would improve it. The
/// text is empty if the evidence is not weak.
pub(super) fn explain_weakness(current: &CurrentVerdict) -> String {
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
    if is_single && evidence.independent < 2 {
        format!(
            ". This is weak evidence, because the monitor has only 1 independent witness. \
             An agent at a second provider, in another region, {benefit}"
        )
    } else if is_single && evidence.abstaining.iter().any(|it| it.why == SINGLED_OUT) {
        format!(
            ". This is weak evidence, because the target was already refusing or failing other agents{}",
            waiting_for(evidence)
        )
    } else if is_single {
        format!(
            ". This is weak evidence, because only 1 of {} reports. \
             A working agent at a second provider {benefit}{}",
            witnesses(evidence.independent),
            waiting_for(evidence),
        )
    } else if is_outage
        && evidence.decided_by.is_none()
        && evidence.independent > 3
        && evidence.independent_eligible < 3
    {
        format!(
            ". This is weaker evidence than usual, because only {} of {} report{}",
            evidence.independent_eligible,
            witnesses(evidence.independent),
            waiting_for(evidence)
        )
    } else if is_outage
        && current.flags.contains(&Flag::WeaklyAttested)
        && (evidence.failing.is_empty() || !evidence.failing.iter().all(has_server_error))
    {
        ". This is weak evidence, because the agents' self-tests cannot rule out their own \
         networks. Give each agent at least 3 canaries"
            .to_owned()
    } else {
        String::new()
    }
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

/// Returns the text before the sentence about weak evidence, and that sentence, to be shown apart.
#[must_use]
pub fn weakness_in(why: &str) -> Option<(&str, &str)> {
    let (before, rest) = why.split_at(why.find("This is weak evidence")?);
    Some((before, rest.split(". ").next()?))
}
