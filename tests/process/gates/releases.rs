//! A gate decides about the release that it probed, on the evidence that has arrived.

use std::rc::Rc;
use std::time::Duration;

use serde_json::{Value, json};
use support::eventually;
use support::process::Daemon;
use support::rig::{ALLOW, Rig};
use testbed::free_address;
use testbed::proxy::Path;
use testbed::receivers::{Receiver, Service};
use testbed::server::{Dialect, Options, Server};
use tokio::task::LocalSet;

use super::{Api, COORDINATOR, expect, parallax};

/// Starts a coordinator and two independent agents. The coordinator may call local webhooks.
async fn mesh() -> (Rig, [Daemon; 2]) {
    let rig = Rig::start(&[COORDINATOR, ALLOW].concat()).await;
    let agents = [
        rig.agent("a", "eu/a", &ALLOW).await,
        rig.agent("b", "us/b", &ALLOW).await,
    ];
    (rig, agents)
}

/// Starts a server, and registers its monitor.
async fn target(rig: &Rig, name: &str) -> Server {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    register(rig, name, &server).await;
    server
}

/// Registers a monitor whose gates need only a few probes.
async fn register(rig: &Rig, name: &str, server: &Server) {
    let shares = json!({ "acceptable": 0.01, "limit": 0.3 });
    let gate = json!({ "interval": "1s", "warmup": "1s", "for": "3s", "timeout": "1m", "error_rate": shares });
    let spec = json!({ "url": server.url(), "gate": gate });
    rig.put_at(&format!("monitors/{name}"), spec).await;
}

/// Starts a webhook that receives the gate events of one monitor.
async fn webhook(rig: &Rig, monitor: &str) -> Receiver {
    let receiver = Receiver::start(Service::Webhook).await.unwrap();
    let route =
        json!({ "match": { "monitors": [monitor] }, "channels": [monitor], "events": ["gate"] });
    for (kind, spec) in [("channels", receiver.channel()), ("routes", route)] {
        let response = rig.call("PUT", &format!("{kind}/{monitor}"), &spec).await;
        assert_eq!(response.status, 201, "{}", response.body);
    }
    receiver
}

fn rollbacks(receiver: &Receiver) -> Vec<Value> {
    let events = receiver.messages().into_iter().map(|it| it.json);
    events
        .filter(|it| it["type"] == "gate.rollback")
        .map(|it| it["data"].clone())
        .collect()
}

/// Records and gates a deploy, checks the exit status and returns the gate.
async fn deploy(api: &Api, args: &str, code: i32) -> Value {
    let stdout = expect(api, &format!("deploy create {args} --gate -o json"), code).await;
    serde_json::from_str::<Value>(&stdout).unwrap()["gates"][0].take()
}

/// Starts a gate as a controller does, and returns its route.
async fn start(rig: &Rig, request: Value) -> String {
    let response = rig.call("POST", "gates", &request).await;
    assert_eq!(response.status, 201, "{}", response.body);
    format!("gates/{}", response.json()["id"])
}

async fn decided(rig: &Rig, route: &str) -> Value {
    rig.until(route, 120, |gate| gate["decision"] != "pending")
        .await
}

fn has_probes(gate: &Value, count: u64) -> bool {
    gate["evidence"]["errors"]["probes"].as_u64() >= Some(count)
}

async fn same_tag_is_gated_again(rig: &Rig, api: &Api, name: &str, revisions: [&str; 2]) {
    let server = target(rig, name).await;
    let first = deploy(api, &format!("{name} --version latest{}", revisions[0]), 0).await;
    server.script(|script| script.status = Some(500));
    let second = deploy(api, &format!("{name} --version latest{}", revisions[1]), 1).await;
    assert_eq!(
        first["deploy"] == second["deploy"],
        revisions[0] == revisions[1]
    );
}

async fn withdrawn_version_is_not_restored(rig: &Rig, api: &Api) {
    let server = target(rig, "withdrawn").await;
    deploy(api, "withdrawn --version 1", 0).await;
    deploy(api, "withdrawn --version 2", 0).await;
    expect(
        api,
        "deploy create withdrawn --kind rollback --version 1",
        0,
    )
    .await;
    server.script(|script| script.status = Some(500));
    let gate = deploy(api, "withdrawn --version 3", 1).await;
    assert_eq!(gate["last_promoted_version"], "1");
}

async fn promotion_of_mixed_traffic_is_not_repeated(rig: &Rig, api: &Api) {
    let server = target(rig, "shifted").await;
    let args = "shifted --version 2 --revision a --for 6s";
    let alternate = async {
        for version in ["1", "2"].into_iter().cycle() {
            server.script(|script| script.version = version.to_owned());
            tokio::time::sleep(Duration::from_millis(1700)).await;
        }
    };
    let mixed = tokio::select! {
        gate = deploy(api, args, 0) => gate,
        () = alternate => unreachable!(),
    };
    assert_eq!(mixed["findings"]["versions"].as_array().unwrap().len(), 2);

    server.script(|script| script.status = Some(500));
    assert_ne!(deploy(api, args, 1).await["id"], mixed["id"]);
}

async fn removed_tool_rolls_back_until_it_is_approved(rig: &Rig, api: &Api) {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let tool = |name: &str| json!({ "name": name, "inputSchema": { "type": "object" } });
    server.script(|script| script.tools = Some(vec![tool("search"), tool("fetch")]));
    register(rig, "tools", &server).await;
    deploy(api, "tools --version 1", 0).await;

    expect(api, "deploy create tools --version 2", 0).await;
    server.script(|script| script.tools = Some(vec![tool("search")]));
    for _ in 0..2 {
        let gate = deploy(api, "tools --version 2 --for 10s", 1).await;
        assert_eq!(gate["findings"]["changed_tools"], json!(["fetch"]));
    }
    expect(api, "contract approve tools", 0).await;
    deploy(api, "tools --version 2", 0).await;
}

async fn refusals_are_not_promoted(rig: &Rig, api: &Api) {
    let server = target(rig, "refused").await;
    let refuse_half = async {
        loop {
            let listed = server.log().methods().get("tools/list").copied();
            let status =
                (listed.unwrap_or_default() % 4 < 2).then(|| ("tools/list".to_owned(), 403));
            server.script(|script| script.status_on = status.into_iter().collect());
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let gate = tokio::select! {
        gate = deploy(api, "refused --version 1 --timeout 25s", 8) => gate,
        () = refuse_half => unreachable!(),
    };
    assert!(gate["why"].to_string().contains("were refused"), "{gate:#}");
}

async fn unmarked_gate_ends_with_its_release(rig: &Rig, api: &Api) {
    let (server, receiver) = (
        target(rig, "unmarked").await,
        webhook(rig, "unmarked").await,
    );
    let route = start(
        rig,
        json!({ "monitor": "unmarked", "version": "1", "for": "1m" }),
    )
    .await;
    rig.until(&route, 60, |gate| has_probes(gate, 2)).await;
    server.script(|script| script.status = Some(500));
    deploy(api, "unmarked --version 2", 1).await;
    assert_eq!(decided(rig, &route).await["decision"], "inconclusive");
    eventually("the rollback is sent", || !rollbacks(&receiver).is_empty()).await;
    assert_eq!(rollbacks(&receiver)[0]["version"], "2");
}

async fn backdated_marker_disarms_a_gate(rig: &Rig, api: &Api) {
    let server = target(rig, "backdated").await;
    let first = deploy(api, "backdated --version 1 --armed-for 10m", 0).await;
    server.script(|script| script.status = Some(500));
    let second = deploy(api, "backdated --version 2 --at 5m", 1).await;
    assert_eq!(second["last_promoted_version"], "1");
    let is_disarmed = |gate: &Value| gate["armed_until"].is_null();
    let gate = rig
        .until(&format!("gates/{}", first["id"]), 60, is_disarmed)
        .await;
    assert_eq!(gate["decision"], "promote");
    expect(
        api,
        &format!("gate run backdated --deploy {}", first["deploy"]),
        2,
    )
    .await;
}

async fn second_attempt_is_a_new_deploy(rig: &Rig, api: &Api) {
    let (server, receiver) = (target(rig, "again").await, webhook(rig, "again").await);
    server.script(|script| script.status = Some(500));
    let first = deploy(api, "again --version 2", 1).await;
    let second = deploy(api, "again --version 2", 1).await;
    assert_ne!(first["deploy"], second["deploy"]);
    eventually("both rollbacks are sent", || {
        rollbacks(&receiver).len() == 2
    })
    .await;
    server.script(|script| script.status = None);
    deploy(api, "again --version 2", 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gate_decides_about_the_release_that_it_probed() {
    let (rig, _agents) = mesh().await;
    let (rig, tasks) = (Rc::new(rig), LocalSet::new());
    // Each case is a task, so that one run shows all that fail.
    let cases = [0, 1, 2, 3, 4, 5, 6, 7, 8].map(|case| {
        let (api, rig) = (Api::of(&rig), Rc::clone(&rig));
        tasks.spawn_local(async move {
            let rebuilt = [" --revision a", " --revision b"];
            match case {
                0 => same_tag_is_gated_again(&rig, &api, "rebuilt", rebuilt).await,
                1 => same_tag_is_gated_again(&rig, &api, "retagged", ["", ""]).await,
                2 => withdrawn_version_is_not_restored(&rig, &api).await,
                3 => refusals_are_not_promoted(&rig, &api).await,
                4 => unmarked_gate_ends_with_its_release(&rig, &api).await,
                5 => backdated_marker_disarms_a_gate(&rig, &api).await,
                6 => promotion_of_mixed_traffic_is_not_repeated(&rig, &api).await,
                7 => removed_tool_rolls_back_until_it_is_approved(&rig, &api).await,
                _ => second_attempt_is_a_new_deploy(&rig, &api).await,
            }
        })
    });
    let mut passed = Vec::new();
    for case in cases {
        passed.push(tasks.run_until(case).await.is_ok());
    }
    assert_eq!(passed, [true; 9]);
}

#[tokio::test]
async fn restarted_gate_waits_for_the_results_of_the_missing_time() {
    let (mut rig, _agents) = mesh().await;
    let server = target(&rig, "docs").await;
    let route = start(
        &rig,
        json!({ "monitor": "docs", "for": "25s", "timeout": "25s" }),
    )
    .await;
    rig.until(&route, 60, |gate| has_probes(gate, 32)).await;
    rig.coordinator.take().unwrap().kill();
    server.script(|script| script.status = Some(500));
    // The agents do not find the coordinator until a proxy takes its former address.
    let former = std::mem::replace(&mut rig.grpc, free_address());
    rig.start_coordinator(&COORDINATOR).await;
    let gate = rig.get(&format!("{route}?wait=25s")).await;
    assert_eq!(gate["decision"], "pending", "{gate:#}");
    let _proxy = Path::open(former, rig.grpc).unwrap();
    let gate = decided(&rig, &route).await;
    assert_eq!(gate["decision"], "rollback", "{gate:#}");
}

#[tokio::test]
async fn one_agent_decides_on_weak_evidence_unless_the_monitor_is_strict() {
    let rig = Rig::start(&COORDINATOR).await;
    let (_agent, api) = (rig.agent("a", "eu/a", &ALLOW).await, Api::of(&rig));
    let (_good, bad) = (target(&rig, "good").await, target(&rig, "bad").await);
    bad.script(|script| script.status = Some(500));
    rig.put(json!({ "policy": { "strict": true } })).await;
    let (promoted, rolled_back, _) = tokio::join!(
        parallax(&api, "deploy create good --version 1 --gate"),
        expect(&api, "deploy create bad --version 1 --gate", 1),
        expect(&api, "deploy create docs --version 1 --gate", 8),
    );
    let [stdout, stderr] =
        [&promoted.stdout, &promoted.stderr].map(|it| String::from_utf8_lossy(it));
    assert_eq!(promoted.status.code(), Some(0), "{stdout}{stderr}");
    for text in [&*stdout, &stderr, &rolled_back] {
        assert!(text.contains("The evidence is weak"), "{text}");
    }
    assert_eq!(stderr.matches("longer than `for`").count(), 1, "{stderr}");
    expect(&api, "gate run docs --warmup 0s", 8).await;
    rig.put(json!({ "gate": { "warmup": "0s" } })).await;
}
