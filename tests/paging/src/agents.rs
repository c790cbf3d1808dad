//! What an agent's probe of a modelled target returns.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Instant;

use http::{HeaderMap, HeaderValue, StatusCode};
use mcp::{ClientInfo, Command, Head, Plan, Sequence};
use model::{CheckId, Class, Failure, Outcome, Phase, Reason, Step};
use verdict::{Ask, ProbeResult};

use crate::history::Target;
use crate::truth::{Obstacle, PROBE_TIMEOUT};
use crate::{Ms, SECOND};

/// The tool that every monitor calls.
pub(crate) const TOOL: &str = "lookup";

/// How long a probe takes that gets a response.
const RESPONSE_TIME: Ms = 100;
const SLOW_CALL: Ms = 13 * SECOND;

/// The outcome of a failure that has an excuse.
pub(crate) const INCONCLUSIVE: Outcome = Outcome::Inconclusive {
    reason: Reason::ProberInternal,
};

/// A firewall asks every client for a browser, with the status that AWS WAF uses. The oracle takes it
/// for a lockout, so it needs two agents.
pub(crate) const BROWSER_CHALLENGE: Target = Target::LockedOut(202);

/// An outcome, and the pause that the target asked for.
type Reply = (Outcome, Option<Ms>);

static ERRORING: LazyLock<Reply> = LazyLock::new(|| classify(500, None, "not now"));
static UNAVAILABLE: LazyLock<Reply> = LazyLock::new(|| classify(503, Some("300"), "not now"));
static FORBIDDING: LazyLock<Reply> = LazyLock::new(|| classify(403, None, "your IP is blocked"));
static RATE_LIMITING: LazyLock<Reply> = LazyLock::new(|| classify(429, Some("60"), "not now"));
static LOCKED_OUT: LazyLock<BTreeMap<u16, Reply>> = LazyLock::new(|| {
    [401, 403, 429]
        .map(|it| (it, classify(it, None, "not now")))
        .into()
});

/// Runs the real probe against a server that answers every request with `status`.
fn classify(status: u16, retry_after: Option<&'static str>, message: &str) -> Reply {
    #[expect(
        clippy::disallowed_methods,
        reason = "an `Instant` has no other source"
    )]
    let now = Instant::now();
    let url = "https://mcp.example.com/mcp".parse().expect("a valid URL");
    let mut sequence = Sequence::new(Plan::new(url, ClientInfo::parallax()), now);
    while let Some(command) = sequence.poll_command() {
        let Command::Send { exchange, .. } = command else {
            continue;
        };
        let mut headers = HeaderMap::new();
        headers.insert("content-type", HeaderValue::from_static("application/json"));
        if let Some(delay) = retry_after {
            headers.insert("retry-after", HeaderValue::from_static(delay));
        }
        let status = StatusCode::from_u16(status).expect("a valid status");
        sequence.handle_head(exchange, Head { status, headers }, now);
        sequence.handle_chunk(
            exchange,
            format!(r#"{{"message":"{message}"}}"#).as_bytes(),
            now,
        );
        sequence.handle_end(exchange, now);
    }
    assert!(sequence.is_done(), "the probe still waits after {status}");
    let (findings, outcome) = sequence.finish();
    (outcome, findings.retry_after.map(|delay| delay * SECOND))
}

/// Returns the result of a probe that starts at `now`. `roll` is a random percentage.
pub(crate) fn probe(
    target: Target,
    agent: usize,
    ask: Option<&Ask>,
    roll: u8,
    now: Ms,
) -> ProbeResult {
    let failed = |step, phase, reason| {
        let failure = Failure {
            step,
            phase,
            reason,
        };
        (Outcome::of_failure(failure), None)
    };
    let refused = || failed(Step::Initialize, Phase::Connect, Reason::TcpRefused);
    let degraded = |it| (Outcome::Degraded { checks: vec![it] }, None);
    let confirms = ask.map(|ask| ask.with_calls);
    let is_tool_failure = target == Target::ToolFailing && confirms != Some(false);
    let (outcome, retry_after) = match target {
        _ if is_tool_failure => failed(Step::ToolsCall, Phase::Wait, Reason::ToolError),
        Target::Stopped => refused(),
        Target::Regional if agent == 0 => refused(),
        Target::Hanging => failed(Step::Initialize, Phase::Wait, Reason::HttpTimeoutHeaders),
        Target::Erroring => ERRORING.clone(),
        Target::Failing(share) if roll < share => ERRORING.clone(),
        Target::Unavailable => UNAVAILABLE.clone(),
        Target::Forbidding => FORBIDDING.clone(),
        Target::Refusing(share) if roll < share => FORBIDDING.clone(),
        Target::MISDIRECTED => (
            Outcome::Inconclusive {
                reason: Reason::DnsBlockedAddr,
            },
            None,
        ),
        BROWSER_CHALLENGE => failed(Step::Initialize, Phase::Wait, Reason::WafChallenge),
        Target::LockedOut(status) => LOCKED_OUT[&status].clone(),
        Target::Reworded => degraded(CheckId::ContractBaseline),
        Target::LegacyBroken => degraded(CheckId::EraAnswered),
        Target::SignUpBroken => degraded(CheckId::AuthAs),
        Target::Unprotected => degraded(CheckId::AuthUniform),
        Target::LoginFailing => failed(Step::Authorize, Phase::Connect, Reason::TcpRefused),
        Target::RateLimiting => RATE_LIMITING.clone(),
        Target::Healthy
        | Target::Slow
        | Target::LegacyFailing(_)
        | Target::ToolFailing
        | Target::Regional
        | Target::Failing(_)
        | Target::Refusing(_)
        | Target::Flapping(..) => (Outcome::Ok, None),
    };
    let hangs = target == Target::Hanging;
    ProbeResult {
        began: now,
        took: if hangs {
            PROBE_TIMEOUT
        } else if target == Target::Slow {
            6 * SECOND
        } else {
            RESPONSE_TIME
        },
        outcome,
        tool: is_tool_failure.then(|| TOOL.to_owned()),
        confirms,
        retry_after,
        is_browser_challenge: target == BROWSER_CHALLENGE,
        ..ProbeResult::default()
    }
}

/// Replaces the result of a probe that meets an obstacle before it meets the server's fault.
pub(crate) fn obstruct(seen: &mut ProbeResult, obstacle: Obstacle) {
    let refusal = |step, reason| {
        Outcome::Failed(Failure {
            step,
            phase: Phase::Wait,
            reason,
        })
    };
    let degraded = |check| Outcome::Degraded {
        checks: vec![check],
    };
    let is_ok = seen.outcome == Outcome::Ok;
    let is_admitted = is_ok || seen.tool.is_some();
    let is_connected = seen.outcome.reason().map(Reason::class) != Some(Class::Network);

    let (outcome, tool) = match obstacle {
        Obstacle::EndedLogin | Obstacle::RejectedCredential if is_admitted => {
            (refusal(Step::Initialize, Reason::AuthTokenRejected), None)
        }
        Obstacle::CallQuota if is_admitted && seen.confirms != Some(false) => {
            (refusal(Step::ToolsCall, Reason::RateLimited), Some(TOOL))
        }
        Obstacle::RequestQuota if is_connected => {
            (refusal(Step::Initialize, Reason::RateLimited), None)
        }
        Obstacle::Warning if is_ok => (degraded(CheckId::EraAnswered), None),
        Obstacle::IgnoredWarning if is_ok => (degraded(CheckId::NetCertExpiry), None),
        Obstacle::SlowCall if is_ok && seen.confirms != Some(false) => {
            seen.took += SLOW_CALL;
            return;
        }
        Obstacle::SlowCall
        | Obstacle::EndedLogin
        | Obstacle::RejectedCredential
        | Obstacle::CallQuota
        | Obstacle::RequestQuota
        | Obstacle::Warning
        | Obstacle::IgnoredWarning => return,
    };
    let is_limited = outcome.reason() == Some(Reason::RateLimited);
    seen.retry_after = is_limited.then_some(3600 * SECOND);
    seen.took = RESPONSE_TIME;
    seen.outcome = outcome;
    seen.tool = tool.map(str::to_owned);
}

pub(crate) const fn has_failed(seen: &ProbeResult) -> bool {
    matches!(seen.outcome, Outcome::Failed(_))
}

/// Returns how long an agent stops probing a target after this result.
pub(crate) fn pause(seen: &ProbeResult, interval: Ms) -> Option<Ms> {
    let is_limited = seen.outcome.reason() == Some(Reason::RateLimited);
    is_limited.then(|| seen.retry_after.unwrap_or(interval * 9 / 10))
}

/// Returns the HTTP status of a result where a verdict depends on it.
pub(crate) fn status(seen: &ProbeResult) -> Option<u16> {
    (seen.outcome.reason() == Some(Reason::RateLimited)).then_some(429)
}
