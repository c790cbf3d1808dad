//! Exported traces match the probes in the coordinator's evidence.

use std::collections::BTreeMap;

use push::otlp::read_spans;
use serde_json::json;
use support::mesh::{Agent, Coordinator};
use support::receiver::Receiver;
use support::wait;
use testbed::server::{Dialect, Options, Server};

use crate::push::pushing;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn probes_are_traced_only_if_the_monitor_enables_it() {
    let receiver = Receiver::start().await;
    let url = format!("http://{}/v1/traces", receiver.address);
    let target = ("otel", "otlp-traces", url);
    let coordinator = Coordinator::start_pushing(pushing(&[target])).await;
    let server = Server::start(Options::new(Dialect::Legacy)).await.unwrap();
    let agent = Agent::start(&coordinator, "eu-1", "eu").await;
    for (name, is_traced) in [("docs", true), ("quiet", false)] {
        let url = format!("{}?{name}", server.url());
        let spec = json!({ "url": url, "interval": "10s", "trace_context": is_traced });
        assert_eq!(coordinator.put(name, &spec).await.status, 201);
        coordinator.until_state(name, "eu", "ok").await;
    }
    let path = "/api/v1/monitors/docs/evidence";
    let evidence = coordinator.call("GET", path, "").await.json();
    let id = evidence["records"][0]["trace_id"]
        .as_str()
        .unwrap()
        .to_owned();
    let hex = |bytes: &[u8]| {
        bytes
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect::<String>()
    };
    let find = async || {
        let mut traces: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for request in receiver.requests() {
            let resources = read_spans(&request.body).unwrap().resource_spans;
            let scopes = resources
                .into_iter()
                .flat_map(|resource| resource.scope_spans);
            for span in scopes.flat_map(|scope| scope.spans) {
                assert!(span.end_time_unix_nano >= span.start_time_unix_nano);
                traces
                    .entry(hex(&span.trace_id))
                    .or_default()
                    .push(span.name);
            }
        }
        assert!(!traces.values().flatten().any(|name| name == "quiet"));
        traces.remove(&id)
    };
    let names = wait::found(30, &format!("trace {id}"), find).await;
    assert_eq!(names[0], "docs");
    for method in ["initialize", "tools/list"] {
        assert!(names.iter().any(|name| name == method), "{names:?}");
    }
    agent.stop().await;
    coordinator.stop().await;
}
