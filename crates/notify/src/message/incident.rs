//! The full message about one incident, for services that keep every fact. It gives what failed, the
//! server's words, where, since when, what changed and a next step, in that order.

use std::collections::BTreeSet;

use api_types::incidents::{
    Incident, IncidentDeploy, IncidentMember, IncidentState, MemberState, TimelineEvent,
};
use api_types::{Time, course, ended_at};
use assessment::Selection;
use model::verdict::Verdict;
use model::{hosted, phrase_of_code};

use super::heading::{heading, recovering_since};
use super::problem::Problem;
use super::{MAX_NAMES, Message, clock, elapsed, has_verdict};
use crate::UNSTORED_INCIDENT;
use crate::context::{Context, is_about_path};
use crate::display_names::display_title;
use crate::ending::{Ending, closure_of, replacement};
use crate::notification::Change;
use crate::text::list;

/// Maximum number of outages in other incidents that a message names.
const MAX_OTHER_OUTAGES: usize = 3;
/// The longest outage that resembles a restart, in seconds.
const MAX_RESTART_SECS: i64 = 60;
const RESTART_HINT: &str = "If this was a planned restart, announce the next one with \
    parallax deploy create NAME --result running, or raise the monitor's policy.span";

pub(super) fn message(
    change: Change,
    incident: &Incident,
    context: &Context,
    now: Time,
) -> Message {
    let selection = Selection::titled(incident);
    let titled = selection.dated(&context.facts);
    let problem = Problem::of(&titled, context);
    let is_current = change != Change::Resolved && recovering_since(change, incident).is_none();
    let cause = problem.cause().filter(|_| is_current);
    let subject = display_title(incident, |it| context.display_names.get(it).cloned());
    let mut message = heading(change, incident, context, &subject, cause.as_deref(), now);
    describe_state(&mut message, change, incident, context, now);

    if is_current && !incident.drill {
        problem.describe(&mut message);
        message.fact("Failed request", &*problem.request());
    } else if !incident.drill && replacement(incident, context).is_none() {
        problem.recall(&mut message);
        message.fact("Request ID", problem.request_id());
        message.fact("Trace ID", problem.trace_id());
        message.fact("Remaining", remaining(incident).as_deref());
    }
    affected(&mut message, incident, context);
    if is_current {
        super::place::describe(&mut message, incident, &problem.assessment, context, now);
    }

    message.fact("Since", &*clock(titled.since, context, now));
    let lead = selection.lead_facts(&context.facts);
    for (label, text) in course(&titled, lead, |time| clock(time, context, now)) {
        message.fact(label, &*text);
    }
    message.fact("Edit", problem.edit().as_deref());
    // Another member's deploy does not show that these had none.
    if titled.deploy.is_some() || incident.deploy.is_none() {
        message.fact("Deploy", &*deploy(&titled));
    }
    message.fact("Hint", restart_hint(change, incident, context));
    if is_current && !incident.drill {
        message.fact("Next step", &*problem.next_step());
        message.fact("Evidence", &*problem.evidence(now));
    }

    contacts(&mut message, incident, context);
    let id = incident.id;
    let command = (change != Change::Resolved && incident.state == IncidentState::Open)
        .then(|| format!("{id} (to acknowledge: parallax incident ack {id})"));
    identify(&mut message, change, id, command);
    message
}

/// Adds what people have done about the incident, and whether it is a drill or is recovering.
pub(super) fn describe_state(
    message: &mut Message,
    change: Change,
    incident: &Incident,
    context: &Context,
    now: Time,
) {
    if incident.drill {
        message.fact("Drill", &*format!("Nothing is down. {}", incident.summary));
    }
    if !context.other_outages.is_empty() {
        let outages = context.other_outages.iter();
        let outages =
            outages.map(|other| format!("{}, see incident {}", other.title, other.incident));
        let outages = list(&Vec::from_iter(outages), MAX_OTHER_OUTAGES);
        // The message may wait for its channel, so it states when this was true.
        let time = clock(now, context, now);
        message.fact("Now", &*format!("{outages} (as of {time})"));
    }
    message.fact("Status", status(change, incident, context, now).as_deref());
    if recovering_since(change, incident).is_some() && context.other_outages.is_empty() {
        let explanation = "probes succeed again; the alert ends when the recovery has lasted";
        message.fact("Recovering", explanation);
    }
    if !context.unmatched.is_empty() {
        let monitors = list(&context.unmatched, MAX_NAMES);
        message.fact("Routing", &*format!("no route matched {monitors}"));
    }
    message.fact("Snooze", snooze(change, incident, context));
    message.fact("Note", latest_note(incident).as_deref());
}

/// Adds the number of a stored incident, or `instead`.
pub(super) fn identify(message: &mut Message, change: Change, id: u64, instead: Option<String>) {
    if id == UNSTORED_INCIDENT {
        let hint = "not stored; if the coordinator restarts, close this alert yourself";
        message.fact("Incident", (change != Change::Resolved).then_some(hint));
    } else {
        message.fact("Incident", &*instead.unwrap_or_else(|| id.to_string()));
    }
}

pub(super) fn restart_hint(
    change: Change,
    incident: &Incident,
    context: &Context,
) -> Option<&'static str> {
    (change == Change::Resolved && resembles_restart(incident, context)).then_some(RESTART_HINT)
}

/// Returns whether an outage without a known deploy has ended by itself within moments.
fn resembles_restart(incident: &Incident, context: &Context) -> bool {
    let lasted = ended_at(incident).map(|end| end.0.duration_since(incident.since.0));

    has_verdict(incident, Verdict::Outage)
        && incident.deploy.is_none()
        && lasted.is_some_and(|lasted| lasted.as_secs() < MAX_RESTART_SECS)
        && Ending::of(incident, context) == Ending::Recovered
}

/// Describes the lesser problem that a recovered member still has.
pub(super) fn remaining(incident: &Incident) -> Option<String> {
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

/// Describes a resolution by a user, and when Parallax alerts again.
fn closure(incident: &Incident, context: &Context, now: Time) -> Option<String> {
    let actor = incident.resolved_by.as_ref()?;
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
    Some(text)
}

fn status(change: Change, incident: &Incident, context: &Context, now: Time) -> Option<String> {
    match change {
        Change::Resolved if incident.is_resolved() => closure(incident, context, now),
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
            let time = clock(incident.acknowledged_at.unwrap_or(now), context, now);
            Some(format!("acknowledged by {actor} at {time}"))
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
    list_members(message, incident, context);
    message.fact("Hosted", incident.hosting.as_deref().map(hosted).as_deref());
}

/// Adds the members in each state.
pub(super) fn list_members(message: &mut Message, incident: &Incident, context: &Context) {
    let ongoing = if is_about_path(incident) {
        "Affected"
    } else {
        "Failing"
    };
    let is_closed = |it: &IncidentMember| {
        it.state == MemberState::Recovered && closure_of(it, context).is_some()
    };
    let down = BTreeSet::from_iter(context.other_outages.iter().map(|other| &other.monitor));
    let mut members = Vec::from_iter(&incident.members);
    members.retain(|member| !down.contains(&member.monitor));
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
    words.extend(deploy_words(deploy, incident));
    words.join(" ")
}

/// Returns a deploy's version and author, and its monitor if the incident has several.
pub(super) fn deploy_words<'a>(deploy: &'a IncidentDeploy, incident: &Incident) -> Vec<&'a str> {
    let mut words = Vec::from_iter(deploy.version.as_deref().filter(|it| !it.is_empty()));
    if incident.members.len() > 1 {
        words.extend(["of", &deploy.monitor]);
    }
    if let Some(actor) = &deploy.actor {
        words.extend(["by", actor]);
    }
    words
}

pub(super) fn contacts(message: &mut Message, incident: &Incident, context: &Context) {
    message.link("Acknowledge", context.ack_link.as_deref());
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
