//! Handlers that list, register, pause and delete monitors.

use api_types::monitors::{self as wire, ManagedBy, MonitorList, MonitorRequest, PutChange};
use api_types::{AliasKind, Lenient};
use axum::extract::{Extension, State};
use axum::response::{IntoResponse as _, Response};
use http::{HeaderMap, HeaderValue, StatusCode, header};
use model::monitor::FieldError;
use model::{Monitor, MonitorDefinition, MonitorId, hide_url_secrets};
use store::Store as _;

use super::confinement::confine;
use super::keys::Caller;
use super::listing::Listing;
use super::problem::{Id, Json, Problem, parse_spec};
use super::query::Query;
use super::warnings::loads_and_warnings;
use super::{Shared, convert};
use crate::access::audit::{Target, Unchanged};
use crate::monitors::ownership::{self, Ownership};
use crate::monitors::registry::{self, PutOptions, RegistryError};
use crate::scheduling::assignment::PAGE_SIZE;
use crate::state::AppState;

/// Returns the name and spec of the monitor in a `POST` request.
pub(super) fn parse_request(
    request: MonitorRequest,
) -> Result<(MonitorId, MonitorDefinition), Problem> {
    let spec = parse_spec(request.spec)?;
    let id = match request.name {
        Some(name) => parse_id(&name)?,
        None => MonitorId::of_url(&spec.url),
    };
    Ok((id, spec))
}

pub(super) async fn list(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    listing: Listing,
) -> Result<Response, Problem> {
    let (cursor, limit) = (listing.cursor(), listing.limit().unwrap_or(usize::MAX));
    // A client may send a cursor that is not a valid ID. The scan then starts at the beginning.
    let mut after: Option<MonitorId> = cursor.and_then(|cursor| cursor.parse().ok());
    // One more than the limit shows whether another page follows.
    let mut page_size = limit.saturating_add(1).min(PAGE_SIZE);
    let mut matching = Vec::new();
    loop {
        let page = ownership::page(&state.store, after.as_ref(), page_size).await?;
        after = page
            .get(page_size - 1)
            .map(|(monitor, ..)| monitor.id.clone());
        let page = page.into_iter().filter(|(monitor, .., source)| {
            Some(monitor.id.as_str()) > cursor
                && listing.matches(&monitor.spec.labels)
                && (listing.source.is_none() || listing.source == *source)
        });
        matching.extend(page.map(|(monitor, managed_by, source)| {
            list_entry(visible(monitor, &caller), managed_by, source)
        }));
        if after.is_none() || matching.len() > limit {
            break;
        }
        page_size = PAGE_SIZE;
        tokio::task::yield_now().await;
    }
    let (monitors, next_cursor) = listing.page(matching.into_iter(), |monitor| monitor.id.as_str());
    let list = MonitorList {
        monitors,
        next_cursor,
    };
    Ok(listing.respond(&list, list.next_cursor.as_deref()))
}

/// Returns a monitor as a key may see it. The guard redacts by the monitors in memory, which can be
/// behind the store.
fn visible(mut monitor: Monitor, caller: &Caller) -> Monitor {
    if caller.may_write {
        return monitor;
    }

    // A reader cannot check this alias against a URL whose key is hidden.
    let has_alias = AliasKind::Hashed.read(&monitor.id, &monitor.spec).is_some();
    let url = monitor.spec.url.clone();
    hide_url_secrets(&monitor.id, &mut monitor.spec);
    if monitor.spec.url != url && !has_alias {
        monitor.spec.labels.remove(AliasKind::Hashed.label());
    }
    monitor
}

/// Converts a monitor to its API form, without the details that lists omit.
fn list_entry(
    mut monitor: Monitor,
    managed_by: ManagedBy,
    source: Option<String>,
) -> wire::Monitor {
    let default_timeouts = monitor.spec.fill_timeouts();
    wire::Monitor {
        default_timeouts: default_timeouts.into_iter().map(Lenient::from).collect(),
        id: monitor.id,
        generation: monitor.generation,
        paused: monitor.spec.is_paused(),
        spec: monitor.spec.into(),
        managed_by: managed_by.into(),
        source,
        load: None,
        warnings: Vec::new(),
        dry_run: None,
    }
}

pub(super) async fn show(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Id(id): Id,
) -> Result<Response, Problem> {
    let monitor = state.store.monitor(&parse_id(&id)?).await?;
    let monitor = monitor.ok_or_else(|| Problem::no_monitor(&id))?;
    let monitor = visible(monitor, &caller);
    monitor_response(&state, StatusCode::OK, monitor, None).await
}

/// Creates a monitor or replaces its whole spec, so that omitted fields get their defaults. An
/// equivalent spec changes nothing.
pub(super) async fn put(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Id(id): Id,
    query: Result<Query, Problem>,
    headers: HeaderMap,
    Json(spec): Json<MonitorDefinition>,
) -> Result<Response, Problem> {
    let options = put_options(query, &headers)?;
    upsert(&state, &caller, parse_id(&id)?, options, spec).await
}

/// Works like [`put`], but derives the name from the URL if the body has none. Repeating the
/// request therefore never creates a second monitor.
pub(super) async fn post(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    query: Result<Query, Problem>,
    headers: HeaderMap,
    Json(request): Json<MonitorRequest>,
) -> Result<Response, Problem> {
    let (id, spec) = parse_request(request)?;
    upsert(&state, &caller, id, put_options(query, &headers)?, spec).await
}

pub(super) async fn delete(State(state): Shared, Id(id): Id) -> Result<Response, Problem> {
    state.monitors.registry.remove(&parse_id(&id)?).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

pub(super) async fn pause(State(state): Shared, Id(id): Id) -> Result<Response, Problem> {
    set_paused(&state, &id, true).await
}

pub(super) async fn resume(State(state): Shared, Id(id): Id) -> Result<Response, Problem> {
    set_paused(&state, &id, false).await
}

async fn set_paused(state: &AppState, id: &str, is_paused: bool) -> Result<Response, Problem> {
    let id = parse_id(id)?;
    let (monitor, is_changed) = match state.monitors.registry.set_paused(&id, is_paused).await {
        Err(RegistryError::InFile(id)) => {
            let detail = format!(
                "monitor {id} is defined in a file in --monitors-dir; edit that file and set \
                 `paused: {is_paused}`"
            );
            return Err(Problem::new(StatusCode::CONFLICT, "in-file", detail));
        }
        result => result?,
    };
    let mut response = monitor_response(state, StatusCode::OK, monitor, None).await?;
    if !is_changed {
        response.extensions_mut().insert(Unchanged);
    }
    Ok(response)
}

/// Reads the query parameters and the preconditions (RFC 9110, section 13.1) of a request.
pub(super) fn put_options(
    query: Result<Query, Problem>,
    headers: &HeaderMap,
) -> Result<PutOptions<'static>, Problem> {
    let dry_run = query?.flag("dry_run")?;
    let generation = |tag: &HeaderValue| tag.to_str().ok()?.trim_matches('"').parse().ok();
    let if_generation = match headers.get(header::IF_MATCH) {
        Some(tag) if tag != "*" => Some(generation(tag).ok_or_else(|| {
            let detail = "If-Match: must be one ETag from this API, such as \"7\"";
            Problem::new(StatusCode::BAD_REQUEST, "precondition", detail)
        })?),
        Some(_) | None => {
            let tag = headers.get(header::IF_NONE_MATCH);
            tag.filter(|tag| *tag == "*").map(|_| 0)
        }
    };
    Ok(PutOptions {
        dry_run,
        if_generation,
        ..PutOptions::default()
    })
}

async fn upsert(
    state: &AppState,
    caller: &Caller,
    id: MonitorId,
    options: PutOptions<'_>,
    mut spec: MonitorDefinition,
) -> Result<Response, Problem> {
    confine(state, caller, &id, &mut spec).await?;
    let target = Target(id.to_string());
    let applied = state.monitors.registry.put(id, spec, options).await?;
    let dry_run = options.dry_run.then_some(applied.change);
    let status = if applied.change == PutChange::Created && !options.dry_run {
        StatusCode::CREATED
    } else {
        StatusCode::OK
    };
    let mut response = monitor_response(state, status, applied.monitor, dry_run).await?;
    response.extensions_mut().insert(target);
    if options.dry_run || applied.change == PutChange::Unchanged {
        response.extensions_mut().insert(Unchanged);
    }
    Ok(response)
}

async fn monitor_response(
    state: &AppState,
    status: StatusCode,
    monitor: Monitor,
    dry_run: Option<PutChange>,
) -> Result<Response, Problem> {
    let tag = model::header::value(&format!("\"{}\"", monitor.generation));
    let managed_by = registry::managed_by(&state.store, &monitor.id).await?;
    let source = Ownership::read(&state.store, &monitor.id).await?.source;
    let (load, warnings) = loads_and_warnings(state, &[&monitor], |_| false, dry_run.is_some())
        .await?
        .pop()
        .unwrap_or_default();
    let body = wire::Monitor {
        load,
        warnings: convert::field_errors(warnings),
        dry_run: dry_run.map(Into::into),
        ..list_entry(monitor, managed_by, source)
    };
    let mut response = (status, axum::Json(body)).into_response();
    if let Ok(tag) = tag {
        response.headers_mut().insert(header::ETAG, tag);
    }
    Ok(response)
}

pub(super) fn parse_id(id: &str) -> Result<MonitorId, Problem> {
    id.parse().map_err(|error: model::monitor::MonitorIdError| {
        Problem::fields(vec![FieldError::new("/name", error.to_string())])
    })
}
