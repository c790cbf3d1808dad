//! Exit statuses. Scripts and CI pipelines depend on them, so they are documented and never change.

use model::{Class, Failure, Outcome, Reason, Step};

/// Success.
pub(crate) const HEALTHY: u8 = 0;
/// The target responds incorrectly, or its response exceeds the probe's limits.
pub(crate) const UNHEALTHY: u8 = 1;
/// The command line is invalid. clap uses the same status.
pub(crate) const USAGE: u8 = 2;
/// The target is degraded and `--fail-on degraded` was given.
pub(crate) const DEGRADED: u8 = 3;
/// The server rejected the probe because of authorization, a rate limit or a firewall, or a tool needs
/// input or an extension that the probe cannot supply.
pub(crate) const REFUSED: u8 = 4;
/// DNS, TCP, TLS or the configured proxy failed.
pub(crate) const UNREACHABLE: u8 = 5;
/// An operation timed out.
pub(crate) const TIMEOUT: u8 = 6;
/// A configuration or credential file is unreadable or invalid.
pub(crate) const CONFIG: u8 = 7;
/// A deploy gate ended without enough evidence to promote or roll back.
pub(crate) const INCONCLUSIVE: u8 = 8;
/// An internal error in Parallax.
pub(crate) const INTERNAL: u8 = 70;
/// Interrupted by SIGINT or SIGTERM.
pub(crate) const INTERRUPTED: u8 = 130;

/// Returns the exit status for a probe outcome.
pub(crate) const fn for_outcome(outcome: &Outcome, fail_on_degraded: bool) -> u8 {
    match outcome {
        Outcome::Ok => HEALTHY,
        Outcome::Degraded { .. } if fail_on_degraded => DEGRADED,
        Outcome::Degraded { .. } => HEALTHY,
        Outcome::Inconclusive {
            reason: Reason::Cancelled,
        } => INTERRUPTED,
        Outcome::Inconclusive {
            reason: Reason::DnsBlockedAddr | Reason::ProxyFailed | Reason::TlsUnsupported,
        } => UNREACHABLE,
        // The response exceeds the probe's limits. This is not an internal error, but a deploy gate
        // must still fail.
        Outcome::Inconclusive {
            reason: Reason::BudgetExceeded,
        } => UNHEALTHY,
        Outcome::Inconclusive { .. } => INTERNAL,
        Outcome::Failed(Failure {
            step: Step::ToolsCall,
            reason: Reason::McpInputRequired | Reason::McpCapabilityRequired,
            ..
        }) => REFUSED,
        Outcome::Failed(failure) => {
            if failure.reason.is_timeout() {
                return TIMEOUT;
            }
            match failure.class() {
                Class::Network => UNREACHABLE,
                Class::Refused => REFUSED,
                Class::Ours => INTERNAL,
                Class::Http | Class::Protocol | Class::Tool | Class::Contract => UNHEALTHY,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::{Failure, Phase, Step};

    #[test]
    fn statuses_are_frozen() {
        let failed = |reason| {
            let failure = Failure {
                step: Step::Discover,
                phase: Phase::Wait,
                reason,
            };
            for_outcome(&Outcome::of_failure(failure), false)
        };
        let table = [
            (Reason::McpRpcError, 1),
            (Reason::NotFound, 1),
            (Reason::ToolError, 1),
            (Reason::ContractDrift, 1),
            (Reason::BudgetExceeded, 1),
            (Reason::AuthRequired, 4),
            (Reason::AuthClientCertificate, 4),
            (Reason::RateLimited, 4),
            (Reason::WafChallenge, 4),
            (Reason::DnsNxdomain, 5),
            (Reason::TcpRefused, 5),
            (Reason::TlsCertExpired, 5),
            (Reason::DnsBlockedAddr, 5),
            (Reason::ProxyFailed, 5),
            (Reason::TlsUnsupported, 5),
            (Reason::TcpTimeout, 6),
            (Reason::DnsTimeout, 6),
            (Reason::HttpTimeoutHeaders, 6),
            (Reason::McpSseStalled, 6),
            (Reason::ProberInternal, 70),
            (Reason::Cancelled, 130),
        ];
        for (reason, code) in table {
            assert_eq!(failed(reason), code, "{reason}");
        }
        let degraded = Outcome::Degraded { checks: Vec::new() };
        assert_eq!(
            (for_outcome(&degraded, false), for_outcome(&degraded, true)),
            (0, 3)
        );
        assert_eq!(for_outcome(&Outcome::Ok, true), 0);
    }
}
