//! Describes related episodes as one public incident.

use std::collections::{BTreeMap, BTreeSet};

use record::Service;
use verdict::Ms;

use super::episode::Episode;
use super::{Published, closed};
use crate::projection::{MINUTE, state, time};
use crate::{Incident, State, Text, Update, UpdateKind, wording};

/// A failure that follows a recovery within this time continues the same public incident.
const RELAPSE_WINDOW: Ms = 5 * MINUTE;

/// Episodes that overlap or closely follow each other, oldest first.
#[derive(Debug)]
pub(super) struct Disruption<'a>(Vec<Episode<'a>>);

impl<'a> Disruption<'a> {
    /// Divides episodes into disruptions, oldest first.
    pub(super) fn split(mut episodes: Vec<Episode<'a>>) -> Vec<Self> {
        episodes.sort_by_key(|episode| episode.first.at);
        let (mut all, mut until) = (Vec::<Self>::new(), Ms::MIN);
        for episode in episodes {
            let is_related = episode.first.at <= until.saturating_add(RELAPSE_WINDOW);
            until = until.max(episode.until());
            match all.last_mut().filter(|_| is_related) {
                Some(last) => last.0.push(episode),
                None => all.push(Self(vec![episode])),
            }
        }
        all
    }

    /// Returns when the first failure was declared.
    pub(super) fn declared_at(&self) -> Ms {
        self.0.first().map_or(0, |episode| episode.first.at)
    }

    /// Returns the public incident. While it is active, its impact and components are the present
    /// ones. `ids` identifies each component of the page.
    pub(super) fn publish(&self, id: String, ids: &[String]) -> Published {
        let mut changes = Vec::new();
        for (index, episode) in self.0.iter().enumerate() {
            let entries = std::iter::once(&episode.first).chain(&episode.later);
            changes.extend(entries.map(|entry| (entry.from, index, entry.service)));
        }
        changes.sort_by_key(|(at, ..)| *at);
        // The last measured state of each open episode, and whether that is also its present one.
        let mut open = BTreeMap::<usize, (State, bool)>::new();
        let (mut updates, mut shown) = (Vec::new(), None);
        let (mut worst, mut unrecovered) = (State::PartialOutage, BTreeSet::new());
        for (at, index, service) in changes {
            if service.is_failing() {
                unrecovered.remove(self.0[index].monitor);
                open.insert(index, (state(service), true));
                worst = worst.max(state(service));
            } else if service.is_serving() || service == Service::Unmonitored {
                unrecovered.extend((!service.is_serving()).then_some(self.0[index].monitor));
                open.remove(&index);
            } else if let Some((_, is_seen)) = open.get_mut(&index) {
                *is_seen = false;
            }
            let state = open.values().map(|(state, _)| *state).max();
            let present = state.map(|state| (state, open.values().any(|(_, is_seen)| *is_seen)));
            let kind = match present {
                _ if std::mem::replace(&mut shown, present) == present => continue,
                Some((state, true)) => UpdateKind::Detected(state),
                Some((_, false)) => UpdateKind::Note(Text::new(wording::UNCONFIRMED)),
                None if unrecovered.is_empty() => UpdateKind::Resolved,
                None => closed(),
            };
            updates.push(Update { at: time(at), kind });
        }
        let affected = |(position, _): &(usize, &String)| {
            let mut episodes = self.0.iter().enumerate();
            episodes.any(|(index, episode)| {
                episode.component == *position && (open.is_empty() || open.contains_key(&index))
            })
        };
        let components = ids.iter().enumerate().filter(affected);
        let active = open.iter();
        let active = active.map(|(index, (state, _))| (self.0[*index].component, *state));
        let incident = Incident {
            id,
            impact: shown.map_or(worst, |(state, _)| state),
            components: components.map(|(_, id)| id.clone()).collect(),
            started: updates.first().map(|it| it.at).unwrap_or_default(),
            resolved: updates.last().map(|it| it.at).filter(|_| open.is_empty()),
            updates,
            revised: None,
            unobserved: None,
        };
        Published {
            incident,
            active: active.collect(),
        }
    }
}
