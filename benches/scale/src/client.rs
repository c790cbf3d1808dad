//! A small HTTP/1.1 client for servers on loopback.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use http::{Method, Request, Response, header};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpStream;

/// Time limit for a request whose whole response is read at once.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// One connection, which is opened again when the server has closed it.
pub(crate) struct Client {
    address: SocketAddr,
    key: Option<String>,
    cookie: Option<String>,
    sender: Option<SendRequest<Full<Bytes>>>,
}

impl Client {
    /// Creates a client that sends `key` as its bearer token.
    pub(crate) const fn new(address: SocketAddr, key: Option<String>) -> Self {
        Self {
            address,
            key,
            cookie: None,
            sender: None,
        }
    }

    /// Sends a request and returns the response before its body is read. Any status other than 2xx
    /// is an error.
    pub(crate) async fn send(
        &mut self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> anyhow::Result<Response<Incoming>> {
        let mut request = Request::builder().method(&method).uri(path);
        request = request.header(header::HOST, self.address.to_string());
        if let Some(key) = &self.key {
            request = request.header(header::AUTHORIZATION, format!("Bearer {key}"));
        }
        if let Some(cookie) = &self.cookie {
            request = request.header(header::COOKIE, cookie);
        }
        if body.is_some() {
            request = request.header(header::CONTENT_TYPE, "application/json");
        }
        let request = request.body(body.map(Value::to_string).unwrap_or_default().into())?;
        let mut sender = self.connection().await?;
        let response = sender.send_request(request).await;
        let response = response.with_context(|| format!("{method} {path}"))?;
        self.sender = Some(sender);
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let body = response.collect().await?.to_bytes();
        let body = String::from_utf8_lossy(&body);
        anyhow::bail!("{method} {path}: {status}: {}", body.trim());
    }

    /// Starts a session of the web UI.
    pub(crate) async fn log_in(&mut self) -> anyhow::Result<()> {
        let request = Request::post("/ui/login")
            .header(header::HOST, self.address.to_string())
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(format!("key={}", self.key.as_deref().unwrap_or_default()).into())?;
        let response = self.connection().await?.send_request(request).await?;
        let cookie = response
            .headers()
            .get(header::SET_COOKIE)
            .context("the login failed")?;
        self.cookie = cookie.to_str()?.split(';').next().map(str::to_owned);
        Ok(())
    }

    async fn connection(&mut self) -> anyhow::Result<SendRequest<Full<Bytes>>> {
        if let Some(mut sender) = self.sender.take()
            && sender.ready().await.is_ok()
        {
            return Ok(sender);
        }
        let stream = TcpStream::connect(self.address).await;
        let stream = stream.with_context(|| format!("cannot connect to {}", self.address))?;
        stream.set_nodelay(true)?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        Ok(sender)
    }

    /// Sends a request and returns the body of the response.
    pub(crate) async fn text(
        &mut self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> anyhow::Result<String> {
        let exchange = async {
            let response = self.send(method, path, body).await?;
            let body = response.collect().await?.to_bytes();
            Ok(String::from_utf8(body.into())?)
        };
        let result = tokio::time::timeout(REQUEST_TIMEOUT, exchange).await;
        result.with_context(|| format!("{path}: no response within {REQUEST_TIMEOUT:?}"))?
    }

    pub(crate) async fn get(&mut self, path: &str) -> anyhow::Result<Value> {
        let text = self.text(Method::GET, path, None).await?;
        Ok(serde_json::from_str(&text)?)
    }

    pub(crate) async fn put(&mut self, path: &str, body: &Value) -> anyhow::Result<()> {
        self.text(Method::PUT, path, Some(body)).await.map(drop)
    }

    pub(crate) async fn post(&mut self, path: &str, body: &Value) -> anyhow::Result<Value> {
        let text = self.text(Method::POST, path, Some(body)).await?;
        Ok(serde_json::from_str(&text)?)
    }
}
