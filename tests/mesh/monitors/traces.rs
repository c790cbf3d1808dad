//! Traceroutes on request, for findings and of the usual routes.

use rpc::v1;
use serde_json::{Value, json};
use support::http_client::send;
use support::member::Member;
use support::mesh::{Agent, Coordinator};
use support::wait;
use testbed::server::{Dialect, Options, Server};

const PATH: &str = "/api/v1/monitors/docs/traces";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tracing_again_needs_the_write_scope_and_is_limited_and_audited() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    assert_eq!(coordinator.call("POST", PATH, "").await.status, 404);
    let spec = json!({ "url": server.url(), "interval": "10s", "total_timeout": "5s" });
    coordinator.put("docs", &spec).await;
    assert_eq!(coordinator.call("POST", PATH, "").await.status, 409);
    let agent = Agent::start(&coordinator, "eu-1", "eu").await;
    coordinator.until_verdict("docs", "up").await;

    for (scope, status) in [("read", 403), ("probe", 403), ("write", 202)] {
        let request = json!({ "name": scope, "scopes": [scope] }).to_string();
        let created = coordinator
            .call("POST", "/api/v1/keys", &request)
            .await
            .json();
        let (to, key) = (coordinator.bound.http, created["key"].as_str().unwrap());
        assert_eq!(
            send(to, key, "GET", PATH, "").await.json()["routes"],
            json!([])
        );
        assert_eq!(send(to, key, "POST", PATH, "").await.status, status);
    }
    let read = async || coordinator.call("GET", PATH, "").await.json();
    let routes = wait::value(30, "the trace", read, |it: &Value| it["pending"] == false).await;
    let route = &routes["routes"][0];
    assert_eq!(route["agent"], "eu-1", "{routes:#}");
    assert_eq!(
        route["trace"]["trace"]["target"],
        server.address().to_string()
    );
    assert_eq!(route["usual_trace"], Value::Null);

    let limited = coordinator.call("POST", PATH, "").await;
    assert_eq!(limited.status, 429);
    let seconds: u32 = limited.header("retry-after").unwrap().parse().unwrap();
    assert!((1..=60).contains(&seconds), "{seconds}");
    let audit = coordinator
        .call("GET", "/api/v1/audit?actor=write", "")
        .await;
    assert_eq!(audit.json()["entries"][0]["action"], "traceMonitor");
    agent.stop().await;
    coordinator.stop().await;
}

/// Answers trace requests without sending packets. The route of `docs` differs at its second hop.
async fn answer_traces(member: &Member) {
    use rpc::v1::{TraceResult, WatchRequest, watch_request, watch_response};
    let (requests, mut responses) = member
        .connect_with(v1::WatchHello {
            traces: true,
            ..support::member::hello()
        })
        .await;
    tokio::spawn(async move {
        while let Ok(Some(response)) = responses.message().await {
            let Some(watch_response::Message::Trace(request)) = response.message else {
                continue;
            };
            let second = if request.monitor_id == "docs" {
                "10.0.9.1"
            } else {
                "10.0.2.1"
            };
            let hops = (1..).zip(["10.0.1.1", second, "192.0.2.9"]);
            let hops = hops.map(
                |(hop, ip)| json!({ "hop": hop, "answers": [{ "address": ip, "rtt_us": 9 }] }),
            );
            let trace = json!({
                "target": "192.0.2.9:443", "protocol": "tcp", "end": "reached",
                "hops": Vec::from_iter(hops), "elapsed_us": 1,
            });
            let message = Some(watch_request::Message::Trace(TraceResult {
                names: Vec::new(),
                trace_id: request.trace_id,
                trace_json: trace.to_string().into(),
                problem: String::new(),
            }));
            requests.send(WatchRequest { message }).await.unwrap();
        }
    });
}

/// Uploads 16 minutes of probes. Only the last 8 have the given round trip and retransmissions.
async fn upload(coordinator: &Coordinator, member: &Member, monitor: &str, fault: (u32, u32)) {
    let generation = coordinator.status(monitor).await["generation"]
        .as_u64()
        .unwrap();
    let records = (1..=16).map(|slot| {
        let (round_trip_ms, retransmits) = if slot > 8 { fault } else { (20, 0) };
        let timing = v1::ProbeTiming {
            round_trip_us: Some(round_trip_ms * 1000),
            retransmits: Some(retransmits),
            address: vec![192, 0, 2, 9],
            ..Default::default()
        };
        let outcome = v1::ProbeOutcome {
            monitor_id: monitor.into(),
            generation,
            slot,
            started_at_us: slot * 60_000_000,
            kind: v1::OutcomeKind::Ok.into(),
            total_us: 900_000,
            timing: Some(timing),
            ..Default::default()
        };
        v1::Record {
            kind: Some(v1::record::Kind::Outcome(outcome)),
            ..Default::default()
        }
    });
    let lane = monitor.parse::<model::MonitorId>().unwrap().lane().into();
    member
        .upload(
            v1::Slice {
                lane,
                first_seq: 0,
                records: records.collect(),
            },
            961_000_000,
        )
        .await;
}

/// Restarts the coordinator, which then accepts a backlog of results.
async fn restart(coordinator: Coordinator, members: &[Member]) -> Coordinator {
    let coordinator = coordinator.stop().await.start().await;
    for member in members {
        answer_traces(member).await;
    }
    until_assigned(&coordinator).await;
    coordinator
}

async fn until_assigned(coordinator: &Coordinator) {
    for monitor in ["docs", "shop"] {
        let status = async || coordinator.status(monitor).await;
        wait::value(30, "three agents", status, |it: &Value| {
            it["witnesses"]["assigned"] == 3
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_finding_gets_its_own_trace_and_a_comparison_with_the_usual_route() {
    let (coordinator, folder) = (Coordinator::start().await, tempfile::tempdir().unwrap());
    let mut members = Vec::new();
    for name in ["us", "eu", "ap"] {
        let token = coordinator.token_at(name, name, name).await;
        let member = Member::enrol(coordinator.bound.grpc, &token, &folder.path().join(name)).await;
        answer_traces(&member).await;
        members.push(member);
    }
    for monitor in ["docs", "shop"] {
        coordinator
            .put(
                monitor,
                &json!({ "url": "http://127.0.0.1:9/mcp", "interval": "1m" }),
            )
            .await;
    }
    until_assigned(&coordinator).await;
    let coordinator = restart(coordinator, &members).await;
    for member in &members {
        upload(&coordinator, member, "shop", (20, 0)).await;
    }
    let read = async || {
        coordinator
            .call("GET", "/api/v1/monitors/shop/traces", "")
            .await
            .json()
    };
    wait::value(40, "the usual routes", read, |it: &Value| {
        it["routes"][2]["usual_trace"].is_object()
    })
    .await;

    let coordinator = restart(coordinator, &members).await;
    for (member, fault) in members.iter().zip([(20, 0), (420, 0), (20, 3)]) {
        upload(&coordinator, member, "docs", fault).await;
    }
    for (reason, agent) in [("latency", "eu"), ("loss", "ap")] {
        let read = async || {
            let list = coordinator
                .call("GET", "/api/v1/incidents", "")
                .await
                .json();
            let found = list["incidents"]
                .as_array()
                .unwrap()
                .iter()
                .find(|it| it["reason"] == reason);
            match found.map(|it| format!("/api/v1/incidents/{}", it["id"])) {
                Some(path) => coordinator.call("GET", &path, "").await.json(),
                None => list,
            }
        };
        let incident = wait::value(40, reason, read, |it: &Value| it["trace"].is_object()).await;
        let expected = format!(
            "the route from {agent} leaves the usual one at hop 2 (10.0.9.1 instead of 10.0.2.1)"
        );
        assert_eq!(incident["trace"]["summary"], expected);
    }
    let attached = "parallax_coordinator_traces_total{result=\"attached\"}";
    assert_eq!(coordinator.metric(attached).await, Some(2.0));
    let routes = coordinator.call("GET", PATH, "").await.json();
    assert_eq!(routes["routes"][0]["first_changed_hop"], 2, "{routes:#}");

    let coordinator = restart(coordinator, &members).await;
    for series in [attached, &attached.replace("attached", "no_agent")] {
        assert_eq!(coordinator.metric(series).await, Some(0.0));
    }
    coordinator.stop().await;
}
