//! The request ID of a failing response leads from an alert to the gateway's log.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use serde_json::{Value, json};
use support::http_client::{Response, client, send};
use support::process::{Daemon, binary};
use support::real::{RealServer, faketime, nginx, node};
use support::rig::{ALLOW, Canaries, Rig};
use support::stored::StoredEvidence;
use support::wait;
use testbed::free_address;

use super::real::{Mailpit, Security, installed};

const INCIDENT: &str = "incidents/1";

/// Starts nginx in front of `upstream`. It logs the ID that it returns for each request.
fn gateway(program: &Path, rig: &Rig, upstream: SocketAddr) -> RealServer {
    let address = free_address();
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
    let temporary = temporary.map(|it| format!("{it}_temp_path .;")).concat();
    let config = format!(
        "daemon off; master_process off; pid nginx.pid; error_log nginx.log; events {{}}
         http {{
             {temporary}
             log_format ids '$request_id $status';
             access_log access.log ids;
             server {{
                 listen {address};
                 add_header X-Request-Id $request_id always;
                 location / {{ proxy_pass http://{upstream}; proxy_buffering off; }}
             }}
         }}"
    );
    std::fs::write(rig.path("nginx.conf"), config).unwrap();
    let args = ["-p", &rig.path(""), "-c", "nginx.conf", "-e", "stderr"];
    RealServer::start_at(address, Command::new(program), &args)
}

/// Runs a shell command in which `parallax` is the built program, logged in to the coordinator.
fn shell(rig: &Rig, command: &str) -> Output {
    let mut shell = Command::new("/bin/sh");
    shell.env("PATH", binary("parallax").parent().unwrap());
    shell.env("PARALLAX_API", format!("http://{}", rig.http));
    shell.env("PARALLAX_API_KEY_FILE", rig.path("data/admin.key"));
    shell.args(["-c", command]).output().unwrap()
}

async fn incident_page(rig: &Rig) -> String {
    let login = client().post(format!("http://{}/ui/login", rig.http));
    let login = login.header("content-type", "application/x-www-form-urlencoded");
    let login = Response::fetch(login.body(format!("key={}", rig.key()))).await;
    let cookie = login
        .header("set-cookie")
        .unwrap()
        .split(';')
        .next()
        .unwrap();
    let page = client().get(format!("http://{}/ui/{INCIDENT}", rig.http));
    Response::fetch(page.header("cookie", cookie)).await.body
}

async fn assert_public_page_omits(public: SocketAddr, texts: &[&str]) {
    let read = async |file: &str| {
        let url = format!("http://{public}/status/main/{file}");
        Response::fetch(client().get(url)).await.body
    };
    for attempt in 0.. {
        if read("feed.atom").await.contains("<entry>") {
            break;
        }
        assert!(attempt < 300, "the public page shows no incident");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    for file in [
        "",
        "feed.atom",
        "api/v2/summary.json",
        "api/v2/incidents.json",
    ] {
        let body = read(file).await;
        assert!(!texts.iter().any(|text| body.contains(text)), "{body}");
    }
}

/// Restarts the coordinator with its clock 5 hours ahead, until it has deleted the raw evidence.
async fn expire_evidence(rig: &mut Rig, faketime: &Path) {
    let data = rig.path("data");
    for attempt in 0..10 {
        assert!(rig.coordinator.take().unwrap().terminate().await.success());
        let has_expired = StoredEvidence::read(data.as_ref())
            .await
            .outcomes
            .is_empty();
        assert!(
            attempt > 0 || !has_expired,
            "there was no evidence to expire"
        );
        let mut command = rig.coordinator_command();
        command.args(["--retention-hours", "1"]);
        command.env("LD_PRELOAD", faketime).env("FAKETIME", "+5h");
        command.env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        let log = rig.path(&format!("later-{attempt}.log"));
        rig.coordinator = Some(Daemon::run(command, log.as_ref()));
        rig.until_logged("listening").await;
        send(rig.http, "", "GET", "/health", "").await;
        if has_expired {
            return;
        }
        tokio::time::sleep(Duration::from_millis(500 << attempt.min(3))).await;
    }
    panic!("the evidence did not expire: {}", rig.log());
}

async fn first_mail(mailpit: &Mailpit) -> String {
    let find = async || mailpit.messages().await.into_iter().next();
    let mail = wait::found(30, "a mail", find).await;
    mail["Text"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_id_in_the_alert_is_in_the_access_log_and_outlasts_the_evidence() {
    let (Some(real), Some(nginx), Some(faketime)) = (installed(), nginx(), faketime()) else {
        return;
    };
    let public = free_address();
    let mut rig = Rig::start(&[ALLOW[0], ALLOW[1], "--public-listen", &public.to_string()]).await;
    let mut command = node(&real);
    command.arg(real.join("typescript/server.mjs"));
    let server = RealServer::start(command, &["{port}"]);
    let gateway = gateway(&nginx, &rig, server.address());
    let mailpit = Mailpit::start(&real, Security::None, &[]).await;
    let (canaries, mut agents) = (Canaries::start(&rig).await, Vec::new());
    for name in ["ap", "eu", "us"] {
        let place = format!("{name}/{name}");
        agents.push(rig.agent(name, &place, &canaries.args()).await);
    }
    let url = format!("http://{}/mcp", gateway.address());
    rig.put(json!({ "url": url, "interval": "10s" })).await;
    let page =
        json!({ "title": "Status", "components": [{ "name": "Docs", "monitors": ["docs"] }] });
    for (route, body) in [
        ("channels/mail", mailpit.channel()),
        ("status-pages/main", page),
    ] {
        assert_eq!(rig.call("PUT", route, &body).await.status, 201);
    }
    rig.until_up().await;

    drop(server);
    let incident = rig.until(INCIDENT, 60, |it| it["id"] == 1).await;
    let failure = &incident["failures"][0];
    let text = |field: &str| {
        failure[field]
            .as_str()
            .unwrap_or_else(|| panic!("{incident:#}"))
    };
    let (id, words) = (text("request_id"), "502 Bad Gateway");
    let log = std::fs::read_to_string(rig.path("access.log")).unwrap();
    assert!(log.lines().any(|line| line == format!("{id} 502")), "{id}");
    assert_eq!(
        (&failure["http_status"], text("excerpt")),
        (&json!(502), words)
    );
    assert!(text("body").contains("<center>nginx"), "{failure:#}");
    let mail = first_mail(&mailpit).await;
    assert!(
        [id, words, "HTTP 502"].iter().all(|it| mail.contains(it)),
        "{mail}"
    );
    let repeated = shell(&rig, text("command"));
    let printed = String::from_utf8_lossy(&repeated.stdout);
    assert!(
        repeated.status.code() == Some(1) && printed.contains(words),
        "{repeated:?}"
    );
    assert_public_page_omits(public, &[id, "Bad Gateway", "nginx"]).await;

    drop(agents);
    expire_evidence(&mut rig, &faketime).await;
    let later: Value = rig.get(INCIDENT).await;
    let mut kept = later["failures"].as_array().unwrap().iter();
    assert!(
        kept.any(|it| it["request_id"] == id && it["body"] == failure["body"]),
        "{later:#}"
    );
    let shown = String::from_utf8(shell(&rig, "parallax incident show 1").stdout).unwrap();
    let page = incident_page(&rig).await;
    for output in [&shown, &page] {
        let expected = [id, words, "parallax probe http"];
        assert!(expected.iter().all(|it| output.contains(it)), "{output}");
    }
    assert!(!page.contains("<center>"), "the body became markup");
}
