//! The first line of a message about an incident: its state, what failed, and how it ended.

use std::collections::BTreeSet;

use api_types::incidents::{
    Incident, IncidentMember, IncidentSeverity, IncidentState, MemberState,
};
use api_types::{Time, ended_at, is_ended_by_edit};

use super::{Message, Tone, clock, elapsed};
use crate::context::Context;
use crate::ending::{Ending, closing_edit, over_since, replacement};
use crate::notification::Change;
use crate::text::list;

/// Creates a message whose first line gives the state and what failed.
pub(super) fn heading(
    change: Change,
    incident: &Incident,
    context: &Context,
    subject: &str,
    cause: Option<&str>,
    now: Time,
) -> Message {
    // The title is about the members that fail. One that is recovering can keep the incident critical.
    let mut members = incident.members.iter();
    let failing = members
        .clone()
        .filter(|it| it.state == MemberState::Failing);
    let is_recovering = members.any(|it| it.state == MemberState::Recovered);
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
            let is_well = context.other_outages.is_empty();
            let tone = if is_well { Tone::Good } else { Tone::Neutral };
            (tone, "RESOLVED".to_owned())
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
            let end = ended_at(incident).unwrap_or(now);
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
        (Some(ending), None, _) => format!("({})", ending.text_for(incident)),
        (None, _, Some(since)) => format!("(recovering since {})", clock(since, context, now)),
        (None, _, None) => String::new(),
    }
}

/// Returns when the last member recovered, if the alert is open only until that has lasted.
pub(super) fn recovering_since(change: Change, incident: &Incident) -> Option<Time> {
    let has_recovered = |member: &IncidentMember| member.state == MemberState::Recovered;
    let is_waiting = change != Change::Resolved && incident.members.iter().any(has_recovered);
    over_since(&incident.members).filter(|_| is_waiting)
}

/// Returns the reason for an ending. Among several members, it names those that it applies to.
fn explain(ending: Ending, incident: &Incident, context: &Context) -> String {
    if let Some(id) = replacement(incident, context) {
        return format!("replaced by incident {id}");
    }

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
            || closing_edit(it, context).is_some_and(|(own, _)| own == ending)
    });

    let mut text = ending.text_for(incident).to_owned();
    let edits = left
        .clone()
        .filter_map(|member| closing_edit(member, context));
    let authors = BTreeSet::from_iter(edits.filter_map(|(_, edit)| edit.actor.as_ref()));
    if !authors.is_empty() {
        text += &format!(" by {}", list(&Vec::from_iter(authors), 3));
    }

    let names: Vec<_> = left.map(|member| &member.monitor).collect();
    if names.is_empty() || incident.members.len() == 1 {
        return text;
    }
    format!("{text} ({})", list(&names, 3))
}
