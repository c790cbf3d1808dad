//! Opens an SMTP session to an address that the policy allows.
//!
//! lettre's own connector would resolve the name again and use its own trust store.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use dial::{AddressPolicy, Endpoint, Origin};
use lettre::transport::smtp::commands::Starttls;
use lettre::transport::smtp::extension::Extension;
use model::Reason;
use tokio::net::TcpStream;
use url::Url;

use super::session::{Client, Session, Step};
use super::tls;
use crate::outcome::Outcome;
use crate::transport::{Transport, allow_hint};

/// Time limit for each address, so that one which drops packets does not hide the others.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// The address policy blocks these ports for HTTP, because they belong to mail.
const MAIL_PORTS: [u16; 3] = [25, 465, 587];
/// A mail port that the policy treats like any other port.
const ORDINARY_PORT: u16 = 2525;

/// Connects, and returns a session. It is encrypted unless the server is on loopback, or `is_plain`
/// is set and the server is on the allow list.
pub(super) async fn open<'a>(
    client: &'a Client,
    url: &Url,
    is_plain: bool,
) -> Result<Session<'a>, Outcome> {
    let default_port = if url.scheme() == "smtps" { 465 } else { 587 };
    let port = url.port().unwrap_or(default_port);
    let addresses = addresses(&client.transport, url, port, is_plain).await?;
    let connected = connect(&addresses).await.map_err(io_failure)?;
    start(client, url, is_plain, connected).await
}

pub(super) fn is_loopback(address: SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}

/// Starts the session on a socket that is connected to `address`.
async fn start<'a>(
    client: &'a Client,
    url: &Url,
    is_plain: bool,
    (socket, address): (std::net::TcpStream, SocketAddr),
) -> Result<Session<'a>, Outcome> {
    if url.scheme() != "smtps" {
        // lettre does not return its stream, so it gets a duplicate. Dropping that session also
        // discards any plain text that was injected after the reply to STARTTLS.
        let duplicate = socket.try_clone().and_then(TcpStream::from_std);
        let greeted = client.greet(Box::new(duplicate.map_err(io_failure)?)).await;
        let mut plain = greeted.map_err(|mut failure| {
            if failure.code.is_none() {
                failure.text += "; if this port expects TLS from the start, use smtps://";
            }
            failure
        })?;
        let offers_tls = plain.supports(Extension::StartTls);
        if is_plain || (!offers_tls && is_loopback(address)) {
            return Ok(plain);
        }
        if !offers_tls {
            return Err(Outcome::disable(
                "the mail server does not offer STARTTLS; use another port, smtps:// for implicit \
                 TLS, or ?tls=none for a private relay that needs no password",
            ));
        }
        plain.command(Step::Tls, Starttls).await?;
    }
    let socket = TcpStream::from_std(socket).map_err(io_failure)?;
    let handshake = tls::handshake(&client.transport, url, socket, address);
    let stream = client.limit(Step::Tls, handshake).await??;
    Ok(client.greet(Box::new(stream)).await?)
}

fn io_failure(error: io::Error) -> Outcome {
    Outcome::retry(format!("cannot connect to the mail server: {error}"))
}

/// Returns the allowed addresses: those on the allow list and, unless `is_plain`, public ones.
async fn addresses(
    transport: &Transport,
    url: &Url,
    port: u16,
    is_plain: bool,
) -> Result<Vec<SocketAddr>, Outcome> {
    // The policy allows plain `http` only for the allow list, which is the rule for plain SMTP too.
    let scheme = if is_plain { "http" } else { "https" };
    let lookup = async |port: u16| {
        let target = format!("{scheme}://{}:{port}", url.host_str().unwrap_or_default()).parse();
        let endpoint = target.ok().as_ref().and_then(Endpoint::of);
        let endpoint = endpoint.ok_or(Outcome::disable("url: the host name is not valid"))?;
        let found = transport.dialer.destinations(&endpoint, Origin::Remote);
        Ok::<_, Outcome>(found.await)
    };
    let failed = |error| transport.dial_failure(&error, url);
    let blocked = match lookup(port).await? {
        Err(error) if error.reason == Reason::DnsBlockedAddr && is_plain => {
            let cause = "tls=none is allowed only for addresses on the allow list";
            return Err(Outcome::retry(format!("{cause}; {}", allow_hint(url))));
        }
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use dial::{Dialer, DialerOptions};
    use rustls::pki_types::PrivatePkcs8KeyDer;
    use serde_json::json;
    use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    use super::*;

    /// Answers each command with `reply` until STARTTLS, and returns the commands.
    async fn answer(stream: impl AsyncRead + AsyncWrite + Unpin, reply: &str) -> Vec<String> {
        let (mut lines, mut commands) = (BufReader::new(stream).lines(), Vec::new());
        while let Ok(Some(line)) = lines.next_line().await {
            let is_last = line == "STARTTLS";
            let reply = if is_last { "220 go ahead\r\n" } else { reply };
            lines.get_mut().write_all(reply.as_bytes()).await.unwrap();
            commands.push(line);
            if is_last {
                break;
            }
        }
        commands
    }

    /// Serves one client, with a self-signed certificate if `has_tls`. Returns the client's commands.
    async fn serve(listener: &TcpListener, has_tls: bool) -> Vec<String> {
        let (mut socket, _) = listener.accept().await.unwrap();
        socket.write_all(b"220 ready\r\n").await.unwrap();
        if !has_tls {
            return answer(socket, "250-mail\r\n250 AUTH PLAIN\r\n").await;
        }
        let mut commands = answer(&mut socket, "250-mail\r\n250 STARTTLS\r\n").await;
        let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let key = PrivatePkcs8KeyDer::from(identity.signing_key.serialize_der());
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth();
        let config = config.with_single_cert(vec![identity.cert.der().clone()], key.into());
        let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
        if let Ok(stream) = acceptor.accept(socket).await {
            commands.extend(answer(stream, "250 mail\r\n").await);
        }
        commands
    }

    #[tokio::test]
    async fn only_loopback_and_an_opt_out_need_no_verified_tls() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let local = listener.local_addr().unwrap();
        let url = Url::parse(&format!("smtp://{local}")).unwrap();
        let spec = json!({ "type": "email", "url": url, "from": "a@example.com", "to": [] });
        let dialer = Dialer::new(DialerOptions::default()).unwrap();
        let spec: resource::Channel = serde_json::from_value(spec).unwrap();
        let transport = Transport::new(dialer, None, &spec, 0);
        let client = Client::new(transport, &"a@example.com".parse().unwrap(), false);
        let conversation = ["EHLO example.com", "STARTTLS", "EHLO example.com"];
        // The socket always leads to the local listener. Only the reported address differs.
        for (address, has_tls, is_plain, sent, error) in [
            ("127.0.0.1:587", false, false, 1, None),
            ("[::ffff:127.0.0.1]:587", false, false, 1, None),
            ("127.0.0.1:587", true, false, 3, None),
            ("192.0.2.1:587", false, false, 1, Some("?tls=none")),
            ("192.0.2.1:587", true, false, 2, Some("--extra-roots")),
            ("192.0.2.1:587", false, true, 1, None),
            ("192.0.2.1:587", true, true, 1, None),
        ] {
            let (socket, _) = connect(&[local]).await.unwrap();
            let connected = (socket, address.parse().unwrap());
            let session = async { start(&client, &url, is_plain, connected).await.err() };
            let (failure, commands) = tokio::join!(session, serve(&listener, has_tls));
            assert_eq!(commands, conversation[..sent], "{address}: {failure:?}");
            assert_eq!(failure.is_some(), error.is_some(), "{address}: {failure:?}");
            let is_explained = |it: Outcome| it.detail().contains(error.unwrap());
            assert!(failure.is_none_or(is_explained), "{address}");
        }
    }
}
