//! Tests against servers on loopback. Every address that a test uses is one on which it listens.

mod policy;
mod proxy;
mod tls;

use std::convert::Infallible;

use dial::DialerOptions;
use http_body_util::Full;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::*;

const OK: &str = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";

fn dialer() -> Dialer {
    Dialer::new(DialerOptions::default()).unwrap()
}

fn http2_client(url: &Url) -> Client {
    let options = ClientOptions {
        http2: true,
        ..ClientOptions::default()
    };
    Client::new(&dialer(), Origin::Operator, url, &options).unwrap()
}

/// Returns a listener and a URL for it that has a secret in every part.
async fn listen() -> (TcpListener, Url) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let url = format!("http://s3cret:s3cret@{address}/s3cret?x=s3cret#s3cret");
    (listener, url.parse().unwrap())
}

/// Reads the head of one request, writes `response` and returns the head.
async fn respond(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), response: &str) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap());
    }
    stream.write_all(response.as_bytes()).await.unwrap();
    stream.flush().await.unwrap();
    String::from_utf8(head).unwrap()
}

/// Starts a server that answers one request and closes the connection. The task returns the head
/// of the request.
async fn serve_once(response: &str) -> (Url, JoinHandle<String>) {
    let (listener, url) = listen().await;
    let response = response.to_owned();
    let serve = async move { respond(&mut listener.accept().await.unwrap().0, &response).await };
    (url, tokio::spawn(serve))
}

async fn assert_no_connection(listener: &TcpListener) {
    let accepted = tokio::time::timeout(Duration::from_millis(50), listener.accept()).await;
    assert!(accepted.is_err(), "unexpected connection: {accepted:?}");
}

/// A request that fails soon if a server unexpectedly receives it and does not respond.
fn get(url: &Url) -> Fetch<'_> {
    Fetch {
        patience: Duration::from_secs(10),
        ..Fetch::new(Method::GET, url)
    }
}

#[tokio::test]
async fn returns_the_response_for_any_status() {
    let (url, server) = serve_once("HTTP/1.1 404 Not Found\r\ncontent-length: 2\r\n\r\nno").await;
    let answer = fetch(&dialer(), Origin::Operator, get(&url)).await.unwrap();
    assert_eq!(answer.status, StatusCode::NOT_FOUND);
    assert_eq!(answer.body, "no");
    let head = server.await.unwrap();
    assert!(
        head.starts_with("GET /s3cret?x=s3cret HTTP/1.1\r\n"),
        "{head}"
    );
    let host = format!("host: 127.0.0.1:{}\r\n", url.port().unwrap());
    assert!(head.contains(&host), "{head}");
    assert!(head.contains("user-agent: parallax/"), "{head}");
    assert!(!head.contains("authorization"), "{head}");
}

#[tokio::test]
async fn reuses_a_connection_until_the_server_closes_it() {
    let (listener, url) = listen().await;
    // The server closes each connection after two requests, without announcing it.
    let server = tokio::spawn(async move {
        for _ in 0..2 {
            let (mut peer, _) = listener.accept().await.unwrap();
            respond(&mut peer, OK).await;
            respond(&mut peer, OK).await;
        }
    });
    let (dialer, mut kept) = (dialer(), CachedConnection::default());
    for _ in 0..4 {
        let answer = fetch_over(&mut kept, &dialer, Origin::Operator, get(&url)).await;
        assert_eq!(answer.unwrap().status, StatusCode::OK);
    }
    server.await.unwrap();
}

#[tokio::test]
async fn only_fetch_over_resends_when_a_reused_connection_fails() {
    let (listener, url) = listen().await;
    let server = tokio::spawn(async move {
        for _ in 0..2 {
            let (mut peer, _) = listener.accept().await.unwrap();
            respond(&mut peer, OK).await;
            respond(&mut peer, "").await;
        }
        listener
    });
    let (dialer, mut kept) = (dialer(), CachedConnection::default());
    for _ in 0..2 {
        let answer = fetch_over(&mut kept, &dialer, Origin::Operator, get(&url)).await;
        assert_eq!(answer.unwrap().status, StatusCode::OK);
    }
    kept.0.unwrap().fetch(get(&url)).await.unwrap_err();
    assert_no_connection(&server.await.unwrap()).await;
}

#[tokio::test]
async fn does_not_retry_a_request_that_the_server_drops() {
    let (listener, url) = listen().await;
    let dialer = dialer();
    let server = async { respond(&mut listener.accept().await.unwrap().0, "").await };
    let (_, result) = tokio::join!(server, fetch(&dialer, Origin::Operator, get(&url)));
    let error = result.unwrap_err();
    assert!(error.problem.contains("connection closed"), "{error}");
    assert_no_connection(&listener).await;
}

/// By default, `reqwest` would resend a request after `REFUSED_STREAM`.
#[tokio::test]
async fn does_not_retry_a_refused_http2_stream() {
    let (listener, url) = listen().await;
    let server = tokio::spawn(async move {
        let (peer, _) = listener.accept().await.unwrap();
        let mut connection = h2::server::handshake(peer).await.unwrap();
        let mut requests = 0;
        while let Some(Ok((_, mut stream))) = connection.accept().await {
            requests += 1;
            stream.send_reset(h2::Reason::REFUSED_STREAM);
        }
        requests
    });
    http2_client(&url).fetch(get(&url)).await.unwrap_err();
    assert_eq!(server.await.unwrap(), 1);
}

#[tokio::test]
async fn requests_can_run_in_spawned_tasks() {
    let (url, _server) = serve_once(OK).await;
    let request = async move { fetch(&dialer(), Origin::Operator, get(&url)).await };
    tokio::spawn(request).await.unwrap().unwrap();
}

#[tokio::test]
async fn limits_the_response_body() {
    for response in [
        "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n123456789",
        "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n5\r\n12345\r\n4\r\n6789\r\n0\r\n\r\n",
        "HTTP/1.1 200 OK\r\n\r\n123456789",
    ] {
        for most_bytes in [8, 9] {
            let (url, _server) = serve_once(response).await;
            let request = Fetch {
                most_bytes,
                ..get(&url)
            };
            match fetch(&dialer(), Origin::Operator, request).await {
                Ok(answer) => assert_eq!((most_bytes, &answer.body[..]), (9, &b"123456789"[..])),
                Err(error) => {
                    assert_eq!(most_bytes, 8, "{error}");
                    assert!(error.problem.contains("length limit exceeded"), "{error}");
                    assert!(!format!("{error:?}").contains("s3cret"), "{error}");
                }
            }
        }
    }
}

#[tokio::test]
async fn errors_name_the_cause_but_no_secret() {
    let dialer = dialer();
    let check = async |origin, request: Fetch<'_>, expected: &str| {
        let error = fetch(&dialer, origin, request).await.unwrap_err();
        assert!(error.problem.contains(expected), "{expected}: {error}");
        assert!(!format!("{error} {error:?}").contains("s3cret"), "{error}");
    };
    let (url, _server) = serve_once("SSH-2.0-x\r\n\r\n").await;
    check(Origin::Operator, get(&url), "invalid HTTP").await;
    let (url, _server) = serve_once("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n1").await;
    check(Origin::Operator, get(&url), "before its reply was complete").await;

    let (_listener, mut url) = listen().await;
    check(Origin::Remote, get(&url), "dns_blocked_addr: ").await;
    let patience = Duration::from_millis(100);
    let request = Fetch {
        patience,
        ..get(&url)
    };
    check(Origin::Operator, request, "no response within 0.1 s").await;
    url.set_scheme("ftp").unwrap();
    check(Origin::Operator, get(&url), "must start with http://").await;

    // A socket that is bound but not listening refuses connections.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap();
    let url = format!("http://{address}/s3cret").parse().unwrap();
    check(
        Origin::Operator,
        get(&url),
        &format!("tcp_refused: {address}: "),
    )
    .await;
}

#[tokio::test]
async fn streams_a_body_over_http2_beyond_the_size_limit() {
    let (listener, url) = listen().await;
    tokio::spawn(async move {
        let (peer, _) = listener.accept().await.unwrap();
        let service = hyper::service::service_fn(async |request: http::Request<_>| {
            assert!(!request.uri().authority().unwrap().as_str().contains('@'));
            Ok::<_, Infallible>(http::Response::new(Full::new(Bytes::from(vec![
                0;
                1 << 20
            ]))))
        });
        let server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
        server.serve_connection(TokioIo::new(peer), service).await
    });
    let client = http2_client(&url);
    let mut response = client.stream(get(&url)).await.unwrap();
    assert!(!format!("{client:?} {response:?}").contains("s3cret"));
    let mut received = 0;
    while let Some(chunk) = response.chunk().await.unwrap() {
        received += chunk.len();
    }
    assert_eq!(received, 1 << 20);
    let error = client
        .stream(get(&url))
        .await
        .unwrap()
        .collect()
        .await
        .unwrap_err();
    assert!(error.problem.contains("length limit exceeded"), "{error}");
}

/// RFC 9110 §8.6.
#[tokio::test]
async fn an_empty_body_has_a_length_if_the_method_expects_a_body() {
    for (method, has_length) in [
        (Method::PUT, true),
        (Method::POST, true),
        (Method::PATCH, true),
        (Method::GET, false),
        (Method::DELETE, false),
    ] {
        let (url, server) = serve_once(OK).await;
        let request = Fetch::new(method, &url);
        fetch(&dialer(), Origin::Operator, request).await.unwrap();
        let head = server.await.unwrap();
        let lengths = head.matches("\r\ncontent-length: 0\r\n").count();
        assert_eq!(lengths, usize::from(has_length), "{head}");
    }
}
