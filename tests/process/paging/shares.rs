//! A server that fails a share of its sessions gives a warning or a page, which states the share.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use serde_json::{Value, json};
use support::http_client::send;
use support::rig::{ALLOW, Canaries, Rig};
use testbed::server::{Dialect, Options, Server};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

use super::pager::{Pager, State};

const DEADLINE_SECONDS: u32 = 300;
const ERROR: &[u8] =
    b"HTTP/1.1 500 Internal Server Error\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";

/// Starts a load balancer that answers `percent` of its connections with status 500, in random
/// order within each 20. A single agent has only ten scheduled probes before the deadline, so the
/// first one fails.
async fn balancer(server: SocketAddr, percent: Arc<AtomicU8>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (mut rng, mut deck) = (fastrand::Rng::with_seed(1), Vec::new());
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let failures = percent.load(Ordering::Relaxed) / 5;
            if deck.is_empty() && failures > 0 {
                deck = (0..20).map(|card| card >= 20 - failures).collect();
                rng.shuffle(&mut deck[..19]);
            }
            let fails = deck.pop().unwrap_or(false);
            tokio::spawn(async move {
                if fails {
                    client.read_u8().await?;
                    client.write_all(ERROR).await?;
                    client.read_to_end(&mut Vec::new()).await.map(drop)
                } else {
                    let mut server = TcpStream::connect(server).await?;
                    copy_bidirectional(&mut client, &mut server).await.map(drop)
                }
            });
        }
    });
    address
}

async fn check(agents: usize, percent: u8, severity: &str) {
    let rig = Rig::start(&ALLOW).await;
    let canaries = Canaries::start(&rig).await;
    let mut running = Vec::new();
    for name in ["a", "b", "c", "d"].into_iter().take(agents) {
        let place = format!("region-{name}/provider-{name}");
        running.push(rig.agent(name, &place, &canaries.args()).await);
    }
    let pager = Pager::start("pager").await;
    let created = rig
        .call("PUT", "channels/pager", &pager.receiver.channel())
        .await;
    assert_eq!(created.status, 201, "{}", created.body);
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let failing = Arc::new(AtomicU8::new(0));
    let url = format!(
        "http://{}/mcp",
        balancer(server.address(), Arc::clone(&failing)).await
    );
    rig.put(json!({ "url": url, "interval": "30s" })).await;
    let is_up = |status: &Value| status["witnesses"]["independent_ok"] == agents;
    rig.until("monitors/docs/status", 60, is_up).await;

    failing.store(percent, Ordering::Relaxed);
    let began = tokio::time::Instant::now();
    let has_incident = |list: &Value| {
        let mut incidents = list["incidents"].as_array().unwrap().iter();
        incidents.any(|it| it["severity"] == severity)
    };
    let list = rig.until("incidents", DEADLINE_SECONDS, has_incident).await;
    println!(
        "{agents} agents, {percent}%: {:.0?}: {list}",
        began.elapsed()
    );
    let left = u64::from(DEADLINE_SECONDS).saturating_sub(began.elapsed().as_secs());
    if severity == "critical" {
        pager.until(10, &[State::Triggered]).await;
        pager.stays(left, &[State::Triggered]).await;
    } else {
        assert!(
            list.to_string().contains("% of probes fail with HTTP 500"),
            "{list:#}"
        );
        pager.stays(left, &[]).await;
    }

    let status = rig.get("monitors/docs/status").await;
    let share = &status["failing_share"];
    assert_eq!(share["http_status"], 500, "{status:#}");
    let measured = 100 * share["failures"].as_u64().unwrap() / share["probes"].as_u64().unwrap();
    assert!(measured.abs_diff(percent.into()) <= 20, "{status:#}");
    let why = status["why"].as_str().unwrap();
    assert!(why.contains("% of probes fail with HTTP 500"), "{why}");
    let metrics = send(rig.http, &rig.key(), "GET", "/metrics", "").await.body;
    assert!(metrics.contains(r#"parallax_monitor_failing_ratio{monitor="docs"} 0."#));
}

#[tokio::test]
async fn three_failures_in_ten_warn_and_three_in_four_page() {
    tokio::join!(
        Box::pin(check(1, 30, "warning")),
        Box::pin(check(4, 30, "warning")),
        Box::pin(check(1, 75, "critical")),
        Box::pin(check(4, 75, "critical")),
    );
}
