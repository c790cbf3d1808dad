//! Deploy markers and gates through the API.

mod confinement;
mod gates;
mod lockouts;
mod quota;

use serde_json::{Value, json};
use support::http_client::Response;
use support::mesh::Coordinator;
use support::wait;
use testbed::receivers::{Receiver, Service};

/// Starts a coordinator with monitors that no agent probes.
async fn coordinator_with(monitors: &[&str]) -> Coordinator {
    let coordinator = Coordinator::start().await;
    for name in monitors {
        let spec = json!({ "url": format!("https://{name}.example.com/mcp") });
        assert_eq!(coordinator.put(name, &spec).await.status, 201);
    }
    coordinator
}

async fn post(coordinator: &Coordinator, route: &str, body: Value) -> Response {
    let path = format!("/api/v1/{route}");
    coordinator.call("POST", &path, &body.to_string()).await
}

async fn get(coordinator: &Coordinator, route: &str) -> Value {
    let response = coordinator
        .call("GET", &format!("/api/v1/{route}"), "")
        .await;
    assert_eq!(response.status, 200, "{route}: {}", response.body);
    response.json()
}

/// Waits up to 90 s for the response of `route` to satisfy `condition`, and returns it.
async fn until(
    coordinator: &Coordinator,
    route: &str,
    condition: impl Fn(&Value) -> bool,
) -> Value {
    let read = async || get(coordinator, route).await;
    wait::value(90, route, read, condition).await
}

fn ids(list: &Value) -> Vec<u64> {
    let items = list.as_array().unwrap().iter();
    items.map(|item| item["id"].as_u64().unwrap()).collect()
}

/// Starts a webhook that receives all deploy and gate events.
async fn webhook(coordinator: &Coordinator) -> Receiver {
    let receiver = Receiver::start(Service::Webhook).await.unwrap();
    let route = json!({ "channels": ["hook"], "events": ["deploy", "gate"] });
    for (path, spec) in [
        ("channels/hook", receiver.channel()),
        ("routes/changes", route),
    ] {
        let path = format!("/api/v1/{path}");
        let response = coordinator.call("PUT", &path, &spec.to_string()).await;
        assert_eq!(response.status, 201, "{}", response.body);
    }
    receiver
}

/// Waits for `count` events, and returns all of them as `TYPE ID`, sorted.
async fn events(receiver: &Receiver, count: usize) -> Vec<String> {
    support::eventually("the events arrive", || receiver.messages().len() >= count).await;
    let name = |body: &Value| format!("{} {}", body["type"].as_str().unwrap(), body["data"]["id"]);
    let mut events: Vec<String> = receiver
        .messages()
        .iter()
        .map(|it| name(&it.json))
        .collect();
    events.sort();
    events
}

#[tokio::test]
async fn repeated_key_updates_only_the_latest_deploy_and_sends_one_event() {
    let coordinator = coordinator_with(&["docs"]).await;
    let receiver = webhook(&coordinator).await;
    let record = async |mut body: Value| {
        body["monitors"] = json!(["docs"]);
        let response = post(&coordinator, "deploys", body).await;
        (response.status, response.json())
    };
    let running = json!({ "version": "1.5.0", "result": "running", "revision": "abc" });
    let (status, first) = record(running.clone()).await;
    assert_eq!((status, &first["kind"]), (201, &json!("deploy")));
    assert_eq!(record(running).await, (200, first.clone()));
    let mut expected = first;
    expected["result"] = json!("failed");
    assert_eq!(
        record(json!({ "version": "1.5.0", "result": "failed" })).await,
        (200, expected)
    );
    assert_eq!(
        record(json!({ "version": "1.4.2", "kind": "rollback" }))
            .await
            .0,
        201
    );
    let (status, again) = record(json!({ "version": "1.5.0" })).await;
    assert_eq!(
        (status, &again["id"], &again["result"]),
        (201, &json!(3), &json!("succeeded"))
    );
    let expected = ["deploy.created 1", "deploy.created 2", "deploy.created 3"];
    assert_eq!(events(&receiver, 3).await, expected);

    let coordinator = coordinator.stop().await.start().await;
    assert_eq!(
        ids(&get(&coordinator, "deploys").await["deploys"]),
        [3, 2, 1]
    );
    let series =
        r#"parallax_deploy_timestamp_seconds{monitor="docs",kind="deploy",version="1.5.0"}"#;
    let at: jiff::Timestamp = again["at"].as_str().unwrap().parse().unwrap();
    let exported = coordinator.metric(series).await.unwrap();
    assert_eq!(exported.to_string(), at.as_second().to_string());
}

#[tokio::test]
async fn deploys_are_listed_by_time_and_paged() {
    let coordinator = coordinator_with(&["docs", "docs2"]).await;
    let now = telemetry::clock::wall().as_second();
    let ago = |hours: i64| {
        jiff::Timestamp::from_second(now - hours * 3600)
            .unwrap()
            .to_string()
    };
    for (monitors, hours) in [
        (json!(["docs"]), 2),
        (json!(["docs2"]), 1),
        (json!(["docs2", "docs"]), 4),
        (json!(["docs"]), 3),
    ] {
        let body =
            json!({ "monitors": monitors, "version": format!("v{hours}"), "at": ago(hours) });
        assert_eq!(
            post(&coordinator, "deploys", body.clone()).await.status,
            201
        );
        assert_eq!(post(&coordinator, "deploys", body).await.status, 200);
    }
    for (query, expected, next) in [
        (String::new(), vec![2, 1, 4, 3], None),
        ("monitor=docs".to_owned(), vec![1, 4, 3], None),
        ("limit=2".to_owned(), vec![2, 1], Some(1)),
        ("limit=2&after=1".to_owned(), vec![4, 3], None),
        (format!("from={}&to={}", ago(3), ago(2)), vec![1, 4], None),
    ] {
        let page = get(&coordinator, &format!("deploys?{query}")).await;
        let found = (ids(&page["deploys"]), page["next_after"].as_u64());
        assert_eq!(found, (expected, next), "{query}");
    }
}

#[tokio::test]
async fn invalid_requests_name_the_field_and_store_nothing() {
    let coordinator = coordinator_with(&["docs"]).await;
    for (route, mut body, field) in [
        ("deploys", json!({}), "/version"),
        ("deploys", json!({ "version": "a\u{1b}[2Jb" }), "/version"),
        (
            "deploys",
            json!({ "version": "1", "url": "javascript:alert(1)" }),
            "/url",
        ),
        (
            "deploys",
            json!({ "version": "1", "at": "2999-01-01T00:00:00Z" }),
            "/at",
        ),
        ("deploys", json!({ "verison": "1" }), "verison"),
        ("gates", json!({ "for": "20m", "timeout": "10m" }), "/for"),
        ("gates", json!({ "baseline": "missing" }), "/baseline"),
        ("gates", json!({ "deploy": 7 }), "/deploy"),
        ("gates", json!({ "warm_up": "1s" }), "warm_up"),
    ] {
        match route {
            "deploys" => body["monitors"] = json!(["docs"]),
            _ => body["monitor"] = json!("docs"),
        }
        let response = post(&coordinator, route, body).await;
        assert_eq!(response.status, 422, "{field}: {}", response.body);
        assert!(response.body.contains(field), "{field}: {}", response.body);
    }
    let unknown = json!({ "monitors": ["docs", "missing"], "version": "1" });
    assert_eq!(post(&coordinator, "deploys", unknown).await.status, 404);
    for route in ["deploys", "gates"] {
        assert_eq!(get(&coordinator, route).await[route], json!([]));
    }
}
