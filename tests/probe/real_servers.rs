//! Probes third-party MCP servers through the recorder. The probe must detect the right era and
//! leave no session or stream open.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use http::header::AUTHORIZATION;
use model::{CheckId, Era, EraPolicy, Outcome, Reason, Report, Revision, Step, Transport};
use serde_json::{Value, json};
use support::real::{RealServer, fixture, installed, node, python};
use support::{Probe, eventually, failure};
use testbed::free_address;
use testbed::recorder::{Recorder, Tally};

const LOOPBACK: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// The expected behaviour of a server, according to its documentation.
struct Expected {
    /// The label of the row in the results table.
    kind: &'static str,
    path: &'static str,
    policy: EraPolicy,
    revision: Revision,
    transport: Transport,
    has_sessions: bool,
    tool: &'static str,
    arguments: Value,
    token: Option<&'static str>,
}

impl Expected {
    fn new(kind: &'static str, policy: EraPolicy, revision: Revision, has_sessions: bool) -> Self {
        Self {
            kind,
            path: "/mcp",
            policy,
            revision,
            transport: Transport::StreamableHttp,
            has_sessions,
            tool: "",
            arguments: json!({}),
            token: None,
        }
    }

    fn calling(mut self, tool: &'static str, arguments: Value) -> Self {
        (self.tool, self.arguments) = (tool, arguments);
        self
    }

    /// Returns the steps that a probe must take in this era.
    fn steps(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        match self.revision.era() {
            Era::Modern => steps.push(Step::Discover),
            Era::Legacy => {
                // Era detection tries the modern era, unless it has found HTTP+SSE.
                if self.policy == EraPolicy::Auto && self.transport != Transport::HttpSse {
                    steps.push(Step::Discover);
                }
                // The probe falls back to HTTP+SSE if Streamable HTTP is rejected.
                if self.transport == Transport::HttpSse {
                    steps.extend([Step::Initialize, Step::Stream]);
                }
                steps.extend([Step::Initialize, Step::Initialized, Step::Ping]);
            }
        }
        steps.extend([Step::ToolsList, Step::ToolsCall]);
        // The session that era detection opens on a modern server is not reported.
        if self.has_sessions && self.revision.era() == Era::Legacy {
            steps.push(Step::Close);
        }
        steps
    }

    fn probe(&self, url: &str) -> Probe {
        let mut probe = Probe::of(url).calling(self.tool, &self.arguments);
        probe.plan.era = self.policy;
        probe.examines_walls = false;
        if let Some(token) = self.token {
            probe = with_bearer(probe, token);
        }
        probe
    }
}

fn with_bearer(mut probe: Probe, token: &str) -> Probe {
    let value = model::header::value(&format!("Bearer {token}")).unwrap();
    probe.headers.insert(AUTHORIZATION, value);
    probe.plan.has_credential = true;
    probe
}

/// Returns the number of probes per server, which `PARALLAX_PROBES` overrides.
fn probes() -> usize {
    let value = std::env::var("PARALLAX_PROBES");
    value.map_or(20, |value| value.parse().unwrap())
}

/// Probes a server repeatedly through the recorder, and checks the reports and the recorder's
/// counts.
async fn check(server: &RealServer, expected: Expected) -> Report {
    let recorder = Recorder::start(LOOPBACK, server.address()).await.unwrap();
    let report = check_through(&recorder, &expected).await;
    let token = format!(
        "Authorization: Bearer {}",
        expected.token.unwrap_or("unused")
    );
    let found = crate::tool_review::probe(&report.url.to_string(), &["-H", &token]).await;
    assert_eq!(found["tool_review"]["findings"], json!([]), "{found:#}");

    let call = format!("{}={}", expected.tool, expected.arguments);
    let flags = [
        "-H",
        &token,
        "--call",
        &call,
        "--require-client=claude,gemini,openai,vscode",
    ];
    let required = crate::tool_review::probe(&report.url.to_string(), &flags).await;
    assert_eq!(required["outcome"]["kind"], "ok", "{required:#}");
    report
}

async fn check_through(recorder: &Recorder, expected: &Expected) -> Report {
    let url = format!("http://{}{}", recorder.address(), expected.path);
    let (runs, mut times, mut last) = (probes(), Vec::new(), None);
    let dialer = expected.probe(&url).dialer();
    for _ in 0..runs {
        let (report, _) = expected.probe(&url).run_with_dialer(&dialer).await;
        assert_eq!(report.outcome, Outcome::Ok, "{report:#?}");
        assert_eq!(
            report.protocol_version,
            Some(expected.revision),
            "{report:#?}"
        );
        assert_eq!(report.era, Some(expected.revision.era()));
        assert_eq!(report.transport, Some(expected.transport));
        let steps: Vec<Step> = report.steps.iter().map(|step| step.step).collect();
        assert_eq!(steps, expected.steps(), "{report:#?}");
        times.push(report.total_us);
        last = Some(report);
    }
    let tally = recorder.tally();
    assert_eq!(
        tally.sessions_opened(),
        if expected.has_sessions { runs } else { 0 }
    );
    assert_eq!(tally.sessions_left(), Vec::<String>::new());
    eventually("every GET stream is closed", || {
        tally.streams().0 == tally.streams().1
    })
    .await;
    print_row(expected, tally, times);
    last.unwrap()
}

/// Prints the figures of one server.
fn print_row(expected: &Expected, tally: &Tally, mut times: Vec<u64>) {
    times.sort_unstable();
    let millis = |percent: usize| {
        let us = times[(times.len() - 1) * percent / 100];
        format!("{}.{}", us / 1000, us % 1000 / 100)
    };
    let ((opened, closed), sessions) = (tally.streams(), tally.sessions_opened());
    let left = tally.sessions_left().len();
    println!(
        "| {} | {} | {} | {} | {} | {sessions} / {left} | {opened} / {} | {} | {} |",
        expected.kind,
        expected.policy,
        expected.revision,
        times.len(),
        tally.requests(),
        opened - closed,
        millis(50),
        millis(95),
    );
}

fn everything(real: &Path, mode: &str) -> RealServer {
    let mut command = node(real);
    let package = "everything/node_modules/@modelcontextprotocol/server-everything/dist/index.js";
    command.arg(real.join(package));
    RealServer::start(command, &[mode])
}

#[tokio::test]
async fn server_everything_streamable() {
    let Some(real) = installed() else { return };
    let server = everything(&real, "streamableHttp");
    let expected = Expected::new("everything", EraPolicy::Auto, Revision::V2025_11_25, true);
    let report = check(
        &server,
        expected.calling("echo", json!({ "message": "hi" })),
    )
    .await;
    assert_eq!(report.server.unwrap().name, "mcp-servers/everything");
}

#[tokio::test]
async fn server_everything_http_sse() {
    let Some(real) = installed() else { return };
    let server = everything(&real, "sse");
    // Clients offer their newest revision on this transport too, and the server accepts it.
    let (policy, revision) = (EraPolicy::Auto, Revision::V2025_11_25);
    let mut expected = Expected::new("everything, HTTP+SSE", policy, revision, false);
    (expected.path, expected.transport) = ("/sse", Transport::HttpSse);
    check(
        &server,
        expected.calling("echo", json!({ "message": "hi" })),
    )
    .await;
}

#[tokio::test]
async fn typescript_sdk_dual() {
    let Some(real) = installed() else { return };
    let mut command = node(&real);
    command.arg(real.join("typescript/server.mjs"));
    let server = RealServer::start(command, &["{port}"]);
    for (policy, revision) in [
        (EraPolicy::Auto, Revision::V2026_07_28),
        (EraPolicy::Modern, Revision::V2026_07_28),
        (EraPolicy::Legacy, Revision::V2025_11_25),
    ] {
        let expected = Expected::new("TypeScript SDK, dual", policy, revision, false);
        let report = check(
            &server,
            expected.calling("distance", json!({ "x": 3, "y": 4 })),
        )
        .await;
        assert_eq!(report.server.unwrap().version, "1.2.3");
    }
}

#[tokio::test]
async fn typescript_sdk_modern_only() {
    let Some(real) = installed() else { return };
    let mut command = node(&real);
    command.arg(real.join("typescript/server.mjs"));
    let server = RealServer::start(command, &["{port}", "reject"]);
    let (policy, revision) = (EraPolicy::Auto, Revision::V2026_07_28);
    let expected = Expected::new("TypeScript SDK, modern only", policy, revision, false);
    check(
        &server,
        expected.calling("distance", json!({ "x": 1, "y": 0 })),
    )
    .await;
    let mut probe = Probe::of(&format!("http://{}/mcp", server.address()));
    probe.plan.era = EraPolicy::Legacy;
    let report = probe.report().await;
    assert_eq!(
        failure(&report),
        (Step::Initialize, Reason::McpVersionUnsupported)
    );
}

#[tokio::test]
async fn python_sdk_with_sessions_and_json() {
    let Some(real) = installed() else { return };
    for (kind, mode) in [
        ("Python SDK, sessions", &["{port}"][..]),
        ("Python SDK, JSON", &["{port}", "json"]),
        ("Python SDK, stateless", &["{port}", "stateless"]),
    ] {
        let mut command = python(&real);
        command.arg(fixture("python_server.py"));
        let server = RealServer::start(command, mode);
        let has_sessions = !mode.contains(&"stateless");
        for (policy, revision, sessions) in [
            (EraPolicy::Auto, Revision::V2026_07_28, has_sessions),
            (EraPolicy::Legacy, Revision::V2025_11_25, has_sessions),
        ] {
            let expected = Expected::new(kind, policy, revision, sessions);
            let arguments = json!({ "left": 6, "right": 7 });
            check(&server, expected.calling("multiply", arguments)).await;
        }
        let url = format!("http://{}/mcp", server.address());
        let report = Probe::of(&url).calling("fail", &json!({})).report().await;
        assert_eq!(failure(&report), (Step::ToolsCall, Reason::ToolError));
        assert_eq!(report.era, Some(Era::Modern));
        // The server redirects to the URL without the slash, and clients follow the redirect.
        let report = Probe::of(&format!("{url}/")).report().await;
        let checks = vec![CheckId::HttpRedirect];
        assert_eq!(report.outcome, Outcome::Degraded { checks });
    }
}

#[tokio::test]
async fn python_sdk_with_bearer_authentication() {
    let Some(real) = installed() else { return };
    let mut command = python(&real);
    command.arg(fixture("python_walled.py"));
    // The server's metadata contains its own URL, so it needs the recorder's port.
    let address = free_address();
    let recorder = Recorder::start(LOOPBACK, address).await.unwrap();
    let public = recorder.address().port().to_string();
    let _server = RealServer::start_at(address, command, &["{port}", &public]);
    let url = format!("http://{}/mcp", recorder.address());
    let dialer = Probe::of(&url).dialer();
    for n in 0..probes() {
        let mut probe = Probe::of(&url);
        // Check the metadata only once, because the issuer's name does not resolve and that is
        // slow.
        probe.examines_walls = n == 0;
        let (report, _) = probe.run_with_dialer(&dialer).await;
        assert_eq!(failure(&report), (Step::Discover, Reason::AuthRequired));
    }
    assert_eq!(recorder.tally().sessions_opened(), 0);
    for (token, found) in [
        ("weak", Reason::AuthScope),
        ("stale", Reason::AuthTokenRejected),
    ] {
        let mut probe = with_bearer(Probe::of(&url), token);
        probe.examines_walls = false;
        let (report, _) = probe.run_with_dialer(&dialer).await;
        assert_eq!(failure(&report).1, found, "{token}: {report:#?}");
    }
    let kind = "Python SDK, bearer wall";
    for (policy, revision, sessions) in [
        (EraPolicy::Auto, Revision::V2026_07_28, true),
        (EraPolicy::Legacy, Revision::V2025_11_25, true),
    ] {
        let expected = Expected::new(kind, policy, revision, sessions);
        let mut expected = expected.calling("secret", json!({}));
        expected.token = Some("letmein");
        let recorder = Recorder::start(LOOPBACK, address).await.unwrap();
        check_through(&recorder, &expected).await;
    }
}

#[tokio::test]
async fn python_sdk_serves_a_resource_and_a_prompt_in_both_eras() {
    let Some(real) = installed() else { return };
    let mut command = python(&real);
    command.arg(fixture("python_server.py"));
    let server = RealServer::start(command, &["{port}"]);
    let (url, prompt) = (
        format!("http://{}/mcp", server.address()),
        r#"summarize={"topic":"x"}"#,
    );
    for era in ["modern", "legacy"] {
        for (uri, prompt, words) in [
            ("note://greeting", prompt, "healthy"),
            ("note://absent", prompt, "resources/read note://absent"),
            ("note://greeting", "summarize", "prompts/get summarize"),
        ] {
            let flags = [
                "--era",
                era,
                "--list",
                "prompts",
                "--read-resource",
                uri,
                "--get-prompt",
                prompt,
            ];
            let report = crate::tool_review::probe(&url, &flags).await;
            assert!(
                report["summary"].as_str().unwrap().contains(words),
                "{report:#}"
            );
            assert_eq!(
                report["lists"]["prompts"] == 1,
                words == "healthy",
                "{report:#}"
            );
        }
    }
}
