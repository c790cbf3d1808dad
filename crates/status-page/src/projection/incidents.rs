//! Derives the public incidents of a page.
//!
//! An outage starts, changes and ends as its monitor's timeline says. An internal incident only groups
//! outages, names the group, and adds what people did. Any other internal incident is public only
//! if it has a public note.

mod disruption;
mod episode;

use std::collections::{BTreeMap, BTreeSet};

use api_types::NOTE_REVISION;
use api_types::incidents::{
    Incident as Internal, IncidentKind, IncidentMember, IncidentSeverity, MemberState,
    TimelineEntry, TimelineEvent,
};
use resource::StatusPageSpec;
use verdict::Ms;

use super::{MINUTE, View, ms, time};
use crate::fingerprint::fingerprint;
use crate::{Incident, State, Text, Update, UpdateKind, wording};
use disruption::Disruption;
use episode::Episode;

/// Maximum number of incidents on a page. Active incidents take precedence over past ones.
const MAX_SHOWN: usize = 100;
/// How long an outage waits for the internal incident that gives it its identifier.
const NAMING_DELAY: Ms = MINUTE;

/// A public incident, with the state that it currently gives each component by position.
#[derive(Debug)]
pub(super) struct Published {
    pub(super) incident: Incident,
    pub(super) active: Vec<(usize, State)>,
}

/// A monitor's part in an internal incident.
#[derive(Debug, Clone, Copy)]
struct Part<'a> {
    member: &'a IncidentMember,
    component: usize,
    /// When the monitor left the component.
    left_at: Option<Ms>,
}

/// What one internal incident means for the page.
#[derive(Debug, Default)]
struct Group<'a> {
    parts: Vec<Part<'a>>,
    episodes: Vec<Episode<'a>>,
    /// The group that publishes this incident's outage, because the outage began in that one.
    continues: Option<u64>,
}

/// Returns the page's incidents: the active ones, and then the past ones, each newest first. `ids`
/// identifies each component.
pub(super) fn publish(view: &View<'_>, internal: &[Internal], ids: &[String]) -> Vec<Published> {
    let real = internal.iter().filter(|incident| !incident.drill);
    let internal: BTreeMap<u64, &Internal> = real.map(|it| (it.id, it)).collect();
    let (mut groups, unnamed) = group(view, &internal);
    let mut outages = BTreeMap::<u64, Vec<Published>>::new();
    for (number, group) in &mut groups {
        let key = key(internal[number]);
        for disruption in Disruption::split(std::mem::take(&mut group.episodes)) {
            let known = outages.entry(*number).or_default();
            let id = if known.is_empty() {
                fingerprint(key.as_bytes())
            } else {
                fingerprint(format!("{key} {}", disruption.declared_at()).as_bytes())
            };
            known.push(disruption.publish(id, ids));
        }
    }
    let mut all = Vec::new();
    for (number, group) in &groups {
        let incident = internal[number];
        let own = Some(*number).filter(|number| outages.contains_key(number));
        match own.or(group.continues).and_then(|it| outages.get_mut(&it)) {
            Some(outages) => annotate(outages, incident, &group.parts, ids),
            None => all.extend(announce(incident, &group.parts, ids)),
        }
    }
    all.extend(outages.into_values().flatten());
    for disruption in Disruption::split(unnamed) {
        let at = disruption.declared_at();
        if at + NAMING_DELAY <= view.now {
            all.push(disruption.publish(fingerprint(at.to_string().as_bytes()), ids));
        }
    }
    let from = time(view.first_day());
    all.retain(|it| it.incident.resolved.is_none_or(|end| from <= end));
    all.sort_by_key(|Published { incident, .. }| {
        let age = std::cmp::Reverse(incident.started);
        (incident.resolved.is_some(), age)
    });
    // The worst active incident must not be the one that is left out.
    let active = all.partition_point(|it| it.incident.resolved.is_none());
    if active > MAX_SHOWN {
        all[..active].sort_by_key(|it| std::cmp::Reverse(it.incident.impact));
    }
    all.truncate(MAX_SHOWN);
    all
}

/// Gives each episode to the first internal incident that is about it. Also returns the episodes
/// that have none.
fn group<'a>(
    view: &View<'a>,
    internal: &BTreeMap<u64, &'a Internal>,
) -> (BTreeMap<u64, Group<'a>>, Vec<Episode<'a>>) {
    let mut by_monitor = BTreeMap::<&str, Vec<(&Internal, &IncidentMember)>>::new();
    for incident in internal.values() {
        for member in &incident.members {
            let known = by_monitor.entry(&member.monitor).or_default();
            known.push((incident, member));
        }
    }
    let (mut groups, mut unnamed) = (BTreeMap::<u64, Group<'a>>::new(), Vec::new());
    for (component, spec) in view.spec.components.iter().enumerate() {
        for (monitor, left_at) in view.members.of(&spec.name) {
            // Without its timeline, it is not known which of a name's incidents the page may show.
            let Some(timeline) = view.timelines.get(monitor) else {
                continue;
            };
            let shown = timeline.visible_from()..left_at.unwrap_or(Ms::MAX);
            let mut own = by_monitor.get(monitor).cloned().unwrap_or_default();
            own.retain(|(it, _)| shown.contains(&ms(it.opened_at)));
            for &(incident, member) in &own {
                groups.entry(incident.id).or_default().parts.push(Part {
                    member,
                    component,
                    left_at,
                });
            }
            for mut episode in Episode::all(monitor, component, timeline, left_at, &own) {
                let about = own.iter().filter(|(it, member)| episode.is_in(it, member));
                let about: Vec<&Internal> = about.map(|(incident, _)| *incident).collect();
                let (Some(first), Some(last)) = (about.first(), about.last()) else {
                    unnamed.push(episode);
                    continue;
                };
                if let Some(at) = closed_at(last, &episode) {
                    episode.close(at);
                }
                for later in &about[1..] {
                    groups.entry(later.id).or_default().continues = Some(first.id);
                }
                groups.entry(first.id).or_default().episodes.push(episode);
            }
        }
    }
    (groups, unnamed)
}

/// Returns when a person closed an episode's incident. That still holds once the incident has
/// reopened, unless the monitor's state has changed since.
fn closed_at(incident: &Internal, episode: &Episode<'_>) -> Option<Ms> {
    let changed_at = episode.later.last().unwrap_or(&episode.first).at;
    let mut entries = incident.timeline.iter();
    let earlier = entries.find(|it| {
        it.event == TimelineEvent::Resolved
            && it.actor.is_some()
            && ms(it.at) >= changed_at
            && is_about(it, episode.monitor)
    });
    let present = incident
        .resolved_at
        .filter(|_| incident.resolved_by.is_some());
    earlier.map(|it| it.at).or(present).map(ms)
}

/// Returns the text from which an incident's public identifier is derived. Consecutive numbers would
/// reveal how many incidents are private.
fn key(incident: &Internal) -> String {
    format!("{} {}", incident.id, incident.opened_at)
}

fn is_about(entry: &TimelineEntry, monitor: &str) -> bool {
    entry.monitor.as_deref().is_none_or(|own| own == monitor)
}

fn is_revision(entry: &TimelineEntry) -> bool {
    entry.event == TimelineEvent::Note && entry.text.starts_with(NOTE_REVISION)
}

/// Returns whether a page can show an incident, and so its acknowledgement.
#[must_use]
pub fn may_show(page: &StatusPageSpec, incident: &Internal) -> bool {
    let has_public_note = incident.timeline.iter().any(|entry| entry.public);
    let is_about_service = incident.manual || incident.kind == IncidentKind::Availability;
    if incident.drill || !(is_about_service || has_public_note) {
        return false;
    }

    let own = BTreeSet::from_iter(
        incident
            .members
            .iter()
            .map(|member| member.monitor.as_str()),
    );
    let mut shown = page
        .components
        .iter()
        .flat_map(|component| &component.monitors);
    shown.any(|monitor| own.contains(monitor.as_str()))
}

/// Records when a note of each public incident was last corrected or withdrawn.
pub(super) fn mark_revised(public: &mut [Incident], internal: &[Internal]) {
    for incident in internal {
        let entries = &incident.timeline;
        let Some(revision) = entries.iter().rfind(|it| is_revision(it)) else {
            continue;
        };
        let id = fingerprint(key(incident).as_bytes());
        let is_own = |update: &Update| entries.iter().any(|it| it.at.0 == update.at);
        for shown in public
            .iter_mut()
            .filter(|it| it.id == id || it.updates.iter().any(is_own))
        {
            shown.revised = shown.revised.max(Some(revision.at.0));
        }
    }
}

/// Returns the update for an end that is not known to be a recovery.
fn closed() -> UpdateKind {
    UpdateKind::Note(Text::new(wording::CLOSED))
}

/// Returns the public notes and acknowledgements from the time in which the incident had a monitor
/// on the page.
fn actions<'a>(
    incident: &'a Internal,
    parts: &[Part<'_>],
) -> impl Iterator<Item = (&'a TimelineEntry, Update)> {
    let until = parts.iter().map(|it| it.left_at.unwrap_or(Ms::MAX)).max();
    let entries = incident.timeline.iter();
    let entries = entries.filter(move |entry| Some(ms(entry.at)) < until);
    entries.filter_map(|entry| {
        let kind = if entry.public {
            UpdateKind::Note(Text::new(&entry.text))
        } else if entry.event == TimelineEvent::Acknowledged {
            UpdateKind::Acknowledged
        } else {
            return None;
        };
        let at = entry.at.0;
        Some((entry, Update { at, kind }))
    })
}

/// Adds each action to the latest of `published`, which are oldest first, that had begun by then.
/// An action for one monitor goes to an incident of that monitor's components, if there is one.
fn annotate(published: &mut [Published], incident: &Internal, parts: &[Part<'_>], ids: &[String]) {
    for (entry, update) in actions(incident, parts) {
        let own = parts
            .iter()
            .filter(|part| is_about(entry, &part.member.monitor));
        let components: BTreeSet<&String> = own.map(|part| &ids[part.component]).collect();
        let mut candidates = Vec::from_iter(published.iter_mut().map(|shown| &mut shown.incident));
        let is_own =
            |shown: &&mut Incident| shown.components.iter().any(|id| components.contains(id));
        if entry.monitor.is_some() && candidates.iter().any(is_own) {
            candidates.retain(is_own);
        }

        let begun = candidates.partition_point(|shown| shown.started <= update.at);
        let Some(public) = candidates.get_mut(begun.saturating_sub(1)) else {
            continue;
        };
        let is_during = begun > 0 && public.resolved.is_none_or(|end| update.at <= end);
        if is_during || update.kind != UpdateKind::Acknowledged {
            // A note that comes with the end belongs before it.
            let is_earlier = |it: &Update| {
                it.at < update.at || it.at == update.at && Some(it.at) != public.resolved
            };
            let position = public.updates.partition_point(is_earlier);
            public.updates.insert(position, update);
        }
    }
}

/// Returns the public form of an incident without an outage, if a person has made it public.
fn announce(incident: &Internal, parts: &[Part<'_>], ids: &[String]) -> Option<Published> {
    // Withdrawing its last note must not hide a reported problem that continues.
    if !(incident.manual && !incident.is_resolved() && incident.timeline.iter().any(is_revision)) {
        actions(incident, parts).find(|(_, update)| update.kind != UpdateKind::Acknowledged)?;
    }
    // Other critical incidents, such as an expiring certificate, have not stopped the service.
    let is_about_service = incident.manual || incident.kind == IncidentKind::Availability;
    let impact = if is_about_service && incident.severity == IncidentSeverity::Critical {
        State::Outage
    } else {
        State::Degraded
    };
    let started = parts.iter().map(|part| part.member.since.0).min()?;
    let mut updates = vec![Update {
        at: started,
        kind: UpdateKind::Detected(State::Degraded),
    }];
    let ends: Vec<_> = parts.iter().map(|part| part.end(incident)).collect();
    let end = ends.iter().try_fold((0, true), |(last, all), end| {
        end.map(|(at, is_recovery)| (last.max(at), all && is_recovery))
    });
    let end = end.map(|(at, is_recovery)| Update {
        at: time(at).max(started),
        kind: if is_recovery {
            UpdateKind::Resolved
        } else {
            closed()
        },
    });
    let resolved = end.as_ref().map(|end| end.at);
    updates.extend(end);
    let affected = parts.iter().zip(&ends);
    let affected = affected.filter(|(_, end)| resolved.is_some() || end.is_none());
    let affected: BTreeSet<usize> = affected.map(|(part, _)| part.component).collect();
    let active = affected.iter().filter(|_| resolved.is_none());
    let mut published = Published {
        active: active.map(|component| (*component, impact)).collect(),
        incident: Incident {
            id: fingerprint(key(incident).as_bytes()),
            impact,
            components: affected.iter().map(|at| ids[*at].clone()).collect(),
            started,
            resolved,
            updates,
            revised: None,
            unobserved: None,
        },
    };
    annotate(std::slice::from_mut(&mut published), incident, parts, ids);
    Some(published)
}

impl Part<'_> {
    /// Returns when the part ended, and whether that was a recovery. Only a person ends a manual
    /// incident.
    fn end(&self, incident: &Internal) -> Option<(Ms, bool)> {
        let own = self.member.until.filter(|_| !incident.manual);
        let is_recovery = incident.manual || self.member.state == MemberState::Recovered;
        let end = own.or(incident.resolved_at);
        let end = end.map(|at| (ms(at), is_recovery));
        end.into_iter()
            .chain(self.left_at.map(|at| (at, false)))
            .min()
    }
}
