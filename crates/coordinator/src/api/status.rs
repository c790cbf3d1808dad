//! The handler that returns a monitor's current status.

mod explanation;
mod ignored;

use api_types::status::{FailingAgent, HostingGroup, Status, SuspectedBy, Witnesses};
use api_types::{FailingShare, Lenient, Time};
use axum::Json;
use axum::extract::State;
use model::monitor::OutageRule;
use model::verdict::Flag;
use model::{Monitor, WidgetReport};
use store::Store as _;
use verdict::transition::Share;

use self::explanation::Explanation;
use self::ignored::is_ignored;
pub(super) use self::ignored::mark_ignored;
use super::monitors::parse_id;
use super::problem::{Id, Problem};
use super::warnings::{from_detail, texts};
use super::{Shared, contract, convert};
use crate::diagnostics::traceroute;
use crate::state::AppState;
use crate::status::detail::MonitorDetail;

pub(super) async fn monitor(State(state): Shared, Id(id): Id) -> Result<Json<Status>, Problem> {
    let monitor = state.store.monitor(&parse_id(&id)?).await?;
    let monitor = monitor.ok_or_else(|| Problem::no_monitor(&id))?;
    let twin = monitor.spec.twin.as_ref();
    let view = state.monitors.status.detail(&monitor.id, twin).await?;
    let view = view.ok_or_else(|| Problem::no_monitor(&id))?;
    Ok(Json(build(&state, &monitor, view).await?))
}

/// Returns the status of a monitor whose detail was read with its twin.
pub(super) async fn build(
    state: &AppState,
    monitor: &Monitor,
    mut view: MonitorDetail,
) -> Result<Status, Problem> {
    let trace = traceroute::current_comparison(&state.store, &monitor.id, &view).await?;
    let warnings = from_detail(state, monitor, &view);
    let wall = telemetry::clock::wall();
    let maintenance = state.monitors.maintenance.schedule.view(&monitor.id, wall);
    let explanation = Explanation::new(state, monitor, &view, &warnings, maintenance.as_ref());
    let (why, why_without_error) = explanation.texts(trace.as_ref());

    let unwatched = explanation.unwatched.cloned();
    let (rollout, suspected_by) = (view.rollout(), suspected_by(&view));
    let (failed_probes, failed_checks) = (view.failed_probes(), view.failed_checks());
    let is_ignored = is_ignored(state, monitor.id.as_str(), &view.verdict);
    let regions = view.take_regions();
    let mut current = view.verdict;
    let group = current.evidence.group.take().map(hosting_group);
    let assigned = view.witnesses.len();
    let drift = view.contract.as_ref().and_then(contract::drift);
    let flags = present_flags(current.flags, monitor, view.quorum, drift.is_some());
    let credentials = &state.monitors.credentials;
    let summaries = state.monitors.status.summaries();
    Ok(Status {
        monitor: monitor.id.to_string(),
        generation: monitor.generation,
        url: monitor.spec.url.to_string(),
        as_of: wall.into(),
        verdict: current.verdict.into(),
        paused: monitor.spec.is_paused(),
        scope: current.scope,
        reason: current.reason,
        why,
        since: Time::from_unix_ms(current.since),
        suspected_since: view.suspicion.map(|(since, _)| Time::from_unix_ms(since)),
        suspected_by,
        flags: lenient(flags),
        contract_drift: drift,
        witnesses: witnesses(current.evidence, assigned, view.independent, view.quorum),
        group,
        load: state.scheduling.budgets.load(&monitor.id),
        credential: credentials.view(&monitor.id, wall),
        wall: credentials.auth_check(&monitor.id),
        trace,
        warnings: convert::field_errors(texts(warnings)),
        maintenance,
        twin: view.twin.map(|(twin, _)| twin),
        regions,
        independent_agents: Some(view.independent_assigned),
        failing_share: view.share.map(failing_share),
        why_without_error,
        unwatched,
        failed_probes,
        failed_checks,
        slow_regions: view.slow_regions,
        is_ignored,
        is_recovering: is_recovering(state, monitor),
        place: view.place,
        rollout,
        network_findings: mark_ignored(state, monitor.id.as_str(), view.network_findings),
        addresses: view.addresses,
        tool_latency: view.tool_latency,
        widgets: widgets(state, monitor),
        error_results: lenient(summaries.error_results(monitor.id.as_str())),
        ignore_warnings: lenient(monitor.spec.ignore_warnings.clone()),
        ignore_tools: monitor.spec.ignore_tools.clone(),
        ignore_instructions: monitor.spec.ignore_instructions,
    })
}

fn is_recovering(state: &AppState, monitor: &Monitor) -> bool {
    let row = state.monitors.status.summaries().get(monitor.id.as_str());
    row.is_some_and(|row| row.summary.signals.is_recovering)
}

fn witnesses(
    evidence: verdict::Evidence,
    assigned: usize,
    independent: u32,
    quorum: u32,
) -> Witnesses {
    Witnesses {
        assigned,
        independent,
        quorum,
        independent_failing: evidence.independent_failing,
        independent_ok: evidence.independent_ok,
        failing: evidence.failing.into_iter().map(failing_agent).collect(),
        ok: evidence.ok,
        abstaining: convert::abstentions(evidence.abstaining),
        explanations: evidence.explanations.into(),
    }
}

fn lenient<T>(values: impl IntoIterator<Item = T>) -> Vec<Lenient<T>> {
    values.into_iter().map(Lenient::Known).collect()
}

fn suspected_by(view: &MonitorDetail) -> Option<SuspectedBy> {
    view.suspicion.map(|(_, failing)| SuspectedBy {
        failing,
        independent: view.independent,
    })
}

fn widgets(state: &AppState, monitor: &Monitor) -> Option<Box<WidgetReport>> {
    let report = state
        .monitors
        .status
        .summaries()
        .widgets(monitor.id.as_str())?;
    Some(Box::new(report.requiring(&monitor.spec.required_clients)))
}

/// Adds the flags that can change without a transition.
fn present_flags(
    mut flags: Vec<Flag>,
    monitor: &Monitor,
    quorum: u32,
    is_drifting: bool,
) -> Vec<Flag> {
    let is_by_quorum = monitor.spec.policy.rule == OutageRule::Quorum;
    if quorum == 2 && is_by_quorum && !flags.contains(&Flag::WeakQuorum) {
        flags.push(Flag::WeakQuorum);
    }
    if is_drifting {
        flags.push(Flag::ContractDrift);
    }
    flags
}

fn failing_share(share: Share) -> FailingShare {
    FailingShare {
        failures: share.failures,
        probes: share.probes,
        step: share.step.into(),
        reason: share.reason.into(),
        http_status: share.http_status,
    }
}

fn failing_agent(vote: verdict::transition::Said) -> FailingAgent {
    FailingAgent {
        agent: vote.agent,
        region: vote.region,
        provider: vote.provider,
        step: vote.step.map(Into::into),
        reason: vote.reason.map(Into::into),
        probe_at: Time::from_unix_ms(vote.began),
        in_a_row: vote.in_a_row,
    }
}

fn hosting_group(group: verdict::Group) -> HostingGroup {
    HostingGroup {
        hosting: group.hosting,
        failing: group.failing,
        targets: group.targets,
        since: Time::from_unix_ms(group.since),
    }
}
