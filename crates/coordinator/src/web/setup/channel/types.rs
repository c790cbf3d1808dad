//! The fields of each type of channel.

use pages::{Field, Input};
use resource::{Channel, Service};
use serde_json::Value;

use crate::web::form::field;

/// A field, which has the same name in the form and in the spec.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Part {
    pub(super) name: &'static str,
    label: &'static str,
    hint: &'static str,
    pub(super) is_secret: bool,
    is_list: bool,
}

const URL: Part = Part::new("url", "URL", "The webhook or topic.").secret();
const URLS: Part = Part::new("urls", "URLs", "One for each replica, separated by commas.")
    .secret()
    .list();
const KEY: Part = Part::new(
    "routing_key",
    "Routing key",
    "The key of an Events API v2 integration.",
)
.secret();
const TOKEN: Part = Part::new(
    "token",
    "Token",
    "The bot's token. It is optional for ntfy.",
)
.secret();
const SECRETS: Part = Part::new(
    "secrets",
    "Signing secrets",
    "Each starts with whsec_. Without any, requests are not signed.",
)
.secret()
.list();
const CHANNEL: Part = Part::new("channel", "Slack channel", "");
const CHAT: Part = Part::new("chat_id", "Chat ID", "");
const FROM: Part = Part::new("from", "From", "The sender's address.");
const TO: Part = Part::new("to", "To", "Addresses, separated by commas.").list();
/// All fields, in the order of the form.
pub(super) const PARTS: [Part; 9] = [URL, URLS, KEY, TOKEN, SECRETS, CHANNEL, CHAT, FROM, TO];

impl Part {
    const fn new(name: &'static str, label: &'static str, hint: &'static str) -> Self {
        Self {
            name,
            label,
            hint,
            is_secret: false,
            is_list: false,
        }
    }

    const fn secret(mut self) -> Self {
        self.is_secret = true;
        self
    }

    const fn list(mut self) -> Self {
        self.is_list = true;
        self
    }

    pub(super) fn field(&self) -> Field {
        let input = if self.is_secret {
            Input::Secret
        } else {
            Input::Text
        };
        field(self.name, self.label, input, self.hint)
    }

    /// Converts typed text. A comma in quotes, as in `"Doe, J" <j@example.com>`, separates nothing.
    pub(super) fn value(&self, text: &str) -> Value {
        if !self.is_list {
            return text.into();
        }
        let mut is_quoted = false;
        let items = text.split(|it| {
            is_quoted ^= it == '"';
            it == ',' && !is_quoted
        });
        items.map(str::trim).filter(|it| !it.is_empty()).collect()
    }
}

pub(super) struct Description {
    pub(super) label: &'static str,
    required: &'static [Part],
    pub(super) optional: &'static [Part],
    /// Whether people read the messages, and not a program.
    pub(super) is_for_people: bool,
}

impl Description {
    pub(super) fn has(&self, part: &Part) -> bool {
        self.required.contains(part) || self.optional.contains(part)
    }
}

/// Describes a type. A `stored` Slack channel may use an app instead of a webhook.
pub(super) fn describe(kind: Service, stored: Option<&Channel>) -> Description {
    let is_app = matches!(stored, Some(Channel::Slack(it)) if it.token.is_some());
    let (label, required, optional, is_for_people): (_, &[Part], &[Part], _) = match kind {
        Service::Slack if is_app => ("Slack", &[TOKEN, CHANNEL], &[], true),
        Service::Slack => ("Slack", &[URL], &[], true),
        Service::PagerDuty => ("PagerDuty", &[KEY], &[], false),
        Service::Teams => ("Microsoft Teams", &[URL], &[], true),
        Service::Discord => ("Discord", &[URL], &[], true),
        Service::Telegram => ("Telegram", &[TOKEN, CHAT], &[], true),
        Service::Ntfy => ("ntfy", &[URL], &[TOKEN], true),
        Service::Email => ("Email", &[FROM, TO], &[], true),
        Service::Webhook => ("Webhook", &[URL], &[SECRETS], false),
        Service::Alertmanager => ("Alertmanager", &[URLS], &[], false),
        Service::GoogleChat => ("Google Chat", &[URL], &[], true),
    };
    Description {
        label,
        required,
        optional,
        is_for_people,
    }
}
