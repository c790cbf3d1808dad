//! The settings of a Google Chat channel.
//!
//! The released [`ChannelSpec`] cannot gain a variant. Google Chat has the settings and the rate
//! limit of a Slack webhook, so in memory it is one with a `base_url`, which no Slack webhook has.

use model::monitor::Secret;
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::service::Service;
use super::{ChannelSpec, SlackSpec};
use crate::options::{describe_ack_links, describe_time_zone};

pub(super) const BASE_URL: &str = "https://chat.googleapis.com";

/// A Google Chat webhook.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = describe_ack_links)]
#[schemars(transform = describe_time_zone)]
pub struct GoogleChatSpec {
    /// URL of the space's webhook. Write-only.
    #[schemars(with = "String")]
    pub url: Secret,
}

impl GoogleChatSpec {
    /// Returns the settings of a channel, if it has this type.
    #[must_use]
    pub fn within(spec: &ChannelSpec) -> Option<Self> {
        let ChannelSpec::Slack(SlackSpec {
            url: Some(url),
            base_url: Some(base),
            ..
        }) = spec
        else {
            return None;
        };
        (base == BASE_URL).then(|| Self { url: url.clone() })
    }

    pub(super) fn into_channel(self) -> ChannelSpec {
        ChannelSpec::Slack(SlackSpec {
            url: Some(self.url),
            base_url: Some(BASE_URL.to_owned()),
            ..SlackSpec::default()
        })
    }
}

/// Adds this type to the schema of [`ChannelSpec`].
pub(super) fn describe(schema: &mut Schema) {
    let mut own = GoogleChatSpec::json_schema(&mut schemars::SchemaGenerator::default()).to_value();
    own["properties"]["type"] = json!({ "type": "string", "const": Service::GoogleChat.as_str() });
    own["required"] = json!(["type", "url"]);

    if let Some(Value::Array(types)) = schema.get_mut("oneOf") {
        types.push(own);
    }
}
