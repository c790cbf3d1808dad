//! OAuth settings that determine how a monitor obtains access tokens.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use url::{Host, Url};

use super::{FieldError, MonitorDefinition, Secret};
use crate::report::ClientAuthentication;

/// Maximum length of a client ID, scope or URL.
const MAX_BYTES: usize = 2048;
/// Maximum length of a client secret, private key or token set.
const MAX_SECRET_BYTES: usize = 32 << 10;

crate::closed_words! {
    /// The method of obtaining access tokens.
    pub enum Grant ("grant") {
        /// The OAuth client credentials grant (RFC 6749 §4.4).
        ClientCredentials = "client_credentials",
        /// User tokens from `parallax auth login`, which the coordinator refreshes.
        TokenSet = "token_set",
    }
}

/// OAuth settings of a monitor. The coordinator obtains and renews the access tokens. With the
/// `token_set` grant, only `tokens` may be set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Authorization {
    /// Method of obtaining access tokens.
    pub grant: Grant,
    /// OAuth client ID, at most 2048 bytes. Required for the `client_credentials` grant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    /// OAuth client secret, at most 32 KiB, write-only. It can also be set later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<Secret>,
    /// Private key to use instead of a client secret. EC P-384, EC P-256 or RSA in PEM, at most 32 KiB,
    /// write-only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub private_key: Option<Secret>,
    /// ID under which `private_key` is registered, sent as the `kid` header of client assertions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_id: Option<String>,
    /// Certificate of `private_key` in PEM, at most 32 KiB. Its thumbprint is sent as the
    /// `x5t#S256` header of client assertions, which Entra ID requires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_certificate: Option<String>,
    /// Audience of client assertions. Requires `issuer` or `token_url`. Default: the issuer, or
    /// `token_url` if no issuer is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assertion_audience: Option<String>,
    /// Client authentication method. Default: chosen from the authorization server's metadata.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<ClientAuthentication>,
    /// Issuer URL of the authorization server that the credential belongs to. If omitted, the
    /// first issuer that issues a token is pinned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// URL of the token endpoint. Setting it skips discovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_url: Option<String>,
    /// Scope to request. Default: the scopes in the target's metadata.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<String>,
    /// Value of the `resource` parameter, or `none` to omit the parameter. Default: the resource
    /// identifier in the target's metadata.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource: Option<String>,
    /// Token set written by `parallax auth login`, for the `token_set` grant. At most 32 KiB,
    /// write-only. It can also be set later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tokens: Option<Secret>,
}

impl Authorization {
    /// Creates settings for `grant` with all other fields unset.
    #[must_use]
    pub const fn new(grant: Grant) -> Self {
        Self {
            grant,
            client_id: None,
            client_secret: None,
            private_key: None,
            key_id: None,
            key_certificate: None,
            assertion_audience: None,
            method: None,
            issuer: None,
            token_url: None,
            scope: None,
            resource: None,
            tokens: None,
        }
    }

    /// Serializes the settings to JSON **including their secrets**. Pass the result only to a
    /// recipient that is allowed to see them.
    #[must_use]
    pub fn written(&self) -> Value {
        let mut written = serde_json::to_value(self).unwrap_or_default();
        for (name, secret) in self.secrets() {
            if let Some(secret) = secret {
                written[name] = secret.expose().into();
            }
        }
        written
    }

    const fn secrets(&self) -> [(&'static str, Option<&Secret>); 3] {
        [
            ("client_secret", self.client_secret.as_ref()),
            ("private_key", self.private_key.as_ref()),
            ("tokens", self.tokens.as_ref()),
        ]
    }

    /// Returns the validation errors as pairs of field name and message.
    fn problems(&self) -> Vec<(&'static str, &'static str)> {
        let mut problems = Vec::new();
        let texts = [
            ("client_id", self.client_id.as_ref()),
            ("scope", self.scope.as_ref()),
            ("resource", self.resource.as_ref()),
            ("key_id", self.key_id.as_ref()),
            ("assertion_audience", self.assertion_audience.as_ref()),
        ];
        let set = texts
            .iter()
            .filter_map(|(name, text)| Some((*name, (*text)?)));
        for (name, text) in set {
            if text.is_empty() || text.len() > MAX_BYTES || text.chars().any(char::is_control) {
                problems.push((
                    name,
                    "must be 1 to 2048 bytes long, without control characters",
                ));
            }
        }
        for (name, secret) in self.secrets() {
            let Some(secret) = secret else {
                continue;
            };
            if secret.is_hidden() {
                let detail =
                    "is the redaction marker `(hidden)`; send the real value, or omit the field";
                problems.push((name, detail));
            } else if secret.expose().is_empty() || secret.expose().len() > MAX_SECRET_BYTES {
                problems.push((name, "must not be empty or longer than 32 KiB"));
            } else if crate::placeholder::is_placeholder(secret.expose()) {
                problems.push((
                    name,
                    "looks like a placeholder; replace it with the real secret",
                ));
            }
        }
        for (name, url) in [("issuer", &self.issuer), ("token_url", &self.token_url)] {
            if url.as_ref().is_some_and(|url| !is_secure_url(url)) {
                let detail = "must be an https URL, because secrets are only sent over https";
                problems.push((name, detail));
            }
        }
        problems.extend(self.grant_problems());
        problems.extend(self.assertion_problems());
        problems
    }

    fn assertion_problems(&self) -> Vec<(&'static str, &'static str)> {
        let fields = [
            ("key_id", &self.key_id),
            ("key_certificate", &self.key_certificate),
            ("assertion_audience", &self.assertion_audience),
        ];
        if self.grant != Grant::ClientCredentials || self.client_secret.is_some() {
            let detail = "applies only to a client with a `private_key`; remove it";
            let set = fields.iter().filter(|(_, value)| value.is_some());
            return set.map(|(name, _)| (*name, detail)).collect();
        }
        let mut problems = Vec::new();
        let certificate = self.key_certificate.as_deref().unwrap_or_default();
        if certificate.len() > MAX_SECRET_BYTES {
            problems.push(("key_certificate", "must not be longer than 32 KiB"));
        } else if certificate.contains("PRIVATE KEY") {
            let detail = "contains a private key, but the API shows this field; move the key to \
                `private_key`";
            problems.push(("key_certificate", detail));
        }
        if self.assertion_audience.is_some() && self.issuer.is_none() && self.token_url.is_none() {
            let detail = "requires `issuer` or `token_url`, so that the target cannot choose the \
                server that receives the assertion";
            problems.push(("assertion_audience", detail));
        }
        problems
    }

    fn grant_problems(&self) -> Vec<(&'static str, &'static str)> {
        let mut problems = Vec::new();
        match self.grant {
            Grant::ClientCredentials => {
                if self.client_id.is_none() {
                    problems.push(("client_id", "is required for the client_credentials grant"));
                }
                if self.tokens.is_some() {
                    problems.push(("tokens", "is only allowed with the token_set grant"));
                }
                if self.client_secret.is_some() && self.private_key.is_some() {
                    problems.push((
                        "private_key",
                        "cannot be used together with `client_secret`; remove one of them",
                    ));
                }
            }
            Grant::TokenSet => {
                let detail = "is only allowed with the client_credentials grant; a token set \
                    already includes this setting";
                let disallowed = [
                    ("client_id", self.client_id.is_some()),
                    ("client_secret", self.client_secret.is_some()),
                    ("private_key", self.private_key.is_some()),
                    ("method", self.method.is_some()),
                    ("issuer", self.issuer.is_some()),
                    ("token_url", self.token_url.is_some()),
                    ("scope", self.scope.is_some()),
                    ("resource", self.resource.is_some()),
                ];
                let disallowed = disallowed.iter().filter(|(_, is_set)| *is_set);
                problems.extend(disallowed.map(|(name, _)| (*name, detail)));
            }
        }
        problems
    }
}

impl MonitorDefinition {
    /// Returns whether the monitor has a credential: OAuth settings, a client certificate, or a
    /// header that [holds one](crate::header::holds_credential).
    #[must_use]
    pub fn has_credential(&self) -> bool {
        self.authorization.is_some() || self.client_key.is_some() || self.has_key()
    }

    pub(super) fn has_key(&self) -> bool {
        let mut headers = self.headers.iter();
        headers
            .any(|(name, value)| crate::header::holds_credential(name, value.expose().as_bytes()))
    }

    /// Returns `credential_expires_at` in seconds since the Unix epoch, if it is set and valid.
    #[must_use]
    pub fn declared_end(&self) -> Option<i64> {
        let end: jiff::Timestamp = self.credential_expires_at.as_ref()?.parse().ok()?;
        Some(end.as_second())
    }

    pub(super) fn authorization_problems(&self, problems: &mut Vec<FieldError>) {
        if self.credential_expires_at.is_some() && self.declared_end().is_none() {
            let detail =
                "is not a valid RFC 3339 timestamp; use a value such as 2027-01-31T00:00:00Z";
            problems.push(FieldError::new("/credential_expires_at", detail));
        }
        let Some(authorization) = &self.authorization else {
            return;
        };
        for (name, detail) in authorization.problems() {
            problems.push(FieldError::new(format!("/authorization/{name}"), detail));
        }
        let mut names = self.headers.keys();
        if names.any(|name| name.eq_ignore_ascii_case("authorization")) {
            let detail =
                "conflicts with `authorization`, which sets this header; remove one of them";
            problems.push(FieldError::new("/headers/authorization", detail));
        }
        if !is_secure_url(&self.url.to_string()) {
            let detail = "requires an https target URL, because tokens are only sent over https";
            problems.push(FieldError::new("/authorization", detail));
        }
    }
}

/// Returns whether `url` is safe to send secrets to: it uses https, or http on loopback.
fn is_secure_url(url: &str) -> bool {
    let Ok(url) = Url::parse(url) else {
        return false;
    };
    let is_loopback = match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(ip)) => ip.is_loopback(),
        Some(Host::Ipv6(ip)) => ip.is_loopback(),
        None => false,
    };
    url.as_str().len() <= MAX_BYTES
        && (url.scheme() == "https" || (url.scheme() == "http" && is_loopback))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn pointers(url: &str, authorization: &Value) -> Vec<String> {
        let spec = json!({ "url": url, "authorization": authorization });
        let spec: MonitorDefinition = serde_json::from_value(spec).unwrap();
        let problems = spec.problems().into_iter();
        problems.map(|problem| problem.pointer).collect()
    }

    #[test]
    fn reports_invalid_and_conflicting_fields() {
        let long = "x".repeat(40_000);
        let table = [
            (json!({ "grant": "token_set" }), vec![]),
            (json!({ "grant": "token_set", "tokens": "{}" }), vec![]),
            (
                json!({ "grant": "token_set", "client_id": "c", "scope": "a" }),
                vec!["client_id", "scope"],
            ),
            (json!({ "grant": "client_credentials" }), vec!["client_id"]),
            (
                json!({ "grant": "client_credentials", "client_id": "c", "client_secret": "s",
                    "issuer": "https://as.example.com", "scope": "a b", "resource": "urn:x",
                    "method": "client_secret_post", "token_url": "http://localhost:1/token" }),
                vec![],
            ),
            (
                json!({ "grant": "client_credentials", "client_id": "c\n", "client_secret": "s",
                    "private_key": "k", "tokens": "t" }),
                vec!["client_id", "tokens", "private_key"],
            ),
            (
                json!({ "grant": "client_credentials", "client_id": "c",
                    "client_secret": "(hidden)", "issuer": "http://as.example.com",
                    "token_url": "as.example.com" }),
                vec!["client_secret", "issuer", "token_url"],
            ),
            (
                json!({ "grant": "token_set", "tokens": long }),
                vec!["tokens"],
            ),
            (
                json!({ "grant": "client_credentials", "client_id": "c", "client_secret": "changeme" }),
                vec!["client_secret"],
            ),
        ];
        assert_fields(table);
    }

    #[test]
    fn assertion_settings_need_a_private_key_and_a_named_server() {
        assert_fields([
            (
                json!({ "grant": "client_credentials", "client_id": "c", "key_id": "k",
                    "key_certificate": "PEM", "assertion_audience": "https://as.example.com/token",
                    "issuer": "https://as.example.com/" }),
                vec![],
            ),
            (
                json!({ "grant": "client_credentials", "client_id": "c", "key_id": "",
                    "key_certificate": "-----BEGIN PRIVATE KEY-----", "assertion_audience": "a" }),
                vec!["key_id", "key_certificate", "assertion_audience"],
            ),
            (
                json!({ "grant": "client_credentials", "client_id": "c", "client_secret": "s",
                    "key_id": "k" }),
                vec!["key_id"],
            ),
            (
                json!({ "grant": "token_set", "key_id": "k" }),
                vec!["key_id"],
            ),
        ]);
    }

    /// Asserts that each of the settings has errors in exactly the listed fields.
    fn assert_fields(table: impl IntoIterator<Item = (Value, Vec<&'static str>)>) {
        for (authorization, fields) in table {
            let expected: Vec<String> = fields
                .iter()
                .map(|field| format!("/authorization/{field}"))
                .collect();
            assert_eq!(
                pointers("https://x/mcp", &authorization),
                expected,
                "{authorization}"
            );
        }
        let grant = json!({ "grant": "token_set" });
        assert_eq!(pointers("http://x/mcp", &grant), ["/authorization"]);
        let both = json!({ "url": "https://x/", "headers": { "Authorization": "Bearer x" },
            "authorization": grant, "credential_expires_at": "soon" });
        let both: MonitorDefinition = serde_json::from_value(both).unwrap();
        let pointers: Vec<String> = both.problems().into_iter().map(|p| p.pointer).collect();
        assert_eq!(
            pointers,
            ["/credential_expires_at", "/headers/authorization"]
        );
    }

    #[test]
    fn secrets_are_redacted_in_output_and_errors() {
        let given = json!({ "grant": "client_credentials", "client_id": "c",
            "client_secret": "s3cret", "method": "client_secret_basic" });
        let read: Authorization = serde_json::from_value(given.clone()).unwrap();
        let shown = format!("{read:?}{}", serde_json::to_string(&read).unwrap());
        assert!(!shown.contains("s3cret"), "{shown}");
        assert_eq!(read.written(), given);
        let wrong = json!({ "grant": "token_set", "tokens": { "access_token": "s3cret" } });
        let error = serde_json::from_value::<Authorization>(wrong).unwrap_err();
        assert!(!error.to_string().contains("s3cret"), "{error}");
    }

    #[test]
    fn detects_credential_headers_by_name() {
        for (header, is_credential) in [
            ("Authorization", true),
            ("x-api-key", true),
            ("Cookie", true),
            ("PRIVATE-TOKEN", true),
            ("x-tenant", false),
            ("accept-language", false),
        ] {
            let spec = json!({ "url": "https://x/", "headers": { header: "v" } });
            let spec: MonitorDefinition = serde_json::from_value(spec).unwrap();
            assert_eq!(spec.has_credential(), is_credential, "{header}");
        }
    }

    #[test]
    fn placeholder_is_rejected_only_in_credential_headers() {
        let headers = json!({ "X-Api-Key": "YOUR_API_KEY", "x-stage": "example" });
        let spec = json!({ "url": "https://x/", "headers": headers });
        let spec: MonitorDefinition = serde_json::from_value(spec).unwrap();
        let problems: Vec<String> = spec.problems().into_iter().map(|p| p.pointer).collect();
        assert_eq!(problems, ["/headers/X-Api-Key"]);
    }

    #[test]
    fn credential_expiry_must_be_a_timestamp() {
        let spec = |end: &str| {
            let spec = json!({ "url": "https://x/", "credential_expires_at": end });
            serde_json::from_value::<MonitorDefinition>(spec).unwrap()
        };
        assert_eq!(spec("1970-01-02T00:00:00Z").declared_end(), Some(86_400));
        assert_eq!(
            spec("1970-01-02T01:00:00+01:00").declared_end(),
            Some(86_400)
        );
        assert_eq!(spec("1970-01-02").declared_end(), None);
    }
}
