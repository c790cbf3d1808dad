//! Single sign-on in real Chromium, against `oidc-provider` and a cluster.
//! `tests/fixtures/browser/people.mjs` operates the browser, and this side causes the faults.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;

use serde_json::{Value, json};
use store_postgres::testing;
use support::browser;
use support::cluster::{Binaries, Cluster, REPLICAS, until_found};
use support::process::Daemon;
use support::real::{RealServer, fixture, installed, installed_for_long_tests, node};
use testbed::free_address;
use testbed::receivers::{Receiver, Service};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;

const SECRET: &str = "s3cret+with/symbols";

fn start_issuer(real: &Path, address: SocketAddr, base: &str) -> RealServer {
    let mut command = node(real);
    command.args([fixture("login/sso_issuer.mjs"), real.join("oidc-provider")]);
    RealServer::start_at(
        address,
        command,
        &["{port}", &format!("{base}/ui/sso/callback"), SECRET],
    )
}

/// Writes the settings file, and returns its flag.
fn settings(folder: &Path, issuer: &str, base: &str) -> String {
    let (file, secret) = (folder.join("settings.toml"), folder.join("secret"));
    let text = format!(
        "external-url = '{base}'
        [sso]
        issuer = '{issuer}'
        client_id = 'parallax'
        client_secret_file = '{}'
        [[sso.rules]]
        claims.groups = 'platform'
        scopes = ['admin']
        [[sso.rules]]
        claims.groups = 'on-call'
        scopes = ['respond']",
        secret.display()
    );
    std::fs::write(secret, SECRET).unwrap();
    std::fs::write(&file, text).unwrap();
    format!("--config={}", file.display())
}

/// Acts as the load balancer.
async fn forward(listener: TcpListener, replica: SocketAddr) {
    while let Ok((mut client, _)) = listener.accept().await {
        tokio::spawn(async move {
            copy_bidirectional(&mut client, &mut TcpStream::connect(replica).await?).await
        });
    }
}

/// Opens two incidents, and returns the first one's acknowledge link.
async fn open_incidents(cluster: &Cluster, chat: &Receiver, base: &str) -> String {
    let mut channel = chat.channel();
    channel["ack_links"] = true.into();
    cluster.call(0, "PUT", "channels/chat", &channel).await;
    for title in ["Checkout fails", "Search fails"] {
        cluster
            .call(0, "POST", "incidents", &json!({ "title": title }))
            .await;
    }
    let text = until_found("an alert", async || {
        Some(chat.messages().first()?.json.to_string())
    })
    .await;
    let mut parts = text.split(['<', '|']);
    parts
        .find(|it| it.starts_with(&format!("{base}/ui/ack")))
        .unwrap()
        .to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn people_log_in_and_are_named_despite_faults() {
    let (Some(real), Some(mut script), Some(postgres)) = (
        installed_for_long_tests(),
        browser::script("people.mjs"),
        testing::Server::start_or_skip(),
    ) else {
        return;
    };
    let (folder, address) = (tempfile::tempdir().unwrap(), free_address());
    let front = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let base = format!("http://{}", front.local_addr().unwrap());
    let flag = settings(folder.path(), &format!("http://{address}"), &base);
    let urls = std::array::from_fn(|_| postgres.url());
    // The coordinators start while the issuer is down.
    let mut cluster = Cluster::start(
        folder.path(),
        &Binaries::default(),
        urls,
        &postgres.key_file(),
        &[&flag],
    )
    .await;
    let mut issuer = Some(start_issuer(&real, address, &base));
    let leader = cluster.until_balanced().await;
    let other = (leader + 1) % REPLICAS;
    tokio::spawn(forward(front, cluster.replicas[other].http));
    let chat = Receiver::start(Service::Slack).await.unwrap();
    let link = open_incidents(&cluster, &chat, &base).await;

    let mut browser = script.stdout(Stdio::piped()).spawn().unwrap();
    let mut input = browser.stdin.take().unwrap();
    let mut output = BufReader::new(browser.stdout.take().unwrap()).lines();
    let setup = json!({ "base": base, "key": cluster.key(), "link": link });
    input
        .write_all(format!("{setup}\n").as_bytes())
        .await
        .unwrap();
    while let Some(fault) = output.next_line().await.unwrap() {
        match &*fault {
            "stop the issuer" => drop(issuer.take()),
            "start the issuer with a new key" => issuer = Some(start_issuer(&real, address, &base)),
            _ => {
                assert_eq!(cluster.role(leader).await["is_leader"], true);
                cluster.replicas[leader].process = None;
                cluster.get(other, "agents").await;
            }
        }
        input.write_all(b"\n").await.unwrap();
    }
    assert!(
        browser.wait().await.unwrap().success(),
        "see the script's errors"
    );

    assert_eq!(
        cluster.get(other, "incidents/2").await["acknowledged_by"],
        "on-call@example.com"
    );
    let log = cluster.get(other, "audit?actor=on-call@example.com").await;
    let actions = log["entries"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["action"].clone());
    assert_eq!(
        Value::from_iter(actions),
        json!(["createSession", "acknowledgeIncident"])
    );
}

#[tokio::test]
async fn wrong_settings_fail_at_start_unless_they_have_run_before() {
    let Some(real) = installed().and(installed_for_long_tests()) else {
        return;
    };
    let (folder, address, base) = (
        tempfile::tempdir().unwrap(),
        free_address(),
        "http://127.0.0.1:9",
    );
    let _issuer = start_issuer(&real, address, base);
    let command = |path: &str, secret: &str| {
        let mut command = support::process::command("parallax-coordinator");
        command.arg(settings(
            folder.path(),
            &format!("http://{address}{path}"),
            base,
        ));
        std::fs::write(folder.path().join("secret"), secret).unwrap();
        command.arg("--data-dir").arg(folder.path().join("data"));
        command.args(["--http-listen=127.0.0.1:0", "--grpc-listen=127.0.0.1:0"]);
        command
    };
    let exact = format!("sso.issuer: the server calls itself http://{address}; set exactly that");
    for (path, secret, fix) in [
        ("/", SECRET, &*exact),
        ("/realm", SECRET, "check the path"),
        ("", "wrong", "sso.client_secret_file"),
    ] {
        let output = Command::from(command(path, secret))
            .kill_on_drop(true)
            .output()
            .await
            .unwrap();
        assert!(
            !output.status.success() && format!("{output:?}").contains(fix),
            "{output:?}"
        );
    }
    for (secret, report) in [(SECRET, "is enabled"), ("expired", "invalid_client")] {
        let log = folder.path().join(report);
        let daemon = Daemon::run(command("", secret), &log);
        let read = async || {
            std::fs::read_to_string(&log)
                .ok()
                .filter(|it| it.contains("listening"))
        };
        assert!(until_found("it starts", read).await.contains(report));
        daemon.terminate().await;
    }
}
