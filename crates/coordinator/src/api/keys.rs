//! Handlers that create, list, rotate and delete API keys.

mod audited;
mod body_token;
mod guard;

use std::collections::BTreeSet;

use api_types::Time;
use api_types::keys::{Key, KeyList, KeyRequest, KeyRotationRequest, Scope};
use api_types::sessions::Invitation;
use axum::Extension;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use http::{HeaderMap, StatusCode, Uri};
use model::MonitorId;
use model::monitor::FieldError;
use store::{Kind, Store as _};

use super::listing::Listing;
use super::problem::{Id, Json, Problem};
use super::{Shared, convert};
use crate::access::audit::Target;
use crate::access::keys::{
    FILE_ID, INVITED, KeyProof, KeyRecord, PREFIX, PreviousSecret, write_record,
};
use crate::base::clock::{duration_ms, unix_ms};
use crate::base::table::read_or_empty;
use crate::base::token_hash;
use crate::state::AppState;

pub(super) use guard::{Actor, Caller, bearer_key, guard, restricted_key};
pub(crate) use guard::{AuthError, authenticate, reject};

/// Maximum number of stored keys.
const MAX_KEYS: usize = 1000;
/// Maximum number of monitors that a key can be restricted to.
const MAX_MONITORS: usize = 100;

/// Parses `expires_at`, which must be in the future, into milliseconds since the Unix epoch.
fn parse_expiry(text: Option<&str>, now_ms: u64) -> Result<Option<u64>, FieldError> {
    let Some(text) = text else {
        return Ok(None);
    };
    let invalid = |detail: &str| FieldError::new("/expires_at", detail);
    let expiry: jiff::Timestamp = text
        .parse()
        .map_err(|_| invalid("must be an RFC 3339 timestamp, such as 2027-03-31T00:00:00Z"))?;
    let expiry = unix_ms(expiry);
    if expiry <= now_ms {
        return Err(invalid(
            "is in the past; use a future time or omit the field",
        ));
    }
    Ok(Some(expiry))
}

/// Returns `true` for an ID, a person's name or an email address. Parentheses are reserved for the
/// suffixes of invitations and single sign-on.
fn is_key_name(name: &str) -> bool {
    let is_allowed = |letter: char| letter.is_alphanumeric() || "-_.@+'’".contains(letter);
    let is_word = |word: &str| !word.is_empty() && word.chars().all(is_allowed);
    name.chars().count() <= 64 && name.split(' ').all(is_word)
}

/// Validates a request and builds the record to store. The error lists every invalid field.
pub(super) fn new_record(
    request: KeyRequest,
    secret: &str,
    now_ms: u64,
) -> Result<KeyRecord, Problem> {
    let mut problems = Vec::new();
    if !is_key_name(&request.name) {
        let detail =
            "must be 1 to 64 letters, digits or any of `-_.@+'`, with single spaces between words";
        problems.push(FieldError::new("/name", detail));
    }
    let mut scopes = request.scopes;
    match request.scope {
        Some(_) if !scopes.is_empty() => {
            let detail = "cannot be combined with `scopes`; set only one of them";
            problems.push(FieldError::new("/scope", detail));
        }
        Some(scope) => scopes = BTreeSet::from([scope]),
        None if scopes.is_empty() => {
            let detail = "must contain at least one of: read, probe, write, agents, admin, \
                          respond, deploy";
            problems.push(FieldError::new("/scopes", detail));
        }
        None => {}
    }
    let monitors = request.monitors.iter().flatten();
    let invalid = monitors.filter(|name| name.parse::<MonitorId>().is_err());
    problems.extend(invalid.take(1).map(|name| {
        let name = model::text::line(name, 64);
        FieldError::new("/monitors", format!("`{name}` is not a valid monitor name"))
    }));
    if let Some(monitors) = &request.monitors {
        if !(1..=MAX_MONITORS).contains(&monitors.len()) {
            let detail = format!("must list 1 to {MAX_MONITORS} monitors; omit it to allow all");
            problems.push(FieldError::new("/monitors", detail));
        }
        if scopes.contains(&Scope::Admin) || scopes.contains(&Scope::Agents) {
            let detail = "a key that is restricted to monitors can have only the scopes read, \
                          probe, write, respond and deploy";
            problems.push(FieldError::new("/scopes", detail));
        }
    }
    let expiry = parse_expiry(request.expires_at.as_deref(), now_ms);
    let expires_at_ms = expiry.unwrap_or_else(|problem| {
        problems.push(problem);
        None
    });
    if !problems.is_empty() {
        return Err(Problem::fields(problems));
    }
    let scopes = scopes.into_iter();
    Ok(KeyRecord {
        monitors: request.monitors,
        expires_at_ms,
        ..KeyRecord::new(&request.name, scopes, secret)
    })
}

/// Builds the response body for a key. `key` is its full value, if it was just generated.
fn key_body(state: &AppState, id: String, record: KeyRecord, key: Option<String>) -> Key {
    let now_ms = unix_ms(telemetry::clock::wall());
    let previous = record.previous.map(|previous| previous.ends_at_ms);
    let suffix = record.invitation.map_or("", |_| INVITED);
    Key {
        name: record.name + suffix,
        scopes: convert::scopes(&record.scopes),
        monitors: record.monitors,
        created_at: Time::from_unix_ms(record.created_at_ms),
        expires_at: record.expires_at_ms.map(Time::from_unix_ms),
        last_used_at: record
            .last_used_at_ms
            .max(state.clients.access.last_used(&id))
            .map(Time::from_unix_ms),
        overlap_until: previous.filter(|end| now_ms < *end).map(Time::from_unix_ms),
        id,
        key,
    }
}

/// Builds a response that gives the key's ID to the audit log.
fn audited_response(status: StatusCode, key: Key) -> Response {
    let target = Target(key.id.clone());
    let mut response = (status, axum::Json(key)).into_response();
    response.extensions_mut().insert(target);
    response
}

fn no_randomness(error: token_hash::NoRandomness) -> Problem {
    Problem::internal(error.to_string())
}

pub(super) async fn create(
    State(state): Shared,
    Json(request): Json<KeyRequest>,
) -> Result<Response, Problem> {
    let secret = token_hash::new_secret().map_err(no_randomness)?;
    let record = new_record(request, &secret, unix_ms(telemetry::clock::wall()))?;
    let id = insert(&state, &record).await?;
    let key = format!("{PREFIX}{id}_{secret}");
    let body = key_body(&state, id, record, Some(key));
    Ok(audited_response(StatusCode::CREATED, body))
}

/// Creates an invitation. Its route needs `admin`, so the key cannot exceed its author's rights.
pub(super) async fn invite(
    State(state): Shared,
    Extension(author): Extension<KeyProof>,
    uri: Uri,
    headers: HeaderMap,
    Json(request): Json<KeyRequest>,
) -> Result<Response, Problem> {
    let token = token_hash::new_secret().map_err(no_randomness)?;
    let now_ms = unix_ms(telemetry::clock::wall());
    let mut record = new_record(request, &token, now_ms)?;
    let base = super::sessions::base_url(&state, &uri, &headers)?;
    let expiry = Time::from_unix_ms(record.make_invitation(author, now_ms));
    let id = insert(&state, &record).await?;
    let url = format!("{base}/ui/invitation?token={id}_{token}");
    let body = axum::Json(Invitation::new(id.clone(), url, expiry));
    Ok((StatusCode::CREATED, Extension(Target(id)), body).into_response())
}

/// Stores a new key, and returns its ID.
async fn insert(state: &AppState, record: &KeyRecord) -> Result<String, Problem> {
    let stored = state.store.entries(Kind::ApiKey).await?;
    if stored.len() >= MAX_KEYS && !state.clients.keys.evict_expired(&stored).await? {
        let detail = format!("the limit of {MAX_KEYS} keys has been reached; delete some first");
        let status = StatusCode::INSUFFICIENT_STORAGE;
        return Err(Problem::new(status, "too-many-keys", detail));
    }
    let id = token_hash::new_id().map_err(no_randomness)?;
    write_record(&state.store, &id, None, record).await?;
    Ok(id)
}

/// Rejects changes to the key from the admin key file, because a restart would undo them.
fn reject_file_key(id: &str) -> Result<(), Problem> {
    if id != FILE_ID {
        return Ok(());
    }
    let detail = "this key is defined in a file; delete the file and restart the coordinator";
    Err(Problem::new(StatusCode::CONFLICT, "key-in-file", detail))
}

/// Replaces the secret of a key. Its ID, scopes and other metadata are preserved.
pub(super) async fn rotate(
    State(state): Shared,
    Id(id): Id,
    Json(request): Json<KeyRotationRequest>,
) -> Result<Response, Problem> {
    let stored = read_or_empty(&state.store, Kind::ApiKey.into(), &id).await?;
    let stored = stored.filter(|_| !state.clients.access.is_disabled(&id));
    let stored = stored.ok_or_else(no_such_key)?;
    reject_file_key(&id)?;
    let now_ms = unix_ms(telemetry::clock::wall());
    let mut record = KeyRecord::decode(&stored)?;
    if record.invitation.is_some() {
        let detail = "the invitation has not been accepted; delete it and create another one";
        return Err(Problem::new(StatusCode::CONFLICT, "key-invited", detail));
    }
    let expiry = parse_expiry(request.expires_at.as_deref(), now_ms);
    let expiry = expiry.map_err(|problem| Problem::fields(vec![problem]))?;
    record.expires_at_ms = expiry.or(record.expires_at_ms);
    if record.expires_at_ms.is_some_and(|expiry| expiry <= now_ms) {
        let detail = "the key has expired; set a new expiry time to rotate it";
        let problem = FieldError::new("/expires_at", detail);
        return Err(Problem::fields(vec![problem]));
    }
    let secret = token_hash::new_secret().map_err(no_randomness)?;
    let previous_hash = std::mem::replace(&mut record.secret_sha256, token_hash::hash(&secret));
    record.previous = request.overlap.map(|overlap| PreviousSecret {
        secret_sha256: previous_hash,
        ends_at_ms: now_ms.saturating_add(duration_ms(overlap.duration())),
    });
    if !write_record(&state.store, &id, Some(&stored), &record).await? {
        let detail = "another request changed the key at the same time; check it and try again";
        return Err(Problem::new(StatusCode::CONFLICT, "changed", detail));
    }
    let key = format!("{PREFIX}{id}_{secret}");
    let body = key_body(&state, id, record, Some(key));
    Ok(audited_response(StatusCode::OK, body))
}

pub(super) async fn list(State(state): Shared, listing: Listing) -> Result<Response, Problem> {
    let mut keys = Vec::new();
    for (id, bytes) in state.store.entries(Kind::ApiKey).await? {
        if state.clients.access.is_disabled(&id) {
            continue;
        }
        // An incident reports an unreadable key.
        if let Ok(record) = KeyRecord::decode(&bytes) {
            keys.push(key_body(&state, id, record, None));
        }
    }
    let (keys, next_cursor) = listing.page(keys.into_iter(), |key| &key.id);
    let list = KeyList { keys, next_cursor };
    Ok(listing.respond(&list, list.next_cursor.as_deref()))
}

fn no_such_key() -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "no-such-key", "there is no such key")
}

pub(super) async fn delete(State(state): Shared, Id(id): Id) -> Result<StatusCode, Problem> {
    reject_file_key(&id)?;
    match state.clients.keys.remove(&id).await {
        Ok(true) => Ok(StatusCode::NO_CONTENT),
        Ok(false) => Err(no_such_key()),
        Err(error) => {
            tracing::warn!(
                key = %id,
                %error,
                "an API key is disabled, but its deletion could not be stored yet"
            );
            let detail = format!(
                "{error}: the key is disabled and will be deleted as soon as the store accepts \
                 writes; free some disk space before restarting the coordinator"
            );
            let status = StatusCode::SERVICE_UNAVAILABLE;
            Err(Problem::new(status, "storage", detail))
        }
    }
}
