//! Opens an SMTP session to an address that the policy allows, with the dialer's TLS settings.
//!
//! lettre's own connector would resolve the name again and use its own trust store.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use dial::{AddressPolicy, Alpn, DialError, Endpoint, Origin};
use lettre::transport::smtp::client::{AsyncSmtpConnection, AsyncTokioStream};
use lettre::transport::smtp::commands::Starttls;
use lettre::transport::smtp::extension::ClientId;
use model::Reason;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use url::Url;

use super::failure;
use crate::outcome::Outcome;
use crate::transport::Transport;

/// Time limit for each address, so that one which drops packets does not hide the others.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// The address policy blocks these ports for HTTP, because they belong to mail.
const MAIL_PORTS: [u16; 3] = [25, 465, 587];
/// A mail port that the policy treats like any other port.
const ORDINARY_PORT: u16 = 2525;

/// Connects, and returns a session that is encrypted unless the server is on loopback.
pub(super) async fn open(
    transport: &Transport,
    url: &Url,
    hello: &ClientId,
) -> Result<AsyncSmtpConnection, Outcome> {
    let default_port = if url.scheme() == "smtps" { 465 } else { 587 };
    let addresses = addresses(transport, url, url.port().unwrap_or(default_port)).await?;
    let connected = connect(&addresses).await.map_err(io_failure)?;
    greet(transport, url, hello, connected).await
}

/// Starts the session on a socket that is connected to `address`.
async fn greet(
    transport: &Transport,
    url: &Url,
    hello: &ClientId,
    (socket, address): (std::net::TcpStream, SocketAddr),
) -> Result<AsyncSmtpConnection, Outcome> {
    let failed = |error| failure(transport, &error);
    let mut greeting: &[u8] = b"";
    if url.scheme() != "smtps" {
        // lettre does not return its stream, so it gets a duplicate. Dropping that session also
        // discards any plain text that was injected after the reply to STARTTLS.
        let duplicate = socket.try_clone().and_then(TcpStream::from_std);
        let duplicate = Box::new(duplicate.map_err(io_failure)?);
        let plain = AsyncSmtpConnection::connect_with_transport(duplicate, hello);
        let mut plain = plain.await.map_err(failed)?;
        if !plain.can_starttls() {
            let error = "the mail server does not offer STARTTLS, which is required except on \
                         loopback; use another port, or smtps:// for implicit TLS";
            let is_loopback = address.ip().to_canonical().is_loopback();
            return is_loopback
                .then_some(plain)
                .ok_or(Outcome::dead_letter(error));
        }
        plain.command(Starttls).await.map_err(failed)?;
        greeting = b"220 ready\r\n";
    }
    let socket = TcpStream::from_std(socket).map_err(io_failure)?;
    let tls = handshake(transport, url, socket, address).await?;
    let stream = Box::new(Encrypted { greeting, tls });
    let session = AsyncSmtpConnection::connect_with_transport(stream, hello);
    session.await.map_err(failed)
}

fn io_failure(error: io::Error) -> Outcome {
    Outcome::retry(format!("cannot connect to the mail server: {error}"))
}

fn dial_failure(transport: &Transport, url: &Url, error: &DialError) -> Outcome {
    transport.connection_failure(&format!("{}: {}", error.reason, error.detail), url)
}

/// Returns the allowed addresses: those on the allow list, and public ones.
async fn addresses(
    transport: &Transport,
    url: &Url,
    port: u16,
) -> Result<Vec<SocketAddr>, Outcome> {
    let lookup = async |port: u16| {
        let target = format!("https://{}:{port}", url.host_str().unwrap_or_default()).parse();
        let endpoint = target.ok().as_ref().and_then(Endpoint::of);
        let endpoint = endpoint.ok_or(Outcome::dead_letter("url: the host name is not valid"))?;
        Ok::<_, Outcome>(
            transport
                .dialer
                .destinations(&endpoint, Origin::Remote)
                .await,
        )
    };
    let failed = |error| dial_failure(transport, url, &error);
    let blocked = match lookup(port).await? {
        Err(error) if error.reason == Reason::DnsBlockedAddr && MAIL_PORTS.contains(&port) => error,
        result => return result.map_err(failed),
    };
    // No address is on the allow list for this port, so only public ones remain.
    let mut addresses = lookup(ORDINARY_PORT).await?.map_err(failed)?;
    let without_list = AddressPolicy::default();
    addresses.retain(|it| without_list.admit(it.ip(), port, Origin::Remote).is_ok());
    addresses.iter_mut().for_each(|it| it.set_port(port));
    if addresses.is_empty() {
        return Err(failed(blocked));
    }
    Ok(addresses)
}

async fn connect(addresses: &[SocketAddr]) -> io::Result<(std::net::TcpStream, SocketAddr)> {
    let mut last = io::Error::from(io::ErrorKind::AddrNotAvailable);
    for address in addresses {
        match tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
            Ok(Ok(socket)) => return Ok((socket.into_std()?, *address)),
            Ok(Err(error)) => last = error,
            Err(elapsed) => last = elapsed.into(),
        }
    }
    Err(last)
}

async fn handshake(
    transport: &Transport,
    url: &Url,
    socket: TcpStream,
    address: SocketAddr,
) -> Result<TlsStream<TcpStream>, Outcome> {
    let failed = |error| dial_failure(transport, url, &error);
    let external = transport.dialer.external(Alpn::Http1).map_err(failed)?;
    let mut config = external.tls_config();
    config.alpn_protocols.clear();
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned());
    let name = name.map_err(|_| Outcome::dead_letter("url: the host name is not valid for TLS"))?;
    let stream = TlsConnector::from(Arc::new(config))
        .connect(name, socket)
        .await;
    stream.map_err(|error| failed(external.explain(&[address], &error)))
}

/// A TLS stream that first yields `greeting`. lettre expects a greeting on a new stream, and a server
/// sends none after STARTTLS.
#[derive(Debug)]
struct Encrypted {
    greeting: &'static [u8],
    tls: TlsStream<TcpStream>,
}

impl AsyncTokioStream for Encrypted {
    fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.tls.get_ref().0.peer_addr()
    }
}

impl AsyncRead for Encrypted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.greeting.is_empty() {
            Pin::new(&mut self.tls).poll_read(context, buffer)
        } else {
            Pin::new(&mut self.greeting).poll_read(context, buffer)
        }
    }
}

impl AsyncWrite for Encrypted {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.tls).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tls).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tls).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use dial::{Dialer, DialerOptions};
    use serde_json::json;
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::TcpListener;

    use super::*;
    use crate::redact::Redactor;

    /// Serves one client without offering STARTTLS, and returns the client's commands.
    async fn serve_plain_text(listener: &TcpListener) -> Vec<String> {
        let (mut socket, _) = listener.accept().await.unwrap();
        let (reader, mut writer) = socket.split();
        writer.write_all(b"220 ready\r\n").await.unwrap();
        let (mut lines, mut commands) = (BufReader::new(reader).lines(), Vec::new());
        while let Ok(Some(line)) = lines.next_line().await {
            commands.push(line);
            let reply = b"250-mail.example.com\r\n250 AUTH PLAIN\r\n";
            writer.write_all(reply).await.unwrap();
        }
        commands
    }

    #[tokio::test]
    async fn only_a_server_on_loopback_may_omit_starttls() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let local = listener.local_addr().unwrap();
        let url = Url::parse(&format!("smtp://user:password@{local}")).unwrap();
        let spec = json!({ "type": "email", "url": url, "from": "a@example.com", "to": [] });
        let transport = Transport {
            dialer: Dialer::new(DialerOptions::default()).unwrap(),
            redactor: Redactor::of(&serde_json::from_value(spec).unwrap()),
            now_ms: 0,
        };
        let mail = lettre::Message::builder()
            .from("a@example.com".parse().unwrap())
            .to("b@example.org".parse().unwrap());
        let hello = crate::smtp::client_name(&mail.body(String::new()).unwrap());
        // The socket always leads to the local listener. Only the reported address differs.
        for (address, is_allowed) in [
            ("127.0.0.1:587", true),
            ("[::ffff:127.0.0.1]:587", true),
            ("192.0.2.1:587", false),
        ] {
            let (socket, _) = connect(&[local]).await.unwrap();
            let connected = (socket, address.parse().unwrap());
            let client = async { greet(&transport, &url, &hello, connected).await.err() };
            let (failure, commands) = tokio::join!(client, serve_plain_text(&listener));
            assert_eq!(commands, ["EHLO example.com"]);
            assert_eq!(failure.is_none(), is_allowed, "{address}: {failure:?}");
            let is_explained =
                |it: Outcome| it.error().unwrap().contains("does not offer STARTTLS");
            assert!(failure.is_none_or(is_explained));
        }
    }
}
