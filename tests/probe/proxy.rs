//! HTTP proxies. A probe uses one only on request, and an agent's connection to the coordinator
//! only if configured. Nothing else uses a proxy.

use std::io::Write as _;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Output;
use std::time::Duration;

use dial::{Origin, Proxy};
use model::{Outcome, Phase, Reason, Report};
use serde_json::json;
use support::cli::Cli;
use support::mesh::Coordinator;
use support::process::Daemon;
use support::{Probe, eventually};
use testbed::ca::{Ca, Flaw};
use testbed::connect_proxy::{ConnectProxy, Manner};
use testbed::server::{Dialect, Options, Server};

/// A name that only the proxy resolves, because these tests have no DNS server.
const NAME: &str = "mcp.testbed.example";
type Args<'a> = &'a [&'a str];
type Variables<'a> = &'a [(&'a str, &'a str)];

/// `user:hunter2`.
const BASIC: &str = "Basic dXNlcjpodW50ZXIy";

fn with_password(proxy: &ConnectProxy) -> String {
    format!("http://user:hunter2@{}", proxy.address())
}

fn probe_via(url: &str, proxy: &str) -> Probe {
    let mut probe = Probe::of(url);
    probe.proxy = Some(proxy.parse().unwrap());
    probe
}

fn inconclusive(report: &Report) -> (Reason, String) {
    let Outcome::Inconclusive { reason } = report.outcome else {
        panic!("expected it to be inconclusive: {report:#?}");
    };
    (reason, report.summary.clone())
}

#[tokio::test]
async fn probe_uses_and_reports_the_proxy() {
    let ca = Ca::new().unwrap();
    let mut options = Options::new(Dialect::Modern);
    options.tls = Some(ca.server(&[NAME], Flaw::None).unwrap());
    let server = Server::start(options).await.unwrap();
    let mut ca_file = tempfile::NamedTempFile::new().unwrap();
    ca_file.write_all(ca.pem().as_bytes()).unwrap();
    let proxy = ConnectProxy::start(Manner::Allow).await.unwrap();
    let target = format!("{NAME}:{}", server.address().port());
    proxy.place(&target, server.address());

    let mut probe = probe_via(&format!("https://{target}/mcp"), &proxy.url());
    probe.ca_file.push(ca_file.path().to_owned());
    let report = probe.report().await;
    assert_eq!(report.outcome, Outcome::Ok, "{report:#?}");
    let connection = report.connection.unwrap();
    assert_eq!(connection.proxy, Some(proxy.address().to_string()));
    assert_eq!(connection.address, proxy.address().to_string());
    assert_eq!(connection.resolved, Vec::<String>::new());
    assert_eq!(connection.kernel_rtt_us, None);
    assert_eq!(connection.tls.unwrap().chain[0].names, [NAME]);
    let phases = &report.steps[0].phases_us;
    for phase in [Phase::Dns, Phase::Connect, Phase::Tls, Phase::Wait] {
        assert!(phases.contains_key(&phase), "{phase}: {phases:?}");
    }
    // HTTP/2 needs only one connection, and the check over HTTP/1.1 another. The proxy resolves the name.
    assert_eq!(proxy.log(), vec![format!("CONNECT {target} HTTP/1.1"); 2]);
}

/// Plain HTTP is tunnelled too, so that the proxy does not interpret or cache it.
#[tokio::test]
async fn plain_targets_are_tunnelled_and_credentials_sent() {
    let server = Server::start(Options::new(Dialect::Legacy)).await.unwrap();
    let proxy = ConnectProxy::start(Manner::Demand(BASIC.to_owned()));
    let proxy = proxy.await.unwrap();
    let probe = probe_via(&server.url(), &with_password(&proxy));
    let report = probe.report().await;
    assert_eq!(report.outcome, Outcome::Ok, "{report:#?}");
    let line = format!("CONNECT {} HTTP/1.1", server.address());
    let log = proxy.log();
    assert!(!log.is_empty() && log.iter().all(|asked| *asked == line));
    let shown = serde_json::to_string(&report).unwrap();
    assert!(!shown.contains("hunter2") && !shown.contains(BASIC));
    let text = inconclusive(&probe_via(&server.url(), &proxy.url()).report().await).1;
    assert!(
        text.contains("requires a user name and password (407)"),
        "{text}"
    );
}

#[tokio::test]
async fn proxy_failure_is_inconclusive() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let proxy = ConnectProxy::start(Manner::Allow).await.unwrap();
    let table = [
        (
            Manner::Demand(BASIC.to_owned()),
            "requires a user name and password",
        ),
        (Manner::Refuse(403), "refused a tunnel to 127.0.0.1:"),
        (Manner::Refuse(504), "with status 504"),
        (Manner::Hang, "no answer after 1.5 s"),
        (Manner::Garbage, "the response is not HTTP"),
        (Manner::HugeHead, "is larger than 8 KiB"),
        (Manner::Close, "proxy 127.0.0.1:"),
    ];
    for (manner, message) in table {
        proxy.set(manner.clone());
        let probe = probe_via(&server.url(), &proxy.url());
        let report = probe
            .with_step_timeout(Duration::from_millis(1500))
            .report()
            .await;
        let (reason, text) = inconclusive(&report);
        assert_eq!(reason, Reason::ProxyFailed, "{manner:?}");
        assert!(text.contains(message), "{manner:?}: {text}");
        assert_eq!(report.steps.len(), 1, "nothing else is tried");
        assert_eq!(report.steps[0].failed_phase, Some(Phase::Connect));
        let connection = report.connection.unwrap();
        assert_eq!(connection.proxy, Some(proxy.address().to_string()));
    }
    let closed = proxy.url();
    drop(proxy);
    for (at, message) in [
        (closed.as_str(), "refused"),
        ("http://proxy.testbed.example:3128", "proxy_failed"),
    ] {
        let probe = probe_via(&server.url(), at).with_step_timeout(Duration::from_secs(1));
        let (reason, text) = inconclusive(&probe.report().await);
        assert_eq!(reason, Reason::ProxyFailed, "{text}");
        assert!(text.contains(message), "{text}");
    }
    assert!(
        server.log().methods().is_empty(),
        "no request reached the server"
    );
}

/// A proxy would bypass the address policy, because it resolves the name itself.
#[tokio::test]
async fn targets_of_remote_origin_are_not_reached_through_a_proxy() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let proxy = ConnectProxy::start(Manner::Allow).await.unwrap();
    let mut probe = probe_via(&server.url(), &proxy.url());
    probe.origin = Origin::Remote;
    let (reason, text) = inconclusive(&probe.report().await);
    assert_eq!(reason, Reason::DnsBlockedAddr, "{text}");
    assert_eq!(proxy.log(), Vec::<String>::new());
}

/// Runs `parallax probe` with only these environment variables. Returns its exit code and its
/// output with line wrapping removed.
fn parallax(url: &str, args: Args<'_>, variables: Variables<'_>) -> (Option<i32>, String) {
    let cli = Cli::local().envs(variables.iter().copied());
    let output = cli
        .command(["probe", url])
        .as_std_mut()
        .args(args)
        .output()
        .unwrap();
    let text = combined_output(&output);
    let words: Vec<&str> = text.split_whitespace().collect();
    (output.status.code(), words.join(" "))
}

fn combined_output(output: &Output) -> String {
    let bytes = [&output.stdout[..], &output.stderr[..]].concat();
    String::from_utf8_lossy(&bytes).into_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cli_uses_a_proxy_only_on_request() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let proxy = ConnectProxy::start(Manner::Demand(BASIC.to_owned()));
    let proxy = proxy.await.unwrap();
    let (url, via) = (server.url(), with_password(&proxy));
    let set = ["http_proxy", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"];
    let set = set.map(|name| (name, via.as_str()));
    let direct: [(Args<'_>, Variables<'_>); 4] = [
        (&[], &set),
        (&["--proxy", "none"], &set),
        (&["--proxy", "env"], &set[1..3]),
        (&["--proxy", "env"], &[set[0], ("NO_PROXY", "127.0.0.0/8")]),
    ];
    for (args, variables) in direct {
        let (code, text) = parallax(&url, args, variables);
        assert_eq!(code, Some(0), "{args:?}: {text}");
        assert!(!text.contains("proxy"), "{args:?}: {text}");
        assert_eq!(proxy.log(), Vec::<String>::new(), "{args:?}");
    }
    let shown = proxy.address().to_string();
    let line = format!("via proxy {shown}; timings include the proxy");
    let field = format!("\"proxy\": \"{shown}\"");
    let asked: [(Args<'_>, Variables<'_>, &str); 3] = [
        (&["--proxy", &via], &[], &line),
        (&["--proxy", "env"], &set[..1], &line),
        (&["--proxy", "env", "--output", "json"], &set[3..], &field),
    ];
    for (n, (args, variables, message)) in asked.into_iter().enumerate() {
        let (code, text) = parallax(&url, args, variables);
        assert_eq!(code, Some(0), "{args:?}: {text}");
        assert!(text.contains(message), "{args:?}: {text}");
        assert!(!text.contains("hunter2"), "{args:?}: {text}");
        assert!(proxy.log().len() > n, "{args:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cli_explains_proxy_errors() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let proxy = ConnectProxy::start(Manner::Refuse(403)).await.unwrap();
    let (url, via) = (server.url(), with_password(&proxy));
    let (code, text) = parallax(&url, &["--proxy", &via], &[]);
    assert_eq!(code, Some(5), "{text}");
    assert!(text.contains("with status 403"), "{text}");
    proxy.set(Manner::Hang);
    let (code, text) = parallax(&url, &["--proxy", &via, "--step-timeout", "1s"], &[]);
    assert_eq!(code, Some(5), "{text}");
    assert!(text.contains("no answer after 1.0 s"), "{text}");
    let table: [(Args<'_>, Variables<'_>, i32, &str); 3] = [
        (
            &["--proxy", "https://u:hunter2@p:1"],
            &[],
            2,
            "parallax: --proxy: https:// proxies are not supported; use",
        ),
        (
            &["--proxy", "u:hunter2@p:none"],
            &[],
            2,
            "parallax: --proxy: invalid proxy URL: the host or port is invalid; use the form",
        ),
        (
            &["--proxy", "env"],
            &[("ALL_PROXY", "socks5://u:hunter2@p:1")],
            7,
            "parallax: ALL_PROXY: SOCKS proxies are not supported; use",
        ),
    ];
    for (args, variables, status, message) in table {
        let (code, text) = parallax(&url, args, variables);
        assert_eq!(code, Some(status), "{text}");
        assert!(text.starts_with(message), "{text}");
        assert!(!text.contains("hunter2"), "{text}");
    }
    let mistyped = "proxy.example.com:3128".parse::<Proxy>();
    assert!(mistyped.is_ok(), "the scheme is optional");
}

fn file_with(folder: &Path, name: &str, text: &str) -> String {
    let path = folder.join(name);
    std::fs::write(&path, text).unwrap();
    path.to_str().unwrap().to_owned()
}

/// Only the proxy can resolve the coordinator's name. The agent reaches its targets and canaries
/// directly.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agent_uses_the_proxy_for_the_coordinator_but_not_for_probes() {
    const MESH: &str = "mesh.testbed.example:7443";
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let spec = json!({ "url": server.url(), "interval": "10s" });
    coordinator.put("docs", &spec).await;
    let proxy = ConnectProxy::start(Manner::Refuse(403)).await.unwrap();
    proxy.place(MESH, coordinator.bound.grpc);
    let folder = tempfile::tempdir().unwrap();
    let via = file_with(
        folder.path(),
        "proxy",
        &format!("{}\n", with_password(&proxy)),
    );

    let mut command = support::process::command("parallax-agent");
    let token = coordinator.token("eu-1", "eu").await;
    command.env("PARALLAX_TOKEN", token);
    // The agent must ignore these variables.
    for name in ["http_proxy", "HTTPS_PROXY", "ALL_PROXY"] {
        command.env(name, proxy.url());
    }
    command.args(["--coordinator", MESH, "--link-proxy-file", &via]);
    command.args(["--allow", "127.0.0.0/8", "--resolver", "127.0.0.1:9"]);
    let canary: SocketAddr = server.address();
    command
        .arg("--in-memory")
        .arg(format!("--canaries={canary}"));
    let agent = Daemon::run(command, &folder.path().join("log"));

    let refused = format!(
        "proxy_failed: proxy {}: refused a tunnel to {MESH} with status 403",
        proxy.address()
    );
    eventually("the agent logs the refusal", || {
        agent.log().contains(&refused)
    })
    .await;
    proxy.set(Manner::Demand(BASIC.to_owned()));
    coordinator.until_state("docs", "eu", "ok").await;
    let line = format!("CONNECT {MESH} HTTP/1.1");
    let log = proxy.log();
    assert!(
        log.len() >= 3,
        "expected a refused, an enrolment and a link request: {log:?}"
    );
    assert!(log.iter().all(|asked| *asked == line), "{log:?}");
    let text = agent.log();
    assert!(!text.contains("hunter2"), "{text}");
    assert!(agent.terminate().await.success());
    coordinator.stop().await;
}

/// Runs `check-config` for an in-memory agent.
fn check_config(args: Args<'_>, variables: Variables<'_>) -> (bool, String) {
    let mut command = support::process::command("parallax-agent");
    command.env_clear().envs(variables.iter().copied());
    command.args(["check-config", "--in-memory"]).args(args);
    let output = command.output().unwrap();
    (output.status.success(), combined_output(&output))
}

#[test]
fn agent_settings_never_show_the_proxy_password() {
    let folder = tempfile::tempdir().unwrap();
    let url = "http://user:hunter2@proxy:3128";
    let secret = file_with(folder.path(), "secret", url);
    let config = file_with(folder.path(), "config", &format!("link-proxy = \"{url}\""));
    let variable = [("PARALLAX_LINK_PROXY", url)];
    let good: [(Args<'_>, Variables<'_>, &str); 4] = [
        (&["--link-proxy", url], &[], "http://***@proxy:3128"),
        (&[], &variable, "http://***@proxy:3128"),
        (&["--config", &config], &[], "http://***@proxy:3128"),
        (&["--link-proxy-file", &secret], &[], "(not set)"),
    ];
    for (args, variables, shown) in good {
        let (is_good, text) = check_config(args, variables);
        assert!(is_good, "{args:?}: {text}");
        let line = text.lines().find(|line| line.starts_with("link-proxy "));
        assert!(line.unwrap().contains(shown), "{args:?}: {text}");
        assert!(!text.contains("hunter2"), "{args:?}: {text}");
    }
    let bad = file_with(folder.path(), "bad", "socks5://u:hunter2@proxy:1");
    let bad: [(Args<'_>, &str); 4] = [
        (
            &["--link-proxy-file", &secret, "--link-proxy", "proxy:1"],
            "link-proxy: cannot be combined with link-proxy-file; set only one",
        ),
        (
            &["--link-proxy-file", &bad],
            "link-proxy-file: SOCKS proxies are not supported; use an HTTP proxy",
        ),
        (
            &["--link-proxy-file", "/no/such"],
            "link-proxy-file: /no/such: No such file",
        ),
        (
            &["--link-proxy", "https://u:hunter2@proxy:1"],
            "link-proxy: https:// proxies are not supported; use",
        ),
    ];
    for (args, message) in bad {
        let (is_good, text) = check_config(args, &[]);
        assert!(!is_good && text.contains(message), "{args:?}: {text}");
        assert!(!text.contains("hunter2"), "{args:?}: {text}");
    }
    // `--help` can show the values of environment variables.
    let mut help = support::process::command("parallax-agent");
    let output = help.arg("--help").env("PARALLAX_LINK_PROXY", url).output();
    assert!(!combined_output(&output.unwrap()).contains("hunter2"));
}
