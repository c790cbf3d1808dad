//! One of three agents runs in a network that has only IPv6. The test's own network is its router.

use std::process::Command;

use serde_json::{Value, json};
use support::process::{self, Daemon};
use support::rig::{ALLOW, Rig, warnings};

use super::until_incident;

const NETWORK: &str = "
    mount -t tmpfs tmpfs /run
    ip netns add v6
    ip link add router type veth peer name host netns v6
    ip addr add fd00::1/64 dev router nodad
    ip link set router up
    echo 1 > /proc/sys/net/ipv6/conf/all/forwarding
    ip route add unreachable fd00:1::/64
    ip -n v6 addr add fd00::2/64 dev host nodad
    ip -n v6 link set host up
    ip -n v6 route add default via fd00::1";

async fn start_without_ipv4(rig: &Rig) -> Daemon {
    let request = json!({ "agent": "ap", "region": "ap", "provider": "c" });
    let token = rig.call("POST", "tokens", &request).await.json();
    std::fs::write(rig.path("ap.token"), token["token"].as_str().unwrap()).unwrap();

    let agent = process::agent(rig.path("ap.token"), rig.path("ap"));
    let mut command = Command::new("ip");
    command
        .args(["netns", "exec", "v6"])
        .arg(agent.get_program())
        .args(agent.get_args())
        .args(["--allow", "127.0.0.0/8,fd00::/8", "--no-peers"]);
    let agent = Daemon::run(command, rig.path("ap.log").as_ref());
    support::eventually("the agent is connected", || agent.log().contains("link up")).await;
    agent
}

#[tokio::test]
async fn an_agent_without_ipv4_costs_the_server_nothing_at_full_size() {
    if !crate::namespace::enter(&["localhost"]) {
        return;
    }
    assert!(
        Command::new("sh")
            .args(["-ec", NETWORK])
            .status()
            .unwrap()
            .success()
    );
    let mut rig = Rig::with_server().await;
    rig.grpc = "[fd00::1]:7443".parse().unwrap();
    rig.start_coordinator(&[]).await;
    let _agents = [
        rig.agent("eu", "eu/a", &ALLOW).await,
        rig.agent("us", "us/b", &ALLOW).await,
        start_without_ipv4(&rig).await,
    ];
    rig.put(json!({ "interval": "10s" })).await;
    rig.put_at(
        "monitors/blind",
        json!({ "interval": "10s", "regions": ["ap"] }),
    )
    .await;
    let behind_router =
        json!({ "url": "http://[fd00:1::9]/mcp", "interval": "10s", "regions": ["ap"] });
    rig.put_at("monitors/behind-router", behind_router).await;

    let warning = until_incident(&rig, 200, "agent_route").await;
    assert_eq!(warning["title"], "Agent ap has no IPv4 route to a server");
    assert!(rig.parallax("agents").await.contains("no IPv4 route"));
    let status = rig.get("monitors/docs/status").await;
    assert_eq!(status["verdict"], "up", "{status:#}");
    assert!(
        warnings(&status).contains("agent ap: the agent's host has no IPv4 route"),
        "{status:#}"
    );
    assert_eq!(
        rig.get("monitors/docs/history").await["total"]["uptime"],
        1.0
    );

    let status = rig.get("monitors/behind-router/status").await;
    assert_eq!(
        [&status["verdict"], &status["reason"]],
        ["outage", "tcp_unreachable"],
        "{status:#}"
    );

    rig.server.kill();
    let is_critical = |list: &Value| list["incidents"][0]["severity"] == "critical";
    rig.until("incidents?monitor=docs", 70, is_critical).await;

    assert_eq!(rig.get("monitors/blind/status").await["verdict"], "unknown");
    let gap = until_incident(&rig, 300, "no_usable_evidence").await;
    assert!(
        gap["summary"].as_str().unwrap().contains("no IPv4 route"),
        "{gap:#}"
    );
}
