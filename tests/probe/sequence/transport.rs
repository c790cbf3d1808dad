//! Proxies and middleware that affect the official SDK clients, over each HTTP version. The expected
//! outcomes are those of the TypeScript and Python clients.

use std::io::Write as _;
use std::time::Duration;

use dial::Alpn;
use model::report::CheckReport;
use model::{CheckId, Class, Client, Outcome, Profile, Reason, Report, Step};
use serde_json::json;
use support::{Probe, failure};
use tempfile::NamedTempFile;
use testbed::ca::{Ca, Flaw};
use testbed::server::{Dialect, Front, Options, Server};

use super::LOOPBACK;

const VERSIONS: [&str; 3] = ["1.1", "2", "3"];
const DIALECTS: [Dialect; 3] = [Dialect::Modern, Dialect::Legacy, Dialect::HttpSse];

struct Site {
    server: Server,
    version: &'static str,
    ca_file: NamedTempFile,
}

impl Site {
    /// Starts a server that the probe reaches over this HTTP version.
    async fn start(dialect: Dialect, front: Front, version: &'static str) -> Self {
        let ca = Ca::new().unwrap();
        let tls = ca.loopback(Flaw::None).unwrap();
        let mut ca_file = NamedTempFile::new().unwrap();
        ca_file.write_all(ca.pem().as_bytes()).unwrap();
        let server = if version == "3" {
            Server::start_h3_behind(dialect, LOOPBACK, tls, Some(front))
        } else {
            let mut options = Options::new(dialect);
            options.tls = (version == "2").then_some(tls);
            Server::start_behind(options, Some(front)).await
        };
        Self {
            server: server.unwrap(),
            version,
            ca_file,
        }
    }

    fn probe(&self) -> Probe {
        let mut probe = Probe::of(&self.server.url()).calling("echo", &json!({ "text": "hi" }));
        probe.ca_file.push(self.ca_file.path().to_owned());
        if self.version == "3" {
            probe.alpn = Alpn::Http3;
        }
        probe
    }

    async fn report(&self) -> Report {
        let report = self.probe().report().await;
        let version = report.connection.as_ref().unwrap().http_version.as_deref();
        assert_eq!(version, Some(self.version));
        report
    }
}

/// Starts a site for each dialect and HTTP version.
async fn sites(dialects: &[Dialect], front: Front) -> Vec<Site> {
    let mut sites = Vec::new();
    for dialect in dialects {
        for version in VERSIONS {
            sites.push(Site::start(*dialect, front, version).await);
        }
    }
    sites
}

/// Asserts that only this check degrades the probe, and that it breaks exactly these clients.
#[track_caller]
fn degraded<'a>(report: &'a Report, id: CheckId, broken: &[Client]) -> &'a CheckReport {
    let checks = vec![id];
    assert_eq!(report.outcome, Outcome::Degraded { checks }, "{report:#?}");
    let check = report.checks.iter().find(|check| check.id == id).unwrap();
    for client in Client::ALL {
        assert_eq!(check.breaks(*client), broken.contains(client), "{check:?}");
    }
    check
}

fn failure_detail(report: &Report) -> &str {
    report.failed_step().unwrap().detail.as_deref().unwrap()
}

fn requests(report: &Report) -> u64 {
    let steps = report.steps.iter();
    steps.map(|step| u64::from(step.exchanges)).sum()
}

#[tokio::test]
async fn gzip_is_requested_and_decoded() {
    for site in sites(&DIALECTS, Front::Gzip).await {
        for streams in [false, true] {
            site.server
                .script(|script| (script.stream, script.leave_open) = (streams, streams));
            let report = site.report().await;
            assert_eq!(report.outcome, Outcome::Ok, "{report:#?}");
            assert_eq!((report.tools, report.violations().len()), (Some(5), 0));
        }
    }
}

#[tokio::test]
async fn compressor_that_buffers_an_event_stream_fails() {
    for site in sites(&[Dialect::HttpSse], Front::BufferingGzip).await {
        let probe = site.probe().with_step_timeout(Duration::from_secs(2));
        let report = probe.report().await;
        assert_eq!(failure(&report), (Step::Stream, Reason::McpSseStalled));
        let detail = failure_detail(&report);
        assert!(detail.contains("exclude text/event-stream"), "{detail}");
    }
}

#[tokio::test]
async fn unrequested_brotli_breaks_only_python() {
    for site in sites(&DIALECTS[..2], Front::BrotliList).await {
        let report = site.report().await;
        degraded(&report, CheckId::HttpEncoding, &[Client::Python]);
        assert_eq!(report.tools, Some(5));
    }
}

/// Clients read a list of any size, so a limit of the probe is not the server's fault.
#[tokio::test]
async fn a_long_list_of_different_tools_is_inconclusive() {
    // One response above 4 MiB, as JSON and as an event, and pages that add up to more than 16 MiB.
    for (count, page_size, stream) in [(50, 50, false), (50, 50, true), (200, 20, false)] {
        let site = Site::start(Dialect::Modern, Front::Gzip, "1.1").await;
        site.server.script(|script| {
            let tool = |n| {
                json!({ "name": format!("t{n}"), "inputSchema": { "type": "object" },
                    "description": " ".repeat(100 << 10) })
            };
            script.tools = Some((0..count).map(tool).collect());
            (script.page_size, script.stream) = (page_size, stream);
        });
        let mut probe = site.probe().with_step_timeout(Duration::from_secs(60));
        probe.plan.total_timeout = Duration::from_secs(90);
        let report = probe.report().await;
        let reason = Reason::BudgetExceeded;
        let summary = &report.summary;
        assert_eq!(
            report.outcome,
            Outcome::Inconclusive { reason },
            "{summary}"
        );
    }
}

/// Each page is small on the wire and below the limit for one response.
#[tokio::test]
async fn decompressed_pages_count_towards_the_byte_budget() {
    let site = Site::start(Dialect::Modern, Front::Gzip, "1.1").await;
    site.server.script(|script| {
        let tool = |n| {
            json!({ "name": format!("t{n}"), "inputSchema": { "type": "object" },
                "description": " ".repeat(3 << 20) })
        };
        script.tools = Some((0..7).map(tool).collect());
        script.page_size = 1;
    });
    let mut probe = site.probe().with_step_timeout(Duration::from_secs(60));
    probe.plan.total_timeout = Duration::from_secs(90);
    let report = probe.report().await;
    assert_eq!(
        failure(&report),
        (Step::ToolsList, Reason::HttpBodyTooLarge)
    );
    assert!(report.received_bytes < 1 << 20, "{}", report.received_bytes);
}

#[tokio::test]
async fn get_stream_that_blocks_requests_breaks_only_typescript() {
    for site in sites(&[Dialect::Legacy], Front::BlockingGetStream).await {
        let probe = site.probe().with_step_timeout(Duration::from_secs(2));
        let report = probe.report().await;
        degraded(&report, CheckId::SseIdle, &[Client::TypeScript]);
        assert_eq!(site.server.log().methods()["tools/call"], 1);
    }
}

/// The server rejects a second stream, so the idle check and the strict profile must use the first.
#[tokio::test]
async fn get_stream_is_opened_once_and_shares_a_multiplexed_connection() {
    for site in sites(&[Dialect::Legacy], Front::GetStream).await {
        let report = site.report().await;
        assert_eq!(report.outcome, Outcome::Ok, "{report:#?}");
        let served: u64 = site.server.log().methods().values().sum();
        // After HTTP/2, a session is opened and closed over HTTP/1.1.
        let sent = requests(&report) + if site.version == "2" { 2 } else { 0 };
        assert_eq!(sent, served + 1, "the front serves the GET");
        let extra = usize::from(site.version == "1.1");
        assert_eq!(report.more_connections.len(), extra, "{report:#?}");
    }
    for site in sites(&[Dialect::Legacy], Front::GetStream).await {
        let mut probe = site.probe();
        probe.plan.idle = Some(Duration::from_millis(200));
        probe.plan.profile = Profile::Strict;
        let report = probe.report().await;
        for id in [CheckId::SseIdle, CheckId::HttpGet405OrSse] {
            let passed = report.checks.iter().any(|it| it.id == id && it.passed);
            assert!(passed, "{id}: {report:#?}");
        }
    }
}

#[tokio::test]
async fn get_stream_that_requires_authentication_is_ignored() {
    let server = super::server(Dialect::Legacy).await;
    server.script(|script| _ = script.status_on.insert("GET".into(), 401));
    let report = Probe::of(&server.url()).report().await;
    assert_eq!(server.log().methods()["GET"], 1);
    assert_eq!(report.outcome, Outcome::Ok, "{report:#?}");
    assert!(report.auth.is_none(), "{report:#?}");
}

#[tokio::test]
async fn initialize_is_not_repeated_with_another_revision() {
    for site in sites(&DIALECTS[1..], Front::NoNegotiation).await {
        let report = site.report().await;
        assert_eq!(failure(&report).0, Step::Initialize, "{report:#?}");
        assert!(!site.server.log().methods().contains_key("tools/list"));
    }
}

#[tokio::test]
async fn dns_rebinding_refusal_is_not_an_authentication_failure() {
    for site in sites(&DIALECTS, Front::RefusesHost).await {
        let report = site.report().await;
        assert_eq!(failure(&report).1.class(), Class::Http);
        let detail = failure_detail(&report);
        assert!(detail.contains("allowed hosts"), "{detail}");
    }
}

#[tokio::test]
async fn redirects_are_followed_at_every_step_up_to_the_limits_of_the_clients() {
    for site in sites(&DIALECTS, Front::Redirects(5)).await {
        degraded(&site.report().await, CheckId::HttpRedirect, &[]);
        let log = site.server.log();
        assert_eq!(log.sessions_opened(), log.sessions_closed());
    }
    let site = Site::start(Dialect::Legacy, Front::Redirects(6), "1.1").await;
    let report = site.report().await;
    degraded(&report, CheckId::HttpRedirect, &[Client::TypeScript]);
    let site = Site::start(Dialect::Legacy, Front::Redirects(21), "1.1").await;
    let report = site.report().await;
    assert_eq!(failure(&report), (Step::Discover, Reason::HttpRedirect));
    assert_eq!(requests(&report), 21);
}

#[tokio::test]
async fn upgrade_to_https_is_followed_without_the_users_headers() {
    let moved = Front::MovedTo("https://localhost/mcp");
    let plain = Site::start(Dialect::Modern, moved, "1.1").await;
    let secure = Site::start(Dialect::Modern, Front::Gzip, "2").await;
    let probe = || {
        let mut probe = Probe::of("http://localhost/mcp").header("authorization", "Bearer t");
        probe.ca_file.push(secure.ca_file.path().to_owned());
        probe.examines_walls = false;
        for (port, site) in [(80, &plain), (443, &secure)] {
            let rule = format!("localhost:{port}:{}", site.server.address());
            probe.network.connect_to.push(rule.parse().unwrap());
        }
        probe
    };
    let mut with_credential = probe();
    with_credential.plan.has_credential = true;
    let report = with_credential.report().await;
    assert_eq!(failure(&report), (Step::Discover, Reason::HttpRedirect));
    assert!(secure.server.log().methods().is_empty());
    degraded(&probe().report().await, CheckId::HttpRedirect, &[]);
    // The server now rejects requests that lack the header.
    secure.server.script(|script| script.walled = true);
    assert_eq!(failure(&probe().report().await).1, Reason::AuthRequired);
}

#[tokio::test]
async fn required_cookie_breaks_only_typescript_and_its_value_is_not_reported() {
    for site in sites(&DIALECTS, Front::StickyCookie).await {
        let report = site.report().await;
        let check = degraded(&report, CheckId::SessStable, &[Client::TypeScript]);
        assert!(check.detail.as_ref().unwrap().contains("cookie `route`"));
        let json = serde_json::to_string(&report).unwrap();
        assert!(!json.contains(Front::COOKIE_VALUE), "{json}");
        let log = site.server.log();
        assert_eq!(log.sessions_opened(), log.sessions_closed());
    }
}
