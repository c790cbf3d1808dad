//! Performs the TLS handshake of a connection, and separates the server's faults from the limits of
//! this TLS client.

use std::net::SocketAddr;
use std::time::Duration;

use model::{Phase, Reason};
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;

use super::{Connection, Dialer, Progress, Watch};
use crate::endpoint::Endpoint;
use crate::error::DialError;
use crate::hello::Hello;
use crate::io::Io;
use crate::legacy_tls::{self, Mismatch, Offer, Response, SUPPORTED};
#[cfg(feature = "http3")]
use crate::quic::offer;
use crate::tls::{Established, HandshakeMode};
use crate::{connect, tunnel};

/// The total timeout for the further connections, which offer what rustls lacks.
const LEGACY_HELLO_TIMEOUT: Duration = Duration::from_secs(5);

/// The transport of a rejected handshake. The further connections use it too, because a server can
/// have different TLS settings for each.
pub(crate) enum Transport {
    Tcp,
    #[cfg(feature = "http3")]
    Quic(crate::Intake),
}

impl Dialer {
    /// Makes the dialer send the `ClientHello` of another client.
    #[must_use]
    pub fn imitating(mut self, hello: Hello) -> Self {
        self.tls.hello = hello;
        self.tls.provider = hello.provider();
        self
    }

    /// Turns a stream to the server into a connection, with TLS if the endpoint uses it.
    pub(super) async fn secure(
        &self,
        stream: TcpStream,
        address: SocketAddr,
        endpoint: &Endpoint,
        mode: HandshakeMode<'_>,
        watch: Watch<'_>,
    ) -> Result<Connection, DialError> {
        let (io, tls, session) = if endpoint.is_https() {
            watch(Progress::Phase(Phase::Tls));
            let (stream, tls, session) =
                Box::pin(self.handshake(stream, address, endpoint, mode)).await?;
            (Io::Tls(stream), Some(tls), Some(session))
        } else {
            (Io::Plain(stream), None, None)
        };
        Ok(Connection {
            io,
            address,
            resolution: None,
            kernel_rtt_us: None,
            tls,
            session,
        })
    }

    /// Performs the handshake over `stream`, which is connected to `address`.
    pub(super) async fn handshake(
        &self,
        stream: TcpStream,
        address: SocketAddr,
        endpoint: &Endpoint,
        mode: HandshakeMode<'_>,
    ) -> Result<Established, DialError> {
        let name = endpoint.server_name()?;
        // A hello that omits ML-DSA on purpose needs no diagnosis.
        let is_diagnosed = self.tls.hello != Hello::WithoutMlDsa;
        let error = match self.tls.handshake(stream, name, mode).await {
            Ok(established) => return Ok(established),
            Err(failed) if failed.may_be_mismatch && is_diagnosed => failed.error,
            Err(failed) => return Err(failed.error),
        };
        Err(self
            .rejection_cause(address, endpoint, &Transport::Tcp)
            .await
            .unwrap_or(error))
    }

    /// Returns the cause of a rejected handshake, if the server requires what rustls lacks.
    pub(crate) async fn rejection_cause(
        &self,
        address: SocketAddr,
        endpoint: &Endpoint,
        transport: &Transport,
    ) -> Option<DialError> {
        let name = endpoint.server_name().ok()?;
        let cause = Box::pin(self.cause(address, endpoint, &name, transport));
        let cause = tokio::time::timeout(LEGACY_HELLO_TIMEOUT, cause).await;
        cause.ok().flatten()
    }

    async fn cause(
        &self,
        address: SocketAddr,
        endpoint: &Endpoint,
        name: &ServerName<'static>,
        transport: &Transport,
    ) -> Option<DialError> {
        let (reason, detail) = match self.mismatch(address, endpoint, name, transport).await? {
            // Node.js and Python reject these versions too, so the server is at fault.
            Mismatch::Version(minor) => (
                Reason::TlsHandshake,
                format!(
                    "the server supports at most TLS 1.{minor}, which current clients reject; \
                     enable TLS 1.2 or 1.3 on the server"
                ),
            ),
            Mismatch::Suite(suite) => (
                Reason::TlsUnsupported,
                format!(
                    "the server selects TLS 1.2 with {suite}, but the probe's cipher suites are \
                     limited to {SUPPORTED}"
                ),
            ),
            Mismatch::Group => (
                Reason::TlsUnsupported,
                "the server requires P-521, X448 or a finite field group, but the probe's curves \
                 are limited to X25519, P-256 and P-384"
                    .to_owned(),
            ),
            // Node.js and Python do not offer these groups either.
            Mismatch::RareGroup => (
                Reason::TlsHandshake,
                "the server requires SecP256r1MLKEM768, SecP384r1MLKEM1024 or ML-KEM alone, which \
                 the SDK clients do not offer; enable X25519MLKEM768 on the server"
                    .to_owned(),
            ),
            // The certificate shows the key type, and may have a fault that all clients reject.
            Mismatch::KeyType => {
                let error = match transport {
                    Transport::Tcp => {
                        let stream = self.reconnect(address, endpoint).await?;
                        let mode = HandshakeMode::AnyKeyType;
                        let handshake = self.tls.handshake(stream, name.clone(), mode);
                        handshake.await.err()?.error
                    }
                    #[cfg(feature = "http3")]
                    Transport::Quic(intake) => {
                        let sent = offer::send(&self.tls, address, name, Offer::KeyTypes, intake);
                        sent.await.map(|(_, error)| error)?
                    }
                };
                return error.tls.is_some().then_some(error);
            }
        };
        Some(DialError::new(reason, detail))
    }

    /// Returns what the server requires and rustls lacks, if that explains a rejected handshake.
    async fn mismatch(
        &self,
        address: SocketAddr,
        endpoint: &Endpoint,
        name: &ServerName<'_>,
        transport: &Transport,
    ) -> Option<Mismatch> {
        let send = |offer| async move {
            match transport {
                Transport::Tcp => {
                    let stream = self.reconnect(address, endpoint).await?;
                    legacy_tls::offer(stream, name, offer, self.tls.random()).await
                }
                #[cfg(feature = "http3")]
                Transport::Quic(intake) => {
                    let sent = offer::send(&self.tls, address, name, offer, intake);
                    sent.await.map(|(response, _)| response)
                }
            }
        };
        // QUIC does not allow TLS 1.2 (RFC 9001 §4.2).
        if matches!(transport, Transport::Tcp)
            && let hello @ Response::Hello { .. } = send(Offer::Suites).await?
        {
            return hello.mismatch();
        }
        if let Response::Alert = send(Offer::Groups).await? {
            let is_declined = matches!(send(Offer::RareGroups).await?, Response::Alert);
            return (!is_declined).then_some(Mismatch::RareGroup);
        }
        // This offer differs from the accepted one only in its groups.
        if let Response::Alert = send(Offer::KeyTypes).await? {
            return Some(Mismatch::Group);
        }
        Some(Mismatch::KeyType)
    }

    /// Connects to `address` again, which the address policy has already allowed.
    async fn reconnect(&self, address: SocketAddr, endpoint: &Endpoint) -> Option<TcpStream> {
        let mut stream = connect::race(&[address.ip()], address.port()).await.ok()?;
        if let Some(proxy) = endpoint.proxy() {
            let opened = tunnel::open(&mut stream, proxy, &endpoint.authority()).await;
            opened.ok()?;
        }
        Some(stream)
    }
}

#[cfg(test)]
mod tests;
