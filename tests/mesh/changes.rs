//! The feed of changes: where it starts, who sees what, and its limits.

use serde_json::{Value, json};
use support::http_client::{Response, send};
use support::mesh::Coordinator;
use support::wait;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

/// The documented number of requests that may wait at once.
const MAX_READERS: usize = 1000;

async fn start() -> Coordinator {
    let coordinator = Coordinator::start().await;
    for name in ["docs", "search"] {
        let spec = json!({ "url": format!("https://{name}.example.com/mcp") });
        assert_eq!(coordinator.put(name, &spec).await.status, 201);
    }
    coordinator
}

async fn read(coordinator: &Coordinator, key: &str, query: &str) -> Response {
    let path = format!("/api/v1/changes?{query}");
    send(coordinator.bound.http, key, "GET", &path, "").await
}

fn cursor(page: &Value) -> &str {
    page["next_cursor"].as_str().unwrap()
}

/// Changes a monitor's verdict, and waits until the change is in the feed.
async fn start_maintenance(coordinator: &Coordinator, name: &str) {
    let before = read(coordinator, &coordinator.key, "").await.json();
    let path = format!("/api/v1/monitors/{name}/maintenance");
    let started = coordinator.call("PUT", &path, r#"{"for":"1h"}"#).await;
    assert!(started.status < 300, "{started:?}");

    let query = format!("after={}", cursor(&before));
    let next = async || read(coordinator, &coordinator.key, &query).await.json();
    wait::value(30, "the change", next, |page| {
        page["changes"][0].is_object()
    })
    .await;
}

#[tokio::test]
async fn a_reader_starts_now_and_sees_only_its_monitors() {
    let coordinator = start().await;
    let request = json!({ "name": "team", "scope": "read", "monitors": ["search"] });
    let created = coordinator
        .call("POST", "/api/v1/keys", &request.to_string())
        .await
        .json();
    let (admin, restricted) = (&coordinator.key, created["key"].as_str().unwrap());
    let first = read(&coordinator, restricted, "").await.json();
    let after = format!("after={}", cursor(&first));

    let query = format!("{after}&wait=30s");
    let (waited, ()) = tokio::join!(read(&coordinator, restricted, &query), async {
        start_maintenance(&coordinator, "docs").await;
        start_maintenance(&coordinator, "search").await;
    });

    let waited = waited.json();
    let expected = json!([{
        "monitor": "search", "seq": 1, "at": waited["changes"][0]["at"], "verdict": "maintenance",
        "previous": "unknown", "scope": null, "place": null, "failing_regions": [], "reason": null,
    }]);
    assert_eq!(waited["changes"], expected);
    let one = read(&coordinator, admin, &format!("{after}&limit=1"))
        .await
        .json();
    assert_eq!(one["changes"][0]["monitor"], "docs");
    assert_eq!([&one["has_more"], &waited["has_more"]], [true, false]);
    let now = read(&coordinator, admin, "wait=100ms").await.json();
    assert_eq!(
        (&now["changes"], cursor(&now)),
        (&json!([]), cursor(&waited))
    );
}

#[tokio::test]
async fn a_bad_cursor_or_wait_gets_an_error_with_the_fix() {
    let coordinator = start().await;
    for (query, status, detail) in [
        ("after=null", 400, "after: must be the `next_cursor`"),
        ("after=", 400, "omit it to start now"),
        ("wait=soon", 400, "wait: must be a duration"),
        (
            "after=12345&wait=30s",
            410,
            "omit `after` to get a new cursor",
        ),
    ] {
        let response = read(&coordinator, &coordinator.key, query).await;
        assert_eq!(response.status, status, "{query}: {response:?}");
        assert!(response.body.contains(detail), "{query}: {response:?}");
    }
}

/// All readers come from one address, which may otherwise have only 256 connections.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readers_up_to_the_limit_take_nothing_from_other_requests() {
    let mut files = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    files.current = files.maximum;
    rustix::process::setrlimit(rustix::process::Resource::Nofile, files).unwrap();
    let coordinator = start().await;
    let first = read(&coordinator, &coordinator.key, "").await.json();
    let request = format!(
        "GET /api/v1/changes?after={}&wait=55s HTTP/1.1\r\nhost: localhost\r\n\
         authorization: Bearer {}\r\nconnection: close\r\n\r\n",
        cursor(&first),
        coordinator.key
    );

    let mut readers = JoinSet::new();
    for number in 0..=MAX_READERS {
        let mut stream = TcpStream::connect(coordinator.bound.http).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        readers.spawn(async move {
            let mut response = String::new();
            stream.read_to_string(&mut response).await.unwrap();
            response
        });
        if number % 100 == 0 {
            assert_eq!(coordinator.status("docs").await["verdict"], "unknown");
        }
    }

    let refused = readers.join_next().await.unwrap().unwrap();
    for part in [
        "HTTP/1.1 503",
        "retry-after: 5",
        "1000 requests are already waiting",
    ] {
        assert!(refused.contains(part), "{refused}");
    }
    start_maintenance(&coordinator, "docs").await;
    let responses = readers.join_all().await;
    let served = responses
        .iter()
        .filter(|body| body.contains(r#""verdict":"maintenance""#));
    assert_eq!(served.count(), MAX_READERS);
}
