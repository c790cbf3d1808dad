//! The message about one incident. It gives what failed, the server's words, where, since when,
//! what changed and a next step, in that order.

use std::collections::BTreeSet;

use api_types::Time;
use api_types::incidents::{
    Incident, IncidentMember, IncidentSeverity, IncidentState, MemberState, TimelineEvent,
};
use api_types::internal::{course, is_ended_by_edit};
use model::internal::{hosted, phrase_of_code};
use model::verdict::Verdict;

use super::problem::Problem;
use super::{MAX_NAMES, Message, Tone, clock, elapsed};
use crate::context::{Context, is_about_path};
use crate::display_names::display_title;
use crate::ending::{Ending, approval, closure_of, ignoring_edit, over_since};
use crate::notification::Change;
use crate::text::list;

/// The longest outage that resembles a restart, in seconds.
const MAX_RESTART_SECS: i64 = 60;
const RESTART_HINT: &str = "If this was a planned restart, announce the next one with \
    parallax deploy create NAME --result running, or raise the monitor's span";

pub(super) fn message(
    change: Change,
    incident: &Incident,
    context: &Context,
    now: Time,
) -> Message {
    let problem = Problem::of(incident, context);
    let is_current = change != Change::Resolved && recovering_since(change, incident).is_none();
    let cause = problem.cause().filter(|_| is_current);
    let subject = display_title(incident, |it| context.display_names.get(it).cloned());
    let mut message = heading(change, incident, context, &subject, cause.as_deref(), now);
    if incident.drill {
        message.fact("Drill", &*format!("Nothing is down. {}", incident.summary));
    }
    message.fact("Status", status(change, incident, context, now).as_deref());
    if recovering_since(change, incident).is_some() {
        let explanation = "probes succeed again; the alert ends when the recovery has lasted";
        message.fact("Recovering", explanation);
    }
    message.fact("Snooze", snooze(change, incident, context));
    message.fact("Note", latest_note(incident).as_deref());
    if is_current && !incident.drill {
        problem.describe(&mut message);
    } else if !incident.drill {
        problem.recall(&mut message);
        message.fact("Remaining", remaining(incident).as_deref());
    }
    affected(&mut message, incident, context);
    if is_current {
        super::place::describe(&mut message, incident, context, now);
    }
    message.fact("Since", &*clock(incident.since, context, now));
    for (label, text) in course(incident, &context.facts, |time| clock(time, context, now)) {
        message.fact(label, &*text);
    }
    message.fact("Edit", problem.edit().as_deref());
    message.fact("Deploy", &*deploy(incident));
    if change == Change::Resolved && resembles_restart(incident, context) {
        message.fact("Hint", RESTART_HINT);
    }
    if is_current && !incident.drill {
        message.fact("Next step", &*problem.next_step());
        message.fact("Evidence", &*problem.evidence(now));
    }
    message.link("Acknowledge", context.ack_link.as_deref());
    contacts(&mut message, incident);
    let id = incident.id;
    if id == crate::internal::UNSTORED_INCIDENT {
        let hint = "not stored; if the coordinator restarts, close this alert yourself";
        message.fact("Incident", (change != Change::Resolved).then_some(hint));
    } else if change != Change::Resolved && incident.state == IncidentState::Open {
        let hint = format!("{id} (to acknowledge: parallax incident ack {id})");
        message.fact("Incident", &*hint);
    } else {
        message.fact("Incident", &*id.to_string());
    }
    message
}

/// Creates a message whose first line gives the state and what failed.
fn heading(
    change: Change,
    incident: &Incident,
    context: &Context,
    subject: &str,
    cause: Option<&str>,
    now: Time,
) -> Message {
    // The title is about the members that fail. One that is recovering can keep the incident critical.
    let failing = incident
        .members
        .iter()
        .filter(|it| it.state == MemberState::Failing);
    let is_recovering = incident
        .members
        .iter()
        .any(|it| it.state == MemberState::Recovered);
    let own = failing.map(|it| &it.severity).max_by_key(|it| it.known());
    let level = own
        .filter(|_| change == Change::Updated && is_recovering)
        .unwrap_or(&incident.severity);
    let severity = level.to_string().to_uppercase();
    let urgent = if *level == IncidentSeverity::Critical {
        Tone::Critical
    } else {
        Tone::Warning
    };
    let ending = (change == Change::Resolved).then(|| Ending::of(incident, context));
    let recovering_since = recovering_since(change, incident);
    let is_acknowledged = incident.state == IncidentState::Acknowledged;
    let (tone, state) = match change {
        Change::Resolved if ending == Some(Ending::Recovered) => {
            (Tone::Good, "RESOLVED".to_owned())
        }
        Change::Resolved if incident.is_resolved() => (Tone::Neutral, "CLOSED".to_owned()),
        Change::Resolved => (Tone::Neutral, "CLOSED for this channel".to_owned()),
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
    let mut title = if incident.drill {
        let subject = subject.trim_start_matches("DRILL");
        format!(
            "[DRILL] {state}: {}",
            subject.trim_start_matches([':', ' '])
        )
    } else {
        format!("{state}: {subject}")
    };
    if let Some(cause) = cause {
        title = format!("{title}: {cause}");
    }
    let continuation = continuation(ending, recovering_since, incident, context, now);
    Message::new(tone, &title, &continuation)
}

/// Returns the part of a heading that states when and how the problem ended.
fn continuation(
    ending: Option<Ending>,
    recovering_since: Option<Time>,
    incident: &Incident,
    context: &Context,
    now: Time,
) -> String {
    match (ending, incident.resolved_at, recovering_since) {
        (Some(Ending::Recovered), ..) => {
            let end = api_types::internal::ended_at(incident).unwrap_or(now);
            let lasted = elapsed(incident.since, end);
            format!("(ended {} after {lasted})", clock(end, context, now))
        }
        (Some(ending), Some(resolved_at), _) => {
            let time = clock(resolved_at, context, now);
            let reason = explain(ending, incident, context);
            if ending == Ending::Approved {
                format!("(at {time}): {reason}")
            } else {
                format!("(at {time}, without a recovery): {reason}")
            }
        }
        (Some(ending), None, _) => format!("({})", ending.text()),
        (None, _, Some(since)) => format!("(recovering since {})", clock(since, context, now)),
        (None, _, None) => String::new(),
    }
}

/// Returns whether an outage without a known deploy has ended by itself within moments.
fn resembles_restart(incident: &Incident, context: &Context) -> bool {
    let is_outage = incident
        .evidence
        .as_ref()
        .is_some_and(|evidence| evidence.verdict == Verdict::Outage);
    let lasted =
        api_types::internal::ended_at(incident).map(|end| end.0.duration_since(incident.since.0));

    is_outage
        && incident.deploy.is_none()
        && lasted.is_some_and(|lasted| lasted.as_secs() < MAX_RESTART_SECS)
        && Ending::of(incident, context) == Ending::Recovered
}

/// Describes the lesser problem that a recovered member still has.
fn remaining(incident: &Incident) -> Option<String> {
    let is_impaired = |it: &&IncidentMember| {
        let verdict = it.verdict.as_ref().and_then(|it| it.known());
        it.state == MemberState::Recovered
            && !matches!(verdict, None | Some(Verdict::Up | Verdict::Maintenance))
    };
    let name = &incident.members.iter().find(is_impaired)?.monitor;
    let entry = incident
        .timeline
        .iter()
        .rfind(|it| it.monitor.as_ref() == Some(name) && it.verdict.is_some())?;
    Some(format!("{name}: {}", entry.text))
}

/// Returns when the last member recovered, if the alert is open only until that has lasted.
fn recovering_since(change: Change, incident: &Incident) -> Option<Time> {
    let has_recovered = |member: &IncidentMember| member.state == MemberState::Recovered;
    let is_waiting = change != Change::Resolved && incident.members.iter().any(has_recovered);
    over_since(&incident.members).filter(|_| is_waiting)
}

/// Returns the reason for an ending. Among several members, it names those that it applies to.
fn explain(ending: Ending, incident: &Incident, context: &Context) -> String {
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
            || ending == Ending::Edited && is_ended_by_edit(it, &context.facts)
            || ending == Ending::Ignored && ignoring_edit(it, context).is_some()
            || ending == Ending::Approved && approval(it, context).is_some()
    });

    let mut text = ending.text().to_owned();
    let edits = left
        .clone()
        .filter_map(|member| ignoring_edit(member, context).or_else(|| approval(member, context)));
    let authors = BTreeSet::from_iter(edits.filter_map(|edit| edit.actor.as_ref()));
    if !authors.is_empty() {
        text += &format!(" by {}", list(&Vec::from_iter(authors), 3));
    }

    let names: Vec<_> = left.map(|member| &member.monitor).collect();
    if names.is_empty() || incident.members.len() == 1 {
        return text;
    }
    format!("{text} ({})", list(&names, 3))
}

/// Describes a resolution by a user, and when Parallax alerts again.
fn closure(incident: &Incident, context: &Context, actor: &str, now: Time) -> String {
    let time = clock(incident.resolved_at.unwrap_or(now), context, now);
    let ending = Ending::of(incident, context);
    let verb = if ending == Ending::Recovered {
        "resolved"
    } else {
        "closed"
    };
    let mut text = format!("{verb} by {actor} at {time}");
    if ending == Ending::ClosedByUser {
        text += " while it was still failing; Parallax alerts again if it gets worse, or if it \
                 still fails when the snooze ends";
    }
    text
}

fn status(change: Change, incident: &Incident, context: &Context, now: Time) -> Option<String> {
    let by = |action, actor: &String, at: Option<Time>| {
        format!(
            "{action} by {actor} at {}",
            clock(at.unwrap_or(now), context, now)
        )
    };
    match change {
        Change::Resolved if incident.is_resolved() => Some(closure(
            incident,
            context,
            incident.resolved_by.as_ref()?,
            now,
        )),
        Change::Resolved => Some("the incident is still open".into()),
        Change::Reminder | Change::Escalation if incident.acknowledged_by.is_none() => {
            let waited = elapsed(incident.raised_at, now);
            Some(format!("not acknowledged after {waited}"))
        }
        Change::Opened
        | Change::Updated
        | Change::Acknowledged
        | Change::Reminder
        | Change::Escalation => {
            let actor = incident.acknowledged_by.as_ref()?;
            Some(by("acknowledged", actor, incident.acknowledged_at))
        }
    }
}

/// Returns the timeline's record of a user's resolution, which says when the incident reopens.
fn snooze<'a>(change: Change, incident: &'a Incident, context: &Context) -> Option<&'a str> {
    let is_snoozed =
        change == Change::Resolved && Ending::of(incident, context) == Ending::ClosedByUser;
    let mut entries = incident.timeline.iter();
    let entry = entries.rfind(|entry| entry.event == TimelineEvent::Resolved)?;
    is_snoozed.then_some(entry.text.as_str())
}

fn latest_note(incident: &Incident) -> Option<String> {
    let mut entries = incident.timeline.iter();
    let note = entries.rfind(|entry| entry.event == TimelineEvent::Note)?;
    Some(match (&note.actor, &note.monitor) {
        (Some(actor), Some(monitor)) => format!("{actor}, about {monitor}: {}", note.text),
        (Some(actor), None) => format!("{actor}: {}", note.text),
        (None, _) => note.text.clone(),
    })
}

fn affected(message: &mut Message, incident: &Incident, context: &Context) {
    if let [member] = &incident.members[..] {
        let target = match member.server.as_str() {
            "" => member.monitor.clone(),
            server => format!("{} ({server})", member.monitor),
        };
        return message.fact("Monitor", &*target);
    }
    let ongoing = if is_about_path(incident) {
        "Affected"
    } else {
        "Failing"
    };
    let is_closed = |it: &IncidentMember| {
        it.state == MemberState::Recovered && closure_of(it, context).is_some()
    };
    let mut members = Vec::from_iter(&incident.members);
    if members.len() > MAX_NAMES {
        // No earlier message has named the latest ones.
        members.sort_by_key(|it| std::cmp::Reverse(it.since));
    }
    for (label, state) in [
        (ongoing, MemberState::Failing),
        ("Recovered", MemberState::Recovered),
        ("In maintenance", MemberState::Muted),
        ("Paused", MemberState::Paused),
        ("Deleted", MemberState::Deleted),
        ("In another incident", MemberState::Moved),
    ] {
        let names: Vec<_> = members
            .iter()
            .filter(|member| member.state == state && !is_closed(member))
            .map(|member| match &member.reason {
                Some(own) if state == MemberState::Failing && member.reason != incident.reason => {
                    format!("{} ({})", member.monitor, phrase_of_code(own))
                }
                Some(_) | None => member.monitor.clone(),
            })
            .collect();
        message.fact(label, &*list(&names, MAX_NAMES));
    }
    let closed = incident.members.iter().filter(|it| is_closed(it));
    let closed = Vec::from_iter(closed.map(|it| &it.monitor));
    message.fact("No longer reported", &*list(&closed, MAX_NAMES));
    message.fact("Hosted", incident.hosting.as_deref().map(hosted).as_deref());
}

fn deploy(incident: &Incident) -> String {
    let Some(deploy) = &incident.deploy else {
        return match incident.relevant_change() {
            "" => String::new(),
            _ => "no deploy in the preceding 30 minutes".to_owned(),
        };
    };
    if deploy.at > incident.since {
        return incident.change.clone();
    }
    let delay = elapsed(deploy.at, incident.since);
    let mut words = vec!["the problem began", &delay, "after", &deploy.kind];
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
