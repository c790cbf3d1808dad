//! The settings of an ntfy channel.

use model::monitor::Secret;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Settings;
use super::validation::{http_url, parse, token};
use crate::checks::Checks;

/// An ntfy topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NtfySpec {
    /// URL of the topic, such as `https://ntfy.sh/TOPIC`. Write-only.
    pub url: Secret,
    /// Access token, if the topic requires one. Write-only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<Secret>,
    /// Whether alerts have a link that acknowledges them without a login. Anyone who can read the channel can use it. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ack_links: bool,
    /// The zone of the times in the text of messages, such as `Europe/Berlin`. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

impl Settings for NtfySpec {
    fn validate(&self, checks: &mut Checks) {
        http_url("/url", &self.url, checks);
        let url = parse(self.url.expose(), &["https", "http"]);
        let has_topic = url.is_none_or(|url| !url.path().trim_matches('/').is_empty());
        let detail = "must end with the topic, as in https://ntfy.sh/TOPIC";
        checks.require(has_topic, "/url", detail);
        if let Some(secret) = &self.token {
            token("/token", secret, checks);
        }
    }

    fn secrets_mut(&mut self) -> Vec<(String, &mut Secret)> {
        let mut secrets = vec![("/url".into(), &mut self.url)];
        if let Some(token) = &mut self.token {
            secrets.push(("/token".into(), token));
        }
        secrets
    }
}
