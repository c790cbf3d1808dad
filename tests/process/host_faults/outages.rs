//! Tests that a fault of an agent hides no outage. Some agents run in a second network, whose router is
//! the test's own.

use std::net::{IpAddr, SocketAddr};
use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use support::process::{self, Daemon};
use support::rig::{ALLOW, Canaries, Rig};
use support::wait;
use testbed::ca::{Ca, Flaw};
use testbed::dns::NameServer;
use testbed::receivers::{Receiver, Service};
use testbed::server::{Dialect, Options, Server};

const ROUTER: &str = "10.9.0.1";
const CANARY: &str = "canary.example.net";
/// The site has only IPv4. Its server is at 10.9.1.1.
const NETWORK: &str = "
    mount -t tmpfs tmpfs /run
    ip netns add site
    ip link add router type veth peer name uplink netns site
    ip addr add 10.9.0.1/24 dev router
    ip addr add fd00::1/128 dev lo nodad
    ip link set router up
    ip -n site link set lo up
    ip -n site addr add 10.9.1.1/32 dev lo
    ip -n site addr add 10.9.0.2/24 dev uplink
    ip -n site link set uplink up
    ip -n site route add default via 10.9.0.1
    ip route add 10.9.1.1 via 10.9.0.2";

fn shell(script: &str) {
    let status = Command::new("sh").args(["-ec", script]).status();
    assert!(status.unwrap().success(), "{script}");
}

fn in_site(inner: &Command) -> Command {
    let mut command = Command::new("ip");
    command.args(["netns", "exec", "site"]);
    command.arg(inner.get_program()).args(inner.get_args());
    command
}

/// A coordinator with a chat, and canaries and a name server on the router.
struct Mesh {
    rig: Rig,
    chat: Receiver,
    canaries: Vec<Server>,
    names: Option<NameServer>,
}

impl Mesh {
    async fn start() -> Self {
        shell(NETWORK);
        let mut rig = Rig::with_server().await;
        rig.grpc = format!("{ROUTER}:7443").parse().unwrap();
        rig.start_coordinator(&ALLOW).await;

        let chat = Receiver::start(Service::Slack).await.unwrap();
        rig.call("PUT", "channels/chat", &chat.channel()).await;

        let ca = Ca::new().unwrap();
        std::fs::write(rig.path("canaries.pem"), ca.pem()).unwrap();
        let mut canaries = Vec::new();
        for _ in 0..3 {
            let mut options = Options::new(Dialect::Modern);
            options.bind = format!("{ROUTER}:0").parse().unwrap();
            options.tls = Some(ca.server(&[CANARY], Flaw::None).unwrap());
            canaries.push(Server::start(options).await.unwrap());
        }
        Self {
            rig,
            chat,
            canaries,
            names: Some(resolve_to(&[ROUTER, "fd00::1"]).await),
        }
    }

    async fn enrol(&self, name: &str, is_in_site: bool) -> Daemon {
        let request = json!({ "agent": name, "region": name, "provider": name });
        let token = self.rig.call("POST", "tokens", &request).await.json();
        let file = self.rig.path(&format!("{name}.token"));
        std::fs::write(file, token["token"].as_str().unwrap()).unwrap();
        self.start_agent(name, is_in_site).await
    }

    async fn start_agent(&self, name: &str, is_in_site: bool) -> Daemon {
        let rig = &self.rig;
        let canaries = self
            .canaries
            .iter()
            .map(|canary| format!("{CANARY}:{}", canary.address().port()));
        let mut command = process::command("parallax-agent");
        command
            .args(["--resolver", &format!("{ROUTER}:53"), "--no-peers"])
            .args(["--allow", "127.0.0.0/8,10.9.0.0/16,fd00::/8"])
            .args(["--canaries", &Vec::from_iter(canaries).join(",")])
            .args(["--extra-roots", &rig.path("canaries.pem")])
            .args(["--token-file", &rig.path(&format!("{name}.token"))])
            .args(["--state-dir", &rig.path(name)]);
        if is_in_site {
            command = in_site(&command);
        }

        let log = rig.path(&format!("{name}.log"));
        std::fs::write(&log, "").unwrap();
        let agent = Daemon::run(command, log.as_ref());
        support::eventually("the agent is connected", || agent.log().contains("link up")).await;
        agent
    }

    /// Waits until every agent has reached the server of a monitor.
    async fn until_reached(&self, monitor: &str, agents: u64) {
        let route = format!("monitors/{monitor}/status");
        let is_reached = |status: &Value| status["witnesses"]["independent_ok"] == agents;
        self.rig.until(&route, 40, is_reached).await;
    }

    /// Waits for a message whose headline starts with `start`, and returns all of its text.
    async fn until_message(&self, seconds: u64, start: &str) -> String {
        wait::found(seconds, start, async || {
            let mut messages = self.chat.messages().into_iter();
            let found = messages.find(|message| message.headline().contains(start));
            found.map(|message| message.json.to_string())
        })
        .await
    }

    fn headlines(&self) -> Vec<String> {
        let messages = self.chat.messages();
        Vec::from_iter(messages.iter().map(|message| message.headline()))
    }
}

/// Starts a name server that gives these addresses for the server.
async fn resolve_to(addresses: &[&str]) -> NameServer {
    let addresses = Vec::from_iter(addresses.iter().map(|ip| ip.parse::<IpAddr>().unwrap()));
    let bind: SocketAddr = format!("{ROUTER}:53").parse().unwrap();
    let start = async || {
        let names = [("mcp.example.com", &addresses[..]), (CANARY, &[bind.ip()])];
        NameServer::start_at(bind, &names, 0).await.ok()
    };
    wait::found(5, "the name server's port is free", start).await
}

#[tokio::test]
async fn a_name_that_loses_its_ipv4_address_is_the_servers_fault_at_full_size() {
    if !crate::namespace::enter(&["localhost"]) {
        return;
    }
    let mut mesh = Mesh::start().await;
    let mut options = Options::new(Dialect::Modern);
    options.bind = "[::]:8080".parse().unwrap();
    let _server = Server::start(options).await.unwrap();
    let eu = mesh.enrol("eu", true).await;
    let _others = [mesh.enrol("us", true).await, mesh.enrol("ap", false).await];
    let mut spec = json!({ "url": "http://mcp.example.com:8080/mcp", "interval": "10s" });
    mesh.rig.put(spec.clone()).await;
    spec["regions"] = json!(["eu"]);
    mesh.rig.put_at("monitors/alone", spec).await;
    mesh.until_reached("docs", 3).await;
    mesh.until_reached("alone", 1).await;

    // The agent must remember across a restart that it used to reach the server.
    assert!(eu.terminate().await.success());
    mesh.names = None;
    mesh.names = Some(resolve_to(&["fd00::1"]).await);
    let _eu = mesh.start_agent("eu", true).await;

    let page = mesh.until_message(60, "CRITICAL: alone is down").await;
    assert!(page.contains("lost its A record (10.9.0.1)"), "{page}");
    let is_open = |list: &Value| list["incidents"][0]["state"] == "open";
    mesh.rig.until("incidents?monitor=docs", 60, is_open).await;
    let status = mesh.rig.get("monitors/docs/status").await;
    assert_eq!(status["reason"], "dns_no_data", "{status:#}");
    let agents = mesh.rig.parallax("agents").await;
    assert!(!agents.contains("no IPv6 route"), "{agents}");
}

#[tokio::test]
async fn a_swapping_agent_reports_outages_and_successes_at_full_size() {
    if !crate::namespace::enter(&["localhost"]) {
        return;
    }
    let rig = Rig::start(&[]).await;
    let canaries = Canaries::start(&rig).await;
    let agent = rig.agent("eu", "eu/a", &canaries.args()).await;
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    rig.put(json!({ "interval": "10s" })).await;
    let spec = json!({ "url": server.url(), "interval": "10s" });
    rig.put_at("monitors/orders", spec).await;
    rig.until_up().await;

    let pid = Pid::from_raw(agent.pid().cast_signed()).unwrap();
    let swap = async {
        for stall_ms in [1300, 2100, 2900].into_iter().cycle() {
            kill_process(pid, Signal::STOP).unwrap();
            tokio::time::sleep(Duration::from_millis(stall_ms)).await;
            kill_process(pid, Signal::CONT).unwrap();
            tokio::time::sleep(Duration::from_millis(700)).await;
        }
    };
    let story = async {
        let is_lagging = |list: &Value| list["agents"][0]["fault"] == "lag";
        rig.until("agents", 90, is_lagging).await;

        server.script(|script| script.status = Some(503));
        let is_critical = |list: &Value| list["incidents"][0]["severity"] == "critical";
        rig.until("incidents?monitor=orders", 70, is_critical).await;

        server.script(|script| script.status = None);
        let is_up = |status: &Value| status["verdict"] == "up";
        rig.until("monitors/orders/status", 70, is_up).await;
    };
    tokio::select! {
        () = story => {}
        () = swap => unreachable!(),
    }
    kill_process(pid, Signal::CONT).unwrap();

    assert_eq!(rig.get("monitors/docs/status").await["verdict"], "up");
    assert_eq!(
        rig.get("incidents?monitor=docs").await["incidents"],
        json!([])
    );
    let uptime =
        async |name| rig.get(&format!("monitors/{name}/history")).await["total"]["uptime"].as_f64();
    assert_eq!(uptime("docs").await, Some(1.0));
    assert!(uptime("orders").await.unwrap() < 1.0);
}

/// Starts a server in the site.
fn serve_in_site(rig: &Rig) -> Daemon {
    let mut command = process::command("parallax-testbed");
    command.args(["serve", "dual", "--listen", "10.9.1.1:8080"]);
    Daemon::run(in_site(&command), rig.path("site.log").as_ref())
}

#[tokio::test]
async fn late_successes_from_inside_a_cut_off_site_erase_no_outage_at_full_size() {
    if !crate::namespace::enter(&["localhost"]) {
        return;
    }
    let mesh = Mesh::start().await;
    let _server = serve_in_site(&mesh.rig);
    let _agents = [
        mesh.enrol("eu", false).await,
        mesh.enrol("us", false).await,
        mesh.enrol("inside", true).await,
    ];
    let spec = json!({ "url": "http://10.9.1.1:8080/mcp", "interval": "10s" });
    mesh.rig.put(spec).await;
    mesh.until_reached("docs", 3).await;

    shell("ip -n site link set uplink down");
    mesh.until_message(90, "CRITICAL: docs is down").await;
    let is_silent = |list: &Value| list["agents"][1]["fault"] == "silent";
    mesh.rig.until("agents", 90, is_silent).await;
    shell("ip -n site link set uplink up; ip -n site route add default via 10.9.0.1");

    // The agent's backlog arrives before its present results.
    let is_back = |status: &Value| status["witnesses"]["independent_ok"] == 3;
    mesh.rig.until("monitors/docs/status", 120, is_back).await;
    mesh.until_message(200, "RESOLVED: docs").await;
    let transitions = mesh.rig.get("monitors/docs/transitions").await.to_string();
    assert!(!transitions.contains("reached_by"), "{transitions}");
    let headlines = mesh.headlines();
    assert_eq!(headlines.len(), 2, "{headlines:?}");
}

#[tokio::test]
async fn a_route_that_goes_with_its_server_pages_within_two_minutes_at_full_size() {
    if !crate::namespace::enter(&["localhost"]) {
        return;
    }
    let mesh = Mesh::start().await;
    let _server = serve_in_site(&mesh.rig);
    let _agent = mesh.enrol("eu", false).await;
    let spec = json!({ "url": "http://10.9.1.1:8080/mcp", "interval": "30s" });
    mesh.rig.put(spec).await;
    mesh.until_reached("docs", 1).await;

    shell("ip route del 10.9.1.1");
    let page = mesh
        .until_message(120, "CRITICAL: docs has no usable evidence")
        .await;
    assert!(page.contains("route to 10.9.1.1"), "{page}");
    assert!(!page.contains("give the host"), "{page}");
    let history = mesh.rig.get("monitors/docs/history").await;
    assert_eq!(history["total"]["uptime"], 1.0);
}

/// Waits until `docs` has this many records that are counted.
async fn until_probed(rig: &Rig, count: usize, is_counted: impl Fn(&Value) -> bool) {
    let has_enough = |evidence: &Value| {
        let records = evidence["records"].as_array().unwrap().iter();
        records.filter(|record| is_counted(record)).count() >= count
    };
    rig.until("monitors/docs/evidence", 150, has_enough).await;
}

#[tokio::test]
async fn a_resolver_that_becomes_slow_blames_no_server_and_hides_no_outage_at_full_size() {
    if !crate::namespace::enter(&["localhost"]) {
        return;
    }
    let mesh = Mesh::start().await;
    let mut options = Options::new(Dialect::Modern);
    options.bind = "[::]:8080".parse().unwrap();
    let server = Server::start(options).await.unwrap();
    let _agent = mesh.enrol("eu", false).await;
    let url = "http://mcp.example.com:8080/mcp";
    let spec = json!({ "url": url, "interval": "10s", "expect": { "max_total": "1500ms" } });
    mesh.rig.put(spec).await;
    mesh.until_reached("docs", 1).await;

    mesh.names.as_ref().unwrap().late(2000);
    until_probed(&mesh.rig, 4, |record| record["outcome"].is_object()).await;
    let transitions = mesh.rig.get("monitors/docs/transitions").await;
    let verdicts = transitions["transitions"].as_array().unwrap();
    assert_eq!(verdicts.len(), 1, "{transitions:#}");

    server.script(|script| script.status = Some(503));
    mesh.until_message(70, "CRITICAL: docs is down").await;
}

#[tokio::test]
async fn a_copy_that_cannot_reach_the_server_blames_it_for_nothing_at_full_size() {
    if !crate::namespace::enter(&["localhost"]) {
        return;
    }
    let mut mesh = Mesh::start().await;
    assert!(mesh.enrol("eu", false).await.terminate().await.success());
    let folder = mesh.rig.path("");
    shell(&format!(
        "cd {folder}; cp -a eu copy; cp eu.token copy.token"
    ));
    let _original = mesh.start_agent("eu", false).await;
    mesh.rig.put(json!({ "interval": "10s" })).await;
    mesh.until_reached("docs", 1).await;

    // The server is on the original's loopback interface.
    let _copy = mesh.start_agent("copy", true).await;
    let is_excused = |record: &Value| record["outcome"]["kind"] == "inconclusive";
    until_probed(&mesh.rig, 6, is_excused).await;
    let incidents = mesh.rig.get("incidents?monitor=docs").await;
    assert_eq!(incidents["incidents"], json!([]), "{incidents:#}");

    mesh.rig.server.kill();
    mesh.until_message(150, "CRITICAL: docs is down").await;
}
