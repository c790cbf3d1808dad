//! Handlers for channels, routes, SLOs and status pages. Each route supplies its [`Kind`] as an
//! extension.

pub(super) mod batch;
mod lockout;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};

use api_types::monitors::{ManagedBy, PutChange};
use api_types::resources as wire;
use axum::extract::{Extension, State};
use axum::response::{IntoResponse as _, Response};
use http::{HeaderMap, StatusCode, header};
use model::monitor::FieldError;
use resource::{Action, Batch, Effect, Kind, Put, Reason, Rejection, Resource, Spec};
use serde_json::{Map, Value, json};
use store::Store as _;

use super::keys::{Caller, restricted_key};
use super::listing::Listing;
use super::monitors::put_options;
use super::problem::{Id, Json, Problem};
use super::query::Query;
use super::sessions::ClientHost;
use super::{Shared, convert};
use crate::access::audit::Unchanged;
use crate::resources::audit::status_of;
use crate::resources::warnings::for_channel;
use crate::resources::{ApplyError, ApplyOptions};
use crate::state::AppState;

/// Returns whether the caller may read a resource. A key that is restricted to monitors may read
/// only the SLOs that list none but its own.
fn may_read(caller: &Caller, spec: &Spec) -> bool {
    match spec {
        Spec::Slo(slo) => {
            let monitors = slo.monitors.iter().map(model::MonitorId::as_str);
            caller.require(monitors).is_ok()
        }
        Spec::Channel(_) | Spec::Route(_) | Spec::StatusPage(_) => caller.monitors.is_none(),
    }
}

fn may_change(caller: &Caller, spec: &Spec) -> bool {
    caller.is_admin || (spec.kind() == Kind::Slo && may_read(caller, spec))
}

pub(super) async fn list(
    State(state): Shared,
    Extension(kind): Extension<Kind>,
    Extension(caller): Extension<Caller>,
    listing: Listing,
) -> Response {
    let set = state.resources.snapshot();
    let all = set
        .names(kind)
        .into_iter()
        .filter_map(|name| set.get(kind, name));
    let matching = all.filter(|found| {
        may_read(&caller, &found.spec)
            && (listing.source.is_none() || listing.source == found.source)
    });
    let (page, next_cursor) = listing.page(matching, |found| &found.name);
    let page = Vec::from_iter(page.into_iter().map(|found| {
        let mut listed = to_wire(found);
        // The other warnings would have to read every monitor.
        if kind == Kind::Channel {
            listed.warnings = convert::field_errors(Vec::from_iter(for_channel(&set, &listed.id)));
        }
        listed
    }));
    let mut body = json!({ kind.plural(): page });
    if let Some(cursor) = &next_cursor {
        body["next_cursor"] = json!(cursor);
    }
    listing.respond(&body, next_cursor.as_deref())
}

pub(super) async fn show(
    State(state): Shared,
    Extension(kind): Extension<Kind>,
    Extension(caller): Extension<Caller>,
    Id(name): Id,
) -> Result<Response, Problem> {
    let reject = |reason| problem(&state, &caller, Rejection::new(kind, &name, reason));
    let resources = state.resources.snapshot();
    let found = resources.get(kind, &name);
    let found = found.ok_or_else(|| reject(Reason::Unknown))?;
    if !may_read(&caller, &found.spec) {
        return Err(reject(Reason::Forbidden));
    }
    let mut deleted = Vec::new();
    for (pointer, id) in found.spec.monitor_references() {
        if state.store.monitor(id).await?.is_none() {
            let detail = format!("monitor {id} no longer exists and is ignored; remove it");
            deleted.push(FieldError::new(pointer, detail));
        }
    }
    let mut effects = [Effect {
        resource: found,
        action: Action::Unchanged,
        changes: Vec::new(),
        warnings: deleted,
    }];
    warnings::add(&state, &caller, resources, BTreeMap::new(), &mut effects).await;
    let [effect] = effects;
    let mut body = to_wire(effect.resource);
    body.warnings = convert::field_errors(effect.warnings);
    Ok(respond(StatusCode::OK, body))
}

/// Creates a resource or replaces its whole spec. An equal spec changes nothing.
pub(super) async fn put(
    State(state): Shared,
    Extension(kind): Extension<Kind>,
    Extension(caller): Extension<Caller>,
    Id(name): Id,
    query: Result<Query, Problem>,
    (host, headers): (ClientHost, HeaderMap),
    Json(fields): Json<Map<String, Value>>,
) -> Result<Response, Problem> {
    let options = put_options(query, &headers)?;
    let spec = Spec::read(kind, fields.into()).map_err(Problem::fields)?;
    let put = Put {
        name,
        spec,
        if_generation: options.if_generation,
    };
    if let Some(rejection) = lockout::rejection(&state, &host, &put) {
        return Err(problem(&state, &caller, rejection));
    }

    let batch = Batch {
        puts: vec![put],
        ..Batch::default()
    };
    let effect = apply_one(&state, &caller, batch, options.dry_run).await?;
    let change = put_change(effect.action);
    let mut body = to_wire(effect.resource);
    body.warnings = convert::field_errors(effect.warnings);
    let mut status = status_of(effect.action);
    if options.dry_run {
        // As for monitors, a dry run reports the stored generation, which is 0 for a new resource.
        let stored = state.resources.snapshot().get(kind, &body.id);
        body.generation = stored.map_or(0, |stored| stored.generation);
        (status, body.dry_run) = (StatusCode::OK, change.map(Into::into));
    }
    let mut response = respond(status, body);
    if options.dry_run || effect.action == Action::Unchanged {
        response.extensions_mut().insert(Unchanged);
    }
    Ok(response)
}

pub(super) async fn delete(
    State(state): Shared,
    Extension(kind): Extension<Kind>,
    Extension(caller): Extension<Caller>,
    Id(name): Id,
    query: Result<Query, Problem>,
) -> Result<Response, Problem> {
    let dry_run = put_options(query, &HeaderMap::new())?.dry_run;
    let batch = Batch {
        delete: Some((kind, &name)),
        ..Batch::default()
    };
    apply_one(&state, &caller, batch, dry_run).await?;
    let mut response = StatusCode::NO_CONTENT.into_response();
    if dry_run {
        response.extensions_mut().insert(Unchanged);
    }
    Ok(response)
}

/// Applies a batch that concerns one resource.
async fn apply_one(
    state: &AppState,
    caller: &Caller,
    batch: Batch<'_>,
    dry_run: bool,
) -> Result<Effect, Problem> {
    let options = ApplyOptions {
        dry_run,
        assumed_monitors: BTreeSet::new(),
        may_change: &|spec| may_change(caller, spec),
    };
    let first = match state.resources.apply(&state.store, batch, &options).await {
        Ok((after, mut effects)) => {
            warnings::add(state, caller, after, BTreeMap::new(), &mut effects).await;
            effects.pop().map(Ok)
        }
        Err(ApplyError::Rejected(mut all)) => all.pop().map(|one| Err(problem(state, caller, one))),
        Err(ApplyError::Store(error)) => Some(Err(error.into())),
    };
    first.unwrap_or_else(|| Err(Problem::internal("the change had no result")))
}

const fn put_change(action: Action) -> Option<PutChange> {
    match action {
        Action::Created => Some(PutChange::Created),
        Action::Changed => Some(PutChange::Changed),
        Action::Unchanged => Some(PutChange::Unchanged),
        Action::Deleted => None,
    }
}

fn to_wire(resource: Resource<Spec>) -> wire::Resource {
    let managed_by = if resource.is_in_file {
        ManagedBy::File
    } else {
        ManagedBy::Api
    };
    wire::Resource {
        id: resource.name,
        generation: resource.generation,
        spec: json!(resource.spec),
        managed_by: managed_by.into(),
        source: resource.source,
        warnings: Vec::new(),
        dry_run: None,
    }
}

fn respond(status: StatusCode, body: wire::Resource) -> Response {
    let tag = model::header::value(&format!("\"{}\"", body.generation));
    let mut response = (status, axum::Json(body)).into_response();
    if let Ok(tag) = tag {
        response.headers_mut().insert(header::ETAG, tag);
    }
    response
}

fn problem(state: &AppState, caller: &Caller, rejection: Rejection) -> Problem {
    let mut detail = rejection.to_string();
    let (status, kind) = match rejection.reason {
        Reason::Fields(errors) => return Problem::fields(errors),
        Reason::Forbidden => {
            if let Some(monitors) = &caller.monitors {
                return restricted_key(monitors);
            }
            detail.push_str(", because that needs the scope admin");
            (StatusCode::FORBIDDEN, "missing-scope")
        }
        Reason::Unknown => {
            let set = state.resources.snapshot();
            let near = input::suggest::nearest(&rejection.name, &set.names(rejection.kind));
            if let Some(near) = near.filter(|_| caller.monitors.is_none()) {
                detail.push_str(&format!("; did you mean `{near}`?"));
            }
            (StatusCode::NOT_FOUND, "no-such-resource")
        }
        Reason::InFile | Reason::InApi => (StatusCode::CONFLICT, "in-file"),
        Reason::InUse(_) => (StatusCode::CONFLICT, "channel-in-use"),
        Reason::Exists => (StatusCode::PRECONDITION_FAILED, "resource-exists"),
        Reason::Outdated => (StatusCode::PRECONDITION_FAILED, "resource-changed"),
        Reason::Full => (StatusCode::INSUFFICIENT_STORAGE, "too-many-resources"),
    };
    Problem::new(status, kind, detail)
}
