//! Runs a probe with a login check, and adds the check's result to the report.

mod findings;
mod watch;

use std::collections::BTreeMap;
use std::time::Instant;

use auth::{CheckedLogin, LoginCheck, LoginFailure};
use dial::Dialer;
use mcp::ToolCall;
use model::login::{is_challenge, is_failure, is_only_login};
use model::report::StepReport;
use model::{CheckId, Class, Failure, Outcome, Reason, Report, Step};
use tokio_util::sync::CancellationToken;

use crate::access::{self, Access};
use crate::clock::now;
use crate::report;
use crate::{Job, Survey, driver, late_finding, other_era};
use findings::{add_checks, findings};
pub use watch::{LoginWatch, WatchedLogin};

/// A tool that no server has. Calling it shows whether calls need a token, and runs nothing.
const ABSENT_TOOL: &str = "parallax_login_check";

/// Runs a probe in one era, with its login check if it has one.
pub(crate) async fn survey(dialer: &Dialer, job: &Job, cancel: &CancellationToken) -> Survey {
    if let Some(login) = &job.login {
        let deadline = now() + job.plan.total_timeout + job.plan.idle.unwrap_or_default();
        let run = Run {
            dialer,
            login,
            deadline,
            cancel,
        };
        if job.plan.has_credential || job.authorizer.is_some() {
            Box::pin(run.with_credential(job)).await
        } else {
            Box::pin(run.without_credential(job)).await
        }
    } else if let Some(watch) = &job.login_watch {
        watch.survey(dialer, job, cancel).await
    } else {
        driver::survey(dialer, job, cancel).await
    }
}

struct Run<'a> {
    dialer: &'a Dialer,
    login: &'a LoginCheck,
    deadline: Instant,
    cancel: &'a CancellationToken,
}

impl Run<'_> {
    /// The login decides the outcome.
    async fn without_credential(&self, job: &Job) -> Survey {
        let (mut survey, mut checked) = self.visit(job.clone()).await;
        let mut call = None;
        if checked.is_none() && is_admitted(&survey.report) {
            let (visit, login) = Box::pin(self.call_anonymously(job, &survey, None)).await;
            call = Some(visit);
            checked = login;
        }

        conclude(&mut survey, job, call.as_ref(), checked);
        survey
    }

    /// The monitor's own credential decides the outcome, and the login can only degrade it.
    async fn with_credential(&self, job: &Job) -> Survey {
        let mut survey = driver::survey(self.dialer, job, self.cancel).await;

        let log = survey.readings.quota;
        let scarce = log
            .latest
            .filter(|quota| quota.is_scarce() && log.counts_only_failures());
        if survey.report.outcome.reason().is_some() {
            return survey;
        }

        if let Some(quota) = scarce {
            let detail = format!(
                "the login was not checked: the server limits failed requests, and {quota}"
            );
            late_finding::note_limit(&mut survey.report, detail);
            // A skipped check does not count as a recovery.
            for check in self
                .login
                .memory
                .last_findings(job.plan.url.as_url().as_str())
            {
                late_finding::add(
                    &mut survey.report,
                    check.id,
                    true,
                    check.detail.unwrap_or_default(),
                );
            }
        } else {
            let (mut visit, mut checked) =
                Box::pin(self.call_anonymously(job, &survey, None)).await;
            // Some servers protect only certain tools.
            let tool = self.login.repeatable_tool.as_ref();
            let own = job
                .plan
                .calls
                .first()
                .filter(|call| Some(&call.name) == tool);
            if own.is_some() && is_call_admitted(&visit) {
                (visit, checked) = Box::pin(self.call_anonymously(job, &survey, own)).await;
            }

            let findings = findings(Some(&visit), checked.as_ref());
            add_checks(&mut survey.report, &findings, &job.plan.severities);
            let degrading = findings.degrading(&survey.report);
            self.login
                .memory
                .keep_findings(job.plan.url.as_url().as_str(), degrading);
        }
        survey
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

        let (visit, checked) = self.visit(anonymous).await;
        (visit.report, checked)
    }

    /// Probes as a new user, and checks the login if the server asks for one.
    async fn visit(&self, mut job: Job) -> (Survey, Option<CheckedLogin>) {
        job.examines_walls = false;
        let (mut probed, comparison) =
            driver::collect(self.dialer, &job, Access::default(), self.cancel).await;
        let challenges = probed.challenges.take().unwrap_or_default();
        let mut survey = report::assemble(*probed, comparison);
        let report = &mut survey.report;
        if !is_challenge(&report.outcome) {
            return (survey, None);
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
        (survey, checked)
    }
}

/// Lets a login decide the outcome of a probe without a credential. `call` is the session in which
/// the 401 was sought, if the probe itself got none.
fn conclude(survey: &mut Survey, job: &Job, call: Option<&Report>, checked: Option<CheckedLogin>) {
    let report = &mut survey.report;
    let findings = findings(call, checked.as_ref());
    if call.is_none() && checked.is_some() {
        for step in report
            .steps
            .iter_mut()
            .filter(|step| step.http_status == Some(401))
        {
            step.reason = None;
            step.failed_phase = None;
            step.detail = None;
            step.quote = None;
        }
        // The 401 was the expected status.
        report
            .checks
            .retain(|check| check.id != CheckId::HttpStatus);
        report.outcome = Outcome::Ok;
        survey.response = None;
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
    // The 401 counts towards a limit on failed requests too.
    let quota = survey.readings.quota.latest;
    if let Some(quota) = quota.filter(|quota| quota.is_scarce() && is_only_login(report)) {
        late_finding::note_quota(report, quota);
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

fn failure_of(login: &LoginFailure) -> Failure {
    Failure {
        step: Step::Authorize,
        phase: access::phase_of(login.reason),
        reason: login.reason,
    }
}

/// Ends a report with a failed step, so that a hanging login counts for all of its time.
fn fail(report: &mut Report, failure: LoginFailure, total_us: u64) {
    let failed = failure_of(&failure);
    let Failure {
        step,
        phase,
        reason,
    } = failed;
    report.outcome = Outcome::of_failure(failed);
    report.total_us += total_us;
    report.steps.push(StepReport {
        step,
        tool: None,
        phases_us: BTreeMap::from([(phase, total_us)]),
        total_us,
        warm: false,
        exchanges: 1,
        untimed_exchanges: 0,
        // The status of a refusal would be taken for the target's.
        http_status: failure.http_status.filter(|_| is_failure(step, reason)),
        content_type: None,
        rpc_code: None,
        failed_phase: Some(phase),
        reason: Some(reason),
        detail: Some(failure.detail),
        quote: None,
        call: None,
    });
}
