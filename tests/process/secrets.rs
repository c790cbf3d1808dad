//! Plants a secret in every place that accepts one, then searches all output for them: trace logs,
//! API responses, metrics, files on disk and CLI output.

mod defaults;
mod echo;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use memchr::memmem;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::{Value, json};
use support::http_client::{Response, client_trusting, send};
use support::openapi::DOCUMENT;
use support::process::{Daemon, binary};
use support::rig::Canaries;
use support::wait;
use testbed::ca::Ca;
use testbed::connect_proxy::{ConnectProxy, Manner};
use testbed::free_address;
use testbed::oauth::{CLIENT, Flaw, Walled};
use testbed::server::Dialect;

const HEADER: &str = "canary-of-a-header";
const PROBE_TOKEN: &str = "canary-of-the-exporter";
const PUSH_TOKEN: &str = "canary-of-a-receiver";
const ID_TOKEN: &str = "canary-of-a-pipeline";
const BUCKET_KEY: &str = "canary-of-a-bucket";
const PROXY_PASSWORD: &str = "canary-of-a-proxy";
const HEARTBEAT: &str = "canary-of-the-heartbeat";
const CHANNEL: &str = "canary-of-a-channel";

/// The planted secrets, each with a description.
#[derive(Default)]
struct Secrets(Vec<(&'static str, Vec<u8>)>);

impl Secrets {
    fn plant(&mut self, name: &'static str, secret: impl AsRef<[u8]>) {
        let secret = secret.as_ref().to_vec();
        assert!(
            secret.len() > 10,
            "{name} is so short that it could match by chance"
        );
        self.0.push((name, secret));
    }

    /// Asserts that `output` contains no secret as text, as the `Debug` form of its bytes or in
    /// hexadecimal.
    fn search(&self, source: &str, output: &[u8]) {
        assert!(!output.is_empty(), "{source} is empty");
        for (name, secret) in &self.0 {
            let listed = format!("{secret:?}");
            let digits: String = secret.iter().map(|byte| format!("{byte:02x}")).collect();
            let listed = listed.trim_matches(['[', ']']);
            for form in [secret, listed.as_bytes(), digits.as_bytes()] {
                let before = memmem::find(output, form)
                    .map(|at| String::from_utf8_lossy(&output[at.saturating_sub(200)..at]));
                assert_eq!(before, None, "{source} contains the {name} after this text");
            }
        }
    }
}

/// Returns the secret part of an API key, `plxk_ID_SECRET`.
fn secret(key: &str) -> &str {
    key.splitn(3, '_').nth(2).unwrap()
}

/// Lists all files under a directory, recursively.
fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    let below = paths.flat_map(|path| match path.is_dir() {
        true => files(&path),
        false => vec![path],
    });
    below.collect()
}

/// Starts a daemon that logs at trace level.
fn start(name: &str, args: &[&str], log: &Path) -> Daemon {
    let mut command = Command::new("env");
    command
        .arg("PARALLAX_LOG=trace")
        .arg(binary(name))
        .args(args);
    Daemon::run(command, log)
}

struct Mesh {
    folder: tempfile::TempDir,
    http: SocketAddr,
    exporter: SocketAddr,
    coordinator: Option<Daemon>,
    agent: Option<Daemon>,
}

impl Mesh {
    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn name(&self, name: &str) -> String {
        self.path(name).to_str().unwrap().to_owned()
    }

    fn key(&self) -> String {
        let key = std::fs::read_to_string(self.path("data/admin.key"));
        key.unwrap_or_default().trim().to_owned()
    }

    async fn call(&self, method: &str, path: &str, body: &Value) -> Value {
        let body = body.to_string();
        let response = send(self.http, &self.key(), method, path, &body).await;
        assert!(response.status < 300, "{method} {path}: {response:?}");
        serde_json::from_str(&response.body).unwrap_or_default()
    }

    async fn start(secrets: &mut Secrets) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut mesh = Self {
            folder,
            http: free_address(),
            exporter: free_address(),
            coordinator: None,
            agent: None,
        };
        let (grpc, http) = (free_address().to_string(), mesh.http.to_string());
        let heartbeat = format!("http://{}/{HEARTBEAT}", free_address());
        let [data, audit, settings, token] =
            ["data", "audit.log", "settings.toml", "push-token"].map(|name| mesh.name(name));
        // Push to the coordinator's own API, which rejects the requests.
        let push = format!(
            "[push.own]\nprotocol = 'otlp'\nurl = 'http://{http}/'\nbearer_token_file = '{token}'"
        );
        std::fs::write(&settings, push).unwrap();
        std::fs::write(token, PUSH_TOKEN).unwrap();
        secrets.plant("push token", PUSH_TOKEN);
        let args = [
            ["--config", &settings],
            ["--push-interval", "1"],
            ["--audit-output", "file+stdout"],
            ["--audit-file", &audit],
            ["--grpc-listen", &grpc],
            ["--http-listen", &http],
            ["--data-dir", &data],
            ["--allow", "127.0.0.0/8"],
            ["--heartbeat-url", &heartbeat],
            ["--heartbeat-interval", "10"],
        ];
        let args = args.concat();
        secrets.plant("heartbeat path", HEARTBEAT);
        let output = support::process::command("parallax-coordinator")
            .arg("check-config")
            .args(&args)
            .output();
        secrets.search("check-config", &output.unwrap().stdout);
        let log = mesh.path("coordinator.log");
        mesh.coordinator = Some(start("parallax-coordinator", &args, &log));
        mesh.until("the coordinator is listening", || {
            std::net::TcpStream::connect(mesh.http).is_ok() && !mesh.key().is_empty()
        })
        .await;
        // The port opens before start-up has finished.
        send(mesh.http, "", "GET", "/health", "").await;
        secrets.plant("admin key", secret(&mesh.key()));
        mesh
    }

    async fn until(&self, what: &str, condition: impl Fn() -> bool) {
        wait::until(60, what, async || condition()).await;
    }

    /// Enrols an agent that also serves `/probe`, through a proxy that requires a password.
    async fn enrol_agent(&mut self, canaries: &Canaries, secrets: &mut Secrets) -> ConnectProxy {
        let basic = STANDARD.encode(format!("user:{PROXY_PASSWORD}"));
        secrets.plant("proxy password", PROXY_PASSWORD);
        secrets.plant("proxy password", &basic);
        let proxy = ConnectProxy::start(Manner::Demand(format!("Basic {basic}")));
        let (proxy, via) = (proxy.await.unwrap(), self.name("proxy"));
        let url = format!("http://user:{PROXY_PASSWORD}@{}", proxy.address());
        std::fs::write(&via, url).unwrap();
        let self_signed = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let (cert, key, pem) = (
            self.name("cert"),
            self.name("key"),
            self_signed.signing_key.serialize_pem(),
        );
        secrets.plant("exporter TLS key", pem.lines().nth(1).unwrap());
        std::fs::write(&cert, self_signed.cert.pem()).unwrap();
        std::fs::write(&key, pem).unwrap();
        let body = json!({ "agent": "eu-1", "region": "eu", "provider": "loopback" });
        let token = self.call("POST", "/api/v1/tokens", &body).await;
        let token = token["token"].as_str().unwrap();
        let (secret, _) = token.split_once('@').unwrap();
        secrets.plant("enrolment token", secret.strip_prefix("plxj_").unwrap());
        secrets.plant("exporter token", PROBE_TOKEN);
        std::fs::write(self.path("token"), token).unwrap();
        std::fs::write(self.path("probe-token"), PROBE_TOKEN).unwrap();
        let (state, exporter) = (self.name("agent"), self.exporter.to_string());
        let (token, probe_token) = (self.name("token"), self.name("probe-token"));
        let args = [
            ["--token-file", &token],
            ["--link-proxy-file", &via],
            ["--http-tls-cert", &cert],
            ["--http-tls-key", &key],
            ["--state-dir", &state],
            ["--resolver", "127.0.0.1:9"],
            ["--http-listen", &exporter],
            ["--probe-token-file", &probe_token],
        ];
        let log = self.path("agent.log");
        let args = [args.concat(), canaries.args()].concat();
        self.agent = Some(start("parallax-agent", &args, &log));
        proxy
    }

    async fn until_up(&self, monitor: &str) {
        let path = format!("/api/v1/monitors/{monitor}/status");
        let read = async || self.call("GET", &path, &Value::Null).await;
        wait::value(60, &path, read, |last| last["regions"][0]["state"] == "ok").await;
    }

    /// Searches the responses of every GET endpoint of the API and the exporter.
    async fn search_endpoints(&self, incident: &str, secrets: &Secrets) {
        let paths = DOCUMENT["paths"].as_object().unwrap();
        let reads = paths
            .iter()
            .filter(|(_, methods)| !methods["get"].is_null());
        for (path, _) in reads {
            for id in [
                "headers",
                "client",
                "user",
                "signed",
                "certified",
                "eu-1",
                "webhook",
                "echoed",
                incident,
            ] {
                let path = path.replace("{id}", id).replace("{fingerprint}", "none");
                let response = send(self.http, &self.key(), "GET", &path, "").await;
                secrets.search(&path, format!("{:?}", response.headers).as_bytes());
                secrets.search(&path, format!("{response:?}").as_bytes());
            }
        }
        let certificate = CertificateDer::from_pem_file(self.path("cert")).unwrap();
        let client = client_trusting(&certificate);
        let target = format!("/probe?target=http://{}/", self.http);
        for path in ["/metrics", &target] {
            let url = format!("https://{}{path}", self.exporter);
            let response = Response::fetch(client.get(&url).bearer_auth(PROBE_TOKEN)).await;
            secrets.search(&url, response.body.as_bytes());
        }
    }

    /// Searches the output and verbose logs of CLI commands.
    fn search_cli_output(&self, incident: &str, secrets: &Secrets) {
        let (api, key) = (format!("http://{}", self.http), self.name("data/admin.key"));
        let (backup, channels) = (self.name("backup"), self.name("channels.json"));
        let commands: [&[&str]; 12] = [
            &["incident", "show", incident],
            &["apply", &channels],
            &["channel", "list"],
            &["channel", "show", "email"],
            &["audit"],
            &["status"],
            &["status", "client"],
            &["agents"],
            &["key", "list"],
            &["contract", "show", "headers"],
            &["backup", "--to", &backup],
            &["backup", "--to", "s3://bucket/backup"],
        ];
        for command in commands {
            let output = support::process::command("parallax")
                .env("AWS_ENDPOINT_URL", &api)
                .env("AWS_ACCESS_KEY_ID", "id")
                .env("AWS_SECRET_ACCESS_KEY", BUCKET_KEY)
                .args(command)
                .args(["-vv", "--api", &api, "--api-key-file", &key])
                .output();
            let output = output.unwrap();
            let printed = [output.stdout, output.stderr].concat();
            secrets.search(&format!("parallax {command:?}"), &printed);
        }
        assert!(self.path("backup/manifest.json").exists());
    }
}

/// Returns a process's soft and hard core file size limits from `proc_pid_limits(5)`.
fn core_limit(daemon: &Daemon) -> Vec<String> {
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", daemon.pid())).unwrap();
    let core = limits
        .lines()
        .find_map(|line| line.strip_prefix("Max core file size"));
    let words = core.unwrap().split_whitespace().take(2);
    words.map(str::to_owned).collect()
}

/// Registers monitors with every kind of credential, and creates an API key.
async fn plant(mesh: &Mesh, oauth: &Walled, secrets: &mut Secrets) {
    let (access, refresh) = oauth.sign_in();
    let pem = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
        .unwrap()
        .serialize_pem();
    secrets.plant("header", HEADER);
    secrets.plant("client secret", CLIENT.1);
    // This part of the secret stays the same when it is URL-encoded in forms and headers.
    secrets.plant("client secret", "-long-enough");
    secrets.plant("access tokens", "access-token-");
    secrets.plant("refresh tokens", "refresh-token-");
    secrets.plant("private key", pem.lines().nth(1).unwrap());
    let tokens = json!({
        "url": oauth.url(), "resource": oauth.url(), "issuer": oauth.issuer(),
        "token_endpoint": format!("{}/token", oauth.issuer()),
        "client_id": "user-client", "token_endpoint_auth_method": "none",
        "access_token": access, "refresh_token": refresh, "expires_at": 0,
    });
    let client = |more: Value| {
        let mut authorization = json!({
            "grant": "client_credentials", "client_id": CLIENT.0, "issuer": oauth.issuer(),
        });
        authorization
            .as_object_mut()
            .unwrap()
            .extend(more.as_object().unwrap().clone());
        authorization
    };
    let monitors = [
        ("client", client(json!({ "client_secret": CLIENT.1 }))),
        ("signed", client(json!({ "private_key": pem }))),
        (
            "user",
            json!({ "grant": "token_set", "tokens": tokens.to_string() }),
        ),
    ];
    for (name, authorization) in monitors {
        let spec = json!({
            "url": format!("{}?{name}", oauth.url()), "interval": "10s", "era": "modern",
            "authorization": authorization,
        });
        mesh.call("PUT", &format!("/api/v1/monitors/{name}"), &spec)
            .await;
    }
    let spec = json!({
        "url": format!("{}?headers", oauth.url()), "interval": "10s", "era": "modern",
        "headers": { "x-api-key": HEADER },
    });
    mesh.call("PUT", "/api/v1/monitors/headers", &spec).await;
    let (cert, key) = Ca::new().unwrap().client().unwrap();
    secrets.plant("client key", key.lines().nth(1).unwrap());
    let spec = json!({
        "url": "https://127.0.0.1:9/mcp", "interval": "10s", "client_cert": cert, "client_key": key,
    });
    mesh.call("PUT", "/api/v1/monitors/certified", &spec).await;
    let key = json!({ "name": "grafana", "scope": "read" });
    let key = mesh.call("POST", "/api/v1/keys", &key).await;
    let key = key["key"].as_str().unwrap();
    secrets.plant("API key", secret(key));
    secrets.plant("bucket secret key", BUCKET_KEY);
    secrets.plant("ID token", ID_TOKEN);
    let exchange = json!({ "id_token": ID_TOKEN }).to_string();
    let refused = send(mesh.http, "", "POST", "/api/v1/token", &exchange).await;
    secrets.search("a refused exchange", refused.body.as_bytes());
}

/// Creates a channel of every type, and sends a test message through each. Their server closes every
/// connection, so the errors that could quote a URL are searched too.
async fn plant_channels(mesh: &Mesh, secrets: &mut Secrets) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { while listener.accept().await.is_ok() {} });
    let (base, url) = (
        format!("http://{address}"),
        format!("http://{address}/{CHANNEL}"),
    );
    let signing = STANDARD.encode(format!("{CHANNEL}-signature"));
    secrets.plant("channel secret", CHANNEL);
    secrets.plant("webhook secret", &signing);
    let channels = json!({
        "slack": { "type": "slack", "url": url },
        "bot": { "type": "slack", "token": CHANNEL, "channel": "C1", "base_url": base },
        "pagerduty": { "type": "pagerduty", "routing_key": CHANNEL, "base_url": base },
        "teams": { "type": "teams", "url": url },
        "discord": { "type": "discord", "url": url },
        "chat": { "type": "google_chat", "url": url },
        "telegram": {
            "type": "telegram", "token": format!("1:{CHANNEL}"), "chat_id": "1", "base_url": base,
        },
        "ntfy": { "type": "ntfy", "url": url, "token": CHANNEL },
        "email": {
            "type": "email", "url": format!("smtp://user:{CHANNEL}@{address}"),
            "from": "a@example.com", "to": ["b@example.com"],
        },
        "webhook": { "type": "webhook", "url": url, "secrets": [format!("whsec_{signing}")] },
        "alertmanager": { "type": "alertmanager", "urls": [url] },
    });
    let file = json!({ "channels": channels }).to_string();
    std::fs::write(mesh.path("channels.json"), file).unwrap();
    for (name, spec) in channels.as_object().unwrap() {
        let path = format!("/api/v1/channels/{name}");
        let created = mesh.call("PUT", &path, spec).await;
        secrets.search(&path, created.to_string().as_bytes());
        let tested = send(mesh.http, &mesh.key(), "POST", &format!("{path}/test"), "").await;
        secrets.search(&path, format!("{tested:?}").as_bytes());
        let mut invalid = spec.clone();
        invalid["url"] = json!(format!("not a URL {CHANNEL}"));
        let refused = send(mesh.http, &mesh.key(), "PUT", &path, &invalid.to_string()).await;
        assert_eq!(refused.status, 422, "{refused:?}");
        secrets.search(&path, refused.body.as_bytes());
    }
}

/// Searches the logs and every file that the daemons and the backup wrote.
fn search_files(mesh: &Mesh, secrets: &Secrets) {
    for log in ["coordinator.log", "agent.log"] {
        let log = std::fs::read(mesh.path(log)).unwrap();
        assert!(
            memmem::find(&log, b"TRACE").is_some(),
            "trace logging is enabled"
        );
        secrets.search("a log", &log);
    }
    secrets.search(
        "the audit log",
        &std::fs::read(mesh.path("audit.log")).unwrap(),
    );
    let key_files = ["admin.key", "secrets.key", "state.key", "identity.json"];
    for folder in ["data", "agent", "backup"] {
        let files = files(&mesh.path(folder));
        assert!(!files.is_empty());
        for file in files {
            let name = file.file_name().unwrap().to_str().unwrap();
            let bytes = std::fs::read(&file).unwrap();
            if !key_files.contains(&name) && !bytes.is_empty() {
                secrets.search(&file.display().to_string(), &bytes);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_output_contains_a_secret() {
    let mut secrets = Secrets::default();
    let mut mesh = Mesh::start(&mut secrets).await;
    let canaries = Canaries::with_roots(mesh.name("canaries.pem")).await;
    let _proxy = mesh.enrol_agent(&canaries, &mut secrets).await;

    let oauth = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    plant(&mesh, &oauth, &mut secrets).await;
    plant_channels(&mesh, &mut secrets).await;
    mesh.until_up("client").await;
    mesh.until_up("user").await;
    let incident = echo::plant(&mesh, &canaries, &mut secrets).await;

    mesh.search_endpoints(&incident, &secrets).await;
    mesh.search_cli_output(&incident, &secrets);
    for daemon in [&mesh.coordinator, &mesh.agent] {
        assert_eq!(core_limit(daemon.as_ref().unwrap()), ["0", "0"]);
    }
    // Each encryption key must appear only in its own file.
    secrets.plant(
        "store encryption key",
        std::fs::read(mesh.path("data/secrets.key")).unwrap(),
    );
    secrets.plant(
        "agent encryption key",
        std::fs::read(mesh.path("agent/state.key")).unwrap(),
    );
    // The agent's private key must appear only in its identity file.
    let identity = std::fs::read_to_string(mesh.path("agent/identity.json")).unwrap();
    let (_, key) = identity.split_once("BEGIN PRIVATE KEY-----\\n").unwrap();
    secrets.plant("agent private key", &key[..60]);
    for daemon in [mesh.agent.take(), mesh.coordinator.take()] {
        assert!(daemon.unwrap().terminate().await.success());
    }
    search_files(&mesh, &secrets);
}
