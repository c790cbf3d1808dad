//! The stored form of a credential, and the API request that replaces one.

use auth::renewal::{Access, Record, Refused, Trouble};
use auth::{LoginEnd, Secret};
use aws_lc_rs::digest::{SHA256, digest};
use model::monitor::{Authorization, Secret as SpecSecret};
use model::{MonitorDefinition, Reason};
use serde_json::{Value, json};

use super::lapses::Lapses;
use super::pin::StoredPin;
use crate::base::token_hash;

/// Maximum number of used refresh tokens remembered per monitor, from its most recent logins.
const MAX_SPENT: usize = 16;

/// A credential that replaces the one in the monitor's spec. Set exactly one field.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct CredentialUpdate {
    /// The client secret, for the `client_credentials` grant.
    pub(crate) client_secret: Option<SpecSecret>,
    /// The client's private key in PEM format, as an alternative to a client secret.
    pub(crate) private_key: Option<SpecSecret>,
    /// The contents of the token file written by `parallax auth login`, for the `token_set` grant.
    pub(crate) tokens: Option<SpecSecret>,
    /// The issuer to accept for the current credential. It is stored as [`Entry::pin`].
    pub(crate) issuer: Option<String>,
}

impl CredentialUpdate {
    /// Returns the number of fields that are set.
    pub(crate) fn count(&self) -> usize {
        let each = [&self.client_secret, &self.private_key, &self.tokens];
        each.iter().filter(|one| one.is_some()).count() + usize::from(self.issuer.is_some())
    }

    /// Returns `authorization` with its credential replaced by this one.
    pub(crate) fn apply_to(&self, authorization: &Authorization) -> Authorization {
        let mut merged = authorization.clone();
        if self.client_secret.is_some() || self.private_key.is_some() {
            merged.client_secret.clone_from(&self.client_secret);
            merged.private_key.clone_from(&self.private_key);
        }
        if self.tokens.is_some() {
            merged.tokens.clone_from(&self.tokens);
        }
        merged
    }
}

/// A stored credential. The store encrypts it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Entry {
    /// A hash of the spec's target and authorization settings. The entry is valid only for a spec
    /// with the same hash.
    pub(super) spec_hash: String,
    pub(super) update: CredentialUpdate,
    /// The current tokens, once there are any.
    pub(super) record: Option<Record>,
    /// Hashes of user-supplied refresh tokens that have been used. The user still has these tokens
    /// and might submit them again, in a new spec or for another monitor.
    pub(super) spent: Vec<String>,
    /// The past periods without a valid token.
    pub(super) lapses: Lapses,
    /// The end of a login as of its latest renewal.
    pub(super) login_end: Option<LoginEnd>,
    /// The failure of the provider behind an OAuth proxy that is being retried.
    pub(super) upstream_failure: Option<Trouble>,
    /// The issuer of a client, once it has issued a token or a user has accepted it.
    pub(super) pin: Option<StoredPin>,
}

impl Entry {
    /// Creates an empty entry for a spec.
    pub(super) fn for_spec(spec: &MonitorDefinition) -> Self {
        let authorization = spec.authorization.as_ref().map(Authorization::written);
        let mut inputs = vec![json!(spec.url.to_string()), json!(authorization)];
        // A user who can edit a monitor cannot read its credential, so they must not be able to
        // redirect the credential to another server either.
        let connection = json!([spec.connect_to, spec.sni, spec.host_header, spec.ca]);
        if connection != json!([[], null, null, null]) {
            inputs.push(connection);
        }
        let inputs = Value::Array(inputs).to_string();
        Self {
            spec_hash: hex::encode(digest(&SHA256, inputs.as_bytes())),
            ..Self::default()
        }
    }

    /// Records that a refresh token has been used.
    pub(super) fn spend(&mut self, token: &Secret) {
        let hash = token_hash::hash(token.expose());
        if !self.spent.contains(&hash) {
            self.spent.push(hash);
            let surplus = self.spent.len().saturating_sub(MAX_SPENT);
            self.spent.drain(..surplus);
        }
    }

    pub(super) fn write(&self) -> Vec<u8> {
        let expose = |secret: &Option<SpecSecret>| secret.as_ref().map(|s| s.expose().to_owned());
        let record = self.record.as_ref();
        let access = record.and_then(|record| record.access.as_ref());
        let refused = record.and_then(|record| record.refused.as_ref());
        let json = json!({
            "basis": self.spec_hash,
            "client_secret": expose(&self.update.client_secret),
            "private_key": expose(&self.update.private_key),
            "tokens": expose(&self.update.tokens),
            "spent": self.spent,
            "lapses": self.lapses,
            "pin": self.pin,
            "login_end": self.login_end.map(LoginEnd::to_json),
            "upstream_failure": self.upstream_failure.as_ref().map(|failure| json!({
                "detail": failure.detail,
                "since": failure.since,
            })),
            "has_record": record.is_some(),
            "refresh": record.and_then(|r| r.refresh.as_ref()).map(Secret::expose),
            "access": access.map(|access| json!({
                "token": access.token.expose(),
                "got_at": access.got_at,
                "ends_at": access.ends_at,
            })),
            "refused": refused.map(|refused| json!({
                "reason": refused.reason,
                "detail": refused.detail,
                "since": refused.since,
                "is_final": refused.is_final,
            })),
        });
        json.to_string().into_bytes()
    }

    /// Parses the output of [`Self::write`].
    pub(super) fn read(bytes: &[u8]) -> Option<Self> {
        let json: Value = serde_json::from_slice(bytes).ok()?;
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let secret = |name: &str| text(&json[name]).map(SpecSecret::new);
        let access = &json["access"];
        let refused = &json["refused"];
        let record = Record {
            refresh: text(&json["refresh"]).map(Secret::new),
            access: match access {
                Value::Object(_) => Some(Access {
                    token: Secret::new(text(&access["token"])?),
                    got_at: access["got_at"].as_u64()?,
                    ends_at: access["ends_at"].as_u64(),
                }),
                Value::Null
                | Value::Bool(_)
                | Value::Number(_)
                | Value::String(_)
                | Value::Array(_) => None,
            },
            refused: match refused {
                Value::Object(_) => Some(Refused {
                    reason: refused["reason"].as_str()?.parse::<Reason>().ok()?,
                    detail: text(&refused["detail"])?,
                    since: refused["since"].as_u64()?,
                    is_final: refused["is_final"].as_bool()?,
                }),
                Value::Null
                | Value::Bool(_)
                | Value::Number(_)
                | Value::String(_)
                | Value::Array(_) => None,
            },
        };
        // Entries written by older versions do not have this field.
        let spent = json["spent"].as_array().into_iter().flatten();
        Some(Self {
            spec_hash: text(&json["basis"])?,
            update: CredentialUpdate {
                client_secret: secret("client_secret"),
                private_key: secret("private_key"),
                tokens: secret("tokens"),
                issuer: None,
            },
            record: json["has_record"].as_bool()?.then_some(record),
            spent: spent.filter_map(text).collect(),
            lapses: serde_json::from_value(json["lapses"].clone()).unwrap_or_default(),
            pin: serde_json::from_value(json["pin"].clone()).unwrap_or_default(),
            login_end: LoginEnd::from_json(&json["login_end"]),
            upstream_failure: read_upstream_failure(&json["upstream_failure"]),
        })
    }
}

fn read_upstream_failure(json: &Value) -> Option<Trouble> {
    Some(Trouble {
        reason: Reason::AuthCredentialRefused,
        detail: json["detail"].as_str()?.to_owned(),
        since: json["since"].as_u64()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(url: &str, secret: &str) -> MonitorDefinition {
        let spec = json!({ "url": url, "authorization": { "grant": "client_credentials",
            "client_id": "c", "client_secret": secret } });
        serde_json::from_value(spec).unwrap()
    }

    /// Changing how a monitor connects must not send its credential to a different server.
    #[test]
    fn credential_is_bound_to_the_connection_settings() {
        let same = spec("https://a/mcp", "s");
        let spec_hash = |change: Value| {
            let mut spec = serde_json::to_value(&same).unwrap();
            spec.as_object_mut()
                .unwrap()
                .extend(change.as_object().unwrap().clone());
            Entry::for_spec(&serde_json::from_value(spec).unwrap()).spec_hash
        };
        let own = spec_hash(json!({}));
        assert_eq!(spec_hash(json!({ "interval": "30s" })), own);
        let changes = [
            json!({ "connect_to": ["::203.0.113.7"] }),
            json!({ "sni": "b" }),
            json!({ "host_header": "b" }),
            json!({ "ca": "b" }),
        ];
        for connection in changes {
            assert_ne!(spec_hash(connection.clone()), own, "{connection}");
        }
    }

    #[test]
    fn entry_round_trips() {
        let empty = Entry::for_spec(&spec("https://a/mcp", "s"));
        assert_eq!(Entry::read(&empty.write()).as_ref(), Some(&empty));
        let full = Entry {
            update: CredentialUpdate {
                tokens: Some(SpecSecret::new("hunter2")),
                ..CredentialUpdate::default()
            },
            record: Some(Record {
                refresh: Some(Secret::new("hunter3")),
                access: Some(Access {
                    token: Secret::new("hunter4"),
                    got_at: 1,
                    ends_at: Some(2),
                }),
                refused: Some(Refused {
                    reason: Reason::AuthCredentialRefused,
                    detail: "no".to_owned(),
                    since: 3,
                    is_final: true,
                }),
            }),
            spent: vec!["5e".to_owned()],
            pin: Some(StoredPin::new(
                "https://as".to_owned(),
                &spec("https://a/mcp", "s"),
            )),
            upstream_failure: Some(Trouble {
                reason: Reason::AuthCredentialRefused,
                detail: "Upstream refresh failed".to_owned(),
                since: 2,
            }),
            ..empty
        };
        assert_eq!(Entry::read(&full.write()).as_ref(), Some(&full));
        assert!(!format!("{full:?}").contains("hunter"));
        for bytes in [&b""[..], b"{}", b"[]", b"{\"basis\":1}"] {
            assert_eq!(Entry::read(bytes), None);
        }
    }

    #[test]
    fn remembers_the_most_recently_used_refresh_tokens() {
        let token = |n: usize| Secret::new(format!("hunter{n}"));
        let mut entry = Entry::default();
        for n in [0, 0, 1] {
            entry.spend(&token(n));
        }
        assert_eq!(entry.spent.len(), 2);
        let written = String::from_utf8(entry.write()).unwrap();
        assert!(!written.contains("hunter"), "{written}");
        for n in 2..=MAX_SPENT {
            entry.spend(&token(n));
        }
        assert_eq!(entry.spent.len(), MAX_SPENT);
        assert_eq!(entry.spent[0], token_hash::hash("hunter1"));
    }

    #[test]
    fn credential_is_bound_to_the_url_and_authorization() {
        let spec_hash = |url, secret| Entry::for_spec(&spec(url, secret)).spec_hash;
        let one = spec_hash("https://a/mcp", "s");
        assert_eq!(one, spec_hash("https://a/mcp", "s"));
        assert_ne!(one, spec_hash("https://b/mcp", "s"), "another target");
        assert_ne!(one, spec_hash("https://a/mcp", "t"), "another secret");
        let mut slower = spec("https://a/mcp", "s");
        slower.interval = model::Period::seconds(300);
        assert_eq!(
            one,
            Entry::for_spec(&slower).spec_hash,
            "other fields do not matter"
        );
    }

    #[test]
    fn a_private_key_replaces_the_client_secret() {
        let spec = spec("https://a/mcp", "s");
        let update = CredentialUpdate {
            private_key: Some(SpecSecret::new("pem")),
            ..CredentialUpdate::default()
        };
        let merged = update.apply_to(spec.authorization.as_ref().unwrap());
        assert_eq!(merged.client_secret, None);
        assert_eq!(merged.private_key.unwrap().expose(), "pem");
        assert_eq!(merged.client_id.as_deref(), Some("c"));
    }
}
