//! The daemons under a service manager and in containers: `sd_notify(3)` messages and
//! `healthcheck`.

use std::net::SocketAddr;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use support::process::Daemon;
use testbed::free_address;

/// Generous enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A stand-in for systemd's notification socket.
struct Manager {
    socket: UnixDatagram,
    path: PathBuf,
    /// Lines that have been received but not yet expected.
    received: Vec<String>,
}

impl Manager {
    fn listen(folder: &Path, name: &str) -> Self {
        let path = folder.join(name);
        let socket = UnixDatagram::bind(&path).unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        let received = Vec::new();
        Self {
            socket,
            path,
            received,
        }
    }

    /// Waits for a line and consumes it.
    fn expect_line(&mut self, line: &str) {
        let mut bytes = [0; 4096];
        loop {
            if let Some(at) = self.received.iter().position(|received| received == line) {
                self.received.remove(at);
                return;
            }
            let length = self.socket.recv(&mut bytes);
            let length =
                length.unwrap_or_else(|error| panic!("{error}: no {line} in {:?}", self.received));
            let text = std::str::from_utf8(&bytes[..length]).unwrap();
            self.received.extend(text.lines().map(str::to_owned));
        }
    }
}

/// A coordinator process with TLS, and the arguments that it was started with.
struct Coordinator {
    daemon: Daemon,
    manager: Manager,
    args: Vec<String>,
    http: SocketAddr,
    folder: PathBuf,
}

impl Coordinator {
    fn start(folder: &Path) -> Self {
        let path = |name: &str| folder.join(name).display().to_string();
        let self_signed = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        std::fs::write(path("chain"), self_signed.cert.pem()).unwrap();
        std::fs::write(path("key"), self_signed.signing_key.serialize_pem()).unwrap();
        let http = free_address();
        let args = [
            "--in-memory".to_owned(),
            format!("--grpc-listen={}", free_address()),
            format!("--http-listen={http}"),
            format!("--http-tls-cert={}", path("chain")),
            format!("--http-tls-key={}", path("key")),
            format!("--admin-key-file={}", path("admin.key")),
        ];
        let mut manager = Manager::listen(folder, "coordinator.notify");
        let daemon = start("parallax-coordinator", &args, &manager, &folder.join("log"));
        manager.expect_line("READY=1");
        Self {
            daemon,
            manager,
            args: args.to_vec(),
            http,
            folder: folder.to_owned(),
        }
    }

    /// Runs the CLI against this coordinator and returns its exit code and stdout.
    fn command(&self, args: &[&str]) -> (Option<i32>, String) {
        let output = support::process::command("parallax")
            .args(args)
            .env(
                "PARALLAX_API",
                format!("https://localhost:{}", self.http.port()),
            )
            .env("PARALLAX_API_CA_FILE", self.folder.join("chain"))
            .env("PARALLAX_API_KEY_FILE", self.folder.join("admin.key"))
            .output()
            .unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        (output.status.code(), text)
    }
}

fn start(name: &str, args: &[String], manager: &Manager, log: &Path) -> Daemon {
    let mut command = support::process::command(name);
    command.args(args).env("NOTIFY_SOCKET", &manager.path);
    Daemon::run(command, log)
}

/// Returns the exit code of a daemon's `healthcheck` command.
fn health(name: &str, args: &[String]) -> Option<i32> {
    let mut command = support::process::command(name);
    let output = command.arg("healthcheck").args(args).output();
    output.unwrap().status.code()
}

#[tokio::test]
async fn coordinator_notifies_the_service_manager() {
    let folder = tempfile::tempdir().unwrap();
    let mut coordinator = Coordinator::start(folder.path());
    let exit_code = health("parallax-coordinator", &coordinator.args);
    assert_eq!(exit_code, Some(0));
    assert_eq!(coordinator.command(&["healthcheck"]).0, Some(0));
    // Loading the store may take longer than systemd's start timeout.
    coordinator
        .manager
        .expect_line("EXTEND_TIMEOUT_USEC=120000000");
    coordinator.manager.expect_line("WATCHDOG=1");
    coordinator
        .manager
        .expect_line("STATUS=0 monitors, 0 agents connected");

    let pid = coordinator.daemon.pid().to_string();
    let signalled = Command::new("kill").args(["-HUP", &pid]).status();
    assert!(signalled.unwrap().success());
    coordinator.manager.expect_line("RELOADING=1");
    coordinator.manager.expect_line("READY=1");

    let Coordinator {
        daemon,
        mut manager,
        ..
    } = coordinator;
    assert!(daemon.terminate().await.success());
    manager.expect_line("STOPPING=1");
    let stopped_args = [format!("--http-listen={}", coordinator.http)];
    assert_eq!(health("parallax-coordinator", &stopped_args), Some(1));
}

#[tokio::test]
async fn agent_is_ready_once_it_has_its_schedule() {
    let folder = tempfile::tempdir().unwrap();
    let coordinator = Coordinator::start(folder.path());
    let create_token = ["token", "create", "--region", "eu", "--provider", "alpha"];
    let (status, token) = coordinator.command(&create_token);
    assert_eq!(status, Some(0));
    let path = |name: &str| folder.path().join(name).display().to_string();
    std::fs::write(path("token"), token).unwrap();
    let args = [
        format!("--state-dir={}", path("agent")),
        format!("--token-file={}", path("token")),
        format!("--http-listen={}", free_address()),
        "--canaries=".to_owned(),
        "--no-peers".to_owned(),
    ];
    assert_eq!(
        health("parallax-agent", &args),
        Some(1),
        "the agent is not running yet"
    );
    let mut manager = Manager::listen(folder.path(), "agent.notify");
    let daemon = start(
        "parallax-agent",
        &args,
        &manager,
        &folder.path().join("agent.log"),
    );
    manager.expect_line("READY=1");
    assert!(daemon.log().contains("enrolled"), "{}", daemon.log());
    assert_eq!(health("parallax-agent", &args), Some(0));
    manager.expect_line("STATUS=connected, monitors: 0, records to upload: 0");
    assert!(daemon.terminate().await.success());
    manager.expect_line("STOPPING=1");
}
