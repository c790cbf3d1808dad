//! Opens a tunnel through an HTTP proxy with `CONNECT` (RFC 9110 §9.3.6).

use model::Reason;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::error::DialError;
use crate::proxy::Proxy;

/// The maximum size of a response to `CONNECT`. Real responses have a few hundred bytes.
const MAX_HEAD_BYTES: usize = 8 << 10;

/// Returns an error that blames the proxy and not the target.
pub(crate) fn failed(proxy: &Proxy, problem: &str) -> DialError {
    DialError::new(Reason::ProxyFailed, format!("proxy {proxy}: {problem}"))
}

/// Requests a tunnel to `target` (`host:port`) from the proxy at the other end of `stream`. On
/// success, the stream is connected to the target.
pub(crate) async fn open(
    stream: &mut TcpStream,
    proxy: &Proxy,
    target: &str,
) -> Result<(), DialError> {
    let status = exchange(stream, proxy, target).await?;
    check_status(status, proxy, target)
}

/// Sends `CONNECT`, and returns the status of the response.
pub(crate) async fn exchange(
    stream: &mut TcpStream,
    proxy: &Proxy,
    target: &str,
) -> Result<u16, DialError> {
    let broken = |error: std::io::Error| failed(proxy, &error.to_string());
    stream
        .write_all(request(proxy, target).as_bytes())
        .await
        .map_err(broken)?;
    let mut head = Vec::with_capacity(512);
    let end = loop {
        if let Some(end) = head.windows(4).position(|four| four == b"\r\n\r\n") {
            break end + 4;
        }
        // Fail early if the response does not start like HTTP.
        if !b"HTTP/1.".starts_with(&head[..head.len().min(7)]) {
            return Err(failed(proxy, "the response is not HTTP"));
        }
        if head.len() >= MAX_HEAD_BYTES {
            return Err(failed(
                proxy,
                "the response to CONNECT is larger than 8 KiB",
            ));
        }
        let capacity = (MAX_HEAD_BYTES - head.len()).min(2048);
        let mut piece = vec![0; capacity];
        match stream.read(&mut piece).await.map_err(broken)? {
            0 => return Err(failed(proxy, "closed the connection during CONNECT")),
            n => head.extend_from_slice(&piece[..n]),
        }
    };
    let status = status(&head[..end]).ok_or_else(|| failed(proxy, "the response is not HTTP"))?;
    // In both TLS and HTTP the client sends first, so any further data is a protocol error.
    if (200..300).contains(&status) && head.len() > end {
        return Err(failed(proxy, "sent data before the tunnel was used"));
    }
    Ok(status)
}

fn request(proxy: &Proxy, target: &str) -> String {
    let authorization = match &proxy.authorization {
        Some(value) => format!("Proxy-Authorization: {value}\r\n"),
        None => String::new(),
    };
    format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n{authorization}\r\n")
}

fn status(head: &[u8]) -> Option<u16> {
    let line = head.split(|byte| *byte == b'\r').next().unwrap_or_default();
    let mut description = line.splitn(3, |byte| *byte == b' ');
    let is_http = matches!(description.next(), Some(b"HTTP/1.1" | b"HTTP/1.0"));
    let code = description.next().filter(|code| code.len() == 3);
    if !is_http {
        return None;
    }
    std::str::from_utf8(code?).ok()?.parse().ok()
}

/// Checks that the response has a 2xx status. An error includes only the status code, because the
/// rest of the response may echo the credentials.
pub(crate) fn check_status(status: u16, proxy: &Proxy, target: &str) -> Result<(), DialError> {
    let problem = match status {
        200..=299 => return Ok(()),
        407 if proxy.has_credentials() => "rejected the user name and password (407)".to_owned(),
        407 => {
            "requires a user name and password (407); use the form http://user:password@host:port"
                .to_owned()
        }
        code => format!("refused a tunnel to {target} with status {code}"),
    };
    Err(failed(proxy, &problem))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    /// Opens a tunnel through a proxy that responds with these bytes. Returns the result and the
    /// request that the proxy received.
    async fn open_with_response(proxy: &str, answer: Vec<u8>) -> (Result<(), DialError>, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let serving = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = vec![0; 1024];
            let n = stream.read(&mut request).await.unwrap();
            // The client may close the connection before it has read everything.
            let _ = stream.write_all(&answer).await;
            let _ = stream.shutdown().await;
            let _ = stream.read_to_end(&mut Vec::new()).await;
            String::from_utf8(request[..n].to_vec()).unwrap()
        });
        let mut stream = TcpStream::connect(address).await.unwrap();
        let proxy = proxy.parse().unwrap();
        let opened = open(&mut stream, &proxy, "mcp.example.com:443").await;
        drop(stream);
        (opened, serving.await.unwrap())
    }

    #[tokio::test]
    async fn requests_a_tunnel_by_host_name() {
        let ok = b"HTTP/1.1 200 Connection established\r\nVia: x\r\n\r\n".to_vec();
        let (opened, request) = open_with_response("http://proxy:1", ok.clone()).await;
        assert!(opened.is_ok(), "{opened:?}");
        assert_eq!(
            request,
            "CONNECT mcp.example.com:443 HTTP/1.1\r\nHost: mcp.example.com:443\r\n\r\n"
        );
        let (opened, request) =
            open_with_response("http://Aladdin:open%20sesame@proxy:1", ok).await;
        assert!(opened.is_ok(), "{opened:?}");
        let value = "\r\nProxy-Authorization: Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==\r\n\r\n";
        assert!(request.ends_with(value), "{request}");
        let old = b"HTTP/1.0 204\r\n\r\n".to_vec();
        assert!(open_with_response("http://proxy:1", old).await.0.is_ok());
    }

    #[tokio::test]
    async fn reports_each_bad_response_as_a_proxy_failure() {
        let huge = [b"HTTP/1.1 200 OK\r\nX: ".to_vec(), vec![b'a'; 9000]].concat();
        let table: [(&str, Vec<u8>, &str); 10] = [
            (
                "http://p:1",
                b"HTTP/1.1 407 Who?\r\n\r\n".to_vec(),
                "requires a user name and password (407); use the form",
            ),
            (
                "http://u:hunter2@p:1",
                b"HTTP/1.1 407 Who?\r\n\r\n".to_vec(),
                "rejected the user name and password",
            ),
            (
                "http://u:hunter2@p:1",
                b"HTTP/1.1 403 hunter2\r\n\r\n".to_vec(),
                "refused a tunnel to mcp.example.com:443 with status 403",
            ),
            (
                "http://p:1",
                b"HTTP/1.1 502\r\n\r\n".to_vec(),
                "mcp.example.com:443 with status 502",
            ),
            ("http://p:1", b"HTTP/1.1 20\r\n\r\n".to_vec(), "is not HTTP"),
            ("http://p:1", b"SSH-2.0-x\r\n".to_vec(), "is not HTTP"),
            ("http://p:1", b"HTTP/2 200\r\n\r\n".to_vec(), "is not HTTP"),
            ("http://p:1", huge, "is larger than 8 KiB"),
            (
                "http://p:1",
                b"HTTP/1.1 200 OK\r\nX".to_vec(),
                "closed the connection during CONNECT",
            ),
            (
                "http://p:1",
                b"HTTP/1.1 200 OK\r\n\r\nhi".to_vec(),
                "sent data before",
            ),
        ];
        for (proxy, answer, message) in table {
            let error = open_with_response(proxy, answer).await.0.unwrap_err();
            assert_eq!(error.reason, Reason::ProxyFailed);
            assert!(error.detail.starts_with("proxy p:1: "), "{}", error.detail);
            assert!(error.detail.contains(message), "{}", error.detail);
            assert!(!error.detail.contains("hunter2"), "{}", error.detail);
        }
    }
}
