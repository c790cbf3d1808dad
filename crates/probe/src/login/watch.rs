//! Checks the login of a monitor that has no credential and does not set `login_check`.
//!
//! The probe keeps its 401 as the outcome, unless a login that has worked fails.

use std::time::Duration;

use auth::LoginCheck;
use dial::Dialer;
use model::Failure;
use model::login::is_challenge;
use tokio_util::sync::CancellationToken;

use super::{conclude, failure_of};
use crate::access::{self, Access};
use crate::clock::now;
use crate::report::{self, Survey};
use crate::{Job, driver};

/// The settings of the default check.
#[derive(Debug, Clone)]
pub struct LoginWatch {
    /// How the login is checked.
    pub check: LoginCheck,
    /// Whether an earlier probe has found the login working.
    pub has_worked: bool,
}

/// What the default check has shown about a login.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WatchedLogin {
    /// A new user can begin it.
    Works,
    /// No user can. The outcome shows that only if the login has worked.
    Fails(Failure),
}

impl LoginWatch {
    pub(crate) fn new(check: LoginCheck) -> Self {
        Self {
            check: LoginCheck {
                // The issuer may be another company's, and nobody has asked for this check.
                tries_registration: false,
                ..check
            },
            has_worked: false,
        }
    }

    pub(super) async fn survey(
        &self,
        dialer: &Dialer,
        job: &Job,
        cancel: &CancellationToken,
    ) -> Survey {
        let deadline = now() + job.plan.total_timeout + job.plan.idle.unwrap_or_default();
        let (mut probed, comparison) =
            driver::collect(dialer, job, Access::default(), cancel).await;
        let challenges = probed.challenges.take().unwrap_or_default();
        let mut survey = report::assemble(*probed, comparison);

        if is_challenge(&survey.report.outcome)
            && (self.has_worked || self.check.is_advertised(job.plan.url.as_url(), &challenges))
        {
            let left = deadline.saturating_duration_since(now());
            let follow = Box::pin(self.follow(dialer, job, &challenges, left, &mut survey));
            if cancel.run_until_cancelled(follow).await.is_none() {
                // The 401 alone would end an outage of the login.
                let reason = model::Reason::Cancelled;
                survey.report.outcome = model::Outcome::Inconclusive { reason };
            }
        }
        survey
    }

    /// Follows a 401 to the issuer's endpoints.
    async fn follow(
        &self,
        dialer: &Dialer,
        job: &Job,
        challenges: &[String],
        left: Duration,
        survey: &mut Survey,
    ) {
        // A login that cannot fail the probe must not delay its result for long.
        let timeout = if self.has_worked {
            left
        } else {
            left.min(job.plan.step_timeout)
        };
        let home = access::home(job, survey.report.connection.as_ref(), Vec::new());
        let checked = self.check.run(dialer, home, challenges, timeout).await;

        let is_failing = self.check.is_failing(job.plan.url.as_url(), &checked);
        let failure = checked.failure.as_ref().filter(|_| is_failing);
        survey.readings.login = match failure {
            Some(failure) => Some(WatchedLogin::Fails(failure_of(failure))),
            None => checked.works.then_some(WatchedLogin::Works),
        };
        if is_failing && self.has_worked {
            conclude(survey, job, None, Some(checked));
        }
    }
}
