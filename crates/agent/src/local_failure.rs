//! Describes a probe whose connection the agent's own kernel did not send.

use std::net::IpAddr;

use dial::LocalFailure;
use model::{Failure, Outcome, Phase, Reason, Report, Step};
use rpc::v1::{self, PreviousRoute};

use crate::monitor_memory::address_change;
use crate::record;

/// Adds the `failure` of the target's own connection to `facts`, if it ended the probe. `previous`
/// is the address at which the server last responded, and the state of the route to it.
pub(crate) fn describe(
    failure: &LocalFailure,
    previous: Option<(IpAddr, PreviousRoute)>,
    report: &mut Report,
    facts: &mut v1::HostFacts,
) {
    let Some(step) = failed_step(report) else {
        return;
    };
    facts.set_local_failure(match failure {
        LocalFailure::NoRoute { .. } => v1::LocalFailure::NoRoute,
        LocalFailure::Denied(_) => v1::LocalFailure::Denied,
    });
    facts.set_previous_route(previous.map_or(PreviousRoute::Unspecified, |(_, route)| route));

    let mut finding = failure.to_string();
    let (mut phase, mut reason) = (Phase::Connect, Reason::TcpUnreachable);
    if let LocalFailure::NoRoute {
        address,
        is_dual_stack,
    } = *failure
        && let Some((reached, route)) = previous
    {
        match route {
            // For this host, the name has no address any more.
            PreviousRoute::Intact if !is_dual_stack && reached.is_ipv4() != address.is_ipv4() => {
                (phase, reason) = (Phase::Dns, Reason::DnsNoData);
                finding = lost_family(reached, address);
                facts.address_change = Some(address_change(&[reached], &[address]));
            }
            PreviousRoute::Intact => {
                finding = format!(
                    "the name now resolves to {address}, to which this agent has no route; the server \
                     last responded at {reached}; check the DNS record"
                );
            }
            PreviousRoute::Lost => {
                finding = format!("the agent's host has lost its route to {reached}");
                report.summary = format!("inconclusive: {}: {finding}", Reason::ProberInternal);
            }
            PreviousRoute::FamilyLost | PreviousRoute::Unspecified => {}
        }
    }

    let text = format!("{step} failed in {phase}: {reason}: {finding}");
    let raw = Failure {
        step,
        phase,
        reason,
    };
    facts.raw_failure = Some(record::raw_failure(&raw, &text));
    facts.local_finding = finding;
}

/// Returns the step that made the probe inconclusive by failing to connect to the target.
fn failed_step(report: &Report) -> Option<Step> {
    let reason = Reason::ProberInternal;
    let mut steps = report.steps.iter();
    let failed = steps.find(|step| step.reason == Some(reason))?;
    let is_cause = report.outcome == Outcome::Inconclusive { reason }
        && failed.failed_phase == Some(Phase::Connect)
        && failed.step != Step::Authorize;
    is_cause.then_some(failed.step)
}

/// Describes a name that led to `reached`, and now has only the other address family.
fn lost_family(reached: IpAddr, unroutable: IpAddr) -> String {
    let (family, record) = match reached {
        IpAddr::V4(_) => ("IPv4", "A"),
        IpAddr::V6(_) => ("IPv6", "AAAA"),
    };
    format!(
        "the name has lost its {family} address, and resolves only to {unroutable}; restore the {record} record"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn no_route(address: &str) -> LocalFailure {
        LocalFailure::NoRoute {
            address: address.parse().unwrap(),
            is_dual_stack: false,
        }
    }

    /// Returns the facts and the summary of a probe whose server last responded at 192.0.2.1.
    fn described(
        step: &str,
        failure: &LocalFailure,
        route: PreviousRoute,
    ) -> (v1::HostFacts, String) {
        let reason = Reason::ProberInternal;
        let mut report =
            crate::other_monitors::tests::report(Outcome::Inconclusive { reason }, None);
        let step = serde_json::json!({
            "step": step, "exchanges": 1, "warm": false, "total_us": 0, "phases_us": {},
            "failed_phase": "connect", "reason": reason,
        });
        report.steps.push(serde_json::from_value(step).unwrap());

        let mut facts = v1::HostFacts::default();
        let previous = Some(([192, 0, 2, 1].into(), route));
        describe(failure, previous, &mut report, &mut facts);
        assert_eq!(report.outcome, Outcome::Inconclusive { reason });
        (facts, report.summary)
    }

    #[test]
    fn raw_failure_names_what_broke() {
        use PreviousRoute::{FamilyLost, Intact, Lost};
        let denied = LocalFailure::Denied("192.0.2.1:443".parse().unwrap());
        for (failure, route, expected) in [
            (
                no_route("2001:db8::1"),
                Intact,
                "the name has lost its IPv4",
            ),
            (no_route("10.0.0.1"), Intact, "the name now resolves to 10."),
            (no_route("192.0.2.1"), Lost, "the agent's host has lost its"),
            (no_route("192.0.2.1"), FamilyLost, "the agent's host has no"),
            (denied, Intact, "the kernel rejected the connection to 192."),
        ] {
            let (facts, summary) = described("discover", &failure, route);
            assert_eq!(facts.previous_route(), route);
            assert_eq!(summary.ends_with("route to 192.0.2.1"), route == Lost);

            let raw = facts.raw_failure.unwrap();
            let (reason, start) = if expected.ends_with("IPv4") {
                (v1::Reason::DnsNoData, "discover failed in dns: dns_no_data")
            } else {
                (
                    v1::Reason::TcpUnreachable,
                    "discover failed in connect: tcp_unreachable",
                )
            };
            assert_eq!(raw.reason(), reason);
            assert_eq!(raw.text, format!("{start}: {}", facts.local_finding));
            assert!(facts.local_finding.starts_with(expected), "{}", raw.text);
        }
    }

    #[test]
    fn a_token_request_is_not_the_targets_connection() {
        let (facts, _) = described("authorize", &no_route("10.0.0.1"), PreviousRoute::Intact);
        assert_eq!(facts, v1::HostFacts::default());
    }
}
