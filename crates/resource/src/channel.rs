//! Notification channels. Each type has a module with its spec, secrets and validation.
//!
//! Tokens, keys and URLs that receive messages are [`Secret`]s, which `Debug` and `Serialize` hide.

mod alertmanager;
mod discord;
pub(crate) mod email;
pub(crate) mod google_chat;
mod ntfy;
mod pagerduty;
mod secrets;
mod slack;
mod teams;
pub(crate) mod telegram;
mod validation;
mod webhook;

use model::fields;
use model::monitor::{FieldError, Secret};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};

pub use self::alertmanager::AlertmanagerSpec;
pub use self::discord::DiscordSpec;
pub use self::email::EmailSpec;
use self::google_chat::GoogleChatSpec;
pub use self::ntfy::NtfySpec;
pub use self::pagerduty::PagerDutySpec;
pub use self::slack::SlackSpec;
pub use self::teams::TeamsSpec;
pub use self::telegram::TelegramSpec;
pub use self::webhook::WebhookSpec;
use crate::checks::Checks;
use crate::spec::field_error;

/// An unknown field with a longer name is more likely a secret than a misspelling.
const MAX_FIELD_NAME: usize = 20;

model::closed_words! {
    /// The service that a channel sends to.
    pub enum Service ("channel type") {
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
        /// Google Chat.
        GoogleChat = "google_chat",
    }
}

/// A destination for notifications. `type` selects the service and the other fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(tag = "type", rename_all = "lowercase")]
#[schemars(rename = "ChannelSpec")]
pub enum Channel {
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
    /// A Google Chat webhook.
    #[serde(rename = "google_chat")]
    GoogleChat(GoogleChatSpec),
}

/// The rules that the spec of each channel type provides.
trait Settings {
    /// Adds an error for each invalid field. No error may quote a value, because most are secrets.
    fn validate(&self, checks: &mut Checks);

    /// Returns every secret that is set, with its JSON Pointer.
    fn secrets_mut(&mut self) -> Vec<(String, &mut Secret)>;

    /// Returns the base URL of a hosted service's API, if the type has one.
    fn base_url(&self) -> Option<&str> {
        None
    }

    /// Returns an error if the channel uses an interface that its service has retired.
    fn retirement(&self) -> Option<FieldError> {
        None
    }
}

fn base_or<'a>(base_url: Option<&'a str>, default: &'a str) -> &'a str {
    base_url.unwrap_or(default).trim_end_matches('/')
}

impl Service {
    /// Returns whether people read the messages, and not a program.
    #[must_use]
    pub const fn is_for_people(self) -> bool {
        !matches!(self, Self::PagerDuty | Self::Webhook | Self::Alertmanager)
    }
}

impl Channel {
    /// Returns the service that the channel sends to.
    #[must_use]
    pub const fn service(&self) -> Service {
        match self {
            Self::Slack(_) => Service::Slack,
            Self::PagerDuty(_) => Service::PagerDuty,
            Self::Teams(_) => Service::Teams,
            Self::Discord(_) => Service::Discord,
            Self::Telegram(_) => Service::Telegram,
            Self::Ntfy(_) => Service::Ntfy,
            Self::Email(_) => Service::Email,
            Self::Webhook(_) => Service::Webhook,
            Self::Alertmanager(_) => Service::Alertmanager,
            Self::GoogleChat(_) => Service::GoogleChat,
        }
    }

    /// Returns whether alerts have a link that acknowledges them without a login.
    #[must_use]
    pub const fn has_ack_links(&self) -> bool {
        match self {
            Self::Slack(SlackSpec { ack_links, .. })
            | Self::Teams(TeamsSpec { ack_links, .. })
            | Self::Discord(DiscordSpec { ack_links, .. })
            | Self::Telegram(TelegramSpec { ack_links, .. })
            | Self::Ntfy(NtfySpec { ack_links, .. })
            | Self::Email(EmailSpec { ack_links, .. })
            | Self::GoogleChat(GoogleChatSpec { ack_links, .. }) => *ack_links,
            Self::PagerDuty(_) | Self::Webhook(_) | Self::Alertmanager(_) => false,
        }
    }

    /// Returns the zone of the times in the channel's messages, if it has one.
    #[must_use]
    pub fn time_zone(&self) -> Option<&str> {
        match self {
            Self::Slack(SlackSpec { time_zone, .. })
            | Self::Teams(TeamsSpec { time_zone, .. })
            | Self::Discord(DiscordSpec { time_zone, .. })
            | Self::Telegram(TelegramSpec { time_zone, .. })
            | Self::Ntfy(NtfySpec { time_zone, .. })
            | Self::Email(EmailSpec { time_zone, .. })
            | Self::GoogleChat(GoogleChatSpec { time_zone, .. })
            | Self::PagerDuty(PagerDutySpec { time_zone, .. })
            | Self::Webhook(WebhookSpec { time_zone, .. })
            | Self::Alertmanager(AlertmanagerSpec { time_zone, .. }) => time_zone.as_deref(),
        }
    }

    fn settings(&self) -> &dyn Settings {
        match self {
            Self::Slack(spec) => spec,
            Self::PagerDuty(spec) => spec,
            Self::Teams(spec) => spec,
            Self::Discord(spec) => spec,
            Self::Telegram(spec) => spec,
            Self::Ntfy(spec) => spec,
            Self::Email(spec) => spec,
            Self::Webhook(spec) => spec,
            Self::Alertmanager(spec) => spec,
            Self::GoogleChat(spec) => spec,
        }
    }

    fn settings_mut(&mut self) -> &mut dyn Settings {
        match self {
            Self::Slack(spec) => spec,
            Self::PagerDuty(spec) => spec,
            Self::Teams(spec) => spec,
            Self::Discord(spec) => spec,
            Self::Telegram(spec) => spec,
            Self::Ntfy(spec) => spec,
            Self::Email(spec) => spec,
            Self::Webhook(spec) => spec,
            Self::Alertmanager(spec) => spec,
            Self::GoogleChat(spec) => spec,
        }
    }

    /// Reads the fields of a channel. Serde's tagged enums would lose the path of an invalid field.
    pub(crate) fn decode(mut map: Map<String, Value>) -> Result<Self, FieldError> {
        let types: Vec<&str> = Service::ALL.iter().map(|kind| kind.as_str()).collect();
        let Some(Value::String(word)) = map.remove("type") else {
            let detail = format!("is required; use one of: {}", types.join(", "));
            return Err(FieldError::new("/type", detail));
        };
        let Ok(service) = model::closed::spelling(&word, &types).parse::<Service>() else {
            let hint = input::suggest::hint(&word, &types, "types");
            return Err(FieldError::new("/type", format!("unknown type; {hint}")));
        };
        if !service.is_for_people()
            && let Some(links) = map.remove("ack_links")
            && !matches!(fields::read(links), Ok(None | Some(false)))
        {
            let detail = "applies only to chat, ntfy and email channels; remove it";
            return Err(FieldError::new("/ack_links", detail));
        }
        // A single recipient, secret or peer needs no list.
        for name in ["to", "secrets", "urls"] {
            if let Some(value) = map.get_mut(name).filter(|value| value.is_string()) {
                *value = Value::Array(vec![value.take()]);
            }
        }
        let fields = map.into_iter();
        let value = fields.map(|(name, value)| (without_secret(name), value));
        let value: Value = value.collect();
        let spec = match service {
            Service::Slack => fields::read(value).map(Self::Slack),
            Service::PagerDuty => fields::read(value).map(Self::PagerDuty),
            Service::Teams => fields::read(value).map(Self::Teams),
            Service::Discord => fields::read(value).map(Self::Discord),
            Service::Telegram => fields::read(value).map(Self::Telegram),
            Service::Ntfy => fields::read(value).map(Self::Ntfy),
            Service::Email => fields::read(value).map(Self::Email),
            Service::Webhook => fields::read(value).map(Self::Webhook),
            Service::Alertmanager => fields::read(value).map(Self::Alertmanager),
            Service::GoogleChat => fields::read(value).map(Self::GoogleChat),
        };
        let mut spec = spec.map_err(|error| field_error(&error))?;

        // Secrets that were read from a file or pasted often end with a newline.
        for (_, secret) in spec.settings_mut().secrets_mut() {
            *secret = Secret::new(secret.expose().trim());
        }
        Ok(spec)
    }
}

impl<'de> Deserialize<'de> for Channel {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        Self::decode(Map::deserialize(input)?).map_err(|error| {
            serde::de::Error::custom(format!("{}: {}", error.pointer, error.detail))
        })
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
