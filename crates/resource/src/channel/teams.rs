//! The settings of a Microsoft Teams channel.

use model::monitor::{FieldError, Secret};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use url::Url;

use super::Settings;
use super::validation::http_url;
use crate::checks::Checks;

/// A Microsoft Teams workflow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TeamsSpec {
    /// URL of the workflow's webhook trigger. Write-only.
    pub url: Secret,
    /// Whether alerts have a link that acknowledges them without a login. Anyone who can read the channel can use it. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ack_links: bool,
    /// The zone of the times in the text of messages, such as `Europe/Berlin`. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

impl Settings for TeamsSpec {
    fn validate(&self, checks: &mut Checks) {
        http_url("/url", &self.url, checks);
    }

    fn secrets_mut(&mut self) -> Vec<(String, &mut Secret)> {
        vec![("/url".into(), &mut self.url)]
    }

    fn retirement(&self) -> Option<FieldError> {
        let detail = "belongs to an Office 365 connector, which Microsoft is retiring; in the \
                      Workflows app, create a workflow with the trigger \"When a Teams webhook \
                      request is received\", and use its URL";
        is_connector(&self.url).then(|| FieldError::new("/url", detail))
    }
}

/// Returns `true` for the URL of an Office 365 connector, which Microsoft has replaced with
/// workflows.
fn is_connector(url: &Secret) -> bool {
    Url::parse(url.expose()).is_ok_and(|url| {
        let host = url.host_str().unwrap_or_default().trim_end_matches('.');
        format!(".{host}").ends_with(".webhook.office.com")
            || matches!(host, "outlook.office.com" | "outlook.office365.com")
    })
}
