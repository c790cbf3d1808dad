//! Builds token requests and parses their responses (RFC 6749 §4.4, §5, §6; RFC 7523; RFC 8707).

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use model::Reason;
use model::report::ClientAuthentication;
use serde_json::Value;
use url::form_urlencoded::{Serializer, byte_serialize};

use crate::assertion::Header;
use crate::client::{Client, Proof};
use crate::jwt;
use crate::secret::Secret;

/// The maximum length of a token. It is somewhat above the header limit of common servers.
const MAX_TOKEN_BYTES: usize = 16 << 10;
/// Longer token lifetimes are reduced to this.
const MAX_LIFETIME: Duration = Duration::from_secs(366 * 24 * 3600);

/// The errors for a grant that will never work again: that of RFC 6749 §5.2, and those of Supabase.
const FINAL_ERRORS: [&str; 5] = [
    "invalid_grant",
    "refresh_token_already_used",
    "refresh_token_not_found",
    "session_expired",
    "session_not_found",
];

/// The errors of a server that has forgotten or locked the client (RFC 6749 §5.2).
const CLIENT_ERRORS: [&str; 2] = ["invalid_client", "unauthorized_client"];

/// The `resource` value that omits the parameter. It cannot clash with a real resource, which is an
/// absolute URI (RFC 8707 §2).
pub(crate) const NO_RESOURCE: &str = "none";

/// The OAuth grant with which a token is requested.
#[derive(Debug, Clone)]
pub enum Grant<'a> {
    /// The client acts on its own behalf (RFC 6749 §4.4).
    ClientCredentials,
    /// An authorization code from a user's login (RFC 6749 §4.1.3, RFC 7636 §4.5).
    Code {
        /// The code from the redirect.
        code: &'a Secret,
        /// The redirect URI of the authorization request.
        redirect_uri: &'a str,
        /// The PKCE verifier for the challenge in the authorization request.
        verifier: &'a Secret,
    },
    /// A refresh token from an earlier login (RFC 6749 §6).
    Refresh(&'a Secret),
}

/// The parameters of a token request, other than its grant.
#[derive(Debug, Clone, Copy)]
pub struct Terms<'a> {
    /// The client authentication method.
    pub method: ClientAuthentication,
    /// The audience of an assertion: the issuer (RFC 7523 §3).
    pub audience: &'a str,
    /// `resource`: the canonical URI of the MCP server, or `none`.
    pub resource: &'a str,
    /// `scope`.
    pub scope: Option<&'a str>,
    /// The current time in seconds since the Unix epoch.
    pub now: i64,
    /// Random bytes for the assertion's `jti` claim. They must be used only once.
    pub nonce: [u8; 16],
}

/// A token request, ready to be sent.
#[derive(Debug)]
pub struct TokenRequest {
    /// The value of `Authorization`, if any.
    pub authorization: Option<Secret>,
    /// The body, `application/x-www-form-urlencoded`.
    pub body: Secret,
}

/// Builds a token request. Returns `None` if the client assertion cannot be signed.
#[must_use]
pub fn request(client: &Client, grant: &Grant<'_>, terms: &Terms<'_>) -> Option<TokenRequest> {
    request_with(client, grant, terms, Header::default())
}

/// Like [`request`], with additional parameters in the header of a client assertion.
pub(crate) fn request_with(
    client: &Client,
    grant: &Grant<'_>,
    terms: &Terms<'_>,
    header: Header<'_>,
) -> Option<TokenRequest> {
    let mut form = Serializer::new(String::new());
    match grant {
        Grant::ClientCredentials => {
            form.append_pair("grant_type", "client_credentials");
        }
        Grant::Code {
            code,
            redirect_uri,
            verifier,
        } => {
            form.append_pair("grant_type", "authorization_code")
                .append_pair("code", code.expose())
                .append_pair("redirect_uri", redirect_uri)
                .append_pair("code_verifier", verifier.expose());
        }
        Grant::Refresh(token) => {
            form.append_pair("grant_type", "refresh_token")
                .append_pair("refresh_token", token.expose());
        }
    }
    if terms.resource != NO_RESOURCE {
        form.append_pair("resource", terms.resource);
    }
    if let Some(scope) = terms.scope {
        form.append_pair("scope", scope);
    }
    let mut authorization = None;
    match (terms.method, &client.proof) {
        (ClientAuthentication::Basic, Proof::Secret(secret)) => {
            authorization = Some(basic(&client.id, secret));
        }
        (ClientAuthentication::PrivateKeyJwt, Proof::Key(key)) => {
            let assertion = jwt::assertion(
                key,
                header,
                &client.id,
                terms.audience,
                terms.now,
                terms.nonce,
            )?;
            const KIND: &str = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";
            form.append_pair("client_id", &client.id)
                .append_pair("client_assertion_type", KIND)
                .append_pair("client_assertion", assertion.expose());
        }
        (_, Proof::Secret(secret)) => {
            form.append_pair("client_id", &client.id)
                .append_pair("client_secret", secret.expose());
        }
        (_, Proof::Key(_) | Proof::Nothing) => {
            form.append_pair("client_id", &client.id);
        }
    }
    Some(TokenRequest {
        authorization,
        body: Secret::new(form.finish()),
    })
}

/// Builds a Basic header value in which the ID and the secret are form-encoded (RFC 6749 §2.3.1).
fn basic(id: &str, secret: &Secret) -> Secret {
    let encoded = |text: &str| byte_serialize(text.as_bytes()).collect::<String>();
    let pair = format!("{}:{}", encoded(id), encoded(secret.expose()));
    Secret::new(format!("Basic {}", STANDARD.encode(pair)))
}

/// An access token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    /// `access_token`. It contains only visible ASCII, so it is valid in a header.
    pub access: Secret,
    /// `expires_in`.
    pub life: Option<Duration>,
    /// `refresh_token`.
    pub refresh: Option<Secret>,
    /// `scope`, escaped and truncated for display.
    pub scope: Option<String>,
}

/// Why no token was obtained.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The reason code. Its class is `refused`, unless the failure is internal.
    pub reason: Reason,
    /// A short description. Untrusted text in it is escaped.
    pub detail: String,
    /// Whether the grant is permanently invalid. The error `invalid_grant` (RFC 6749 §5.2) means
    /// that it has expired, was revoked or was already used.
    pub is_final: bool,
    /// The `refresh_token`, if the failed response had one. It replaces the one that was sent.
    pub refresh: Option<Secret>,
}

/// Returns the secrets in a token request. They must be redacted, because a response may echo them.
pub(crate) fn secrets<'a>(client: &'a Client, grant: &Grant<'a>) -> Vec<&'a Secret> {
    let mut secrets: Vec<&Secret> = match grant {
        Grant::ClientCredentials => Vec::new(),
        Grant::Code { code, verifier, .. } => vec![code, verifier],
        Grant::Refresh(token) => vec![token],
    };
    if let Proof::Secret(secret) = &client.proof {
        secrets.push(secret);
    }
    secrets
}

/// Returns text from the server as one line, with secrets redacted. Redaction comes before
/// truncation, because a truncated secret would no longer match.
fn redact(text: &str, max: usize, secrets: &[&Secret]) -> String {
    let mut text = text.to_owned();
    for secret in secrets.iter().filter(|secret| secret.expose().len() >= 4) {
        text = text.replace(secret.expose(), "[redacted]");
    }
    model::mask::line(&text, max)
}

/// Parses the response of a token endpoint, and redacts `secrets` from any error text.
///
/// # Errors
/// Fails if the response contains no usable token.
pub fn read(status: u16, body: &[u8], secrets: &[&Secret]) -> Result<Token, Refusal> {
    // serde_json limits nesting to 128 levels, and the caller limits the size.
    let json: Value = serde_json::from_slice(body).unwrap_or_default();
    let refresh = refresh(&json);
    let secrets: Vec<&Secret> = secrets.iter().copied().chain(&refresh).collect();
    let read = parse_response(status, &json, &secrets);
    read.map_err(|refusal| Refusal { refresh, ..refusal })
}

/// Returns the `error` of a response (RFC 6749 §5.2).
pub(crate) fn oauth_error(status: u16, json: &Value) -> Option<&str> {
    // Supabase has this field instead. A firewall's codes are numbers.
    let code = json["error_code"].as_str();
    if json["error"].is_null() && matches!(status, 400 | 401) {
        return code.filter(|code| code.contains('_'));
    }

    // Proxies and frameworks put the status's own name into a field of the same name.
    json["error"].as_str().filter(|error| match status {
        403 => error.contains('_'),
        404 | 405 | 410 => error.starts_with("invalid_"),
        _ => status != 429,
    })
}

/// Returns whether an OAuth error says that the grant or the client is no longer valid.
pub(crate) fn ends_login(error: &str) -> bool {
    FINAL_ERRORS.contains(&error) || CLIENT_ERRORS.contains(&error)
}

fn parse_response(status: u16, json: &Value, secrets: &[&Secret]) -> Result<Token, Refusal> {
    let down = |detail: String| Refusal {
        reason: Reason::AuthServerDown,
        detail,
        is_final: false,
        refresh: None,
    };
    if let Some(error) = oauth_error(status, json) {
        let shown = redact(error, 60, secrets);
        let description = json["error_description"].as_str().or(json["msg"].as_str());
        let description = redact(description.unwrap_or_default(), 120, secrets);
        let detail = match description.as_str() {
            "" => format!("rejected the request with {shown} ({status})"),
            text => format!("rejected the request with {shown} ({status}): {text}"),
        };
        let is_server_fault = matches!(error, "temporarily_unavailable" | "server_error");
        let reason = if is_server_fault || status >= 500 {
            Reason::AuthServerDown
        } else {
            Reason::AuthCredentialRefused
        };
        return Err(Refusal {
            reason,
            detail,
            is_final: FINAL_ERRORS.contains(&error) && status < 500,
            refresh: None,
        });
    }
    match status {
        // RFC 6749 §5.1 requires 200, but some servers return 201 and clients accept it.
        200..=299 => {
            token(json).map_err(|problem| down(format!("returned {status}, but {problem}")))
        }
        300..=399 => Err(down(format!(
            "returned a redirect ({status}), which is not followed"
        ))),
        // A real rejection has an `error` field (RFC 6749 §5.2). A firewall's error page does not
        // show that the credential is wrong.
        400 | 401 | 403 => Err(down(format!(
            "returned {status} without an OAuth error; a proxy or firewall may have responded"
        ))),
        429 => Err(Refusal {
            reason: Reason::RateLimited,
            detail: "rate-limited the request (429)".to_owned(),
            is_final: false,
            refresh: None,
        }),
        _ => Err(down(format!("returned {status}"))),
    }
}

fn refresh(json: &Value) -> Option<Secret> {
    let refresh = json["refresh_token"].as_str();
    let refresh = refresh.filter(|text| !text.is_empty() && text.len() <= MAX_TOKEN_BYTES);
    refresh.map(Secret::new)
}

fn token(json: &Value) -> Result<Token, &'static str> {
    let kind = json["token_type"].as_str().unwrap_or_default();
    let access = json["access_token"].as_str().unwrap_or_default();
    if access.is_empty() {
        return Err("the response has no access_token");
    }
    if access.len() > MAX_TOKEN_BYTES || !access.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err("the access_token is too long or is not valid in an HTTP header");
    }
    if !kind.eq_ignore_ascii_case("bearer") {
        return Err("the token_type is not Bearer");
    }
    let life = &json["expires_in"];
    // Some servers send the number as a string.
    let seconds = life.as_f64().or_else(|| life.as_str()?.parse().ok());
    let life = seconds
        .filter(|seconds| seconds.is_finite() && *seconds >= 0.0)
        .map(|seconds| Duration::from_secs_f64(seconds.min(MAX_LIFETIME.as_secs_f64())));
    Ok(Token {
        access: Secret::new(access),
        life,
        refresh: refresh(json),
        scope: json["scope"]
            .as_str()
            .map(|scope| model::text::line(scope, 200)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::SigningKey;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    const TERMS: Terms<'_> = Terms {
        method: ClientAuthentication::Basic,
        audience: "https://as.example.com",
        resource: "https://mcp.example.com/mcp",
        scope: Some("a b"),
        now: 1_000,
        nonce: [0; 16],
    };

    fn build(
        method: ClientAuthentication,
        client: &Client,
    ) -> (TokenRequest, BTreeMap<String, String>) {
        let built = request(
            client,
            &Grant::ClientCredentials,
            &Terms { method, ..TERMS },
        )
        .unwrap();
        let form = url::form_urlencoded::parse(built.body.expose().as_bytes());
        let form = form.into_owned().collect();
        (built, form)
    }

    /// RFC 6749 §2.3.1 and §4.4.2, RFC 8707 §2.2.
    #[test]
    fn the_secret_is_in_the_header_or_the_body_but_not_both() {
        let client = Client {
            id: "s6BhdRkqt3".to_owned(),
            proof: Proof::Secret(Secret::new("7Fjfp0ZBr1KtDRbnfVdmIw")),
        };
        let (built, form) = build(ClientAuthentication::Basic, &client);
        assert_eq!(
            built.authorization.unwrap().expose(),
            "Basic czZCaGRSa3F0Mzo3RmpmcDBaQnIxS3REUmJuZlZkbUl3"
        );
        let expected = [
            ("grant_type", "client_credentials"),
            ("resource", "https://mcp.example.com/mcp"),
            ("scope", "a b"),
        ];
        let expected: BTreeMap<String, String> =
            expected.map(|(k, v)| (k.to_owned(), v.to_owned())).into();
        assert_eq!(form, expected);
        let (built, form) = build(ClientAuthentication::Post, &client);
        assert_eq!(built.authorization, None);
        assert_eq!(form["client_id"], "s6BhdRkqt3");
        assert_eq!(form["client_secret"], "7Fjfp0ZBr1KtDRbnfVdmIw");
        assert!(!format!("{client:?}").contains("7Fjfp"));
    }

    #[test]
    fn both_parts_of_basic_are_form_encoded() {
        let value = basic("a:b c", &Secret::new("%é"));
        let encoded = value.expose().strip_prefix("Basic ").unwrap();
        let pair = STANDARD.decode(encoded).unwrap();
        assert_eq!(pair, b"a%3Ab+c:%25%C3%A9");
    }

    #[test]
    fn a_private_key_sends_an_assertion_in_the_body() {
        let pem = include_str!("../fixtures/p256.pem");
        let client = Client {
            id: "me".to_owned(),
            proof: Proof::Key(SigningKey::from_pem(pem).unwrap()),
        };
        let (built, form) = build(ClientAuthentication::PrivateKeyJwt, &client);
        assert_eq!(built.authorization, None);
        assert_eq!(
            form["client_assertion_type"],
            "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"
        );
        assert_eq!(form["client_assertion"].split('.').count(), 3);
        assert_eq!(form["grant_type"], "client_credentials");
    }

    #[expect(clippy::too_many_lines, reason = "one table")]
    /// Covers the examples of RFC 6749 §5.1 and §5.2, and responses from real servers.
    #[test]
    fn classifies_token_responses() {
        let good = br#"{"access_token":"2YotnFZFEjr1zCsicMWpAA","token_type":"bearer","expires_in":3600,"refresh_token":"tGzv3JOkF0XG5Qx2TlKWIA","example_parameter":"x"}"#;
        let token = read(200, good, &[]).unwrap();
        assert_eq!(token.access.expose(), "2YotnFZFEjr1zCsicMWpAA");
        assert_eq!(token.life, Some(Duration::from_secs(3600)));
        assert!(!format!("{token:?}").contains("2Yotn"));
        assert_eq!(read(201, good, &[]), Ok(token), "Supabase returns 201");
        let text = br#"{"access_token":"a","token_type":"Bearer","expires_in":"60"}"#;
        assert_eq!(
            read(200, text, &[]).unwrap().life,
            Some(Duration::from_secs(60))
        );
        let table: [(u16, &str, Reason, &str); 18] = [
            (
                401,
                r#"{"error":"invalid_client","error_description":"no \u001b[31m"}"#,
                Reason::AuthCredentialRefused,
                "rejected the request with invalid_client (401): no \\u{1b}[31m",
            ),
            (
                400,
                r#"{"error":"invalid_scope"}"#,
                Reason::AuthCredentialRefused,
                "rejected the request with invalid_scope (400)",
            ),
            (
                200,
                r#"{"error":"bad_verification_code"}"#,
                Reason::AuthCredentialRefused,
                "rejected the request with bad_verification_code (200)",
            ),
            (
                503,
                r#"{"error":"temporarily_unavailable"}"#,
                Reason::AuthServerDown,
                "temporarily_unavailable",
            ),
            (
                401,
                "",
                Reason::AuthServerDown,
                "returned 401 without an OAuth error",
            ),
            (
                403,
                "<html><title>Access denied</title>",
                Reason::AuthServerDown,
                "returned 403 without an OAuth error",
            ),
            (
                400,
                r#"{"error":{"code":403,"message":"blocked"}}"#,
                Reason::AuthServerDown,
                "returned 400 without an OAuth error",
            ),
            (500, "<html>", Reason::AuthServerDown, "returned 500"),
            (204, "", Reason::AuthServerDown, "returned 204, but"),
            (404, "", Reason::AuthServerDown, "returned 404"),
            (302, "", Reason::AuthServerDown, "returned a redirect (302)"),
            (429, "", Reason::RateLimited, "429"),
            // The format of the TypeScript SDK.
            (
                429,
                r#"{"error":"too_many_requests","error_description":"slow down"}"#,
                Reason::RateLimited,
                "429",
            ),
            (200, "<html>", Reason::AuthServerDown, "has no access_token"),
            (
                200,
                r#"{"access_token":"a"}"#,
                Reason::AuthServerDown,
                "not Bearer",
            ),
            (
                200,
                r#"{"access_token":"a","token_type":"DPoP"}"#,
                Reason::AuthServerDown,
                "not Bearer",
            ),
            (
                200,
                r#"{"access_token":"a\nb","token_type":"Bearer"}"#,
                Reason::AuthServerDown,
                "not valid in an HTTP header",
            ),
            (
                200,
                r#"{"access_token":7,"token_type":"Bearer"}"#,
                Reason::AuthServerDown,
                "has no access_token",
            ),
        ];
        for (status, body, reason, message) in table {
            let refusal = read(status, body.as_bytes(), &[]).unwrap_err();
            assert_eq!(refusal.reason, reason, "{status} {body}");
            assert!(refusal.detail.contains(message), "{}", refusal.detail);
            assert_eq!(reason.class(), model::Class::Refused);
        }
        let odd = br#"{"access_token":"a","token_type":"Bearer","expires_in":-5}"#;
        assert_eq!(read(200, odd, &[]).unwrap().life, None);
        let endless = br#"{"access_token":"a","token_type":"Bearer","expires_in":1e300}"#;
        assert_eq!(read(200, endless, &[]).unwrap().life, Some(MAX_LIFETIME));
    }

    #[test]
    fn a_failed_response_may_carry_a_refresh_token() {
        for (status, body) in [
            (200, r#"{"access_token":"a","refresh_token":"r-new"}"#),
            (200, r#"{"token_type":"Bearer","refresh_token":"r-new"}"#),
            (
                400,
                r#"{"error":"no","error_description":"r-new","refresh_token":"r-new"}"#,
            ),
            (503, r#"{"refresh_token":"r-new"}"#),
        ] {
            let refusal = read(status, body.as_bytes(), &[]).unwrap_err();
            assert_eq!(refusal.refresh, Some(Secret::new("r-new")), "{body}");
            assert!(!format!("{refusal:?}").contains("r-new"), "{refusal:?}");
        }
        assert_eq!(read(503, b"", &[]).unwrap_err().refresh, None);
    }

    #[test]
    fn an_echoed_secret_is_redacted_before_truncation() {
        let secret = Secret::new("correct horse battery staple");
        let long = format!("{}{}", "x".repeat(110), secret.expose());
        for description in [secret.expose(), &long] {
            let body =
                serde_json::json!({ "error": "invalid_grant", "error_description": description });
            let refusal = read(400, body.to_string().as_bytes(), &[&secret]).unwrap_err();
            assert!(!refusal.detail.contains("correct"), "{}", refusal.detail);
        }
    }

    proptest! {
        #[test]
        fn arbitrary_responses_do_not_panic(status: u16, body: Vec<u8>, life: f64) {
            let _ = read(status, &body, &[]);
            let body = serde_json::json!({ "access_token": "a", "token_type": "Bearer", "expires_in": life });
            let token = read(200, body.to_string().as_bytes(), &[]).unwrap();
            prop_assert!(token.life.is_none_or(|life| life <= MAX_LIFETIME));
        }

        #[test]
        fn any_id_and_secret_survive_form_encoding(id: String, secret: String) {
            let client = Client { id: id.clone(), proof: Proof::Secret(Secret::new(secret.clone())) };
            let (_, form) = build(ClientAuthentication::Post, &client);
            prop_assert_eq!((&form["client_id"], &form["client_secret"]), (&id, &secret));
        }
    }
}
