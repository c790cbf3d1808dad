//! What a channel needs to remember between the notifications of one incident.

use std::collections::{BTreeMap, BTreeSet};

use api_types::incidents::{Incident, IncidentSeverity};
use aws_lc_rs::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::notification::{Change, Event};

/// The labels of an Alertmanager alert.
pub(crate) type Labels = BTreeMap<String, String>;

/// The state of one incident on one channel. It contains no secret.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ChannelState {
    /// A hash of the destination. The other fields are discarded when it changes.
    pub(crate) destination: String,
    /// Whether the last delivered notification left the incident open on this channel.
    pub(crate) is_open: bool,
    /// Whether the incident was critical in that notification.
    pub(crate) is_critical: bool,
    /// The first message: Slack's `ts`, Telegram's `message_id` or a mail's `Message-ID`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) thread: Option<String>,
    /// The Slack channel's ID, or the Telegram chat's ID after a migration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) chat: Option<String>,
    /// The progress of a mail that has reached only some of its recipients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) mailed: Option<Mailed>,
    /// The labels of the alert that Alertmanager may hold.
    #[serde(skip_serializing_if = "Labels::is_empty")]
    pub(crate) labels: Labels,
    /// Earlier labels, with the Unix milliseconds at which their alert ended.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) ended: Vec<(Labels, u64)>,
    /// Whether Alertmanager has not accepted the latest of those ends yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_unsent_end: bool,
    /// Hashes of the members and the message that a webhook has received, while its lists are cut.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) announced: BTreeSet<u64>,
    pub(crate) pages: Pages,
    /// Whether the message that is being sent is *quiet*: a warning that must not open an alert.
    #[serde(skip)]
    pub(crate) is_quiet: bool,
}

/// Identifies one request for attention, such as an opening or a rise in severity. The messages that
/// follow it belong to the same page. An alert that was stored without pages has page 0.
pub(crate) type Page = u64;

/// The pages of one incident at one destination.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Pages {
    /// The page of the message that is being sent.
    pub(crate) current: Page,
    /// The latest page that the destination accepted.
    pub(crate) accepted: Page,
    /// The page for which Alertmanager's labels were chosen.
    pub(crate) labelled: Page,
    /// The pages that the destination may have received, and that have not been ended.
    pub(crate) held: BTreeSet<Page>,
}

impl ChannelState {
    /// Returns whether the destination has not yet accepted the page of the message being sent.
    pub(crate) const fn is_new_page(&self) -> bool {
        !self.is_open || self.pages.accepted != self.pages.current
    }

    /// Returns whether a quiet message leaves an alert open. It ends a critical one, whose severity
    /// has fallen.
    pub(crate) fn keeps_alert(&self, change: Change) -> bool {
        self.is_open && !self.is_critical && change != Change::Resolved
    }

    /// Records that the destination accepted a message.
    pub(crate) fn accept(&mut self, event: &Event) {
        let Some((change, incident)) = event.incident() else {
            return;
        };
        if self.is_quiet {
            if !self.keeps_alert(change) {
                self.is_open = false;
                self.is_critical = false;
                self.pages.held.clear();
            }
        } else {
            self.is_open = change != Change::Resolved;
            self.is_critical = incident.severity == IncidentSeverity::Critical;
            self.has_unsent_end = false;
            self.pages.accepted = self.pages.current;
            self.pages.held = BTreeSet::from_iter(self.is_open.then_some(self.pages.current));
        }
    }
}

/// Returns a hash that can be stored, because it is the same in every release.
pub(crate) fn hash(value: &Value) -> u64 {
    let hash = digest(&SHA256, value.to_string().as_bytes());
    let bytes = hash.as_ref().iter().take(6);
    bytes.fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// Returns the key under which a destination knows one page of an incident.
pub(crate) fn alert_key(incident: &Incident, page: Page) -> String {
    // The time distinguishes coordinators that share a service, whose incident numbers overlap.
    let (id, opened_ms) = (incident.id, incident.opened_at.0.as_millisecond());
    match page {
        0 => format!("parallax-incident-{id}-{opened_ms}"),
        page => format!("parallax-incident-{id}-{opened_ms}-{page:x}"),
    }
}

/// The recipients that have received a mail, so that a retry goes only to the others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Mailed {
    pub(crate) message_id: String,
    pub(crate) reached: BTreeSet<String>,
}
