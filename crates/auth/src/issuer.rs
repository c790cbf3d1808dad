//! Fetches the signing keys of an issuer through its metadata (OpenID Connect Discovery 1.0 §4).

use std::time::Duration;

use model::report::AuthStep;
use url::Url;

use crate::id_token::KeySet;
use crate::net::{Net, Outgoing};
use crate::{metadata, place};

/// Why an issuer's keys could not be fetched. Text from the issuer is escaped and truncated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{at}: {problem}")]
pub struct NoKeys {
    at: String,
    problem: String,
    /// Whether the server returned 404.
    pub(crate) is_missing: bool,
}

/// Fetches an issuer's keys, and their cache lifetime if the response states one. The target of
/// `net` must be the issuer, so that a `jwks_uri` on another origin is treated as untrusted.
///
/// # Errors
/// Names the document that is unavailable or invalid, and the problem.
pub async fn key_set(net: &mut Net, issuer: &str) -> Result<(KeySet, Option<Duration>), NoKeys> {
    let error_at = |at: &str, problem: &str| NoKeys {
        at: model::text::line(at, 200),
        problem: problem.to_owned(),
        is_missing: false,
    };
    let place = format!(
        "{}/.well-known/openid-configuration",
        issuer.trim_end_matches('/')
    );
    let url = Url::parse(&place).map_err(|error| error_at(&place, &error.to_string()))?;
    let (body, _) = document(net, &url).await?;
    let read = metadata::object(&body).ok_or_else(|| error_at(&place, "not a JSON object"))?;
    if metadata::text(&read, "issuer").as_deref() != Some(issuer) {
        return Err(error_at(&place, "the metadata belongs to another issuer"));
    }
    let jwks_uri = metadata::text(&read, "jwks_uri");
    let keys = jwks_uri.and_then(|text| Url::parse(&text).ok());
    let keys = keys.ok_or_else(|| error_at(&place, "the metadata has no jwks_uri"))?;
    let (body, life) = document(net, &keys).await?;
    let set = KeySet::read(&body)
        .ok_or_else(|| error_at(&place::shown(&keys), "not a JSON Web Key Set"))?;
    Ok((set, life))
}

/// Fetches a document over https or from loopback, so that it cannot be modified in transit.
pub(crate) async fn document(
    net: &mut Net,
    url: &Url,
) -> Result<(bytes::Bytes, Option<Duration>), NoKeys> {
    let error_at = |problem: String| NoKeys {
        at: place::shown(url),
        problem,
        is_missing: false,
    };
    if !place::is_secure_transport(url) {
        return Err(error_at("the URL must use https".to_owned()));
    }
    let answer = net.send(AuthStep::ServerMetadata, Outgoing::get(url)).await;
    let answer = answer.map_err(|fault| error_at(format!("{}: {}", fault.reason, fault.detail)))?;
    if answer.status != 200 {
        return Err(NoKeys {
            is_missing: answer.status == 404,
            ..error_at(format!("the server returned {}", answer.status))
        });
    }
    Ok((answer.body, answer.life))
}
