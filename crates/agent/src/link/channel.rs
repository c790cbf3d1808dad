//! Opens a gRPC channel to a coordinator.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use dial::{Alpn, Dialer, Endpoint, Io, Origin, Progress, ignored_proxy_variable};
use hyper_util::rt::TokioIo;
use model::{Reason, TargetUrl};
use rpc::limits;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio_rustls::TlsConnector;
use tonic::Status;
use tonic::transport::{Channel, Uri};

use super::LinkProxy;

/// Timeout for connecting, including the TLS handshake.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for the TCP connection or proxy tunnel. It is shorter than [`CONNECT_TIMEOUT`] so that
/// the error can name the step that failed.
const DIAL_TIMEOUT: Duration = Duration::from_secs(8);

/// How to reach the coordinators.
#[derive(Clone)]
pub(crate) struct Route {
    pub(crate) dialer: Dialer,
    /// The configured proxy, if any.
    pub(crate) proxy: Option<LinkProxy>,
}

/// The parameters of one attempt to connect to a coordinator.
#[derive(Debug, Clone)]
pub(crate) struct Attempt {
    /// The coordinator, as `host:port`.
    pub(super) coordinator: String,
    /// The IP addresses to use. If it is empty, all addresses of the host are used.
    pub(super) addresses: Vec<IpAddr>,
    pub(super) connect_timeout: Duration,
    /// The idle time after which a ping is sent, and the time within which it must be answered.
    pub(super) keepalive: (Duration, Duration),
    /// The address that accepted the TCP connection. Clones share it.
    pub(super) reached: Arc<OnceLock<SocketAddr>>,
    /// The duration of the TLS handshake. Clones share it.
    pub(super) handshake: Arc<OnceLock<Duration>>,
}

impl Attempt {
    /// Creates an attempt with the timeouts for a single coordinator.
    pub(crate) fn new(coordinator: &str) -> Self {
        Self {
            coordinator: coordinator.to_owned(),
            addresses: Vec::new(),
            connect_timeout: CONNECT_TIMEOUT,
            keepalive: (limits::KEEPALIVE, limits::KEEPALIVE_TIMEOUT),
            reached: Arc::default(),
            handshake: Arc::default(),
        }
    }
}

/// Parses a coordinator's `host:port`.
pub(super) fn endpoint(coordinator: &str) -> Result<Endpoint, Status> {
    let invalid = |problem: String| Status::invalid_argument(format!("coordinator: {problem}"));
    let target: Result<TargetUrl, _> = format!("http://{coordinator}/").parse();
    let target = target.map_err(|error| invalid(error.to_string()))?;
    Endpoint::of(&target).ok_or_else(|| invalid("the address has no host".to_owned()))
}

/// Opens a channel that uses the mesh's TLS. Like every outgoing connection, it is made through
/// `dial`.
pub(crate) async fn connect(
    route: &Route,
    attempt: &Attempt,
    tls: &Arc<ClientConfig>,
) -> Result<Channel, Status> {
    let (connect_timeout, (keepalive, keepalive_timeout)) =
        (attempt.connect_timeout, attempt.keepalive);
    let (endpoint, attempt) = (endpoint(&attempt.coordinator)?, attempt.clone());
    let endpoint = endpoint.through(route.proxy.as_ref().map(LinkProxy::current));
    let (dialer, tls) = (route.dialer.clone(), TlsConnector::from(Arc::clone(tls)));
    let connector = tower::service_fn(move |_: Uri| {
        let (dialer, endpoint, tls) = (dialer.clone(), endpoint.clone(), tls.clone());
        let attempt = attempt.clone();
        async move {
            let stream = open(&dialer, &endpoint, &attempt).await;
            let stream = stream.map_err(|problem| {
                std::io::Error::other(
                    problem + &proxy_hint(&endpoint, &attempt).unwrap_or_default(),
                )
            })?;
            let name =
                ServerName::try_from(rpc::COORDINATOR_NAME).map_err(std::io::Error::other)?;
            let started = tokio::time::Instant::now();
            let handshake = tls.connect(name, stream).await;
            attempt.handshake.get_or_init(|| started.elapsed());
            handshake
                .map(TokioIo::new)
                .map_err(|error| std::io::Error::other(explain_handshake(&error)))
        }
    });
    let channel = Channel::from_static("http://coordinator");
    channel
        .connect_timeout(connect_timeout)
        .http2_keep_alive_interval(keepalive)
        .keep_alive_timeout(keepalive_timeout)
        .keep_alive_while_idle(true)
        .connect_with_connector(connector)
        .await
        .map_err(|error| {
            let cause = std::error::Error::source(&error).map(ToString::to_string);
            Status::unavailable(cause.unwrap_or_else(|| error.to_string()))
        })
}

/// Returns the end of an error if a direct connection has ignored a proxy variable.
fn proxy_hint(endpoint: &Endpoint, attempt: &Attempt) -> Option<String> {
    if endpoint.proxy().is_some() {
        return None;
    }
    let url = format!("https://{}/", attempt.coordinator).parse().ok()?;
    let variable = ignored_proxy_variable(&url)?;
    Some(format!(
        "; {variable} is set but ignored, so pass its value to --link-proxy"
    ))
}

/// Describes a failed handshake. A proxy that terminates TLS shows its own certificate, or rejects the
/// coordinator's internal name or HTTP/2.
fn explain_handshake(error: &std::io::Error) -> String {
    use rustls::{AlertDescription as Alert, CertificateError, Error};
    let is_foreign = matches!(
        error.get_ref().and_then(|it| it.downcast_ref()),
        Some(
            Error::InvalidCertificate(CertificateError::UnknownIssuer)
                | Error::AlertReceived(
                    Alert::UnrecognisedName
                        | Alert::NoApplicationProtocol
                        | Alert::ProtocolVersion
                        | Alert::InternalError
                )
        )
    );
    let hint = if is_foreign {
        "; a proxy may be terminating TLS, but the agents' port needs TCP passthrough. Or this is another mesh"
    } else {
        ""
    };
    format!("TLS: {error}{hint}")
}

/// Opens the connection that TLS runs over. Returns a description of the failure, if any.
async fn open(dialer: &Dialer, endpoint: &Endpoint, attempt: &Attempt) -> Result<Io, String> {
    let watch = |progress: Progress<'_>| {
        if let Progress::Connected(address) = progress {
            attempt.reached.get_or_init(|| address);
        }
    };
    // The address comes from the operator's settings, token or coordinator, so private addresses
    // are allowed.
    let dialing = dialer.dial(
        endpoint,
        Origin::Operator,
        Alpn::Any,
        &attempt.addresses,
        &watch,
    );
    match (
        tokio::time::timeout(DIAL_TIMEOUT, dialing).await,
        endpoint.proxy(),
    ) {
        (Ok(Ok(connection)), _) => Ok(connection.io),
        (Ok(Err(error)), _) => Err(format!("{}: {}", error.reason, error.detail)),
        (Err(_), None) => Err(format!("no connection within {DIAL_TIMEOUT:?}")),
        (Err(_), Some(proxy)) => Err(format!(
            "{}: proxy {proxy}: did not open a tunnel within {DIAL_TIMEOUT:?}",
            Reason::ProxyFailed
        )),
    }
}
