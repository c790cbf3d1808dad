//! The hooks of deployment controllers. Each module names the source that its requests follow.

mod flagger;
mod gitops;

use serde_json::{Value, json};
use support::http_client::{Response, send};
use support::mesh::{Agent, Coordinator, config};
use support::wait;
use testbed::server::{Dialect, Options, Server};

/// A coordinator with the monitors `docs` and `billing`, and a `deploy` key for `docs`.
struct Scene {
    coordinator: Coordinator,
    server: Server,
    key: String,
    agents: Vec<Agent>,
}

impl Scene {
    async fn start() -> Self {
        Self::on(Coordinator::start_with_rate_limit(100_000).await).await
    }

    async fn on(coordinator: Coordinator) -> Self {
        let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
        // These shares need only a dozen probes for a promotion.
        let gate = json!({
            "interval": "1s", "warmup": "1s", "for": "3s", "timeout": "2m",
            "error_rate": { "acceptable": 0.05, "limit": 0.3 },
        });
        let spec = json!({ "url": server.url(), "interval": "10s", "gate": gate });
        for name in ["docs", "billing"] {
            assert_eq!(coordinator.put(name, &spec).await.status, 201);
        }
        let key = json!({ "name": "controller", "scopes": ["deploy"], "monitors": ["docs"] });
        let key = coordinator
            .call("POST", "/api/v1/keys", &key.to_string())
            .await;
        Self {
            key: key.json()["key"].as_str().unwrap().to_owned(),
            coordinator,
            server,
            agents: Vec::new(),
        }
    }

    /// Adds two independent agents.
    async fn with_agents(mut self) -> Self {
        for (name, region, provider) in [("eu-a", "eu", "a"), ("us-b", "us", "b")] {
            let token = self.coordinator.token_at(name, region, provider).await;
            let token = Some(token.parse().unwrap());
            self.agents
                .push(Agent::start_by(agent::Config { token, ..config() }));
            self.coordinator.until_connected(name).await;
        }
        self
    }

    fn break_server(&self) {
        let failure = [("tools/list".to_owned(), 500)];
        self.server
            .script(|script| script.status_on = failure.into_iter().collect());
    }

    async fn post_as(&self, key: &str, route: &str, body: &Value) -> Response {
        let (http, path) = (self.coordinator.bound.http, format!("/api/v1/{route}"));
        send(http, key, "POST", &path, &body.to_string()).await
    }

    async fn post_as_admin(&self, route: &str, body: &Value) -> Value {
        let response = self.post_as(&self.coordinator.key, route, body).await;
        assert!(response.status < 300, "{route}: {}", response.body);
        response.json()
    }

    async fn get(&self, route: &str) -> Value {
        let path = format!("/api/v1/{route}");
        self.coordinator.call("GET", &path, "").await.json()
    }

    /// Returns each deploy as `KIND VERSION RESULT`, newest first.
    async fn deploys(&self) -> Vec<String> {
        let list = self.get("deploys").await;
        let line = |deploy: &Value| {
            let words = ["kind", "version", "result"].map(|name| deploy[name].as_str().unwrap());
            words.join(" ")
        };
        list["deploys"]
            .as_array()
            .unwrap()
            .iter()
            .map(line)
            .collect()
    }

    /// Repeats `POST /gates` as a web metric of Argo Rollouts does, until the gate has decided.
    /// `metricproviders/webmetric/webmetric.go` takes any other status than 2xx as an error, and a
    /// body that is not JSON as a success.
    async fn analyse(&self, key: &str, body: &Value) -> Value {
        let first = self.post_as(key, "gates", body).await;
        assert_eq!(first.status, 201, "{}", first.body);
        assert_eq!(first.json()["decision"], "pending");
        let read = async || {
            let response = self.post_as(key, "gates", body).await;
            let gate = response.json();
            assert_eq!((response.status, &gate["id"]), (200, &first.json()["id"]));
            gate
        };
        wait::value(150, "a decision", read, |gate| {
            gate["decision"] != "pending"
        })
        .await
    }
}

#[tokio::test]
async fn argo_rollouts_metric_polls_one_gate_for_each_key() {
    let scene = Scene::start().await.with_agents().await;
    let good = json!({ "monitor": "docs", "key": "5d8f7c9b6-1" });
    assert_eq!(
        scene.analyse(&scene.key, &good).await["decision"],
        "promote"
    );
    scene.break_server();
    let bad = json!({ "monitor": "docs", "key": "77c4b6d58-1" });
    assert_eq!(
        scene.analyse(&scene.key, &bad).await["decision"],
        "rollback"
    );
    let repeat = scene.post_as(&scene.key, "gates", &good).await;
    // The old promotion does not describe the broken server.
    assert_eq!(
        (repeat.status, &repeat.json()["decision"]),
        (201, &json!("pending"))
    );

    // A misspelled rule must not start a gate that lacks it.
    for (key, body, status) in [
        (&*scene.key, json!({ "monitor": "docs", "fro": "1h" }), 422),
        (&scene.key, json!({ "monitor": "billing" }), 403),
        ("", good, 401),
    ] {
        let response = scene.post_as(key, "gates", &body).await;
        let decision = &response.json()["decision"];
        assert_eq!((response.status, decision), (status, &Value::Null));
    }
}

#[tokio::test]
async fn history_condition_promotes_only_after_a_covered_and_available_window() {
    let scene = Scene::start().await.with_agents().await;
    let gate = async |key: &str, monitor: &str, window: &str, timeout: &str| {
        let history = json!({ "monitor": monitor, "availability": 99.9, "for": window });
        let body = json!({ "monitor": "docs", "key": key, "history": history, "timeout": timeout });
        let gate = scene.analyse(&scene.coordinator.key, &body).await;
        let state = &gate["evidence"]["conditions"][0]["state"];
        format!("{} {state}", gate["decision"]).replace('"', "")
    };
    let broken = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    broken.script(|script| script.status_on = [("tools/list".to_owned(), 500)].into());
    for (name, url, regions) in [
        ("broken", broken.url(), json!([])),
        ("partial", scene.server.url(), json!(["eu", "us", "ap"])),
    ] {
        let spec = json!({ "url": url, "interval": "10s", "regions": regions });
        assert_eq!(scene.coordinator.put(name, &spec).await.status, 201);
    }
    // The history of the gated monitor ends at the start of the gate.
    let own = async {
        let history = json!({ "availability": 99.9, "for": "12s" });
        for attempt in 0..10 {
            let body = json!({
                "monitor": "broken", "key": attempt.to_string(), "history": history,
                "warmup": "10s", "for": "1s", "timeout": "1s",
            });
            let gate = scene.analyse(&scene.coordinator.key, &body).await;
            if gate["evidence"]["conditions"][0]["state"] == "failing" {
                return gate["decision"].as_str().unwrap().to_owned();
            }
        }
        panic!("the history never covered the window");
    };
    let results = tokio::join!(
        own,
        gate("covered", "billing", "12s", "2m"),
        gate("failing", "broken", "12s", "2m"),
        gate("too-young", "billing", "24h", "20s"),
        gate("empty-region", "partial", "12s", "30s"),
    );
    assert_eq!(
        <[String; 5]>::from(results),
        [
            "inconclusive",
            "promote passing",
            "rollback failing",
            "inconclusive no_data",
            "inconclusive no_data",
        ]
    );
}

#[tokio::test]
async fn promql_is_refused_without_prometheus() {
    let scene = Scene::start().await;
    let promql = json!([{ "name": "up", "query": "up", "min": 1 }]);
    let body = json!({ "monitor": "docs", "promql": promql });
    let response = scene.post_as(&scene.coordinator.key, "gates", &body).await;
    assert_eq!(response.status, 422);
    let error = &response.json()["errors"][0];
    assert_eq!(error["pointer"], "/promql");
    assert!(error["detail"].to_string().contains("--prometheus-url"));
    assert_eq!(scene.get("gates").await["gates"], json!([]));
}

#[tokio::test]
async fn restricted_key_can_use_only_the_queries_of_its_monitor() {
    let prometheus = support::receiver::Receiver::start().await;
    let url = format!("http://{}", prometheus.address);
    let configure = move |config: &mut coordinator::Config| {
        config.prometheus_url = Some(url.parse().unwrap());
    };
    let scene = Scene::on(Coordinator::start_configured(configure).await).await;
    let key = json!({ "name": "ci", "scopes": ["deploy", "write"], "monitors": ["docs"] });
    let key = scene.post_as_admin("keys", &key).await;
    let (http, key) = (scene.coordinator.bound.http, key["key"].as_str().unwrap());
    let rules = |query: &str, max: u32| json!([{ "name": "a", "query": query, "max": max }]);
    let spec = |promql| json!({ "url": scene.server.url(), "gate": { "promql": promql } });
    let own = spec(rules("own", 1));
    assert_eq!(scene.coordinator.put("docs", &own).await.status, 200);
    for (query, statuses) in [("other", (422, 422)), ("own", (201, 200))] {
        let gate = json!({ "monitor": "docs", "promql": rules(query, 2) });
        let started = scene.post_as(key, "gates", &gate).await;
        let spec = spec(rules(query, 2)).to_string();
        let put = send(http, key, "PUT", "/api/v1/monitors/docs", &spec).await;
        assert_eq!((started.status, put.status), statuses, "{query}");
    }
}
