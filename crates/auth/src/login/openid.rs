//! Identifies a person with the code flow of OpenID Connect (Core 1.0 §3.1).
//!
//! Nothing is cached, so a login can finish in another process and always uses the current keys.

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model::Reason;
use model::report::{AuthStep, ClientAuthentication};
use serde_json::{Map, Value};
use url::Url;

use super::callback;
use super::pkce::Pkce;
use crate::assertion::Header;
use crate::metadata::{self, ServerMetadata};
use crate::net::Outgoing;
use crate::token::{Grant, NO_RESOURCE, Refusal, Terms};
use crate::{
    BadIdToken, Client, IdToken, Net, Proof, Secret, Token, authorizer, choose, issuer, place,
};

type Claims = Map<String, Value>;

const WRONG_ALGORITHM: &str = "the issuer does not sign ID tokens with RS256, ES256 or ES384; \
                               select such a signing key for this client at the issuer";

/// The random value that a browser holds during a login. The state, the nonce and the PKCE verifier
/// are derived from it.
#[derive(Debug)]
pub struct LoginSecret(pub Secret);

impl LoginSecret {
    fn derive(&self, purpose: &str) -> [u8; 32] {
        let key = hmac::Key::new(hmac::HMAC_SHA256, self.0.expose().as_bytes());
        let mut bytes = [0; 32];
        bytes.copy_from_slice(hmac::sign(&key, purpose.as_bytes()).as_ref());
        bytes
    }

    /// Returns the `state` parameter.
    #[must_use]
    pub fn state(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.derive("state"))
    }

    fn nonce(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.derive("nonce"))
    }

    fn pkce(&self) -> Pkce {
        Pkce::new(self.derive("verifier"))
    }
}

/// Why a login failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OpenIdError {
    /// The issuer is down, or is not at its configured URL.
    #[error("{0}")]
    Unavailable(String),
    /// The issuer's metadata contradicts a setting.
    #[error("{0}")]
    Misconfigured(String),
    /// The issuer does not accept the client.
    #[error("{0}")]
    Client(String),
    /// The issuer's response suggests a wrong setting, but does not prove it.
    #[error("{0}")]
    Doubtful(String),
    /// This login is not valid.
    #[error("{0}")]
    Rejected(String),
}

/// A client of one issuer.
#[derive(Debug, Clone)]
pub struct RelyingParty {
    /// The issuer, exactly as its metadata names it.
    pub issuer: String,
    /// The registered client.
    pub client: Client,
    /// The scopes to request, separated by spaces.
    pub scope: String,
    /// The registered redirect URI.
    pub redirect_uri: String,
}

/// The endpoints of an issuer.
struct Provider {
    authorization: Url,
    token: Url,
    userinfo: Option<Url>,
    method: ClientAuthentication,
    names_itself: bool,
    /// Whether it lists only signature algorithms that are not supported.
    lacks_algorithm: bool,
}

impl RelyingParty {
    async fn discover(&self, net: &mut Net) -> Result<Provider, OpenIdError> {
        let place = format!(
            "{}/.well-known/openid-configuration",
            self.issuer.trim_end_matches('/')
        );
        let url =
            Url::parse(&place).map_err(|error| OpenIdError::Misconfigured(error.to_string()))?;
        let (body, _) = issuer::document(net, &url).await.map_err(|error| {
            if error.is_missing {
                OpenIdError::Misconfigured(format!(
                    "{error}; check the path, such as a realm or a tenant"
                ))
            } else {
                OpenIdError::Unavailable(error.to_string())
            }
        })?;
        let server = ServerMetadata::read(&body).filter(|it| !it.issuer.is_empty());
        let server = server.ok_or_else(|| {
            OpenIdError::Unavailable(format!("{place}: not OpenID Connect metadata"))
        })?;
        if server.issuer != self.issuer {
            let own =
                model::text::line(&server.issuer, 200).replace("{tenantid}", "YOUR-TENANT-ID");
            return Err(OpenIdError::Misconfigured(format!(
                "the server calls itself {own}; set exactly that"
            )));
        }
        let method = match &self.client.proof {
            // Few issuers list `none`, even if they have public clients.
            Proof::Nothing => ClientAuthentication::None,
            proof @ (Proof::Secret(_) | Proof::Key(_)) => choose(proof, Some(&server))
                .map_err(|error| OpenIdError::Client(error.to_string()))?,
        };
        let secure = |url: Option<Url>| url.filter(place::is_secure_transport);
        let (Some(authorization), Some(token)) = (
            secure(server.authorization_endpoint),
            secure(server.token_endpoint),
        ) else {
            return Err(OpenIdError::Misconfigured(
                "it has no https endpoints for the code flow; use an issuer at which people log in"
                    .to_owned(),
            ));
        };
        let document = metadata::object(&body).unwrap_or_default();
        let endpoint = |name: &str| document[name].as_str()?.parse::<Url>().ok();
        for url in ["token_endpoint", "jwks_uri", "userinfo_endpoint"]
            .into_iter()
            .filter_map(endpoint)
        {
            net.allow_through_proxy(url);
        }
        let algorithms = document["id_token_signing_alg_values_supported"].as_array();
        let is_supported =
            |name: &Value| name.as_str().and_then(crate::id_token::algorithm).is_some();
        Ok(Provider {
            authorization,
            token,
            userinfo: secure(endpoint("userinfo_endpoint")),
            method,
            names_itself: server.names_itself,
            lacks_algorithm: algorithms.is_some_and(|all| !all.iter().any(is_supported)),
        })
    }

    /// Checks the issuer, and the client by redeeming a code that does not exist.
    ///
    /// # Errors
    /// Returns the problem that every login would or might have.
    pub async fn check(&self, net: &mut Net, now: i64) -> Result<(), OpenIdError> {
        let (provider, secret) = (
            self.discover(net).await?,
            LoginSecret(Secret::new("parallax-settings-check")),
        );
        match self.redeem(net, &provider, &secret, &secret.0, now).await {
            Ok(_) | Err(OpenIdError::Rejected(_)) if provider.lacks_algorithm => {
                Err(OpenIdError::Doubtful(WRONG_ALGORITHM.to_owned()))
            }
            Ok(_) | Err(OpenIdError::Rejected(_)) => Ok(()),
            Err(OpenIdError::Doubtful(detail)) => Err(OpenIdError::Doubtful(format!(
                "{detail}; some issuers, such as Gitea, answer an unknown code like a wrong \
                 secret, so check the client's secret only if logins fail"
            ))),
            Err(error) => Err(error),
        }
    }

    /// Returns the URL at which the person logs in.
    ///
    /// # Errors
    /// Fails if the issuer has no usable metadata.
    pub async fn begin(&self, net: &mut Net, secret: &LoginSecret) -> Result<Url, OpenIdError> {
        let mut url = self.discover(net).await?.authorization;
        url.query_pairs_mut().extend_pairs([
            ("response_type", "code"),
            ("client_id", &self.client.id),
            ("redirect_uri", &self.redirect_uri),
            ("scope", &self.scope),
            ("state", &secret.state()),
            ("nonce", &secret.nonce()),
            ("code_challenge", &secret.pkce().challenge),
            ("code_challenge_method", "S256"),
        ]);
        Ok(url)
    }

    /// Returns the person's verified claims, given the query of the redirect. `now` is in seconds
    /// since the Unix epoch. Also returns why the claims may be incomplete.
    ///
    /// # Errors
    /// Fails if the redirect or the ID token does not belong to this login, or the issuer fails.
    pub async fn finish(
        &self,
        net: &mut Net,
        secret: &LoginSecret,
        query: &str,
        now: i64,
    ) -> Result<(Claims, Option<String>), OpenIdError> {
        let provider = self.discover(net).await?;
        let code = callback::read(query, &secret.state(), &self.issuer, provider.names_itself);
        let code = code.map_err(|error| OpenIdError::Rejected(error.to_string()))?;
        let (token, id_token) = match self.redeem(net, &provider, secret, &code, now).await {
            // This code is the issuer's own, which leaves the client as the cause.
            Err(OpenIdError::Doubtful(detail)) => return Err(OpenIdError::Client(detail)),
            result => result?,
        };
        // An issuer that signs with the client's secret has no keys, so check the algorithm first.
        let id_token = IdToken::read_any_size(&id_token).map_err(invalid_token)?;
        let (keys, _) = issuer::key_set(net, &self.issuer)
            .await
            .map_err(|error| OpenIdError::Unavailable(error.to_string()))?;
        let claims = id_token.verify(&keys, (&self.issuer, &self.client.id), now);
        let mut claims = claims.map_err(invalid_token)?;
        if !belongs_to_login(&claims, &secret.nonce(), &self.client.id) {
            return Err(OpenIdError::Rejected(
                "the ID token belongs to another login".to_owned(),
            ));
        }
        // In the code flow, an issuer may leave groups and the address out of the ID token (§5.4).
        if let Some(url) = &provider.userinfo {
            match userinfo(net, url, &token).await {
                Ok(more) => add_userinfo(&mut claims, more),
                Err(OpenIdError::Doubtful(gap)) => return Ok((claims, Some(gap))),
                Err(error) => return Err(error),
            }
        }
        Ok((claims, None))
    }

    async fn redeem(
        &self,
        net: &mut Net,
        provider: &Provider,
        secret: &LoginSecret,
        code: &Secret,
        now: i64,
    ) -> Result<(Token, String), OpenIdError> {
        let grant = Grant::Code {
            code,
            redirect_uri: &self.redirect_uri,
            verifier: &secret.pkce().verifier,
        };
        let terms = Terms {
            method: provider.method,
            audience: &self.issuer,
            resource: NO_RESOURCE,
            scope: None,
            now,
            nonce: authorizer::nonce(),
        };
        let result = authorizer::request_with_body(
            net,
            &provider.token,
            &self.client,
            &grant,
            &terms,
            Header::default(),
        )
        .await;
        let (token, body) = result.map_err(|refusal| classify(net, refusal))?;
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        Ok((
            token,
            body["id_token"].as_str().unwrap_or_default().to_owned(),
        ))
    }
}

/// Classifies the failure of the latest request, which was for a token.
fn classify(net: &Net, Refusal { reason, detail, .. }: Refusal) -> OpenIdError {
    let answer = net
        .responses()
        .last()
        .and_then(|it| it.answer.as_ref().ok());
    let Some(answer) = answer.filter(|_| reason == Reason::AuthCredentialRefused) else {
        return OpenIdError::Unavailable(detail);
    };
    let body = metadata::object(&answer.body).unwrap_or_default();
    match body["error"].as_str().unwrap_or_default() {
        "invalid_client" => OpenIdError::Client(detail),
        // Auth0 answers a wrong secret with 401 `access_denied`.
        error if answer.status == 401 && error != "invalid_grant" => OpenIdError::Client(detail),
        "unauthorized_client" => OpenIdError::Doubtful(detail),
        _ => OpenIdError::Rejected(detail),
    }
}

fn invalid_token(error: BadIdToken) -> OpenIdError {
    if error == BadIdToken::Algorithm {
        return OpenIdError::Misconfigured(WRONG_ALGORITHM.to_owned());
    }
    OpenIdError::Rejected(format!("invalid ID token: {error}"))
}

fn belongs_to_login(claims: &Claims, nonce: &str, client: &str) -> bool {
    claims.get("nonce").is_some_and(|it| it == nonce)
        && claims.get("azp").is_none_or(|it| it == client)
        && claims
            .get("sub")
            .is_some_and(|it| it.is_string() && it != "")
}

/// Fails during an outage, because fewer claims could select another rule. Some issuers always refuse
/// the token or sign the response, which is only [`OpenIdError::Doubtful`].
async fn userinfo(net: &mut Net, url: &Url, token: &Token) -> Result<Claims, OpenIdError> {
    let mut request = Outgoing::get(url);
    request.authorization = Some(Secret::new(format!("Bearer {}", token.access.expose())));
    let (place, answer) = (place::shown(url), net.send(AuthStep::Token, request).await);
    let answer =
        answer.map_err(|it| OpenIdError::Unavailable(format!("{place}: {}", it.detail)))?;
    let problem = format!("{place}: the server returned {}", answer.status);
    match answer.status {
        200 => serde_json::from_slice(&answer.body)
            .map_err(|_| OpenIdError::Doubtful(format!("{problem} without a JSON object"))),
        408 | 425 | 429.. => Err(OpenIdError::Unavailable(problem)),
        _ => Err(OpenIdError::Doubtful(problem)),
    }
}

/// Adds the claims that the ID token lacks, if they are about the same person (§5.3.2).
fn add_userinfo(claims: &mut Claims, mut more: Claims) {
    if more.get("sub") != claims.get("sub") {
        return;
    }
    // `email_verified` applies only to the address beside it.
    match claims.get("email") {
        None => drop(claims.remove("email_verified")),
        own if own != more.get("email") => drop(more.remove("email_verified")),
        Some(_) => {}
    }
    for (name, value) in more {
        claims.entry(name).or_insert(value);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn claims(value: Value) -> Claims {
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn a_token_needs_the_nonce_a_subject_and_no_other_party() {
        let belongs = |value| belongs_to_login(&claims(value), "n", "ui");
        assert!(belongs(json!({ "nonce": "n", "sub": "1", "azp": "ui" })));
        assert!(!belongs(
            json!({ "nonce": "n", "sub": "1", "azp": "other" })
        ));
        assert!(!belongs(json!({ "nonce": "m", "sub": "1" })));
        assert!(!belongs(json!({ "sub": "1" })));
        assert!(!belongs(json!({ "nonce": "n" })));
    }

    #[test]
    fn userinfo_cannot_describe_another_person_or_verify_another_address() {
        let own = claims(json!({ "sub": "1", "email": "a@example.com" }));
        for more in [
            json!({ "sub": "2", "groups": ["ops"] }),
            json!({ "sub": "1", "email": "a@example.org", "email_verified": true }),
        ] {
            let mut merged = own.clone();
            add_userinfo(&mut merged, claims(more));
            assert_eq!(merged, own);
        }
    }
}
