//! Builds a token source from a monitor's authorization settings, and requests tokens from it.

use std::sync::Arc;

use auth::renewal::{Access, Ms, Record};
use auth::{
    AssertionOptions, Authorizer, Challenge, Client, Credential, Home, KeyCertificate, LoginEnd,
    Net, Proof, Refusal, Secret, SigningKey, Token, UserTokens, Way, failure_cause,
    is_upstream_failure, may_error_pass,
};
use dial::{Dialer, Origin};
use http::HeaderValue;
use model::monitor::{Authorization, FieldError, Grant};
use model::{MonitorDefinition, Reason, TargetUrl};

use super::certificate;
use super::challenge::challenge;
use super::exchange::FailedRequest;

/// The credential with which tokens are requested.
#[derive(Debug, Clone)]
pub(super) enum TokenSource {
    /// An OAuth client, which caches the discovery result from its last token request.
    Client(Arc<Authorizer>),
    /// A user's original token set. The current refresh token is in the renewal record.
    User(Box<UserTokens>),
}

/// The reason why a monitor has no token source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum SourceError {
    /// No credential has been supplied yet.
    Missing,
    /// A field is invalid. Contains the field's name and the error message.
    Invalid(&'static str, String),
}

/// Builds the token source for an authorization.
pub(super) fn read(from: &Authorization, url: &TargetUrl) -> Result<TokenSource, SourceError> {
    match from.grant {
        Grant::ClientCredentials => {
            client(from).map(|client| TokenSource::Client(Arc::new(client)))
        }
        Grant::TokenSet => {
            let text = from.tokens.as_ref().ok_or(SourceError::Missing)?;
            let invalid = |problem: String| SourceError::Invalid("tokens", problem);
            let set =
                UserTokens::read(text.expose()).map_err(|error| invalid(error.to_string()))?;
            if !set.is_for(url.as_url()) {
                let own = model::text::line(&set.url, 120);
                return Err(invalid(format!(
                    "these tokens are for {own} and are never sent to another server"
                )));
            }
            Ok(TokenSource::User(Box::new(set)))
        }
    }
}

fn client(from: &Authorization) -> Result<Authorizer, SourceError> {
    let key = from.private_key.as_ref();
    let key = key
        .map(|pem| SigningKey::from_pem(pem.expose()))
        .transpose();
    let key = key.map_err(|error| SourceError::Invalid("private_key", error.to_string()))?;
    let certificate = from.key_certificate.as_deref();
    let certificate = certificate.map(|pem| KeyCertificate::from_pem(pem, key.as_ref()));
    let mut assertion = AssertionOptions::default();
    assertion.certificate = certificate
        .transpose()
        .map_err(|error| SourceError::Invalid("key_certificate", error.to_string()))?;
    assertion.key_id.clone_from(&from.key_id);
    assertion.audience.clone_from(&from.assertion_audience);
    let proof = match (&from.client_secret, key) {
        (Some(secret), _) => Proof::Secret(Secret::new(secret.expose())),
        (None, Some(key)) => Proof::Key(key),
        (None, None) => return Err(SourceError::Missing),
    };
    let url = |name: &'static str, text: &Option<String>| match text {
        None => Ok(None),
        Some(text) => match text.parse() {
            Ok(url) => Ok(Some(url)),
            Err(_) => Err(SourceError::Invalid(name, "is not a valid URL".to_owned())),
        },
    };
    let credential = Credential {
        client: Client {
            id: from.client_id.clone().unwrap_or_default(),
            proof,
        },
        issuer: url("issuer", &from.issuer)?,
        token_url: url("token_url", &from.token_url)?,
        scope: from.scope.clone(),
        resource: from.resource.clone(),
        method: from.method,
    };
    let authorizer = Authorizer::new(credential).with_issuer_as_typed(from.issuer.as_deref());
    Ok(authorizer.with_assertion(assertion))
}

/// Returns the field errors of an authorization. `at` is the prefix of their JSON Pointers.
pub(super) fn problems(from: &Authorization, url: &TargetUrl, at: &str) -> Vec<FieldError> {
    match read(from, url) {
        Ok(_) | Err(SourceError::Missing) => Vec::new(),
        Err(SourceError::Invalid(field, problem)) => {
            vec![FieldError::new(format!("{at}{field}"), problem)]
        }
    }
}

impl TokenSource {
    /// Returns the initial renewal record, before any token has been requested.
    pub(super) fn record(&self, now: Ms) -> Record {
        match self {
            Self::Client(_) => Record::default(),
            Self::User(set) => {
                let end = set.expires_at.and_then(|end| u64::try_from(end).ok());
                Record {
                    refresh: set.refresh_token.clone(),
                    access: Some(Access {
                        token: set.access_token.clone(),
                        got_at: now,
                        ends_at: end.map(|end| end.saturating_mul(1000)),
                    }),
                    refused: None,
                }
            }
        }
    }

    /// Returns the refresh token that the user supplied.
    pub(super) fn refresh(&self) -> Option<&Secret> {
        match self {
            Self::Client(_) => None,
            Self::User(set) => set.refresh_token.as_ref(),
        }
    }

    pub(super) const fn is_user(&self) -> bool {
        matches!(self, Self::User(_))
    }

    /// Returns when the client secret expires, in seconds since the Unix epoch, if the client's
    /// registration specified it.
    pub(super) fn secret_ends_at(&self) -> Option<i64> {
        match self {
            Self::Client(_) => None,
            Self::User(set) => set.client_secret_expires_at,
        }
    }

    /// Returns the URLs that the operator configured in addition to the target.
    fn configured_urls(&self) -> Vec<url::Url> {
        match self {
            Self::Client(authorizer) => authorizer.typed(),
            Self::User(set) => vec![set.token_endpoint.clone()],
        }
    }
}

async fn obtain(authorizer: &Authorizer, net: &mut Net, now: i64) -> Result<Token, Refusal> {
    let challenge = if authorizer.wants_challenge() {
        challenge(net).await
    } else {
        Challenge::default()
    };
    authorizer.obtain(net, &challenge, now).await.token
}

/// Returns the HTTP client for one flow. The URLs come from a monitor's spec and not from local
/// configuration, so the coordinator's address policy applies to both the target and the
/// authorization server.
pub(super) fn net(dialer: Dialer, spec: &MonitorDefinition, source: &TokenSource) -> Net {
    let (dialer, mut home) = route(dialer, spec);
    home.typed = source.configured_urls();
    Net::new(&dialer, home)
}

/// Returns how a monitor's target is reached.
pub(super) fn route(dialer: Dialer, spec: &MonitorDefinition) -> (Dialer, Home) {
    let roots = spec.ca.as_ref().and_then(|pem| pem.parse().ok());
    let dialer = match roots {
        Some(roots) => dialer.clone().trusting(&roots).unwrap_or(dialer),
        None => dialer,
    };
    let identity = certificate::identity(spec).ok().flatten();
    let dialer = match identity {
        Some(identity) => dialer.presenting(identity),
        None => dialer,
    };
    let host = spec.host_header.as_ref();
    let home = Home {
        target: spec.url.clone(),
        origin: Origin::Remote,
        proxy: None,
        address: None,
        typed: Vec::new(),
        way: Way {
            connect_to: spec.connect_to.clone(),
            sni: spec.sni.as_ref().and_then(|name| name.parse().ok()),
            host: host.and_then(|host| model::header::value(host).ok()),
        },
        user_agent: HeaderValue::from_static(concat!("parallax/", env!("CARGO_PKG_VERSION"))),
    };
    (dialer, home)
}

/// Requests one token. Also returns the end of a login, if the response states one.
pub(super) async fn ask(
    dialer: Dialer,
    spec: &MonitorDefinition,
    source: TokenSource,
    refresh: Option<Secret>,
    now: i64,
) -> Result<(Token, Option<LoginEnd>), FailedRequest> {
    let mut net = net(dialer, spec, &source);
    let answer = match (source, refresh) {
        (TokenSource::Client(authorizer), _) => {
            let was_cached = authorizer.knows_the_way();
            let mut token = obtain(&authorizer, &mut net, now).await;
            // The cached discovery result may be stale. Repeat the discovery before concluding that
            // the credential is at fault.
            if token.is_err() && was_cached && !authorizer.knows_the_way() {
                token = obtain(&authorizer, &mut net, now).await;
            }
            token.map(|token| (token, None))
        }
        (TokenSource::User(set), Some(refresh)) => set.renew(&refresh, &mut net, now).await,
        // Not expected, because a renewal without a refresh token makes no requests.
        (TokenSource::User(_), None) => Err(Refusal {
            reason: Reason::AuthCredentialRefused,
            detail: "there is no refresh token".to_owned(),
            is_final: true,
            refresh: None,
        }),
    };
    answer.map_err(|refusal| FailedRequest {
        cause: failure_cause(&net, refusal.reason),
        may_pass: may_error_pass(&net),
        is_upstream_failure: is_upstream_failure(&net),
        refusal,
    })
}
