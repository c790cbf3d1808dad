//! One check of a monitor's authorization server between token requests.

use auth::{Net, TokenEndpoint};
use model::{Class, Reason};

use super::challenge::challenge;
use super::token_source::TokenSource;

/// The result of a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Checked {
    /// The endpoint responds.
    Up(TokenEndpoint),
    /// The endpoint has stopped responding. Contains the cause and the error.
    Down(Reason, String),
    /// The endpoint was not found, has never responded, or is no longer the one in the metadata.
    Unusable,
    /// A firewall blocks the coordinator, or its own network may be at fault.
    Inconclusive,
}

/// Finds a monitor's token endpoint and checks it for the first time. A failure shows nothing,
/// because the server may always respond to such a request in that way.
pub(super) async fn first(mut net: Net, source: TokenSource) -> Checked {
    let endpoint = match &source {
        TokenSource::User(set) => Some(TokenEndpoint::configured(set.token_endpoint.clone())),
        TokenSource::Client(authorizer) => match TokenEndpoint::known(authorizer) {
            None => {
                let challenge = challenge(&mut net).await;
                TokenEndpoint::discover(authorizer, &mut net, &challenge).await
            }
            known @ Some(_) => known,
        },
    };
    if let Some(mut endpoint) = endpoint
        && endpoint.check(&mut net).await == Ok(true)
    {
        return Checked::Up(endpoint);
    }
    Checked::Unusable
}

/// Checks an endpoint that has responded before.
pub(super) async fn again(
    mut net: Net,
    source: TokenSource,
    mut endpoint: TokenEndpoint,
) -> Checked {
    let problem = match endpoint.check(&mut net).await {
        Ok(true) => return Checked::Up(endpoint),
        Ok(false) => return Checked::Inconclusive,
        Err(problem) => problem,
    };
    // A limit of the coordinator does not show that the authorization server is down.
    let fault = net.exchanges().last().and_then(|it| it.reason);
    let own_limit = fault.filter(|it| it.class() == Class::Ours);
    let challenge = challenge(&mut net).await;
    if net.exchanges().iter().all(|it| it.http_status.is_none()) {
        return Checked::Inconclusive;
    }
    // The target may have moved to another authorization server.
    if let TokenSource::Client(authorizer) = &source {
        let current = TokenEndpoint::discover(authorizer, &mut net, &challenge).await;
        if current.is_some_and(|current| current.url() != endpoint.url())
            || authorizer.pin().is_some_and(|pin| pin.other.is_some())
        {
            return Checked::Unusable;
        }
    }
    Checked::Down(own_limit.unwrap_or(Reason::AuthServerDown), problem)
}
