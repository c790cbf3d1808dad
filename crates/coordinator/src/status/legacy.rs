//! Parses a probe's summary for the facts that agents and replicas up to release 0.5.0 do not send
//! as fields. The spellings here are those of these releases, and must not change.

use model::response::{self, Captured};
use model::{Outcome, read_summary};

use super::probe_facts::{FailingCheck, ProbeFacts};

/// Reads the facts of a probe that an older replica has sent.
pub(super) fn probe_facts(outcome: &Outcome, summary: &str) -> ProbeFacts {
    let failure = read_summary(summary);
    ProbeFacts {
        failed_address: None,
        local_finding: None,
        address_change: None,
        has_lost_route: false,
        http_status: failure.and_then(|(_, _, status, _)| status),
        failing_check: match outcome {
            Outcome::Degraded { .. } => failing_check(summary),
            Outcome::Ok | Outcome::Failed(_) | Outcome::Inconclusive { .. } => None,
        },
    }
}

/// Reads the cause at the end of a degraded probe's summary.
pub(super) fn failing_check(summary: &str) -> Option<FailingCheck> {
    let (_, cause) = summary.split_once("); ")?;
    let named = cause.strip_prefix("The check ");
    Some(match named.and_then(|rest| rest.split_once(" fails: ")) {
        Some((id, finding)) => FailingCheck::named(id, finding),
        None => FailingCheck::explained(cause),
    })
}

/// Returns the part of a response that a probe's description quotes. Agents of release 0.2.0 upload
/// nothing else.
pub(super) fn quoted_response(finding: &str) -> Captured {
    let parts: Vec<&str> = finding.split(": ").collect();
    let code_of = |part: &str| part.strip_prefix("JSON-RPC error ")?.parse().ok();
    let is_status = |part: &str| {
        part.split_once(' ')
            .is_some_and(|(it, _)| it.parse::<u16>().is_ok())
    };
    let code = parts
        .iter()
        .take(3)
        .find_map(|part| code_of(part.rsplit(", ").next()?));
    let introduces = |part: &&str| match code {
        Some(_) => part.contains("JSON-RPC error "),
        None => *part == "isError" || is_status(part),
    };
    let start = parts.iter().take(3).position(introduces);
    let words = start.map(|at| parts[at + 1..].join(": "));
    Captured {
        rpc_code: code,
        excerpt: response::excerpt(&words.unwrap_or_default()),
        ..Captured::default()
    }
}
