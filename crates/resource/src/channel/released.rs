//! The released channel types, which cannot gain a variant, and their conversion to [`Channel`].
//!
//! The released containers, such as `ResourceSet`, hold this form. In it, Google Chat is a Slack
//! webhook with a `base_url`, which no valid Slack webhook has.

use std::borrow::Cow;
use std::collections::BTreeMap;

use model::monitor::{FieldError, Secret};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

use super::{
    AlertmanagerSpec, Channel, DiscordSpec, EmailSpec, GoogleChatSpec, NtfySpec, PagerDutySpec,
    SlackSpec, TeamsSpec, TelegramSpec, WebhookSpec,
};

const GOOGLE_CHAT_BASE_URL: &str = "https://chat.googleapis.com";

model::closed_words! {
    /// The service that a channel sends to.
    pub enum ChannelType ("channel type") {
        /// Slack.
        Slack = "slack",
        /// PagerDuty Events API v2.
        PagerDuty = "pagerduty",
        /// Microsoft Teams.
        Teams = "teams",
        /// Discord.
        Discord = "discord",
        /// Telegram.
        Telegram = "telegram",
        /// ntfy.
        Ntfy = "ntfy",
        /// Email over SMTP.
        Email = "email",
        /// A webhook that follows the Standard Webhooks specification.
        Webhook = "webhook",
        /// Prometheus Alertmanager.
        Alertmanager = "alertmanager",
    }
}

/// A destination for notifications. `type` selects the service and the other fields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChannelSpec {
    /// Slack, through an incoming webhook or a bot token.
    Slack(SlackSpec),
    /// PagerDuty Events API v2.
    PagerDuty(PagerDutySpec),
    /// A Microsoft Teams workflow.
    Teams(TeamsSpec),
    /// A Discord webhook.
    Discord(DiscordSpec),
    /// A Telegram bot.
    Telegram(TelegramSpec),
    /// An ntfy topic.
    Ntfy(NtfySpec),
    /// Email over SMTP.
    Email(EmailSpec),
    /// A webhook that follows the Standard Webhooks specification.
    Webhook(WebhookSpec),
    /// Prometheus Alertmanager.
    Alertmanager(AlertmanagerSpec),
}

impl From<&ChannelSpec> for Channel {
    fn from(spec: &ChannelSpec) -> Self {
        match spec.clone() {
            ChannelSpec::Slack(SlackSpec {
                url: Some(url),
                base_url: Some(base_url),
                ..
            }) if base_url == GOOGLE_CHAT_BASE_URL => Self::GoogleChat(GoogleChatSpec { url }),
            ChannelSpec::Slack(spec) => Self::Slack(spec),
            ChannelSpec::PagerDuty(spec) => Self::PagerDuty(spec),
            ChannelSpec::Teams(spec) => Self::Teams(spec),
            ChannelSpec::Discord(spec) => Self::Discord(spec),
            ChannelSpec::Telegram(spec) => Self::Telegram(spec),
            ChannelSpec::Ntfy(spec) => Self::Ntfy(spec),
            ChannelSpec::Email(spec) => Self::Email(spec),
            ChannelSpec::Webhook(spec) => Self::Webhook(spec),
            ChannelSpec::Alertmanager(spec) => Self::Alertmanager(spec),
        }
    }
}

impl From<Channel> for ChannelSpec {
    fn from(channel: Channel) -> Self {
        match channel {
            Channel::Slack(spec) => Self::Slack(spec),
            Channel::PagerDuty(spec) => Self::PagerDuty(spec),
            Channel::Teams(spec) => Self::Teams(spec),
            Channel::Discord(spec) => Self::Discord(spec),
            Channel::Telegram(spec) => Self::Telegram(spec),
            Channel::Ntfy(spec) => Self::Ntfy(spec),
            Channel::Email(spec) => Self::Email(spec),
            Channel::Webhook(spec) => Self::Webhook(spec),
            Channel::Alertmanager(spec) => Self::Alertmanager(spec),
            Channel::GoogleChat(spec) => Self::Slack(SlackSpec {
                url: Some(spec.url),
                base_url: Some(GOOGLE_CHAT_BASE_URL.to_owned()),
                ..SlackSpec::default()
            }),
        }
    }
}

impl ChannelSpec {
    /// Returns the service that the channel sends to. Google Chat counts as Slack.
    #[must_use]
    pub const fn channel_type(&self) -> ChannelType {
        match self {
            Self::Slack(_) => ChannelType::Slack,
            Self::PagerDuty(_) => ChannelType::PagerDuty,
            Self::Teams(_) => ChannelType::Teams,
            Self::Discord(_) => ChannelType::Discord,
            Self::Telegram(_) => ChannelType::Telegram,
            Self::Ntfy(_) => ChannelType::Ntfy,
            Self::Email(_) => ChannelType::Email,
            Self::Webhook(_) => ChannelType::Webhook,
            Self::Alertmanager(_) => ChannelType::Alertmanager,
        }
    }

    /// Validates the field values and returns all errors. The marker `(hidden)` is a valid secret,
    /// which [`Self::keep_secrets`] replaces.
    #[must_use]
    pub fn problems(&self) -> Vec<FieldError> {
        Channel::from(self).problems()
    }

    /// Returns every secret that is set, by its JSON Pointer.
    #[must_use]
    pub fn secrets(&self) -> BTreeMap<String, Secret> {
        Channel::from(self).secrets()
    }

    /// Replaces each redaction marker with the secret that `stored` has in the same field.
    ///
    /// # Errors
    /// Returns an error for each marker that has no stored secret. Also fails if the channel would
    /// send the secrets somewhere else, because a user who can edit a channel may not read them.
    pub fn keep_secrets(&mut self, stored: Option<&Self>) -> Result<(), Vec<FieldError>> {
        let mut channel = Channel::from(&*self);
        let kept = channel.keep_secrets(stored.map(Channel::from).as_ref());
        *self = channel.into();
        kept
    }

    pub(crate) fn decode(fields: Map<String, Value>) -> Result<Self, FieldError> {
        let channel = Channel::decode(fields)?;
        let service = channel.service();
        let spec = Self::from(channel);

        // A user's Slack channel must not pass for another service.
        if Channel::from(&spec).service() != service {
            let detail = "applies only with `token`; remove it";
            return Err(FieldError::new("/base_url", detail));
        }
        Ok(spec)
    }
}

impl Serialize for ChannelSpec {
    fn serialize<S: Serializer>(&self, output: S) -> Result<S::Ok, S::Error> {
        Channel::from(self).serialize(output)
    }
}

impl<'de> Deserialize<'de> for ChannelSpec {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        Self::decode(Map::deserialize(input)?).map_err(|error| {
            serde::de::Error::custom(format!("{}: {}", error.pointer, error.detail))
        })
    }
}

impl JsonSchema for ChannelSpec {
    fn schema_name() -> Cow<'static, str> {
        Channel::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        Channel::json_schema(generator)
    }
}
