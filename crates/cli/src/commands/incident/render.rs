//! Formats incidents as text.

use std::collections::{BTreeMap, BTreeSet};

use api_types::failures::IncidentDetail;
use api_types::gitops::GitOpsState;
use api_types::incidents::{
    Incident, IncidentList, IncidentMember, IncidentSeverity, TimelineEntry, TimelineEvent,
};
use api_types::{
    Time, course, ended_at, has_ended_without_recovery, highest_severity, recovered_at,
    with_note_numbers,
};
use assessment::Selection;
use model::short_duration;

use crate::table::{age, columns, join, plural, prose, seconds, table, text};
use crate::{style, wrap};

/// Maximum number of members that are shown in detail.
const MAX_MEMBERS: usize = 20;

/// Returns an incident's highest severity, by which `--severity` selects it.
fn listed_severity(incident: &Incident) -> String {
    match highest_severity(incident) {
        IncidentSeverity::Critical => text(IncidentSeverity::Critical),
        // A newer coordinator can have another severity.
        IncidentSeverity::Warning => text(&incident.severity),
    }
}

/// Returns an incident's title in a list. The mark comes first, because a long title is cut.
fn listed_title(incident: &Incident, false_alarms: &[u64]) -> String {
    let title = prose(&incident.title);
    if false_alarms.contains(&incident.id) {
        return format!("(false alarm) {title}");
    }
    title
}

pub(super) fn list(list: &IncidentList, false_alarms: &[u64]) -> String {
    if style::terminal_width().is_some() {
        return list_for_terminal(list, false_alarms);
    }
    let head = [
        "ID", "SEVERITY", "STATE", "KIND", "SINCE", "DURATION", "TITLE",
    ];
    let mut rows = vec![head.map(str::to_owned)];
    rows.extend(list.incidents.iter().map(|incident| {
        [
            text(incident.id),
            listed_severity(incident),
            text(&incident.state),
            text(&incident.kind),
            seconds(incident.since),
            duration(incident, list.as_of),
            listed_title(incident, false_alarms),
        ]
    }));
    table(&rows)
}

/// Lists the unresolved incidents first, and among them the critical ones.
fn list_for_terminal(list: &IncidentList, false_alarms: &[u64]) -> String {
    if list.incidents.is_empty() {
        return String::new();
    }
    let (resolved, mut unresolved): (Vec<_>, Vec<_>) =
        list.incidents.iter().partition(|it| it.is_resolved());
    unresolved.sort_by_key(|it| {
        (
            it.severity != IncidentSeverity::Critical,
            it.acknowledged_by.is_some(),
        )
    });
    let mut rows = vec![["ID", "SEVERITY", "STATE", "AGE", "LASTED", "TITLE"].map(str::to_owned)];
    rows.extend(unresolved.iter().chain(&resolved).map(|it| {
        [
            text(it.id),
            listed_severity(it),
            recovered_at(it).map_or_else(|| text(&it.state), |_| "recovering".to_owned()),
            age(it.since, list.as_of),
            duration(it, list.as_of),
            listed_title(it, false_alarms),
        ]
    }));
    let total = plural(list.incidents.len() as u64, "incident", "incidents");
    format!(
        "{total} listed: {} unresolved, {} resolved\n\n{}",
        unresolved.len(),
        resolved.len(),
        table(&rows)
    )
}

pub(super) fn incident(detail: &IncidentDetail, now: Time) -> String {
    let incident = &detail.incident;
    let length = duration(incident, now);
    let state = match (&incident.acknowledged_by, incident.is_resolved()) {
        (_, true) if detail.facts.values().any(|own| own.approved.is_some()) => {
            format!("approved after {length}")
        }
        _ if has_ended_without_recovery(incident, &detail.facts) => {
            format!("closed after {length} without a recovery")
        }
        (_, true) => format!("resolved after {length}"),
        (Some(by), false) => format!("open for {length}, acknowledged by {}", text(by)),
        (None, false) => format!("open for {length}"),
    };
    let muted = if incident.muted {
        ", muted by maintenance"
    } else if detail.incident.false_alarm.is_some() {
        ", marked as a false alarm"
    } else {
        ""
    };
    let (severity, title) = (
        text(&incident.severity).to_uppercase(),
        prose(&incident.title),
    );
    let mut out = wrap::labelled(
        &format!("#{}  {severity}  ", incident.id),
        &format!("{title}  {state}{muted}"),
    );
    out += &super::failures::all(detail);
    out += &facts(detail);
    if incident.members.len() > 1 {
        out += &format!("\n{}", members(&incident.members));
    }
    // `Notified` sums up the deliveries, which would hide the notes and changes.
    let mut changes = with_note_numbers(&incident.timeline);
    changes.retain(|(_, it)| it.event != TimelineEvent::Delivery);
    let entries = Vec::from_iter(changes.into_iter().map(|(number, it)| {
        let mut row = entry(it);
        if let ([.., text], Some(number)) = (&mut row, number) {
            *text += &format!(" (note {number})");
        }
        row
    }));
    out += &format!("\n{}", columns(&entries));
    if incident.timeline_dropped > 0 {
        let dropped = incident.timeline_dropped;
        out += &format!("({dropped} entries from the middle of the timeline were dropped)\n");
    }
    out
}

fn recovery(detail: &IncidentDetail) -> Option<String> {
    let recovered_at = seconds(recovered_at(&detail.incident)?);
    let closes = detail
        .closes_at
        .map_or_else(|| "soon".to_owned(), |at| format!("at {}", seconds(at)));
    Some(format!(
        "Recovered at {recovered_at}. Closes {closes} unless the problem returns"
    ))
}

/// Returns the labelled lines below an incident's failures.
fn facts(detail: &IncidentDetail) -> String {
    let incident = &detail.incident;
    let distinct = |field: fn(&IncidentMember) -> Option<&String>| {
        let values: BTreeSet<_> = incident.members.iter().filter_map(field).collect();
        let values: Vec<_> = values
            .into_iter()
            .take(5)
            .map(|value| prose(value))
            .collect();
        values.join(", ")
    };
    let facts = [
        ("Recovery", recovery(detail).unwrap_or_default()),
        ("Snooze", snooze(incident).unwrap_or_default()),
        ("Evidence", prose(&incident.summary)),
        ("Change", prose(incident.relevant_change())),
        ("GitOps", gitops(detail)),
        ("Notified", notified(detail)),
        ("Regions", join(&incident.regions, ", ")),
        ("Since", seconds(incident.since)),
        ("Owner", distinct(|member| member.owner.as_ref())),
        ("Runbook", distinct(|member| member.runbook.as_ref())),
    ];
    let lead = Selection::all(incident).lead_facts(&detail.facts);
    let course = course(incident, lead, seconds);
    let course = course
        .into_iter()
        .map(|(label, line)| (label, prose(&line)));

    let mut out = String::new();
    for (mut label, value) in facts.into_iter().chain(course) {
        for line in value.lines() {
            out += &wrap::labelled(&format!("{:<9} ", std::mem::take(&mut label)), line);
        }
    }
    out
}

/// Returns the sentence about when an incident reopens, if a user resolved it while its problem
/// continued.
pub(super) fn snooze(incident: &Incident) -> Option<String> {
    let plain = format!("Resolved by {}", incident.resolved_by.as_ref()?);
    let mut entries = incident.timeline.iter();
    let entry = entries.rfind(|entry| entry.event == TimelineEvent::Resolved)?;
    (entry.text != plain).then(|| prose(&entry.text))
}

/// Returns a line for each object that a GitOps controller reports on.
fn gitops(detail: &IncidentDetail) -> String {
    let states = |sync: Option<&String>, health: Option<&String>| {
        let states = [("sync", sync), ("health", health)].into_iter();
        let states = states.filter_map(|(name, state)| Some(format!("{name} {}", state?)));
        states.collect::<Vec<_>>().join(", ")
    };
    // Without a report on any object, only the deploy has a state.
    if let (true, Some(deploy)) = (detail.gitops.is_empty(), &detail.incident.deploy) {
        return prose(&states(deploy.sync.as_ref(), deploy.health.as_ref()));
    }
    let line = |it: &GitOpsState| {
        let mut source = it.object.clone();
        if detail.incident.monitors.len() > 1 {
            source += &format!(" of {}", it.monitor);
        }
        source.extend(it.reported_at.map(|at| format!(", {}", seconds(at))));
        let states = states(it.sync.as_ref(), it.health.as_ref());
        prose(&format!("{states} ({source})"))
    };
    let lines: Vec<_> = detail.gitops.iter().map(line).collect();
    lines.join("\n")
}

/// Returns when each channel first received a message, in UTC, or why it has not.
fn notified(detail: &IncidentDetail) -> String {
    if let Some(hidden) = detail.hidden_deliveries {
        return hidden.delivered_at.map_or_else(
            || "queued, but no channel has accepted it".to_owned(),
            |at| {
                format!(
                    "a channel at {} (this key cannot see which)",
                    at.0.strftime("%T")
                )
            },
        );
    }

    let mut channels: BTreeMap<&str, (bool, String)> = BTreeMap::new();
    for delivery in &detail.incident.deliveries {
        let known = channels.entry(&delivery.channel).or_default();
        *known = match (delivery.delivered_at, &delivery.error) {
            _ if known.0 => continue,
            (Some(at), _) => (true, at.0.strftime("%T").to_string()),
            (None, Some(error)) => (false, format!("{} ({error})", delivery.state)),
            (None, None) => (false, delivery.state.clone()),
        };
    }
    if channels.is_empty() {
        return "no channel".to_owned();
    }
    let results = channels.iter();
    join(
        results.map(|(name, (_, result))| format!("{name} {result}")),
        ", ",
    )
}

fn members(members: &[IncidentMember]) -> String {
    let head = ["MONITOR", "STATE", "SEVERITY", "SERVER", "EVIDENCE"];
    let mut rows = vec![head.map(str::to_owned)];
    rows.extend(members.iter().take(MAX_MEMBERS).map(|member| {
        [
            text(&member.monitor),
            text(&member.state),
            text(&member.severity),
            text(&member.server),
            text(&member.summary),
        ]
    }));
    let mut others: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for member in members.iter().skip(MAX_MEMBERS) {
        others
            .entry(text(&member.state))
            .or_default()
            .push(&member.monitor);
    }
    let mut out = table(&rows);
    for (state, names) in others {
        let names = Vec::from_iter(names.into_iter().map(text)).join(", ");
        out += &wrap::labelled(&format!("Also {state}: "), &names);
    }
    out
}

fn entry(entry: &TimelineEntry) -> [String; 3] {
    let public = if entry.public { "public " } else { "" };
    let is_note = entry.event == TimelineEvent::Note;
    let subject = entry
        .monitor
        .as_ref()
        .or(entry.actor.as_ref().filter(|_| is_note));
    let subject = subject.map_or_else(String::new, |name| format!("{}: ", text(name)));
    [
        seconds(entry.at),
        format!("{public}{}", text(&entry.event)),
        format!("{subject}{}", model::text::line(&entry.text, 4000)),
    ]
}

/// Returns how long the incident's problem has lasted.
fn duration(incident: &Incident, now: Time) -> String {
    let end = ended_at(incident).unwrap_or(now);
    short_duration(end.0.as_second() - incident.since.0.as_second())
}
