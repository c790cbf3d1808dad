use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener};

use super::*;
use crate::config::Config;
use crate::core::tests::{config, core, schedule, spooled};

/// Starts a name server that answers with 127.0.0.1, 127.0.0.2 and 127.0.0.3.
async fn resolver() -> SocketAddr {
    let socket = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut query = [0; 512];
        while let Ok((_, client)) = socket.recv_from(&mut query).await {
            let name_end = 12 + query[12..].iter().position(|byte| *byte == 0).unwrap();
            let count = if query[name_end + 2] == 1 { 3 } else { 0 };
            let mut reply = query[..name_end + 5].to_vec();
            reply[2..12].copy_from_slice(&[0x81, 0x80, 0, 1, 0, count, 0, 0, 0, 0]);
            for host in 1..=count {
                reply.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 5, 0, 4, 127, 0, 0, host]);
            }
            socket.send_to(&reply, client).await.unwrap();
        }
    });
    address
}

/// Runs a probe, its checks and another probe, and returns the latter's outcome. The address policy
/// blocks 127.0.0.3.
async fn second_outcome(scheme: &str, port: u16) -> v1::ProbeOutcome {
    let (mut core, _inbox) = core(Config {
        name_servers: vec![resolver().await],
        allow: vec!["127.0.0.1".parse().unwrap(), "127.0.0.2".parse().unwrap()],
        ..config()
    });
    schedule(
        &mut core,
        &format!("{scheme}://mcp.example.test:{port}/mcp"),
        &["docs"],
    );
    for slot in 0..2 {
        core.start_address_checks(now());
        while let Some(done) = core.address_checks.running.join_next().await {
            core.handle_address_check(done);
        }
        core.start("docs", slot);
        let done = core.probes.join_next().await.unwrap();
        core.handle_done(done);
    }
    let Some(v1::record::Kind::Outcome(outcome)) = spooled(&core).pop() else {
        panic!("the last record is not an outcome");
    };
    outcome
}

/// Returns each check's last address byte, reason, `is_request` and `is_part_of_probe`.
fn checks(outcome: &v1::ProbeOutcome) -> Vec<(u8, v1::Reason, bool, bool)> {
    let checks = outcome.address_checks.iter();
    let mut checks = Vec::from_iter(checks.map(|check| {
        (
            check.address[3],
            check.reason(),
            check.is_request,
            check.is_part_of_probe,
        )
    }));
    checks.sort_unstable();
    checks
}

#[tokio::test]
async fn outcomes_name_the_addresses_that_fail() {
    use v1::Reason::{TcpRefused, TlsTimeout, Upstream5xx};
    let port = ports::free_address().port();
    let closed = second_outcome("https", port).await;
    assert_eq!(
        checks(&closed),
        [(1, TcpRefused, false, true), (2, TcpRefused, false, true)]
    );
    assert_eq!(closed.dns_facts.unwrap().private_address, [127, 0, 0, 1]);

    let second = TcpListener::bind(("127.0.0.2", port)).unwrap();
    let hung = second_outcome("https", port).await;
    assert_eq!(hung.reason(), TlsTimeout);
    assert_eq!(checks(&hung), [(1, TcpRefused, false, false)]);
    assert_eq!(hung.timing.unwrap().address, [127, 0, 0, 2]);
    drop(second);

    let first = TcpListener::bind(("127.0.0.1", port)).unwrap();
    std::thread::spawn(move || {
        for mut stream in first.incoming().flatten() {
            let _ = stream.read(&mut [0; 4096]);
            let _ = stream.write_all(
                b"HTTP/1.1 502 Bad Gateway\r\nconnection: close\r\ncontent-length: 0\r\n\r\n",
            );
            let _ = stream.read_to_end(&mut Vec::new());
        }
    });
    let failing = second_outcome("http", port).await;
    assert_eq!(
        checks(&failing),
        [(1, Upstream5xx, true, false), (2, TcpRefused, true, false)]
    );
}
