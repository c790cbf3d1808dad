//! A key with many waiting requests leaves room for other keys.

use serde_json::json;
use support::process::Daemon;
use support::rig::{Canaries, Rig};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

/// More than may wait, and more than may be in progress.
const REQUESTS: usize = 1030;

async fn start() -> Rig {
    let mut files = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    files.current = files.maximum;
    rustix::process::setrlimit(rustix::process::Resource::Nofile, files).unwrap();

    // A trusted proxy may have any number of connections.
    let rig = Rig::start(&["--allow", "127.0.0.1", "--trusted-proxies", "127.0.0.1"]).await;
    rig.put(json!({})).await;
    rig
}

/// Starts a gate for `docs`, and the agent without which it would be decided at once. Returns its route.
pub(super) async fn pending_gate(rig: &Rig) -> (String, Canaries, Daemon) {
    let canaries = Canaries::start(rig).await;
    let agent = rig.agent("eu", "eu/eu", &canaries.args()).await;
    rig.put(json!({ "interval": "10s" })).await;
    rig.until_up().await;

    let request = json!({ "monitor": "docs" });
    let gate = rig.call("POST", "gates", &request).await.json();
    (format!("gates/{}", gate["id"]), canaries, agent)
}

/// Sends [`REQUESTS`] with one restricted key. Returns the first response, and the other requests.
async fn fill(rig: &Rig, route: &str) -> (String, JoinSet<String>) {
    let request = json!({ "name": "team", "scope": "read", "monitors": ["docs"] });
    let created = rig.call("POST", "keys", &request).await.json();
    let request = format!(
        "GET /api/v1/{route} HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {}\r\n\
         connection: close\r\n\r\n",
        created["key"].as_str().unwrap()
    );

    let mut requests = JoinSet::new();
    for _ in 0..REQUESTS {
        let mut stream = TcpStream::connect(rig.http).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        requests.spawn(async move {
            let mut response = String::new();
            stream.read_to_string(&mut response).await.unwrap();
            response
        });
    }
    (requests.join_next().await.unwrap().unwrap(), requests)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readers_of_one_key_leave_room_for_another() {
    let rig = start().await;
    let (surplus, _waiting) = fill(&rig, "changes?wait=55s").await;
    assert!(surplus.contains("too-many-readers"), "{surplus}");

    let other = rig.call("GET", "changes?wait=1ms", &json!({})).await;
    assert_eq!(other.status, 200, "{other:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn surplus_request_for_a_gate_gets_the_pending_gate() {
    let rig = start().await;
    let (route, _canaries, _agent) = pending_gate(&rig).await;

    let (surplus, _waiting) = fill(&rig, &format!("{route}?wait=25s")).await;
    assert!(surplus.contains(r#""decision":"pending""#), "{surplus}");

    let other = rig
        .call("GET", &format!("{route}?wait=1ms"), &json!({}))
        .await;
    assert_eq!(other.status, 200, "{other:?}");
}
