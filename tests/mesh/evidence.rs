//! Evidence other than failures, through a whole mesh: the edge that an agent reached, hanging
//! probes, confirmation by peers and rejected credentials.

use std::io::Write as _;
use std::net::IpAddr;

use serde_json::{Value, json};
use support::mesh::{Agent, Coordinator, config};
use support::wait;
use testbed::ca::{Ca, Flaw};
use testbed::dns::NameServer;
use testbed::server::{Dialect, Options, Server};

/// A host name that only the test's DNS servers resolve.
const NAME: &str = "mcp.testbed.example";

/// The region and provider of four independent agents.
const LOCATIONS: [(&str, &str); 4] = [("eu", "a"), ("us", "b"), ("ap", "c"), ("sa", "d")];

async fn agents(
    coordinator: &Coordinator,
    settings: impl Fn(usize) -> agent::Config,
) -> Vec<Agent> {
    let mut agents = Vec::new();
    for (at, (region, provider)) in LOCATIONS.iter().enumerate() {
        let name = format!("{region}-{provider}");
        let token = coordinator.token_at(&name, region, provider).await;
        agents.push(Agent::start_by(agent::Config {
            token: Some(token.parse().unwrap()),
            ..settings(at)
        }));
        coordinator.until_connected(&name).await;
    }
    agents
}

fn spec(url: &str) -> Value {
    json!({ "url": url, "interval": "10s", "step_timeout": "2s", "total_timeout": "5s" })
}

/// Waits up to a minute for the response from `path` to satisfy `condition`.
async fn until(coordinator: &Coordinator, path: &str, condition: impl Fn(&Value) -> bool) -> Value {
    let read = async || coordinator.call("GET", path, "").await.json();
    wait::value(60, path, read, condition).await
}

async fn stop(agents: Vec<Agent>, coordinator: Coordinator) {
    for agent in agents {
        agent.stop().await;
    }
    coordinator.stop().await;
}

/// Half of the agents resolve the name to one address and half to the other, as with GeoDNS.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_failing_edge_gives_a_partial_verdict_for_that_edge() {
    let ca = Ca::new().unwrap();
    let mut trusted = tempfile::NamedTempFile::new().unwrap();
    trusted.write_all(ca.pem().as_bytes()).unwrap();
    let mut port = 0;
    let (mut edges, mut names) = (Vec::new(), Vec::new());
    for address in ["127.0.1.1", "127.0.1.2"] {
        let ip: IpAddr = address.parse().unwrap();
        let mut options = Options::new(Dialect::Modern);
        options.bind = (ip, port).into();
        options.tls = Some(ca.server(&[NAME], Flaw::None).unwrap());
        let edge = Server::start(options).await.unwrap();
        port = edge.address().port();
        edges.push(edge);
        names.push(NameServer::start(&[(NAME, &[ip])], 5).await.unwrap());
    }
    let coordinator = Coordinator::start().await;
    let settings = |at: usize| agent::Config {
        name_servers: vec![names[at % 2].address()],
        extra_roots: vec![trusted.path().to_owned()],
        ..config()
    };
    let agents = agents(&coordinator, settings).await;
    let url = format!("https://{NAME}:{port}/mcp");
    coordinator.put("docs", &spec(&url)).await;
    let up = coordinator.until_verdict("docs", "up").await;
    assert_eq!(up["witnesses"]["independent"], 4, "{up:#}");
    edges[1].script(|script| script.status = Some(502));
    let partial = coordinator.until_verdict("docs", "partial").await;
    assert_eq!(partial["scope"], "edge:127.0.1.2", "{partial:#}");
    edges[1].script(|script| script.status = None);
    coordinator.until_verdict("docs", "up").await;
    let transitions = coordinator.transitions("docs").await;
    assert!(
        transitions.iter().all(|(_, _, page)| !page),
        "{transitions:?}"
    );
    stop(agents, coordinator).await;
}

/// Before any probe has timed out, other agents are asked to confirm. The status shows the
/// suspicion, but the verdict does not change.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hanging_target_is_suspected_before_any_timeout() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agents = agents(&coordinator, |_| config()).await;
    let mut long_timeouts = spec(&server.url());
    (
        long_timeouts["step_timeout"],
        long_timeouts["total_timeout"],
    ) = (json!("60s"), json!("120s"));
    coordinator.put("docs", &long_timeouts).await;
    let up = coordinator.until_verdict("docs", "up").await;
    assert!(up["suspected_since"].is_null() && up["suspected_by"].is_null());
    for (region, _) in LOCATIONS {
        coordinator.until_state("docs", region, "ok").await;
    }
    server.script(|script| script.delay_ms = 60_000);
    let path = "/api/v1/monitors/docs/status";
    let is_suspected = |status: &Value| !status["suspected_since"].is_null();
    let status = until(&coordinator, path, is_suspected).await;
    assert_eq!(status["verdict"], "up", "{status:#}");
    assert!(status["suspected_by"]["failing"].as_u64() >= Some(1));
    assert_eq!(status["suspected_by"]["independent"], 4);
    for region in status["regions"].as_array().unwrap() {
        assert_eq!(region["agents"][0]["outcome"]["kind"], "ok", "{status:#}");
    }
    let monitor = "{monitor=\"docs\"}";
    let witnesses = format!("parallax_monitor_suspected_witnesses{monitor}");
    assert!(coordinator.metric(&witnesses).await >= Some(1.0));
    let confirmations = "parallax_coordinator_confirmations_asked_total";
    assert!(coordinator.metric(confirmations).await >= Some(1.0));
    stop(agents, coordinator).await;
}

/// Without canaries, agents confirm their own connectivity by reaching each other.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peers_confirm_an_outage_without_canaries() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let listening = |_| agent::Config {
        peering: agent::Peering::Listen("127.0.0.1:0".parse().unwrap()),
        ..config()
    };
    let agents = agents(&coordinator, listening).await;
    coordinator.put("docs", &spec(&server.url())).await;
    coordinator.until_verdict("docs", "up").await;
    let all_reach_all = |matrix: &Value| {
        let watchers = matrix["agents"].as_array().into_iter().flatten();
        let paths = watchers.flat_map(|watcher| watcher["paths"].as_array().unwrap());
        let is_open = |path: &&Value| path["connected"] == true && path["samples"] != 0;
        paths.filter(is_open).count() == LOCATIONS.len() * (LOCATIONS.len() - 1)
    };
    until(&coordinator, "/api/v1/peers", all_reach_all).await;
    server.script(|script| script.status = Some(500));
    let outage = coordinator.until_verdict("docs", "outage").await;
    assert_eq!(outage["flags"], json!([]), "{outage:#}");
    stop(agents, coordinator).await;
}

/// The verdict's explanation mentions that the credential used to work.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn credential_rejected_everywhere_is_reported() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agents = agents(&coordinator, |_| config()).await;
    let mut with_credential = spec(&server.url());
    with_credential["headers"] = json!({ "X-Api-Key": "s3cret" });
    coordinator.put("docs", &with_credential).await;
    coordinator.until_verdict("docs", "up").await;
    server.script(|script| script.status = Some(401));
    let status_after_rejection = coordinator.until_verdict("docs", "auth_walled").await;
    let flags = status_after_rejection["flags"].as_array().unwrap();
    assert!(
        flags.contains(&json!("credential_refused")),
        "{status_after_rejection:#}"
    );
    let why = status_after_rejection["why"].as_str().unwrap();
    assert!(
        why.starts_with("The monitor's credential used to work but is now rejected"),
        "{why}"
    );
    stop(agents, coordinator).await;
}
