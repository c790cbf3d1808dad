//! A coordinator process with its data directory, which can be started at a time in the past.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::{Value, json};
use store_rocksdb::{Durability, Options, RocksStore};
use support::http_client::{Response, client};
use support::process::Daemon;
use support::processes::wall_ms;
use support::real::faketime;
use tempfile::TempDir;
use testbed::free_address;
use tokio::time::{Instant, sleep};

/// Maximum time for any one wait. An unoptimised coordinator needs minutes for the first rollups.
const TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Holds an admin key with a short name, which the pages show as the user.
pub(crate) const KEY_FILE: &str = "sre.key";

pub(crate) struct Site {
    coordinator: Option<Daemon>,
    folder: TempDir,
    grpc: SocketAddr,
    http: SocketAddr,
    public: SocketAddr,
    /// The time from which ages are counted, in milliseconds since the Unix epoch.
    pub(crate) now_ms: u64,
}

impl Site {
    pub(crate) fn new() -> Self {
        Self {
            coordinator: None,
            folder: tempfile::tempdir().unwrap(),
            grpc: free_address(),
            http: free_address(),
            public: free_address(),
            now_ms: wall_ms(),
        }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.http)
    }

    pub(crate) fn status_page_url(&self) -> String {
        format!("http://{}/status/main", self.public)
    }

    pub(crate) fn key(&self) -> String {
        let key = std::fs::read_to_string(self.path(KEY_FILE));
        let key = key.or_else(|_| std::fs::read_to_string(self.path("data/admin.key")));
        key.unwrap().trim().to_owned()
    }

    /// Starts the coordinator, with its clock set to `at_ms` if that is given.
    pub(crate) async fn start(&mut self, at_ms: Option<u64>) {
        let mut command = support::process::coordinator(self.grpc, self.http, self.path("data"));
        command.args(["--public-listen", &self.public.to_string()]);
        command.args(["--external-url", &self.url(), "--allow", "127.0.0.0/8"]);
        // SLOs count the raw evidence, and older minute rollups would only take time to build.
        command.args(["--retention-hours", "800", "--minute-retention-days", "2"]);
        if let Some(at_ms) = at_ms {
            let offset = format!("-{}", (wall_ms() - at_ms) / 1000);
            command.env("LD_PRELOAD", faketime().expect("faketime is required"));
            command
                .env("FAKETIME", offset)
                .env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        }
        self.coordinator = Some(Daemon::run(command, &self.path("coordinator.log")));
        let deadline = Instant::now() + TIMEOUT / 10;
        let ready = || client().get(format!("{}/readyz", self.url())).send();
        while !ready().await.is_ok_and(|it| it.status().is_success()) {
            assert!(Instant::now() < deadline, "{}", self.log());
            sleep(POLL_INTERVAL).await;
        }
        if !self.path(KEY_FILE).exists() {
            let request = json!({ "name": "sre", "scope": "admin" });
            let created = self.call("POST", "keys", &request).await;
            std::fs::write(self.path(KEY_FILE), created["key"].as_str().unwrap()).unwrap();
        }
    }

    pub(crate) async fn stop(&mut self) {
        let status = self.coordinator.take().unwrap().terminate().await;
        assert!(status.success(), "{}", self.log());
    }

    /// Opens the store of the stopped coordinator.
    pub(crate) fn store(&self) -> RocksStore {
        let options = Options {
            durability: Durability::Process,
            seed: 0,
            secrets_key: None,
        };
        RocksStore::open(&self.path("data"), &options).unwrap()
    }

    /// Calls a path under `/api/v1` and returns the body of its successful response.
    pub(crate) async fn call(&self, method: &str, path: &str, body: &Value) -> Value {
        let url = format!("{}/api/v1/{path}", self.url());
        let mut request = client().request(method.parse().unwrap(), url);
        if !body.is_null() {
            request = request.header("content-type", "application/json");
            request = request.body(body.to_string());
        }
        let response = Response::fetch(request.bearer_auth(self.key())).await;
        assert!(response.status < 300, "{method} {path}: {}", response.body);
        response.json()
    }

    /// Polls a path under `/api/v1` until `condition` holds, and returns that response.
    pub(crate) async fn until(&self, path: &str, condition: impl Fn(&Value) -> bool) -> Value {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let found = self.call("GET", path, &Value::Null).await;
            if condition(&found) {
                return found;
            }
            assert!(
                Instant::now() < deadline,
                "{path}: {found:#}\n{}",
                self.log()
            );
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until a monitor has an open availability incident, and returns its ID.
    pub(crate) async fn until_incident(&self, monitor: &str) -> u64 {
        let path = format!("incidents?monitor={monitor}&kind=availability&state=open");
        let found = self.until(&path, |it| it["incidents"][0].is_object()).await;
        found["incidents"][0]["id"].as_u64().unwrap()
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.path("coordinator.log")).unwrap()
    }
}
