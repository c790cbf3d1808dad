//! The events that channels are notified about.

use api_types::deploys::Deploy;
use api_types::gate_evidence::Decision;
use api_types::gates::Gate;
use api_types::incidents::Incident;
use api_types::is_closed_without_recovery;
use serde::{Deserialize, Serialize};

use crate::context::Context;
use crate::message::Message;

/// One event for one channel, with everything that is needed to send it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Notification {
    /// Identifies the notification across retries. Receivers see it as `webhook-id` or in
    /// `Message-ID`.
    pub id: String,
    /// When the event happened, in Unix milliseconds.
    pub at_ms: u64,
    /// The event's page in the web UI.
    pub link: Option<String>,
    /// The monitor's owner, for a deploy or a gate. An incident's members carry their own.
    pub owner: Option<String>,
    /// The URL of the monitor's runbook, for a deploy or a gate.
    pub runbook: Option<String>,
    /// What happened.
    pub event: Event,
    /// What the message reports in addition to the event.
    #[serde(flatten, deserialize_with = "context_or_default")]
    pub(crate) context: Context,
}

/// Reads a stored context. One that cannot be read must not cancel a page.
fn context_or_default<'de, D: serde::Deserializer<'de>>(input: D) -> Result<Context, D::Error> {
    let fields = serde_json::Value::deserialize(input)?;
    Ok(serde_json::from_value(fields).unwrap_or_default())
}

impl Notification {
    /// Creates a notification without a link or contacts.
    #[must_use]
    pub fn new(id: impl Into<String>, at_ms: u64, event: Event) -> Self {
        Self {
            id: id.into(),
            at_ms,
            link: None,
            owner: None,
            runbook: None,
            event,
            context: Context::default(),
        }
    }

    /// Returns the first line of the message.
    #[must_use]
    pub fn headline(&self) -> String {
        Message::of(self).headline
    }

    /// Returns the whole message as plain text.
    #[must_use]
    pub fn text(&self) -> String {
        Message::of(self).plain(usize::MAX)
    }

    /// Returns the ID in a form that is valid in a header. Standard Webhooks forbids a dot in it.
    pub(crate) fn header_id(&self) -> String {
        let safe = |c: char| {
            if c.is_ascii_alphanumeric() || c == '-' {
                c
            } else {
                '_'
            }
        };
        self.id.chars().take(128).map(safe).collect()
    }
}

/// What a notification reports.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    /// The current state of an incident.
    Incident {
        /// Why the channel is notified.
        change: Change,
        /// The incident, with the members that are routed to the channel.
        incident: Box<Incident>,
    },
    /// A summary of incidents that opened too quickly to be sent one by one.
    Digest {
        /// Some or all of the incidents.
        incidents: Vec<DigestEntry>,
        /// The number of incidents, including those that are not listed.
        total: usize,
    },
    /// A deploy was recorded.
    Deploy {
        /// The deploy.
        deploy: Box<Deploy>,
    },
    /// A gate reached a decision.
    Gate {
        /// The gate.
        gate: Box<Gate>,
    },
    /// An operator is testing the channel.
    Test {
        /// The channel's name.
        channel: String,
    },
}

impl Event {
    /// Returns the event's name, such as `incident.opened`.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Incident { change, .. } => change.event_name(),
            Self::Digest { .. } => "incident.digest",
            Self::Deploy { .. } => "deploy.created",
            Self::Gate { gate } => match gate.decision.known() {
                Some(Decision::Promote) => "gate.promote",
                Some(Decision::Rollback) => "gate.rollback",
                Some(Decision::Inconclusive | Decision::Pending) | None => "gate.inconclusive",
            },
            Self::Test { .. } => "channel.test",
        }
    }

    /// Returns the change and the incident, if the event is about one incident.
    pub(crate) fn incident(&self) -> Option<(Change, &Incident)> {
        match self {
            Self::Incident { change, incident } => Some((*change, incident)),
            Self::Digest { .. } | Self::Deploy { .. } | Self::Gate { .. } | Self::Test { .. } => {
                None
            }
        }
    }
}

/// Why a channel is notified about an incident.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// The incident was opened or reopened.
    Opened,
    /// Its severity, members, evidence or notes changed.
    Updated,
    /// Somebody acknowledged it.
    Acknowledged,
    /// It was resolved, or it is no longer routed to the channel.
    Resolved,
    /// It is still open and not acknowledged.
    Reminder,
    /// It was not acknowledged in time.
    Escalation,
}

impl Change {
    /// Returns the name by which deliveries list this change.
    #[must_use]
    pub const fn event_name(self) -> &'static str {
        match self {
            Self::Opened => "incident.opened",
            Self::Updated => "incident.updated",
            Self::Acknowledged => "incident.acknowledged",
            Self::Resolved => "incident.resolved",
            Self::Reminder => "incident.reminder",
            Self::Escalation => "incident.escalation",
        }
    }
}

/// An incident in a digest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DigestEntry {
    /// The incident's number.
    pub id: u64,
    /// `critical` or `warning`.
    pub severity: String,
    /// The incident's title.
    pub title: String,
    /// Whether the incident is already resolved.
    pub is_resolved: bool,
}

impl DigestEntry {
    /// Summarises `incident`.
    #[must_use]
    pub fn of(incident: &Incident) -> Self {
        let mut title = incident.title.clone();
        if is_closed_without_recovery(incident) {
            title += " (closed without a recovery)";
        }
        Self {
            id: incident.id,
            severity: incident.severity.to_string(),
            title,
            is_resolved: incident.is_resolved(),
        }
    }

    /// Returns whether the incident is open and critical.
    pub(crate) fn is_critical(&self) -> bool {
        !self.is_resolved && self.severity == "critical"
    }
}
