//! The settings of a Google Chat channel.

use model::monitor::Secret;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Settings;
use super::validation::http_url;
use crate::checks::Checks;

/// A Google Chat webhook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GoogleChatSpec {
    /// URL of the space's webhook. Write-only.
    #[schemars(with = "String")]
    pub url: Secret,
    /// Whether alerts have a link that acknowledges them without a login. Anyone who can read the channel can use it. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ack_links: bool,
    /// The zone of the times in the text of messages, such as `Europe/Berlin`. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

impl Settings for GoogleChatSpec {
    fn validate(&self, checks: &mut Checks) {
        http_url("/url", &self.url, checks);
    }

    fn secrets_mut(&mut self) -> Vec<(String, &mut Secret)> {
        vec![("/url".into(), &mut self.url)]
    }
}
