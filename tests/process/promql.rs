//! The PromQL conditions of gates, against a real Prometheus and against servers that misbehave.

use serde_json::{Value, json};
use support::receiver::Receiver;
use support::rig::{ALLOW, Canaries, Rig};
use support::tsdb::{Kind, Tsdb};
use testbed::free_address;

/// Starts a coordinator with the monitor `docs`, whose gate needs only a dozen probes.
async fn coordinator(rig: &mut Rig, args: &[&str]) {
    let args = [args, &["--max-requests-per-minute", "100000"]].concat();
    rig.start_coordinator(&args).await;
    let gate = json!({
        "interval": "1s", "warmup": "1s", "for": "3s", "timeout": "2m",
        "error_rate": { "acceptable": 0.05, "limit": 0.3 },
    });
    rig.put(json!({ "gate": gate })).await;
}

/// Starts a gate with one condition for each query, and returns its route.
async fn start(rig: &Rig, key: &str, timeout: &str, queries: &[(&str, &str, f64)]) -> String {
    let condition = |(n, (query, bound, value)): (usize, &(&str, &str, f64))| json!({ "name": format!("q{n}"), "query": query, *bound: value });
    let promql: Vec<Value> = queries.iter().enumerate().map(condition).collect();
    let body = json!({ "monitor": "docs", "key": key, "timeout": timeout, "promql": promql });
    let response = rig.call("POST", "gates", &body).await;
    assert_eq!(response.status, 201, "{}", response.body);
    format!("gates/{}", response.json()["id"])
}

async fn decided(rig: &Rig, route: &str, decision: &str) -> Value {
    let gate = rig.until(route, 150, |gate| gate["decision"] != "pending");
    let gate = gate.await;
    assert_eq!(gate["decision"], decision, "{gate:#}");
    gate
}

/// Waits until the first conditions of a gate have no data, each for the reason in `details`.
async fn until_no_data(rig: &Rig, route: &str, details: &[&str]) {
    rig.until(route, 60, |gate| {
        details.iter().enumerate().all(|(n, detail)| {
            let condition = &gate["evidence"]["conditions"][n];
            condition["state"] == "no_data" && condition["detail"].to_string().contains(detail)
        })
    })
    .await;
}

#[tokio::test]
async fn real_prometheus_promotes_rolls_back_or_leaves_a_gate_inconclusive() {
    if !Kind::Prometheus.is_installed() {
        return;
    }
    let (mut rig, address) = (Rig::with_server().await, free_address());
    // This server fails every request. As a target it is down, and as remote storage it makes the
    // results for one instance partial.
    let remote = Receiver::with_responder(|_| (500, "", Vec::new())).await;
    let job = |name: &str, target| json!({ "job_name": name, "static_configs": [{ "targets": [target] }] });
    let config = json!({
        "global": { "scrape_interval": "1s" },
        "scrape_configs": [job("own", address), job("down", remote.address)],
        "remote_read": [{
            "url": format!("http://{}/read", remote.address), "read_recent": true,
            "required_matchers": { "instance": address },
        }],
    });
    let tsdb = Tsdb::start_scraping(Kind::Prometheus, rig.folder.path(), address, &config).await;
    let url = format!("http://{address}/");
    coordinator(&mut rig, &["--prometheus-url", &url, ALLOW[0], ALLOW[1]]).await;
    let canaries = Canaries::start(&rig).await;
    let _eu = rig.agent("eu-a", "eu/a", &canaries.args()).await;
    let _us = rig.agent("us-b", "us/b", &canaries.args()).await;
    tsdb.until("up", |series| series.len() == 2).await;

    let passing = [
        (r#"up{job="own"} + 1"#, "min", 2.0),
        ("up", "max", 1.0),
        ("scalar(count(up))", "min", 2.0),
    ];
    let good = start(&rig, "good", "2m", &passing).await;
    let bad = start(&rig, "bad", "2m", &[("up", "min", 1.0)]).await;
    let partial = format!(r#"up{{instance="{address}"}}"#);
    let (queries, details): (Vec<_>, Vec<_>) = [
        ("no_such_metric", "no series"),
        ("0 / 0", "no finite number"),
        ("sum(", "parse error"),
        ("up[1m]", "a scalar or an instant vector"),
        (&partial, "may be incomplete"),
    ]
    .map(|(query, detail)| ((query, "max", 10.0), detail))
    .into_iter()
    .unzip();
    let unknown = start(&rig, "unknown", "20s", &queries).await;
    until_no_data(&rig, &unknown, &details).await;
    decided(&rig, &good, "promote").await;
    let why = decided(&rig, &bad, "rollback").await["why"].take();
    let why = why.as_str().unwrap();
    assert!(why.contains("0 is below the minimum of 1"), "{why}");
    assert!(why.contains(r#"job="down""#), "{why}");
    decided(&rig, &unknown, "inconclusive").await;
}

#[tokio::test]
async fn blocked_rejected_large_or_slow_query_is_no_data() {
    let prometheus = Receiver::with_responder(|request| {
        let value = r#"{"status":"success","data":{"resultType":"scalar","result":[1,"1"]}}"#;
        if !request.head.contains("bearer second-token") {
            (401, "", request.head.clone().into_bytes())
        } else if request.head.contains("/prom/api/v1/query?query=large") {
            (200, "", (value.to_owned() + &" ".repeat(300_000)).into())
        } else {
            (200, "", value.into())
        }
    })
    .await;
    let mut rig = Rig::with_server().await;
    let (url, token) = (
        format!("http://{}/prom", prometheus.address),
        rig.path("token"),
    );
    std::fs::write(&token, "first-token\n").unwrap();
    let args = ["--prometheus-url", &url, "--prometheus-token-file", &token];
    coordinator(&mut rig, &args).await;
    let _agent = rig.agent("eu-a", "eu/a", &ALLOW).await;
    let queries = [("large", "max", 1.0), ("small", "max", 1.0)];
    let gate = start(&rig, "a", "10m", &queries).await;
    until_no_data(&rig, &gate, &["add it to --allow"; 2]).await;
    assert!(prometheus.requests().is_empty());

    coordinator(&mut rig, &[&args[..], &ALLOW].concat()).await;
    until_no_data(&rig, &gate, &["401", "401"]).await;
    let shown = rig.get(&gate).await.to_string() + &rig.log();
    assert!(!shown.contains("first-token"), "{shown}");
    std::fs::write(&token, "second-token\n").unwrap();
    until_no_data(&rig, &gate, &["larger than"]).await;
    let is_passing = |gate: &Value| gate["evidence"]["conditions"][1]["state"] == "passing";
    rig.until(&gate, 60, is_passing).await;

    // The kernel accepts connections to this listener, and nothing answers them.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", silent.local_addr().unwrap());
    coordinator(&mut rig, &["--prometheus-url", &url, ALLOW[0], ALLOW[1]]).await;
    let short = start(&rig, "b", "3s", &queries).await;
    decided(&rig, &short, "inconclusive").await;
    until_no_data(&rig, &gate, &["no response within 10 s"; 2]).await;
}

/// Google's managed service rejects a parameter that it does not know. Its error is an object, as
/// shown in <https://github.com/pyrra-dev/pyrra/issues/1063>.
#[tokio::test]
async fn managed_service_gets_only_known_parameters_and_the_configured_headers() {
    let service = Receiver::with_responder(|request| {
        let error = |message: String| {
            let error = json!({ "code": 400, "message": message, "status": "INVALID_ARGUMENT" });
            (400, "", json!({ "error": error }).to_string().into_bytes())
        };
        let query = request.head.split([' ', '?']).nth(2).unwrap();
        let mut names = query.split('&').filter_map(|pair| pair.split('=').next());
        if let Some(name) = names.find(|name| !["query", "time", "timeout"].contains(name)) {
            error(format!(
                "Unknown name \"{name}\": Cannot bind query parameter."
            ))
        } else if query.contains("query=costly") {
            error("the query reads too many series".to_owned())
        } else {
            let value = r#"{"status":"success","data":{"resultType":"scalar","result":[1,"1"]}}"#;
            (200, "", value.into())
        }
    })
    .await;
    let mut rig = Rig::with_server().await;
    let url = format!("http://{}", service.address);
    let args = ["--prometheus-url", &url, ALLOW[0], ALLOW[1]];
    coordinator(&mut rig, &args).await;
    let canaries = Canaries::start(&rig).await;
    let _agent = rig.agent("eu-a", "eu/a", &canaries.args()).await;
    rig.until_up().await;
    let queries = [("costly", "max", 1.0), ("up", "max", 1.0)];
    let gate = start(&rig, "a", "10m", &queries).await;
    let is_passing = |gate: &Value| gate["evidence"]["conditions"][1]["state"] == "passing";
    rig.until(&gate, 20, is_passing).await;
    until_no_data(&rig, &gate, &["the query reads too many series"]).await;

    let password = rig.path("password");
    std::fs::write(&password, "open sesame\n").unwrap();
    let header_file = format!("X-Api-Key:{password}");
    let access = [
        ["--prometheus-username", "Aladdin"],
        ["--prometheus-password-file", &password],
        ["--prometheus-header", "X-Scope-OrgID: docs"],
        ["--prometheus-header-file", &header_file],
    ];
    coordinator(&mut rig, &[&args, access.as_flattened()].concat()).await;
    // The credentials are those of section 2 in RFC 7617. The receiver records them in lower case.
    let headers = [
        "authorization: basic qwxhzgrpbjpvcgvuihnlc2ftzq==",
        "x-scope-orgid: docs",
        "x-api-key: open sesame",
    ];
    support::eventually("a query has all headers", || {
        let has_all = |head: &str| {
            headers
                .iter()
                .all(|it| head.lines().any(|line| line == *it))
        };
        service
            .requests()
            .iter()
            .any(|request| has_all(&request.head))
    })
    .await;
}
