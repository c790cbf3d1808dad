//! Dynamic client registration (RFC 7591), which is used when no other client is available.

use model::Reason;
use model::report::{AuthStep, ClientAuthentication};
use serde_json::{Value, json};
use url::Url;

use crate::authorizer::malformed;
use crate::client::{Client, Proof};
use crate::metadata::ServerMetadata;
use crate::net::{Answer, Fault, Net, Outgoing};
use crate::place;
use crate::secret::Secret;
use crate::token::Refusal;

/// The maximum length of a client ID or secret.
const MAX_BYTES: usize = 4096;

/// Registers a client for a login with this callback and scope.
pub(super) async fn register(
    net: &mut Net,
    endpoint: &Url,
    server: &ServerMetadata,
    redirect_uri: &str,
    scope: Option<&str>,
) -> Result<Registered, Refusal> {
    let shown = place::shown(endpoint);
    if !place::is_secure_transport(endpoint) {
        return Err(malformed(format!(
            "the registration endpoint {shown} does not use https"
        )));
    }
    net.allow_through_proxy(endpoint.clone());

    // Some servers let a client request only its registered scope. Others refuse to register the
    // scope of a resource, and allow any scope without one.
    let post = |scope| {
        Outgoing::post(
            endpoint,
            "application/json",
            request(server, redirect_uri, scope),
        )
    };
    let mut answer = net.send(AuthStep::Registration, post(scope)).await;
    if scope.is_some()
        && answer
            .as_ref()
            .is_ok_and(|answer| matches!(answer.status, 400 | 403 | 422))
    {
        answer = net.send(AuthStep::Registration, post(None)).await;
    }

    read(&answer, server).map_err(|refusal| {
        net.annotate_last(Some(refusal.detail.clone()));
        Refusal {
            detail: format!("the registration endpoint {shown} {}", refusal.detail),
            ..refusal
        }
    })
}

/// Builds the registration request. The client is public if the server allows.
fn request(server: &ServerMetadata, redirect_uri: &str, scope: Option<&str>) -> String {
    // OpenID Connect Registration §2: a native client has only loopback callbacks.
    let application_type = if redirect_uri.starts_with("https:") {
        "web"
    } else {
        "native"
    };
    let mut body = json!({
        "client_name": "Parallax",
        "application_type": application_type,
        "redirect_uris": [redirect_uri],
        "grant_types": ["authorization_code", "refresh_token"],
        "response_types": ["code"],
        "token_endpoint_auth_method": method(server).as_str(),
    });
    if let Some(scope) = scope {
        body["scope"] = scope.into();
    }
    body.to_string()
}

fn method(server: &ServerMetadata) -> ClientAuthentication {
    // Before release 2.4, the Python SDK's server lists Basic but finds no client in that header.
    let preferred = [
        ClientAuthentication::None,
        ClientAuthentication::Post,
        ClientAuthentication::Basic,
    ];
    let Some(listed) = &server.auth_methods else {
        return ClientAuthentication::None;
    };
    let is_listed = |method: &ClientAuthentication| listed.iter().any(|one| one == method.as_str());
    preferred
        .into_iter()
        .find(is_listed)
        .unwrap_or(ClientAuthentication::None)
}

/// A registered client and its authentication method.
#[derive(Debug)]
pub(super) struct Registered {
    pub(super) client: Client,
    pub(super) method: ClientAuthentication,
    /// When the secret expires, in seconds since the Unix epoch (RFC 7591 §3.2.1).
    pub(super) secret_expires_at: Option<i64>,
}

/// Parses a registration response. If it states no authentication method, the requested one is
/// assumed.
fn read(answer: &Result<Answer, Fault>, server: &ServerMetadata) -> Result<Registered, Refusal> {
    let down = |detail: String| Refusal {
        reason: Reason::AuthServerDown,
        detail,
        is_final: false,
        refresh: None,
    };
    let answer = answer.as_ref().map_err(|fault| {
        down(format!(
            "did not respond: {}: {}",
            fault.reason, fault.detail
        ))
    })?;
    let json: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
    if !matches!(answer.status, 200 | 201) {
        let error = json["error"].as_str().unwrap_or("no error code");
        return Err(Refusal {
            reason: Reason::AuthCredentialRefused,
            detail: format!(
                "returned {} ({})",
                answer.status,
                model::text::line(error, 60)
            ),
            is_final: false,
            refresh: None,
        });
    }
    let field = |name: &str| {
        let text = json[name].as_str()?;
        (1..=MAX_BYTES)
            .contains(&text.len())
            .then(|| text.to_owned())
    };
    let id = field("client_id");
    let id = id.ok_or_else(|| down(format!("returned {} without a client_id", answer.status)))?;
    let granted = field("token_endpoint_auth_method");
    let granted: Option<ClientAuthentication> = granted.and_then(|word| word.parse().ok());
    let (proof, method) = match (field("client_secret"), granted.unwrap_or(method(server))) {
        (Some(secret), ClientAuthentication::None) if granted.is_none() => {
            // The server issued a secret although a public client was requested, so use it.
            (
                Proof::Secret(Secret::new(secret)),
                ClientAuthentication::Basic,
            )
        }
        (Some(_) | None, ClientAuthentication::None | ClientAuthentication::PrivateKeyJwt)
        | (None, ClientAuthentication::Basic | ClientAuthentication::Post) => {
            (Proof::Nothing, ClientAuthentication::None)
        }
        (Some(secret), method) => (Proof::Secret(Secret::new(secret)), method),
    };
    let has_secret = matches!(proof, Proof::Secret(_));
    // 0 means that the secret does not expire.
    let expires_at = json["client_secret_expires_at"].as_i64();
    let expires_at = expires_at.filter(|at| has_secret && *at > 0);
    Ok(Registered {
        client: Client { id, proof },
        method,
        secret_expires_at: expires_at,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn server(methods: &str) -> ServerMetadata {
        let document = format!("{{\"token_endpoint_auth_methods_supported\":{methods}}}");
        ServerMetadata::read(document.as_bytes()).unwrap()
    }

    fn answer(status: u16, body: &str) -> Result<Answer, Fault> {
        Ok(Answer {
            status,
            body: Bytes::copy_from_slice(body.as_bytes()),
            challenges: Vec::new(),
            address: None,
            life: None,
            location: None,
            session: None,
        })
    }

    /// RFC 7591 §2, §3.2.
    #[test]
    fn uses_the_registered_authentication_method() {
        use ClientAuthentication::{Basic, None as Public, Post};
        let table = [
            ("[\"none\"]", r#"{"client_id":"a"}"#, Public),
            (
                "[\"none\",\"client_secret_basic\"]",
                r#"{"client_id":"a"}"#,
                Public,
            ),
            (
                "[\"client_secret_post\"]",
                r#"{"client_id":"a","client_secret":"s"}"#,
                Post,
            ),
            (
                "[\"client_secret_basic\"]",
                r#"{"client_id":"a","client_secret":"s","token_endpoint_auth_method":"client_secret_post"}"#,
                Post,
            ),
            (
                "[\"none\"]",
                r#"{"client_id":"a","client_secret":"s","token_endpoint_auth_method":"none"}"#,
                Public,
            ),
            ("null", r#"{"client_id":"a","client_secret":"s"}"#, Basic),
        ];
        for (methods, body, expected) in table {
            let Registered { client, method, .. } =
                read(&answer(201, body), &server(methods)).unwrap();
            assert_eq!(
                (client.id.as_str(), method),
                ("a", expected),
                "{methods} {body}"
            );
            assert_eq!(matches!(client.proof, Proof::Nothing), method == Public);
        }
        let asked: Value = serde_json::from_str(&request(
            &server("[\"none\"]"),
            "http://127.0.0.1:1/callback",
            None,
        ))
        .unwrap();
        assert_eq!(asked["application_type"], "native");
        assert_eq!(asked["redirect_uris"][0], "http://127.0.0.1:1/callback");
    }

    /// RFC 7591 §3.2.1: 0 means that the secret does not expire.
    #[test]
    fn reads_the_expiry_of_the_client_secret() {
        for (body, expires_at) in [
            (
                r#"{"client_id":"a","client_secret":"s","client_secret_expires_at":1577858400}"#,
                Some(1_577_858_400),
            ),
            (
                r#"{"client_id":"a","client_secret":"s","client_secret_expires_at":0}"#,
                None,
            ),
            (
                r#"{"client_id":"a","client_secret_expires_at":1577858400}"#,
                None,
            ),
        ] {
            let registered = read(&answer(201, body), &server("null")).unwrap();
            assert_eq!(registered.secret_expires_at, expires_at, "{body}");
        }
    }

    #[test]
    fn reports_why_a_registration_failed() {
        let refused = answer(400, r#"{"error":"invalid_redirect_uri"}"#);
        let refusal = read(&refused, &server("null")).unwrap_err();
        assert_eq!(refusal.reason, Reason::AuthCredentialRefused);
        assert_eq!(refusal.detail, "returned 400 (invalid_redirect_uri)");
        let odd = read(&answer(201, "<html>"), &server("null")).unwrap_err();
        assert_eq!(odd.reason, Reason::AuthServerDown);
    }
}
