//! Runs the real `parallax probe`, as a CI pipeline would, and `parallax doctor` against testbed
//! servers.

mod doctor;
mod load;
mod outputs;
mod waiting;

use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Output, Stdio};

use model::Report;
use serde_json::Value;
use support::cli::Cli;
use support::eventually;
use support::mesh::Coordinator;
use support::process::binary;
use support::real::{fixture, installed, python};
use testbed::free_address;
use testbed::server::{Dialect, Options, Server};
use tokio::process::{Child, Command};

async fn server(dialect: Dialect) -> Server {
    Server::start(Options::new(dialect)).await.unwrap()
}

/// Returns the command without the environment variables that change its behaviour.
fn parallax(args: &[&str]) -> Command {
    let cli = Cli::in_folder(env!("CARGO_MANIFEST_DIR").as_ref());
    let mut command = cli.env("PARALLAX_CONFIG_DIR", "/dev/null").command(args);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

async fn run(args: &[&str]) -> Output {
    parallax(args).output().await.unwrap()
}

fn start(args: &[&str]) -> Child {
    parallax(args).spawn().unwrap()
}

fn out(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

fn err(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

fn json(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
}

fn terminate(child: &Child) {
    let pid = child.id().unwrap().to_string();
    let status = std::process::Command::new("kill")
        .args(["-TERM", &pid])
        .status();
    assert!(status.unwrap().success());
}

fn request_count(server: &Server, method: &str) -> u64 {
    server.log().methods().get(method).copied().unwrap_or(0)
}
