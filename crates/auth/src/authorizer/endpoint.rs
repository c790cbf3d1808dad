//! Checks that a token endpoint works, without obtaining a token. Tokens can be billed, and a
//! refresh token that is sent to a failing server can be lost.

use std::net::IpAddr;

use model::report::AuthStep;
use model::{Reason, is_aimed_at_caller};
use serde_json::{Value, json};
use tokio::time::Instant;
use url::Url;

use super::Authorizer;
use crate::discovery::Challenge;
use crate::net::{Answer, Net, Outgoing};
use crate::{place, token};

/// The URL at which a credential obtains its tokens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenEndpoint {
    url: Url,
    /// The target's address during discovery. It limits which addresses `url` may lead to.
    target_address: Option<IpAddr>,
    /// What the endpoint says to a `GET` request while it works.
    pub usual: Option<Fingerprint>,
}

/// The status of a response, and its length where a proxy's error page can have the same status.
type Fingerprint = (u16, Option<usize>);

impl TokenEndpoint {
    /// Creates an endpoint that the operator configured.
    #[must_use]
    pub const fn configured(url: Url) -> Self {
        Self {
            url,
            target_address: None,
            usual: None,
        }
    }

    /// Returns the endpoint of a client, if it is configured or cached.
    #[must_use]
    pub fn known(authorizer: &Authorizer) -> Option<Self> {
        if let Some(url) = &authorizer.credential.token_url {
            return Some(Self::configured(url.clone()));
        }
        let cache = authorizer.discovery.lock();
        Self::of(cache.usable(Instant::now().into_std())?)
    }

    /// Returns the endpoint of a client that the current metadata names.
    pub async fn discover(
        authorizer: &Authorizer,
        net: &mut Net,
        challenge: &Challenge,
    ) -> Option<Self> {
        Self::of(&authorizer.discover(net, challenge).await)
    }

    fn of(entry: &super::CachedDiscovery) -> Option<Self> {
        let (_, server) = entry.discovered.server.as_ref()?;
        Some(Self {
            url: server.token_endpoint.clone()?,
            target_address: entry.address,
            usual: None,
        })
    }

    /// Returns the URL.
    #[must_use]
    pub const fn url(&self) -> &Url {
        &self.url
    }

    /// Returns the stored form.
    #[must_use]
    pub fn to_json(&self) -> Value {
        json!([self.url.as_str(), self.target_address, self.usual])
    }

    /// Reads the stored form.
    #[must_use]
    pub fn from_json(json: Value) -> Option<Self> {
        let (url, target_address, usual): (String, _, _) = serde_json::from_value(json).ok()?;
        Some(Self {
            url: url.parse().ok()?,
            target_address,
            usual,
        })
    }

    /// Sends a `GET` request. Only `POST` is specified, so the response means nothing by itself. If it
    /// is not the usual one, a token request without a credential decides, which a working server
    /// rejects (RFC 6749 §5.2). Returns `false` if a firewall hides the endpoint from this client.
    ///
    /// # Errors
    /// Fails with a description if the endpoint does not work.
    pub async fn check(&mut self, net: &mut Net) -> Result<bool, String> {
        net.set_target_address(self.target_address);
        let seen = self.fingerprint(net).await?;
        // A proxy without a server can give exactly the same short text, or any gateway error.
        let is_distinct = !matches!(seen, (403 | 404, Some(..20)) | (502..=504, _));
        let is_usual = |(status, length): Fingerprint| {
            status == seen.0 && (length.is_none() || length == seen.1 && is_distinct)
        };
        if self.usual.map_or(seen.1.is_none(), is_usual) {
            self.usual.get_or_insert(seen);
            return Ok(true);
        }
        let form = "application/x-www-form-urlencoded";
        let request = Outgoing::post(&self.url, form, "grant_type=client_credentials");
        let Answer { status, body, .. } = self.send(net, request).await?;
        let refusal = token::read(status, &body, &[]).err();
        if status == 429 && seen.0 != 429 {
            return Ok(false);
        } else if matches!(status, 400 | 401 | 415 | 422)
            || refusal.is_none_or(|it| it.reason != Reason::AuthServerDown)
        {
            // The first response may have been the last one of an outage.
            if self.usual != Some(seen) && self.fingerprint(net).await == Ok(seen) {
                self.usual = Some(seen);
            }
        } else if status == 403 && is_aimed_at_caller(&String::from_utf8_lossy(&body)) {
            return Ok(false);
        } else if self.usual.is_none() && seen.0 < 500 {
            self.usual = Some((seen.0, None));
        } else {
            return Err(self.problem(&format!("returned {status}")));
        }
        Ok(true)
    }

    async fn fingerprint(&self, net: &mut Net) -> Result<Fingerprint, String> {
        let answer = self.send(net, Outgoing::get(&self.url)).await?;
        // 501 is the response to a method that the server lacks (RFC 9110 §15.6.2).
        let is_own = matches!(answer.status, 400 | 401 | 405 | 501);
        Ok((answer.status, (!is_own).then_some(answer.body.len())))
    }

    async fn send(&self, net: &mut Net, request: Outgoing) -> Result<Answer, String> {
        let answer = net.send(AuthStep::Token, request).await;
        answer.map_err(|it| self.problem(&format!("did not respond: {}: {}", it.reason, it.detail)))
    }

    fn problem(&self, text: &str) -> String {
        format!("the token endpoint {} {text}", place::shown(&self.url))
    }
}
