//! A coordinator, a few agents and an MCP server as real processes on loopback.

use std::net::SocketAddr;

use serde_json::{Value, json};
use support::eventually;
use support::http_client::{Response, send};
use support::process::{Daemon, binary};
use support::wait;
use tempfile::TempDir;
use testbed::ca::{Ca, Flaw};
use testbed::free_address;
use testbed::server::{Dialect, Options, Server};

/// The arguments with which an agent may probe the server.
pub(crate) const ALLOW: [&str; 2] = ["--allow", "127.0.0.0/8"];

pub(crate) struct Rig {
    pub(crate) coordinator: Option<Daemon>,
    pub(crate) server: Daemon,
    /// The URL of `server`.
    pub(crate) url: String,
    pub(crate) grpc: SocketAddr,
    pub(crate) http: SocketAddr,
    pub(crate) folder: TempDir,
    /// Further environment variables of the coordinator and the agents.
    pub(crate) variables: Vec<(&'static str, String)>,
}

impl Rig {
    /// Starts the server and a coordinator with the additional arguments `args`.
    pub(crate) async fn start(args: &[&str]) -> Self {
        let mut rig = Self::with_server().await;
        rig.start_coordinator(args).await;
        rig
    }

    /// Starts only the server.
    pub(crate) async fn with_server() -> Self {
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

    pub(crate) fn path(&self, name: &str) -> String {
        self.folder.path().join(name).to_str().unwrap().to_owned()
    }

    fn daemon(&self, name: &str, args: &[&str], log: &std::path::Path) -> Daemon {
        let mut command = std::process::Command::new(binary(name));
        command.args(args).envs(self.variables.clone());
        Daemon::run(command, log)
    }

    /// Starts the coordinator with an empty log, after stopping the one that is running.
    pub(crate) async fn start_coordinator(&mut self, args: &[&str]) {
        if let Some(running) = self.coordinator.take() {
            assert!(running.terminate().await.success());
        }
        let (grpc, http, data) = (
            self.grpc.to_string(),
            self.http.to_string(),
            self.path("data"),
        );
        let own = [
            "--grpc-listen",
            &grpc,
            "--http-listen",
            &http,
            "--data-dir",
            &data,
        ];
        let log = self.folder.path().join("coordinator.log");
        std::fs::write(&log, "").unwrap();
        let daemon = self.daemon("parallax-coordinator", &[&own, args].concat(), &log);
        self.coordinator = Some(daemon);
        self.until_logged("listening").await;
    }

    pub(crate) fn log(&self) -> String {
        self.coordinator.as_ref().unwrap().log()
    }

    /// Waits up to 30 s for `text` in the coordinator's log.
    pub(crate) async fn until_logged(&self, text: &str) {
        wait::until(30, text, async || self.log().contains(text)).await;
    }

    pub(crate) fn key(&self) -> String {
        let key = std::fs::read_to_string(self.path("data/admin.key"));
        key.unwrap().trim().to_owned()
    }

    /// Calls a route below `/api/v1/`.
    pub(crate) async fn call(&self, method: &str, route: &str, body: &Value) -> Response {
        let path = format!("/api/v1/{route}");
        send(self.http, &self.key(), method, &path, &body.to_string()).await
    }

    pub(crate) async fn get(&self, route: &str) -> Value {
        self.call("GET", route, &Value::Null).await.json()
    }

    /// Returns a `parallax` command with the admin key. It runs in the rig's folder.
    pub(crate) fn command(&self, line: &str) -> tokio::process::Command {
        let mut command = tokio::process::Command::new(binary("parallax"));
        command
            .args(line.split_whitespace())
            .current_dir(&self.folder)
            .env("PARALLAX_API", format!("http://{}", self.http))
            .env("PARALLAX_API_KEY_FILE", self.path("data/admin.key"))
            .kill_on_drop(true);
        command
    }

    /// Runs a `parallax` command that must succeed. Returns its standard output and standard error.
    pub(crate) async fn parallax(&self, line: &str) -> String {
        let output = self.command(line).output().await.unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.success(), "{line}: {text:.2000}");
        text
    }

    /// Enrols an agent at `place`, which is `REGION/PROVIDER`, and waits until it is connected.
    pub(crate) async fn agent(&self, name: &str, place: &str, args: &[&str]) -> Daemon {
        let (region, provider) = place.split_once('/').unwrap();
        let request = json!({ "agent": name, "region": region, "provider": provider });
        self.enrol(&request, args).await
    }

    /// Like [`Self::agent`], for any token request.
    pub(crate) async fn enrol(&self, request: &Value, args: &[&str]) -> Daemon {
        let name = request["agent"].as_str().unwrap();
        let token = self.call("POST", "tokens", request).await.json();
        let file = self.path(&format!("{name}.token"));
        std::fs::write(file, token["token"].as_str().unwrap()).unwrap();
        self.start_agent(name, args).await
    }

    /// Starts an agent that has a token or is enrolled, and waits until it is connected.
    pub(crate) async fn start_agent(&self, name: &str, args: &[&str]) -> Daemon {
        let (token, state) = (self.path(&format!("{name}.token")), self.path(name));
        let own = [
            "--token-file",
            &token,
            "--state-dir",
            &state,
            "--resolver",
            "127.0.0.1:9",
        ];
        let log = self.folder.path().join(format!("{name}.log"));
        std::fs::write(&log, "").unwrap();
        let agent = self.daemon("parallax-agent", &[&own, args].concat(), &log);
        eventually("the agent is connected", || agent.log().contains("link up")).await;
        agent
    }

    /// Registers the monitor `docs` for the server, with `fields` in its spec. Returns the response.
    pub(crate) async fn put(&self, fields: Value) -> Value {
        self.put_at("monitors/docs", fields).await
    }

    pub(crate) async fn put_at(&self, route: &str, mut fields: Value) -> Value {
        let spec = fields.as_object_mut().unwrap();
        spec.entry("url").or_insert_with(|| json!(self.url));
        let response = self.call("PUT", route, &fields).await;
        assert!(matches!(response.status, 200 | 201), "{}", response.body);
        response.json()
    }

    /// Waits up to `seconds` for the response of `route` to satisfy `condition`, and returns it.
    pub(crate) async fn until(
        &self,
        route: &str,
        seconds: u32,
        condition: impl Fn(&Value) -> bool,
    ) -> Value {
        let read = async || self.get(route).await;
        wait::value(seconds.into(), route, read, condition).await
    }

    /// Waits up to 30 s for the status of `docs` to satisfy `condition`, and returns it.
    pub(crate) async fn until_status(&self, condition: impl Fn(&Value) -> bool) -> Value {
        self.until("monitors/docs/status", 30, condition).await
    }

    pub(crate) async fn until_up(&self) -> Value {
        self.until_status(|status| status["verdict"] == "up").await
    }
}

/// Returns the warnings in a monitor or a status, one on each line.
pub(crate) fn warnings(body: &Value) -> String {
    let all = body["warnings"].as_array().into_iter().flatten();
    all.map(|warning| warning["detail"].as_str().unwrap().to_owned() + "\n")
        .collect()
}

/// Three local canaries. Dropping them closes their ports.
pub(crate) struct Canaries {
    args: [String; 4],
    _servers: Vec<Server>,
}

impl Canaries {
    pub(crate) async fn start(rig: &Rig) -> Self {
        Self::with_roots(rig.path("canaries.pem")).await
    }

    /// Starts the canaries, and writes their CA to the file `roots`.
    pub(crate) async fn with_roots(roots: String) -> Self {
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
    pub(crate) fn args(&self) -> Vec<&str> {
        self.args.iter().map(String::as_str).chain(ALLOW).collect()
    }
}
