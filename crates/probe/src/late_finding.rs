//! Adds a finding to a report that is already complete.

use mcp::{Plan, Quota};
use model::report::CheckReport;
use model::{CheckId, Client, Outcome, Report, Severity};

/// Records a violation that cannot fail the probe, unless the check already has one that is as severe.
pub(crate) fn add(report: &mut Report, id: CheckId, degrades: bool, detail: String) {
    let severity = if degrades {
        Severity::Degrade
    } else {
        Severity::Note
    };
    // `Fail` sorts before `Note`.
    let outranks =
        |check: &CheckReport| check.id == id && !check.passed && check.severity <= severity;
    if report.checks.iter().any(outranks) {
        return;
    }

    report.checks.retain(|check| check.id != id);
    report.checks.push(CheckReport {
        id,
        passed: false,
        severity,
        source: id.rule().source.to_owned(),
        detail: Some(detail),
    });
    report.checks.sort_by_key(|check| check.id);

    match &mut report.outcome {
        Outcome::Ok if degrades => report.outcome = Outcome::Degraded { checks: vec![id] },
        Outcome::Degraded { checks } if degrades => {
            checks.push(id);
            checks.sort_unstable();
        }
        Outcome::Ok
        | Outcome::Degraded { .. }
        | Outcome::Failed(_)
        | Outcome::Inconclusive { .. } => {}
    }
    report.summary = crate::summary(report);
}

/// Records a violation that makes one family of clients fail.
pub(crate) fn break_client(
    report: &mut Report,
    plan: &Plan,
    client: Client,
    id: CheckId,
    detail: String,
) {
    let degrades = plan.severities.get(&id) != Some(&Severity::Note);
    add(report, id, degrades, detail);

    let mut checks = report.checks.iter_mut();
    if let Some(check) = checks.find(|check| check.id == id && !check.breaks(client)) {
        check.source = format!("{}; {}", check.source, client.source());
    }
    report.summary = crate::summary(report);
}

/// Notes the tools that are not on the first page of the list.
pub(crate) fn note_later_tools(report: &mut Report, detail: String) {
    add(report, CheckId::ListPagination, false, detail);
}

/// Degrades a probe that has noted tools which are not on the first page.
pub fn require_first_page(report: &mut Report) {
    let id = CheckId::ListPagination;
    let mut checks = report.checks.iter();
    let note = checks.find(|check| check.id == id && check.severity == Severity::Note);
    if let Some(detail) = note.and_then(|note| note.detail.clone()) {
        add(report, id, true, detail);
    }
}

/// Adds a note about a rate limit.
pub(crate) fn note_limit(report: &mut Report, detail: String) {
    add(report, CheckId::HttpStatus, false, detail);
}

/// Notes that probes are using up the target's rate limit.
pub(crate) fn note_quota(report: &mut Report, quota: Quota) {
    let detail = format!(
        "probes count towards the server's rate limit, and {quota}; exempt the monitor or probe less often"
    );
    note_limit(report, detail);
}
