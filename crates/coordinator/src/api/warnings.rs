//! Collects the warnings about a monitor that the current agents cannot watch as it specifies, or
//! that no route covers.

use api_types::monitors::Load;
use model::monitor::FieldError;
use model::{Monitor, Reason};
use store::StoreError;
use verdict::{Panel, Witness};

use crate::monitors::warnings::agents::{self, Watcher};
use crate::monitors::warnings::{Kind, Warning, address_blocked, for_spec, selection};
use crate::resources::warnings::for_monitor;
use crate::state::AppState;
use crate::status::detail::{DetailRequest, MonitorDetail};

/// Returns the load and the warnings of each monitor, or those that it would have after a dry run.
/// Only a dry run can fail. A monitor that `is_new` has no probes, so its replica is not asked.
pub(super) async fn loads_and_warnings(
    state: &AppState,
    monitors: &[&Monitor],
    is_new: impl Fn(&Monitor) -> bool,
    dry_run: bool,
) -> Result<Vec<(Option<Load>, Vec<FieldError>)>, StoreError> {
    let (assigner, budgets) = (&state.scheduling.assigner, &state.scheduling.budgets);
    let members = if dry_run {
        Some(assigner.members().await?)
    } else {
        None
    };
    let running = monitors
        .iter()
        .filter(|it| !dry_run && !it.spec.is_paused() && !is_new(it));
    let requests = Vec::from_iter(running.map(|it| DetailRequest {
        monitor: it.id.clone(),
        twin: None,
        with_failures: false,
        is_brief: false,
    }));
    let mut details = state.monitors.status.details(&requests).await.into_iter();
    let examined = monitors.iter().map(|&monitor| {
        let load_with = |agents| Some(budgets.preview(&monitor.id, &monitor.spec, agents));
        if monitor.spec.is_paused() {
            return (load_with(0), Vec::new());
        }
        if let Some(members) = &members {
            let agents = assigner.preview(monitor, members);
            return (
                load_with(agents.len()),
                texts(preview(state, monitor, agents)),
            );
        }
        // The caller may have stored a change already, so an unavailable replica must not fail it.
        let detail = if is_new(monitor) {
            None
        } else {
            details.next()
        };
        let warnings = match detail.and_then(Result::ok).flatten() {
            Some(detail) => from_detail(state, monitor, &detail),
            None => preview(state, monitor, assigner.assignments.witnesses(&monitor.id)),
        };
        (budgets.load(&monitor.id), texts(warnings))
    });
    Ok(examined.collect())
}

/// Returns the warnings about a weak fleet that a monitor has, or would have if it were saved.
/// A response cannot show a warning's kind, because its type is released.
pub(crate) async fn weak_fleet_warnings(
    state: &AppState,
    monitor: &Monitor,
) -> Result<Vec<FieldError>, StoreError> {
    let assigner = &state.scheduling.assigner;
    let members = assigner.members().await?;
    let agents = assigner.preview(monitor, &members);

    let mut warnings = preview(state, monitor, agents);
    warnings.retain(|warning| warning.kind == Kind::WeakFleet);
    Ok(texts(warnings))
}

pub(super) fn texts(warnings: Vec<Warning>) -> Vec<FieldError> {
    warnings.into_iter().map(|warning| warning.text).collect()
}

/// Returns the warnings for a registered monitor, based on the agents assigned to it.
pub(super) fn from_detail(
    state: &AppState,
    monitor: &Monitor,
    detail: &MonitorDetail,
) -> Vec<Warning> {
    if monitor.spec.is_paused() {
        return Vec::new();
    }
    let witnesses = detail.witnesses.clone();
    let mut watchers = watchers(state, &witnesses);
    for watcher in &mut watchers {
        watcher.add_results(&state.agents.fleet, monitor, detail);
    }
    let mut warnings = collect(state, monitor, witnesses, &watchers);
    warnings.extend(blocked_token_request(state, monitor));
    warnings
}

/// Returns the warnings for a monitor that would be assigned `witnesses`, before any probe.
fn preview(state: &AppState, monitor: &Monitor, witnesses: Vec<Witness>) -> Vec<Warning> {
    let watchers = watchers(state, &witnesses);
    collect(state, monitor, witnesses, &watchers)
}

fn collect(
    state: &AppState,
    monitor: &Monitor,
    witnesses: Vec<Witness>,
    watchers: &[Watcher],
) -> Vec<Warning> {
    let spec = &monitor.spec;
    let members = state.scheduling.assignments.members();
    let independent = Panel::new(witnesses.clone()).usual();
    let mut warnings = Vec::from_iter(selection::warning(spec, &members, !watchers.is_empty()));
    warnings.extend(agents::warnings(spec, watchers, independent));

    warnings.extend(for_spec(spec, witnesses, has_twin(state, monitor)));

    let uncovered = for_monitor(&state.resources.snapshot(), monitor);
    warnings.extend(uncovered.into_iter().map(Warning::from));
    warnings
}

/// Returns what is known about each agent, regardless of the monitor.
fn watchers(state: &AppState, witnesses: &[Witness]) -> Vec<Watcher> {
    Watcher::all(
        &state.agents.fleet,
        &state.monitors.status,
        &state.scheduling.assignments,
        witnesses,
    )
}

/// Returns a warning if the coordinator's own address policy prevents it from obtaining the
/// monitor's access token.
fn blocked_token_request(state: &AppState, monitor: &Monitor) -> Option<Warning> {
    let credentials = &state.monitors.credentials;
    let credential = credentials.view(&monitor.id, telemetry::clock::wall())?;
    let detail = credential.detail?;
    let is_blocked = credential.reason?.known() == Some(&Reason::DnsBlockedAddr)
        || detail.contains(Reason::DnsBlockedAddr.as_str());
    let cause = "the coordinator's address policy blocks its request for an access token; restart \
                 parallax-coordinator with `--allow` and the IP addresses of the server and of its \
                 authorization server";
    is_blocked.then(|| address_blocked("/authorization", cause))
}

/// Returns whether the monitor names a twin that exists.
fn has_twin(state: &AppState, monitor: &Monitor) -> bool {
    let twin = monitor.spec.twin.as_ref();
    twin.is_some_and(|twin| state.monitors.status.summaries().has(twin.as_str()))
}
