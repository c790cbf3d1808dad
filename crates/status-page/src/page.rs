//! The data from which a status page is rendered.

use jiff::{SignedDuration, Timestamp};

use crate::{Day, Text};

/// The public state of a service, ordered from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// The service works.
    Operational,
    /// The state is not known.
    NoData,
    /// The service is in maintenance.
    Maintenance,
    /// The service is slow or has intermittent errors.
    Degraded,
    /// The service is unavailable to some users.
    PartialOutage,
    /// The service is unavailable.
    Outage,
}

impl State {
    /// Returns the worst of `states`, or [`Self::NoData`] if there are none.
    pub fn worst(states: impl IntoIterator<Item = Self>) -> Self {
        states.into_iter().max().unwrap_or(Self::NoData)
    }

    /// Returns the state's identifier, such as `partial_outage`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Operational => "operational",
            Self::NoData => "no_data",
            Self::Maintenance => "maintenance",
            Self::Degraded => "degraded",
            Self::PartialOutage => "partial_outage",
            Self::Outage => "outage",
        }
    }

    /// Returns the words that readers see, such as `Partial outage`.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Operational => "Operational",
            Self::NoData => "No data",
            Self::Maintenance => "Maintenance",
            Self::Degraded => "Degraded",
            Self::PartialOutage => "Partial outage",
            Self::Outage => "Outage",
        }
    }
}

/// Everything that a status page publishes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// The name in the page's path.
    pub name: String,
    /// The heading.
    pub title: Text,
    /// The text below the title.
    pub description: Option<Text>,
    /// The `http` or `https` URL of the owner's website, and its host.
    pub link: Option<(String, String)>,
    /// Whether the file `logo` exists.
    pub has_logo: bool,
    /// The page's own absolute URL, if it is known. Otherwise the feed uses relative links.
    pub url: Option<String>,
    /// When the data was read.
    pub updated: Timestamp,
    /// The number of days of history.
    pub days: usize,
    /// The components, in display order.
    pub components: Vec<Component>,
    /// Active and past incidents, newest first.
    pub incidents: Vec<Incident>,
    /// Active and planned maintenance, earliest first.
    pub maintenance: Vec<Maintenance>,
    /// The maintenance that was announced, and cancelled before its start.
    pub cancelled: Vec<Cancellation>,
}

impl Page {
    /// Returns the worst state of the components and the active incidents.
    #[must_use]
    pub fn state(&self) -> State {
        let components = self.components.iter().map(|component| component.state);
        State::worst(components.chain(self.active_incidents().map(Incident::state)))
    }

    /// Returns the worst state of a component and its active incidents.
    pub(crate) fn state_of(&self, component: &Component) -> State {
        let incidents = self.active_incidents();
        let own = incidents.filter(|incident| incident.components.contains(&component.id));
        own.map(Incident::state).fold(component.state, State::max)
    }

    /// Returns whether every component has the overall state.
    pub(crate) fn is_uniform(&self) -> bool {
        let state = self.state();
        self.components.iter().all(|it| self.state_of(it) == state)
    }

    /// Returns the components with the given [identifiers](Component::id), in display order.
    pub(crate) fn select<'a>(&'a self, ids: &'a [String]) -> impl Iterator<Item = &'a Component> {
        let components = self.components.iter();
        components.filter(|component| ids.contains(&component.id))
    }

    /// Returns the components without a group, and then each group in the order of first use.
    pub(crate) fn grouped(&self) -> Vec<(Option<&Text>, Vec<&Component>)> {
        let mut all = vec![(None, Vec::new())];
        for component in &self.components {
            let group = component.group.as_ref();
            match all.iter_mut().find(|(known, _)| *known == group) {
                Some((_, members)) => members.push(component),
                None => all.push((group, vec![component])),
            }
        }
        all
    }

    pub(crate) fn active_incidents(&self) -> impl Iterator<Item = &Incident> {
        let incidents = self.incidents.iter();
        incidents.filter(|incident| incident.resolved.is_none())
    }
}

/// A part of the service, as its users know it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Component {
    /// The identifier in badge paths and JSON, from [`slugs`](crate::slugs).
    pub id: String,
    /// The public name.
    pub name: Text,
    /// The current state.
    pub state: State,
    /// When the state last changed, if it ever did.
    pub since: Option<Timestamp>,
    /// The current state in each published region.
    pub regions: Vec<Region>,
    /// The history, oldest first. The last day is today.
    pub days: Vec<Day>,
    /// The text below the name.
    pub description: Option<Text>,
    /// The heading under which it is listed.
    pub group: Option<Text>,
    /// Whether its monitors check only the login.
    pub is_login_only: bool,
}

/// The state of a component in one region.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Region {
    /// The public name.
    pub name: Text,
    /// The current state.
    pub state: State,
}

/// A disruption. Its title is derived from its impact and components.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Incident {
    /// A stable identifier of letters and digits.
    pub id: String,
    /// The present state of an active incident, or the worst state during a past one.
    pub impact: State,
    /// The identifiers of the affected components.
    pub components: Vec<String>,
    /// When the incident began.
    pub started: Timestamp,
    /// When the incident ended, or `None` while it is active.
    pub resolved: Option<Timestamp>,
    /// The public timeline, oldest first.
    pub updates: Vec<Update>,
    /// When a note was last corrected or withdrawn.
    pub revised: Option<Timestamp>,
    /// How much of it was not observed, if that is more than a restart takes.
    pub unobserved: Option<SignedDuration>,
}

impl Incident {
    /// Returns the best state that a page may claim while the incident is active.
    fn state(&self) -> State {
        self.impact.max(State::Degraded)
    }

    /// Returns whether only a person has reported the incident, and no check.
    pub(crate) fn is_reported(&self) -> bool {
        let first = self.updates.iter().find_map(|update| match update.kind {
            UpdateKind::Detected(state) => Some(state),
            UpdateKind::Acknowledged | UpdateKind::Note(_) | UpdateKind::Resolved => None,
        });
        first.unwrap_or(self.impact) < State::PartialOutage
    }

    /// Returns the time of the latest update.
    pub(crate) fn updated(&self) -> Timestamp {
        let times = self.updates.iter().map(|update| update.at);
        times.chain(self.resolved).max().unwrap_or(self.started)
    }
}

/// An entry in an incident's public timeline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Update {
    /// When the entry was added.
    pub at: Timestamp,
    /// What happened.
    pub kind: UpdateKind,
}

/// The kinds of timeline entries. All except notes have fixed wording.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UpdateKind {
    /// The disruption began, changed or returned, with this impact.
    Detected(State),
    /// An operator acknowledged the incident.
    Acknowledged,
    /// An operator published a note.
    Note(Text),
    /// The incident ended.
    Resolved,
}

/// A period of active or planned maintenance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Maintenance {
    /// The identifiers of the affected components.
    pub components: Vec<String>,
    /// The start of the period.
    pub from: Timestamp,
    /// The end of the period.
    pub until: Timestamp,
    /// When it was planned, if that is known.
    pub planned_at: Option<Timestamp>,
    /// The operators' texts about it.
    pub texts: Vec<Text>,
}

impl Maintenance {
    /// How long before its start a period is published.
    pub const NOTICE: SignedDuration = SignedDuration::from_hours(14 * 24);

    /// Returns when the period was published: when it was planned, but at most [`Self::NOTICE`] before
    /// its start. This is the same on every request, so feed readers do not report the period again.
    #[must_use]
    pub fn published(&self, now: Timestamp) -> Timestamp {
        let due = self.from.checked_sub(Self::NOTICE).unwrap_or(now).min(now);
        due.max(self.planned_at.unwrap_or_default())
    }

    /// Returns the fixed wording about the period, followed by the operators' texts.
    pub(crate) fn announcement(&self) -> String {
        self.texts
            .iter()
            .fold(self.body(), |body, text| format!("{body}\n{text}"))
    }

    /// Returns an identifier that is stable while the period does not change.
    pub(crate) fn id(&self) -> String {
        format!("{:x}{:x}", self.from.as_second(), self.until.as_second())
    }
}

/// Maintenance that will not take place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cancellation {
    /// The period as it was announced.
    pub period: Maintenance,
    /// When it was announced.
    pub published: Timestamp,
    /// When the page first lacked it.
    pub at: Timestamp,
}
