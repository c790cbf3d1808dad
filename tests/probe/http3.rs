//! MCP over HTTP/3 has the same sequence, report and limits as over TCP.

mod mesh;
mod peer;

use std::io::Write as _;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::process::Output;

use dial::{AddressPolicy, Alpn, Origin};
use model::{CheckId, EraPolicy, Outcome, Phase, Reason, Step};
use support::cli::Cli;
use support::{Probe, failure};
use tempfile::NamedTempFile;
use testbed::ca::{Ca, Flaw};
use testbed::decoy::Decoy;
use testbed::server::{Dialect, Options, Server};

struct Site {
    ca: Ca,
    server: Server,
    ca_file: NamedTempFile,
}

impl Site {
    fn new(dialect: Dialect) -> Self {
        Self::named(dialect, &["localhost", "127.0.0.1"])
    }

    fn named(dialect: Dialect, names: &[&str]) -> Self {
        let ca = Ca::new().unwrap();
        let tls = ca.server(names, Flaw::None).unwrap();
        let bind = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let mut ca_file = NamedTempFile::new().unwrap();
        ca_file.write_all(ca.pem().as_bytes()).unwrap();
        Self {
            server: Server::start_h3(dialect, bind, tls).unwrap(),
            ca,
            ca_file,
        }
    }

    fn probe(&self) -> Probe {
        let mut probe = Probe::of(&self.server.url());
        probe.alpn = Alpn::Http3;
        probe.ca_file.push(self.ca_file.path().to_owned());
        probe
    }
}

#[tokio::test]
async fn probe_uses_one_quic_connection() {
    let site = Site::new(Dialect::Modern);
    let probe = site.probe();
    let report = probe
        .calling("echo", &serde_json::json!({ "text": "x" }))
        .report()
        .await;
    assert_eq!(report.outcome, Outcome::Ok, "{report:#?}");
    let connection = report.connection.unwrap();
    assert_eq!(connection.http_version.as_deref(), Some("3"));
    assert_eq!(connection.address, site.server.address().to_string());
    assert_eq!(connection.kernel_rtt_us, None);
    let tls = connection.tls.unwrap();
    assert_eq!(tls.version.as_deref(), Some("1.3"));
    assert_eq!(tls.alpn.as_deref(), Some("h3"));
    assert_eq!(tls.chain[0].names, ["localhost", "127.0.0.1"]);
    let quic = connection.quic.unwrap();
    assert_eq!(quic.version, 1);
    assert_eq!(quic.lost_packets, Some(0));
    assert!(quic.min_rtt_us.unwrap() <= quic.handshake_us);
    // The QUIC handshake is split between the connect and TLS phases.
    let phases = &report.steps[0].phases_us;
    assert!(phases[&Phase::Connect] > 0 && phases[&Phase::Tls] > 0);
    assert!(quic.handshake_us > phases[&Phase::Connect]);
    assert!(report.steps[1..].iter().all(|step| step.warm));
    assert!(report.more_connections.is_empty());
}

#[tokio::test]
async fn session_is_closed() {
    let site = Site::new(Dialect::Legacy);
    let report = site.probe().report().await;
    assert_eq!(report.outcome, Outcome::Ok, "{report:#?}");
    assert!(report.steps.iter().any(|step| step.step == Step::Close));
    let log = site.server.log();
    assert_eq!((log.sessions_opened(), log.sessions_closed()), (1, 1));
}

#[tokio::test]
async fn step_ends_at_its_response_even_if_the_stream_stays_open() {
    let site = Site::new(Dialect::Modern);
    site.server.script(|script| {
        script.stream = true;
        script.leave_open = true;
    });
    let report = site.probe().report().await;
    assert_eq!(report.outcome, Outcome::Ok, "{report:#?}");
}

#[tokio::test]
async fn session_is_closed_after_a_timeout() {
    let site = Site::new(Dialect::Legacy);
    site.server.script(|script| {
        script.hang_on.insert("tools/list".to_owned());
    });
    let mut probe = site.probe();
    probe.plan.era = EraPolicy::Legacy;
    let probe = probe.with_step_timeout(std::time::Duration::from_millis(1500));
    let report = probe.report().await;
    assert_eq!(
        failure(&report),
        (Step::ToolsList, Reason::HttpTimeoutHeaders)
    );
    let log = site.server.log();
    assert_eq!((log.sessions_opened(), log.sessions_closed()), (1, 1));
}

#[tokio::test]
async fn connect_to_sni_and_host_overrides_apply() {
    let site = Site::named(Dialect::Modern, &["green.testbed.example"]);
    let port = site.server.address().port();
    let mut probe = site.probe();
    let url = "https://mcp.testbed.example/mcp";
    probe.plan.url = url.parse().unwrap();
    probe.network.connect_to = vec![format!("::127.0.0.1:{port}").parse().unwrap()];
    probe.network.sni = Some("green.testbed.example".parse().unwrap());
    probe.network.host = Some("blue.testbed.example".parse().unwrap());
    let report = probe.report().await;
    assert_eq!(report.outcome, Outcome::Ok, "{report:#?}");
    let hosts: Vec<String> = site.server.log().hosts().into_iter().collect();
    assert_eq!(hosts, ["blue.testbed.example"]);
}

#[tokio::test]
async fn certificate_for_another_name_is_rejected_and_reported() {
    let site = Site::named(Dialect::Modern, &["green.testbed.example"]);
    let report = site.probe().report().await;
    assert_eq!(failure(&report), (Step::Discover, Reason::TlsCertName));
    let tls = report.connection.unwrap().tls.unwrap();
    assert_eq!(tls.chain[0].names, ["green.testbed.example"]);
}

/// The address policy is checked before any datagram is sent.
#[tokio::test]
async fn address_policy_applies_to_quic() {
    let site = Site::new(Dialect::Modern);
    let mut probe = site.probe();
    probe.origin = Origin::Remote;
    let report = probe.report().await;
    let outcome = report.outcome;
    let Outcome::Inconclusive { reason } = outcome else {
        panic!("{outcome:?}");
    };
    assert_eq!(reason, Reason::DnsBlockedAddr);
    assert_eq!(site.server.log().methods().len(), 0);
}

/// Starts a TCP server with a certificate from `ca` that advertises HTTP/3 at `authority`.
async fn advertising(ca: &Ca, authority: &str) -> Server {
    let mut options = Options::new(Dialect::Modern);
    options.tls = Some(ca.server(&["127.0.0.1"], Flaw::None).unwrap());
    let server = Server::start(options).await.unwrap();
    let value = format!("h3=\"{authority}\"; ma=60");
    server.script(|script| {
        script.headers.insert("alt-svc".to_owned(), value);
    });
    server
}

fn alt_svc_probe(server: &Server, site: &Site) -> Probe {
    let mut probe = Probe::of(&server.url());
    probe.network.alt_svc = true;
    probe.ca_file.push(site.ca_file.path().to_owned());
    probe.calling("echo", &serde_json::json!({ "text": "x" }))
}

/// The alternative is another port on the same host, with a certificate for the origin (RFC 7838
/// §2).
#[tokio::test]
async fn advertised_http3_is_probed_without_tool_calls() {
    let site = Site::new(Dialect::Modern);
    let port = site.server.address().port();
    let server = advertising(&site.ca, &format!(":{port}")).await;
    let report = alt_svc_probe(&server, &site).report().await;
    assert_eq!(report.outcome, Outcome::Ok, "{report:#?}");
    assert!(report.violations().is_empty(), "{report:#?}");
    assert_eq!(report.connection.unwrap().quic, None);
    let http3 = report.http3.unwrap();
    assert_eq!(http3.outcome, Outcome::Ok);
    assert_eq!(http3.authority, format!(":{port}"));
    assert_eq!(http3.address, Some(site.server.address().to_string()));
    assert_eq!(http3.quic.unwrap().version, 1);
    let methods = site.server.log().methods();
    assert!(!methods.is_empty());
    assert!(!methods.contains_key("tools/call"), "{methods:?}");
}

#[tokio::test]
async fn unreachable_advertised_http3_is_a_note() {
    let site = Site::new(Dialect::Modern);
    // A socket that is connected to itself keeps the port reserved and rejects other senders.
    let closed = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    closed.connect(closed.local_addr().unwrap()).await.unwrap();
    let port = closed.local_addr().unwrap().port();
    let server = advertising(&site.ca, &format!(":{port}")).await;
    let report = alt_svc_probe(&server, &site).report().await;
    assert_eq!(report.outcome, Outcome::Ok, "{report:#?}");
    let violations = report.violations();
    assert_eq!(violations.len(), 1, "{violations:?}");
    assert_eq!(violations[0].id, CheckId::NetAltSvc);
    let Outcome::Failed(failure) = &report.http3.as_ref().unwrap().outcome else {
        panic!("{report:#?}");
    };
    assert_eq!(failure.reason, Reason::TcpRefused);
}

/// The target chooses the `Alt-Svc` address, so the address policy applies to it.
#[tokio::test]
async fn address_policy_applies_to_alt_svc() {
    let policy = AddressPolicy::new(vec!["127.0.0.1".parse().unwrap()]);
    assert_alt_svc_blocked(Decoy::IP.into(), Origin::Remote, policy).await;
}

/// Advertises HTTP/3 on the local address `decoy` and asserts that the probe sends nothing to it.
pub(crate) async fn assert_alt_svc_blocked(decoy: IpAddr, origin: Origin, policy: AddressPolicy) {
    let decoy = UdpSocket::bind((decoy, 0)).unwrap();
    decoy.set_nonblocking(true).unwrap();
    let site = Site::new(Dialect::Modern);
    let server = advertising(&site.ca, &decoy.local_addr().unwrap().to_string()).await;
    let mut probe = alt_svc_probe(&server, &site);
    probe.origin = origin;
    probe.policy = policy;
    let report = probe.report().await;
    assert_eq!(report.outcome, Outcome::Ok, "{report:#?}");
    assert!(report.violations().is_empty(), "{report:#?}");
    let outcome = report.http3.unwrap().outcome;
    let reason = Reason::DnsBlockedAddr;
    assert_eq!(outcome, Outcome::Inconclusive { reason });
    let received = decoy.recv(&mut [0; 2048]).map_err(|error| error.kind());
    assert_eq!(received, Err(std::io::ErrorKind::WouldBlock));
}

#[tokio::test]
async fn advertised_http3_is_not_probed_by_default() {
    let site = Site::new(Dialect::Modern);
    let port = site.server.address().port();
    let server = advertising(&site.ca, &format!(":{port}")).await;
    let mut probe = alt_svc_probe(&server, &site);
    probe.network.alt_svc = false;
    let report = probe.report().await;
    assert_eq!(report.alt_svc.len(), 1);
    assert_eq!(report.http3, None);
    assert_eq!(site.server.log().methods().len(), 0);
}

/// Runs `parallax probe` with `args`.
async fn parallax(args: &[&str]) -> Output {
    Cli::local().output([&["probe"], args].concat()).await
}

#[tokio::test]
async fn cli_probes_over_http3() {
    let site = Site::new(Dialect::Modern);
    let url = site.server.url();
    let ca_file = site.ca_file.path().to_str().unwrap();
    let output = parallax(&[&url, "--http3", "--ca-file", ca_file]).await;
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(0), "{text}");
    for expected in ["h3 over QUIC", "QUIC handshake", "QUIC round trip"] {
        assert!(text.contains(expected), "{text}");
    }
}

#[tokio::test]
async fn incompatible_options_are_usage_errors() {
    let https = "https://127.0.0.1:9/mcp";
    let proxy = ["--proxy", "http://127.0.0.1:9"];
    for (args, expected) in [
        (vec!["http://127.0.0.1:9/mcp", "--http3"], "https://"),
        (vec![https, "--http3", proxy[0], proxy[1]], "UDP"),
        (vec![https, "--alt-svc", proxy[0], proxy[1]], "UDP"),
        (vec![https, "--http3", "--http1"], "--http1"),
        (vec![https, "--http3", "--alt-svc"], "--alt-svc"),
        (
            vec![https, "--alt-svc", "--all-addresses"],
            "--all-addresses",
        ),
        (vec![https, "--regions", "eu", "--http3"], "--http3"),
        (vec![https, "--regions", "eu", "--alt-svc"], "--alt-svc"),
    ] {
        let output = parallax(&args).await;
        let text = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{args:?}: {text}");
        assert!(text.contains(expected), "{args:?}: {text}");
        assert!(output.stdout.is_empty(), "{args:?}");
    }
}
