//! The list of incidents.

use std::collections::BTreeMap;

use api_types::Time;
use api_types::incidents::{Incident, IncidentKind};
use askama::Template;

use super::Recovery;
use crate::format::{Moment as _, Number as _, Text as _, encode};
use crate::state::{Stateful as _, Tone};
use crate::{Frame, Notice};

/// The query parameters besides `state` and `monitor`. An absent text is empty.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct IncidentFilters<'a> {
    /// Words in the incident.
    pub search: &'a str,
    /// Its highest severity.
    pub severity: &'a str,
    /// Its kind.
    pub kind: &'a str,
    /// Start of the period that it overlaps.
    pub from: Option<Time>,
    /// End of that period.
    pub to: Option<Time>,
}

impl IncidentFilters<'_> {
    /// Returns the filters that are set, each as `&NAME=VALUE`.
    #[must_use]
    pub fn query(&self) -> String {
        let [from, to] =
            [self.from, self.to].map(|time| time.map(|time| time.to_string()).unwrap_or_default());
        let all = [
            ("search", self.search),
            ("severity", self.severity),
            ("kind", self.kind),
            ("from", &from),
            ("to", &to),
        ];

        let set = all.into_iter().filter(|(_, value)| !value.is_empty());
        Vec::from_iter(set.map(|(name, value)| format!("&{name}={}", encode(value)))).concat()
    }
}

/// `GET /ui/incidents?state=open|resolved&monitor=NAME&after=ID`. `open` includes acknowledged
/// incidents.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "incidents.html")]
pub struct IncidentsPage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// One page of incidents, newest first.
    pub incidents: &'a [Incident],
    /// The `state` parameter, or an empty string.
    pub state: &'a str,
    /// The `monitor` parameter, or an empty string.
    pub monitor: &'a str,
    /// The value of `after` for the next page.
    pub next: Option<&'a str>,
    /// The IDs of the incidents that are false alarms.
    pub false_alarms: &'a [u64],
    /// When each recovering incident resolves, by its ID.
    pub closings: &'a BTreeMap<u64, Time>,
    /// The further filters.
    pub filters: IncidentFilters<'a>,
}

impl IncidentsPage<'_> {
    fn recovery(&self, incident: &Incident) -> Option<Recovery> {
        Recovery::of(
            incident,
            self.closings.get(&incident.id).copied(),
            self.frame.now,
        )
    }

    fn is_false_alarm(&self, incident: &Incident) -> bool {
        self.false_alarms.contains(&incident.id)
    }
}

impl IncidentsPage<'_> {
    fn url(&self, state: &str) -> String {
        format!(
            "/ui/incidents?state={}&monitor={}",
            encode(state),
            encode(self.monitor)
        )
    }

    /// Returns the unresolved incidents, most severe first, the snoozed and the resolved ones, with headings.
    fn groups(&self) -> impl Iterator<Item = (&'static str, Vec<&Incident>)> {
        let (resolved, mut open): (Vec<_>, Vec<_>) =
            self.incidents.iter().partition(|i| i.is_resolved());
        open.sort_by_key(|incident| incident.tone());
        let is_snoozed = |incident: &&Incident| self.frame.snoozed_until(&incident.id).is_some();
        let (snoozed, resolved) = resolved.into_iter().partition(is_snoozed);
        [("Open", open), ("Snoozed", snoozed), ("Resolved", resolved)]
            .into_iter()
            .filter(|(_, group)| !group.is_empty())
    }
}
