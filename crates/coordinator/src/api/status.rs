//! The handler that returns a monitor's current status.

mod ignored;

use api_types::internal::{FailingShare, StatusDetail, ToolLatency};
use api_types::maintenance::Maintenance;
use api_types::status::{FailingAgent, HostingGroup, Status, SuspectedBy, Twin, Witnesses};
use api_types::{Lenient, Time};
use assessment::internal::{ahead_sentence, behind_headline};
use axum::Json;
use axum::extract::State;
use model::Monitor;
use model::internal::WidgetReport;
use model::internal::login::ONLY_LOGIN;
use model::monitor::{OutageRule, WarningKind};
use model::verdict::{Flag, Verdict};
use store::Store as _;
use verdict::internal::{Cause, PAUSED_EXPLANATION};
use verdict::transition::{Share, sentence_with_share};

use self::ignored::is_ignored;
pub(super) use self::ignored::mark_ignored;
use super::monitors::parse_id;
use super::problem::{Id, Problem};
use super::warnings::{from_detail, texts};
use super::{Shared, contract, convert};
use crate::diagnostics::traceroute;
use crate::monitors::maintenance;
use crate::monitors::warnings::Warning;
use crate::state::AppState;
use crate::status::detail::MonitorDetail;

/// Returns sentences to append if changed tools or failing checks degrade the monitor. The evaluator
/// knows only that a check fails.
fn failed_checks(view: &MonitorDetail) -> String {
    if view.verdict.reason.as_deref() != Some("checks") {
        return String::new();
    }
    let class = view
        .contract
        .as_ref()
        .and_then(|it| it.worst())
        .map(model::internal::class_name);
    let change = class.map(|class| format!(". Its tool list has changed ({class})"));
    let check = view
        .failing_check()
        .map(|check| format!(". {}", check.sentence()));
    change.into_iter().chain(check).collect()
}

/// Returns sentences to append if the monitor is up although an address of its server is dead, or
/// some clients cannot use it.
fn probe_notes(view: &MonitorDetail) -> String {
    /// Further notes usually describe the same fault as another agent sees it.
    const MAX_NOTES: usize = 2;

    if view.verdict.verdict != Verdict::Up {
        return String::new();
    }
    let notes = view.probe_notes().into_iter().take(MAX_NOTES);
    notes.fold(String::new(), |text, (note, agent)| {
        format!("{text}. Note from {agent}: {note}")
    })
}

/// Returns a sentence to append about an ended login, about a login check, or about how to get one.
fn login_note(state: &AppState, monitor: &Monitor, view: &MonitorDetail) -> String {
    if let Some(cause) = state.monitors.credentials.ended_login(&monitor.id) {
        return format!(
            ". The monitor's login has ended. {cause}. Log in again on the monitor's page, or run `parallax auth login --monitor {}`",
            monitor.id
        );
    }

    let is_challenged =
        view.verdict.reason.as_deref() == Some(model::Reason::AuthRequired.as_str());
    if state.scheduling.assignments.checks_only_login(&monitor.id) {
        let is_serving = assessment::internal::is_serving(view.verdict.verdict);
        if is_serving {
            return format!(". {ONLY_LOGIN}, because the monitor has no credential");
        }
    } else if is_challenged && !monitor.spec.has_credential() {
        return ". If the server is meant to need a login, set `login_check` to watch that"
            .to_owned();
    }
    String::new()
}

pub(super) async fn monitor(
    State(state): Shared,
    Id(id): Id,
) -> Result<Json<StatusDetail>, Problem> {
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
    view: MonitorDetail,
) -> Result<StatusDetail, Problem> {
    let trace = traceroute::current_comparison(&state.store, &monitor.id, &view).await?;
    let warnings = from_detail(state, monitor, &view);
    let mut explanation = explain_verdict(state, monitor, &view, &warnings);
    let rollout = view.rollout();
    explanation.why += &notes(state, monitor, &view);

    let (failed_probes, failed_checks) = (view.failed_probes(), view.failed_checks());
    let is_ignored = is_ignored(state, monitor.id.as_str(), &view.verdict);
    let current = view.verdict;
    let mut evidence = current.evidence;
    let group = evidence.group.take().map(hosting_group);
    let assigned = view.witnesses.len();
    let drift = view.contract.as_ref().and_then(contract::drift);
    let flags = present_flags(current.flags, monitor, view.quorum, drift.is_some());
    let wall = telemetry::clock::wall();
    let credentials = &state.monitors.credentials;
    let status = Status {
        monitor: monitor.id.to_string(),
        generation: monitor.generation,
        url: monitor.spec.url.to_string(),
        as_of: wall.into(),
        verdict: current.verdict.into(),
        paused: monitor.spec.is_paused(),
        scope: current.scope,
        reason: current.reason,
        why: traceroute::annotate(explanation.why, trace.as_ref()),
        since: Time::from_unix_ms(current.since),
        suspected_since: view.suspicion.map(|(since, _)| Time::from_unix_ms(since)),
        suspected_by: view.suspicion.map(|(_, failing)| SuspectedBy {
            failing,
            independent: view.independent,
        }),
        flags: lenient(flags),
        contract_drift: drift,
        witnesses: witnesses(evidence, assigned, view.independent, view.quorum),
        group,
        load: state.scheduling.budgets.load(&monitor.id),
        credential: credentials.view(&monitor.id, wall),
        wall: credentials.auth_check(&monitor.id),
        trace,
        warnings: convert::field_errors(texts(warnings)),
        maintenance: explanation.maintenance,
        twin: explanation.twin,
        regions: view.regions,
    };
    let summaries = state.monitors.status.summaries();
    let options = state.scheduling.assignments.options.get(&status.monitor);
    Ok(StatusDetail {
        status,
        phases: view.phases,
        p90_ms: view.p90_ms,
        failing_share: view.share.map(failing_share),
        failed_probes,
        failed_checks,
        slow_regions: view.slow_regions,
        is_ignored,
        place: view.place,
        rollout,
        network_findings: mark_ignored(state, monitor.id.as_str(), view.network_findings),
        addresses: view.addresses,
        tool_latency: view.tool_latency,
        widgets: widgets(state, monitor.id.as_str()),
        error_results: lenient(summaries.error_results(monitor.id.as_str())),
        ignore_warnings: lenient(options.ignore_warnings),
        ignore_tools: options.ignore_tools,
    })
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
        explanations: evidence.explanations,
    }
}

fn lenient<T>(values: impl IntoIterator<Item = T>) -> Vec<Lenient<T>> {
    values.into_iter().map(Lenient::Known).collect()
}

fn widgets(state: &AppState, monitor: &str) -> Option<Box<WidgetReport>> {
    let report = state.monitors.status.summaries().widgets(monitor)?;
    let options = state.scheduling.assignments.options.get(monitor);
    Some(Box::new(report.requiring(&options.required_clients)))
}

/// Returns the sentences that follow a verdict's explanation.
fn notes(state: &AppState, monitor: &Monitor, view: &MonitorDetail) -> String {
    failed_checks(view)
        + &slow_tools(view)
        + &login_note(state, monitor, view)
        + &probe_notes(view)
        + &result_note(state, monitor)
}

/// Adds the regions that a release has missed to an explanation. They replace that of a stuck rollout.
fn with_rollout(why: String, view: &MonitorDetail) -> String {
    let Some(rollout) = &view.rollout() else {
        return why;
    };
    let sentences = format!(
        "The server {}. {}",
        behind_headline(rollout),
        ahead_sentence(rollout)
    );
    if Cause::of(view.verdict.reason.as_deref()) == Some(Cause::MixedRollout) {
        sentences
    } else {
        format!("{why}. {sentences}")
    }
}

/// Returns sentences to append if a degraded monitor has slow tools.
fn slow_tools(view: &MonitorDetail) -> String {
    match ToolLatency::describe_slow(&view.tool_latency) {
        Some(sentences) if view.verdict.verdict == Verdict::Degraded => format!(". {sentences}"),
        Some(_) | None => String::new(),
    }
}

/// Describes the results that are errors, which would otherwise be hidden behind `up`.
fn result_note(state: &AppState, monitor: &Monitor) -> String {
    let name = monitor.id.as_str();
    let options = state.scheduling.assignments.options.get(name);
    let mark = if options.ignore_warnings.contains(&WarningKind::ErrorResults) {
        " (ignored)"
    } else {
        ""
    };

    let errors = state.monitors.status.summaries().error_results(name);
    Vec::from_iter(
        errors
            .iter()
            .map(|error| format!(". The tool {}{mark}", error.sentence())),
    )
    .concat()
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

/// The explanation of a verdict, with the maintenance period and twin that it may mention.
struct Explanation {
    why: String,
    maintenance: Option<Maintenance>,
    twin: Option<Twin>,
}

fn explain_verdict(
    state: &AppState,
    monitor: &Monitor,
    detail: &MonitorDetail,
    warnings: &[Warning],
) -> Explanation {
    let current = &detail.verdict;
    let schedule = &state.monitors.maintenance.schedule;
    let active = schedule.view(&monitor.id, telemetry::clock::wall());
    let mut why = match &active {
        _ if monitor.spec.is_paused() => PAUSED_EXPLANATION.to_owned(),
        Some(active) if current.verdict == Verdict::Maintenance => maintenance::explanation(active),
        Some(_) | None => sentence_with_share(current, detail.share.as_ref()),
    };
    why = model::internal::with_status(&why, detail.http_status());
    // The engine sees only that results are missing or refused. The warning has the cause.
    // It also keeps `up` for a while after the monitor has lost its agents.
    let is_stale = current.verdict == Verdict::Up && detail.witnesses.is_empty();
    if (is_stale || matches!(current.verdict, Verdict::Unknown | Verdict::AuthWalled))
        && let Some(cause) = warnings
            .iter()
            .find_map(|warning| warning.unwatched_cause.as_ref())
    {
        why = format!("No agent can watch this monitor: {cause}");
    }
    why = with_rollout(why, detail);
    let (twin, side) = detail.twin.clone().unzip();
    if let Some(side) = side.flatten() {
        why = format!("{why}; {side}");
    }
    Explanation {
        why,
        maintenance: active,
        twin,
    }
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
