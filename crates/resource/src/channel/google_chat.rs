//! The settings of a Google Chat channel.

use model::monitor::Secret;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Settings;
use super::validation::http_url;
use crate::checks::Checks;
use crate::options::{describe_ack_links, describe_time_zone};

/// A Google Chat webhook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = describe_ack_links)]
#[schemars(transform = describe_time_zone)]
pub struct GoogleChatSpec {
    /// URL of the space's webhook. Write-only.
    #[schemars(with = "String")]
    pub url: Secret,
}

impl Settings for GoogleChatSpec {
    fn validate(&self, checks: &mut Checks) {
        http_url("/url", &self.url, checks);
    }

    fn secrets_mut(&mut self) -> Vec<(String, &mut Secret)> {
        vec![("/url".into(), &mut self.url)]
    }
}
