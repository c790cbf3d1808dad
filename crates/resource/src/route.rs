//! Routes, which decide which channels receive an event.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::monitor::{FieldError, label_problems};
use model::{MonitorId, Period};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::checks::{Checks, MAX_MONITORS, is_name, with_pointers};
use crate::{IncidentKind, IncidentSeverity};

/// Maximum number of channels in a route, and in its escalation.
const MAX_CHANNELS: usize = 32;
/// Minimum time before a reminder or an escalation.
const MIN_DELAY: Duration = Duration::from_secs(1);

/// A rule that sends matching events to channels. All matching routes apply.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RouteSpec {
    /// The conditions that an event must meet. Default: none, so every event matches.
    #[serde(default, rename = "match")]
    pub matcher: RouteMatch,
    /// Names of the channels to notify, at most 32. A route with an empty list leaves the monitors that
    /// it matches without alerts, unless another route matches them too.
    pub channels: Vec<String>,
    /// The types of events to send. Default: `[incident]`.
    #[serde(default = "default_events")]
    pub events: BTreeSet<RouteEvent>,
    /// Time between reminders of an unacknowledged incident, up to 24 h, or `never`. Default: 4 h.
    #[serde(default)]
    pub repeat: Repeat,
    /// More channels to notify if an incident stays unacknowledged. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub escalate: Option<Escalation>,
    /// Whether an acknowledged incident gets a reminder after each week without a message. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub weekly_reminder: bool,
}

/// The conditions of a route. An event must meet all that are set.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RouteMatch {
    /// The monitor must be one of these, at most 1,000. Default: any monitor.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub monitors: Vec<MonitorId>,
    /// The monitor must have all of these labels.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// The incident must be of one of these kinds. Default: any kind.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub kinds: BTreeSet<IncidentKind>,
    /// The incident must have at least this severity. Default: `warning`.
    pub min_severity: IncidentSeverity,
}

/// The channels to notify when an incident stays unacknowledged.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Escalation {
    /// How long the incident must stay unacknowledged, up to 24 h.
    pub after: Period,
    /// Names of the channels to notify then, 1 to 32.
    pub channels: Vec<String>,
}

model::closed_words! {
    /// A type of event that a route can send.
    pub enum RouteEvent ("event") {
        /// An incident opened, changed or was resolved.
        Incident = "incident",
        /// A deploy was recorded.
        Deploy = "deploy",
        /// A gate decided.
        Gate = "gate",
    }
}

fn default_events() -> BTreeSet<RouteEvent> {
    BTreeSet::from([RouteEvent::Incident])
}

/// The time between reminders.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Repeat {
    /// A reminder is sent at this interval.
    Every(Period),
    /// No reminders are sent.
    Never,
}

impl Repeat {
    /// Returns the time between reminders, or `None` if there are none.
    #[must_use]
    pub const fn interval(self) -> Option<Duration> {
        match self {
            Self::Every(period) => Some(period.duration()),
            Self::Never => None,
        }
    }
}

impl Default for Repeat {
    fn default() -> Self {
        Self::Every(Period::seconds(4 * 3600))
    }
}

impl std::fmt::Display for Repeat {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Every(period) => period.fmt(f),
            Self::Never => f.write_str("never"),
        }
    }
}

impl Serialize for Repeat {
    fn serialize<S: serde::Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Repeat {
    fn deserialize<D: serde::Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let text = String::deserialize(input)?;
        if text.trim().eq_ignore_ascii_case("never") {
            return Ok(Self::Never);
        }
        text.parse().map(Self::Every).map_err(|error| {
            serde::de::Error::custom(format!("{error}; `never` turns reminders off"))
        })
    }
}

impl JsonSchema for Repeat {
    fn schema_name() -> Cow<'static, str> {
        "Repeat".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let pattern = "^(never|([0-9]+(ms|s|m|h|d))+)$";
        schemars::json_schema!({ "type": "string", "pattern": pattern })
    }
}

impl RouteSpec {
    /// Creates a route that sends every incident to `channels`.
    #[must_use]
    pub fn new(channels: Vec<String>) -> Self {
        Self {
            matcher: RouteMatch::default(),
            channels,
            events: default_events(),
            repeat: Repeat::default(),
            escalate: None,
            weekly_reminder: false,
        }
    }

    /// Returns whether the route leaves monitors without alerts on purpose.
    #[must_use]
    pub const fn is_silent(&self) -> bool {
        self.channels.is_empty()
    }

    /// Returns every channel that the route names, with its JSON Pointer.
    #[must_use]
    pub fn channel_references(&self) -> Vec<(String, &String)> {
        let mut all = with_pointers("/channels", &self.channels);
        if let Some(escalate) = &self.escalate {
            all.extend(with_pointers("/escalate/channels", &escalate.channels));
        }
        all
    }

    /// Validates the field values and returns all errors.
    #[must_use]
    pub fn problems(&self) -> Vec<FieldError> {
        let mut checks = Checks(label_problems("/match/labels", &self.matcher.labels));
        checks.distinct("/match/monitors", &self.matcher.monitors, MAX_MONITORS);
        let mut lists = Vec::new();
        if self.is_silent() {
            self.check_silent(&mut checks);
        } else {
            lists.push(("/channels", &self.channels));
        }
        let too_short = "is out of range; it must be between 1s and 24h";
        if let Some(escalate) = &self.escalate {
            lists.push(("/escalate/channels", &escalate.channels));
            let is_long_enough = escalate.after.duration() >= MIN_DELAY;
            checks.require(is_long_enough, "/escalate/after", too_short);
            let detail = "has no effect, because only incidents escalate; add `incident` to \
                          `events` or remove it";
            let has_incidents = self.events.contains(&RouteEvent::Incident);
            checks.require(has_incidents, "/escalate", detail);
        }
        for (pointer, channels) in lists {
            let detail = "must name at least one channel";
            checks.require(!channels.is_empty(), pointer, detail);
            checks.distinct(pointer, channels, MAX_CHANNELS);
        }
        // The value is not quoted, because a user may have put a channel's URL here.
        for (pointer, name) in self.channel_references() {
            let detail = "must be the name of a channel: 1 to 63 characters from a-z, 0-9 and -";
            checks.require(is_name(name), &pointer, detail);
        }
        let detail = "must contain at least one of: incident, deploy, gate";
        checks.require(!self.events.is_empty(), "/events", detail);
        let is_long_enough = self.repeat.interval().is_none_or(|time| time >= MIN_DELAY);
        checks.require(is_long_enough, "/repeat", too_short);
        checks.0
    }

    fn check_silent(&self, checks: &mut Checks) {
        let matcher = &self.matcher;
        let is_valid = !(matcher.monitors.is_empty() && matcher.labels.is_empty())
            && matcher.min_severity == IncidentSeverity::Warning
            && self.events == default_events()
            && self.escalate.is_none();
        let detail = "must name at least one channel; to leave monitors without alerts, match them by \
                      `monitors` or `labels`, and omit `min_severity`, `events` and `escalate`";
        checks.require(is_valid, "/channels", detail);
    }
}
