//! Repeats the probe over HTTP/3 if the server advertises it in `Alt-Svc` (RFC 9114 §3.1.1).

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use dial::{Alpn, Dialer, Endpoint, Origin};
use mcp::{Findings, Plan};
use model::report::{Alternative, Http3Report};
use model::{CheckId, Outcome, Step};
use tokio_util::sync::CancellationToken;
use url::{Host, Url};

use crate::driver;
use crate::job::Job;
use crate::report::{self, Probed};

/// Probes the first advertised HTTP/3 alternative in the time left over from the first probe, which
/// lasted `took`. Returns `None` if there is no valid alternative or too little time.
pub(crate) async fn probe(
    dialer: &Dialer,
    job: &Job,
    endpoint: &Endpoint,
    probed: &Probed,
    took: Duration,
    cancel: &CancellationToken,
) -> Option<Http3Report> {
    let mut advertised = probed.facts.alt_svc.iter();
    let alternative = advertised.find(|item| item.protocol == "h3")?;
    let (host, port) = host_and_port(alternative)?;
    let mut job = job.clone();
    job.plan = job.plan.for_side_session();
    job.plan.total_timeout = remaining_time(&job.plan, took)?;
    job.plan.idle = None;
    job.alpn = Alpn::Http3;
    job.health = None;
    job.network.tls_resumption = false;
    // Only the transport is being tested, and tool calls must not run twice.
    job.plan.calls.clear();
    job.plan.calls_read_only = false;
    let mut dialer = dialer.clone();
    // A host named by the server is untrusted input, so apply the remote address policy.
    if host.is_some() {
        let address = probed.facts.connection.as_ref()?.address.parse();
        let address: Option<IpAddr> = address.ok().map(|address: SocketAddr| address.ip());
        dialer = dialer.led_by(address, job.origin);
        job.origin = Origin::Remote;
    }
    let endpoint = endpoint.clone().advertised(host, port);
    let second = driver::run_sequence(&dialer, &job, Some(endpoint), None, cancel).await;
    let report = report::assemble(*second, None).report;
    let connection = report.connection;
    Some(Http3Report {
        authority: alternative.authority.clone(),
        address: connection.as_ref().map(|item| item.address.clone()),
        quic: connection.and_then(|item| item.quic),
        outcome: report.outcome,
        summary: report.summary,
        total_us: report.total_us,
    })
}

/// Returns the time left for a second probe. Returns `None` if that is less than twice the first
/// probe's duration, because a failure could then be caused by lack of time.
fn remaining_time(plan: &Plan, took: Duration) -> Option<Duration> {
    // Time spent holding an idle stream does not count towards the total timeout.
    let idle = plan.idle.unwrap_or_default().min(Plan::MAX_IDLE);
    let took = took.saturating_sub(idle);
    let remaining = plan.total_timeout.saturating_sub(took);
    (remaining >= took * 2).then_some(remaining)
}

/// Parses the alternative's `host:port`. An absent host means the target's own (RFC 7838 §3).
fn host_and_port(alternative: &Alternative) -> Option<(Option<Host<String>>, u16)> {
    let (host, port) = alternative.authority.rsplit_once(':')?;
    let port = port.parse().ok().filter(|port| *port != 0)?;
    if host.is_empty() {
        return Some((None, port));
    }
    // Parse the host with the URL parser, as everywhere else.
    let url = Url::parse(&format!("https://{host}/")).ok()?;
    let is_bare = url.username().is_empty() && url.password().is_none() && url.port().is_none();
    let host = url.host().filter(|_| is_bare)?.to_owned();
    Some((Some(host), port))
}

/// Checks that the advertised HTTP/3 endpoint works. An inconclusive probe skips the check.
pub(crate) fn examine(report: &Http3Report, findings: &mut Findings) {
    let passed = match &report.outcome {
        Outcome::Ok | Outcome::Degraded { .. } => true,
        Outcome::Failed(_) => false,
        Outcome::Inconclusive { .. } => return,
    };
    let detail = format!(
        "Alt-Svc advertises HTTP/3 at {}, but a probe over it failed: {}",
        report.authority, report.summary
    );
    findings.demand(passed, CheckId::NetAltSvc, Step::Close, detail);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(authority: &str) -> Option<(Option<String>, u16)> {
        let alternative = Alternative {
            protocol: "h3".to_owned(),
            authority: authority.to_owned(),
            max_age_seconds: 60,
        };
        host_and_port(&alternative).map(|(host, port)| (host.map(|host| host.to_string()), port))
    }

    #[test]
    fn both_probes_share_the_total_timeout() {
        let s = Duration::from_secs;
        let url = "https://mcp.example.com/mcp".parse().unwrap();
        let mut plan = Plan::new(url, mcp::ClientInfo::parallax());
        plan.total_timeout = s(30);
        // The first probe's duration, then the time left without and with a 60 s idle stream.
        let table = [
            (0, Some(s(30)), Some(s(30))),
            (1, Some(s(29)), Some(s(30))),
            (10, Some(s(20)), Some(s(30))),
            (11, None, Some(s(30))),
            (61, None, Some(s(29))),
            (71, None, None),
        ];
        for (took, expected, idle) in table {
            plan.idle = None;
            assert_eq!(remaining_time(&plan, s(took)), expected, "{took} s");
            plan.idle = Some(s(60));
            assert_eq!(
                remaining_time(&plan, s(took)),
                idle,
                "{took} s with an idle stream"
            );
        }
    }

    #[test]
    fn parses_authority_with_optional_host() {
        assert_eq!(parse(":443"), Some((None, 443)));
        let named = |host: &str, port| Some((Some(host.to_owned()), port));
        assert_eq!(
            parse("alt.example.com:8443"),
            named("alt.example.com", 8443)
        );
        assert_eq!(parse("[2001:db8::7]:1"), named("[2001:db8::7]", 1));
        for bad in [
            "", "443", ":", ":0", ":65536", "a b:1", "u@h:1", "a/b:1x", "h:2:1",
        ] {
            assert_eq!(parse(bad), None, "{bad}");
        }
    }
}
