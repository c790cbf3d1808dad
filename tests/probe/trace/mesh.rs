//! When one region fails while others succeed, the verdict gets a traceroute from each side.

use std::io::Write as _;

use serde_json::{Value, json};
use support::mesh::{Agent, Coordinator, config};
use support::wait;
use tempfile::NamedTempFile;
use testbed::ca::{Ca, Flaw};
use testbed::server::{Dialect, Options, Server};

async fn server(ca: &Ca) -> Server {
    let mut options = Options::new(Dialect::Modern);
    options.tls = Some(ca.loopback(Flaw::None).unwrap());
    Server::start(options).await.unwrap()
}

fn file(cas: &[&Ca]) -> NamedTempFile {
    let mut file = NamedTempFile::new().unwrap();
    for ca in cas {
        file.write_all(ca.pem().as_bytes()).unwrap();
    }
    file
}

async fn until_traced(coordinator: &Coordinator) -> Value {
    let read = async || coordinator.status("docs").await;
    wait::value(30, "traced", read, |status| status["trace"].is_object()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[expect(clippy::too_many_lines, reason = "one end-to-end scenario")]
async fn regional_verdict_gets_a_trace_from_each_side() {
    let (canary_ca, target_ca) = (Ca::new().unwrap(), Ca::new().unwrap());
    let target = server(&target_ca).await;
    let mut canaries = Vec::new();
    for _ in 0..3 {
        canaries.push(server(&canary_ca).await);
    }
    let names = canaries.iter().map(|canary| canary.address().to_string());
    let names: Vec<String> = names.collect();
    // The agent in eu does not trust the target's CA, so only its probes fail.
    let (all, few) = (file(&[&canary_ca, &target_ca]), file(&[&canary_ca]));
    let coordinator = Coordinator::start().await;
    let mut agents = Vec::new();
    for (region, provider, trusted) in [("eu", "a", &few), ("us", "b", &all), ("ap", "c", &all)] {
        let name = format!("{region}-{provider}");
        let token = coordinator.token_at(&name, region, provider).await;
        agents.push(Agent::start_by(agent::Config {
            token: Some(token.parse().unwrap()),
            canaries: names.clone(),
            extra_roots: vec![trusted.path().to_owned()],
            ..config()
        }));
    }
    let spec = json!({ "url": target.url(), "interval": "10s", "total_timeout": "5s" });
    coordinator.put("docs", &spec).await;
    coordinator.until_verdict("docs", "regional").await;
    let status = until_traced(&coordinator).await;

    let trace = &status["trace"];
    let summary = format!(
        "packets from both agents reach {}, so the path is not blocked",
        target.address()
    );
    assert_eq!(trace["summary"], summary, "{status:#}");
    let agents_of = |trace: &Value| {
        let agents = trace["agents"].as_array().unwrap().clone();
        let side = |it: &Value| {
            (
                it["agent"].as_str().unwrap().to_owned(),
                it["failing"] == true,
            )
        };
        agents.iter().map(side).collect::<Vec<_>>()
    };
    let sides = agents_of(trace);
    assert_eq!(sides[0], ("eu-a".to_owned(), true));
    assert!(!sides[1].1 && sides.len() == 2, "{sides:?}");
    let why = status["why"].as_str().unwrap();
    assert!(why.ends_with("; trace attached"), "{why}");

    let changes = "/api/v1/monitors/docs/transitions";
    let history = coordinator.call("GET", changes, "").await.json();
    let last = history["transitions"]
        .as_array()
        .unwrap()
        .last()
        .unwrap()
        .clone();
    assert_eq!(last["trace"], *trace, "{history:#}");
    let read = async || {
        coordinator
            .call("GET", "/api/v1/incidents/1", "")
            .await
            .json()
    };
    let has_trace = |incident: &Value| incident["trace"].is_object();
    let incident = wait::value(30, "the incident's traceroute", read, has_trace).await;
    assert_eq!(incident["trace"], *trace, "{incident:#}");
    assert_eq!(
        incident["failures"][0]["address"],
        target.address().ip().to_string()
    );
    let listed = coordinator
        .call("GET", "/api/v1/incidents", "")
        .await
        .json();
    let noted = coordinator.call("POST", "/api/v1/incidents/1/notes", r#"{"text":"seen"}"#);
    let (listed, noted) = (&listed["incidents"][0], noted.await.json());
    let feed = coordinator
        .call("GET", "/api/v1/changes?after=0", "")
        .await
        .json();
    let change = feed["changes"].as_array().unwrap().last().unwrap();
    for body in [
        &status,
        &last,
        &incident,
        listed,
        &listed["members"][0],
        &noted,
        change,
    ] {
        assert_eq!(body["place"], "region:eu", "{body:#}");
    }
    assert_eq!(change["failing_regions"], json!(["eu"]));
    let place = "parallax_monitor_fault_place{monitor=\"docs\",place=\"region:eu\"}";
    assert_eq!(coordinator.metric(place).await, Some(1.0));
    let attached = "parallax_coordinator_traces_total{result=\"attached\"}";
    assert_eq!(coordinator.metric(attached).await, Some(1.0));

    let coordinator = coordinator.stop().await.start().await;
    let after = coordinator.status("docs").await;
    assert_eq!(after["trace"], *trace, "the trace survives a restart");
    let deleted = coordinator
        .call("DELETE", "/api/v1/monitors/docs", "")
        .await;
    assert_eq!(deleted.status, 204);
    use store::Store as _;
    let left = coordinator.memory().entries(store::Kind::Trace).await;
    assert_eq!(left.unwrap(), []);
    for agent in agents {
        agent.stop().await;
    }
    coordinator.stop().await;
}
