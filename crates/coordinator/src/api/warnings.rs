//! Collects the warnings about a monitor that the current agents cannot watch as it specifies, or
//! that no route covers.

use model::monitor::FieldError;
use model::{Monitor, Reason};
use verdict::{Panel, Witness};

use crate::identity::roster::Location;
use crate::monitors::warnings::agents::{self, Watcher};
use crate::monitors::warnings::{for_spec, selection, unwatched};
use crate::resources::warnings::for_monitor;
use crate::state::AppState;
use crate::status::detail::MonitorDetail;

/// Returns the warnings for a registered monitor, based on the agents assigned to it.
pub(super) async fn warnings(state: &AppState, monitor: &Monitor) -> Vec<FieldError> {
    if let Ok(Some(detail)) = state.monitors.status.detail(&monitor.id, None).await {
        return from_detail(state, monitor, &detail);
    }
    // The caller may have stored a change already, so an unavailable replica must not fail it.
    let witnesses = state.scheduling.assignments.witnesses(&monitor.id);
    preview(state, monitor, witnesses)
}

/// Like [`warnings`], for a caller that has the monitor's detail.
pub(super) fn from_detail(
    state: &AppState,
    monitor: &Monitor,
    detail: &MonitorDetail,
) -> Vec<FieldError> {
    if monitor.spec.is_paused() {
        return Vec::new();
    }
    let witnesses = detail.witnesses.clone();
    let mut watchers = watchers(state, &witnesses);
    for watcher in &mut watchers {
        watcher.rejection = state.agents.fleet.reports.rejection(&watcher.name, monitor);
        watcher.last_probe = detail.last_probes.get(&watcher.name).cloned();
    }
    let mut warnings = collect(state, monitor, witnesses, &watchers);
    warnings.extend(blocked_token_request(state, monitor));
    warnings
}

/// Returns the warnings for a monitor that would be assigned `witnesses`, for a dry run.
pub(super) fn preview(
    state: &AppState,
    monitor: &Monitor,
    witnesses: Vec<Witness>,
) -> Vec<FieldError> {
    let watchers = watchers(state, &witnesses);
    collect(state, monitor, witnesses, &watchers)
}

fn collect(
    state: &AppState,
    monitor: &Monitor,
    witnesses: Vec<Witness>,
    watchers: &[Watcher],
) -> Vec<FieldError> {
    let spec = &state.scheduling.assignments.options.definition(monitor);
    let members = state.scheduling.assignments.members();
    let independent = Panel::new(witnesses.clone()).usual();
    let mut warnings = Vec::from_iter(selection::warning(spec, &members, !watchers.is_empty()));
    warnings.extend(agents::warnings(spec, watchers, independent));
    warnings.extend(for_spec(spec, witnesses, has_twin(state, monitor)));
    warnings.extend(for_monitor(&state.resources.snapshot(), monitor));
    warnings
}

/// Returns what is known about each agent, regardless of the monitor.
fn watchers(state: &AppState, witnesses: &[Witness]) -> Vec<Watcher> {
    let (fleet, members) = (&state.agents.fleet, state.scheduling.assignments.members());
    let watcher = |Witness { agent, .. }: &Witness| Watcher {
        name: agent.clone(),
        is_local: members.locations.get(agent).is_some_and(Location::is_local),
        is_connected: fleet.is_connected(agent),
        fault: state.monitors.status.fault(agent).0,
        settings: fleet.reports.settings(agent),
        rejection: None,
        last_probe: None,
    };
    let mut watchers: Vec<Watcher> = witnesses.iter().map(watcher).collect();
    watchers.sort_by(|a, b| a.name.cmp(&b.name));
    watchers
}

/// Returns a warning if the coordinator's own address policy prevents it from obtaining the
/// monitor's access token.
fn blocked_token_request(state: &AppState, monitor: &Monitor) -> Option<FieldError> {
    let credentials = &state.monitors.credentials;
    let credential = credentials.view(&monitor.id, telemetry::clock::wall())?;
    let detail = credential.detail?;
    let is_blocked = credential.reason?.known() == Some(&Reason::DnsBlockedAddr)
        || detail.contains(Reason::DnsBlockedAddr.as_str());
    let cause = "the coordinator's address policy blocks its request for an access token; restart \
                 parallax-coordinator with `--allow` and the IP addresses of the server and of its \
                 authorization server";
    is_blocked.then(|| unwatched("/authorization", cause))
}

/// Returns whether the monitor names a twin that exists.
fn has_twin(state: &AppState, monitor: &Monitor) -> bool {
    let twin = monitor.spec.twin.as_ref();
    twin.is_some_and(|twin| state.monitors.status.summaries().has(twin.as_str()))
}
