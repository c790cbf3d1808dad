//! Starts the servers of `tests/fixtures/fragile`, and uses them with the official clients.

use std::cell::Cell;
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use support::cli::Cli;
use support::process::Daemon;
use support::{real, wait};
use tempfile::NamedTempFile;
use tokio::io::AsyncWriteExt;

/// The directory of the installed packages.
pub(super) struct Packages(PathBuf);

impl Packages {
    /// Returns the packages only inside a network namespace, because some of them send telemetry.
    pub(super) fn isolated() -> Option<Self> {
        let directory = real::installed_for_long_tests()?;
        crate::namespace::enter(&["localhost"]).then_some(Self(directory))
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.join("fragile").join(name)
    }

    /// Starts `python_server.py` on a release of the Python SDK. Release 1.30.0 has no directory,
    /// because it is the one in the virtual environment.
    pub(super) async fn python(&self, version: &str, mode: &str) -> Server {
        let mut command = Command::new(self.path("python/bin/python"));
        command
            .arg(real::fixture("fragile/python_server.py"))
            .env("PYTHONPATH", self.path(&format!("mcp-{version}")));

        let mut server = self.start(command, mode).await;
        if mode == "sse" {
            server.url = server.url.replace("/mcp", "/sse");
        } else if version != "1.30.0" {
            // Older releases redirect to this path, which would degrade the probe.
            server.url.push('/');
        }
        server
    }

    pub(super) async fn node(&self, script: PathBuf, args: &str) -> Server {
        let mut command = real::node(&self.0);
        command
            .arg("--require")
            .args([real::fixture("fragile/log_sessions.cjs"), script])
            .env("NODE_PATH", self.path("node_modules"));
        self.start(command, args).await
    }

    /// Returns the command for a script that uses the packages which count failed requests.
    pub(super) fn counting(&self, script: PathBuf) -> Command {
        let mut command = real::node(&self.0);
        command
            .arg(script)
            .env("NODE_PATH", self.path("counting/node_modules"));
        command
    }

    /// Starts a server on a free port, which is passed in `PORT` and replaces `{port}` in `args`.
    pub(super) async fn start(&self, mut command: Command, args: &str) -> Server {
        let address = testbed::free_address();
        let port = address.port().to_string();
        command
            .args(args.replace("{port}", &port).split_whitespace())
            .env("PORT", port);

        let log = NamedTempFile::new().unwrap();
        let process = Daemon::run(command, log.path());
        let is_listening = |_: &String| TcpStream::connect(address).is_ok();
        wait::value(90, "the server", async || process.log(), is_listening).await;

        Server {
            process,
            url: format!("http://{address}/mcp"),
            clients: self.0.clone(),
            user_sessions: Cell::new(0),
            _log: log,
        }
    }
}

pub(super) struct Server {
    pub(super) process: Daemon,
    pub(super) url: String,
    clients: PathBuf,
    /// The number of runs of the TypeScript client, which does not end its session.
    user_sessions: Cell<usize>,
    _log: NamedTempFile,
}

impl Server {
    /// Runs `parallax probe` with its defaults, and returns the report.
    pub(super) async fn probe(&self) -> Value {
        self.probe_with(&[]).await
    }

    pub(super) async fn probe_with(&self, flags: &[&str]) -> Value {
        let args = [&["probe", &self.url, "--output", "json"], flags].concat();
        serde_json::from_str(&Cli::local().run_args(args).await.stdout).unwrap()
    }

    /// Registers version 1.x of the TypeScript client, and returns its report of the login page.
    pub(super) async fn begin_login(&self) -> Value {
        let mut command = tokio::process::Command::from(real::node(&self.clients));
        command.args([
            real::fixture("login/client.mjs"),
            self.clients.join("client-typescript"),
        ]);
        let output = command.arg(&self.url).output().await.unwrap();
        serde_json::from_slice::<Value>(&output.stdout).unwrap()["v1"].take()
    }

    /// Lists the tools with version 1.x of the TypeScript client.
    pub(super) async fn list_tools(&self) -> Result<(), String> {
        self.typescript_client(json!({})).await
    }

    /// Runs the client with the `options` that `tests/fixtures/clients/README.md` describes.
    pub(super) async fn typescript_client(&self, options: Value) -> Result<(), String> {
        self.user_sessions.update(|count| count + 1);

        let mut command = real::node(&self.clients);
        command
            .arg(real::fixture("clients/typescript_client.mjs"))
            .arg(self.clients.join("client-typescript"));
        self.run_client(command, options).await
    }

    pub(super) async fn python_client(&self) -> Result<(), String> {
        let mut command = Command::new(self.clients.join("client-python/bin/python"));
        command.arg(real::fixture("clients/python_client.py"));
        self.run_client(command, json!({ "timeout": 30 })).await
    }

    async fn run_client(&self, command: Command, mut options: Value) -> Result<(), String> {
        options["url"] = json!(self.url);
        let input = options.to_string();
        let mut client = tokio::process::Command::from(command)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let stdin = client.stdin.as_mut().unwrap();
        stdin.write_all(input.as_bytes()).await.unwrap();

        let output = client.wait_with_output().await.unwrap();
        let result: Value = serde_json::from_slice(&output.stdout).unwrap();
        match result["error"].as_str() {
            Some(error) => Err(error.to_owned()),
            None => Ok(()),
        }
    }

    pub(super) fn signal(&self, signal: &str) {
        let pid = self.process.pid().to_string();
        let status = Command::new("kill").args(["-s", signal, &pid]).status();
        assert!(status.unwrap().success());
    }

    pub(super) fn count_logged(&self, text: &str) -> usize {
        self.process.log().matches(text).count()
    }

    /// Returns the number of Python and JavaScript stack traces in the log.
    pub(super) fn stack_traces(&self) -> usize {
        let log = self.process.log();
        let is_frame = |line: &str| line.starts_with("    at ");
        let pairs = log.lines().zip(log.lines().skip(1));
        let javascript = pairs.filter(|(line, next)| !is_frame(line) && is_frame(next));
        javascript.count() + log.matches("Traceback (most recent call last)").count()
    }

    /// Returns the number of sessions that probes have left open.
    pub(super) fn open_sessions(&self) -> usize {
        let log = self.process.log();
        let open = log
            .lines()
            .filter_map(|line| line.split_once("Created new transport with session ID: "))
            .filter(|(_, id)| !log.contains(&format!("Terminating session: {id}")));
        open.count().saturating_sub(self.user_sessions.get())
    }

    /// Asserts that the server still serves users, and has no stack trace and no open session.
    pub(super) async fn assert_unharmed(&self) {
        assert_eq!(self.list_tools().await, Ok(()));
        assert_eq!(self.stack_traces(), 0, "{}", self.process.log());
        assert_eq!(self.open_sessions(), 0, "{}", self.process.log());
    }
}
