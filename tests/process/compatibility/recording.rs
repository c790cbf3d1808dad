//! Runs this build on a copy of a release's data.
//!
//! The daemons run with their clock set to shortly after the recording. Otherwise retention and
//! certificate expiry would change the result as the fixture ages.

use std::collections::BTreeSet;
use std::fs::File;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use store_postgres::testing::Server as Database;
use support::eventually;
use support::http_client::send;
use support::process::{Daemon, binary};
use tempfile::TempDir;
use testbed::free_address;
use testbed::server::{Dialect, Options, Server};
use tokio::time::Instant;

use super::{fixture, read_fixture};

const KEYS: &str =
    "--secrets-key-file coordinator/secrets.key --admin-key-file coordinator/admin.key";

/// The time limit of [`Recording::until`]. An incident resolves a minute after its monitor recovers.
const TIMEOUT: Duration = Duration::from_secs(180);

/// Kills the upgrade of a release's store after its first write, then that of a new copy after its
/// second write, and so on. `check` gets each copy.
pub(super) async fn each_killed_upgrade(name: &'static str, check: impl AsyncFn(&Recording)) {
    for writes in 1.. {
        let Some(recording) = Recording::unpack(name) else {
            return;
        };
        if !recording.interrupt_upgrade(writes) {
            assert!(writes > 1, "no upgrade was interrupted");
            return;
        }
        eprintln!("the upgrade was killed after {writes} writes");
        check(&recording).await;
    }
}

/// An unpacked copy of the recorded data.
pub(super) struct Recording {
    /// The directory in `tests/compatibility`.
    pub(super) name: &'static str,
    /// The release's responses, by API path.
    pub(super) responses: Value,
    /// The time at which the recording ended.
    pub(super) ended: Timestamp,
    /// Whether the store comes from the backup, which was taken before the recording ended.
    pub(super) is_restored: bool,
    /// The loopback address in the URLs of the recorded monitors and channels.
    host: IpAddr,
    /// Seconds to add to the real clock.
    offset: i64,
    faketime: PathBuf,
    grpc: SocketAddr,
    http: SocketAddr,
    /// Stands in for the agents' DNS server.
    resolver: UdpSocket,
    folder: TempDir,
    /// Makes the tests that serve `host` take turns.
    _lock: File,
}

impl Recording {
    pub(super) fn unpack(name: &'static str) -> Option<Self> {
        let faketime = support::real::faketime()?;
        let responses: Value = serde_json::from_str(&read_fixture(name, "responses.json")).unwrap();
        let url = responses["monitors/docs"]["spec"]["url"].as_str().unwrap();
        let host: IpAddr = url::Url::parse(url)
            .unwrap()
            .host_str()
            .unwrap()
            .parse()
            .unwrap();
        let lock = File::open(fixture(name, "data.tar.gz")).unwrap();
        lock.lock().unwrap();

        let folder = tempfile::tempdir().unwrap();
        let mut tar = Command::new("tar");
        tar.args(["--extract", "--no-same-owner", "--file"]);
        let status = tar
            .arg(fixture(name, "data.tar.gz"))
            .current_dir(&folder)
            .status();
        assert!(status.unwrap().success());
        let ended: i64 = read_fixture(name, "recorded-at").trim().parse().unwrap();
        Some(Self {
            name,
            responses,
            ended: Timestamp::from_second(ended).unwrap(),
            is_restored: false,
            host,
            offset: ended + 5 - telemetry::clock::wall().as_second(),
            faketime,
            grpc: free_address(),
            http: free_address(),
            resolver: UdpSocket::bind((host, 0)).unwrap(),
            folder,
            _lock: lock,
        })
    }

    /// Returns the address of the recorded target or channel at `port`.
    pub(super) const fn address(&self, port: u16) -> SocketAddr {
        SocketAddr::new(self.host, port)
    }

    /// Returns the time that the daemons' clock showed at `instant`.
    pub(super) fn time_at(&self, instant: Instant) -> Timestamp {
        telemetry::clock::wall() + SignedDuration::from_secs(self.offset) - instant.elapsed()
    }

    /// Serves the target of a recorded monitor.
    pub(super) async fn serve(&self, port: u16) -> Server {
        let mut options = Options::new(Dialect::Dual);
        options.bind = self.address(port);
        Server::start(options).await.unwrap()
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(super) fn command(&self, line: &str) -> Command {
        let mut words = line.split_whitespace();
        let mut command = Command::new(binary(words.next().unwrap()));
        command
            .args(words)
            .current_dir(&self.folder)
            .env("LD_PRELOAD", &self.faketime)
            .env("FAKETIME", format!("{:+}", self.offset))
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        command
    }

    fn start(&self, name: &str, line: &str) -> Daemon {
        let log = self.folder.path().join(format!("{name}.log"));
        Daemon::run(self.command(line), &log)
    }

    pub(super) fn run(&self, line: &str) {
        let output = self.command(line).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    /// Starts an agent without a token, so that it can only connect with its stored identity.
    pub(super) fn start_agent(&self, name: &str) -> Daemon {
        let (grpc, host, resolver) = (self.grpc, self.host, self.resolver.local_addr().unwrap());
        let arguments = format!(
            "parallax-agent --state-dir agents/{name} --coordinator {grpc} --allow {host} --canaries= \
             --no-peers --resolver {resolver}"
        );
        self.start(name, &arguments)
    }

    fn spawn_coordinator(&self, store: &str) -> Daemon {
        let (grpc, http, host) = (self.grpc, self.http, self.host);
        let line = format!(
            "parallax-coordinator --grpc-listen {grpc} --http-listen {http} --allow {host} {store}"
        );
        self.start("coordinator", &line)
    }

    async fn start_coordinator(&self, store: &str) -> Daemon {
        let http = self.http;
        let daemon = self.spawn_coordinator(store);
        eventually("the coordinator listens", || {
            daemon.log().contains("listening")
        })
        .await;
        let is_ready = async || send(http, "", "GET", "/readyz", "").await.status == 200;
        self.until("the coordinator is ready", is_ready).await;
        daemon
    }

    async fn start_replica(&self, database: &Database) -> Daemon {
        let (url, cluster) = (database.url(), free_address());
        self.start_coordinator(&format!(
            "--database-url {url} --cluster-listen {cluster} {KEYS}"
        ))
        .await
    }

    /// Starts a coordinator on the embedded store.
    pub(super) async fn open(&self) -> Daemon {
        self.start_coordinator("--data-dir coordinator").await
    }

    /// Starts a coordinator on the embedded store, and kills it as soon as it has written to the store
    /// `writes` times. Returns `false` if the upgrade had finished by then.
    fn interrupt_upgrade(&self, writes: usize) -> bool {
        let mut logs = self.write_ahead_logs();
        let mut daemon = self.spawn_coordinator("--data-dir coordinator");
        let deadline = Instant::now() + TIMEOUT;
        for _ in 0..writes {
            let before = logs.clone();
            while logs.is_subset(&before) {
                assert!(Instant::now() < deadline, "the coordinator writes nothing");
                std::thread::sleep(Duration::from_micros(100));
                logs = self.write_ahead_logs();
            }
        }
        daemon.kill();

        let has_finished = daemon.log().contains("loaded the monitors");
        std::fs::remove_file(self.path("coordinator.log")).unwrap();
        !has_finished
    }

    /// Returns the name and size of each write-ahead log of RocksDB that is not empty.
    fn write_ahead_logs(&self) -> BTreeSet<(PathBuf, u64)> {
        let files = std::fs::read_dir(self.path("coordinator/db")).unwrap();
        let paths = files.filter_map(|file| Some(file.ok()?.path()));
        paths
            .filter(|path| path.extension().is_some_and(|extension| extension == "log"))
            .filter_map(|path| Some((path.clone(), path.metadata().ok()?.len())))
            .filter(|(_, size)| *size > 0)
            .collect()
    }

    /// Restores the backup, and starts a coordinator on it.
    pub(super) async fn restore(&mut self) -> Daemon {
        self.is_restored = true;
        // A backup cannot contain its own audit entry.
        let audit = self.responses["audit"]["entries"].as_array_mut().unwrap();
        audit.retain(|entry| entry["action"] != "makeBackup");
        self.run("parallax-coordinator restore backup --data-dir restored --secrets-key-file coordinator/secrets.key");
        self.start_coordinator(&format!("--data-dir restored {KEYS}"))
            .await
    }

    /// Imports the embedded store into `database`, and starts a replica on it.
    pub(super) async fn import(&self, database: &Database) -> Daemon {
        let url = database.url();
        self.run(&format!(
            "parallax-coordinator import --data-dir coordinator --database-url {url}"
        ));
        self.start_replica(database).await
    }

    /// Loads the dump into `database`, and starts a replica on it.
    pub(super) async fn load(&self, database: &Database) -> Daemon {
        let dump = format!(
            "\\set ON_ERROR_STOP on\nSET ROLE parallax;\n{}",
            self.read("dump.sql")
        );
        let file = database.write_file("dump.sql", &dump).unwrap();
        database
            .sql("parallax", &format!("\\include {}", file.display()))
            .unwrap();
        self.start_replica(database).await
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.folder.path().join(file)).unwrap()
    }

    async fn call(&self, key_file: &str, method: &str, path: &str, body: &str) -> Value {
        let (key, path) = (self.read(key_file), format!("/api/v1/{path}"));
        let answer = send(self.http, key.trim(), method, &path, body).await;
        assert_eq!(answer.status, 200, "{path}: {}", answer.body);
        answer.json()
    }

    pub(super) async fn get(&self, key_file: &str, path: &str) -> Value {
        self.call(key_file, "GET", path, "").await
    }

    pub(super) async fn post(&self, path: &str) {
        self.call("coordinator/admin.key", "POST", path, "{}").await;
    }

    /// Waits for `condition`, and shows the coordinator's log if it times out.
    pub(super) async fn until(&self, what: &str, condition: impl AsyncFn() -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        while !condition().await {
            assert!(
                Instant::now() < deadline,
                "timed out waiting until {what}:\n{}",
                self.read("coordinator.log")
            );
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
    }
}
