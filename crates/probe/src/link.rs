//! The connection pool of one probe. Connections are opened on demand, reused when idle and closed
//! when the probe ends.

mod spread;

use std::sync::Arc;
use std::time::Duration;

use dial::{
    Alpn, Deviation, DialError, Dialer, Endpoint, Fallback, Io, Origin, Progress, Renegotiation,
};
use http::HeaderMap;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use model::{Class, Phase, Reason};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;

use crate::body::TimedBody;
use crate::fault::{self, Fault};
use crate::h3;
use crate::meter::{Meter, Metered};
use crate::network::{HostHeader, Network};
use crate::observer::{Facts, NetworkObserver};
use crate::timestamps::{SocketTimestamps, TcpInfoHandle, Timestamped};

/// Maximum total number of connections that one probe opens. A server that closes every connection
/// needs one per request, and the limits on pages and calls bound the number of requests. Only a
/// few are open at a time.
pub const MAX_CONNECTIONS: u32 = 256;
/// Maximum size of an HTTP/1.1 response head.
const MAX_HEAD_BYTES: usize = 64 << 10;
/// Maximum number of headers in an HTTP/1.1 response.
const MAX_HEADERS: usize = 100;
/// Maximum size of an HTTP/2 or HTTP/3 response head.
pub(crate) const MAX_HEADER_LIST_BYTES: u32 = 32 << 10;
/// How long to wait for a connection to become ready again, to close or to report its error.
const READY_TIMEOUT: Duration = Duration::from_millis(50);

/// A connection that can send requests.
pub(crate) enum Sender {
    /// HTTP/1.1, which carries one request at a time.
    H1(http1::SendRequest<TimedBody>, SocketTimestamps),
    /// HTTP/2, which multiplexes requests.
    H2(http2::SendRequest<TimedBody>),
    /// HTTP/3, which multiplexes requests over QUIC.
    H3(h3::Sender),
}

impl Sender {
    /// Returns the socket timestamps. Only HTTP/1.1 has them, because it does not multiplex.
    pub(crate) const fn timestamps(&self) -> Option<&SocketTimestamps> {
        match self {
            Self::H1(_, timestamps) => Some(timestamps),
            Self::H2(_) | Self::H3(_) => None,
        }
    }
}

/// The connection pool of one probe.
pub(crate) struct Link {
    pub(crate) dialer: Dialer,
    pub(crate) endpoint: Endpoint,
    pub(crate) origin: Origin,
    alpn: Alpn,
    host: Option<HostHeader>,
    deviation: Deviation,
    pub(crate) fallback: Fallback,
    /// Whether each request of a session gets a new connection.
    pub(crate) spreads_session: bool,
    /// Whether that also applies without a session, for load balancers that route connections.
    pub(crate) spreads_stateless: bool,
    /// Counts and limits the bytes read across all connections.
    pub(crate) meter: Meter,
    /// The most recent connection failure.
    ended: Arc<watch::Sender<Option<Fault>>>,
    /// Each open TCP socket holds a receiver.
    sockets: watch::Sender<()>,
    state: Mutex<State>,
}

#[derive(Default)]
pub(crate) struct State {
    idle: Vec<Sender>,
    opened: u32,
    has_session: bool,
    /// The connection that is being opened for the next request.
    next: Option<oneshot::Receiver<Sender>>,
    pub(crate) observer: NetworkObserver,
    /// The tasks that drive the connections. Dropping them closes the connections.
    drivers: JoinSet<()>,
}

impl Link {
    pub(crate) fn new(
        dialer: Dialer,
        endpoint: Endpoint,
        origin: Origin,
        alpn: Alpn,
        network: &Network,
    ) -> Self {
        let state = State {
            observer: NetworkObserver::new(&endpoint, network),
            ..State::default()
        };
        let mut dialer = dialer.imitating(dial::Hello::Node);
        let share = dialer.share();
        Self {
            deviation: Deviation::watch(&mut dialer),
            fallback: Fallback::watch(&mut dialer),
            spreads_session: false,
            spreads_stateless: false,
            dialer,
            endpoint,
            origin,
            alpn,
            host: network.host.clone(),
            meter: Meter::new(mcp::limits::MAX_PROBE_BYTES, share),
            ended: Arc::new(watch::Sender::new(None)),
            sockets: watch::Sender::new(()),
            state: Mutex::new(state),
        }
    }

    /// Returns the override for the `Host` header, if any.
    pub(crate) const fn host(&self) -> Option<&HostHeader> {
        self.host.as_ref()
    }

    /// Returns `true` if the connection carries concurrent requests.
    pub(crate) fn is_multiplexed(&self) -> bool {
        let state = self.state();
        matches!(state.idle.last(), Some(Sender::H2(_) | Sender::H3(_)))
    }

    /// Records the CDN edge, instance name and `Alt-Svc` from a response's headers.
    pub(crate) fn observe(&self, headers: &HeaderMap) {
        let mut state = self.state();
        state.has_session |= headers.contains_key("mcp-session-id");
        state.observer.observe(headers);
    }

    /// Tests on a separate connection whether the server resumes the first connection's TLS
    /// session.
    pub(crate) async fn try_resumption(&self, timeout: Duration) {
        let (session, known) = {
            let state = self.state();
            (state.observer.session(), state.observer.known())
        };
        let Some(session) = session.filter(|session| session.tickets() > 0) else {
            return;
        };
        let began = Mutex::new(None);
        let watch = |progress: Progress<'_>| {
            if let Progress::Phase(Phase::Tls) = progress {
                *began.lock() = Some(crate::clock::now());
            }
        };
        let resuming = self
            .dialer
            .resume(&self.endpoint, self.origin, &session, &known, &watch);
        let resumed = tokio::time::timeout(timeout, resuming).await;
        let ended = crate::clock::now();
        if let Ok(Ok(is_resumed)) = resumed {
            let began = *began.lock();
            let took = began.map(|began| ended.saturating_duration_since(began));
            self.state().observer.resumed(is_resumed, took);
        }
    }

    /// Closes all connections and returns the network information for the report.
    pub(crate) async fn close(&self) -> Facts {
        let (idle, mut drivers) = {
            let mut state = self.state();
            (
                std::mem::take(&mut state.idle),
                std::mem::take(&mut state.drivers),
            )
        };
        for sender in idle {
            if let Sender::H3(sender) = sender {
                Box::pin(sender.close(READY_TIMEOUT)).await;
            }
        }
        drivers.shutdown().await;
        // An HTTP/2 socket belongs to a task of hyper, and records its statistics when that ends.
        let _ = tokio::time::timeout(READY_TIMEOUT, self.sockets.closed()).await;
        Facts {
            deviation: self.deviation.description(),
            fallback: self.fallback.description().map(str::to_owned),
            addresses: self.fallback.log(),
            ..self.state().observer.facts()
        }
    }

    /// Returns an idle connection, or opens a new one and reports its phases to `phase`. The
    /// returned flag is `true` if the connection is being reused.
    pub(crate) async fn checkout(
        &self,
        phase: &(dyn Fn(Phase) + Send + Sync),
    ) -> Result<(Sender, bool), Fault> {
        if self.spreads_session {
            Box::pin(self.switch_connection()).await;
        }
        while let Some(sender) = self.take_idle() {
            if let Some(sender) = ready(sender).await {
                return Ok((sender, true));
            }
        }
        // Boxed, because an exchange on an open connection does not need this large future.
        Ok((Box::pin(self.open(phase)).await?, false))
    }

    /// Adds a connection that can take another request to the pool.
    pub(crate) fn checkin(&self, sender: Sender) {
        self.state().idle.push(sender);
    }

    fn take_idle(&self) -> Option<Sender> {
        let mut state = self.state();
        match state.idle.last() {
            Some(Sender::H2(sender)) if !sender.is_closed() => Some(Sender::H2(sender.clone())),
            Some(Sender::H3(sender)) if !sender.is_closed() => Some(Sender::H3(sender.clone())),
            Some(Sender::H1(..) | Sender::H2(_) | Sender::H3(_)) => state.idle.pop(),
            None => None,
        }
    }

    async fn open(&self, phase: &(dyn Fn(Phase) + Send + Sync)) -> Result<Sender, Fault> {
        let known = {
            let mut state = self.state();
            if state.opened == MAX_CONNECTIONS {
                return Err(Fault {
                    reason: Reason::BudgetExceeded,
                    detail: format!("the probe needed more than {MAX_CONNECTIONS} connections"),
                });
            }
            state.opened += 1;
            state.observer.known()
        };
        let watch = |progress: Progress<'_>| match progress {
            Progress::Phase(begun) => phase(begun),
            Progress::Resolved(resolution) => self.state().observer.resolved(resolution),
            Progress::Connected(address) => self.state().observer.connected(address),
        };
        if self.alpn == Alpn::Http3 {
            let sender = Box::pin(h3::open(self, &known, &watch, phase)).await?;
            self.checkin(Sender::H3(sender.clone()));
            return Ok(Sender::H3(sender));
        }
        let dialed = self
            .dialer
            .dial(&self.endpoint, self.origin, self.alpn, &known, &watch)
            .await;
        let mut connection = dialed.map_err(|error| self.dial_failed(error))?;
        let is_h2 = connection
            .tls
            .as_ref()
            .is_some_and(|tls| tls.alpn.as_deref() == Some("h2"));
        let stats = self.state().observer.opened(&mut connection, is_h2);
        self.handshake(connection.io, is_h2, stats).await
    }

    /// Records a failed connection attempt and returns its fault.
    pub(crate) fn dial_failed(&self, error: DialError) -> Fault {
        let fault = Fault {
            reason: error.reason,
            detail: error.detail.clone(),
        };
        self.state().observer.dial_failed(error);
        fault
    }

    async fn handshake(&self, io: Io, is_h2: bool, stats: TcpInfoHandle) -> Result<Sender, Fault> {
        let failed = |error: hyper::Error| fault::from_hyper(&error, false);
        let io = Metered {
            io,
            meter: self.meter.clone(),
            renegotiation: Renegotiation::default(),
        };
        let timestamps = SocketTimestamps::new(crate::clock::now());
        let io = Timestamped {
            io,
            timestamps: timestamps.clone(),
            stats,
            is_dirty: false,
            _open: self.sockets.subscribe(),
        };
        if is_h2 {
            let (sender, connection) = http2::Builder::new(TokioExecutor::new())
                .max_header_list_size(MAX_HEADER_LIST_BYTES)
                .handshake(TokioIo::new(io))
                .await
                .map_err(failed)?;
            self.drive(connection);
            self.checkin(Sender::H2(sender.clone()));
            return Ok(Sender::H2(sender));
        }
        let (sender, connection) = http1::Builder::new()
            .max_buf_size(MAX_HEAD_BYTES)
            .max_headers(MAX_HEADERS)
            .handshake(TokioIo::new(io))
            .await
            .map_err(failed)?;
        self.drive(connection);
        Ok(Sender::H1(sender, timestamps))
    }

    fn drive(&self, connection: impl Future<Output = hyper::Result<()>> + Send + 'static) {
        self.spawn_driver(async {
            let error = connection.await.err()?;
            tracing::trace!(%error, "connection ended");
            Some(fault::from_hyper(&error, false))
        });
    }

    /// Spawns a connection's driver, which runs until the probe ends and yields the connection's
    /// failure, if any.
    pub(crate) fn spawn_driver(
        &self,
        driver: impl Future<Output = Option<Fault>> + Send + 'static,
    ) {
        let ended = Arc::clone(&self.ended);
        self.state().drivers.spawn(async move {
            // An exchange in flight sees the failure itself. One that finds the connection already
            // closed needs this to report the cause.
            if let Some(fault) = driver.await {
                ended.send_replace(Some(fault));
            }
        });
    }

    /// Waits briefly for the reason that a connection closed before it accepted a request.
    pub(crate) async fn close_reason(&self) -> Option<Fault> {
        let mut ended = self.ended.subscribe();
        let reported = tokio::time::timeout(READY_TIMEOUT, ended.wait_for(Option::is_some)).await;
        reported.ok()?.ok()?.clone()
    }

    /// Replaces a fault with a more specific cause in three cases:
    ///
    /// - The read budget shared by this process's probes is exhausted, which is not the target's
    ///   fault.
    /// - The probe has reached its own read limit, whatever the HTTP library reports.
    /// - The server closed the connection after requesting a client certificate and getting none.
    ///   In TLS 1.3 the server rejects the client only after the handshake, and its reset may
    ///   arrive before its alert.
    pub(crate) fn refine_fault(&self, fault: Fault) -> Fault {
        if self.meter.is_budget_exhausted() {
            return Fault {
                reason: Reason::BudgetExceeded,
                detail: "the memory budget shared by all probes in this process is exhausted"
                    .to_owned(),
            };
        }
        if self.meter.is_limit_reached() && fault.reason.class() != Class::Ours {
            return self.meter.limit_fault();
        }
        let is_disconnect = matches!(fault.reason, Reason::TcpReset | Reason::HttpConnClosed);
        if !(is_disconnect && self.state().observer.lacks_certificate()) {
            return fault;
        }
        Fault {
            reason: Reason::AuthClientCertificate,
            detail: format!(
                "the server requested a client certificate and closed the connection when none \
                 was sent: {}",
                fault.detail
            ),
        }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// Waits until the connection can take a request. Returns `None` if it does not become ready.
async fn ready(sender: Sender) -> Option<Sender> {
    match sender {
        Sender::H1(mut sender, timestamps) => {
            let ready = tokio::time::timeout(READY_TIMEOUT, sender.ready()).await;
            matches!(ready, Ok(Ok(()))).then_some(Sender::H1(sender, timestamps))
        }
        // `take_idle` has already checked the state of the QUIC connection.
        Sender::H3(sender) => Some(Sender::H3(sender)),
        Sender::H2(mut sender) => {
            let ready = tokio::time::timeout(READY_TIMEOUT, sender.ready()).await;
            matches!(ready, Ok(Ok(()))).then_some(Sender::H2(sender))
        }
    }
}
