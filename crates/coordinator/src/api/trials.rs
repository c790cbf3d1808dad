//! Tries an edit of a monitor with its stored credential, without saving it.

use api_types::MonitorTrial;
use axum::Extension;
use axum::extract::State;
use http::StatusCode;
use model::monitor::FieldError;
use model::{MonitorDefinition, affects_result};
use store::Store as _;

use super::Shared;
use super::confinement::confine;
use super::keys::Caller;
use super::monitors::parse_id;
use super::probes::run_monitor;
use super::problem::{Id, Json, Problem};
use super::query::Query;
use crate::monitors::registry::PutOptions;

/// An unsaved edit of a monitor, with markers for its stored secrets. A dry run must have shown that the
/// key could save it. The web UI passes it as a request extension.
#[derive(Debug, Clone)]
pub(crate) struct Draft(pub(crate) MonitorDefinition);

impl Draft {
    /// Replaces the calls, headers, expectations, timeouts and options of `stored`. Fails if the draft
    /// also changes another part of the probe, such as the destination of the secrets.
    pub(super) fn apply_to(self, stored: &mut MonitorDefinition) -> Result<(), Problem> {
        let mut draft = self.0;
        draft.keep_secrets(Some(stored)).map_err(Problem::fields)?;
        let is_host = |name: &&String| name.eq_ignore_ascii_case("host");
        let mut hosts = draft.headers.keys().filter(is_host);
        if let Some(name) = hosts.find(|name| draft.headers.get(*name) != stored.headers.get(*name))
        {
            return Err(untried(&format!("/headers/{name}")));
        }

        draft.keep_default_timeouts(stored);
        stored.calls.clone_from(&draft.calls);
        stored.headers.clone_from(&draft.headers);
        stored.expect.clone_from(&draft.expect);
        stored.login_check = draft.login_check;
        stored.fail_on_error_result = draft.fail_on_error_result;
        stored.widgets = draft.widgets;
        stored.trace_header = draft.trace_header;
        stored.ignore_warnings.clone_from(&draft.ignore_warnings);
        stored.required_clients.clone_from(&draft.required_clients);
        stored.read_resources.clone_from(&draft.read_resources);
        stored.get_prompts.clone_from(&draft.get_prompts);
        stored.step_timeout = draft.step_timeout;
        stored.call_timeout = draft.call_timeout;
        stored.total_timeout = draft.total_timeout;

        let changes = draft.changes_from(stored);
        let mut pointers = changes.iter().map(|change| change.pointer.as_str());
        let omitted =
            pointers.find(|pointer| pointer.split('/').nth(1).is_some_and(affects_result));
        omitted.map_or(Ok(()), |pointer| Err(untried(pointer)))
    }
}

impl Caller {
    /// Returns whether a trial shows this key what the server sent. Results can be private, and a
    /// restricted key may not read the credential that obtained them.
    pub(super) const fn sees_trial_results(&self) -> bool {
        self.monitors.is_none()
    }
}

fn untried(pointer: &str) -> Problem {
    let detail =
        "cannot be changed in a trial with the stored credential; save this change separately";
    Problem::fields(vec![FieldError::new(pointer, detail)])
}

pub(super) async fn run(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Id(name): Id,
    query: Result<Query, Problem>,
    Json(mut draft): Json<MonitorDefinition>,
) -> Result<axum::Json<MonitorTrial>, Problem> {
    if !caller.may_write {
        let detail = "a trial chooses the calls that use the monitor's credential, so it also needs the scope write";
        return Err(Problem::new(StatusCode::FORBIDDEN, "missing-scope", detail));
    }
    let id = parse_id(&name)?;
    if state.store.monitor(&id).await?.is_none() {
        return Err(Problem::no_monitor(&name));
    }

    confine(&state, &caller, &id, &mut draft).await?;
    let dry_run = PutOptions {
        dry_run: true,
        keeps_secrets: true,
        ..PutOptions::default()
    };
    state
        .monitors
        .registry
        .put(id, draft.clone(), dry_run)
        .await?;

    let reports = run_monitor(&state, &caller, &name, query, Some(Draft(draft))).await?;
    let recent = &state.diagnostics.on_demand_runner.on_demand.tools;
    let mut call_results = recent.take_results(&reports.probe.id);
    if !caller.sees_trial_results() {
        call_results.clear();
    }
    Ok(axum::Json(MonitorTrial {
        reports,
        call_results,
    }))
}
