//! The handlers for on-demand probes.

use std::collections::BTreeSet;
use std::time::Duration;

use api_types::probes::{MonitorProbe, ProbeRequest, RegionalProbe};
use axum::Extension;
use axum::extract::State;
use http::StatusCode;
use model::monitor::{FieldError, Timeout};
use model::period::Period;
use model::response::is_captured;
use model::{Monitor, MonitorDefinition, Usage, affects_result};
use store::{DynStore, Store as _};

use super::Shared;
use super::keys::{Caller, restricted_key};
use super::monitors::parse_id;
use super::problem::{Id, Json, Problem, parse_spec};
use super::query::{Query, quoted};
use super::trials::Draft;
use crate::diagnostics::on_demand::{
    self, AgentSelection, MAX_PER_REGION, MAX_TIMEOUT, MonitorRun, OVERHEAD, OnDemandError,
};
use crate::state::AppState;
use crate::status::quotes;

const MIN_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of names in `agents`.
const MAX_AGENTS: usize = 64;

pub(super) async fn run(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Json(request): Json<ProbeRequest>,
) -> Result<axum::Json<RegionalProbe>, Problem> {
    let request = validate(request)?;
    if let Some(monitors) = &caller.monitors {
        authorize_target(&state.store, monitors, &request.spec).await?;
    }
    // If the client disconnects, this future is dropped, which cancels the probe.
    let runner = &state.diagnostics.on_demand_runner;
    Ok(axum::Json(runner.run(caller.as_str(), &request).await?))
}

/// Makes a monitor's own agents probe it now, with its secrets.
pub(super) async fn probe_monitor(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Id(id): Id,
) -> Result<StatusCode, Problem> {
    let monitor = state.store.monitor(&parse_id(&id)?).await?;
    let monitor = monitor.ok_or_else(|| Problem::no_monitor(&id))?;
    let runner = &state.diagnostics.on_demand_runner;
    if !monitor.spec.is_paused() && runner.probe_monitor(caller.as_str(), &monitor).await? {
        return Ok(StatusCode::ACCEPTED);
    }
    Err(no_agent(&monitor))
}

/// Probes a monitor on demand, with its secrets, and returns the reports.
pub(super) async fn report_on_monitor(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Id(id): Id,
    query: Result<Query, Problem>,
    draft: Option<Extension<Draft>>,
) -> Result<axum::Json<MonitorProbe>, Problem> {
    let draft = draft.map(|Extension(draft)| draft);
    Ok(axum::Json(
        run_monitor(&state, &caller, &id, query, draft).await?,
    ))
}

/// Probes a monitor, with the changes of `draft` if there is one.
pub(super) async fn run_monitor(
    state: &AppState,
    caller: &Caller,
    id: &str,
    query: Result<Query, Problem>,
    draft: Option<Draft>,
) -> Result<MonitorProbe, Problem> {
    let monitor = state.store.monitor(&parse_id(id)?).await?;
    let monitor = monitor.ok_or_else(|| Problem::no_monitor(id))?;
    let (assignments, credentials) = (&state.scheduling.assignments, &state.monitors.credentials);
    let may_quote = if draft.is_some() {
        caller.sees_trial_results()
    } else {
        is_captured(&monitor.spec.labels)
    };
    let is_stored = draft.is_none();
    let mut definition = monitor.spec.clone();
    if let Some(draft) = draft {
        draft.apply_to(&mut definition)?;
    }

    let query = query?;
    let regions = query.get("regions").unwrap_or_default().split(',');
    let regions = regions.map(str::trim).filter(|name| !name.is_empty());
    let run = MonitorRun {
        monitor: &monitor,
        definition,
        regions: regions.map(str::to_owned).collect(),
        timeout: query.value("timeout", parse_timeout)?,
        may_write: caller.may_write,
    };
    let runner = &state.diagnostics.on_demand_runner;
    let found = runner.run_monitor(caller.as_str(), run, assignments, credentials);
    let (mut probe, notes) = found.await?.ok_or_else(|| no_agent(&monitor))?;
    if is_stored {
        let incidents = &state.features.incidents;
        incidents.handle_probe_on_demand(&monitor.id, &probe).await;
    }

    if !may_quote {
        let results = probe.results.iter_mut();
        let reports = results.filter_map(|result| result.report.as_mut());
        reports.for_each(quotes::omit_from_report);
    }
    Ok(MonitorProbe::new(probe, notes))
}

fn parse_timeout(text: &str) -> Result<Duration, String> {
    let timeout = input::duration::parse(text).ok();
    let timeout = timeout.filter(|timeout| (MIN_TIMEOUT..=MAX_TIMEOUT).contains(timeout));
    timeout.ok_or_else(|| quoted(text, "is not a duration between 2s and 120s"))
}

/// Returns the error for a monitor that no agent can probe.
fn no_agent(monitor: &Monitor) -> Problem {
    let id = &monitor.id;
    let (kind, detail) = if monitor.spec.is_paused() {
        ("paused", format!("monitor {id} is paused; resume it first"))
    } else {
        let detail = format!("no agent of monitor {id} is available; see `parallax agents`");
        ("no-agent", detail)
    };
    Problem::new(StatusCode::CONFLICT, kind, detail)
}

/// Checks that a restricted key probes only the target of one of its `monitors`.
async fn authorize_target(
    store: &DynStore,
    monitors: &BTreeSet<String>,
    requested: &MonitorDefinition,
) -> Result<(), Problem> {
    for id in monitors.iter().filter_map(|name| name.parse().ok()) {
        let allowed = store.monitor(&id).await?.map(|monitor| monitor.spec);
        if allowed.is_some_and(|allowed| is_same_target(requested, &allowed)) {
            return Ok(());
        }
    }
    Err(restricted_key(monitors))
}

/// Returns whether `requested` reaches nothing that `allowed` does not. SNI and the `Host` header
/// are compared too, because they select the server behind a shared ingress.
fn is_same_target(requested: &MonitorDefinition, allowed: &MonitorDefinition) -> bool {
    let is_host = |name: &String| name.eq_ignore_ascii_case("host");
    requested.url == allowed.url
        && (requested.connect_to.is_empty() || requested.connect_to == allowed.connect_to)
        && (requested.health.is_none() || requested.health == allowed.health)
        && (requested.host_header.is_none() || requested.host_header == allowed.host_header)
        && (requested.sni.is_none() || requested.sni == allowed.sni)
        && !requested.headers.keys().any(is_host)
}

/// Validates a request and applies its defaults.
pub(super) fn validate(request: ProbeRequest) -> Result<on_demand::ProbeRequest, Problem> {
    // A client must not rely on a field that has no effect.
    let fields = request.spec.keys();
    let unsupported = fields.filter(|name| !Usage::OnDemand.accepts(name));
    let unsupported: Vec<FieldError> = unsupported.map(|name| unsupported_field(name)).collect();
    if !unsupported.is_empty() {
        return Err(Problem::fields(unsupported));
    }
    let mut spec = parse_spec(request.spec)?;
    // The probe runs once, so its timeouts do not have to fit within an interval.
    spec.interval = Period::seconds(86_400);
    let mut problems = spec.problems();
    if request.agents.len() > MAX_AGENTS {
        let count = request.agents.len();
        let detail = format!("has {count} names, but the limit is {MAX_AGENTS}");
        problems.push(FieldError::new("/agents", detail));
    }
    let per_region = request.agents_per_region;
    if !(1..=MAX_PER_REGION).contains(&per_region) {
        let detail = format!("must be between 1 and {MAX_PER_REGION}, but is {per_region}");
        problems.push(FieldError::new("/agents_per_region", detail));
    }
    spec.fit_default_timeout(MAX_TIMEOUT.saturating_sub(OVERHEAD));
    // The idle stream test does not count towards `total_timeout`.
    let idle = spec.idle_stream.map(Period::duration);
    let total = spec.timeout(Timeout::Total).duration() + idle.unwrap_or_default();
    if total + OVERHEAD > MAX_TIMEOUT {
        let detail = "an on-demand probe may take at most 110s, including `idle_stream`; use a \
                      monitor for longer probes";
        problems.push(FieldError::new("/total_timeout", detail));
    }
    let timeout = request.timeout.map_or(total + OVERHEAD, Period::duration);
    if !(MIN_TIMEOUT..=MAX_TIMEOUT).contains(&timeout) {
        let timeout = Period::seconds(timeout.as_secs());
        let detail = format!("must be between 2s and 120s, but is {timeout}");
        problems.push(FieldError::new("/timeout", detail));
    }
    if !problems.is_empty() {
        return Err(Problem::fields(problems));
    }
    let selection = AgentSelection {
        regions: std::mem::take(&mut spec.regions),
        agents: request.agents,
        labels: std::mem::take(&mut spec.agent_labels),
        per_region,
    };
    Ok(on_demand::ProbeRequest {
        spec,
        selection,
        timeout,
    })
}

/// Returns the error for a field that on-demand probes do not accept.
fn unsupported_field(name: &str) -> FieldError {
    let pointer = format!("/{}", model::text::line(name, 64));
    let detail = if affects_result(name) {
        "applies only to monitors; remove it, or create a monitor and probe that"
    } else if Usage::Schedule.accepts(name) {
        "applies only to monitors; an on-demand probe runs once and has no schedule or verdict"
    } else {
        "is not a field of an on-demand probe"
    };
    FieldError::new(pointer, detail)
}

impl From<OnDemandError> for Problem {
    fn from(error: OnDemandError) -> Self {
        let detail = error.to_string();
        match error {
            OnDemandError::Fields(errors) => Self::fields(errors),
            OnDemandError::TooMany { after, .. } => {
                Self::new(StatusCode::TOO_MANY_REQUESTS, "too-many-probes", detail)
                    .retry_after(after)
            }
            OnDemandError::Store(error) => error.into(),
            OnDemandError::NoRandomness(_) => Self::internal(detail),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// An ingress routes a connection to whichever host the request names.
    #[test]
    fn restricted_key_cannot_reach_other_hosts_behind_its_ingress() {
        let spec = |more: Value| {
            let mut spec = json!({ "url": "https://docs.example.com/mcp" });
            let more = more.as_object().cloned().unwrap_or_default();
            spec.as_object_mut().unwrap().extend(more);
            serde_json::from_value::<MonitorDefinition>(spec).unwrap()
        };
        let plain = spec(json!({}));
        let named = spec(json!({ "sni": "a.example.com", "host_header": "a.example.com" }));
        for (requested, matches_plain, matches_named) in [
            (json!({}), true, true),
            (json!({ "sni": "a.example.com" }), false, true),
            (json!({ "host_header": "a.example.com" }), false, true),
            (json!({ "host_header": "b.example.com" }), false, false),
            (
                json!({ "headers": { "Host": "b.example.com" } }),
                false,
                false,
            ),
            (json!({ "headers": { "x-tenant": "b" } }), true, true),
        ] {
            let requested = spec(requested);
            let found = [&plain, &named].map(|allowed| is_same_target(&requested, allowed));
            assert_eq!(found, [matches_plain, matches_named], "{requested:?}");
        }
    }
}
