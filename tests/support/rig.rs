//! A coordinator, a few agents and an MCP server as real processes on loopback.

use std::net::SocketAddr;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;
use testbed::ca::{Ca, Flaw};
use testbed::free_address;
use testbed::server::{Dialect, Options, Server};

use crate::cli::Cli;
use crate::http_client::{Response, send};
use crate::process::{self, Daemon};
use crate::{eventually, wait};

/// The arguments with which an agent may probe the server.
pub const ALLOW: [&str; 2] = ["--allow", "127.0.0.0/8"];

/// The processes of one test, with their files in one temporary directory. Dropping it kills them.
pub struct Rig {
    /// The coordinator, or `None` while it is stopped.
    pub coordinator: Option<Daemon>,
    /// A sound MCP server of both eras.
    pub server: Daemon,
    /// The URL of `server`.
    pub url: String,
    /// The coordinator's address for agents.
    pub grpc: SocketAddr,
    /// The address of the coordinator's API.
    pub http: SocketAddr,
    /// Holds the data directory `data`, the state of each agent, and the logs.
    pub folder: TempDir,
    /// Further environment variables of the coordinator and the agents.
    pub variables: Vec<(&'static str, String)>,
}

impl Rig {
    /// Starts the server and a coordinator with the additional arguments `args`.
    pub async fn start(args: &[&str]) -> Self {
        let mut rig = Self::with_server().await;
        rig.start_coordinator(args).await;
        rig
    }

    /// Starts only the server.
    pub async fn with_server() -> Self {
        let (folder, address) = (tempfile::tempdir().unwrap(), free_address());
        let serve = ["serve", "dual", "--listen", &address.to_string()];
        let server = Daemon::start(
            "parallax-testbed",
            &serve,
            &folder.path().join("server.log"),
        );
        eventually("the server listens", || {
            std::net::TcpStream::connect(address).is_ok()
        })
        .await;
        Self {
            coordinator: None,
            server,
            url: format!("http://{address}/mcp"),
            grpc: free_address(),
            http: free_address(),
            folder,
            variables: Vec::new(),
        }
    }

    /// Returns the path of a file in the rig's folder.
    #[must_use]
    pub fn path(&self, name: &str) -> String {
        self.folder.path().join(name).to_str().unwrap().to_owned()
    }

    /// Starts a program with an empty log.
    fn daemon(&self, mut command: Command, args: &[&str], name: &str) -> Daemon {
        let log = self.folder.path().join(format!("{name}.log"));
        std::fs::write(&log, "").unwrap();
        command.args(args).envs(self.variables.clone());
        Daemon::run(command, &log)
    }

    /// Returns the command that [`Self::start_coordinator`] runs.
    #[must_use]
    pub fn coordinator_command(&self) -> Command {
        process::coordinator(self.grpc, self.http, self.path("data"))
    }

    /// Starts the coordinator with an empty log, after stopping the one that is running.
    pub async fn start_coordinator(&mut self, args: &[&str]) {
        if let Some(running) = self.coordinator.take() {
            assert!(running.terminate().await.success());
        }
        self.coordinator = Some(self.daemon(self.coordinator_command(), args, "coordinator"));
        self.until_logged("listening").await;
    }

    /// Returns the log of the running coordinator.
    #[must_use]
    pub fn log(&self) -> String {
        self.coordinator.as_ref().unwrap().log()
    }

    /// Waits up to 30 s for `text` in the coordinator's log.
    pub async fn until_logged(&self, text: &str) {
        wait::until(30, text, async || self.log().contains(text)).await;
    }

    /// Returns the admin key.
    #[must_use]
    pub fn key(&self) -> String {
        let key = std::fs::read_to_string(self.path("data/admin.key"));
        key.unwrap().trim().to_owned()
    }

    /// Calls a route below `/api/v1/`.
    pub async fn call(&self, method: &str, route: &str, body: &Value) -> Response {
        let path = format!("/api/v1/{route}");
        send(self.http, &self.key(), method, &path, &body.to_string()).await
    }

    /// Reads a route below `/api/v1/`.
    pub async fn get(&self, route: &str) -> Value {
        self.call("GET", route, &Value::Null).await.json()
    }

    /// Returns the CLI with the admin key. It runs in the rig's folder.
    #[must_use]
    pub fn cli(&self) -> Cli {
        Cli::in_folder(self.folder.path())
            .env("PARALLAX_API", format!("http://{}", self.http))
            .env("PARALLAX_API_KEY_FILE", self.path("data/admin.key"))
    }

    /// Returns the command `parallax LINE`, for a test that does not just wait for it.
    #[must_use]
    pub fn command(&self, line: &str) -> tokio::process::Command {
        self.cli().command(line.split_whitespace())
    }

    /// Runs a `parallax` command that must succeed. Returns its standard output and standard error.
    pub async fn parallax(&self, line: &str) -> String {
        self.cli().run(line).await.assert_status(0).text()
    }

    /// Enrols an agent at `place`, which is `REGION/PROVIDER`, and waits until it is connected.
    pub async fn agent(&self, name: &str, place: &str, args: &[&str]) -> Daemon {
        let (region, provider) = place.split_once('/').unwrap();
        let request = json!({ "agent": name, "region": region, "provider": provider });
        self.enrol(&request, args).await
    }

    /// Like [`Self::agent`], for any token request.
    pub async fn enrol(&self, request: &Value, args: &[&str]) -> Daemon {
        let name = request["agent"].as_str().unwrap();
        let token = self.call("POST", "tokens", request).await.json();
        let file = self.path(&format!("{name}.token"));
        std::fs::write(file, token["token"].as_str().unwrap()).unwrap();
        self.start_agent(name, args).await
    }

    /// Starts an agent that has a token or is enrolled, and waits until it is connected.
    pub async fn start_agent(&self, name: &str, args: &[&str]) -> Daemon {
        let (token, state) = (self.path(&format!("{name}.token")), self.path(name));
        let agent = self.daemon(process::agent(token, state), args, name);
        eventually("the agent is connected", || agent.log().contains("link up")).await;
        agent
    }

    /// Registers the monitor `docs` for the server, with `fields` in its spec. Returns the response.
    pub async fn put(&self, fields: Value) -> Value {
        self.put_at("monitors/docs", fields).await
    }

    /// Like [`Self::put`], for any route.
    pub async fn put_at(&self, route: &str, mut fields: Value) -> Value {
        let spec = fields.as_object_mut().unwrap();
        spec.entry("url").or_insert_with(|| json!(self.url));
        let response = self.call("PUT", route, &fields).await;
        assert!(matches!(response.status, 200 | 201), "{}", response.body);
        response.json()
    }

    /// Waits up to `seconds` for the response of `route` to satisfy `condition`, and returns it.
    pub async fn until(
        &self,
        route: &str,
        seconds: u32,
        condition: impl Fn(&Value) -> bool,
    ) -> Value {
        let read = async || self.get(route).await;
        wait::value(seconds.into(), route, read, condition).await
    }

    /// Waits up to 30 s for the status of `docs` to satisfy `condition`, and returns it.
    pub async fn until_status(&self, condition: impl Fn(&Value) -> bool) -> Value {
        self.until("monitors/docs/status", 30, condition).await
    }

    /// Waits up to 30 s for `docs` to be up, and returns its status.
    pub async fn until_up(&self) -> Value {
        self.until_status(|status| status["verdict"] == "up").await
    }
}

/// Returns the warnings in a monitor or a status, one on each line.
#[must_use]
pub fn warnings(body: &Value) -> String {
    let all = body["warnings"].as_array().into_iter().flatten();
    all.map(|warning| warning["detail"].as_str().unwrap().to_owned() + "\n")
        .collect()
}

/// Three local canaries. Dropping them closes their ports.
pub struct Canaries {
    args: [String; 4],
    _servers: Vec<Server>,
}

impl Canaries {
    /// Starts the canaries for the agents of `rig`.
    pub async fn start(rig: &Rig) -> Self {
        Self::with_roots(rig.path("canaries.pem")).await
    }

    /// Starts the canaries, and writes their CA to the file `roots`.
    pub async fn with_roots(roots: String) -> Self {
        let ca = Ca::new().unwrap();
        std::fs::write(&roots, ca.pem()).unwrap();
        let mut servers = Vec::new();
        for _ in 0..3 {
            let mut options = Options::new(Dialect::Modern);
            options.tls = Some(ca.loopback(Flaw::None).unwrap());
            servers.push(Server::start(options).await.unwrap());
        }
        let names: Vec<String> = servers.iter().map(|it| it.address().to_string()).collect();
        Self {
            args: [
                "--canaries".into(),
                names.join(","),
                "--extra-roots".into(),
                roots,
            ],
            _servers: servers,
        }
    }

    /// Returns the arguments of an agent that uses these canaries and may probe the server.
    #[must_use]
    pub fn args(&self) -> Vec<&str> {
        self.args.iter().map(String::as_str).chain(ALLOW).collect()
    }
}
