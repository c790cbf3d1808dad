//! The settings of a Slack channel.

use model::monitor::Secret;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::validation::{http_url, token};
use super::{Settings, base_or};
use crate::checks::Checks;

/// A Slack channel. Set either `url`, or `token` and `channel`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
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
    /// Whether alerts have a link that acknowledges them without a login. Anyone who can read the channel can use it. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ack_links: bool,
    /// The zone of the times in the text of messages, such as `Europe/Berlin`. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

impl SlackSpec {
    /// Returns the base URL without a trailing slash. Append `/chat.postMessage`, for example.
    #[must_use]
    pub fn base(&self) -> &str {
        base_or(self.base_url.as_deref(), "https://slack.com/api")
    }
}

impl Settings for SlackSpec {
    fn validate(&self, checks: &mut Checks) {
        match (&self.url, &self.token) {
            (Some(url), None) => {
                http_url("/url", url, checks);
                let detail = "applies only with `token`, because a webhook's URL determines where \
                              it posts; remove it";
                checks.require(self.channel.is_none(), "/channel", detail);
                checks.require(self.base_url.is_none(), "/base_url", detail);
            }
            (None, Some(secret)) => {
                token("/token", secret, checks);
                match &self.channel {
                    Some(channel) => checks.line("/channel", channel, 128),
                    None => checks.add(
                        "/channel",
                        "is required with `token`; set it to the ID or name of a Slack channel",
                    ),
                }
            }
            (Some(_), Some(_)) => checks.add(
                "/token",
                "cannot be combined with `url`; set either `url`, or `token` and `channel`",
            ),
            (None, None) => checks.add(
                "/url",
                "is required; set it to the URL of an incoming webhook, or set `token` and \
                 `channel`",
            ),
        }
    }

    fn secrets_mut(&mut self) -> Vec<(String, &mut Secret)> {
        let mut secrets = Vec::new();
        if let Some(url) = &mut self.url {
            secrets.push(("/url".into(), url));
        }
        if let Some(token) = &mut self.token {
            secrets.push(("/token".into(), token));
        }
        secrets
    }

    fn base_url(&self) -> Option<&str> {
        Some(self.base())
    }
}
