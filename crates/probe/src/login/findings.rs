//! Turns the result of a login check into the checks of a report.

use std::collections::BTreeMap;

use auth::CheckedLogin;
use mcp::Findings;
use model::login::{ONLY_VERSION_2, is_failure};
use model::report::CheckReport;
use model::{CheckId, Client, Era, Failure, Outcome, Phase, Reason, Report, Severity, Step};

use super::is_call_admitted;
use crate::{access, late_finding, summary};

const UNPROTECTED: &str = "the server is no longer protected: it answers without a credential. If that is intended, turn off login_check";

/// The checks of a login, and the one that degrades the probe whatever its default severity.
pub(super) struct LoginFindings {
    checks: Findings,
    degrading: Option<CheckId>,
    /// Whether TypeScript 2.x cannot log in, although 1.x can.
    is_only_version_2: bool,
    /// A rate limit of the authorization server that is used up, or nearly so.
    limit: Option<String>,
}

impl LoginFindings {
    /// Returns those of these checks that degrade the report to which they were added.
    pub(super) fn degrading(&self, report: &Report) -> Vec<CheckReport> {
        let own = self.checks.examined(&BTreeMap::new());
        let checks = report
            .checks
            .iter()
            .filter(|check| !check.passed && check.severity == Severity::Degrade);
        checks
            .filter(|check| own.iter().any(|(own, _)| own.id == check.id))
            .cloned()
            .collect()
    }
}

/// Evaluates a login, or else the `visit` in which a new user's call was not asked for one.
pub(super) fn findings(visit: Option<&Report>, checked: Option<&CheckedLogin>) -> LoginFindings {
    // Gates ignore `auth.challenge`, so that a refusal of the agent rolls no release back.
    let describe = |check: CheckId, reason: Reason, detail: &str| {
        if is_failure(Step::Authorize, reason) {
            (check, format!("new users cannot log in: {detail}"))
        } else {
            (
                CheckId::AuthChallenge,
                format!("the login could not be checked: {detail}"),
            )
        }
    };
    let violation = match (checked, visit) {
        (Some(checked), _) => checked
            .failure
            .as_ref()
            .map(|it| describe(it.check, it.reason, &it.detail)),
        (None, None) => None,
        (None, Some(visit)) if is_call_admitted(visit) => {
            Some((CheckId::AuthUniform, UNPROTECTED.to_owned()))
        }
        (None, Some(visit)) => visit
            .outcome
            .reason()
            .filter(|it| *it != Reason::Cancelled)
            .map(|reason| {
                let error = summary::plain_summary(visit);
                describe(
                    CheckId::AuthChallenge,
                    reason,
                    &format!("a request without a credential got no 401: {error}"),
                )
            }),
    };
    let mut checks = Findings::default();
    if let Some((id, detail)) = &violation {
        checks.violate(*id, Step::Authorize, detail);
    }
    let mut is_only_version_2 = false;
    if let Some(checked) = checked {
        access::check_metadata(&checked.discovered, &mut checks);
        is_only_version_2 = name_clients(checked, &mut checks);
    }
    LoginFindings {
        checks,
        degrading: violation.map(|it| it.0),
        is_only_version_2,
        limit: checked.and_then(|checked| checked.limit.clone()),
    }
}

/// Records the clients that cannot log in. Returns `true` if TypeScript fails only in version 2.x.
fn name_clients(checked: &CheckedLogin, checks: &mut Findings) -> bool {
    let (step, prediction) = (Step::Authorize, &checked.prediction);
    // The obstacle of one client must not hide what stops them all.
    if let Some(failure) = &checked.failure
        && is_failure(step, failure.reason)
    {
        return false;
    }
    if let Some(warning) = &checked.warning {
        checks.break_clients(Client::ALL, CheckId::AuthAs, step, warning);
        return false;
    }
    for client in Client::ALL {
        if let Some(it) = prediction.failure(*client, None) {
            checks.break_clients(&[*client], it.check, step, &it.cause);
        }
    }
    let typescript = |era| prediction.failure(Client::TypeScript, Some(era));
    let (None, Some(it)) = (typescript(Era::Legacy), typescript(Era::Modern)) else {
        return false;
    };
    checks.break_clients(
        &[Client::TypeScript],
        it.check,
        step,
        format!("in 2.x, {}", it.cause),
    );
    true
}

/// Adds the checks to a report, and updates its outcome and summary.
pub(super) fn add_checks(
    report: &mut Report,
    found: &LoginFindings,
    given: &BTreeMap<CheckId, Severity>,
) {
    let mut severities = BTreeMap::from_iter(found.degrading.map(|id| (id, Severity::Degrade)));
    severities.extend(given);
    for (mut check, _) in found.checks.examined(&severities) {
        if found.is_only_version_2 && check.breaks(Client::TypeScript) {
            check.source = format!("{}; {ONLY_VERSION_2}", check.source);
        }
        match report.checks.iter_mut().find(|it| it.id == check.id) {
            Some(known) if !check.passed => *known = check,
            Some(_) => {}
            None => report.checks.push(check),
        }
    }
    report.checks.sort_by_key(|it| it.id);
    let violated = |severity: Severity| -> Vec<CheckId> {
        let checks = report
            .checks
            .iter()
            .filter(|it| !it.passed && it.severity == severity);
        checks.map(|it| it.id).collect()
    };
    let (fatal, checks) = (violated(Severity::Fail), violated(Severity::Degrade));
    if report.outcome.reason().is_none() && !fatal.is_empty() {
        report.outcome = Outcome::Failed(Failure {
            step: Step::Authorize,
            phase: Phase::Receive,
            reason: Reason::CheckViolated,
        });
    } else if report.outcome.reason().is_none() && !checks.is_empty() {
        report.outcome = Outcome::Degraded { checks };
    }
    report.summary = summary(report);

    if let Some(limit) = found
        .limit
        .clone()
        .filter(|_| report.outcome.reason().is_none())
    {
        late_finding::note_limit(report, limit);
    }
}
