//! Sends one OAuth endpoint a well-formed request of a login, from a client that does not exist.
//!
//! Such a *trial* finds a firewall that rejects the loopback callback of desktop clients. It also shows
//! whether an endpoint works that has no route for `GET`.

use model::Reason;
use model::report::AuthStep;
use serde_json::json;
use url::{Url, form_urlencoded};

use super::sample::{Grade, Role, Sample, follow, has_registered, is_oauth_error};
use crate::net::{Answer, Fault, Net, Outgoing, RateLimit};

const FORM: &str = "application/x-www-form-urlencoded";
const CLIENT: &str = "parallax-login-check";
/// The example of RFC 7636, appendix B.
const VERIFIER: &str = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk";
const CHALLENGE: &str = "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM";

/// A request has two URLs, because clients use both names of the loopback address.
type Callbacks = [&'static str; 2];
const LOOPBACK: Callbacks = [
    "http://127.0.0.1:33418/callback",
    "http://localhost:33418/callback",
];
const PUBLIC: Callbacks = ["https://example.com/callback"; 2];

/// What a trial has shown.
#[derive(Clone)]
pub(super) struct Trial {
    /// The graded response, if it says more than a `GET` without parameters.
    pub(super) sample: Option<Sample>,
    /// How the loopback callback was rejected, if a public one was not.
    pub(super) blocked_by: Option<String>,
    pub(super) has_registered: bool,
    /// The response, if it is a server error.
    pub(super) server_error: Option<Sample>,
    /// Whether there was a response other than a server error or a 429.
    pub(super) has_worked: bool,
    /// Whether there was no response, or a 429.
    pub(super) is_inconclusive: bool,
    pub(super) limit: RateLimit,
}

impl Trial {
    /// Runs a trial. `get` is the response to a `GET` without parameters, if one was sent.
    pub(super) async fn run(net: &mut Net, role: Role, url: &Url, get: Option<&Sample>) -> Self {
        let (mut last, mut answer) = send(net, role, url, LOOPBACK).await;

        let mut blocked_by = None;
        if let Some(rejection) = firewall_rejection(&answer) {
            (last, answer) = send(net, role, url, PUBLIC).await;
            let has_passed = firewall_rejection(&answer).is_none()
                && answer
                    .as_ref()
                    .is_ok_and(|answer| !matches!(answer.status, 429 | 502..));
            blocked_by = has_passed.then_some(rejection);
        }

        let is_inconclusive = answer.as_ref().map_or(true, |answer| answer.status == 429);
        let server_error = Sample::of_server_error(role, url, &last, &answer);
        let has_worked = !is_inconclusive && server_error.is_none();

        let mut sample = match get {
            Some(get) => get
                .needs_post(role)
                .then(|| get.of_post(role, url, &last, &answer)),
            None => Sample::of_proper_page(url, &answer),
        };
        // Servers report an unknown client in many ways, but agree more about an empty form.
        let is_unclear = sample
            .as_ref()
            .is_some_and(|sample| sample.grade < Grade::Proper);
        if let Some(get) = get.filter(|_| role == Role::Token && is_unclear && !is_inconclusive) {
            (last, answer) = follow(net, url, Some((FORM, ""))).await;
            sample = Some(get.of_post(role, url, &last, &answer));
        }

        Self {
            sample,
            blocked_by,
            has_registered: role == Role::Registration && answer.as_ref().is_ok_and(has_registered),
            server_error,
            has_worked,
            is_inconclusive,
            limit: net.last_limit(),
        }
    }
}

/// Returns the last URL and its response.
async fn send(
    net: &mut Net,
    role: Role,
    url: &Url,
    [callback, other]: Callbacks,
) -> (Url, Result<Answer, Fault>) {
    let common = [
        ("client_id", CLIENT),
        ("redirect_uri", callback),
        ("state", other),
    ];
    match role {
        Role::Authorization => {
            let mut page = url.clone();
            page.query_pairs_mut().extend_pairs(common).extend_pairs([
                ("response_type", "code"),
                ("code_challenge", CHALLENGE),
                ("code_challenge_method", "S256"),
            ]);
            // A redirect is not followed, because it may lead to the callback.
            let request = Outgoing::get(&page).for_status();
            (
                url.clone(),
                net.get_new(AuthStep::ServerMetadata, request).await,
            )
        }
        Role::Token => {
            let grant = [
                ("grant_type", "authorization_code"),
                ("code", CLIENT),
                ("code_verifier", VERIFIER),
            ];
            let form = form_urlencoded::Serializer::new(String::new())
                .extend_pairs(common)
                .extend_pairs(grant)
                .finish();
            follow(net, url, Some((FORM, &form))).await
        }
        Role::Registration => {
            // Without `redirect_uris`, this grant must not be registered (RFC 7591 §2). Authlib
            // does not require them, but rejects the logo, which is no URL.
            let client = json!({
                "client_name": "Parallax login check",
                "client_uri": callback,
                "tos_uri": other,
                "logo_uri": "none",
                "grant_types": ["authorization_code"],
                "response_types": ["code"],
                "token_endpoint_auth_method": "none",
            });
            follow(net, url, Some(("application/json", &client.to_string()))).await
        }
    }
}

/// Describes a response that an OAuth handler would hardly give to an unknown client.
fn firewall_rejection(answer: &Result<Answer, Fault>) -> Option<String> {
    match answer {
        Ok(answer) => {
            let is_odd = matches!(answer.status, 402 | 403 | 406..=421 | 423..=428 | 430..=499);
            (is_odd && !is_oauth_error(answer)).then(|| answer.status.to_string())
        }
        Err(fault) => matches!(fault.reason, Reason::HttpConnClosed | Reason::TcpReset)
            .then(|| "a closed connection".to_owned()),
    }
}
