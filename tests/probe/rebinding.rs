//! Names whose address changes during a probe. Each test has its own network namespace.

use std::net::{Ipv4Addr, SocketAddr};

use model::{LEGACY_UNKNOWN, LEGACY_WORKS};
use serde_json::json;
use support::Probe;
use testbed::decoy::Decoy;
use testbed::dns::NameServer;
use testbed::server::{Dialect, Options, Server};
use tokio::net::UdpSocket;

use crate::address_policy::{PRIVATE, PUBLIC, in_namespace};

const NAME: &str = "mcp.example.com";
const LOOPBACK: Ipv4Addr = Ipv4Addr::LOCALHOST;

/// Starts a name server that answers one query for an IPv4 address with `first`, and the rest with `later`.
async fn name_server(first: Ipv4Addr, later: Ipv4Addr) -> SocketAddr {
    let start = async |ip: Ipv4Addr| NameServer::start(&[(NAME, &[ip.into()])], 0).await.unwrap();
    let servers = [start(first).await, start(later).await];
    let front = UdpSocket::bind((LOOPBACK, 0)).await.unwrap();
    let back = UdpSocket::bind((LOOPBACK, 0)).await.unwrap();
    let address = front.local_addr().unwrap();
    tokio::spawn(async move {
        let (mut packet, mut has_answered) = ([0; 512], false);
        while let Ok((length, client)) = front.recv_from(&mut packet).await {
            let (query, server) = (&packet[..length], &servers[usize::from(has_answered)]);
            // The end of the name, and the type A.
            has_answered |= query.windows(6).any(|it| it == b"com\0\0\x01");
            back.send_to(query, server.address()).await.unwrap();
            let length = back.recv(&mut packet).await.unwrap();
            front.send_to(&packet[..length], client).await.unwrap();
        }
    });
    address
}

async fn serve(ip: Ipv4Addr, port: u16) -> Server {
    let mut options = Options::new(Dialect::Dual);
    options.bind = (ip, port).into();
    Server::start(options).await.unwrap()
}

fn probe(port: u16, name_server: SocketAddr) -> Probe {
    let mut probe = Probe::of(&format!("http://{NAME}:{port}/mcp"));
    probe.name_servers = vec![name_server];
    probe
}

#[test]
fn later_connections_never_reach_a_more_private_address() {
    in_namespace(async {
        let mut reached = Vec::new();
        for (port, first, later) in [
            (8001, PUBLIC, LOOPBACK),
            (8002, PUBLIC, PRIVATE),
            (8003, PRIVATE, LOOPBACK),
        ] {
            let _server = serve(first, port).await;
            for check in ["era", "addresses"] {
                let decoy = Decoy::bind((later, port)).unwrap();
                let mut probe = probe(port, name_server(first, later).await);
                probe.checks_both_eras = check == "era";
                probe.network.all_addresses = check == "addresses";
                let report = probe.report().await;
                if decoy.connections() > 0 {
                    reached.push((check, first, later));
                    continue;
                }
                assert_eq!(report.outcome.reason(), None);
                let is_unknown = report
                    .checks
                    .iter()
                    .any(|it| it.source.contains(LEGACY_UNKNOWN));
                assert_eq!(is_unknown, check == "era");
            }
        }
        assert_eq!(reached, []);
    });
}

#[test]
fn another_configured_host_and_the_next_probe_may_be_more_private() {
    in_namespace(async {
        let _servers = [serve(PUBLIC, 8001).await, serve(LOOPBACK, 8001).await];
        let names = name_server(PUBLIC, LOOPBACK).await;
        let health = serde_json::from_value(json!({ "url": "http://localhost:8001/" })).unwrap();
        let first = probe(8001, names).with_health_check(health);
        let dialer = first.dialer();
        let (report, _) = first.run_with_dialer(&dialer).await;
        assert!(report.health.unwrap().http_status.is_some());

        let mut next = probe(8001, names);
        next.checks_both_eras = true;
        let (report, _) = next.run_with_dialer(&dialer).await;
        assert!(
            report
                .checks
                .iter()
                .any(|it| it.source.contains(LEGACY_WORKS))
        );
        assert_eq!(report.connection.unwrap().address, "127.0.0.1:8001");
    });
}
