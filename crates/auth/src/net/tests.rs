use dial::DialerOptions;
use model::report::ClientAuthentication;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::assertion::Header;
use crate::authorizer;
use crate::client::{Client, Proof};
use crate::token::{Grant, Refusal, Terms, Token};

fn home(origin: &str) -> Home {
    Home {
        target: format!("{origin}/mcp").parse().unwrap(),
        origin: Origin::Operator,
        proxy: None,
        address: None,
        typed: Vec::new(),
        way: Way::default(),
        user_agent: HeaderValue::from_static("test"),
    }
}

/// Requests a token from `server`, with a [`Net`] whose total timeout expires at `end`.
async fn request_token(
    dialer: &Dialer,
    server: &TcpListener,
    grant: Grant<'_>,
    end: Instant,
) -> Result<Token, Refusal> {
    let origin = format!("http://{}", server.local_addr().unwrap());
    let mut net = Net::new(dialer, home(&origin));
    net.deadline = end;
    let endpoint = format!("{origin}/token").parse().unwrap();
    let client = Client {
        id: "c".to_owned(),
        proof: Proof::Nothing,
    };
    let terms = Terms {
        method: ClientAuthentication::None,
        audience: "",
        resource: "r",
        scope: None,
        now: 0,
        nonce: [0; 16],
    };
    authorizer::request(
        &mut net,
        &endpoint,
        &client,
        &grant,
        &terms,
        Header::default(),
    )
    .await
}

/// Accepts a connection and waits for a token request on it.
async fn accept_request(server: &TcpListener) -> TcpStream {
    let (mut stream, _) = server.accept().await.unwrap();
    let mut request = Vec::new();
    while !String::from_utf8_lossy(&request).contains("client_id=c") {
        assert_ne!(stream.read_buf(&mut request).await.unwrap(), 0);
    }
    stream
}

/// The request consumes the refresh token, so a timeout would lose its replacement.
#[tokio::test]
async fn a_refresh_request_outlasts_the_total_timeout() {
    let dialer = Dialer::new(DialerOptions::default()).unwrap();
    let refresh_server = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client_server = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let token = Secret::new("r0");
    let begin = Instant::now();
    let end = |seconds| begin + Duration::from_secs(seconds);
    let spent = request_token(&dialer, &refresh_server, Grant::Refresh(&token), end(2));
    let unspent = request_token(&dialer, &client_server, Grant::ClientCredentials, end(3));
    let servers = async {
        let (mut refresh_server, mut client_server) = tokio::join!(
            accept_request(&refresh_server),
            accept_request(&client_server)
        );
        // Wait until the client credentials request, which has the later deadline, times out.
        while client_server
            .read(&mut [0; 64])
            .await
            .is_ok_and(|read| read > 0)
        {}
        let body = r#"{"access_token":"a1","token_type":"Bearer","refresh_token":"r1"}"#;
        let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", body.len());
        refresh_server
            .write_all((head + body).as_bytes())
            .await
            .unwrap();
        refresh_server
    };
    let (spent, unspent, _open) = tokio::join!(spent, unspent, servers);
    assert_eq!(spent.unwrap().refresh, Some(Secret::new("r1")));
    let detail = unspent.unwrap_err().detail;
    assert!(detail.contains("http_timeout_headers"), "{detail}");
}

#[tokio::test]
async fn the_challenge_request_follows_a_slash_redirect_and_closes_its_session() {
    let dialer = Dialer::new(DialerOptions::default()).unwrap();
    let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let origin = format!("http://{}", server.local_addr().unwrap());
    let (sender, mut requests) = tokio::sync::mpsc::channel(3);
    tokio::spawn(async move {
        for head in [
            "307 \r\nlocation: /mcp/",
            "401 \r\nwww-authenticate: Bearer\r\nmcp-session-id: s-1",
            "200 ",
        ] {
            let (mut stream, _) = server.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                assert_ne!(stream.read_buf(&mut request).await.unwrap(), 0);
            }
            sender
                .try_send(String::from_utf8(request).unwrap())
                .unwrap();
            let answer = format!("HTTP/1.1 {head}\r\ncontent-length: 0\r\n\r\n");
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    let mut net = Net::new(&dialer, home(&origin));
    let answer = net.challenge(HeaderMap::new(), String::new()).await;
    assert_eq!(answer.unwrap().challenges, ["Bearer"]);
    for (line, has_session) in [
        ("POST /mcp ", false),
        ("POST /mcp/ ", false),
        ("DELETE /mcp/ ", true),
    ] {
        let request = requests.try_recv().unwrap();
        assert!(request.starts_with(line), "{request}");
        assert_eq!(request.contains("mcp-session-id: s-1"), has_session);
    }
}

/// Each row is one check: the responses to `GET` and `POST`, the result and the number of `POST`s.
#[tokio::test]
async fn a_token_endpoint_is_judged_by_its_usual_answer() {
    let dialer = Dialer::new(DialerOptions::default()).unwrap();
    let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let origin = format!("http://{}", server.local_addr().unwrap());
    let mut endpoint = authorizer::TokenEndpoint::configured(origin.parse().unwrap());
    let (works, gone) = (
        (401, r#"{"error":"invalid_client"}"#),
        (404, r#"{"error":"Not Found"}"#),
    );
    let (denied, wall) = ((403, "<h1>Forbidden</h1>"), (403, "Just a moment..."));
    for (get, post, expected, posts) in [
        ((405, ""), works, Some(true), 0),
        (denied, denied, None, 1),
        ((503, ""), (503, ""), None, 1),
        (wall, wall, Some(false), 1),
        ((500, "oops"), works, Some(true), 1),
        ((500, "oops"), works, Some(true), 0),
        ((404, "Cannot GET /"), works, Some(true), 1),
        (gone, gone, None, 1),
        ((404, ""), works, Some(true), 1),
        ((404, ""), (404, ""), None, 1),
        ((503, ""), (429, ""), Some(false), 1),
        (denied, (403, r#"{"error":"Access denied"}"#), None, 1),
    ] {
        let mut count = 0;
        let serve = async {
            loop {
                let (mut stream, _) = server.accept().await.unwrap();
                let mut request = Vec::new();
                while !(request.starts_with(b"GET") && request.ends_with(b"\r\n\r\n")
                    || request.ends_with(b"\r\ngrant_type=client_credentials"))
                {
                    assert_ne!(stream.read_buf(&mut request).await.unwrap(), 0);
                }
                let is_post = request.starts_with(b"POST");
                count += u32::from(is_post);
                let (status, body) = if is_post { post } else { get };
                let answer = format!(
                    "HTTP/1.1 {status} \r\ncontent-length: {}\r\n\r\n{body}",
                    body.len()
                );
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
        };
        let mut net = Net::new(&dialer, home(&origin));
        let found = tokio::select! { found = endpoint.check(&mut net) => found.ok(), never = serve => never };
        assert_eq!((found, count), (expected, posts), "{get:?}");
        endpoint = authorizer::TokenEndpoint::from_json(endpoint.to_json()).unwrap();
    }
}
