//! The settings of an Alertmanager channel.

use model::monitor::Secret;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Settings;
use super::secrets::secret_list;
use super::validation::http_url;
use crate::checks::{Checks, with_pointers};

const MAX_PEERS: usize = 8;

/// An Alertmanager cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AlertmanagerSpec {
    /// Base URL of every peer, 1 to 8, such as `http://alertmanager:9093`. Write-only.
    pub urls: Vec<Secret>,
    /// The zone of the times in the text of messages, such as `Europe/Berlin`. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

impl Settings for AlertmanagerSpec {
    fn validate(&self, checks: &mut Checks) {
        let detail = "must list at least one URL, such as http://alertmanager:9093";
        checks.require(!self.urls.is_empty(), "/urls", detail);
        checks.at_most("/urls", self.urls.len(), MAX_PEERS);
        for (pointer, url) in with_pointers("/urls", &self.urls) {
            http_url(&pointer, url, checks);
        }
    }

    fn secrets_mut(&mut self) -> Vec<(String, &mut Secret)> {
        secret_list("/urls", &mut self.urls)
    }
}
