//! Checks the protocol era that a probe did not use.
//!
//! The Python client prefers the modern era, like the probe. Every TypeScript client uses the legacy
//! era by default. The check calls no tools, because a call must not run twice, and its time is not
//! part of the probe's.

mod advertised;
mod follow_up;
mod legacy_faults;
mod modern_era;
mod modern_faults;
mod repeats;
mod tool_lists;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use dial::{Dialer, RebindingGuard};
use mcp::{Depth, Plan};
use model::expect::Expect;
use model::login::is_only_login;
use model::{
    CheckId, Client, Era, EraPolicy, Failure, LEGACY_ABSENT, LEGACY_UNKNOWN, LEGACY_WORKS, Outcome,
    Phase, Profile, Reason, Report, Severity, Step,
};
use tokio_util::sync::CancellationToken;

use crate::clock::now;
use crate::report::Survey;
use crate::{Job, driver, late_finding, login, report};
pub use follow_up::follow_up_era;
pub use modern_faults::may_be_modern_fault;
pub use tool_lists::ListDifference;

/// The requests that a brief legacy check must have time for.
const BRIEF_REQUESTS: u32 = 3;

/// The state of a server's other era.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OtherEra {
    /// The server serves it.
    Works,
    /// The server declines it on purpose.
    Absent,
    /// The handshake got this client error, which does not show whether that is on purpose.
    Rejected(String),
    /// The check showed nothing about the era, for example because the network failed.
    Unknown,
    /// A request exceeded its timeout. Clients may wait for longer.
    TimedOut(EraFailure),
    /// Every request was answered, but one exceeded the monitor's timeout.
    Late(String),
    /// A request got a server error.
    ServerError(EraFailure),
    /// TypeScript clients fail for this cause, which is not a server error.
    Broken(String),
    /// The legacy era works, and the modern era lacks the tools that this cause names.
    HasMoreTools(String),
    /// The eras listed different tools once. The requests may have reached different releases.
    Differs(Box<ListDifference>),
}

/// A request that got a server error or no answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EraFailure {
    /// The step of the request.
    pub step: Step,
    /// What happened, for users.
    pub cause: String,
}

impl OtherEra {
    /// Returns the request that got a server error or no answer, if there was one.
    #[must_use]
    pub const fn failure(&self) -> Option<&EraFailure> {
        if let Self::TimedOut(failure) | Self::ServerError(failure) = self {
            Some(failure)
        } else {
            None
        }
    }

    /// Returns whether this state degrades a probe.
    #[must_use]
    pub const fn is_fault(&self) -> bool {
        self.failure().is_some()
            || matches!(
                self,
                Self::Late(_) | Self::Broken(_) | Self::HasMoreTools(_)
            )
    }

    /// Replaces an unknown state if the `initialize` of the probe's era detection timed out.
    fn or_timeout_in(self, report: &Report) -> Self {
        let timed_out = report.steps.first().filter(|step| {
            step.step == Step::Initialize && step.reason.is_some_and(Reason::is_timeout)
        });
        match timed_out.and_then(|step| step.detail.as_ref()) {
            Some(detail) if self == Self::Unknown => Self::TimedOut(EraFailure {
                step: Step::Initialize,
                cause: format!("initialize: {detail}"),
            }),
            Some(_) | None => self,
        }
    }

    /// Degrades the report of a legacy probe that ran `plan`, if this is a fault of the modern era.
    pub fn add_to_legacy(&self, report: &mut Report, plan: &Plan) {
        let cause = if let Self::Late(cause) = self {
            cause
        } else if let Some(failure) = self.failure() {
            &failure.cause
        } else {
            return;
        };
        let id = CheckId::EraAnswered;
        let degrades = plan.severities.get(&id) != Some(&Severity::Note);
        let detail = format!(
            "the modern era has stopped working: {cause}; if that is intended, set the era to legacy"
        );
        late_finding::add(report, id, degrades, detail);
    }

    /// Adds the state of the legacy era to the report of a modern probe that ran `plan`.
    pub fn add_to(&self, report: &mut Report, plan: &Plan) {
        if report.era == Some(Era::Modern) && matches!(self, Self::Works | Self::HasMoreTools(_)) {
            modern_faults::exempt_legacy_clients(report);
            report.summary = crate::summary(report);
        }
        let id = CheckId::EraAnswered;
        let check = report.checks.iter_mut().find(|check| check.id == id);
        let Some(check) = check.filter(|_| report.era == Some(Era::Modern)) else {
            return;
        };
        let in_legacy =
            |verb, cause| format!("TypeScript SDK clients {verb} in the legacy era: {cause}");
        let (mark, detail) = match self {
            Self::Works => (LEGACY_WORKS, None),
            Self::Absent | Self::Rejected(_) => (LEGACY_ABSENT, None),
            Self::Unknown | Self::Differs(_) => (LEGACY_UNKNOWN, None),
            Self::TimedOut(EraFailure { cause, .. }) | Self::Late(cause) => {
                (LEGACY_UNKNOWN, Some(in_legacy("wait", cause)))
            }
            Self::ServerError(EraFailure { cause, .. }) | Self::Broken(cause) => {
                (Client::TypeScript.source(), Some(in_legacy("fail", cause)))
            }
            Self::HasMoreTools(cause) => {
                check.source = format!("{}; {}", check.source, Client::Python.source());
                let detail = format!("Python SDK clients fail in the modern era: {cause}");
                (LEGACY_WORKS, Some(detail))
            }
        };
        check.source = format!("{}; {mark}", check.source);
        let Some(detail) = detail else { return };
        (check.passed, check.detail) = (false, Some(detail));
        check.severity = *plan.severities.get(&id).unwrap_or(&Severity::Degrade);
        let severity = check.severity;
        if has_succeeded(report) && severity == Severity::Fail {
            report.outcome = Outcome::of_failure(Failure {
                step: Step::Initialize,
                phase: Phase::Receive,
                reason: Reason::CheckViolated,
            });
        } else if has_succeeded(report) && severity == Severity::Degrade {
            let violated = report.checks.iter().filter(|it| !it.passed);
            let checks = violated
                .filter(|it| it.severity == severity)
                .map(|it| it.id);
            report.outcome = Outcome::Degraded {
                checks: checks.collect(),
            };
        }
        report.summary = crate::summary(report);
    }
}

/// Runs a probe, and then checks the era that it did not use.
pub(crate) async fn survey(dialer: &Dialer, mut job: Job, cancel: &CancellationToken) -> Survey {
    let began = now();
    let wants_listing = std::mem::replace(&mut job.plan.keep_listing, true);
    let mut survey = login::survey(dialer, &job, cancel).await;

    if has_succeeded(&survey.report) || may_be_modern_fault(&survey.report) {
        let took = now().saturating_duration_since(began);
        let check = check_other_era(dialer, &job, &survey, took, Depth::Thorough, cancel);
        if let Some((mut state, _)) = Box::pin(check).await {
            if let OtherEra::Differs(difference) = &state {
                let deadline = began + job.plan.total_timeout + job.plan.idle.unwrap_or_default();
                let quota = survey.readings.quota;
                let first = &survey.report;
                let repeats =
                    repeats::decide(dialer, &job, first, quota, difference, deadline, cancel);
                state = Box::pin(repeats).await;
            }
            if job.requires_advertised_eras {
                let required = advertised::require(dialer, &mut job, &survey.report, state, cancel);
                state = Box::pin(required).await;
            }
            state.add_to(&mut survey.report, &job.plan);
        }
    }
    survey.listing.take_if(|_| !wants_listing);
    survey
}

/// Checks the other era within what the probe that lasted `took` has left of the total timeout.
/// Returns its state, and the number of requests that a [`Depth::Brief`] check needs.
///
/// Returns `None` if the user chose an era.
pub async fn check_other_era(
    dialer: &Dialer,
    job: &Job,
    probed: &Survey,
    took: Duration,
    depth: Depth,
    cancel: &CancellationToken,
) -> Option<(OtherEra, u32)> {
    let first = &probed.report;
    let era = first
        .era
        .filter(|_| job.plan.era == EraPolicy::Auto && !is_only_login(first))?;
    // An agent calls this function with a dialer that has not seen the probe's connections.
    let dialer = &RebindingGuard::attach(dialer);
    let address: SocketAddr = first.connection.as_ref()?.address.parse().ok()?;
    RebindingGuard::record(
        dialer,
        &driver::endpoint(dialer, job, &job.plan.url)?,
        address.ip(),
    );
    let discover = first.steps.iter().rfind(|it| it.step == Step::Discover);
    let took = took.saturating_sub(job.plan.idle.unwrap_or_default());
    let left = job.plan.total_timeout.saturating_sub(took);
    if era == Era::Legacy {
        return Box::pin(modern_era::check(dialer, job, first, left, cancel)).await;
    }
    let needed = Duration::from_micros(discover?.total_us) * BRIEF_REQUESTS;
    let (deadline, mut found) = (now() + left, (OtherEra::Unknown, 0));
    let is_advertised = advertised::lists_legacy_era(first);
    // A fault must occur twice, because one failure can be chance.
    for _ in 0..2 {
        let left = deadline.saturating_duration_since(now());
        if left < needed {
            break;
        }
        let depth = if left < needed * 2 {
            Depth::Brief
        } else {
            depth
        };
        let second = read_lists(dialer, job, EraPolicy::Legacy, left, depth, cancel).await;
        let Some(second) = second else {
            break;
        };
        let legacy = &second.report;
        found = (
            legacy_faults::judge(legacy, is_advertised, &job.plan),
            brief_requests(legacy),
        );
        let is_served =
            found.0 == OtherEra::Works || legacy.outcome.reason() == Some(Reason::CheckViolated);
        let difference = tool_lists::compare(probed, &second).filter(|_| is_served);
        let is_different = difference.is_some();
        if let Some(difference) = difference {
            found.0 = OtherEra::Differs(Box::new(difference));
        }
        if is_served && !has_succeeded(first) && (is_different || may_be_chance(first)) {
            if !Box::pin(is_reproducible(dialer, job, first, deadline, cancel)).await {
                found.0 = OtherEra::Unknown;
            }
            break;
        }
        let is_broken = matches!(found.0, OtherEra::Broken(_) | OtherEra::ServerError(_));
        if !is_broken || !may_be_chance(legacy) {
            break;
        }
    }
    Some((found.0.or_timeout_in(first), found.1))
}

async fn read_lists(
    dialer: &Dialer,
    job: &Job,
    era: EraPolicy,
    timeout: Duration,
    depth: Depth,
    cancel: &CancellationToken,
) -> Option<Survey> {
    let mut job = reduced(job, era, timeout);
    job.plan.keep_listing = true;
    let probed = driver::collect_check(dialer, job, depth, cancel).await?;
    Some(report::assemble(*probed, None))
}

/// Returns whether the modern era fails in the same way again. The eras also seem to differ if the
/// server changes between two requests.
async fn is_reproducible(
    dialer: &Dialer,
    job: &Job,
    first: &Report,
    deadline: Instant,
    cancel: &CancellationToken,
) -> bool {
    let left = deadline.saturating_duration_since(now());
    let again = read_lists(dialer, job, EraPolicy::Modern, left, Depth::Brief, cancel).await;
    again.is_some_and(|again| again.report.outcome.reason() == first.outcome.reason())
}

const fn has_succeeded(report: &Report) -> bool {
    matches!(report.outcome, Outcome::Ok | Outcome::Degraded { .. })
}

/// Returns a job that only connects and reads the lists.
pub(crate) fn reduced(job: &Job, era: EraPolicy, total_timeout: Duration) -> Job {
    let mut job = job.clone();
    job.plan = Plan {
        era,
        total_timeout,
        known: None,
        calls: Vec::new(),
        calls_read_only: false,
        subscribe: false,
        idle: None,
        profile: Profile::Standard,
        expect: Expect {
            tools: job.plan.expect.tools,
            ..Expect::default()
        },
        keep_listing: false,
        trace: None,
        ..job.plan
    }
    .for_side_session();
    // A check that the user has lowered stays lowered. A raised one breaks no further client.
    job.plan.severities.retain(|_, it| *it == Severity::Note);
    (job.health, job.network.tls_resumption) = (None, false);
    job
}

fn brief_requests(report: &Report) -> u32 {
    let steps = report.steps.iter().filter(|it| it.step != Step::Ping);
    // The `GET` stream counts as a part of `initialized`.
    steps
        .map(|it| {
            if it.step == Step::Initialized {
                1
            } else {
                it.exchanges
            }
        })
        .sum()
}

/// Returns whether the fault is one that an overloaded or restarting server has in any era.
fn may_be_chance(report: &Report) -> bool {
    let mut reasons = report.steps.iter().filter_map(|it| it.reason);
    reasons.any(is_server_fault)
}

const fn is_server_fault(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::McpRpcError
            | Reason::McpInitRejected
            | Reason::Server5xx
            | Reason::Upstream5xx
            | Reason::HttpConnClosed
            | Reason::TcpReset
    )
}
