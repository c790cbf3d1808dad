//! The messages about digests, deploys, gates and tests.

use api_types::Time;
use api_types::deploys::{Deploy, DeployResult};
use api_types::gate_evidence::Decision;
use api_types::gates::Gate;

use super::{Message, Tone, clock};
use crate::context::Context;
use crate::notification::DigestEntry;
use crate::text::list;

/// The number of incidents that a digest lists.
const MAX_DIGEST_LINES: usize = 20;

pub(super) fn digest(incidents: &[DigestEntry], total: usize, context: &Context) -> Message {
    let total = total.max(incidents.len());
    let critical = incidents.iter().filter(|entry| entry.is_critical()).count();
    let resolved = incidents
        .iter()
        .filter(|it| context.has_recovered(it))
        .count();
    let (tone, continuation) = match critical {
        0 if resolved == total => (Tone::Good, "(all resolved)".to_owned()),
        0 => (Tone::Warning, String::new()),
        _ if incidents.len() < total => (Tone::Critical, format!("({critical} or more critical)")),
        _ => (Tone::Critical, format!("({critical} critical)")),
    };
    let noun = if total == 1 { "incident" } else { "incidents" };
    let title = format!("DIGEST: {total} more {noun}");
    let mut message = Message::new(tone, &title, &continuation);
    let mut entries: Vec<_> = incidents.iter().collect();
    entries.sort_by_key(|entry| (entry.is_resolved, !entry.is_critical(), entry.id));
    entries.truncate(MAX_DIGEST_LINES);
    for entry in &entries {
        let state = if context.has_recovered(entry) {
            "resolved"
        } else if entry.is_resolved {
            "closed"
        } else {
            &entry.severity
        };
        let line = format!("{} {}", state.to_uppercase(), entry.title);
        message.fact(&format!("Incident {}", entry.id), &*line);
    }
    if total > entries.len() {
        let rest = format!("{} more (parallax incident list)", total - entries.len());
        message.fact("Not shown", &*rest);
    }
    message
}

pub(super) fn deploy(deploy: &Deploy, context: &Context, now: Time) -> Message {
    let (tone, result) = match deploy.result.known() {
        Some(DeployResult::Failed) => (Tone::Warning, "failed"),
        Some(DeployResult::Running) => (Tone::Neutral, "started"),
        Some(DeployResult::Succeeded) | None => (Tone::Neutral, "succeeded"),
    };
    let monitors = list(&deploy.monitors, 3);
    let title = format!("CHANGE: {} of {monitors} {result}", deploy.title());
    let mut message = Message::new(
        tone,
        &title,
        &format!("at {}", clock(deploy.at, context, now)),
    );
    message.fact("By", deploy.actor.as_deref());
    message.fact("Revision", deploy.revision.as_deref());
    message.fact("Sync", deploy.sync.as_deref());
    message.fact("Health", deploy.health.as_deref());
    message.fact("Deploy", &*deploy.id.to_string());
    message.link("Pipeline", deploy.url.as_deref());
    message
}

pub(super) fn deploy_digest(
    earlier: &[Deploy],
    latest: &Deploy,
    context: &Context,
    now: Time,
) -> Message {
    let title = format!("DIGEST: {} deploys", earlier.len() + 1);
    let mut message = Message::new(Tone::Neutral, &title, "");
    for each in earlier.iter().chain([latest]) {
        message.fact(
            &format!("Deploy {}", each.id),
            &*deploy(each, context, now).headline,
        );
    }
    message
}

pub(super) fn gate(gate: &Gate) -> Message {
    let (tone, state, result) = match gate.decision.known() {
        Some(Decision::Promote) => (Tone::Good, "PROMOTE", "passed its gate"),
        Some(Decision::Rollback) => (Tone::Critical, "ROLLBACK", "failed its gate"),
        Some(Decision::Inconclusive | Decision::Pending) | None => {
            (Tone::Warning, "INCONCLUSIVE", "has no gate result")
        }
    };
    let subject = match &gate.version {
        Some(version) => format!("{} {version}", gate.monitor),
        None => gate.monitor.clone(),
    };
    let continuation = match (&gate.overridden, gate.decided_at) {
        (Some(overridden), _) => format!("(overridden by {})", overridden.actor),
        (None, Some(end)) => format!("after {}", super::elapsed(gate.started_at, end)),
        (None, None) => String::new(),
    };
    let mut message = Message::new(tone, &format!("{state}: {subject} {result}"), &continuation);
    message.fact("Reason", gate.why.as_str());
    let overridden = gate.overridden.as_ref();
    let reason = overridden.map(|overridden| overridden.reason.as_str());
    message.fact("Override", reason.filter(|it| !gate.why.contains(it)));
    if gate.decision != Decision::Promote {
        let version = gate.last_promoted_version.as_deref();
        message.fact("Last promoted version", version);
    }
    message.fact("Gate", &*gate.id.to_string());
    message
}

pub(super) fn test(channel: &str, context: &Context, now: Time) -> Message {
    let title = format!("[TEST] Parallax can reach the channel {channel}");
    let mut message = Message::new(Tone::Neutral, &title, "");
    let explanation = "Somebody is testing this channel. Nothing is down.";
    message.fact("Test", explanation);
    message.fact("Sent", &*clock(now, context, Time::default()));
    message
}
