//! `make run` and `make probe`, without their builds.

use std::net::{SocketAddr, TcpListener};
use std::process::Command;
use std::time::Duration;

use support::process::{Daemon, binary};
use support::real::{RealServer, installed, node};
use tempfile::TempDir;
use testbed::free_address;

struct Host {
    folder: TempDir,
    http: SocketAddr,
    grpc: SocketAddr,
}

impl Host {
    fn new() -> Self {
        Self {
            folder: tempfile::tempdir().unwrap(),
            http: free_address(),
            grpc: free_address(),
        }
    }

    /// Returns the script's command, with all output on stderr.
    fn command(&self, target: &str) -> Command {
        let mut command = Command::new("sh");
        command
            .args(["-c", "exec \"$0\" \"$1\" >&2"])
            .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/run.sh"))
            .arg(binary("parallax").parent().unwrap())
            .env("RUN_TARGETS", target)
            .env("PARALLAX_CANARIES", "")
            .env("PARALLAX_CONFIG_DIR", self.folder.path())
            .env("PARALLAX_DATA_DIR", self.folder.path().join("my data"))
            .env("PARALLAX_HTTP_LISTEN", self.http.to_string())
            .env("PARALLAX_GRPC_LISTEN", self.grpc.to_string());
        command
    }

    /// Runs the script until it is ready, calls `meanwhile`, and stops it. Returns its output.
    async fn run(&self, target: &str, meanwhile: impl FnOnce()) -> String {
        let log = tempfile::NamedTempFile::new().unwrap();
        let script = Daemon::run(self.command(target), log.path());
        for _ in 0..900 {
            if script.log().contains("Parallax is running") {
                meanwhile();
                break;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        let output = script.log();
        assert!(script.terminate().await.success(), "{output}");
        TcpListener::bind(self.http).expect("the coordinator has stopped");
        output
    }
}

#[track_caller]
fn assert_fails(command: &mut Command, message: &str) {
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && text.contains(message), "{text}");
    assert!(!text.contains("hunter2"), "{text}");
}

#[tokio::test]
async fn sdk_server_gets_a_verdict_and_is_still_monitored_after_a_restart() {
    let Some(real) = installed() else { return };
    let mut command = node(&real);
    command.arg(real.join("typescript/server.mjs"));
    let server = RealServer::start(command, &["{port}"]);
    let (host, url) = (Host::new(), format!("http://{}/mcp", server.address()));

    let first = host.run(&url, || ()).await;
    let verdict = first.lines().find_map(|line| line.split_once(": UP"));
    let (monitor, _) = verdict.unwrap_or_else(|| panic!("{first}"));
    assert!(
        first.contains(&format!("http://{}/ui/login?token=", host.http)),
        "{first}"
    );

    // Only an agent that may still probe the server can give the second URL a verdict.
    let mut added = None;
    let add = || added = host.command(&format!("{url} {url}?a=1&b=2")).output().ok();
    let second = host.run("", add).await;
    assert!(second.contains(monitor), "{second}");
    let added = added.unwrap();
    let text = String::from_utf8_lossy(&added.stderr);
    assert!(added.status.success(), "{text}");
    assert_eq!(text.matches(": UP").count(), 1, "{text}");
}

#[tokio::test]
async fn mistakes_are_named_and_do_not_affect_the_next_run() {
    let host = Host::new();
    for target in [
        "localhost/mcp",
        "ftp://localhost",
        "https://",
        "http://localhost:99999",
        "http://me:hunter2@localhost/",
        "http://a%zz/",
    ] {
        assert_fails(&mut host.command(target), "TARGET: ");
    }
    for (address, name) in [(host.http, "HTTP"), (host.grpc, "GRPC")] {
        let _taken = TcpListener::bind(address).unwrap();
        assert_fails(
            &mut host.command(""),
            &format!("make run PARALLAX_{name}_LISTEN="),
        );
    }
    assert_fails(
        host.command("").env("RUN_ALLOW", "10.0.0.0/99"),
        "not a valid network",
    );
    assert!(host.run("", || ()).await.contains("Parallax is running"));
}

#[tokio::test]
async fn make_probe_builds_only_the_cli_and_passes_the_url_as_text() {
    let rig = support::rig::Rig::with_server().await;
    let make = |target: &str| {
        let programs = binary("parallax").parent().unwrap().to_owned();
        let mut command = Command::new("make");
        command
            .args(["probe", "CARGO=true", &format!("TARGET={target}")])
            .arg(format!("BIN={}", programs.display()))
            .env_remove("MAKEFLAGS")
            .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
        command
    };
    assert_fails(&mut make(""), "TARGET: ");

    let url = format!("{}?a=$(TARGET)&b='", rig.url);
    let output = make(&url).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{output:?}");
    assert!(text.contains("ci --bin parallax\n"), "{text}");
    assert!(text.contains("tools_list"), "{text}");
}
