//! Loopback listener that receives the OAuth redirect from the browser (RFC 8252 §7.3).

use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use auth::Secret;
use auth::login::BadCallback;
use listen::Acceptor;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use url::Url;

/// Maximum size of a request head. The code and state take a few hundred bytes.
const MAX_HEAD_BYTES: usize = 16 << 10;
/// Timeout for reading the browser's request, and for writing the response.
const IO_TIMEOUT: Duration = Duration::from_secs(5);

/// A listener that waits for one redirect.
pub(super) struct Loopback {
    listener: Acceptor,
    /// The name under which the browser reaches it.
    host: String,
    port: u16,
}

impl Loopback {
    /// Listens on `port`, or on any free port if `port` is 0.
    pub(super) async fn bind(host: &str, port: u16) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
        let port = listener.local_addr()?.port();
        Ok(Self {
            listener: Acceptor::new(listener),
            host: host.to_owned(),
            port,
        })
    }

    /// Listens at a callback that a client is registered with.
    pub(super) async fn at(callback: &str) -> io::Result<Self> {
        let url: Url = callback.parse().map_err(io::Error::other)?;
        let bound = Self::bind(url.host_str().unwrap_or_default(), url.port().unwrap_or(80)).await;
        bound.map_err(|error| {
            io::Error::other(format!(
                "cannot listen at {url}: {error}; stop the process that uses this port"
            ))
        })
    }

    /// Returns the redirect URI of this listener.
    pub(super) fn uri(&self) -> String {
        format!("http://{}:{}/callback", self.host, self.port)
    }

    /// Waits for a redirect and returns the result of `read`. Requests for other paths or with the
    /// wrong `state` get an error response, and the wait continues.
    pub(super) async fn wait(
        &mut self,
        read: impl Fn(&str) -> Result<Secret, BadCallback>,
    ) -> Result<Secret, BadCallback> {
        loop {
            let (mut stream, _) = self.listener.accept().await;
            let request = tokio::time::timeout(IO_TIMEOUT, query(&mut stream)).await;
            let Ok(Some(query)) = request else {
                respond(&mut stream, "404 Not Found", "Not found.").await;
                continue;
            };
            let code = read(&query);
            match &code {
                Ok(_) => {
                    let text = "Login successful. You can close this page.";
                    respond(&mut stream, "200 OK", text).await;
                }
                Err(_) => {
                    let text = "Login failed. See the terminal for details.";
                    respond(&mut stream, "400 Bad Request", text).await;
                }
            }
            if code != Err(BadCallback::State) {
                return code;
            }
        }
    }
}

/// Reads a request. Returns its query string if it is `GET /callback`, and `None` otherwise.
async fn query(stream: &mut TcpStream) -> Option<String> {
    let mut head = Vec::with_capacity(1024);
    while !head.windows(4).any(|four| four == b"\r\n\r\n") {
        let mut chunk = [0; 1024];
        let n = stream.read(&mut chunk).await.ok()?;
        if n == 0 || head.len() + n > MAX_HEAD_BYTES {
            return None;
        }
        head.extend_from_slice(&chunk[..n]);
    }
    let line = head.split(|byte| *byte == b'\r').next()?;
    let mut words = std::str::from_utf8(line).ok()?.split(' ');
    let (method, target) = (words.next()?, words.next()?);
    let query = target.strip_prefix("/callback?")?;
    (method == "GET").then(|| query.to_owned())
}

async fn respond(stream: &mut TcpStream, status: &str, text: &str) {
    let response = format!(
        "HTTP/1.1 {status}\r\ncontent-type: text/plain; charset=utf-8\r\ncontent-length: {}\r\n\
         cache-control: no-store\r\nconnection: close\r\n\r\n{text}",
        text.len()
    );
    let written = async {
        stream.write_all(response.as_bytes()).await?;
        stream.shutdown().await
    };
    // Ignore errors: the login does not depend on the browser reading this response.
    let _ = tokio::time::timeout(IO_TIMEOUT, written).await;
}
