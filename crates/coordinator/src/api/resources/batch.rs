//! The handler that creates, replaces and prunes several resources in one transaction.

use api_types::resources::{
    AppliedResource, ResourceBatch, ResourceFailure, ResourceItem, ResourceOutcome,
};
use axum::extract::{Extension, State};
use axum::response::{IntoResponse as _, Response};
use model::monitor::{FieldError, is_id};
use resource::{Batch, Effect, Kind, Owner, Put, Reason, Rejection, Spec};

use super::{lockout, may_change, problem, put_change, warnings};
use crate::access::audit::{Call, Calls};
use crate::api::keys::Caller;
use crate::api::problem::{Json, Problem};
use crate::api::sessions::ClientHost;
use crate::api::{Shared, convert};
use crate::resources::audit::{actions, call};
use crate::resources::{ApplyError, ApplyOptions};

/// Maximum size of the body, which is that of a file.
pub(in crate::api) const MAX_BODY_BYTES: usize = model::file::MAX_FILE_BYTES;

pub(in crate::api) async fn apply(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    host: ClientHost,
    Json(mut request): Json<ResourceBatch>,
) -> Result<Response, Problem> {
    validate(&request).map_err(|error| Problem::fields(vec![error]))?;
    let check = |put: &Put| lockout::rejection(&state, &host, put);
    let result = match read(std::mem::take(&mut request.resources), check) {
        Err(rejections) => Err(ApplyError::Rejected(rejections)),
        Ok(puts) => {
            let batch = Batch {
                puts,
                delete: None,
                owner: request.source.as_deref().map_or(Owner::None, Owner::Source),
                adopts: request.adopt,
                prunes: request.prune,
            };
            let options = ApplyOptions {
                dry_run: request.dry_run,
                assumed_monitors: request.assume_monitors.iter().collect(),
                may_change: &|spec| may_change(&caller, spec),
            };
            state.resources.apply(&state.store, batch, &options).await
        }
    };
    let (mut outcome, mut calls) = (ResourceOutcome::default(), Vec::new());
    match result {
        Ok((after, mut effects)) => {
            let assumed = request.assume_labels;
            let uncovered = warnings::add(&state, &caller, after, assumed, &mut effects).await;
            outcome.warnings = convert::field_errors(Vec::from_iter(uncovered));
            for effect in effects {
                calls.extend(call(&effect).filter(|_| !request.dry_run));
                report(effect, &mut outcome);
            }
        }
        Err(ApplyError::Rejected(rejections)) => {
            for rejection in rejections.into_iter().take(model::file::MAX_PROBLEMS) {
                let (kind, id) = (rejection.kind, rejection.name.clone());
                let is_forbidden = rejection.reason == Reason::Forbidden;
                let problem = problem(&state, &caller, rejection);
                // A failure would reveal the name of a resource that the key may not read.
                if is_forbidden {
                    return Err(problem);
                }
                let problem = problem.body().clone();
                calls.extend((!request.dry_run).then(|| Call {
                    action: actions(kind)[0],
                    target: id.clone(),
                    status: problem.status,
                    keeps_probe: false,
                }));
                let kind = kind.to_string();
                outcome.failures.push(ResourceFailure { kind, id, problem });
            }
        }
        Err(ApplyError::Store(error)) => return Err(error.into()),
    }
    let mut response = axum::Json(outcome).into_response();
    response.extensions_mut().insert(Calls(calls));
    Ok(response)
}

/// Checks everything that concerns the request as a whole.
fn validate(request: &ResourceBatch) -> Result<(), FieldError> {
    let max: usize = Kind::ALL.iter().map(|kind| kind.limit()).sum();
    let (pointer, detail) = match &request.source {
        Some(source) if !is_id(source) => (
            "/source",
            "must be 1 to 64 letters, digits, `-`, `_` or `.`",
        ),
        None if request.adopt || request.prune => {
            ("/source", "is required with `adopt` and `prune`")
        }
        _ if !request.dry_run && !request.assume_monitors.is_empty() => {
            ("/assume_monitors", "is allowed only with `dry_run`")
        }
        _ if !request.dry_run && !request.assume_labels.is_empty() => {
            ("/assume_labels", "is allowed only with `dry_run`")
        }
        _ if request.resources.len() > max => (
            "/resources",
            "has more resources than a coordinator can store",
        ),
        Some(_) | None => return Ok(()),
    };
    Err(FieldError::new(pointer, detail))
}

fn read(
    items: Vec<ResourceItem>,
    check: impl Fn(&Put) -> Option<Rejection>,
) -> Result<Vec<Put>, Vec<Rejection>> {
    let (mut puts, mut rejections) = (Vec::new(), Vec::new());
    for ResourceItem { kind, name, spec } in items {
        match Spec::read(kind, spec.into()) {
            Ok(spec) => {
                puts.push(Put {
                    name,
                    spec,
                    if_generation: None,
                });
            }
            Err(errors) => rejections.push(Rejection::new(kind, &name, Reason::Fields(errors))),
        }
    }
    rejections.extend(puts.iter().filter_map(check));
    if rejections.is_empty() {
        Ok(puts)
    } else {
        Err(rejections)
    }
}

fn report(effect: Effect, outcome: &mut ResourceOutcome) {
    let (kind, id) = (effect.resource.spec.kind(), effect.resource.name);
    match put_change(effect.action) {
        None => outcome.pruned.push(format!("{kind}/{id}")),
        Some(change) => outcome.resources.push(AppliedResource {
            kind: kind.to_string(),
            id,
            result: change.into(),
            changes: effect.changes,
            warnings: convert::field_errors(effect.warnings),
        }),
    }
}
