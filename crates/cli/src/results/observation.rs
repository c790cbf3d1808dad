//! The properties of one result that decide whether `probe --wait` continues.

use std::time::Duration;

use mcp::QuotaLog;
use model::report::StepReport;
use model::{Outcome, Reason, Report, Step};

/// Maximum `Retry-After` that is honoured for a 503. It is usually a maintenance page, which
/// disappears as soon as the deployment ends.
const MAX_503_RETRY_AFTER: Duration = Duration::from_secs(30);

/// The input to a wait's decision, from a local or a regional probe.
#[derive(Debug)]
pub(crate) struct Observation {
    /// The outcome, or the failure reason and step.
    pub(crate) result: String,
    pub(crate) is_healthy: bool,
    /// Whether a rate limit or the mesh kept the probe from judging the server.
    pub(crate) is_postponed: bool,
    /// Whether a signal interrupted the probe.
    pub(crate) is_interrupted: bool,
    /// Whether the result may improve as a deployment progresses.
    pub(crate) is_recoverable: bool,
    /// Minimum pause that the target or the mesh requested.
    pub(crate) retry_after: Option<Duration>,
}

impl Observation {
    pub(crate) fn from_report(report: &Report, is_healthy: bool) -> Self {
        let retry_after = report.retry_after_seconds.map(Duration::from_secs);
        let status = report.failed_step().and_then(|step| step.http_status);
        let is_503 = status == Some(503);
        Self {
            result: super::outcome_label(report),
            is_healthy,
            is_postponed: report.outcome.reason() == Some(Reason::RateLimited),
            is_interrupted: report.outcome.reason() == Some(Reason::Cancelled),
            is_recoverable: is_recoverable(report),
            retry_after: retry_after.map(|retry_after| {
                if is_503 {
                    retry_after.min(MAX_503_RETRY_AFTER)
                } else {
                    retry_after
                }
            }),
        }
    }
}

/// Returns how long to wait until the server's quota allows another probe like this one.
pub(crate) fn quota_pause(log: &QuotaLog) -> Option<Duration> {
    // The check of the other era takes about as many requests again.
    let counted = if log.counts_only_failures() {
        0
    } else {
        2 * log.responses()
    };
    let (quota, needed) = (log.latest?, counted.max(1));
    (quota.remaining < needed).then(|| Duration::from_secs(quota.reset_seconds.into()))
}

/// Returns `true` if an ongoing deployment may fix the failure. Doubtful cases count as
/// recoverable, because waiting only costs time that the user has allowed.
fn is_recoverable(report: &Report) -> bool {
    let Some(reason) = report.outcome.reason() else {
        return true;
    };
    let status = report
        .failed_step()
        .and_then(|step: &StepReport| step.http_status);
    let is_authorizing =
        matches!(&report.outcome, Outcome::Failed(failure) if failure.step == Step::Authorize);
    match reason {
        // The OAuth metadata may be part of the deployment, and the ingress returns 404 until then.
        Reason::AuthMalformed if is_authorizing => true,
        // A retry would send the same credential, or again none.
        Reason::AuthRequired
        | Reason::AuthMalformed
        | Reason::AuthTokenRejected
        | Reason::AuthScope
        | Reason::AuthCredentialRefused
        | Reason::AuthClientCertificate
        // This host's address policy blocks the address, regardless of the server.
        | Reason::DnsBlockedAddr
        // Interrupted by a signal.
        | Reason::Cancelled => false,
        // Access rules can be part of a deployment and take effect late.
        Reason::Forbidden | Reason::WafChallenge
        // A cluster network can cause this for a service that has no endpoints yet.
        | Reason::ProberInternal => true,
        // 301 and 308 are permanent (RFC 9110 §15.4), and mean a wrong scheme or path. Other
        // redirects may lead to a temporary maintenance page.
        Reason::HttpRedirect => !matches!(status, Some(301 | 308)),
        // DNS records can be published late, and resolvers cache negative answers.
        Reason::DnsNxdomain | Reason::DnsNoData | Reason::DnsTimeout | Reason::DnsServfail
        // The new instance is not listening yet, or the old one has just stopped.
        | Reason::TcpRefused | Reason::TcpTimeout | Reason::TcpReset | Reason::TcpUnreachable
        // An ingress serves its default certificate until the right one is issued.
        | Reason::TlsHandshake | Reason::TlsTimeout | Reason::TlsCertExpired
        | Reason::TlsCertNotYetValid | Reason::TlsCertName | Reason::TlsCertUntrusted
        | Reason::TlsAlpn | Reason::TlsUnsupported
        // The server is starting or draining, or a proxy in front of it returns an error page.
        | Reason::HttpTimeoutHeaders | Reason::HttpTimeoutBody | Reason::HttpConnClosed
        | Reason::HttpProtocol | Reason::HttpBodyTooLarge | Reason::NotFound | Reason::NotMcp
        | Reason::Upstream5xx | Reason::Server5xx | Reason::Client4xx
        | Reason::RateLimited
        // The old build may still be responding, and the new one may behave differently.
        | Reason::McpWrongContentType | Reason::McpSseMalformed | Reason::McpSseNoResponse
        | Reason::McpSseStalled | Reason::McpJsonInvalid | Reason::McpRpcInvalid
        | Reason::McpIdMismatch | Reason::McpVersionUnsupported | Reason::McpHeaderMismatch
        | Reason::McpCapabilityRequired | Reason::McpSessionLost | Reason::McpSessionRequired
        | Reason::McpInitRejected | Reason::McpNotifRejected | Reason::McpRpcError
        | Reason::McpSchemaViolation | Reason::McpPaginationLoop | Reason::McpInputRequired
        | Reason::ToolError | Reason::ToolMissing | Reason::ToolOutputInvalid
        | Reason::ContractDrift | Reason::CheckViolated
        // The authorization server may be part of the same deployment.
        | Reason::AuthServerDown
        // A proxy returns 502 for a target that is not up yet.
        | Reason::ProxyFailed | Reason::BudgetExceeded => true,
    }
}
