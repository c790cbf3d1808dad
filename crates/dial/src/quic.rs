//! QUIC connections (RFC 9000) for HTTP/3, with the same address policy and trusted CAs as TCP.
//!
//! QUIC combines the transport and TLS handshakes. The `connect` phase lasts until the server's
//! first datagram arrives, like TCP's SYN-ACK, and the rest is reported as `tls`. Every handshake
//! is a full one, without session tickets or early data.

mod explain;
pub(crate) mod offer;
mod socket;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use model::report::Tls;
use model::{Phase, Reason};
use quinn::crypto::rustls::{HandshakeData, NoInitialCipherSuite, QuicClientConfig};
use quinn::{ClientConfig, Connecting, EndpointConfig, TokioRuntime, TransportConfig, VarInt};

pub use socket::Intake;
use socket::Socket;

use crate::address::Origin;
use crate::connect;
use crate::dialer::handshake::Transport;
use crate::dialer::{Dialer, Progress, Watch};
use crate::endpoint::Endpoint;
use crate::error::DialError;
use crate::rebinding::RebindingGuard;
use crate::resolve::{Resolution, Wait};
use crate::resume::Session;
use crate::tls::{self, Alpn};
use crate::verify::Recorder;

/// The maximum number of unidirectional streams that the server may open: its control stream, two
/// QPACK streams (RFC 9114 §6.2) and some for extensions. Server push is never enabled.
const MAX_UNI_STREAMS: u32 = 8;
/// The receive window of one stream in bytes, which limits the memory used for a slow reader.
const STREAM_WINDOW: u32 = 256 << 10;
/// The receive window of the whole connection in bytes.
const WINDOW: u32 = 1 << 20;

/// An open QUIC connection, with details of how it was established.
#[derive(Debug)]
pub struct Quic {
    /// The established connection.
    pub connection: quinn::Connection,
    /// The endpoint that drives the socket. Wait for it to become idle after closing the
    /// connection.
    pub socket: quinn::Endpoint,
    /// The address of the server.
    pub address: SocketAddr,
    /// The DNS result. `None` for an IP literal, or if the caller supplied the addresses.
    pub resolution: Option<Resolution>,
    /// The TLS details. quinn does not expose the cipher suite or the key exchange group.
    pub tls: Tls,
}

/// A handshake in progress whose server has sent its first datagram.
struct Responding {
    connecting: Connecting,
    socket: quinn::Endpoint,
    address: SocketAddr,
}

impl Dialer {
    /// Opens a QUIC connection. `known` and `watch` work as in [`Self::dial`]. `intake` is called
    /// with the number of bytes received, and ends the connection by returning `false`.
    ///
    /// # Errors
    /// See [`Self::dial`]. Also fails if the endpoint has a proxy or does not use https.
    pub async fn dial_quic(
        &self,
        endpoint: &Endpoint,
        origin: Origin,
        known: &[IpAddr],
        intake: &Intake,
        watch: Watch<'_>,
    ) -> Result<Quic, DialError> {
        if endpoint.proxy().is_some() {
            let detail = "HTTP/3 uses UDP, which a CONNECT proxy cannot tunnel";
            return Err(DialError::new(Reason::ProxyFailed, detail));
        }
        if !endpoint.is_https() {
            let detail = "HTTP/3 requires an https URL, because QUIC always uses TLS";
            return Err(DialError::new(Reason::ProberInternal, detail));
        }
        self.tls.seed();
        watch(Progress::Phase(Phase::Dns));
        let (allowed, resolution) = self.resolve(endpoint, origin, known, Wait::First).await?;
        if let Some(resolution) = &resolution {
            watch(Progress::Resolved(resolution));
        }
        watch(Progress::Phase(Phase::Connect));
        match self.connect_quic(&allowed, endpoint, intake, watch).await {
            Ok(quic) => Ok(Quic { resolution, ..quic }),
            Err(error) => Err(DialError {
                resolution: resolution.map(Box::new),
                ..error
            }),
        }
    }

    async fn connect_quic(
        &self,
        allowed: &[IpAddr],
        endpoint: &Endpoint,
        intake: &Intake,
        watch: Watch<'_>,
    ) -> Result<Quic, DialError> {
        let internal = |error: String| DialError::new(Reason::ProberInternal, error);
        let recorder = self.tls.recorder();
        let session = self.tls.session(Arc::clone(&recorder), Alpn::Http3);
        let session = session.map_err(|error| internal(error.to_string()))?;
        let config = client_config(&session).map_err(|error| internal(error.to_string()))?;
        let name = endpoint.server_name()?;
        let name = name.to_str();
        let (_, port) = endpoint.hop();
        let first_response = connect::first(allowed, port, |address| {
            attempt(address, config.clone(), &name, intake)
        });
        let Responding {
            mut connecting,
            socket,
            address,
        } = first_response
            .await
            .map_err(|failures| self.blame(endpoint, &failures))?;
        RebindingGuard::record(self, endpoint, address.ip());
        watch(Progress::Connected(address));
        watch(Progress::Phase(Phase::Tls));
        match (&mut connecting).await {
            Ok(connection) => {
                let mut tls = negotiated(&connection, &recorder);
                tls.client_certificate = session.client_cert.outcome();
                Ok(Quic {
                    connection,
                    socket,
                    address,
                    resolution: None,
                    tls,
                })
            }
            Err(error) => {
                let seen = recorder.seen();
                let may_be_mismatch = explain::may_be_mismatch(&error);
                let mut error = explain::handshake(&error, &seen);
                let transport = Transport::Quic(Arc::clone(intake));
                if may_be_mismatch
                    && error.tls.is_none()
                    && let Some(cause) = self.rejection_cause(address, endpoint, &transport).await
                {
                    error = cause;
                }
                if let Some(tls) = &mut error.tls {
                    tls.client_certificate = session.client_cert.outcome();
                }
                error.address = Some(address);
                Err(error)
            }
        }
    }
}

async fn attempt(
    address: SocketAddr,
    config: ClientConfig,
    name: &str,
    intake: &Intake,
) -> io::Result<Responding> {
    let udp = Socket::open(address, Arc::clone(intake))?;
    let socket = quinn::Endpoint::new_with_abstract_socket(
        EndpointConfig::default(),
        None,
        Arc::clone(&udp) as _,
        Arc::new(TokioRuntime),
    )?;
    let connecting = socket.connect_with(config, address, name);
    let connecting = connecting.map_err(io::Error::other)?;
    udp.first_response().await?;
    Ok(Responding {
        connecting,
        socket,
        address,
    })
}

fn client_config(session: &Session) -> Result<ClientConfig, NoInitialCipherSuite> {
    let crypto = QuicClientConfig::try_from(Arc::clone(&session.config))?;
    let mut config = ClientConfig::new(Arc::new(crypto));
    config.transport_config(Arc::new(transport()));
    Ok(config)
}

fn transport() -> TransportConfig {
    let mut config = TransportConfig::default();
    config
        // HTTP/3 forbids server-initiated bidirectional streams (RFC 9114 §6.1).
        .max_concurrent_bidi_streams(VarInt::from_u32(0))
        .max_concurrent_uni_streams(VarInt::from_u32(MAX_UNI_STREAMS))
        .stream_receive_window(VarInt::from_u32(STREAM_WINDOW))
        .receive_window(VarInt::from_u32(WINDOW))
        .datagram_receive_buffer_size(None)
        // The probe applies its own timeout to each step. The server's idle timeout still applies.
        .max_idle_timeout(None)
        // A client must keep the connection alive while it waits for a response (RFC 9114 §5.1).
        .keep_alive_interval(Some(Duration::from_secs(5)))
        // A probe is too short to benefit from larger datagrams, and lost MTU probes would look
        // like packet loss.
        .mtu_discovery_config(None);
    config
}

fn negotiated(connection: &quinn::Connection, recorder: &Recorder) -> Tls {
    let data = connection.handshake_data();
    let data = data.and_then(|data| data.downcast::<HandshakeData>().ok());
    let mut tls = tls::presented(&recorder.seen()).map_or_else(Tls::default, |tls| *tls);
    // QUIC requires at least TLS 1.3 (RFC 9001 §4.2), which is also the latest version.
    tls.version = Some("1.3".to_owned());
    tls.alpn = data
        .and_then(|data| data.protocol)
        .map(|protocol| model::text::line_of_bytes(&protocol, 16));
    tls
}
