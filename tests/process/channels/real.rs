//! Real mailpit, ntfy and Alertmanager on loopback, and the receivers' own Python libraries.

use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::{Map, Value, json};
use support::eventually;
use support::http_client::{Response, client};
use support::real::{RealServer, fixture};
use tempfile::TempDir;
use testbed::free_address;
use testbed::receivers::{Receiver, Request, Service};

const ALERTMANAGER: &str = "prometheus-alertmanager";

/// Returns the directory that `install.sh` filled, or prints that the test is skipped.
pub(super) fn installed() -> Option<PathBuf> {
    let real = support::real::installed()?;
    // If micromamba is present, `install.sh` fails when it cannot install these.
    if !real.join("receivers/bin/mailpit").exists() {
        eprintln!(
            "skipped: mailpit and ntfy are not installed; install micromamba, remove {}, and run tests/fixtures/install.sh",
            real.join("complete").display()
        );
        return None;
    }
    if Command::new(ALERTMANAGER).arg("--version").output().is_ok() {
        return Some(real);
    }
    let required = std::env::var("PARALLAX_REQUIRE_REAL").is_ok_and(|value| value == "1");
    assert!(
        !required,
        "Alertmanager is required; install {ALERTMANAGER}"
    );
    eprintln!("skipped: {ALERTMANAGER} is not installed");
    None
}

async fn get(server: &RealServer, path: &str) -> Response {
    Response::fetch(client().get(format!("http://{}{path}", server.address()))).await
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Security {
    /// No TLS and no authentication.
    None,
    StartTls,
    ImplicitTls,
}

pub(super) struct Mailpit {
    server: RealServer,
    smtp: SocketAddr,
    security: Security,
    folder: TempDir,
}

impl Mailpit {
    pub(super) async fn start(real: &Path, security: Security, args: &[&str]) -> Self {
        let (folder, smtp) = (tempfile::tempdir().unwrap(), free_address());
        let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        for (name, content) in [
            ("cert.pem", identity.cert.pem()),
            ("key.pem", identity.signing_key.serialize_pem()),
            ("users", "parallax:mail/p@ssword\n".to_owned()),
        ] {
            std::fs::write(folder.path().join(name), content).unwrap();
        }
        let mut command = Command::new(real.join("receivers/bin/mailpit"));
        command.current_dir(folder.path()).args(args);
        command.args(["--smtp", &smtp.to_string(), "--database", "mail.db"]);
        command.args(["--disable-version-check", "--smtp-disable-rdns"]);
        if security != Security::None {
            command.args(["--smtp-tls-cert", "cert.pem", "--smtp-tls-key", "key.pem"]);
            command.args(["--smtp-auth-file", "users"]);
            command.arg(if security == Security::StartTls {
                "--smtp-require-starttls"
            } else {
                "--smtp-require-tls"
            });
        }
        let server = RealServer::start(command, &["--listen", "127.0.0.1:{port}"]);
        eventually("mailpit listens", || TcpStream::connect(smtp).is_ok()).await;
        Self {
            server,
            smtp,
            security,
            folder,
        }
    }

    pub(super) fn certificate(&self) -> PathBuf {
        self.folder.path().join("cert.pem")
    }

    pub(super) fn channel(&self) -> Value {
        let start = match self.security {
            Security::None => "smtp://",
            Security::StartTls => "smtp://parallax:mail%2Fp%40ssword@",
            Security::ImplicitTls => "smtps://parallax:mail%2Fp%40ssword@",
        };
        json!({
            "type": "email", "url": format!("{start}{}", self.smtp),
            "from": "Parallax <parallax@example.com>", "to": ["ops@example.com"],
        })
    }

    /// Returns the parsed mails, oldest first, each with its source in `Raw`.
    pub(super) async fn messages(&self) -> Vec<Value> {
        let list = get(&self.server, "/api/v1/messages").await.json();
        let mut messages = Vec::new();
        for summary in list["messages"].as_array().unwrap().iter().rev() {
            let path = format!("/api/v1/message/{}", summary["ID"].as_str().unwrap());
            let mut message = get(&self.server, &path).await.json();
            message["Raw"] = get(&self.server, &format!("{path}/raw")).await.body.into();
            messages.push(message);
        }
        messages
    }
}

pub(super) struct Ntfy(RealServer);

impl Ntfy {
    pub(super) fn start(real: &Path) -> Self {
        let command = Command::new(real.join("receivers/bin/ntfy"));
        // The test's own polling must not use up the request limit.
        let exempt = "--visitor-request-limit-exempt-hosts=127.0.0.1";
        let args = ["serve", "--listen-http", "127.0.0.1:{port}", exempt];
        Self(RealServer::start(command, &args))
    }

    pub(super) fn channel(&self) -> Value {
        json!({ "type": "ntfy", "url": format!("http://{}/alerts", self.0.address()) })
    }

    pub(super) async fn messages(&self) -> Vec<Value> {
        let response = get(&self.0, "/alerts/json?poll=1").await;
        assert_eq!(response.status, 200, "{}", response.body);
        let lines = response.body.lines();
        lines
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    }
}

/// An Alertmanager that forwards each alert and its resolution to a webhook.
pub(super) struct Alertmanager {
    server: RealServer,
    webhook: Receiver,
    _folder: TempDir,
}

impl Alertmanager {
    pub(super) async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let webhook = Receiver::start(Service::Webhook).await.unwrap();
        let config = json!({
            "route": {
                "receiver": "test", "group_by": ["..."], "group_wait": "0s", "group_interval": "1s",
            },
            "receivers": [{ "name": "test", "webhook_configs": [{ "url": webhook.url() }] }],
        });
        std::fs::write(folder.path().join("config.yml"), config.to_string()).unwrap();
        let mut command = Command::new(ALERTMANAGER);
        command.current_dir(folder.path());
        let args = [
            "--config.file=config.yml",
            "--storage.path=data",
            "--cluster.listen-address=",
            "--web.listen-address=127.0.0.1:{port}",
        ];
        Self {
            server: RealServer::start(command, &args),
            webhook,
            _folder: folder,
        }
    }

    pub(super) fn channel(peers: &[&Self]) -> Value {
        let url = |peer: &&Self| format!("http://{}", peer.server.address());
        json!({ "type": "alertmanager", "urls": Vec::from_iter(peers.iter().map(url)) })
    }

    /// Returns the alerts that are firing.
    pub(super) async fn alerts(&self) -> Vec<Value> {
        serde_json::from_value(get(&self.server, "/api/v2/alerts").await.json()).unwrap()
    }

    /// Returns the alert in each notification that Alertmanager has sent.
    pub(super) fn notified(&self) -> Vec<Value> {
        let requests = self.webhook.messages().into_iter();
        requests.map(|it| it.json["alerts"][0].clone()).collect()
    }
}

/// Verifies the signatures with the `standardwebhooks` library.
pub(super) fn verify_webhooks(real: &Path, secret: &str, all: &[Request]) -> Result<(), String> {
    let item = |request: &Request| {
        let names = request.headers.keys();
        let headers = names.map(|name| (name.to_string(), json!(request.header(name.as_str()))));
        let body = std::str::from_utf8(&request.body).unwrap();
        json!({ "headers": Map::from_iter(headers), "body": body })
    };
    verify(
        real,
        &["webhooks", secret],
        &Vec::from_iter(all.iter().map(item)),
    )
}

/// Validates the blocks with `slack_sdk`.
pub(super) fn verify_slack(real: &Path, all: &[Request]) -> Result<(), String> {
    let items = all.iter().map(|request| request.json.clone());
    verify(real, &["slack"], &Vec::from_iter(items))
}

fn verify(real: &Path, args: &[&str], items: &[Value]) -> Result<(), String> {
    assert!(!items.is_empty());
    let mut child = Command::new(real.join("notifications/bin/python"))
        .arg(fixture("notifications/verify.py"))
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let input = json!(items).to_string();
    child
        .stdin
        .take()
        .unwrap()
        .write_all(input.as_bytes())
        .unwrap();
    let output = child.wait_with_output().unwrap();
    if String::from_utf8_lossy(&output.stdout).trim() == items.len().to_string() {
        return Ok(());
    }
    Err(String::from_utf8_lossy(&output.stderr).into_owned())
}
