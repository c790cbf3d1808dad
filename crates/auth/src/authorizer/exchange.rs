//! Sends a token request and classifies its result.

use bytes::Bytes;
use model::Reason;
use model::report::AuthStep;
use url::Url;
use url::form_urlencoded::byte_serialize;

use super::malformed;
use crate::assertion::Header;
use crate::client::Client;
use crate::net::{Net, Outgoing};
use crate::place;
use crate::secret::Secret;
use crate::token::{self, Grant, Refusal, Terms, Token, TokenRequest};

/// Sends a token request.
pub(crate) async fn request(
    net: &mut Net,
    endpoint: &Url,
    client: &Client,
    grant: &Grant<'_>,
    terms: &Terms<'_>,
    header: Header<'_>,
) -> Result<Token, Refusal> {
    let response = request_with_body(net, endpoint, client, grant, terms, header);
    response.await.map(|(token, _)| token)
}

/// Like [`request`], and also returns the body of the response.
pub(crate) async fn request_with_body(
    net: &mut Net,
    endpoint: &Url,
    client: &Client,
    grant: &Grant<'_>,
    terms: &Terms<'_>,
    header: Header<'_>,
) -> Result<(Token, Bytes), Refusal> {
    if !place::is_secure_transport(endpoint) {
        let shown = place::shown(endpoint);
        return Err(malformed(format!(
            "the token endpoint {shown} does not use https, so the credential was not sent"
        )));
    }
    let Some(mut written) = token::request_with(client, grant, terms, header) else {
        return Err(Refusal {
            reason: Reason::ProberInternal,
            detail: "cannot sign the client assertion with the private key".to_owned(),
            is_final: false,
            refresh: None,
        });
    };
    let mut read = send(net, endpoint, client, grant, &written).await;

    // Before release 2.4, the Python SDK's server lists Basic but looks for the client in the form.
    // Other servers reject a request that names its client in both places.
    if written.authorization.is_some() && read.as_ref().is_err_and(lacks_client_id) {
        let id = String::from_iter(byte_serialize(client.id.as_bytes()));
        written.body = Secret::new(format!("{}&client_id={id}", written.body.expose()));
        read = send(net, endpoint, client, grant, &written).await;
    }

    let shown = place::shown(endpoint);
    read.map_err(|refusal| {
        net.annotate_last(Some(refusal.detail.clone()));
        Refusal {
            detail: format!("the token endpoint {shown} {}", refusal.detail),
            ..refusal
        }
    })
}

async fn send(
    net: &mut Net,
    endpoint: &Url,
    client: &Client,
    grant: &Grant<'_>,
    written: &TokenRequest,
) -> Result<(Token, Bytes), Refusal> {
    let body = written.body.expose().to_owned();
    let mut outgoing = Outgoing::post(endpoint, "application/x-www-form-urlencoded", body);
    outgoing.authorization.clone_from(&written.authorization);
    outgoing.is_single_use = !matches!(grant, Grant::ClientCredentials);

    match net.send(AuthStep::Token, outgoing).await {
        Ok(answer) => {
            let secrets = token::secrets(client, grant);
            token::read(answer.status, &answer.body, &secrets).map(|token| (token, answer.body))
        }
        Err(fault) => Err(Refusal {
            reason: Reason::AuthServerDown,
            detail: format!("did not respond: {}: {}", fault.reason, fault.detail),
            is_final: false,
            refresh: None,
        }),
    }
}

/// Returns whether a server has rejected a request because it found no `client_id`.
fn lacks_client_id(refusal: &Refusal) -> bool {
    let text = refusal.detail.to_ascii_lowercase();
    refusal.reason == Reason::AuthCredentialRefused
        && !refusal.is_final
        && refusal.refresh.is_none()
        && text.contains("client_id")
        && (text.contains("missing") || text.contains("required"))
}
