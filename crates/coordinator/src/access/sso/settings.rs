//! The `[sso]` table of the settings file.

use std::path::PathBuf;

use auth::{Client, Proof, RelyingParty, Secret};
use dial::Proxy;
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value, json};
use url::Url;

use super::rules::Rule;
use crate::base::token_hash;

/// The path of the redirect URI.
pub(crate) const CALLBACK_PATH: &str = "/ui/sso/callback";

/// The OpenID Connect issuer at which people log in to the web UI, and what each of them may do.
#[derive(Debug, Clone)]
pub struct SingleSignOn(pub(crate) Table);

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Table {
    pub(super) issuer: String,
    pub(super) client_id: String,
    client_secret_file: Option<PathBuf>,
    request_scopes: Option<Vec<String>>,
    #[serde(default, deserialize_with = "proxy")]
    pub(super) proxy: Option<Proxy>,
    #[serde(default)]
    pub(super) rules: Vec<Rule>,
    /// A hash of the settings that decide on access. Sessions end when it changes.
    #[serde(skip)]
    pub(super) version: String,
}

fn proxy<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Proxy>, D::Error> {
    let proxy = String::deserialize(from)?.parse();
    proxy.map(Some).map_err(serde::de::Error::custom)
}

impl SingleSignOn {
    /// Parses and validates the `[sso]` table.
    ///
    /// # Errors
    /// Returns a message with the field, the problem and the fix.
    pub fn read(table: Map<String, Value>) -> Result<Self, String> {
        let table = Value::Object(table);
        let version = token_hash::hash(
            &json!([table["issuer"], table["client_id"], table["rules"]]).to_string(),
        );
        let settings: Table =
            model::fields::read(table).map_err(|error| error.in_setting("sso"))?;
        match settings.problem() {
            Some(problem) => Err(format!("sso.{problem}")),
            None => Ok(Self(Table {
                version,
                ..settings
            })),
        }
    }
}

impl Table {
    fn problem(&self) -> Option<String> {
        let is_issuer = |url: Url| {
            auth::place::is_secure_transport(&url)
                && url.query().is_none()
                && !url.path().contains("/.well-known")
        };
        let problem = if !Url::parse(&self.issuer).is_ok_and(is_issuer) {
            "issuer: must be an https URL without /.well-known, such as https://accounts.google.com"
        } else if self.client_id.trim().is_empty() {
            "client_id: is empty; register a web application at the issuer, and use its ID"
        } else if self
            .request_scopes
            .as_ref()
            .is_some_and(|all| !all.iter().any(|it| it == "openid"))
        {
            "request_scopes: must include openid, as in [\"openid\", \"profile\", \"email\"]"
        } else if self
            .issuer
            .starts_with("https://login.microsoftonline.com/")
            && self.rules.iter().any(Rule::needs_email)
        {
            "rules: Microsoft Entra ID does not verify addresses; match the claim `roles` or `groups` instead"
        } else if self.rules.is_empty() {
            "rules: no login could succeed; add an [[sso.rules]] table with `claims` and `scopes`"
        } else {
            let mut rules = self.rules.iter().enumerate();
            return rules.find_map(|(n, rule)| Some(format!("rules.{n}.{}", rule.problem()?)));
        };
        Some(problem.to_owned())
    }

    /// Returns the client. It reads the secret's file, so a rotated secret needs no restart.
    pub(crate) fn party(&self, external_url: Option<&Url>) -> Result<RelyingParty, String> {
        let base = external_url.ok_or("external-url: is not set, but [sso] needs it; set it to the address at which people open the web UI")?;
        let secret = self.client_secret_file.as_ref().map(|path| {
            input::file::secret(path).map_err(|error| {
                let is_denied = error.kind() == std::io::ErrorKind::PermissionDenied;
                let fix = if is_denied {
                    ""
                } else {
                    "; put the client's secret into that file"
                };
                format!("sso.client_secret_file: {}: {error}{fix}", path.display())
            })
        });
        Ok(RelyingParty {
            issuer: self.issuer.clone(),
            client: Client {
                id: self.client_id.clone(),
                proof: secret
                    .transpose()?
                    .map_or(Proof::Nothing, |it| Proof::Secret(Secret::new(it))),
            },
            scope: self
                .request_scopes
                .as_ref()
                .map_or_else(|| "openid profile email".to_owned(), |all| all.join(" ")),
            redirect_uri: format!("{}{CALLBACK_PATH}", base.as_str().trim_end_matches('/')),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_names_the_setting() {
        for (field, value, start) in [
            ("issuer", json!("http://id.example.com"), "sso.issuer: "),
            (
                "issuer",
                json!("https://id.example.com/.well-known/openid-configuration"),
                "sso.issuer: ",
            ),
            ("client_secret", json!("hunter2"), "sso.client_secret: "),
            ("proxy", json!("socks5://a:hunter2@proxy"), "sso.proxy: "),
            ("request_scopes", json!(["groups"]), "sso.request_scopes: "),
            ("rules", json!([]), "sso.rules: "),
            (
                "rules",
                json!([{ "scopes": ["admin"] }]),
                "sso.rules.0.claims: ",
            ),
            (
                "rules",
                json!([{ "claims": { "sub": "*" }, "scopes": ["read"] }]),
                "sso.rules.0.claims: ",
            ),
            (
                "rules",
                json!([{ "email_domain": "@example.com", "scopes": ["read"] }]),
                "sso.rules.0.email_domain: ",
            ),
            ("client_id", json!("valid"), "external-url: "),
        ] {
            let rules = json!([{ "claims": { "groups": "ops" }, "scopes": ["admin"] }]);
            let mut table =
                json!({ "issuer": "https://id.example.com", "client_id": "ui", "rules": rules });
            table[field] = value;
            let settings = SingleSignOn::read(table.as_object().unwrap().clone());
            let error = settings.and_then(|it| it.0.party(None)).unwrap_err();
            assert!(
                error.starts_with(start) && !error.contains("hunter2"),
                "{error}"
            );
        }
    }
}
