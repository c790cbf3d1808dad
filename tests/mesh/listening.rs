//! Limits that the API listener applies before a client is authenticated.

use std::time::Duration;

use support::mesh::Coordinator;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};

/// Sends a request with the given raw header lines and returns the response status.
async fn status(coordinator: &Coordinator, lines: &str) -> u16 {
    let mut stream = TcpStream::connect(coordinator.bound.http).await.unwrap();
    let head = format!("GET /livez HTTP/1.1\r\nhost: x\r\n{lines}connection: close\r\n\r\n");
    // The server may reject an oversized request before reading all of it.
    let _ = stream.write_all(head.as_bytes()).await;
    let mut response = [0; 12];
    stream.read_exact(&mut response).await.unwrap();
    std::str::from_utf8(&response[9..])
        .unwrap()
        .parse()
        .unwrap()
}

/// Oversized headers get 431 (RFC 6585 §5).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_headers_are_limited() {
    let coordinator = Coordinator::start().await;
    let many = |count: usize| "x-a: b\r\n".repeat(count);
    let long = |bytes: usize| format!("x-a: {}\r\n", "b".repeat(bytes));
    let table = [
        (many(10), 200),
        // The limit of 100 includes `host` and `connection`.
        (many(98), 200),
        (many(99), 431),
        // Between 64 and 128 KiB, the result depends on how hyper's buffer grows.
        (long(63 << 10), 200),
        (long(128 << 10), 431),
    ];
    for (lines, expected) in table {
        let found = status(&coordinator, &lines).await;
        assert_eq!(found, expected, "{} bytes", lines.len());
    }
    coordinator.stop().await;
}

/// The coordinator closes a connection that sends nothing, or only part of a preface or request.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_connections_are_closed() {
    let coordinator = Coordinator::start().await;
    let mut idle = Vec::new();
    for prefix in [&b""[..], b"PRI * HTTP/2.0\r\n", b"GET /livez HTTP/1.1\r\n"] {
        let mut stream = TcpStream::connect(coordinator.bound.http).await.unwrap();
        stream.write_all(prefix).await.unwrap();
        idle.push((prefix, stream));
    }
    for (prefix, mut stream) in idle {
        let mut rest = Vec::new();
        // Returns when the server closes or resets the connection.
        let closed =
            tokio::time::timeout(Duration::from_secs(90), stream.read_to_end(&mut rest)).await;
        assert!(
            closed.is_ok(),
            "still open after `{}`",
            prefix.escape_ascii()
        );
    }
    coordinator.stop().await;
}

/// Opens a connection with a request in progress. `100 Continue` shows that the server is waiting
/// for the body (RFC 9110 §10.1.1).
async fn open_pending_request(coordinator: &Coordinator, from: &str) -> std::io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(format!("{from}:0").parse().unwrap())?;
    let mut stream = socket.connect(coordinator.bound.http).await?;
    let key = &coordinator.key;
    let head = format!(
        "PUT /api/v1/monitors/docs HTTP/1.1\r\nhost: x\r\nauthorization: Bearer {key}\r\n\
         content-type: application/json\r\ncontent-length: 2\r\nexpect: 100-continue\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await?;
    let mut response = [0; 25];
    stream.read_exact(&mut response).await?;
    assert_eq!(&response, b"HTTP/1.1 100 Continue\r\n\r\n");
    Ok(stream)
}

/// The limit is 256, as documented in docs/reference/api.md.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_are_limited_per_address() {
    let coordinator = Coordinator::start().await;
    let mut connections = Vec::new();
    for _ in 0..256 {
        connections.push(
            open_pending_request(&coordinator, "127.0.0.1")
                .await
                .unwrap(),
        );
    }
    assert!(
        open_pending_request(&coordinator, "127.0.0.1")
            .await
            .is_err()
    );
    let other = open_pending_request(&coordinator, "127.0.0.2").await;
    assert!(other.is_ok(), "another address must be accepted: {other:?}");
    drop((connections, other));
    coordinator.stop().await;
}

/// Shutdown must wait for the accept tasks, or an immediate restart sometimes finds its port in
/// use.
#[tokio::test(flavor = "multi_thread", worker_threads = 8)]
async fn ports_are_free_after_shutdown() {
    restart(20).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 8)]
async fn ports_are_free_after_shutdown_at_full_size() {
    restart(200).await;
}

async fn restart(rounds: u32) {
    let mut coordinator = Coordinator::start().await;
    for round in 0..rounds {
        let bound = coordinator.bound;
        let stopped = coordinator.stop().await;
        for address in [bound.grpc, bound.http] {
            let taken = std::net::TcpListener::bind(address).err();
            assert!(taken.is_none(), "round {round}: {taken:?}");
        }
        coordinator = stopped.start().await;
    }
    coordinator.stop().await;
}
