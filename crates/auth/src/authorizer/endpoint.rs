//! Checks that a token endpoint responds, without requesting a token. Tokens can be billed, and a
//! refresh token that is sent to a failing server can be lost.

use std::net::IpAddr;

use model::report::AuthStep;
use tokio::time::Instant;
use url::Url;

use super::Authorizer;
use crate::discovery::Challenge;
use crate::net::{Net, Outgoing};
use crate::place;

/// The URL at which a credential obtains its tokens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenEndpoint {
    url: Url,
    /// The target's address during discovery. It limits which addresses `url` may lead to.
    target_address: Option<IpAddr>,
}

impl TokenEndpoint {
    /// Creates an endpoint that the operator configured.
    #[must_use]
    pub const fn configured(url: Url) -> Self {
        Self {
            url,
            target_address: None,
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
        })
    }

    /// Returns the URL.
    #[must_use]
    pub const fn url(&self) -> &Url {
        &self.url
    }

    /// Sends a `GET` request without a credential. A working server rejects it, usually with 405.
    ///
    /// # Errors
    /// Fails with a description if there is no response, or one that reports a server error.
    pub async fn check(&self, net: &mut Net) -> Result<(), String> {
        net.set_target_address(self.target_address);
        let mut request = Outgoing::get(&self.url);
        request.wants_body = false;
        let problem = match net.send(AuthStep::Token, request).await {
            // 501 is the response to a method that the server lacks (RFC 9110 §15.6.2).
            Ok(answer) if answer.status < 500 || answer.status == 501 => return Ok(()),
            Ok(answer) => format!("returned {}", answer.status),
            Err(fault) => format!("did not respond: {}: {}", fault.reason, fault.detail),
        };
        let shown = place::shown(&self.url);
        Err(format!("the token endpoint {shown} {problem}"))
    }
}
