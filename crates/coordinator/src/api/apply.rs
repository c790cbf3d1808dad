//! The handler that creates, replaces and prunes a batch of monitors.

use api_types::apply::{
    AppliedMonitor, ApplyFailure, ApplyItem, ApplyOutcome, ApplyRequest, MAX_BATCH,
};
use api_types::monitors::PutChange;
use axum::body::Body;
use axum::extract::{Extension, State};
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use model::MonitorId;
use model::monitor::{FieldError, is_id};

use super::confinement::confine;
use super::keys::{Caller, restricted_key};
use super::problem::{Json, Problem, parse_spec};
use super::warnings::loads_and_warnings;
use super::{Shared, convert};
use crate::access::audit::{Call, Calls};
use crate::monitors::registry::{Applied, DELETE_ACTION, PUT_ACTION, PutItem, PutOptions};
use crate::state::AppState;

/// The ID of the operation in the OpenAPI document.
pub(super) const OPERATION: &str = "applyMonitors";

/// Maximum size of the body: a monitor of the maximum size, and the fields around it.
pub(super) const MAX_BODY_BYTES: usize = super::MAX_BODY_BYTES + 1024;

pub(super) async fn apply(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Json(request): Json<ApplyRequest>,
) -> Result<Response, Problem> {
    validate(&request, &caller)?;
    let options = PutOptions {
        dry_run: request.dry_run,
        if_generation: None,
        keeps_secrets: true,
        source: request.source.as_deref(),
        adopts: request.adopt,
    };
    let mut batch = Batch::new(&state, &caller, options);
    let result = batch.run(request.monitors, request.prune).await;
    batch.outcome.failure = result.err().map(|failure| *failure);
    if request.dry_run {
        batch.calls.clear();
    }
    let mut response = axum::Json(batch.outcome).into_response();
    response.extensions_mut().insert(Calls(batch.calls));
    Ok(response)
}

/// Confirms that a monitor already is as a request defines it, without writing anything.
///
/// `parallax verify` applies its monitor only if it differs, so that the scope `deploy` is enough. It
/// cannot compare a URL whose credential is hidden from it, so the coordinator does.
pub(super) async fn confirm_unchanged(
    state: &AppState,
    caller: &Caller,
    body: Body,
) -> Option<Response> {
    let body = axum::body::to_bytes(body, MAX_BODY_BYTES).await.ok()?;
    let request: ApplyRequest = serde_json::from_slice(&body).ok()?;
    validate(&request, caller).ok()?;

    let secrets = state.monitors.status.summaries().url_secrets();
    let [item] = &request.monitors[..] else {
        return None;
    };
    if request.source.is_some() || !secrets.contains_key(item.name.as_str()) {
        return None;
    }

    let options = PutOptions {
        dry_run: true,
        if_generation: None,
        keeps_secrets: true,
        source: None,
        adopts: false,
    };
    let mut batch = Batch::new(state, caller, options);
    batch.put(request.monitors).await.ok()?;

    let applied = batch.outcome.monitors.first_mut()?;
    // A warning can quote the URL.
    applied.warnings.clear();
    let is_unchanged = applied.result == PutChange::Unchanged;
    is_unchanged.then(|| axum::Json(batch.outcome).into_response())
}

/// Checks everything that concerns the request as a whole, before any monitor is changed.
fn validate(request: &ApplyRequest, caller: &Caller) -> Result<(), Problem> {
    let names = request.monitors.iter().map(|item| &item.name);
    let mut names = names.chain(&request.prune);
    if let Some(allowed) = &caller.monitors
        && names.any(|name| !allowed.contains(name.as_str()))
    {
        return Err(restricted_key(allowed));
    }
    let invalid = |at: &str, detail: &str| Err(Problem::fields(vec![FieldError::new(at, detail)]));
    if request.monitors.len() + request.prune.len() > MAX_BATCH {
        let detail = format!("together with `prune`, may name at most {MAX_BATCH} monitors");
        return invalid("/monitors", &format!("{detail}; send several requests"));
    }
    match &request.source {
        Some(source) if !is_id(source) => invalid(
            "/source",
            "must be 1 to 64 letters, digits, `-`, `_` or `.`",
        ),
        None if request.adopt || !request.prune.is_empty() => {
            invalid("/source", "is required with `adopt` and `prune`")
        }
        Some(_) | None => Ok(()),
    }
}

/// A batch in progress.
struct Batch<'a> {
    state: &'a AppState,
    caller: &'a Caller,
    options: PutOptions<'a>,
    outcome: ApplyOutcome,
    /// The changes and the failure so far, for the audit log.
    calls: Vec<Call>,
}

impl<'a> Batch<'a> {
    fn new(state: &'a AppState, caller: &'a Caller, options: PutOptions<'a>) -> Self {
        Self {
            state,
            caller,
            options,
            outcome: ApplyOutcome::default(),
            calls: Vec::new(),
        }
    }

    async fn run(
        &mut self,
        monitors: Vec<ApplyItem>,
        prune: Vec<MonitorId>,
    ) -> Result<(), Box<ApplyFailure>> {
        let names = Vec::from_iter(monitors.iter().map(|item| item.name.clone()));
        if let Err(problem) = self.put(monitors).await
            && let Some(id) = names.into_iter().nth(self.outcome.monitors.len())
        {
            return Err(self.fail(PUT_ACTION, id, &problem));
        }
        let (registry, options) = (&self.state.monitors.registry, self.options);
        let source = options.source.unwrap_or_default();
        for id in prune {
            match registry.prune(&id, source, options.dry_run).await {
                Ok(true) => {
                    self.record(DELETE_ACTION, &id, StatusCode::NO_CONTENT.as_u16());
                    self.outcome.pruned.push(id);
                }
                Ok(false) => {}
                Err(error) => return Err(self.fail(DELETE_ACTION, id, &error.into())),
            }
        }
        Ok(())
    }

    /// Applies the monitors up to the first that fails, and adds them to the outcome.
    async fn put(&mut self, monitors: Vec<ApplyItem>) -> Result<(), Problem> {
        let (state, options) = (self.state, self.options);
        let (mut items, mut applied) = (Vec::new(), Vec::new());
        let parsed = self.parse(monitors, &mut items).await;
        let stored = state
            .monitors
            .registry
            .put_all(items, options, &mut applied)
            .await;
        let monitors = Vec::from_iter(applied.iter().map(|it| &it.monitor));
        let created = applied.iter().filter(|it| it.change == PutChange::Created);
        let created = Vec::from_iter(created.map(|it| &it.monitor.id));
        let findings = loads_and_warnings(
            state,
            &monitors,
            |it| created.contains(&&it.id),
            options.dry_run,
        )
        .await?;
        for (applied, (load, mut warnings)) in applied.into_iter().zip(findings) {
            warnings.extend(ownership_warnings(&applied, options.source));
            self.calls.extend(applied.call());
            let id = applied.monitor.id;
            self.outcome.monitors.push(AppliedMonitor {
                id,
                result: applied.change.into(),
                changes: applied.fields,
                load,
                warnings: convert::field_errors(warnings),
            });
        }
        stored?;
        parsed
    }

    /// Adds the monitors to `items`, up to the first that is malformed or forbidden.
    async fn parse(
        &self,
        monitors: Vec<ApplyItem>,
        items: &mut Vec<PutItem>,
    ) -> Result<(), Problem> {
        for item in monitors {
            let mut spec = parse_spec(item.spec)?;
            confine(self.state, self.caller, &item.name, &mut spec).await?;
            items.push(PutItem {
                id: item.name,
                spec,
                if_generation: item.if_generation,
            });
        }
        Ok(())
    }

    fn record(&mut self, action: &'static str, id: &MonitorId, status: u16) {
        self.calls.push(Call {
            action,
            target: id.to_string(),
            status,
            keeps_probe: false,
        });
    }

    fn fail(
        &mut self,
        action: &'static str,
        id: MonitorId,
        problem: &Problem,
    ) -> Box<ApplyFailure> {
        let problem = problem.body().clone();
        self.record(action, &id, problem.status);
        Box::new(ApplyFailure { id, problem })
    }
}

/// Warns about the ways in which the monitor does not follow the request's source.
fn ownership_warnings(applied: &Applied, source: Option<&str>) -> Vec<FieldError> {
    let mut warnings = Vec::new();
    if applied.stays_paused {
        let detail = format!(
            "the monitor stays paused, because it was paused by command; run `parallax monitor \
             resume {}`, or set `paused: false`",
            applied.monitor.id
        );
        warnings.push(FieldError::new("/paused", detail));
    }
    let owner = applied.ownership.source.as_deref();
    if let Some(source) = source.filter(|source| owner != Some(source)) {
        let owner = owner.map_or("no source".to_owned(), |owner| format!("source {owner}"));
        let detail = format!(
            "the monitor belongs to {owner}, so source {source} does not prune it; apply it once \
             with --adopt to change that"
        );
        warnings.push(FieldError::new("/source", detail));
    }
    warnings
}
