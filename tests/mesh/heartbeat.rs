//! The coordinator's heartbeat requests to an external dead man's switch.

use std::time::Duration;

use coordinator::{Config, Heartbeat, Storage};
use serde_json::json;
use store::MemoryStore;
use support::mesh::{Agent, Coordinator};
use testbed::receivers::{Receiver, Reply, Service};
use testbed::server::{Dialect, Options, Server};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

#[tokio::test]
async fn coordinator_sends_heartbeats() {
    let watcher = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/ping/7?from=eu", watcher.local_addr().unwrap());
    let free = "127.0.0.1:0".parse().unwrap();
    let mut config = Config::new(free, free, Storage::Memory(MemoryStore::new(1)));
    config.heartbeat = Some(Heartbeat {
        url: url.parse().unwrap(),
        interval: Duration::from_secs(10),
    });
    let stop = CancellationToken::new();
    let (bound, _listening) = oneshot::channel();
    let running = coordinator::run(config.check().unwrap(), stop.clone(), bound);
    let running = tokio::spawn(running);
    // The first heartbeat is sent at once, and the next one follows even though the first failed.
    for response in ["500 Internal Server Error", "200 OK"] {
        let (mut peer, _) = watcher.accept().await.unwrap();
        let mut request = [0; 1024];
        let n = peer.read(&mut request).await.unwrap();
        let request = String::from_utf8_lossy(&request[..n]);
        assert!(
            request.starts_with("GET /ping/7?from=eu HTTP/1.1\r\n"),
            "{request}"
        );
        let response =
            format!("HTTP/1.1 {response}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
        peer.write_all(response.as_bytes()).await.unwrap();
    }
    stop.cancel();
    running.await.unwrap().unwrap();
}

/// A coordinator with one monitor and one agent, which sends a heartbeat every 10 s to `watcher`.
struct Watched {
    coordinator: Coordinator,
    agent: Agent,
    watcher: Receiver,
    _server: Server,
}

impl Watched {
    async fn start() -> Self {
        let watcher = Receiver::start(Service::Webhook).await.unwrap();
        let url = watcher.url();
        let coordinator = Coordinator::start_configured(move |config| {
            config.heartbeat = Some(Heartbeat {
                url: url.parse().unwrap(),
                interval: Duration::from_secs(10),
            });
        })
        .await;
        let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
        let agent = Agent::start(&coordinator, "first", "eu").await;
        let monitor = json!({ "url": server.url(), "accept_weak": true });
        coordinator.put("docs", &monitor).await;
        coordinator.until_state("docs", "eu", "ok").await;
        Self {
            coordinator,
            agent,
            watcher,
            _server: server,
        }
    }
}

/// Returns whether a heartbeat arrives within three intervals.
async fn beats(watcher: &Receiver) -> bool {
    let before = watcher.requests().len();
    let next = async {
        while watcher.requests().len() == before {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let limit = Duration::from_secs(30);
    tokio::time::timeout(limit, next).await.is_ok()
}

async fn until_heartbeats_stop(watcher: &Receiver) {
    let stop = async { while beats(watcher).await {} };
    let stopped = tokio::time::timeout(Duration::from_secs(200), stop).await;
    stopped.expect("heartbeats continue");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stops_without_agents_and_resumes() {
    let mesh = Watched::start().await;
    assert!(beats(&mesh.watcher).await);
    mesh.agent.stop().await;
    until_heartbeats_stop(&mesh.watcher).await;
    let _agent = Agent::start(&mesh.coordinator, "second", "eu").await;
    assert!(beats(&mesh.watcher).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stops_without_a_working_channel_and_resumes() {
    let mesh = Watched::start().await;
    let pager = Receiver::start(Service::PagerDuty).await.unwrap();
    pager.fail(Some(Reply::status(503)));
    let incident = json!({ "title": "Down", "monitors": ["docs"], "severity": "critical" });
    for (method, path, body) in [
        ("PUT", "/api/v1/channels/pager", pager.channel()),
        ("POST", "/api/v1/incidents", incident),
    ] {
        let response = mesh.coordinator.call(method, path, &body.to_string()).await;
        assert_eq!(response.status, 201, "{response:?}");
    }
    until_heartbeats_stop(&mesh.watcher).await;
    pager.fail(None);
    // The next retry finds that the channel works again.
    let resumed = async { while !beats(&mesh.watcher).await {} };
    let resumed = tokio::time::timeout(Duration::from_secs(150), resumed).await;
    resumed.expect("heartbeats do not resume");
}
