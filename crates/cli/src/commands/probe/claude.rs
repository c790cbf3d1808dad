//! The network rules of Claude's connectors, which `--require-client claude` applies.

use std::net::IpAddr;

use dial::{Alpn, Dialer, DnsFacts, Endpoint, Family, dns_facts};
use model::monitor::AddressFamily;
use model::{
    CheckId, Class, Failure, MonitorDefinition, Outcome, Phase, Reason, Report, Severity, Usage,
};
use probe::{Job, Template, TemplateError};
use tokio::time::timeout;

use super::baseline::record_violation;

const CHECK: CheckId = CheckId::NetAddresses;
const UNRESOLVED: Problem = Problem::Unchecked("the host was not resolved through DNS");
const SOURCE: &str = "https://claude.com/docs/connectors/building/troubleshooting";

/// Why Claude's connectors cannot reach a server, or why that is not known.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum Problem {
    #[error(
        "Claude's connectors use only IPv4, but the host has only IPv6 addresses; add an A record with a public address"
    )]
    NoIpv4,
    #[error(
        "Claude's connectors reject the name, because {0} is not a public address; remove that record from public DNS"
    )]
    Mixed(IpAddr),
    #[error(
        "Claude's connectors use only IPv4, which fails with {0}; correct the A record, or make the server and its firewall accept IPv4"
    )]
    Ipv4Broken(Reason, Phase),
    #[error(
        "the host has no public address, so Claude Code can use it but Claude's connectors cannot"
    )]
    Private,
    #[error("Claude's connectors need https; serve the endpoint over TLS")]
    PlainHttp,
    #[error("the network rules of Claude's connectors were not checked, because {0}")]
    Unchecked(&'static str),
}

/// Checks whether Claude's connectors can reach a target.
#[derive(Clone)]
pub(super) struct NetworkRules {
    /// Resolves both address families, even if the probe uses only one.
    dialer: Dialer,
}

impl NetworkRules {
    /// Returns `None` unless the definition requires Claude.
    pub(super) fn of(
        definition: &MonitorDefinition,
        shared: &Dialer,
    ) -> Result<Option<Self>, TemplateError> {
        if !definition.requires_public_ipv4() {
            return Ok(None);
        }
        let mut definition = definition.clone();
        definition.family = AddressFamily::Any;
        let dialer = Template::new(&definition, Usage::Local)?.dialer(shared);
        Ok(Some(Self { dialer }))
    }

    /// Checks the job's target, and adds any problem to the report of its probe.
    pub(super) async fn apply(&self, job: &Job, report: &mut Report) {
        if let Err(problem) = Box::pin(self.check(job)).await {
            record(report, &problem, job.plan.severities.get(&CHECK).copied());
        }
    }

    async fn check(&self, job: &Job) -> Result<(), Problem> {
        let endpoint = Endpoint::of(&job.plan.url).ok_or(UNRESOLVED)?;
        let endpoint = endpoint
            .detoured(&job.network.connect_to)
            .named(job.network.sni.clone());
        if job.proxy.is_some() || endpoint.detour().is_some() {
            return Err(Problem::Unchecked("the probe uses a proxy or --connect-to"));
        }
        let host = job.plan.url.as_url().host_str().unwrap_or_default();
        let facts = timeout(job.plan.step_timeout, dns_facts(&self.dialer, host)).await;
        check_records(&facts.ok().flatten().ok_or(UNRESOLVED)?)?;
        self.check_ipv4(job, &endpoint).await?;

        if job.plan.url.as_url().scheme() == "http" {
            return Err(Problem::PlainHttp);
        }
        Ok(())
    }

    /// Opens one connection over IPv4, including the TLS handshake.
    async fn check_ipv4(&self, job: &Job, endpoint: &Endpoint) -> Result<(), Problem> {
        let (dialer, limit) = (self.dialer.clone().of(Family::V4), job.plan.step_timeout);
        let Ok(Ok(found)) = timeout(limit, dialer.addresses(endpoint, job.origin)).await else {
            return Err(UNRESOLVED);
        };
        let unusable = Problem::Unchecked("this host cannot use IPv4");
        if !found.addresses.iter().copied().any(dial::has_route) {
            return Err(unusable);
        }
        let phase = parking_lot::Mutex::new(Phase::Connect);
        let watch = |progress: dial::Progress<'_>| {
            if let dial::Progress::Phase(next) = progress {
                *phase.lock() = next;
            }
        };
        let dialing = dialer.dial(endpoint, job.origin, Alpn::Any, &found.addresses, &watch);
        let result = timeout(limit, dialing).await;
        let phase = *phase.lock();
        let reason = match result {
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(error)) if error.reason.class() == Class::Ours => return Err(unusable),
            Ok(Err(error)) => error.reason,
            Err(_) if phase == Phase::Tls => Reason::TlsTimeout,
            Err(_) => Reason::TcpTimeout,
        };
        Err(Problem::Ipv4Broken(reason, phase))
    }
}

fn check_records(facts: &DnsFacts) -> Result<(), Problem> {
    match (
        facts.has_public_ipv4,
        facts.has_public_ipv6,
        facts.private_address,
    ) {
        (true, _, None) => Ok(()),
        (false, true, None) => Err(Problem::NoIpv4),
        (false, false, None) => Err(UNRESOLVED),
        (false, false, Some(_)) => Err(Problem::Private),
        (_, _, Some(address)) => Err(Problem::Mixed(address)),
    }
}

/// Adds a problem to a report. `chosen` is the user's severity for the check. An earlier failure
/// remains the outcome.
fn record(report: &mut Report, problem: &Problem, chosen: Option<Severity>) {
    let violated = chosen.unwrap_or(Severity::Fail);
    let (mut severity, phase) = match problem {
        // The probe failed in the same way, so the address family is not the cause.
        Problem::Ipv4Broken(reason, _) if report.outcome.reason() == Some(*reason) => return,
        Problem::Ipv4Broken(_, phase) => (violated, *phase),
        Problem::NoIpv4 | Problem::Mixed(_) => (violated, Phase::Dns),
        // The source is not Claude's own manual, so only the user can make this fail.
        Problem::PlainHttp => (chosen.unwrap_or(Severity::Note), Phase::Connect),
        Problem::Private | Problem::Unchecked(_) => (Severity::Note, Phase::Dns),
    };
    let (reason, mut detail) = (Reason::CheckViolated, problem.to_string());
    if let Some(earlier) = report
        .checks
        .iter()
        .find(|check| check.id == CHECK && !check.passed)
    {
        detail.extend(earlier.detail.iter().flat_map(|text| ["; ", text]));
        if severity == Severity::Note {
            severity = earlier.severity;
        }
    }
    if severity == Severity::Fail
        && matches!(report.outcome, Outcome::Ok | Outcome::Degraded { .. })
        && let Some(first) = report.steps.first_mut()
    {
        first.reason = Some(reason);
        first.failed_phase = Some(phase);
        first.detail = Some(detail.clone());
        report.outcome = Outcome::of_failure(Failure {
            step: first.step,
            phase,
            reason,
        });
    }
    record_violation(report, CHECK, severity, reason, &detail);
    for check in report.checks.iter_mut().filter(|check| check.id == CHECK) {
        SOURCE.clone_into(&mut check.source);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    #[test]
    fn only_public_records_with_ipv4_pass() {
        let private = IpAddr::from([10, 0, 0, 1]);
        for (has_public_ipv4, has_public_ipv6, private_address, expected) in [
            (true, false, None, Ok(())),
            (true, true, None, Ok(())),
            (false, true, None, Err(Problem::NoIpv4)),
            (true, false, Some(private), Err(Problem::Mixed(private))),
            (false, true, Some(private), Err(Problem::Mixed(private))),
            (false, false, Some(private), Err(Problem::Private)),
        ] {
            let facts = DnsFacts {
                has_public_ipv4,
                has_public_ipv6,
                private_address,
            };
            assert_eq!(check_records(&facts), expected);
        }
    }

    #[test]
    fn violation_fails_the_probe_with_its_fix_unless_the_user_lowers_it() {
        for (problem, fix) in [
            (Problem::NoIpv4, "add an A record"),
            (Problem::Mixed([10, 0, 0, 1].into()), "remove that record"),
            (
                Problem::Ipv4Broken(Reason::TcpRefused, Phase::Connect),
                "accept IPv4",
            ),
        ] {
            let mut report = sample::healthy();
            record(&mut report, &problem, Some(Severity::Note));
            assert_eq!(report.outcome, Outcome::Ok);
            let mut report = sample::healthy();
            record(&mut report, &problem, None);
            assert!(matches!(report.outcome, Outcome::Failed(_)));
            assert!(report.summary.contains(fix), "{}", report.summary);
        }
    }

    #[tokio::test]
    async fn ipv4_must_complete_the_handshake_even_if_the_probe_uses_ipv6() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let check = async |scheme: &str| {
            let definition = sample::parse(&serde_json::json!({
                "url": format!("{scheme}://localhost:{port}/mcp"), "family": "ipv6",
                "step_timeout": "1s", "required_clients": ["claude"],
            }));
            let dialer = Dialer::new(dial::DialerOptions::default()).unwrap();
            let rules = NetworkRules::of(&definition, &dialer).unwrap().unwrap();
            let template = Template::new(&definition, Usage::Local).unwrap();
            let job = template.job(
                template.plan.clone(),
                &probe::Contact::default(),
                telemetry::clock::wall(),
            );
            rules
                .check_ipv4(&job, &Endpoint::of(&job.plan.url).unwrap())
                .await
        };
        assert_eq!(check("http").await, Ok(()));
        assert_eq!(
            check("https").await,
            Err(Problem::Ipv4Broken(Reason::TlsTimeout, Phase::Tls))
        );
        drop(listener);
        assert_eq!(
            check("http").await,
            Err(Problem::Ipv4Broken(Reason::TcpRefused, Phase::Connect))
        );
    }
}
