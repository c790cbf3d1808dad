//! The settings of a Telegram channel.

use model::monitor::Secret;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::validation::token;
use super::{Settings, base_or};
use crate::checks::Checks;

/// A Telegram chat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TelegramSpec {
    /// Token of the bot. Write-only.
    pub token: Secret,
    /// Numeric ID of the chat, or `@name` of a public channel. Append `/` and a topic's number to
    /// post in that topic.
    pub chat_id: String,
    /// Base URL of the Bot API. Default: `https://api.telegram.org`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base_url: Option<String>,
    /// Whether alerts have a link that acknowledges them without a login. Anyone who can read the channel can use it. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ack_links: bool,
    /// The zone of the times in the text of messages, such as `Europe/Berlin`. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

impl TelegramSpec {
    /// Returns the base URL without a trailing slash. Append `/botTOKEN/sendMessage`, for example.
    #[must_use]
    pub fn base(&self) -> &str {
        base_or(self.base_url.as_deref(), "https://api.telegram.org")
    }
}

impl Settings for TelegramSpec {
    fn validate(&self, checks: &mut Checks) {
        // The token becomes a segment of the request's path.
        let is_in_token = |b: u8| b.is_ascii_alphanumeric() || b":_-".contains(&b);
        if self.token.is_hidden() || self.token.expose().bytes().all(is_in_token) {
            token("/token", &self.token, checks);
        } else {
            let detail = "must be a bot token, which has only letters, digits, `:`, `_` and `-`";
            checks.add("/token", detail);
        }
        let is_in_name = |b: u8| b.is_ascii_alphanumeric() || b == b'_';
        let is_name = |name: &str| (1..=64).contains(&name.len()) && name.bytes().all(is_in_name);
        let (chat, _) = telegram_chat(&self.chat_id);
        let is_chat = chat.parse::<i64>().is_ok() || chat.strip_prefix('@').is_some_and(is_name);
        let detail = "must be the numeric ID of a chat, such as -1001234567890, or @name; for a \
                      topic, append its number, as in -1001234567890/42";
        checks.require(is_chat, "/chat_id", detail);
    }

    fn secrets_mut(&mut self) -> Vec<(String, &mut Secret)> {
        vec![("/token".into(), &mut self.token)]
    }

    fn base_url(&self) -> Option<&str> {
        Some(self.base())
    }
}

/// Splits a Telegram `chat_id` of the form `CHAT/TOPIC`. Without a valid topic, the whole text is
/// the chat.
///
/// The topic is not a field, because an older replica rejects a stored spec with an unknown field.
#[must_use]
pub fn telegram_chat(chat_id: &str) -> (&str, Option<u32>) {
    let parts = chat_id.split_once('/');
    match parts.map(|(chat, topic)| (chat, topic.parse())) {
        Some((chat, Ok(topic @ 1..))) => (chat, Some(topic)),
        Some(_) | None => (chat_id, None),
    }
}
