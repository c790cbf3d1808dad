//! Checks the protocol era that a probe did not use.
//!
//! The Python client prefers the modern era, like the probe. Every TypeScript client uses the legacy
//! era by default. The check calls no tools, because a call must not run twice, and its time is not
//! part of the probe's.

use std::net::SocketAddr;
use std::time::Duration;

use dial::Dialer;
use dial::internal::RebindingGuard;
use mcp::Plan;
use mcp::internal::Depth;
use model::expect::Expect;
use model::internal::login::is_only_login;
use model::internal::{LEGACY_ABSENT, LEGACY_UNKNOWN, LEGACY_WORKS};
use model::report::{CheckReport, StepReport};
use model::{
    CheckId, Class, Client, Era, EraPolicy, Failure, Outcome, Phase, Profile, Reason, Report,
    Severity, Step,
};
use tokio_util::sync::CancellationToken;

use crate::clock::now;
use crate::job::Extras;
use crate::login::survey_with_extras;
use crate::report::Survey;
use crate::{Job, driver};

/// How long a legacy server gets to show that it has gained the modern era. Some never respond.
const DISCOVER_TIMEOUT: Duration = Duration::from_secs(2);
/// The requests that a brief legacy check must have time for.
const BRIEF_REQUESTS: u32 = 3;
/// The JSON-RPC codes for an unsupported request, method, parameter, header, capability and version.
const UNSUPPORTED: [i64; 6] = [-32600, -32601, -32602, -32020, -32021, -32022];
/// Words by which an error with another code means the same.
const UNSUPPORTED_WORDS: [&str; 4] = ["version", "method", "support", "legacy"];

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
    TimedOut(String),
    /// TypeScript clients fail for this cause.
    Broken(String),
}

impl OtherEra {
    /// Returns whether this state degrades a probe.
    #[must_use]
    pub const fn is_fault(&self) -> bool {
        matches!(self, Self::TimedOut(_) | Self::Broken(_))
    }

    /// Adds the state of the legacy era to the report of a modern probe that ran `plan`.
    pub fn add_to(&self, report: &mut Report, plan: &Plan) {
        let id = CheckId::EraAnswered;
        let check = report.checks.iter_mut().find(|check| check.id == id);
        let Some(check) = check.filter(|_| report.era == Some(Era::Modern)) else {
            return;
        };
        let (mark, detail) = match self {
            Self::Works => (LEGACY_WORKS, None),
            Self::Absent | Self::Rejected(_) => (LEGACY_ABSENT, None),
            Self::Unknown => (LEGACY_UNKNOWN, None),
            Self::TimedOut(cause) => (LEGACY_UNKNOWN, Some(("wait", cause))),
            Self::Broken(cause) => (Client::TypeScript.source(), Some(("fail", cause))),
        };
        check.source = format!("{}; {mark}", check.source);
        let Some((verb, cause)) = detail else { return };
        let detail = format!("TypeScript SDK clients {verb} in the legacy era: {cause}");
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

/// Runs one probe like [`crate::survey`], and also checks the legacy era of a modern server.
pub async fn survey_both_eras(
    dialer: &Dialer,
    job: Job,
    extras: &Extras,
    cancel: &CancellationToken,
) -> Survey {
    let dialer = &RebindingGuard::attach(dialer);
    let began = now();
    let (mut survey, _) = survey_with_extras(dialer, job.clone(), extras, cancel).await;
    let report = &mut survey.report;
    // A list that fails in the modern era may still reach the clients of the other.
    let has_bad_list = matches!(report.outcome, Outcome::Failed(it) if it.step == Step::ToolsList
        && matches!(it.class(), Class::Http | Class::Protocol) && !it.reason.is_timeout());
    if has_succeeded(report) || has_bad_list {
        let took = now().saturating_duration_since(began);
        let check = check_other_era(dialer, &job, report, took, Depth::Thorough, cancel);
        if let Some((state, _)) = Box::pin(check).await {
            state.add_to(report, &job.plan);
        }
    }
    survey
}

/// Checks the other era within what the probe that lasted `took` has left of the total timeout.
/// Returns its state, and the number of requests that a [`Depth::Brief`] check needs.
///
/// Returns `None` if the user chose an era, or if the probe has just tried both.
pub async fn check_other_era(
    dialer: &Dialer,
    job: &Job,
    first: &Report,
    took: Duration,
    depth: Depth,
    cancel: &CancellationToken,
) -> Option<(OtherEra, u32)> {
    let era = first
        .era
        .filter(|_| job.plan.era == EraPolicy::Auto && !is_only_login(first))?;
    // An agent calls this function with a dialer that has not seen the probe's connections.
    let dialer = &RebindingGuard::attach(dialer);
    let address: SocketAddr = first.connection.as_ref()?.address.parse().ok()?;
    RebindingGuard::record(dialer, &driver::endpoint(job, &job.plan.url)?, address.ip());
    let discover = first.steps.iter().rfind(|it| it.step == Step::Discover);
    let took = took.saturating_sub(job.plan.idle.unwrap_or_default());
    let left = job.plan.total_timeout.saturating_sub(took);
    if era == Era::Legacy {
        discover.is_none().then_some(())?;
        let job = reduced(job, EraPolicy::Modern, left.min(DISCOVER_TIMEOUT));
        let second = driver::run_check(dialer, job, depth, cancel).await?;
        let state = second.era.map_or(OtherEra::Absent, |_| OtherEra::Works);
        return Some((state, brief_requests(&second)));
    }
    let needed = Duration::from_micros(discover?.total_us) * BRIEF_REQUESTS;
    let (deadline, mut found) = (now() + left, (OtherEra::Unknown, 0));
    let is_advertised = discover?.detail.as_deref() == Some(mcp::internal::LISTS_BOTH_ERAS);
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
        let legacy = reduced(job, EraPolicy::Legacy, left);
        let Some(second) = driver::run_check(dialer, legacy, depth, cancel).await else {
            break;
        };
        found = (
            judge(&second, is_advertised, &job.plan),
            brief_requests(&second),
        );
        if !matches!(found.0, OtherEra::Broken(_)) || !may_be_chance(&second) {
            break;
        }
    }
    Some(found)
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
    };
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

fn has_lost_session(report: &Report) -> bool {
    let mut steps = report.steps.iter().filter(|it| it.step != Step::Close);
    steps.any(|it| it.reason == Some(Reason::McpSessionLost))
}

/// Returns whether the fault is one that an overloaded or restarting server has in any era.
fn may_be_chance(report: &Report) -> bool {
    let mut reasons = report.steps.iter().filter_map(|it| it.reason);
    reasons.any(|it| {
        matches!(
            it,
            Reason::McpRpcError
                | Reason::McpInitRejected
                | Reason::Server5xx
                | Reason::Upstream5xx
                | Reason::HttpConnClosed
                | Reason::TcpReset
        )
    })
}

/// Returns what a legacy probe shows about a server whose modern era responds.
fn judge(legacy: &Report, is_advertised: bool, plan: &Plan) -> OtherEra {
    let breaks = |it: &&CheckReport| it.breaks(Client::TypeScript) && it.severity != Severity::Note;
    if let Some(check) = legacy.checks.iter().find(breaks) {
        let detail = check.detail.as_deref().unwrap_or_default();
        let cause = detail.split_once(" fail: ").map_or(detail, |(_, it)| it);
        return OtherEra::Broken(cause.to_owned());
    }
    if has_lost_session(legacy) {
        let cause = "the server lost a new session; with several workers, make it stateless or \
                     share sessions";
        return OtherEra::Broken(cause.to_owned());
    }
    let (failure, step) = match legacy.outcome {
        Outcome::Ok | Outcome::Degraded { .. } => return OtherEra::Works,
        Outcome::Inconclusive { .. } => return OtherEra::Unknown,
        Outcome::Failed(failure) => (failure, legacy.failed_step()),
    };
    let (reason, detail) = (failure.reason, step.and_then(|it| it.detail.as_deref()));
    let cause = format!("{}: {}", failure.step, detail.unwrap_or(reason.as_str()));
    let is_network = reason.class() == Class::Network && reason != Reason::TcpReset;
    if is_network || matches!(reason, Reason::RateLimited | Reason::WafChallenge) {
        return OtherEra::Unknown;
    }
    if reason.is_timeout() {
        let waited = Duration::from_micros(step.map_or(0, |it| it.total_us));
        let had_time = waited >= plan.step_timeout.min(plan.total_timeout / 2) * 9 / 10;
        return if had_time {
            OtherEra::TimedOut(cause)
        } else {
            OtherEra::Unknown
        };
    }
    let names_legacy_revision = legacy
        .violations()
        .iter()
        .any(|it| it.id == CheckId::InitVersionEcho);
    let may_be_absent = legacy.era.is_none() && !is_advertised && !names_legacy_revision;
    match legacy.steps.first().filter(|_| may_be_absent) {
        Some(handshake) => judge_handshake(handshake, cause),
        None => OtherEra::Broken(cause),
    }
}

/// Returns what a failed `initialize` shows about a server that has not listed the legacy era.
fn judge_handshake(step: &StepReport, cause: String) -> OtherEra {
    let detail = step.detail.as_deref().unwrap_or_default().to_lowercase();
    let has_word = UNSUPPORTED_WORDS.iter().any(|word| detail.contains(word));
    match (step.http_status, step.rpc_code) {
        (_, Some(code)) if UNSUPPORTED.contains(&code) || has_word => OtherEra::Absent,
        (Some(400 | 404 | 405 | 406 | 410 | 415 | 422 | 426 | 501), _) => OtherEra::Rejected(cause),
        _ => OtherEra::Broken(format!(
            "{cause}; if that is intended, set the era to modern"
        )),
    }
}
