//! The settings of a webhook channel.

use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use model::monitor::Secret;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Settings;
use super::secrets::secret_list;
use super::validation::http_url;
use crate::checks::{Checks, with_pointers};

const MAX_SIGNING_SECRETS: usize = 4;

/// A webhook that follows the Standard Webhooks specification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WebhookSpec {
    /// URL that receives the requests. Write-only.
    pub url: Secret,
    /// Signing secrets, at most 4. Each is `whsec_` followed by 24 to 64 bytes in base64. Without
    /// any, requests are not signed. Write-only.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<Secret>,
    /// The zone of the times in the text of messages, such as `Europe/Berlin`. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

impl WebhookSpec {
    /// Returns the decoded HMAC key of each valid secret.
    #[must_use]
    pub fn signing_keys(&self) -> Vec<Vec<u8>> {
        let secrets = self.secrets.iter();
        secrets.filter_map(signing_key).collect()
    }
}

impl Settings for WebhookSpec {
    fn validate(&self, checks: &mut Checks) {
        http_url("/url", &self.url, checks);
        checks.at_most("/secrets", self.secrets.len(), MAX_SIGNING_SECRETS);
        for (pointer, secret) in with_pointers("/secrets", &self.secrets) {
            let detail = "must be `whsec_` followed by 24 to 64 random bytes in base64; \
                          create one with: echo whsec_$(openssl rand -base64 32)";
            let is_valid = secret.is_hidden() || signing_key(secret).is_some();
            checks.require(is_valid, &pointer, detail);
        }
    }

    fn secrets_mut(&mut self) -> Vec<(String, &mut Secret)> {
        let mut secrets = vec![("/url".into(), &mut self.url)];
        secrets.extend(secret_list("/secrets", &mut self.secrets));
        secrets
    }
}

/// Decodes a Standard Webhooks secret. Returns `None` if it is not valid.
fn signing_key(secret: &Secret) -> Option<Vec<u8>> {
    let lenient =
        GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
    let base64 = GeneralPurpose::new(&base64::alphabet::STANDARD, lenient);
    let key = base64.decode(secret.expose().strip_prefix("whsec_")?);
    key.ok().filter(|key| (24..=64).contains(&key.len()))
}
