//! Derives the public data of a page.

use std::collections::BTreeMap;

use api_types::incidents::Incident as Internal;
use jiff::SignedDuration;
use jiff::tz::TimeZone;
use model::{Outcome, RegionState};
use record::Timeline;
use resource::{ComponentSpec, StatusPageSpec};
use verdict::{Ms, fails_noticed_check};

use super::{DAY, Members, incidents, ms, state, time};
use crate::{Component, Day, Incident, Page, State, Text, slugs};

/// A shorter interruption counts towards an incident's public duration.
const MIN_UNOBSERVED: Ms = 300_000;

/// The timelines by monitor name.
pub type Timelines = BTreeMap<String, Timeline>;

fn duration(ms: Ms) -> SignedDuration {
    SignedDuration::from_millis(ms.cast_signed())
}

/// Everything from which a page follows at one moment.
#[derive(Debug, Clone, Copy)]
pub struct View<'a> {
    /// The page's spec.
    pub spec: &'a StatusPageSpec,
    /// The page's members, to which the spec has been applied.
    pub members: &'a Members,
    /// The timelines of these members.
    pub timelines: &'a Timelines,
    /// The time.
    pub now: Ms,
}

impl View<'_> {
    /// Returns the start of the first day that the page shows.
    #[must_use]
    pub fn first_day(&self) -> Ms {
        (self.now / DAY + 1).saturating_sub(Ms::from(self.spec.days)) * DAY
    }

    /// Returns the page without its URL, regions and maintenance, and without the [`Self::days`] of
    /// its components.
    ///
    /// `internal` has the incidents of the members that did not end before [`Self::first_day`], in
    /// any order. If they could not be read, the page lists none, because their identifiers would
    /// change later.
    #[must_use]
    pub fn page(&self, name: &str, internal: Option<&[Internal]>) -> Page {
        let specs = &self.spec.components;
        let ids = slugs(specs.iter().map(|component| &*component.name));
        let components = specs.iter().zip(&ids);
        let mut components: Vec<_> = components.map(|(it, id)| self.component(it, id)).collect();
        let published = internal.map(|internal| incidents::publish(self, internal, &ids));
        let published = published.unwrap_or_default();
        for (position, state) in published.iter().flat_map(|it| &it.active) {
            let shown = &mut components[*position].state;
            // These two states claim nothing about the service.
            if !matches!(shown, State::NoData | State::Maintenance) {
                *shown = (*shown).max(*state);
            }
        }
        let mut incidents = Vec::from_iter(published.into_iter().map(|it| it.incident));
        incidents::mark_revised(&mut incidents, internal.unwrap_or_default());
        for incident in &mut incidents {
            incident.unobserved = self.unobserved(incident, &ids);
        }
        Page {
            name: name.to_owned(),
            title: Text::new(&self.spec.title),
            description: self.spec.description.as_deref().map(Text::new),
            link: None,
            has_logo: self.spec.logo.is_some(),
            url: None,
            updated: time(self.now),
            days: usize::from(self.spec.days),
            components,
            incidents,
            maintenance: Vec::new(),
            cancelled: Vec::new(),
        }
    }

    /// Returns the history of a component, oldest first.
    #[must_use]
    pub fn days(&self, component: &ComponentSpec) -> Vec<Day> {
        let members = self.members.of(&component.name);
        let members =
            members.filter_map(|(name, left_at)| Some((self.timelines.get(name)?, left_at)));
        let worst = Timeline::worst_of(members, self.now);

        let days = (self.first_day() / DAY..=self.now / DAY).map(|number| {
            let totals = worst.totals(&(number * DAY..(number + 1) * DAY));
            Day {
                date: TimeZone::UTC.to_datetime(time(number * DAY)).date(),
                operational: duration(totals.up),
                maintenance: duration(totals.maintenance),
                degraded: duration(totals.degraded),
                partial_outage: duration(totals.partial),
                outage: duration(totals.down),
                lost: duration(totals.lost),
            }
        });
        days.collect()
    }

    /// Returns the unobserved time of an incident, if it has much of it. `ids` identifies the components.
    fn unobserved(&self, incident: &Incident, ids: &[String]) -> Option<SignedDuration> {
        let ms = |at: jiff::Timestamp| ms(at.into());
        let period = ms(incident.started)..incident.resolved.map_or(self.now, ms);
        let components = self.spec.components.iter().zip(ids);
        let affected = components.filter(|(_, id)| incident.components.contains(id));
        let monitors = affected.flat_map(|(component, _)| self.members.of(&component.name));
        let timelines = monitors.filter_map(|(name, _)| self.timelines.get(name));
        let missing = timelines
            .map(|timeline| timeline.interrupted(&period))
            .max()?;
        (missing >= MIN_UNOBSERVED).then(|| duration(missing))
    }

    /// Returns the measured state of a monitor.
    #[must_use]
    pub fn state(&self, monitor: &str) -> State {
        let timeline = self.timelines.get(monitor);
        timeline.map_or(State::NoData, |timeline| state(timeline.present()))
    }

    fn component(&self, spec: &ComponentSpec, id: &str) -> Component {
        let monitors = || spec.monitors.iter().map(|monitor| monitor.as_str());
        let changes = monitors().filter_map(|monitor| self.timelines.get(monitor)?.changed_at());
        Component {
            id: id.to_owned(),
            name: Text::new(&spec.name),
            state: State::worst(monitors().map(|monitor| self.state(monitor))),
            since: changes.map(time).max(),
            regions: Vec::new(),
            days: Vec::new(),
            description: spec.description.as_deref().map(Text::new),
            group: spec.group.as_deref().map(Text::new),
            is_login_only: false,
        }
    }
}

/// Returns the public state of a monitor in a region where every probe is served, but some fail checks.
#[must_use]
pub fn served_region_state<'a>(
    monitor: State,
    outcomes: impl IntoIterator<Item = &'a Outcome>,
) -> State {
    let is_noticed = outcomes.into_iter().any(fails_noticed_check);
    if is_noticed && matches!(monitor, State::Degraded | State::PartialOutage) {
        State::Degraded
    } else {
        region_state(monitor, RegionState::Ok)
    }
}

/// Returns the public state of a monitor in one region. A region's failures are published only
/// once the monitor's state confirms them.
#[must_use]
pub const fn region_state(monitor: State, region: RegionState) -> State {
    match (monitor, region) {
        (State::NoData | State::Maintenance | State::Outage, _) => monitor,
        (_, RegionState::Blocked | RegionState::Unknown) => State::NoData,
        (State::Operational, _) | (_, RegionState::Ok) => State::Operational,
        (State::PartialOutage, RegionState::Failing) => State::Outage,
        (State::Degraded | State::PartialOutage, _) => monitor,
    }
}
