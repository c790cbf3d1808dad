//! Automatic HTTPS against Pebble, the test CA of Let's Encrypt, in a network namespace.

mod mock_ca;

use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use support::process::Daemon;
use support::receiver::Receiver;
use support::rig::{ALLOW, Canaries, Rig};
use support::wait;

use crate::reverse_proxy::{curl, write_certificate};

/// Runs this test again in a new network namespace. Returns `true` in that run.
fn enter_namespace() -> bool {
    const MARK: &str = "TEST_IN_NAMESPACE";
    if std::env::var_os(MARK).is_some() {
        return true;
    }
    let is_required = std::env::var("PARALLAX_REQUIRE_REAL").is_ok_and(|it| it == "1");
    let trial = Command::new("unshare").args(["--net", "true"]).status();
    if is_required || trial.is_ok_and(|it| it.success()) {
        let mut command = Command::new("unshare");
        command.args([
            "--net",
            "sh",
            "-c",
            r#"ip link set lo up && exec "$0" --nocapture acme::certificate_"#,
        ]);
        command.arg(std::env::current_exe().unwrap()).env(MARK, "1");
        assert!(command.status().unwrap().success());
    }
    false
}

/// Starts a CA with a new root, `root.pem`. Its certificates last 45 s, and it validates at `port`.
async fn pebble(rig: &Rig, port: u16) -> Daemon {
    let config = json!({ "pebble": {
        "listenAddress": "127.0.0.1:14000", "managementListenAddress": "127.0.0.1:15000",
        "certificate": rig.path("tls.crt"), "privateKey": rig.path("tls.key"),
        "tlsPort": port, "certificateValidityPeriod": 45,
    } });
    std::fs::write(rig.path("pebble.json"), config.to_string()).unwrap();
    let mut command = Command::new("sh");
    command
        .args([
            "-c",
            r#"exec pebble -config "$0" -dnsserver 127.0.0.1:8053 >&2"#,
            &rig.path("pebble.json"),
        ])
        .env("PEBBLE_VA_NOSLEEP", "1");
    let pebble = Daemon::run(command, rig.path("pebble.log").as_ref());
    let root = ["-o", "root.pem", "https://localhost:15000/roots/0"];
    wait::until(150, "Pebble listens", async || {
        curl(rig, "tls.crt", &root).is_some()
    })
    .await;
    pebble
}

/// Starts Pebble's DNS server, which resolves every name to 127.0.0.1 except `moved.test`.
async fn dns(rig: &Rig) -> Daemon {
    let mut command = Command::new("pebble-challtestsrv");
    command.args(["-http01=", "-https01=", "-tlsalpn01=", "-defaultIPv6="]);
    let dns = Daemon::run(command, rig.path("dns.log").as_ref());
    let record = json!({ "host": "moved.test", "addresses": ["127.0.0.2"] }).to_string();
    let add = ["-f", "-d", &record, "http://127.0.0.1:8055/add-a"];
    wait::until(150, "the DNS server listens", async || {
        curl(rig, "tls.crt", &add).is_some()
    })
    .await;
    dns
}

/// Returns the chain for `name` at `port`, if curl accepts it.
fn chain_of(rig: &Rig, name: &str, port: u16) -> Option<String> {
    let args =
        format!("-o /dev/null -w %{{certs}} --connect-to ::127.0.0.1: https://{name}:{port}/");
    curl(rig, "root.pem", &Vec::from_iter(args.split(' ')))
}

fn chain(rig: &Rig, port: u16) -> Option<String> {
    chain_of(rig, "localhost", port)
}

/// Waits for a notification that contains all of `texts`.
async fn until_notified(pager: &Receiver, texts: &[&str]) {
    wait::until(150, &texts.join(", "), async || {
        let mut bodies = pager
            .requests()
            .into_iter()
            .map(|it| String::from_utf8(it.body).unwrap());
        bodies.any(|body| texts.iter().all(|it| body.contains(it)))
    })
    .await;
}

fn call(rig: &Rig, method: &str, route: &str, body: &Value) -> Value {
    let (key, url) = (rig.key(), format!("https://localhost/api/v1/{route}"));
    let args = [
        "-f",
        "-X",
        method,
        "--oauth2-bearer",
        &key,
        "--json",
        &body.to_string(),
        &url,
    ];
    serde_json::from_str(&curl(rig, "root.pem", &args).expect(route)).unwrap()
}

/// Adds a channel and a monitor, and writes a token for the agent `eu`.
fn set_up_alerting(rig: &Rig, pager: &Receiver) {
    let channel = json!({ "type": "webhook", "url": format!("http://{}/", pager.address) });
    call(rig, "PUT", "channels/pager", &channel);
    call(
        rig,
        "PUT",
        "monitors/docs",
        &json!({ "url": rig.url, "interval": "10s" }),
    );
    let token = call(
        rig,
        "POST",
        "tokens",
        &json!({ "agent": "eu", "region": "eu", "provider": "a" }),
    );
    std::fs::write(rig.path("eu.token"), token["token"].as_str().unwrap()).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificate_is_obtained_renewed_and_reused_and_alerts_need_no_ca() {
    if !enter_namespace() {
        return;
    }
    let (mut rig, pager) = (Rig::with_server().await, Receiver::start().await);
    write_certificate(&rig);
    let _dns = dns(&rig).await;
    rig.http = "127.0.0.1:443".parse().unwrap();
    let args = format!(
        "--acme-domain localhost,moved.test,status.test --acme-accept-terms \
         --acme-directory https://localhost:14000/dir \
         --public-listen 127.0.0.1:7081 --extra-roots {}",
        rig.path("tls.crt")
    );
    let args = Vec::from_iter(args.split(' ').chain(ALLOW));
    rig.start_coordinator(&args).await;
    rig.until_logged("cannot use the CA at acme-directory")
        .await;
    let mut ca = pebble(&rig, 443).await;
    wait::until(150, "a certificate is served", async || {
        chain(&rig, 443).is_some()
    })
    .await;
    let first = chain(&rig, 443).unwrap();

    set_up_alerting(&rig, &pager);
    let canaries = Canaries::start(&rig).await;
    let _agent = rig.start_agent("eu", &canaries.args()).await;

    wait::until(150, "it is renewed", async || {
        chain(&rig, 443).expect("it is valid") != first
    })
    .await;
    let second = chain(&rig, 443);
    assert_eq!(chain(&rig, 7081), second);
    rig.start_coordinator(&args).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(chain(&rig, 443), second);
    assert_eq!(ca.log().matches("accounts in memory").count(), 1);

    let moved = "cannot obtain its HTTPS certificate for moved.test";
    until_notified(&pager, &[moved, "127.0.0.2"]).await;
    let status = chain_of(&rig, "status.test", 443).unwrap();
    assert!(!status.contains("localhost"), "{status}");
    let incidents = call(&rig, "GET", "incidents", &Value::Null).to_string();
    assert!(!incidents.contains("for localhost") && !incidents.contains("status.test"));

    ca.kill();
    rig.server.kill();
    until_notified(&pager, &["docs is down"]).await;
    let title = "cannot renew its HTTPS certificate for localhost";
    until_notified(&pager, &[title, "warning", "tcp_refused"]).await;
    assert!(rig.log().contains("port 443 must reach http-listen"));

    let _ca = pebble(&rig, 7081).await;
    until_notified(&pager, &[title, "incident.resolved"]).await;
    assert!(chain(&rig, 443).is_some());
}
