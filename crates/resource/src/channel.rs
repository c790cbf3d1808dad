//! Notification channels.
//!
//! Tokens, keys and URLs that receive messages are [`Secret`]s, which `Debug` and `Serialize` hide.

pub(crate) mod options;
mod secrets;
mod validation;

use model::fields;
use model::monitor::{FieldError, Secret};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::options::{describe_ack_links, describe_time_zone};
use crate::spec::field_error;

/// An unknown field with a longer name is more likely a secret than a misspelling.
const MAX_FIELD_NAME: usize = 20;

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
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(tag = "type", rename_all = "lowercase")]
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

/// A Slack channel. Set either `url`, or `token` and `channel`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(transform = describe_ack_links)]
#[schemars(transform = describe_time_zone)]
pub struct SlackSpec {
    /// URL of an incoming webhook. Write-only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<Secret>,
    /// Bot token with the `chat:write` scope. Write-only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<Secret>,
    /// ID or name of the channel in which the bot posts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub channel: Option<String>,
    /// Base URL of the Web API, for `token`. Default: `https://slack.com/api`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub base_url: Option<String>,
}

/// A PagerDuty service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = describe_time_zone)]
pub struct PagerDutySpec {
    /// Integration key of an Events API v2 integration. Write-only.
    pub routing_key: Secret,
    /// Base URL of the Events API. Default: `https://events.pagerduty.com`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base_url: Option<String>,
}

/// A Microsoft Teams workflow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = describe_ack_links)]
#[schemars(transform = describe_time_zone)]
pub struct TeamsSpec {
    /// URL of the workflow's webhook trigger. Write-only.
    pub url: Secret,
}

/// A Discord webhook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = describe_ack_links)]
#[schemars(transform = describe_time_zone)]
pub struct DiscordSpec {
    /// URL of the webhook. Write-only.
    pub url: Secret,
}

/// A Telegram chat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = describe_ack_links)]
#[schemars(transform = describe_time_zone)]
pub struct TelegramSpec {
    /// Token of the bot. Write-only.
    pub token: Secret,
    /// Numeric ID of the chat, or `@name` of a public channel. Append `/` and a topic's number to
    /// post in that topic.
    pub chat_id: String,
    /// Base URL of the Bot API. Default: `https://api.telegram.org`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base_url: Option<String>,
}

/// An ntfy topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = describe_ack_links)]
#[schemars(transform = describe_time_zone)]
pub struct NtfySpec {
    /// URL of the topic, such as `https://ntfy.sh/TOPIC`. Write-only.
    pub url: Secret,
    /// Access token, if the topic requires one. Write-only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<Secret>,
}

/// A list of email recipients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = describe_ack_links)]
#[schemars(transform = describe_time_zone)]
pub struct EmailSpec {
    /// The mail server: `smtp://USER:PASSWORD@HOST:587` for STARTTLS, or `smtps://…:465` for
    /// implicit TLS. `?tenant_id=…&client_id=…&client_secret=…` replaces the password with OAuth,
    /// and `?tls=none` turns TLS off for a private relay. Write-only.
    pub url: Secret,
    /// The sender, as `address` or `Name <address>`.
    pub from: String,
    /// The recipients, 1 to 100, in the same form as `from`.
    pub to: Vec<String>,
}

/// A webhook that follows the Standard Webhooks specification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = describe_time_zone)]
pub struct WebhookSpec {
    /// URL that receives the requests. Write-only.
    pub url: Secret,
    /// Signing secrets, at most 4. Each is `whsec_` followed by 24 to 64 bytes in base64. Without
    /// any, requests are not signed. Write-only.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<Secret>,
}

/// An Alertmanager cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = describe_time_zone)]
pub struct AlertmanagerSpec {
    /// Base URL of every peer, 1 to 8, such as `http://alertmanager:9093`. Write-only.
    pub urls: Vec<Secret>,
}

fn base_or<'a>(base_url: Option<&'a str>, default: &'a str) -> &'a str {
    base_url.unwrap_or(default).trim_end_matches('/')
}

impl SlackSpec {
    /// Returns the base URL without a trailing slash. Append `/chat.postMessage`, for example.
    #[must_use]
    pub fn base(&self) -> &str {
        base_or(self.base_url.as_deref(), "https://slack.com/api")
    }
}

impl PagerDutySpec {
    /// Returns the base URL without a trailing slash. Append `/v2/enqueue`, for example.
    #[must_use]
    pub fn base(&self) -> &str {
        base_or(self.base_url.as_deref(), "https://events.pagerduty.com")
    }
}

impl TelegramSpec {
    /// Returns the base URL without a trailing slash. Append `/botTOKEN/sendMessage`, for example.
    #[must_use]
    pub fn base(&self) -> &str {
        base_or(self.base_url.as_deref(), "https://api.telegram.org")
    }
}

impl WebhookSpec {
    /// Returns the decoded HMAC key of each valid secret.
    #[must_use]
    pub fn signing_keys(&self) -> Vec<Vec<u8>> {
        let secrets = self.secrets.iter();
        secrets.filter_map(validation::signing_key).collect()
    }
}

impl ChannelType {
    /// Returns whether people read the messages, and not a program.
    pub(crate) const fn is_for_people(self) -> bool {
        !matches!(self, Self::PagerDuty | Self::Webhook | Self::Alertmanager)
    }
}

impl ChannelSpec {
    /// Returns the service that the channel sends to.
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

    /// Reads the fields of a channel. Serde's tagged enums would lose the path of an invalid field.
    pub(crate) fn decode(mut map: Map<String, Value>) -> Result<Self, FieldError> {
        let types: Vec<&str> = ChannelType::ALL.iter().map(|t| t.as_str()).collect();
        let Some(Value::String(word)) = map.remove("type") else {
            let detail = format!("is required; use one of: {}", types.join(", "));
            return Err(FieldError::new("/type", detail));
        };
        let Ok(channel_type) = model::closed::spelling(&word, &types).parse() else {
            let hint = input::suggest::hint(&word, &types, "types");
            return Err(FieldError::new("/type", format!("unknown type; {hint}")));
        };
        // A single recipient, secret or peer needs no list.
        for name in ["to", "secrets", "urls"] {
            if let Some(value) = map.get_mut(name).filter(|value| value.is_string()) {
                *value = Value::Array(vec![value.take()]);
            }
        }
        let fields = map.into_iter();
        let value = fields.map(|(name, value)| (without_secret(name), value));
        let value: Value = value.collect();
        let spec = match channel_type {
            ChannelType::Slack => fields::read(value).map(Self::Slack),
            ChannelType::PagerDuty => fields::read(value).map(Self::PagerDuty),
            ChannelType::Teams => fields::read(value).map(Self::Teams),
            ChannelType::Discord => fields::read(value).map(Self::Discord),
            ChannelType::Telegram => fields::read(value).map(Self::Telegram),
            ChannelType::Ntfy => fields::read(value).map(Self::Ntfy),
            ChannelType::Email => fields::read(value).map(Self::Email),
            ChannelType::Webhook => fields::read(value).map(Self::Webhook),
            ChannelType::Alertmanager => fields::read(value).map(Self::Alertmanager),
        };
        let options: &[&str] = if channel_type.is_for_people() {
            &["ack_links", "time_zone"]
        } else {
            &["time_zone"]
        };
        let mut spec = spec
            .map_err(|error| error.with_valid_fields(options))
            .map_err(|error| field_error(&error))?;
        // Secrets that were read from a file or pasted often end with a newline.
        for (_, secret) in spec.secrets_mut() {
            *secret = Secret::new(secret.expose().trim());
        }
        Ok(spec)
    }
}

/// Shortens a name that cannot be that of a field, so that an error can quote it. A missing `:` or a
/// missing name, as in `{routing_key abc}`, makes a secret part of the name.
fn without_secret(name: String) -> String {
    let end = name.find(|c: char| !c.is_ascii_alphabetic() && c != '_');
    match name.split_at(end.unwrap_or(name.len())) {
        (word, rest) if word.len() <= MAX_FIELD_NAME && rest.starts_with([' ', ':', '=']) => {
            format!("{word}{}…", &rest[..1])
        }
        _ if name.len() <= MAX_FIELD_NAME && !name.contains(char::is_numeric) => name,
        _ => "…".to_owned(),
    }
}

impl<'de> Deserialize<'de> for ChannelSpec {
    fn deserialize<D: serde::Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        Self::decode(Map::deserialize(input)?).map_err(|error| {
            serde::de::Error::custom(format!("{}: {}", error.pointer, error.detail))
        })
    }
}
