//! The fixed wording that the page, the feed and the JSON share.

use jiff::{SignedDuration, Timestamp};

use crate::{Component, Day, Incident, Maintenance, Page, State, UpdateKind};

/// A sentence names at most this many components, and counts the others.
const MAX_NAMED: usize = 3;

/// The note that ends an incident without a recovery.
pub(crate) const CLOSED: &str = "This incident was closed without a confirmed recovery.";
/// The note for an outage whose monitors no longer see the service.
pub(crate) const UNCONFIRMED: &str =
    "Our checks cannot currently confirm whether the service has recovered.";

impl Page {
    /// Returns the overall state in words, such as `All systems operational`.
    #[must_use]
    pub fn headline(&self) -> &'static str {
        let is_everywhere = self.is_uniform();
        match self.state() {
            State::Operational => "All systems operational",
            State::NoData if is_everywhere => "No data",
            State::NoData => "No known problems",
            State::Maintenance => "Maintenance in progress",
            State::Degraded => "Degraded performance",
            State::PartialOutage => "Partial outage",
            State::Outage if is_everywhere => "Major outage",
            State::Outage => "Some systems are down",
        }
    }

    /// Returns a sentence that names the components behind the headline.
    pub(crate) fn detail(&self) -> String {
        let state = self.state();
        let worst = self
            .components
            .iter()
            .filter(|it| self.state_of(it) == state);
        let worst: Vec<&Component> = worst.collect();
        let verb = if worst.len() == 1 { "is" } else { "are" };
        let names = list(worst.iter().copied());
        // Checks do not show what a person reported, or what they can no longer see.
        let is_reported = |it: &Incident| it.is_reported() && it.impact >= state;
        if self.active_incidents().any(is_reported) || worst.iter().any(|it| it.state != state) {
            return format!("An incident is affecting {names}.");
        }
        match state {
            State::Operational => "All checks are passing.".to_owned(),
            State::NoData if worst.len() == self.components.len() => {
                "No current measurements are available.".to_owned()
            }
            State::NoData => format!("No current measurements are available for {names}."),
            State::Maintenance => format!("{names} {verb} in maintenance."),
            State::Degraded => format!("{names} {verb} slow or returning intermittent errors."),
            State::PartialOutage => format!("{names} {verb} unavailable to some users."),
            State::Outage => format!("{names} {verb} unavailable."),
        }
    }

    /// Returns the names of the components with the given identifiers.
    pub(crate) fn names(&self, ids: &[String]) -> String {
        list(self.select(ids))
    }

    pub(crate) fn incident_title(&self, incident: &Incident) -> String {
        let what = match incident.impact {
            _ if incident.is_reported() => "Incident",
            State::Outage | State::PartialOutage => incident.impact.label(),
            State::Operational | State::NoData | State::Maintenance | State::Degraded => "Incident",
        };
        format!("{what} affecting {}", self.names(&incident.components))
    }

    pub(crate) fn maintenance_title(&self, maintenance: &Maintenance) -> String {
        format!("Maintenance of {}", self.names(&maintenance.components))
    }
}

impl Incident {
    /// Returns how a past incident ended: `Resolved`, or `Closed` without a recovery.
    pub(crate) fn ending(&self) -> &'static str {
        let mut kinds = self.updates.iter().rev().map(|update| &update.kind);
        let end = kinds.find(|kind| kind.is_closure() || **kind == UpdateKind::Resolved);
        end.unwrap_or(&UpdateKind::Resolved).label()
    }
}

impl Maintenance {
    pub(crate) fn period(&self) -> String {
        let is_one_day =
            self.from.strftime("%F").to_string() == self.until.strftime("%F").to_string();
        let until = self
            .until
            .strftime(if is_one_day { "%H:%M UTC" } else { TIME });
        format!("{} to {until}", self.from.strftime("%-d %b %Y, %H:%M"))
    }

    pub(crate) fn body(&self) -> String {
        format!("The service may be unavailable from {}.", self.period())
    }
}

/// The update that an acknowledgement posts.
pub const ACKNOWLEDGED: &str = "We are investigating the problem.";

impl UpdateKind {
    fn is_closure(&self) -> bool {
        matches!(self, Self::Note(text) if text.as_str() == CLOSED)
    }

    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::Detected(_) => "Detected",
            Self::Acknowledged => "Investigating",
            Self::Note(_) if self.is_closure() => "Closed",
            Self::Note(_) => "Update",
            Self::Resolved => "Resolved",
        }
    }

    pub(crate) fn body(&self) -> &str {
        match self {
            Self::Detected(State::Outage) => "Our checks show that the service is unavailable.",
            Self::Detected(State::PartialOutage) => {
                "Our checks show that the service is unavailable to some users."
            }
            Self::Detected(
                State::Operational | State::NoData | State::Maintenance | State::Degraded,
            ) => "We are aware of a problem with the service.",
            Self::Acknowledged => ACKNOWLEDGED,
            Self::Note(text) => text.as_str(),
            Self::Resolved => "This incident has been resolved.",
        }
    }
}

impl Day {
    /// Describes the day, such as `Outage for 12 min, maintenance for 1 h`.
    pub(crate) fn describe(&self) -> String {
        let parts = [
            (State::Outage, self.outage),
            (State::PartialOutage, self.partial_outage),
            (State::Degraded, self.degraded),
            (State::Maintenance, self.maintenance),
        ];
        let mut text = String::new();
        for (state, time) in parts {
            if time.is_positive() && state <= self.state() {
                let part = format!("{} for {}", state.label(), duration(time));
                if text.is_empty() {
                    text = part;
                } else {
                    text = format!("{text}, {}", part.to_lowercase());
                }
            }
        }
        if text.is_empty() {
            text.push_str(self.state().label());
        }
        text
    }
}

fn list<'a>(components: impl Iterator<Item = &'a Component>) -> String {
    let names: Vec<&str> = components
        .map(|component| component.name.as_str())
        .collect();
    match names.as_slice() {
        [] => "the service".to_owned(),
        [name] => (*name).to_owned(),
        [first @ .., last] if names.len() <= MAX_NAMED => {
            format!("{} and {last}", first.join(", "))
        }
        [first, second, others @ ..] => format!("{first}, {second} and {} others", others.len()),
    }
}

const TIME: &str = "%-d %b %Y, %H:%M UTC";

/// Formats a time for readers, such as `3 Mar 2026, 14:05 UTC`.
pub(crate) fn time(at: Timestamp) -> String {
    at.strftime(TIME).to_string()
}

/// Formats a time as RFC 3339 with milliseconds, as Statuspage does.
pub(crate) fn rfc3339(at: Timestamp) -> String {
    format!("{at:.3}")
}

/// Formats an incident's duration as alerts do, such as `5 min 27 s`. Both times are cut to whole
/// seconds, so that the result is the difference between the times that are shown.
pub(crate) fn elapsed(start: Timestamp, end: Timestamp) -> String {
    let seconds = end.as_second() - start.as_second();
    match (seconds / 60, seconds % 60) {
        (minutes @ 1..60, rest @ 1..) => format!("{minutes} min {rest} s"),
        _ => duration(SignedDuration::from_secs(seconds)),
    }
}

/// Formats a duration with at most two units, such as `1 h 5 min`.
pub(crate) fn duration(duration: SignedDuration) -> String {
    let minutes = duration.as_mins();
    match (minutes / 1440, minutes / 60 % 24, minutes % 60) {
        _ if minutes < 1 => format!("{} s", duration.as_secs().max(1)),
        (0, 0, minutes) => format!("{minutes} min"),
        (0, hours, 0) => format!("{hours} h"),
        (0, hours, minutes) => format!("{hours} h {minutes} min"),
        (days, 0, _) => format!("{days} d"),
        (days, hours, _) => format!("{days} d {hours} h"),
    }
}

/// Formats a count with its noun, such as `1 day` or `90 days`.
pub(crate) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
