//! Runs a probe with a login check, and adds the check's result to the report.

use std::collections::BTreeMap;
use std::time::Instant;

use auth::internal::{CheckedLogin, LoginCheck, LoginFailure};
use dial::Dialer;
use mcp::internal::PlanOptions;
use mcp::{Findings, ToolCall};
use model::internal::login::{ONLY_VERSION_2, is_challenge, is_failure};
use model::report::StepReport;
use model::{CheckId, Class, Client, Era, Failure, Outcome, Phase, Reason, Report, Severity, Step};
use tokio_util::sync::CancellationToken;

use crate::access::{self, Access};
use crate::clock::now;
use crate::job::Extras;
use crate::report::{self, Surveyed};
use crate::{Job, Survey, driver, other_era, summary};

const UNPROTECTED: &str = "the server is no longer protected: it answers without a credential. If that is intended, turn off login_check";
/// A tool that no server has. Calling it shows whether calls need a token, and runs nothing.
const ABSENT_TOOL: &str = "parallax_login_check";

/// Runs a probe in one era, with its login check if it has one.
pub(crate) async fn survey(
    dialer: &Dialer,
    job: Job,
    extras: &Extras,
    cancel: &CancellationToken,
) -> Surveyed {
    let options = &extras.options;

    if let Some(login) = &extras.login {
        let deadline = now() + job.plan.total_timeout + job.plan.idle.unwrap_or_default();
        let run = Run {
            dialer,
            login,
            options,
            deadline,
            cancel,
        };
        if job.plan.has_credential || job.authorizer.is_some() {
            Box::pin(run.with_credential(job)).await
        } else {
            Box::pin(run.without_credential(job)).await
        }
    } else {
        driver::survey_with_response(dialer, job, options, cancel).await
    }
}

struct Run<'a> {
    dialer: &'a Dialer,
    login: &'a LoginCheck,
    options: &'a PlanOptions,
    deadline: Instant,
    cancel: &'a CancellationToken,
}

impl Run<'_> {
    /// The login decides the outcome.
    async fn without_credential(&self, job: Job) -> Surveyed {
        let (mut surveyed, mut checked) = self.visit(job.clone(), self.options).await;
        let mut call = None;
        if checked.is_none() && is_admitted(&surveyed.survey.report) {
            let (visit, login) =
                Box::pin(self.call_anonymously(&job, &surveyed.survey, None)).await;
            call = Some(visit);
            checked = login;
        }

        let report = &mut surveyed.survey.report;
        let findings = findings(call.as_ref(), checked.as_ref());
        if call.is_none() && checked.is_some() {
            for step in report
                .steps
                .iter_mut()
                .filter(|step| step.http_status == Some(401))
            {
                step.reason = None;
                step.failed_phase = None;
                step.detail = None;
            }
            // The 401 was the expected status.
            report
                .checks
                .retain(|check| check.id != CheckId::HttpStatus);
            report.outcome = Outcome::Ok;
            surveyed.response = None;
        }

        if let Some(CheckedLogin { auth, failure, .. }) = checked {
            if let Some(failure) = failure
                && report.outcome.reason().is_none()
            {
                fail(report, failure, auth.total_us);
            }
            report.auth = Some(auth);
        }

        add_checks(report, &findings, &job.plan.severities);
        surveyed
    }

    /// The monitor's own credential decides the outcome, and the login can only degrade it.
    async fn with_credential(&self, job: Job) -> Surveyed {
        let mut surveyed =
            driver::survey_with_response(self.dialer, job.clone(), self.options, self.cancel).await;

        let survey = &mut surveyed.survey;
        if survey.report.outcome.reason().is_none() {
            let (mut visit, mut checked) =
                Box::pin(self.call_anonymously(&job, survey, None)).await;
            // Some servers protect only certain tools.
            let tool = self.login.repeatable_tool.as_ref();
            let own = job
                .plan
                .calls
                .first()
                .filter(|call| Some(&call.name) == tool);
            if own.is_some() && is_call_admitted(&visit) {
                (visit, checked) = Box::pin(self.call_anonymously(&job, survey, own)).await;
            }

            let findings = findings(Some(&visit), checked.as_ref());
            add_checks(&mut survey.report, &findings, &job.plan.severities);
        }
        surveyed
    }

    /// Connects without a credential and makes one call, by default of [`ABSENT_TOOL`].
    async fn call_anonymously(
        &self,
        job: &Job,
        first: &Survey,
        call: Option<&ToolCall>,
    ) -> (Report, Option<CheckedLogin>) {
        let left = self.deadline.saturating_duration_since(now());
        let mut anonymous = other_era::reduced(job, job.plan.era, left);
        for name in job
            .headers
            .keys()
            .filter(|name| model::header::is_credential(name.as_str()))
        {
            anonymous.headers.remove(name);
        }
        anonymous.authorizer = None;
        anonymous.plan.has_credential = false;

        anonymous.plan.known = first.era;
        anonymous.network.alt_svc = false;
        // A new user may be shown fewer tools.
        anonymous.plan.expect.tools.clear();
        anonymous.plan.lists.clear();
        let absent = || ToolCall::new(ABSENT_TOOL, serde_json::Map::new());
        anonymous.plan.calls = vec![call.cloned().unwrap_or_else(absent)];

        let (visit, checked) = self.visit(anonymous, PlanOptions::NONE).await;
        (visit.survey.report, checked)
    }

    /// Probes as a new user, and checks the login if the server asks for one.
    async fn visit(&self, mut job: Job, options: &PlanOptions) -> (Surveyed, Option<CheckedLogin>) {
        job.examines_walls = false;
        let (mut probed, comparison) =
            driver::collect(self.dialer, &job, options, Access::default(), self.cancel).await;
        let challenges = probed.challenges.take().unwrap_or_default();
        let mut surveyed = report::assemble(*probed, comparison);
        let report = &mut surveyed.survey.report;
        if !is_challenge(&report.outcome) {
            return (surveyed, None);
        }

        let home = access::home(&job, report.connection.as_ref(), Vec::new());
        let left = self.deadline.saturating_duration_since(now());
        let check = Box::pin(self.login.run(self.dialer, home, &challenges, left));
        let checked = self.cancel.run_until_cancelled(check).await;
        if checked.is_none() {
            report.outcome = Outcome::Inconclusive {
                reason: Reason::Cancelled,
            };
        }
        (surveyed, checked)
    }
}

/// Returns whether the server answered every request of a probe.
const fn is_admitted(report: &Report) -> bool {
    matches!(report.outcome.reason(), None | Some(Reason::CheckViolated))
}

/// Returns whether a call got past authentication. A complaint about the call shows that too.
fn is_call_admitted(report: &Report) -> bool {
    let call = report.failed_step().filter(|it| it.step == Step::ToolsCall);
    let is_complaint = |it: Reason| {
        it == Reason::Client4xx
            || matches!(it.class(), Class::Tool | Class::Protocol | Class::Contract)
    };
    is_admitted(report) || call.and_then(|it| it.reason).is_some_and(is_complaint)
}

/// The checks of a login, and the one that degrades the probe whatever its default severity.
struct LoginFindings {
    checks: Findings,
    degrading: Option<CheckId>,
    /// Whether TypeScript 2.x cannot log in, although 1.x can.
    is_only_version_2: bool,
}

/// Evaluates a login, or else the `visit` in which a new user's call was not asked for one.
fn findings(visit: Option<&Report>, checked: Option<&CheckedLogin>) -> LoginFindings {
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

/// Ends a report with a failed step, so that a hanging login counts for all of its time.
fn fail(report: &mut Report, failure: LoginFailure, total_us: u64) {
    let (step, phase, reason) = (
        Step::Authorize,
        access::phase_of(failure.reason),
        failure.reason,
    );
    report.outcome = Outcome::of_failure(Failure {
        step,
        phase,
        reason,
    });
    report.total_us += total_us;
    report.steps.push(StepReport {
        step,
        tool: None,
        phases_us: BTreeMap::from([(phase, total_us)]),
        total_us,
        warm: false,
        exchanges: 1,
        // The status of a refusal would be taken for the target's.
        http_status: failure.http_status.filter(|_| is_failure(step, reason)),
        content_type: None,
        rpc_code: None,
        failed_phase: Some(phase),
        reason: Some(reason),
        detail: Some(failure.detail),
    });
}

/// Adds the checks to a report, and updates its outcome and summary.
fn add_checks(report: &mut Report, found: &LoginFindings, given: &BTreeMap<CheckId, Severity>) {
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
}
