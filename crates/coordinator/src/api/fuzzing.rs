//! The fuzz target for request bodies.

use api_types::authority::AuthorityRotationRequest;
use api_types::contract::ApprovalRequest;
use api_types::credential::CredentialRequest;
use api_types::keys::{ExchangeRequest, KeyRotationRequest};
use auth::IdToken;
use axum::body::Body;
use axum::extract::FromRequest as _;
use futures_util::FutureExt as _;
use http::Request;
use http::header::CONTENT_TYPE;
use jiff::Timestamp;
use model::monitor::Secret;
use model::{MonitorDefinition, MonitorId};
use serde::de::DeserializeOwned;

use super::problem::{Json, Problem};
use super::{enrolment, keys, monitors, probes};
use crate::base::clock::unix_ms;
use crate::monitors::{maintenance, registry};

/// The time of every request: 2027-01-15T08:00:00Z.
const NOW: Timestamp = Timestamp::constant(1_800_000_000, 0);

/// Parses and validates a request body. The first line of `bytes` selects the resource.
///
/// # Panics
/// If an error message is unsafe to display, if a serialized monitor depends on its secrets, or if
/// a serialized monitor cannot be parsed again.
pub fn body(bytes: &[u8]) {
    let end = bytes.iter().position(|byte| *byte == b'\n');
    let (kind, body) = bytes.split_at(end.unwrap_or_default());
    if let Err(problem) = validate(kind, body) {
        assert_client_error(&problem);
    }
}

/// Runs the checks that a handler applies to a body before it accesses the store.
fn validate(kind: &[u8], body: &[u8]) -> Result<(), Problem> {
    match kind {
        b"monitor" => {
            let spec = read::<MonitorDefinition>(body)?;
            check_monitor(&MonitorId::of_url(&spec.url), spec)
        }
        b"posted" => {
            let (id, spec) = monitors::parse_request(read(body)?)?;
            check_monitor(&id, spec)
        }
        b"token" => Err(Problem::fields(enrolment::validate(&read(body)?))),
        b"probe" => probes::validate(read(body)?).map(drop),
        b"key" => keys::new_record(read(body)?, "secret", unix_ms(NOW)).map(drop),
        b"maintenance" => {
            let span = maintenance::requested_span(read(body)?, NOW);
            span.map(drop).map_err(Problem::fields)
        }
        b"exchange" => {
            if let Err(error) = IdToken::read(&read::<ExchangeRequest>(body)?.id_token) {
                assert_displayable(&error.to_string());
            }
            Ok(())
        }
        b"approval" => read::<ApprovalRequest>(body).map(drop),
        b"credential" => read::<CredentialRequest>(body).map(drop),
        b"rotation" => read::<KeyRotationRequest>(body).map(drop),
        b"authority" => read::<AuthorityRotationRequest>(body).map(drop),
        _ => Ok(()),
    }
}

fn check_monitor(id: &MonitorId, mut spec: MonitorDefinition) -> Result<(), Problem> {
    let validation = registry::validate(id, &spec);
    let json = serde_json::to_string(&spec).expect("a spec is serializable");
    let reparsed = serde_json::from_str::<MonitorDefinition>(&json);
    assert!(reparsed.is_ok(), "{json}: {reparsed:?}");
    let fields = &mut spec;
    for secret in fields.headers.values_mut().chain(&mut fields.client_key) {
        *secret = Secret::new("another");
    }
    let other = serde_json::to_string(&spec).expect("a spec is serializable");
    assert_eq!(json, other, "the serialized spec depends on a secret");
    Ok(validation?)
}

/// Parses a body with the extractor that handlers use.
fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, Problem> {
    let request = Request::builder().header(CONTENT_TYPE, "application/json");
    let request = request
        .body(Body::from(body.to_vec()))
        .expect("the request is valid");
    let result = Json::<T>::from_request(request, &()).now_or_never();
    result
        .expect("the body is in memory")
        .map(|Json(value)| value)
}

fn assert_client_error(problem: &Problem) {
    let body = problem.body();
    assert!((400..500).contains(&body.status), "{body:?}");
    assert_displayable(&body.detail);
    for error in &body.errors {
        assert_displayable(&error.detail);
    }
}

fn assert_displayable(text: &str) {
    assert!(!text.contains(char::is_control), "{text:?}");
    assert!(text.len() <= 4096, "{} bytes", text.len());
}
