//! The operation that lists the verdict changes of all monitors, and waits for new ones.

use std::time::Duration;

use api_types::ChangeList;
use axum::extract::State;
use axum::{Extension, Json};
use http::StatusCode;
use serde_json::json;

use super::Shared;
use super::keys::Caller;
use super::operation::Operation;
use super::policy::Auth::Key;
use super::policy::DEFAULT_TIMEOUT;
use super::policy::Restriction::CheckedByHandler;
use super::problem::Problem;
use super::query::{DEFAULT_LIMIT, Query};
use crate::access::callers::RequestPermit;
use crate::access::keys::Scope::Read;
use crate::access::waiting::{KEY_SHARE, MAX_WAITING};
use crate::control::changes::{ChangesError, Selection};

pub(super) const PATH: &str = "/api/v1/changes";
/// Longer waits are shortened to this, because many proxies end a silent request after a minute.
const MAX_WAIT: Duration = Duration::from_secs(55);
/// The `Retry-After` value for a reader above the limit.
const RETRY_DELAY: Duration = Duration::from_secs(5);

pub(super) fn operation() -> Operation {
    Operation::get(PATH, Key(Read, CheckedByHandler), list)
        .named(
            "listChanges",
            "List the verdict changes of all monitors after a cursor, or wait for the next one.",
        )
        .query_param(
            "after",
            "The `next_cursor` of the previous response. Default: now.",
            json!({ "type": "string" }),
        )
        .query_param(
            "wait",
            "How long to wait if there is no change yet, such as `30s`. A value above `55s` counts \
             as `55s`. Default: no wait.",
            json!({ "type": "string" }),
        )
        .query_param(
            "limit",
            "Maximum number of changes to return",
            json!({ "type": "integer", "minimum": 1, "maximum": 1000, "default": 100 }),
        )
        .timeout(MAX_WAIT + DEFAULT_TIMEOUT)
        .waits()
        .without_monitors()
        .response::<ChangeList>(StatusCode::OK)
        .errors(&[StatusCode::BAD_REQUEST, StatusCode::GONE])
}

async fn list(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    request_permit: Option<Extension<RequestPermit>>,
    query: Query,
) -> Result<Json<ChangeList>, Problem> {
    let fault = "must be the `next_cursor` of an earlier response; omit it to start now";
    let after = query.value("after", |text| text.parse().map_err(|_| fault))?;
    let wait = query.wait()?.min(MAX_WAIT);
    let selection = Selection {
        monitors: caller.monitors.as_ref(),
        limit: query.limit()?.unwrap_or(DEFAULT_LIMIT),
    };

    let feed = &state.features.changes;
    let after = after.unwrap_or_else(|| feed.head());
    let mut page = feed.read(after, selection).await?;

    if page.changes.is_empty() && !wait.is_zero() {
        let waiting = &state.clients.access.waiting_for_changes;
        let _reader = waiting
            .admit(caller.as_str())
            .ok_or_else(too_many_readers)?;
        if let Some(Extension(permit)) = request_permit {
            permit.release();
        }
        tokio::select! {
            waited = feed.wait(&mut page, selection) => waited?,
            () = tokio::time::sleep(wait) => {}
            () = state.shutdown.cancelled() => {}
        }
    }

    Ok(Json(ChangeList {
        changes: page.changes,
        next_cursor: page.end.to_string(),
        has_more: page.end < feed.head(),
    }))
}

fn too_many_readers() -> Problem {
    let detail = format!(
        "at least {MAX_WAITING} requests are already waiting for changes, and the remaining room is \
         used up or reserved for keys with fewer than {KEY_SHARE}; try again later, or omit `wait`"
    );
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "too-many-readers", detail)
        .retry_after(RETRY_DELAY)
}

impl From<ChangesError> for Problem {
    fn from(error: ChangesError) -> Self {
        match error {
            ChangesError::Store(error) => error.into(),
            ChangesError::Expired | ChangesError::UnknownCursor => {
                let detail = format!(
                    "after: {error}; omit `after` to get a new cursor, and then read the current \
                     verdicts from /api/v1/statuses"
                );
                Self::new(StatusCode::GONE, "cursor-expired", detail)
            }
        }
    }
}
