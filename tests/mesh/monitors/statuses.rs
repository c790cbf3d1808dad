//! The list of statuses, and `parallax status`.

use axum::extract::Request;
use serde_json::{Value, json};
use support::http_client::{send, send_with_headers};
use support::mesh::{Agent, Coordinator};
use support::wait;
use testbed::server::{Dialect, Options, Server};

use super::{User, create_key};

const CLOSED: &str = "http://127.0.0.1:9/mcp";

/// Follows the cursors, and returns the names on each page.
async fn pages(coordinator: &Coordinator, key: &str, query: &str) -> Vec<String> {
    let (mut pages, mut cursor) = (Vec::new(), String::new());
    loop {
        let path = format!("/api/v1/statuses?{query}{cursor}");
        let response = send(coordinator.bound.http, key, "GET", &path, "").await;
        let page = response.json();
        let items = page["statuses"].as_array().expect(&response.body).iter();
        pages.push(items.map(|it| it["monitor"].as_str().unwrap()).collect());
        let Some(next) = page["next_cursor"].as_str() else {
            return pages;
        };
        cursor = format!("&cursor={next}");
        assert!(response.header("link").unwrap().contains(&cursor));
    }
}

#[tokio::test]
async fn filters_pages_and_etags() {
    let (coordinator, server) = (
        Coordinator::start().await,
        Server::start(Options::new(Dialect::Modern)).await.unwrap(),
    );
    let _agents = [
        Agent::start(&coordinator, "eu-1", "eu").await,
        Agent::start(&coordinator, "us-1", "us").await,
    ];
    for (name, team, region) in [("a", "x", "all"), ("b", "y", "us"), ("c", "x", "mars")] {
        let spec = json!({ "url": server.url(), "interval": "10s", "labels": { "team": team }, "regions": [region] });
        coordinator.put(name, &spec).await;
    }
    for (name, region) in [("a", "eu"), ("a", "us"), ("b", "us")] {
        coordinator.until_state(name, region, "ok").await;
        coordinator.until_verdict(name, "up").await;
    }
    let (admin, restricted) = (
        &coordinator.key,
        &create_key(&coordinator, "read", &json!(["b", "c", "d"])).await,
    );
    for (key, query, expected) in [
        (admin, "limit=3", &["abc"][..]),
        (admin, "limit=2", &["ab", "c"]),
        (admin, "verdict=unknown", &["c"]),
        (
            admin,
            "verdict=outage,up&verdict=degraded&limit=1",
            &["a", "b"],
        ),
        (admin, "label=team=x&limit=1", &["a", "c"]),
        (admin, "label=team&label=team=x&verdict=up", &["a"]),
        (admin, "label=other", &[""]),
        (admin, "region=EU&limit=1", &["a"]),
        (restricted, "limit=1", &["b", "c"]),
        (restricted, "label=team=x", &["c"]),
    ] {
        assert_eq!(pages(&coordinator, key, query).await, expected, "{query}");
    }

    let read = async |etag: &str| {
        let (path, headers) = ("/api/v1/statuses?region=eu", [("if-none-match", etag)]);
        send_with_headers(coordinator.bound.http, admin, "GET", path, &headers, "").await
    };
    let first = read("\"other\"").await;
    let single = coordinator.until_state("a", "eu", "ok").await;
    let expected =
        json!([{ "region": "eu", "state": "ok", "reason": null, "since": single["since"] }]);
    assert_eq!(first.json()["statuses"][0]["regions"], expected);
    let etag = first.header("etag").unwrap();
    // Neither another probe nor a monitor outside the page changes the tag.
    let probed_at =
        async || coordinator.until_state("a", "eu", "ok").await["last_probe_at"].clone();
    wait::value(120, "another probe", probed_at, |at| {
        *at != single["last_probe_at"]
    })
    .await;
    coordinator.call("DELETE", "/api/v1/monitors/c", "").await;
    assert_eq!(read(&format!("\"other\", {etag}")).await.status, 304);
    coordinator
        .call("POST", "/api/v1/monitors/a/pause", "")
        .await;
    assert_eq!(read(etag).await.status, 200);
}

#[tokio::test]
async fn invalid_parameter_is_named() {
    let coordinator = Coordinator::start().await;
    let queries = "verdict=down verdict= region=a/b label==x limit=0 limit=1001 cursor=docs cursor=%00 \
                   detail=yes regions=eu";
    for query in queries.split(' ') {
        let response = coordinator
            .call("GET", &format!("/api/v1/statuses?{query}"), "")
            .await;
        let start = format!("{}: ", query.split('=').next().unwrap());
        assert_eq!(response.status, 400, "{query}");
        assert!(
            response.json()["detail"]
                .as_str()
                .unwrap()
                .starts_with(&start),
            "{}",
            response.body
        );
    }
    // `call` checks that the status is documented.
    for list in ["incidents", "deploys", "gates"] {
        let response = coordinator
            .call("GET", &format!("/api/v1/{list}?monitor=A"), "")
            .await;
        assert_eq!(response.status, 422);
    }
}

#[tokio::test]
async fn rare_match_is_found_at_full_size() {
    let coordinator = Coordinator::start().await;
    for number in 0..2100 {
        let labels = if number == 2099 {
            json!({ "rare": "yes" })
        } else {
            json!({})
        };
        let spec = json!({ "url": CLOSED, "labels": labels });
        coordinator.put(&format!("m{number:04}"), &spec).await;
    }
    let key = &coordinator.key;
    assert_eq!(pages(&coordinator, key, "label=rare=yes").await, ["m2099"]);
    assert_eq!(pages(&coordinator, key, "label=rare").await, ["", "m2099"]);
    let all = String::from_iter((0..2100).map(|number| format!("m{number:04}")));
    assert_eq!(pages(&coordinator, key, "limit=1000").await.concat(), all);
}

/// Starts a proxy that responds with 404 to the paths under `missing`, and returns its URL.
async fn without(coordinator: &Coordinator, missing: &'static str) -> String {
    let (api, key) = (coordinator.bound.http, coordinator.key.clone());
    let forward = async move |request: Request| {
        let path = request.uri().to_string().replace(missing, "/api/v1/none");
        let response = send(api, &key, "GET", &path, "").await;
        (
            http::StatusCode::from_u16(response.status).unwrap(),
            response.body,
        )
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(forward)).into_future());
    url
}

#[tokio::test]
async fn command_needs_no_request_for_each_monitor() {
    let coordinator = Coordinator::start().await;
    for (name, team) in [("a", "x"), ("b", "y"), ("c", "x")] {
        let spec =
            json!({ "url": CLOSED, "labels": { "team": team }, "twin": "d", "paused": true });
        coordinator.put(name, &spec).await;
    }
    let (user, mut outputs) = (User::logged_in(&coordinator).await, Vec::new());
    user.write("key", &coordinator.key);
    for missing in ["/api/v1/none", "/api/v1/monitors"] {
        let api = without(&coordinator, missing).await;
        let command = format!("status -l team=x --api {api} --api-key-file key");
        let mut statuses = user.run(&format!("{command} -o json")).await.json();
        for status in statuses.as_array_mut().unwrap() {
            assert!(status["as_of"].take().as_str() > Some("2020"));
            status["load"] = Value::Null;
        }
        assert_eq!(statuses[1]["monitor"], "c");
        outputs.push((statuses, user.run(&command).await.ok().stdout));
    }
    assert_eq!(outputs[0], outputs[1]);
    assert_eq!(
        user.run("status --source git -o json").await.json(),
        json!([])
    );
}
