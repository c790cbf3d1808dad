//! The settings of a PagerDuty channel.

use model::monitor::Secret;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::validation::token;
use super::{Settings, base_or};
use crate::checks::Checks;

/// A PagerDuty service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PagerDutySpec {
    /// Integration key of an Events API v2 integration. Write-only.
    pub routing_key: Secret,
    /// Base URL of the Events API. Default: `https://events.pagerduty.com`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base_url: Option<String>,
    /// The zone of the times in the text of messages, such as `Europe/Berlin`. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

impl PagerDutySpec {
    /// Returns the base URL without a trailing slash. Append `/v2/enqueue`, for example.
    #[must_use]
    pub fn base(&self) -> &str {
        base_or(self.base_url.as_deref(), "https://events.pagerduty.com")
    }
}

impl Settings for PagerDutySpec {
    fn validate(&self, checks: &mut Checks) {
        token("/routing_key", &self.routing_key, checks);
    }

    fn secrets_mut(&mut self) -> Vec<(String, &mut Secret)> {
        vec![("/routing_key".into(), &mut self.routing_key)]
    }

    fn base_url(&self) -> Option<&str> {
        Some(self.base())
    }
}
