//! What a channel needs to remember between the notifications of one incident.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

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
    /// The labels of the alert that Alertmanager may hold.
    #[serde(skip_serializing_if = "Labels::is_empty")]
    pub(crate) labels: Labels,
    /// Earlier labels, with the Unix milliseconds at which their alert ended.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) ended: Vec<(Labels, u64)>,
}
