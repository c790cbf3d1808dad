//! The channel types, including those that the released [`ChannelType`] cannot gain.

use serde::{Serialize, Serializer};

use super::google_chat::GoogleChatSpec;
use super::{ChannelSpec, ChannelType};

/// The `type` of a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Service {
    /// A type with its own variant of [`ChannelSpec`].
    Released(ChannelType),
    /// Google Chat.
    GoogleChat,
}

impl Service {
    /// Returns every type.
    pub fn all() -> impl Iterator<Item = Self> {
        ChannelType::ALL
            .iter()
            .copied()
            .map(Self::Released)
            .chain([Self::GoogleChat])
    }

    /// Returns the type with exactly this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::all().find(|service| service.as_str() == name)
    }

    /// Returns the type of a channel.
    #[must_use]
    pub fn of(spec: &ChannelSpec) -> Self {
        if GoogleChatSpec::within(spec).is_some() {
            Self::GoogleChat
        } else {
            Self::Released(spec.channel_type())
        }
    }

    /// Returns the name in files and in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Released(kind) => kind.as_str(),
            Self::GoogleChat => "google_chat",
        }
    }

    pub(super) const fn is_for_people(self) -> bool {
        match self {
            Self::Released(kind) => kind.is_for_people(),
            Self::GoogleChat => true,
        }
    }
}

#[derive(Serialize)]
struct Tagged<T> {
    #[serde(rename = "type")]
    tag: &'static str,
    #[serde(flatten)]
    spec: T,
}

impl Serialize for ChannelSpec {
    fn serialize<S: Serializer>(&self, output: S) -> Result<S::Ok, S::Error> {
        let tag = Service::of(self).as_str();
        if let Some(spec) = GoogleChatSpec::within(self) {
            return Tagged { tag, spec }.serialize(output);
        }

        match self {
            Self::Slack(spec) => Tagged { tag, spec }.serialize(output),
            Self::PagerDuty(spec) => Tagged { tag, spec }.serialize(output),
            Self::Teams(spec) => Tagged { tag, spec }.serialize(output),
            Self::Discord(spec) => Tagged { tag, spec }.serialize(output),
            Self::Telegram(spec) => Tagged { tag, spec }.serialize(output),
            Self::Ntfy(spec) => Tagged { tag, spec }.serialize(output),
            Self::Email(spec) => Tagged { tag, spec }.serialize(output),
            Self::Webhook(spec) => Tagged { tag, spec }.serialize(output),
            Self::Alertmanager(spec) => Tagged { tag, spec }.serialize(output),
        }
    }
}
