//! Builds the explanation of a verdict that users read in `why`.

mod weakness;

use model::monitor::OutageRule;
use model::verdict::{Flag, Verdict};
use model::{failure, hosted, phrase_of_code};

use super::{Evidence, Group, Said, Share};
use crate::current::CurrentVerdict;
use crate::labels::{RuleId, Scope, VerdictCause};
pub use weakness::Weakness;

/// Maximum number of failing agents that an explanation names.
const MAX_FAILING_NAMES: usize = 6;
/// Maximum number of abstaining agents that an explanation names.
const MAX_ABSTAINING_NAMES: usize = 8;
/// Shown if the evidence contains no failure reason.
const UNKNOWN_REASON: &str = "reason unknown";

/// Explains a verdict in plain English.
///
/// The text has no final full stop, so that callers can append a clause to it.
#[must_use]
pub fn sentence(current: &CurrentVerdict) -> String {
    sentence_with_share(current, None)
}

/// Like [`sentence`], and states the [share of probes that fail](crate::Evaluator::failing_share).
#[must_use]
pub fn sentence_with_share(current: &CurrentVerdict, share: Option<&Share>) -> String {
    explain(current, share, &format!(" ({})", common_error(current)))
}

/// Like [`sentence_with_share`], for a reader who sees the agents' errors elsewhere.
#[must_use]
pub fn sentence_without_error(current: &CurrentVerdict, share: Option<&Share>) -> String {
    explain(current, share, "")
}

/// Here and below, `error` is empty, or a space and the error in parentheses.
fn explain(current: &CurrentVerdict, share: Option<&Share>, error: &str) -> String {
    let text = match share {
        Some(share) => explain_share(current, share, error),
        None => explain_verdict(current, error),
    };
    let text = text
        + &Weakness::of_current(current)
            .map(|weakness| weakness.suffix())
            .unwrap_or_default();
    match &current.evidence.group {
        Some(Group {
            hosting,
            failing,
            targets,
            ..
        }) => format!(
            "{text}. {failing} of {targets} targets {} are failing together",
            hosted(hosting)
        ),
        None => text,
    }
}

/// Explains the verdict of a target that fails only some of its probes.
fn explain_share(current: &CurrentVerdict, share: &Share, error: &str) -> String {
    let evidence = &current.evidence;
    let calls = Scope::tool(&evidence.about)
        .map_or_else(String::new, |tool| format!(" on calls to `{tool}`"));
    if matches!(current.verdict, Verdict::Partial | Verdict::AuthWalled) {
        format!("{}. {share}{calls}", explain_verdict(current, error))
    } else {
        format!("{share}{calls}")
    }
}

/// Explains the verdict without mentioning other targets.
fn explain_verdict(current: &CurrentVerdict, error: &str) -> String {
    let evidence = &current.evidence;
    if let Some(rule) = evidence.decided_by
        && current.verdict != Verdict::Maintenance
    {
        return explain_alternative_rule(current, rule);
    }
    let failing = witnesses(evidence.independent_failing);
    let calls = Scope::tool(scope(current))
        .map_or_else(String::new, |tool| format!(" on calls to `{tool}`"));
    match current.verdict {
        Verdict::Up if current.cause() == Some(VerdictCause::NewBaseline) => {
            let figures = evidence.explanations.measurement.as_ref();
            let figures = figures
                .map(|sentence| format!(". {sentence}"))
                .unwrap_or_default();
            format!(
                "No recovery was seen. The present timing has become the usual one, or is no longer measured{figures}"
            )
        }
        Verdict::Degraded if current.is_about_paths() => evidence
            .explanations
            .measurement
            .clone()
            .unwrap_or_default(),
        Verdict::Up if evidence.independent_ok == 0 => {
            "The target was up until recently, but no agent has a current success. \
             The next probes will decide"
                .to_owned()
        }
        Verdict::Up => format!(
            "{} can reach the target",
            witnesses(evidence.independent_ok)
        ),
        Verdict::Outage => explain_outage(current, error),
        Verdict::Regional | Verdict::Partial => explain_partial_failure(current, error),
        Verdict::AuthWalled if current.flags.contains(&Flag::CredentialRefused) => format!(
            "The monitor's credential used to work but is now rejected for {failing}{calls}{error}"
        ),
        Verdict::AuthWalled => {
            format!("The target is denying access to {failing}{calls}{error}")
        }
        Verdict::RateLimited => format!("The target is rate-limiting {failing}{calls}{error}"),
        Verdict::Degraded => explain_degraded(current, error),
        Verdict::Unknown => explain_unknown(current),
        Verdict::Maintenance if current.cause() == Some(VerdictCause::Recovered) => {
            "The monitor is in maintenance, and its probes succeed again".to_owned()
        }
        Verdict::Maintenance => "The monitor is in maintenance".to_owned(),
    }
}

fn explain_outage(current: &CurrentVerdict, error: &str) -> String {
    let count = current.evidence.independent_failing;
    let failing = witnesses(count);
    let tool = Scope::tool(scope(current));
    let subject = match current.scope() {
        Some(Scope::Login) => "The login".to_owned(),
        _ => subject(tool),
    };
    let protocol = tool.map_or("", |_| ", but the protocol works");
    if current.evidence.is_by(RuleId::WeakOutage) {
        let agents = agent_names(&current.evidence.failing);
        format!("{subject} keeps failing for {agents}{error}{protocol}")
    } else if current.evidence.is_by(RuleId::Unserved) {
        let agents = agent_names(&current.evidence.failing);
        format!(
            "{subject} keeps failing for {agents}{error}, and has served no agent for at least 3 minutes"
        )
    } else if count < current.evidence.quorum {
        format!(
            "{subject} is still failing for {failing}{error}{protocol}. \
             The outage ends when at least 2 agents succeed and outnumber those that fail"
        )
    } else if (1..count).contains(&current.evidence.independent_ok) {
        let reaching = witnesses(current.evidence.independent_ok);
        format!("{subject} is failing for {failing}{error}{protocol}. Only {reaching} can reach it")
    } else {
        format!("{subject} is failing for {failing}{error}{protocol}")
    }
}

/// Explains a `regional` or `partial` verdict.
fn explain_partial_failure(current: &CurrentVerdict, error: &str) -> String {
    let evidence = &current.evidence;
    let scope = scope(current);
    let agents = agent_names(&evidence.failing);
    if let Some(Scope::Instances(_)) = current.scope() {
        return format!(
            "Every request served by {scope} fails{error}, while other instances work. \
             Users see intermittent failures"
        );
    }
    if evidence.is_by(RuleId::BadAddress) {
        return format!("Probes that use {scope} fail{error}, while other addresses work");
    }
    if let Some(Scope::Edges(_)) = current.scope() {
        return format!(
            "Requests served by {scope} are failing for {agents}{error}, \
             but {} can reach the target through other edges",
            witnesses(evidence.independent_ok),
        );
    }
    let subject = subject(Scope::tool(&evidence.about));
    let others = match evidence.independent_ok {
        0 => "and no other agent is known to reach it".to_owned(),
        count => format!("but {} can reach it", witnesses(count)),
    };
    let cause = if scope.is_empty() {
        "No small set of regions or providers explains this".to_owned()
    } else {
        let place = evidence.explanations.place.as_deref().unwrap_or(scope);
        format!("Likely cause: {}", place.replace(':', " "))
    };
    let rule = if evidence.independent_failing >= evidence.quorum && evidence.independent_ok > 0 {
        "It is not an outage, because the target still serves other places".to_owned()
    } else {
        format!(
            "An outage requires confirmation by {}",
            witnesses(evidence.quorum)
        )
    };
    format!("{subject} is failing for {agents}{error}, {others}. {cause}. {rule}")
}

fn explain_degraded(current: &CurrentVerdict, error: &str) -> String {
    let evidence = &current.evidence;
    let findings = evidence
        .explanations
        .measurement
        .as_ref()
        .map(|sentence| format!(". {sentence}"))
        .unwrap_or_default();
    match current.cause() {
        Some(VerdictCause::Latency) => {
            format!("The target is slower than usual for at least half of the agents{findings}")
        }
        Some(VerdictCause::Flapping) => format!(
            "The target is flapping: it fails about every {} s, and {}",
            evidence.rhythm_ms.unwrap_or(0) / 1000,
            if evidence.is_by(RuleId::FlappingWithOutages) {
                "some of the failures are outages"
            } else {
                "recovers each time before an outage is declared"
            },
        ),
        Some(VerdictCause::MixedRollout) => format!(
            "Several server versions have been responding for longer than a normal rollout takes: {}{findings}",
            scope(current),
        ),
        Some(VerdictCause::Checks) if evidence.is_by(RuleId::Unnoticed) => {
            "The target works, but fails checks that need its operators' attention".to_owned()
        }
        Some(VerdictCause::Checks) => {
            "The target responds, but fails checks that affect users".to_owned()
        }
        Some(VerdictCause::Errors) | None => "Some probes fail and others succeed".to_owned(),
        Some(_) => format!("Some probes fail{error} and others succeed"),
    }
}

fn explain_unknown(current: &CurrentVerdict) -> String {
    let evidence = &current.evidence;
    match current.cause() {
        Some(VerdictCause::TooFewWitnesses) => format!(
            "This monitor cannot alert: its agents count as {}, and a verdict needs 2. \
             Add an agent in another region and at another provider",
            witnesses(evidence.independent),
        ),
        Some(VerdictCause::AgentsBlocked) => format!(
            "Parallax cannot see the server. It already failed for {} while it served other agents, \
             and those no longer report{}",
            agent_names(&evidence.failing),
            waiting_for(evidence)
        ),
        Some(VerdictCause::WitnessesSilent) => format!(
            "Too few independent agents can vote ({} of {}){}",
            evidence.independent_eligible,
            evidence.independent,
            waiting_for(evidence),
        ),
        Some(VerdictCause::TooFewToTell) if evidence.is_by(RuleId::WeakOutagePending) => format!(
            "{} is failing for {}, and no other agent confirms or contradicts this. \
             It becomes an outage if the failures continue",
            subject(Scope::tool(&evidence.about)),
            agent_names(&evidence.failing),
        ),
        Some(VerdictCause::TooFewToTell) => format!(
            "The target is failing for every agent that can vote, \
             but they count as only {} and an outage requires {}",
            witnesses(evidence.independent_failing),
            evidence.quorum,
        ),
        Some(VerdictCause::Reason(model::Reason::DnsBlockedAddr)) => {
            "The target has no address that its agents may reach".to_owned()
        }
        Some(VerdictCause::MeshAnomaly) => {
            "The target's state is unknown: the agents' canaries and at least half of all targets, \
             at several hosting providers, failed at the same time. Check the agents' network"
                .to_owned()
        }
        Some(VerdictCause::WeaklyAttested) => {
            let reason = evidence.failing.iter().find_map(|agent| agent.reason);
            format!(
                "The target is failing for {} ({}), but their self-tests cannot rule out their own \
                 networks. Give each agent at least 3 canaries, or set `accept_weak`",
                witnesses(evidence.independent_failing),
                phrase_of_code(reason.map_or(UNKNOWN_REASON, model::Reason::as_str)),
            )
        }
        Some(_) | None if evidence.independent == 1 => {
            "Waiting for results from the monitor's agents".to_owned()
        }
        Some(_) | None => "Waiting for results from at least 2 independent agents".to_owned(),
    }
}

/// Explains the verdict of an alternative rule, which counts agents rather than witnesses.
fn explain_alternative_rule(current: &CurrentVerdict, rule: OutageRule) -> String {
    let evidence = &current.evidence;
    let (failing, ok) = (evidence.failing.len(), evidence.ok.len());
    let total = match failing + ok {
        1 => "1 agent".to_owned(),
        count => format!("{count} agents"),
    };
    if current.verdict == Verdict::Unknown {
        return format!("No agent has reported recently (rule {rule})");
    }
    if current.verdict == Verdict::Up {
        return format!("{ok} of {total} can reach the target (rule {rule})");
    }
    let error = common_error(current);
    match (rule, evidence.failing.first()) {
        (OutageRule::Consecutive, Some(first)) => format!(
            "The target failed {} times in a row for {}: {error} (rule {rule})",
            first.in_a_row, first.agent
        ),
        (OutageRule::PhiAccrual, _) => format!(
            "No probe has succeeded for an unusually long time. \
             The target is failing for {failing} of {total}: {error} (rule {rule})"
        ),
        _ => format!("The target is failing for {failing} of {total}: {error} (rule {rule})"),
    }
}

/// Returns the verdict's reason in plain words, with its request if the agents agree on one. If some
/// agents have another error, it counts those that have this one.
fn common_error(current: &CurrentVerdict) -> String {
    let reason = current.reason.as_deref().unwrap_or(UNKNOWN_REASON);
    let has_reason = |agent: &&Said| agent.reason.is_some_and(|known| known.as_str() == reason);
    let Ok(known) = reason.parse() else {
        return phrase_of_code(reason);
    };

    let failing = &current.evidence.failing;
    let steps = Vec::from_iter(failing.iter().filter(has_reason).map(|agent| agent.step));
    let count = steps.len();
    let total = failing.iter().filter_map(|agent| agent.reason).count();
    if (1..total).contains(&count) {
        let error = failure(known, None, None);
        return format!("{error} for {count} of {total} agents, and other errors");
    }

    let shared = steps
        .first()
        .filter(|first| steps.iter().all(|step| step == *first));
    failure(known, None, shared.copied().flatten())
}

fn witnesses(count: u32) -> String {
    if count == 1 {
        "1 independent agent".to_owned()
    } else {
        format!("{count} independent agents")
    }
}

/// Lists the first few failing agents and counts the rest.
fn agent_names(failing: &[Said]) -> String {
    let names = failing.iter().take(MAX_FAILING_NAMES);
    let names: Vec<&str> = names.map(|entry| entry.agent.as_str()).collect();
    let names = names.join(", ");
    match failing.len().saturating_sub(MAX_FAILING_NAMES) {
        0 => names,
        more => format!("{names} and {more} more"),
    }
}

/// Returns a sentence to append that lists the abstaining agents. It is empty if there are none.
fn waiting_for(evidence: &Evidence) -> String {
    let agents = evidence.abstaining.iter().take(MAX_ABSTAINING_NAMES);
    let agents: Vec<String> = agents
        .map(|entry| format!("{} ({})", entry.agent, entry.why))
        .collect();
    if agents.is_empty() {
        String::new()
    } else {
        format!(". Waiting for {}", agents.join(", "))
    }
}

fn scope(current: &CurrentVerdict) -> &str {
    current.scope.as_deref().unwrap_or_default()
}

/// Names what is failing: the tool if there is one, and otherwise the target.
fn subject(tool: Option<&str>) -> String {
    tool.map_or_else(|| "The target".to_owned(), |tool| format!("Tool `{tool}`"))
}
