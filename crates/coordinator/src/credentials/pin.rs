//! The stored pin of a client's issuer, and the edits of a monitor that it survives.

use model::MonitorDefinition;
use serde::{Deserialize, Serialize};

use crate::base::token_hash;

/// The only issuer that receives a client's credential. This is a stored format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoredPin {
    pub(super) issuer: String,
    /// The origin of the monitor's URL.
    origin: String,
    client_id: Option<String>,
    /// A hash of the spec's client secret or private key.
    secret_hash: Option<String>,
}

impl StoredPin {
    pub(super) fn new(issuer: String, spec: &MonitorDefinition) -> Self {
        let client = spec.authorization.as_ref();
        let secret = client.and_then(|client| {
            client
                .client_secret
                .as_ref()
                .or(client.private_key.as_ref())
        });
        Self {
            issuer,
            origin: spec.url.as_url().origin().ascii_serialization(),
            client_id: client.and_then(|client| client.client_id.clone()),
            secret_hash: secret.map(|secret| token_hash::hash(secret.expose())),
        }
    }

    /// Returns the pin for an edited spec, unless the edit amounts to a new monitor: it names another
    /// origin, or another client with another secret. Both edits require the user to supply the secret.
    /// A rotated secret still belongs to the same issuer.
    pub(super) fn after_edit(&self, spec: &MonitorDefinition) -> Option<Self> {
        let edited = Self::new(self.issuer.clone(), spec);
        let is_new_client =
            edited.client_id != self.client_id && edited.secret_hash != self.secret_hash;
        (edited.origin == self.origin && !is_new_client).then_some(edited)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn pin_ends_only_with_another_origin_or_another_client() {
        let spec = |url: &str, id: &str, secret: &str| -> MonitorDefinition {
            let client =
                json!({ "grant": "client_credentials", "client_id": id, "client_secret": secret });
            serde_json::from_value(json!({ "url": url, "authorization": client })).unwrap()
        };
        let pin = StoredPin::new("https://as".to_owned(), &spec("https://a/mcp", "c", "s"));
        for (url, id, secret, survives) in [
            ("https://a/v2/mcp", "c", "s", true),
            ("https://a/mcp", "d", "s", true),
            ("https://a/mcp", "c", "t", true),
            ("https://a/mcp", "d", "t", false),
            ("https://b/mcp", "c", "s", false),
        ] {
            let edited = pin.after_edit(&spec(url, id, secret));
            assert_eq!(edited.is_some(), survives, "{url} {id} {secret}");
        }

        let rotated = pin.after_edit(&spec("https://a/mcp", "c", "t")).unwrap();
        assert!(
            rotated
                .after_edit(&spec("https://a/mcp", "d", "t"))
                .is_some()
        );
    }
}
