//! A client that follows the cursor gets each change once, although coordinators are killed.

mod deletions;
mod revoked_keys;
mod shares;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};
use store_postgres::testing;
use support::cluster::{Binaries, Cluster, REPLICAS, try_fetch};
use support::http_client::client;
use support::rig::Rig;
use support::wait;
use tokio::sync::watch;
use tokio::task::JoinHandle;

const MONITORS: [&str; 12] = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"];

/// The `seq` and verdict of each change, by monitor.
type Received = BTreeMap<String, Vec<(Value, Value)>>;

/// A client that repeats every request that fails.
#[derive(Clone)]
struct Api {
    http: SocketAddr,
    key: Arc<str>,
}

impl Api {
    async fn call(&self, method: &str, route: &str, body: Option<&Value>) -> Value {
        loop {
            let url = format!("http://{}/api/v1/{route}", self.http);
            let mut request = client().request(method.parse().unwrap(), url);
            if let Some(body) = body {
                request = request
                    .header("content-type", "application/json")
                    .body(body.to_string());
            }
            match try_fetch(request.bearer_auth(&self.key)).await {
                Some(response) if response.status != 503 => {
                    assert!(response.status < 300, "{route}: {response:?}");
                    return serde_json::from_str(&response.body).unwrap_or_default();
                }
                Some(_) | None => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    }

    async fn add_monitors(&self) {
        for name in MONITORS {
            let spec = json!({ "url": format!("https://{name}.example.com/mcp") });
            self.call("PUT", &format!("monitors/{name}"), Some(&spec))
                .await;
        }
    }

    /// Starts maintenance, and waits until the verdict of each of these monitors has changed.
    async fn start_maintenance(&self, names: &[&str]) {
        for name in names {
            let route = format!("monitors/{name}/maintenance");
            self.call("PUT", &route, Some(&json!({ "for": "1h" })))
                .await;
        }
        let has_changed = |stored: &Received| {
            let is_maintenance = |(_, verdict): &(Value, Value)| verdict == "maintenance";
            names.iter().all(|name| {
                stored
                    .get(*name)
                    .is_some_and(|changes| changes.iter().any(is_maintenance))
            })
        };
        wait::value(
            120,
            "the new verdicts",
            async || self.stored().await,
            has_changed,
        )
        .await;
    }

    async fn stored(&self) -> Received {
        let mut stored = Received::new();
        for name in MONITORS {
            let list = self
                .call("GET", &format!("monitors/{name}/transitions"), None)
                .await;
            for change in list["transitions"].as_array().unwrap() {
                stored
                    .entry(name.to_owned())
                    .or_default()
                    .push(summary(change));
            }
        }
        stored
    }
}

fn summary(change: &Value) -> (Value, Value) {
    (change["seq"].clone(), change["verdict"].clone())
}

struct Follower {
    received: watch::Receiver<Received>,
    task: JoinHandle<()>,
}

impl Follower {
    fn start(api: &Api, mut page: Value) -> Self {
        let (api, (sender, received)) = (api.clone(), watch::channel(Received::new()));
        let task = tokio::spawn(async move {
            loop {
                let cursor = page["next_cursor"].as_str().unwrap();
                let route = format!("changes?after={cursor}&wait=10s&limit=4");
                page = api.call("GET", &route, None).await;
                sender.send_modify(|received| {
                    for change in page["changes"].as_array().unwrap() {
                        let monitor = change["monitor"].as_str().unwrap().to_owned();
                        received.entry(monitor).or_default().push(summary(change));
                    }
                });
            }
        });
        Self { received, task }
    }

    async fn assert_has_every_change(self, api: &Api) {
        let both = async || (api.stored().await, self.received.borrow().clone());
        wait::value(60, "every change once", both, |(stored, received)| {
            stored == received
        })
        .await;
        self.task.abort();
    }
}

/// Follows the feed with one client throughout, and with another that is away until the end.
async fn follow_across(api: &Api, kill: impl AsyncFnOnce()) {
    let first = api.call("GET", "changes", None).await;
    let present = Follower::start(api, first.clone());
    api.add_monitors().await;
    api.start_maintenance(&MONITORS[..6]).await;

    tokio::join!(api.start_maintenance(&MONITORS[6..9]), kill());
    api.start_maintenance(&MONITORS[9..]).await;

    present.assert_has_every_change(api).await;
    Follower::start(api, first)
        .assert_has_every_change(api)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_change_arrives_once_across_a_kill() {
    let mut rig = Rig::start(&[]).await;
    let api = Api {
        http: rig.http,
        key: rig.key().into(),
    };

    follow_across(&api, async || {
        rig.coordinator.take().unwrap().kill();
        rig.start_coordinator(&[]).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_change_arrives_once_across_a_failover() {
    let Some(postgres) = testing::Server::start_or_skip() else {
        return;
    };
    let (folder, binaries) = (tempfile::tempdir().unwrap(), Binaries::default());
    let (urls, key_file) = (std::array::from_fn(|_| postgres.url()), postgres.key_file());
    let cluster = Cluster::start(folder.path(), &binaries, urls, &key_file, &[]).await;
    let leader = cluster.until_balanced().await;
    let api = Api {
        http: cluster.replicas[(leader + 1) % REPLICAS].http,
        key: cluster.key().into(),
    };

    follow_across(&api, async || cluster.signal(leader, Signal::KILL)).await;
}
