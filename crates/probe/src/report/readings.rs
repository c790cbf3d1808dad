//! What a probe measures beside its report.

use std::time::{Duration, Instant};

use dial::AddressLog;
use mcp::{
    Findings, JudgedCalls, Plan, QuotaLog, call_limit, judged_calls, read_lists, server_date,
    stated_quota, unchecked_tools, undecided_check, untimed,
};
use model::{CallLimit, Failure, Outcome, Phase, Report, Step};

use crate::browser::BrowserSupport;
use crate::classical::ClassicalResult;
use crate::client_check::ClientSupport;
use crate::http1::Http1Result;
use crate::login::WatchedLogin;
use crate::results::CallResults;

/// The measurements that a [`Report`] cannot hold.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Readings {
    /// What the responses have shown about a rate limit.
    pub quota: QuotaLog,
    /// The result of the check of real applications' requests, if it sent anything unusual.
    pub clients: Option<ClientSupport>,
    /// The result of the check of what a browser needs, if it ran.
    pub browser: Option<BrowserSupport>,
    /// Whether a 429 failed the probe, and shows in another way than by a delay that it applies only to this client.
    pub is_own_limit: bool,
    /// Whether the failing response asks for a browser. It applies only to the reason `waf_challenge`.
    pub is_browser_challenge: bool,
    /// The result of the check of the classical certificate, if the probe performed its handshake.
    pub classical: Option<ClassicalResult>,
    /// The result of the check over HTTP/1.1, if the probe ran it.
    pub http1: Option<Http1Result>,
    /// The first step whose response came in Brotli or Zstandard, as requested.
    pub new_coding_in: Option<Step>,
    /// Whether a response had a fault that one of those codings can explain.
    pub has_new_coding_failed: bool,
    /// The number of TCP packets that arrived after a gap, if the kernel counts them.
    pub out_of_order: Option<u32>,
    /// The number of the report's TCP retransmissions that no loss has caused.
    pub needless_retransmits: u32,
    /// The addresses that the probe resolved and tried.
    pub addresses: AddressLog,
    /// The time that is in neither `total_us` nor `own_us`, such as the pause before `DELETE`.
    pub untimed: Duration,
    /// The hash of each tool list that was read from a server that declares `listChanged`.
    pub read_lists: Vec<u64>,
    /// What the tools returned.
    pub results: CallResults,
    /// Which of those results were sound, and which were errors.
    pub judged_calls: JudgedCalls,
    /// What the default check of the login has shown, if anything.
    pub login: Option<WatchedLogin>,
    /// The tools whose results a limit of the prober kept from being checked.
    pub unchecked_tools: Vec<String>,
    /// What a tool needs that the probe cannot do.
    pub call_limit: Option<CallLimit>,
    /// The server's latest `Date` header as the time since the Unix epoch, and when it arrived.
    pub server_date: Option<(Duration, Instant)>,
    /// Describes a limit of the prober that stopped a check which could have failed the probe.
    pub undecided_check: Option<String>,
    /// Where the redirect that failed the probe leads, without the query's values and without secrets.
    pub redirect: Option<url::Url>,
}

impl Readings {
    /// Returns the readings that the findings alone supply.
    pub(super) fn of(findings: &Findings, plan: &Plan) -> Self {
        Self {
            quota: stated_quota(findings),
            untimed: untimed(findings),
            new_coding_in: findings.new_coding_in,
            has_new_coding_failed: findings.has_new_coding_failed,
            read_lists: read_lists(findings),
            judged_calls: judged_calls(findings),
            unchecked_tools: unchecked_tools(findings),
            call_limit: call_limit(findings),
            server_date: server_date(findings),
            undecided_check: undecided_check(findings, plan),
            ..Self::default()
        }
    }

    /// Makes a success inconclusive if a check that could have failed it was not made. A call that could
    /// not be completed ends the probe with the reason of its limit.
    ///
    /// A single probe must not pass on less than it was asked to check. A monitor's probes stay degraded,
    /// because they still show that the server responds.
    pub fn require_checks(&self, report: &mut Report) {
        if report.outcome.reason().is_some() {
            return;
        }

        if let Some(limit) = self.call_limit {
            report.outcome = Outcome::of_failure(Failure {
                step: Step::ToolsCall,
                phase: Phase::Receive,
                reason: limit.reason(),
            });
            report.summary = crate::summary::summary(report);
        } else if let Some(detail) = &self.undecided_check {
            let reason = model::Reason::BudgetExceeded;
            report.outcome = Outcome::Inconclusive { reason };
            report.summary = format!("inconclusive: {reason}: {detail}");
        }
    }
}
