//! The message about one incident.

use std::collections::BTreeSet;

use api_types::Time;
use api_types::incidents::{
    Incident, IncidentMember, IncidentSeverity, IncidentState, MemberState, TimelineEvent,
    WitnessState,
};

use super::{Message, Tone, clock, elapsed, reason};
use crate::context::Context;
use crate::ending::{Ending, over_since};
use crate::notification::Change;
use crate::text::list;

pub(super) fn message(
    change: Change,
    incident: &Incident,
    context: &Context,
    now: Time,
) -> Message {
    let mut message = heading(change, incident, now);
    if incident.drill {
        let explanation = "This is a drill that tests alerting. Nothing is down.";
        message.fact("Drill", explanation);
    }
    message.fact("Status", status(change, incident, now).as_deref());
    if recovering_since(change, incident).is_some() {
        let explanation = "probes succeed again; the alert ends when the recovery has lasted";
        message.fact("Recovering", explanation);
    }
    message.fact("Snooze", snooze(change, incident));
    message.fact("Note", latest_note(incident).as_deref());
    if let Some(failure) = context.failures.first() {
        let parts = failure
            .status()
            .into_iter()
            .chain([failure.excerpt.clone()]);
        let parts: Vec<_> = parts.filter(|part| !part.is_empty()).collect();
        message.fact("Response", &*parts.join(": "));
        message.fact("Request ID", failure.request_id.as_deref());
    }
    let reason = incident.reason.as_deref().map(reason::explain);
    let has_recovered = change == Change::Resolved && Ending::of(incident) == Ending::Recovered;
    if has_recovered || recovering_since(change, incident).is_some() {
        // The labels keep the last failure from being read as the current state.
        message.fact("Reason was", reason.as_deref());
        message.fact("Evidence was", incident.summary.as_str());
    } else {
        message.fact("Reason", reason.as_deref());
        message.fact("Evidence", incident.summary.as_str());
    }
    if change != Change::Resolved && recovering_since(change, incident).is_none() {
        message.fact("Caution", weakness(incident));
        message.fact("Still reachable from", &*healthy_regions(incident));
    }
    affected(&mut message, incident);
    message.fact("Deploy", &*deploy(incident));
    contacts(&mut message, incident);
    let id = incident.id;
    if change != Change::Resolved && incident.state == IncidentState::Open {
        let hint = format!("{id} (to acknowledge: parallax incident ack {id})");
        message.fact("Incident", &*hint);
    } else {
        message.fact("Incident", &*id.to_string());
    }
    message
}

/// Creates a message whose first line gives the state, the subject, where and since when.
fn heading(change: Change, incident: &Incident, now: Time) -> Message {
    let severity = incident.severity.to_string().to_uppercase();
    let urgent = if incident.severity == IncidentSeverity::Critical {
        Tone::Critical
    } else {
        Tone::Warning
    };
    let ending = (change == Change::Resolved).then(|| Ending::of(incident));
    let recovering_since = recovering_since(change, incident);
    let is_acknowledged = incident.state == IncidentState::Acknowledged;
    let (tone, state) = match change {
        Change::Resolved if ending == Some(Ending::Recovered) => {
            (Tone::Good, "RESOLVED".to_owned())
        }
        Change::Resolved if incident.is_resolved() => (Tone::Neutral, "RESOLVED".to_owned()),
        Change::Resolved => (Tone::Neutral, "RESOLVED for this channel".to_owned()),
        _ if recovering_since.is_some() && is_acknowledged => {
            (Tone::Neutral, "RECOVERING (acknowledged)".to_owned())
        }
        _ if recovering_since.is_some() => (Tone::Neutral, "RECOVERING".to_owned()),
        Change::Acknowledged => (Tone::Neutral, "ACKNOWLEDGED".to_owned()),
        Change::Opened | Change::Updated if is_acknowledged => {
            (Tone::Neutral, format!("{severity} (acknowledged)"))
        }
        Change::Opened if incident.reopened > 0 => (urgent, format!("{severity} (reopened)")),
        Change::Opened => (urgent, severity),
        Change::Updated => (urgent, format!("{severity} (update)")),
        Change::Reminder => (urgent, format!("{severity} (reminder)")),
        Change::Escalation => (urgent, format!("{severity} (escalated)")),
    };
    let title = if incident.drill {
        let subject = incident.title.trim_start_matches("DRILL");
        format!(
            "[DRILL] {state}: {}",
            subject.trim_start_matches([':', ' '])
        )
    } else {
        format!("{state}: {}", incident.title)
    };
    let continuation = match (ending, incident.resolved_at, recovering_since) {
        (Some(Ending::Recovered), resolved_at, _) => {
            let end = recovery(incident).or(resolved_at).unwrap_or(now);
            let lasted = elapsed(incident.since, end);
            format!("(ended {} after {lasted})", clock(end, now))
        }
        (Some(ending), Some(resolved_at), _) => {
            let (time, reason) = (clock(resolved_at, now), explain(ending, incident));
            format!("(closed {time} without a recovery): {reason}")
        }
        (Some(ending), None, _) => format!("({})", ending.text()),
        (None, _, Some(since)) => format!("(recovering since {})", clock(since, now)),
        (None, _, None) => format!("{}since {}", origin(incident), clock(incident.since, now)),
    };
    Message::new(tone, &title, &continuation)
}

/// Returns when the last member recovered, if all did. The resolution follows a minute later.
fn recovery(incident: &Incident) -> Option<Time> {
    let ends: Option<Vec<_>> = incident.members.iter().map(|it| it.until).collect();
    ends?.into_iter().max()
}

/// Returns when the last member recovered, if the alert is open only until that has lasted.
fn recovering_since(change: Change, incident: &Incident) -> Option<Time> {
    let has_recovered = |member: &IncidentMember| member.state == MemberState::Recovered;
    let is_waiting = change != Change::Resolved && incident.members.iter().any(has_recovered);
    over_since(&incident.members).filter(|_| is_waiting)
}

/// Returns the reason for an ending. Among several members, it names those that it applies to.
fn explain(ending: Ending, incident: &Incident) -> String {
    let states = [
        (Ending::Paused, MemberState::Paused),
        (Ending::Deleted, MemberState::Deleted),
        (Ending::Moved, MemberState::Moved),
    ];
    let members = incident.members.iter();
    let left = members.filter(|it| {
        states
            .iter()
            .any(|(own, state)| *own == ending && it.state == *state)
    });
    let names: Vec<_> = left.map(|member| &member.monitor).collect();
    if names.is_empty() || incident.members.len() == 1 {
        return ending.text().to_owned();
    }
    format!("{} ({})", ending.text(), list(&names, 3))
}

/// Describes a resolution by a user, and when Parallax alerts again.
fn closure(incident: &Incident, actor: &str, now: Time) -> String {
    let time = clock(incident.resolved_at.unwrap_or(now), now);
    let mut text = format!("resolved by {actor} at {time}");
    if Ending::of(incident) == Ending::ClosedByUser {
        text += " while it was still failing; Parallax alerts again if it gets worse, or if it \
                 still fails when the snooze ends";
    }
    text
}

/// Returns the sentence in which the verdict calls its own evidence weak, if there is one.
fn weakness(incident: &Incident) -> Option<&str> {
    let mut sentences = incident.evidence.as_ref()?.why.split(". ");
    sentences.find(|sentence| sentence.starts_with("This is weak evidence"))
}

/// Returns `from REGIONS `, unless there are none or the title names them.
fn origin(incident: &Incident) -> String {
    let is_named = |region: &String| {
        incident
            .title
            .split([' ', ',', ':'])
            .skip(1)
            .any(|it| it == region)
    };
    if incident.regions.iter().all(is_named) {
        return String::new();
    }
    format!("from {} ", list(&incident.regions, 5))
}

fn status(change: Change, incident: &Incident, now: Time) -> Option<String> {
    let by = |action, actor: &String, at: Option<Time>| {
        format!("{action} by {actor} at {}", clock(at.unwrap_or(now), now))
    };
    match change {
        Change::Resolved if incident.is_resolved() => {
            Some(closure(incident, incident.resolved_by.as_ref()?, now))
        }
        Change::Resolved => Some("the incident is still open".into()),
        Change::Reminder | Change::Escalation => {
            let waited = elapsed(incident.raised_at, now);
            Some(format!("not acknowledged after {waited}"))
        }
        Change::Opened | Change::Updated | Change::Acknowledged => {
            let actor = incident.acknowledged_by.as_ref()?;
            Some(by("acknowledged", actor, incident.acknowledged_at))
        }
    }
}

/// Returns the timeline's record of a user's resolution, which says when the incident reopens.
fn snooze(change: Change, incident: &Incident) -> Option<&str> {
    let is_snoozed = change == Change::Resolved && Ending::of(incident) == Ending::ClosedByUser;
    let mut entries = incident.timeline.iter();
    let entry = entries.rfind(|entry| entry.event == TimelineEvent::Resolved)?;
    is_snoozed.then_some(entry.text.as_str())
}

fn latest_note(incident: &Incident) -> Option<String> {
    let mut entries = incident.timeline.iter();
    let note = entries.rfind(|entry| entry.event == TimelineEvent::Note)?;
    Some(match &note.actor {
        Some(actor) => format!("{actor}: {}", note.text),
        None => note.text.clone(),
    })
}

/// Lists the regions in which an agent reaches the target and none fails.
fn healthy_regions(incident: &Incident) -> String {
    let witnesses = incident.evidence.iter().flat_map(|it| &it.witnesses);
    let regions: BTreeSet<&String> = witnesses
        .filter(|witness| witness.state == WitnessState::Ok)
        .map(|witness| &witness.region)
        .filter(|region| !region.is_empty() && !incident.regions.contains(region))
        .collect();
    list(&Vec::from_iter(regions), 8)
}

fn affected(message: &mut Message, incident: &Incident) {
    if let [member] = &incident.members[..] {
        let target = match member.server.as_str() {
            "" => member.monitor.clone(),
            server => format!("{} ({server})", member.monitor),
        };
        return message.fact("Monitor", &*target);
    }
    for (label, state) in [
        ("Failing", MemberState::Failing),
        ("Recovered", MemberState::Recovered),
        ("In maintenance", MemberState::Muted),
        ("Paused", MemberState::Paused),
        ("Deleted", MemberState::Deleted),
        ("In another incident", MemberState::Moved),
    ] {
        let members = incident.members.iter();
        let names: Vec<_> = members
            .filter(|member| member.state == state)
            .map(|member| &member.monitor)
            .collect();
        message.fact(label, &*list(&names, 8));
    }
    message.fact("Hosting", incident.hosting.as_deref());
}

fn deploy(incident: &Incident) -> String {
    let Some(deploy) = &incident.deploy else {
        // `change` is empty if no deploy could have been related.
        return match incident.change.as_str() {
            "" => String::new(),
            _ => "no deploy in the preceding 30 minutes".to_owned(),
        };
    };
    if deploy.at > incident.since {
        return incident.change.clone();
    }
    let delay = elapsed(deploy.at, incident.since);
    let mut words = vec!["began", &delay, "after", &deploy.kind];
    words.extend(deploy.version.as_deref().filter(|it| !it.is_empty()));
    if incident.members.len() > 1 {
        words.extend(["of", &deploy.monitor]);
    }
    if let Some(actor) = &deploy.actor {
        words.extend(["by", actor]);
    }
    words.join(" ")
}

fn contacts(message: &mut Message, incident: &Incident) {
    let members = || incident.members.iter();
    let owners: BTreeSet<_> = members().filter_map(|it| it.owner.as_deref()).collect();
    message.fact("Owner", &*list(&Vec::from_iter(owners), 5));
    let runbooks: BTreeSet<_> = members().filter_map(|it| it.runbook.as_deref()).collect();
    for (label, url) in ["Runbook", "Another runbook"].into_iter().zip(runbooks) {
        message.link(label, Some(url));
    }
    let deploy = incident.deploy.as_ref();
    message.link("Pipeline", deploy.and_then(|it| it.url.as_deref()));
}
