//! Sends a token request and classifies its result.

use bytes::Bytes;
use model::Reason;
use model::report::AuthStep;
use url::Url;

use super::malformed;
use crate::assertion::Header;
use crate::client::Client;
use crate::net::{Net, Outgoing};
use crate::place;
use crate::token::{self, Grant, Refusal, Terms, Token};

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
    let Some(written) = token::request_with(client, grant, terms, header) else {
        return Err(Refusal {
            reason: Reason::ProberInternal,
            detail: "cannot sign the client assertion with the private key".to_owned(),
            is_final: false,
            refresh: None,
        });
    };
    let body = written.body.expose().to_owned();
    let mut outgoing = Outgoing::post(endpoint, "application/x-www-form-urlencoded", body);
    outgoing.authorization = written.authorization;
    outgoing.is_single_use = !matches!(grant, Grant::ClientCredentials);
    let answer = net.send(AuthStep::Token, outgoing).await;
    let shown = place::shown(endpoint);
    let read = match answer {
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
    };
    read.map_err(|refusal| {
        net.annotate_last(Some(refusal.detail.clone()));
        Refusal {
            detail: format!("the token endpoint {shown} {}", refusal.detail),
            ..refusal
        }
    })
}
