//! Limits the faults of the modern era to the clients that use it.

use mcp::exempt_legacy_clients as exempt_in_check;
use model::report::{CheckReport, StepReport};
use model::{Class, Client, Era, Reason, Report, Step};

/// Returns whether a check of the legacy era sends the equivalent of this request.
const fn is_repeated(step: &StepReport) -> bool {
    // A read has the step of its list, and names what it reads.
    step.tool.is_none()
        && matches!(
            step.step,
            Step::Discover
                | Step::ToolsList
                | Step::ResourcesList
                | Step::ResourceTemplatesList
                | Step::PromptsList
        )
}

/// Returns whether a probe failed in a way that clients of the legacy era may not meet.
#[must_use]
pub fn may_be_modern_fault(report: &Report) -> bool {
    let is_response =
        |it: Reason| matches!(it.class(), Class::Http | Class::Protocol) && !it.is_timeout();
    report.era == Some(Era::Modern)
        && report.outcome.reason().is_some_and(is_response)
        && report.failed_step().is_some_and(is_repeated)
}

/// Removes the default TypeScript clients from the faults that a working legacy era disproves.
pub(super) fn exempt_legacy_clients(report: &mut Report) {
    let failed = report.failed_step().filter(|it| is_repeated(it)).cloned();
    let mut detail = failed.as_ref().and_then(|it| it.detail.clone());
    let is_all_repeated = report.steps.iter().all(is_repeated);
    let breaks = |it: &&mut CheckReport| it.breaks(Client::TypeScript);
    for check in report.checks.iter_mut().filter(breaks) {
        let is_failure = check.detail == detail;
        let is_disproved = match check.id.as_str().split_once('.') {
            Some(("auth" | "call", _)) => false,
            Some(("disc" | "list", _)) => true,
            // Any response can violate the other checks, including that to a call.
            Some(_) | None => is_failure || is_all_repeated,
        };
        if is_disproved {
            exempt_in_check(check);
        }
        if is_failure {
            detail.clone_from(&check.detail);
        }
    }
    if let Some(step) = report
        .steps
        .iter_mut()
        .find(|it| Some(&**it) == failed.as_ref())
    {
        // This comes first, because messages shorten the detail.
        let detail = detail.unwrap_or_default();
        step.detail = Some(format!("the legacy era works; in the modern era, {detail}"));
    }
}
