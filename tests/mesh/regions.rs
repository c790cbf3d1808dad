//! On-demand probes through the mesh, using the CLI and the API, including agents that die or
//! disconnect.

use std::path::Path as File;
use std::process::Stdio;

use serde_json::{Value, json};
use support::cli::Cli;
use support::eventually;
use support::mesh::{Agent, Coordinator, config};
use support::process::Daemon;
use support::wait;
use testbed::decoy::Decoy;
use testbed::proxy::{Fault, Path};
use testbed::server::{Dialect, Options, Server};
use tokio::process::{Child, Command};

async fn server() -> Server {
    Server::start(Options::new(Dialect::Legacy)).await.unwrap()
}

/// Waits until an on-demand probe returns a report from each region.
async fn until_ready(coordinator: &Coordinator, url: &str, regions: &[&str]) {
    let body = json!({ "url": url, "regions": regions }).to_string();
    let all_report = async || {
        let response = coordinator.call("POST", "/api/v1/probes", &body).await;
        let has_report = |result: &Value| result["no_report"].is_null();
        response.status == 200
            && response.json()["results"]
                .as_array()
                .is_some_and(|results| results.iter().all(has_report))
    };
    wait::until(25, &format!("agents in {regions:?}"), all_report).await;
}

/// Builds a `parallax probe` command with the coordinator's admin key.
fn probe(coordinator: &Coordinator, folder: &File, args: &[&str]) -> Command {
    let mut command = Cli::in_folder(folder)
        .api(coordinator.bound.http, &coordinator.key)
        .env("MCP_TOKEN", "s3cret-of-the-target")
        .command([&["probe"], args].concat());
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

async fn run(coordinator: &Coordinator, args: &[&str]) -> (i32, String) {
    let folder = tempfile::tempdir().unwrap();
    let output = probe(coordinator, folder.path(), args)
        .output()
        .await
        .unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let printed = text(&output.stdout) + &text(&output.stderr);
    assert!(!printed.contains("s3cret"), "{printed}");
    (output.status.code().unwrap(), printed)
}

async fn reports(coordinator: &Coordinator, args: &[&str]) -> (i32, Value) {
    let (code, printed) = run(coordinator, &[args, &["--output", "json"]].concat()).await;
    let json = serde_json::from_str(&printed).unwrap_or_else(|_| panic!("{code}: {printed}"));
    (code, json)
}

fn requests(server: &Server) -> u64 {
    server.log().methods().values().sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn probes_from_two_regions_and_reports_a_disconnected_one() {
    let server = server().await;
    let coordinator = Coordinator::start().await;
    let eu = Agent::start(&coordinator, "eu-1", "eu").await;
    let free = "127.0.0.1:0".parse().unwrap();
    let path = Path::open(free, coordinator.bound.grpc).unwrap();
    let token = coordinator.token("us-1", "us").await;
    let us = Agent::start_by(agent::Config {
        token: Some(token.parse().unwrap()),
        coordinators: vec![path.address().to_string()],
        ..config()
    });
    let url = server.url();
    until_ready(&coordinator, &url, &["eu", "us"]).await;

    let (code, both) = reports(&coordinator, &[&url, "--regions", "eu,us"]).await;
    assert_eq!((code, &both["verdict"]), (0, &"healthy".into()), "{both:#}");
    for (result, region) in both["results"].as_array().unwrap().iter().zip(["eu", "us"]) {
        assert_eq!(result["region"], region);
        assert_eq!(result["agent"], format!("{region}-1"));
        assert_eq!(result["provider"], "loopback");
        assert_eq!(result["report"]["url"], url);
        assert_eq!(result["report"]["outcome"]["kind"], "ok");
        assert!(result["report"]["steps"].as_array().unwrap().len() > 3);
    }
    let (code, human) = run(
        &coordinator,
        &[&url, "--regions", "all", "--call", "missing"],
    )
    .await;
    assert_eq!(code, 1, "{human}");
    assert!(
        human.contains("from eu/eu-1") && human.contains("tools_call"),
        "{human}"
    );

    // The results go only to the caller. They create no monitor and are not counted as results.
    let metrics = coordinator.call("GET", "/metrics", "").await.body;
    assert!(
        !metrics.contains("parallax_probe_results_total{"),
        "{metrics}"
    );
    assert!(metrics.contains("parallax_coordinator_on_demand_probes_total{result=\"report\"}"));

    path.set(Fault::Reset);
    let is_disconnected = |agents: &Value| agents[1]["connected"] == false;
    coordinator
        .until("the agent is disconnected", is_disconnected)
        .await;
    let (code, cut) = reports(&coordinator, &[&url, "--regions", "eu,us"]).await;
    assert_eq!(
        (code, &cut["verdict"]),
        (5, &"inconclusive".into()),
        "{cut:#}"
    );
    assert_eq!(cut["results"][0]["report"]["outcome"]["kind"], "ok");
    assert_eq!(cut["results"][1]["no_report"]["reason"], "no_agent");
    let enough = ["--regions", "eu,us", "--min-regions-ok", "1", "--quiet"];
    let (code, _) = run(&coordinator, &[&[url.as_str()][..], &enough].concat()).await;
    assert_eq!(code, 0, "--min-regions-ok 1 accepts one region");
    // `--wait` through the mesh stops at its deadline and reports why it stopped.
    let waiting = [&url, "--regions", "us", "--wait", "1s", "--interval=300ms"];
    let (code, waited) = reports_with_wait(&coordinator, &waiting).await;
    assert_eq!(
        (code, &waited["wait"]["end"]),
        (5, &"time_up".into()),
        "{waited:#}"
    );
    let log = server.log();
    assert_eq!(log.sessions_opened(), log.sessions_closed());
    us.stop().await;
    eu.stop().await;
    coordinator.stop().await;
}

/// Like [`reports`], but parses only stdout, because `--wait` prints its progress to stderr.
async fn reports_with_wait(coordinator: &Coordinator, args: &[&str]) -> (i32, Value) {
    let folder = tempfile::tempdir().unwrap();
    let mut command = probe(coordinator, folder.path(), args);
    let output = command.args(["--output", "json"]).output().await.unwrap();
    let json = serde_json::from_slice(&output.stdout);
    let json = json.unwrap_or_else(|_| panic!("{output:?}"));
    (output.status.code().unwrap(), json)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wait_repeats_only_the_calls_of_marked_tools() {
    let coordinator = Coordinator::start().await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;
    for (is_read_only, expected) in [(true, 5), (false, 3)] {
        let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
        let (schema, hints) = (
            json!({ "type": "object" }),
            json!({ "readOnlyHint": is_read_only }),
        );
        let tool = json!({ "name": "echo", "inputSchema": schema, "annotations": hints });
        server.script(|script| script.tools = Some(vec![tool]));
        let url = server.url();
        until_ready(&coordinator, &url, &["eu"]).await;

        let options =
            "--regions eu --call echo --arg text=hi --wait 60s --interval 1ms --consecutive 5";
        let args = Vec::from_iter([url.as_str()].into_iter().chain(options.split(' ')));
        let (code, waited) = reports_with_wait(&coordinator, &args).await;
        assert_eq!(code, 0, "{waited:#}");
        assert_eq!(server.log().methods()["tools/call"], expected);
        assert_eq!(waited["wait"]["partial_attempts"], 5 - expected);
        assert!(waited["results"].to_string().contains("tools_call"));
    }
}

/// Starts an agent as a process, so that it can be killed.
async fn process(coordinator: &Coordinator, folder: &File, name: &str, region: &str) -> Daemon {
    let (token, state) = (folder.join(name), folder.join(format!("{name}.state")));
    std::fs::write(&token, coordinator.token(name, region).await).unwrap();
    let args = [
        "--token-file",
        token.to_str().unwrap(),
        "--state-dir",
        state.to_str().unwrap(),
        "--allow",
        "127.0.0.0/8",
        "--resolver",
        "127.0.0.1:9",
        "--canaries",
        "",
    ];
    Daemon::start("parallax-agent", &args, &folder.join(format!("{name}.log")))
}

async fn until_calls(server: &Server, method: &str) {
    eventually("the probe hangs", || {
        server.log().methods().contains_key(method)
    })
    .await;
}

async fn wait_for_json(child: Child) -> (i32, Value) {
    let output = child.wait_with_output().await.unwrap();
    let json = serde_json::from_slice(&output.stdout);
    let json = json.unwrap_or_else(|_| panic!("{output:?}"));
    (output.status.code().unwrap(), json)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_agent_is_reported_lost_and_killed_caller_cancels_the_probe() {
    let server = server().await;
    let coordinator = Coordinator::start().await;
    let folder = tempfile::tempdir().unwrap();
    let mut us = process(&coordinator, folder.path(), "us-1", "us").await;
    let eu = process(&coordinator, folder.path(), "eu-1", "eu").await;
    let url = server.url();
    until_ready(&coordinator, &url, &["eu", "us"]).await;
    let before = server.log().methods()["tools/list"];
    server.script(|script| {
        script.hang_on.insert("tools/list".to_owned());
    });

    let long = ["--timeout", "60s", "--step-timeout", "50s"];
    let header = ["--header", "authorization: Bearer ${MCP_TOKEN}"];
    let from = [url.as_str(), "--regions", "us", "--output", "json"];
    let args = [&from[..], &long, &header].concat();
    let caller = probe(&coordinator, folder.path(), &args).spawn().unwrap();
    eventually("the probe hangs", || {
        server.log().methods()["tools/list"] > before
    })
    .await;
    us.kill();
    let (code, lost) = wait_for_json(caller).await;
    assert_eq!(code, 5, "{lost:#}");
    assert_eq!(lost["results"][0]["agent"], "us-1");
    assert_eq!(lost["results"][0]["no_report"]["reason"], "agent_lost");

    // When the caller is killed, the probe is cancelled and closes its session.
    let opened = server.log().sessions_opened();
    let args = [&[url.as_str(), "--regions", "eu"][..], &long].concat();
    let mut caller = probe(&coordinator, folder.path(), &args).spawn().unwrap();
    eventually("another session is open", || {
        server.log().sessions_opened() > opened
    })
    .await;
    caller.kill().await.unwrap();
    // The killed agent's session stays open.
    eventually("the session is closed", || {
        let log = server.log();
        log.sessions_opened() == log.sessions_closed() + 1
    })
    .await;

    // A slow server is reported as a probe timeout, and not as a slow agent.
    let args = [url.as_str(), "--regions", "eu", "--step-timeout", "1s"];
    let (code, slow) = reports(&coordinator, &args).await;
    let failed = &slow["results"][0]["report"]["outcome"];
    assert_eq!(
        (code, &failed["reason"]),
        (6, &"http_timeout_headers".into()),
        "{slow:#}"
    );
    until_calls(&server, "tools/list").await;

    assert!(eu.terminate().await.success());
    for file in list_files(folder.path()) {
        let bytes = std::fs::read(&file).unwrap();
        let secret = b"s3cret-of-the-target";
        let has = bytes.windows(secret.len()).any(|window| window == secret);
        assert!(!has, "{}", file.display());
    }
    coordinator.stop().await;
}

fn list_files(folder: &File) -> Vec<std::path::PathBuf> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(list_files(&path));
        } else {
            files.push(path);
        }
    }
    files
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_demand_probes_honour_retry_after() {
    let server = server().await;
    let coordinator = Coordinator::start().await;
    let eu = Agent::start(&coordinator, "eu-1", "eu").await;
    let url = server.url();
    until_ready(&coordinator, &url, &["eu"]).await;
    server.script(|script| {
        script.status = Some(429);
        script.retry_after = Some("600".to_owned());
    });
    let (code, limited) = reports(&coordinator, &[&url, "--regions", "eu"]).await;
    let outcome = &limited["results"][0]["report"]["outcome"];
    assert_eq!(
        (code, &outcome["reason"]),
        (4, &"rate_limited".into()),
        "{limited:#}"
    );
    let request_count = requests(&server);
    let (code, held) = reports(&coordinator, &[&url, "--regions", "eu"]).await;
    let no_report = &held["results"][0]["no_report"];
    assert_eq!(
        (code, &no_report["reason"]),
        (4, &"held".into()),
        "{held:#}"
    );
    let again = no_report["retry_after_seconds"].as_u64().unwrap();
    assert!((500..=600).contains(&again), "{again}");
    assert_eq!(
        requests(&server),
        request_count,
        "no request was sent during the pause"
    );
    eu.stop().await;
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[expect(clippy::too_many_lines, reason = "one table")]
async fn invalid_on_demand_requests_are_rejected_with_a_fix() {
    let coordinator = Coordinator::start().await;
    let eu = Agent::start(&coordinator, "eu-1", "eu").await;
    coordinator.until_connected("eu-1").await;
    let target = Decoy::bind((Decoy::IP, 0)).unwrap();
    let url = format!("http://{}/mcp", target.address());
    let table = [
        (json!({ "url": url }), "/regions", "no agent is selected"),
        (
            json!({ "url": url, "regions": ["mars"] }),
            "/regions/0",
            "unknown region `mars`; the known regions are eu",
        ),
        (
            json!({ "url": url, "agents": ["x"] }),
            "/agents/0",
            "unknown agent `x`; the known agents are eu-1",
        ),
        (
            json!({ "url": url, "regions": ["eu"], "interval": "10s" }),
            "/interval",
            "applies only to monitors",
        ),
        (
            json!({ "url": url, "regions": ["eu"], "accept_weak": true }),
            "/accept_weak",
            "applies only to monitors",
        ),
        (
            json!({ "url": url, "regions": ["eu"], "speed": 1 }),
            "/speed",
            "is not a field of an on-demand probe",
        ),
        (
            json!({ "url": url, "regions": ["eu"], "agents_per_region": 9 }),
            "/agents_per_region",
            "must be between 1 and 8, but is 9",
        ),
        (
            json!({ "url": url, "regions": ["eu"], "total_timeout": "2m" }),
            "/total_timeout",
            "at most 110s",
        ),
        (
            json!({ "url": url, "regions": ["eu"], "timeout": "1s" }),
            "/timeout",
            "must be between 2s and 120s, but is 1s",
        ),
        (
            json!({ "url": url, "regions": ["eu"], "headers": { "a b": "s3cret" } }),
            "/headers/a b",
            "is not a valid HTTP header name",
        ),
    ];
    for (body, pointer, detail) in table {
        let response = coordinator
            .call("POST", "/api/v1/probes", &body.to_string())
            .await;
        assert_eq!(response.status, 422, "{body}: {}", response.body);
        let errors = &response.json()["errors"];
        assert_eq!(errors[0]["pointer"], pointer, "{errors}");
        assert!(
            errors[0]["detail"].as_str().unwrap().contains(detail),
            "{errors}"
        );
        assert!(!response.body.contains("s3cret"));
    }
    let no_url = r#"{"regions":["eu"]}"#;
    let response = coordinator.call("POST", "/api/v1/probes", no_url).await;
    assert_eq!(response.status, 422, "{}", response.body);
    assert_eq!(target.connections(), 0);
    eu.stop().await;
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn flags_that_agents_do_not_support_are_rejected() {
    let coordinator = Coordinator::start().await;
    let eu = Agent::start(&coordinator, "eu-1", "eu").await;
    coordinator.until_connected("eu-1").await;
    let target = Decoy::bind((Decoy::IP, 0)).unwrap();
    let url = format!("http://{}/mcp", target.address());
    let refused: [(&[&str], i32, &str); 10] = [
        (
            &["--regions", "mars"],
            2,
            "/regions/0: unknown region `mars`; the known regions are eu",
        ),
        (
            &["--regions", "eu", "--proxy", "env"],
            2,
            "--proxy: agents never probe through a proxy",
        ),
        (
            &["--regions", "eu", "--resolver", "127.0.0.1:9"],
            2,
            "--resolver: agents use their own setting",
        ),
        (
            &["--regions", "eu", "--http1"],
            2,
            "--http1: agents always use",
        ),
        (
            &["--regions", "eu", "--all-addresses"],
            2,
            "--all-addresses: agents do not",
        ),
        (
            &["--regions", "eu", "--instance-path", "server=$.name"],
            2,
            "--instance-path: agents do not support this option",
        ),
        (
            &["--regions", "eu", "--baseline", "x"],
            2,
            "--baseline: agents do not return the tool list",
        ),
        (
            &["--regions", "eu", "--timeout", "2m"],
            2,
            "--timeout: a probe from the mesh",
        ),
        (
            &["--regions", "eu", "--repeat", "2"],
            2,
            "cannot be used with",
        ),
        (
            &["--regions", "a b"],
            2,
            "a region name consists of 1 to 64",
        ),
    ];
    for (args, status, message) in refused {
        let (code, printed) = run(&coordinator, &[&[url.as_str()][..], args].concat()).await;
        assert_eq!(code, status, "{args:?}: {printed}");
        assert!(printed.contains(message), "{args:?}: {printed}");
    }
    assert_eq!(target.connections(), 0);
    eu.stop().await;
    coordinator.stop().await;
}

/// Only the agent's own allow list opens a private address, even to a caller with an admin key.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_demand_probe_cannot_reach_address_outside_allow_list() {
    let target = Decoy::bind((Decoy::IP, 0)).unwrap();
    let coordinator = Coordinator::start().await;
    let token = coordinator.token("eu-1", "eu").await;
    let eu = Agent::start_by(agent::Config {
        token: Some(token.parse().unwrap()),
        allow: vec!["127.0.0.1/32".parse().unwrap()],
        ..config()
    });
    let allowed = server().await;
    until_ready(&coordinator, &allowed.url(), &["eu"]).await;
    let url = format!("http://{}/mcp", target.address());
    let (code, blocked) = reports(&coordinator, &[&url, "--regions", "eu"]).await;
    let outcome = &blocked["results"][0]["report"]["outcome"];
    assert_eq!(
        (code, &outcome["reason"]),
        (5, &"dns_blocked_addr".into()),
        "{blocked:#}"
    );
    assert_eq!(target.connections(), 0);
    eu.stop().await;
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn probe_scope_allows_probes_but_not_key_creation() {
    let coordinator = Coordinator::start().await;
    let body = json!({ "url": "https://a.example/mcp", "agents": ["nobody"] }).to_string();
    for (scope, probes, creates) in [("read", 403, 403), ("probe", 422, 403), ("admin", 422, 422)] {
        let request = json!({ "name": scope, "scope": scope }).to_string();
        let created = coordinator.call("POST", "/api/v1/keys", &request).await;
        assert_eq!(created.status, 201, "{}", created.body);
        let key = created.json()["key"].as_str().unwrap().to_owned();
        let to = coordinator.bound.http;
        let send = |path, body| support::http_client::send(to, &key, "POST", path, body);
        assert_eq!(
            send("/api/v1/probes", body.as_str()).await.status,
            probes,
            "{scope}"
        );
        assert_eq!(send("/api/v1/keys", "{}").await.status, creates, "{scope}");
        let read = support::http_client::send(to, &key, "GET", "/api/v1/agents", "").await;
        assert_eq!(read.status, 200, "{scope}");
    }
    coordinator.stop().await;
}
