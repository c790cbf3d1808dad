//! Writes the `why` of a status: the verdict's explanation, and what only the coordinator knows.

use api_types::maintenance::Maintenance;
use api_types::status::TraceComparison;
use api_types::{ToolLatency, Unwatched};
use assessment::{Number, ahead_sentence, behind_headline, is_serving};
use model::login::ONLY_LOGIN;
use model::monitor::WarningKind;
use model::verdict::Verdict;
use model::{Monitor, Reason, class_name, with_status};
use verdict::transition::sentence_with_share;
use verdict::{PAUSED_EXPLANATION, VerdictCause, sentence_without_error};

use crate::diagnostics::traceroute;
use crate::monitors::maintenance;
use crate::monitors::warnings::Warning;
use crate::state::AppState;
use crate::status::detail::MonitorDetail;

/// What an explanation draws on.
pub(super) struct Explanation<'a> {
    state: &'a AppState,
    monitor: &'a Monitor,
    view: &'a MonitorDetail,
    maintenance: Option<&'a Maintenance>,
    pub(super) unwatched: Option<&'a Unwatched>,
}

/// What an explanation does with the errors that the agents' latest probes show too.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Errors {
    Stated,
    Omitted,
}

impl<'a> Explanation<'a> {
    pub(super) fn new(
        state: &'a AppState,
        monitor: &'a Monitor,
        view: &'a MonitorDetail,
        warnings: &'a [Warning],
        maintenance: Option<&'a Maintenance>,
    ) -> Self {
        Self {
            state,
            monitor,
            view,
            maintenance,
            unwatched: warnings.iter().find_map(Warning::unwatched),
        }
    }

    /// Returns the explanation, and the one without the agents' present errors if that differs.
    pub(super) fn texts(&self, trace: Option<&TraceComparison>) -> (String, Option<String>) {
        let text = |errors| traceroute::annotate(self.text(errors), trace);
        let why = text(Errors::Stated);
        if self.view.verdict.verdict == Verdict::Up {
            return (why, None);
        }

        let brief = Some(text(Errors::Omitted)).filter(|brief| *brief != why);
        (why, brief)
    }

    fn text(&self, errors: Errors) -> String {
        let Self {
            state,
            monitor,
            view,
            ..
        } = *self;

        let mut why = with_rollout(self.verdict(errors), view);
        if let Some((_, Some(side))) = &view.twin {
            why = format!("{why}; {side}");
        }

        why.extend(view.address_change().map(|change| format!(". {change}")));
        why += &failed_checks(view, errors);
        if !self.has_slowdown_stopped() {
            why += &slow_tools(view);
        }
        why += &login_note(state, monitor, view);
        why += &probe_notes(view);
        why + &result_note(state, monitor)
    }

    fn has_slowdown_stopped(&self) -> bool {
        self.view.is_slow_server() && super::is_recovering(self.state, self.monitor)
    }

    fn verdict(&self, errors: Errors) -> String {
        let (view, current) = (self.view, &self.view.verdict);

        // The engine sees only that results are missing or refused. The warning has the cause.
        // It also keeps `up` for a while after the monitor has lost its agents.
        let is_stale = current.verdict == Verdict::Up && view.witnesses.is_empty();
        if (is_stale || matches!(current.verdict, Verdict::Unknown | Verdict::AuthWalled))
            && let Some(unwatched) = self.unwatched
        {
            return format!("No agent can watch this monitor: {}", unwatched.cause);
        }

        let reason = current.reason.as_deref();
        let mut outcomes = view.last_probes.values().map(|probe| &probe.outcome);
        let is_present = outcomes.any(|outcome| outcome.reason().map(Reason::as_str) == reason);
        let why = match self.maintenance {
            _ if self.monitor.spec.is_paused() => PAUSED_EXPLANATION.to_owned(),
            Some(active) if current.verdict == Verdict::Maintenance => {
                maintenance::explanation(active)
            }
            _ if self.has_slowdown_stopped() => {
                "Recovering: the target was slower than usual, but its latest probes are not"
                    .to_owned()
            }
            _ if let Some(share) = view.share
                && super::is_recovering(self.state, self.monitor) =>
            {
                let (failures, probes) = (share.failures, share.probes);
                format!(
                    "Recovering: the latest probes succeed, after {failures} of the last {probes} had failed"
                )
            }
            _ if errors == Errors::Omitted && is_present => {
                sentence_without_error(current, view.share.as_ref())
            }
            Some(_) | None => sentence_with_share(current, view.share.as_ref()),
        };
        with_status(&why, view.http_status())
    }
}

/// Returns sentences to append if changed tools or failing checks degrade the monitor. The evaluator
/// knows only that a check fails.
fn failed_checks(view: &MonitorDetail, errors: Errors) -> String {
    if view.verdict.reason.as_deref() != Some("checks") {
        return String::new();
    }
    let class = view
        .contract
        .as_ref()
        .and_then(|it| it.worst())
        .map(class_name);
    let change = class.map(|class| format!(". Its tool list has changed ({class})"));
    let check = match errors {
        Errors::Omitted if !view.failed_checks().is_empty() => None,
        Errors::Omitted | Errors::Stated => view.failing_check(),
    };
    let check = check.map(|check| format!(". {}", check.sentence()));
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

/// Returns a sentence to append about a changed issuer, an ended login or a login check, or about how to get one.
fn login_note(state: &AppState, monitor: &Monitor, view: &MonitorDetail) -> String {
    if let Some(change) = state.monitors.credentials.issuer_change(&monitor.id) {
        return format!(". {}", change.summary(monitor.id.as_str()));
    }
    if let Some(cause) = state.monitors.credentials.ended_login(&monitor.id) {
        return format!(
            ". The monitor's login has ended. {cause}. Log in again on the monitor's page, or run `parallax auth login --monitor {}`",
            monitor.id
        );
    }

    let is_challenged = view.verdict.reason.as_deref() == Some(Reason::AuthRequired.as_str());
    if state.scheduling.assignments.checks_only_login(&monitor.id) {
        if is_serving(view.verdict.verdict) {
            return format!(". {ONLY_LOGIN}, because the monitor has no credential");
        }
    } else if is_challenged && !monitor.spec.has_credential() {
        return ". If the server is meant to need a login, set `login_check` to watch that"
            .to_owned();
    }
    String::new()
}

/// Adds the regions that a release has missed to an explanation. They replace that of a stuck rollout.
fn with_rollout(why: String, view: &MonitorDetail) -> String {
    let Some(rollout) = &view.rollout() else {
        return why;
    };
    let sentences = format!(
        "The server {}. {}",
        behind_headline(rollout, Number::Singular),
        ahead_sentence(rollout)
    );
    if VerdictCause::of(view.verdict.reason.as_deref()) == Some(VerdictCause::MixedRollout) {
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
    let mark = if monitor
        .spec
        .ignore_warnings
        .contains(&WarningKind::ErrorResults)
    {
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
