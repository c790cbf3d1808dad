//! The state of the current step.

use std::time::Instant;

use http::HeaderValue;
use model::{Phase, Reason, Step, Transport};

use super::evidence::Answer;
use super::listener::ListenerRole;
use super::redirect::Route;
use super::resume::Resume;
use super::strict::Trial;
use crate::exchange::ExchangeId;
use crate::reply::Reader;
use crate::timing::Timer;

/// The step in progress.
#[derive(Debug)]
pub(super) struct RunningStep {
    pub(super) step: Step,
    pub(super) tool: Option<String>,
    pub(super) exchange: ExchangeId,
    /// The JSON-RPC id that the response must have.
    pub(super) id: Option<i64>,
    /// The current request and its redirects.
    pub(super) route: Route,
    pub(super) listener: ListenerRole,
    pub(super) reader: Reader,
    pub(super) timer: Timer,
    pub(super) started: Instant,
    /// The deadline for the whole step, including follow-up requests.
    pub(super) deadline: Instant,
    /// An earlier deadline for a body whose head already determines the result.
    pub(super) body_deadline: Option<Instant>,
    pub(super) exchanges: u32,
    pub(super) untimed_exchanges: u32,
    pub(super) http_status: Option<u16>,
    pub(super) content_type: Option<String>,
    pub(super) rpc_code: Option<i64>,
    pub(super) answer: Answer,
    /// The session id in the current response.
    pub(super) session: Option<HeaderValue>,
    /// Whether the driver still has to be told to release or abort the exchange.
    pub(super) is_open: bool,
    /// The trial being run, in the `origin` and `strict` steps.
    pub(super) trial: Option<Trial>,
    /// The scheduled resumption of a stream that closed early, or repetition of the request.
    pub(super) resume: Option<Resume>,
    pub(super) resumes: u32,
    /// The progress notifications received for the current call.
    pub(super) progress: Option<ProgressArrivals>,
    /// When the probe started to hold an idle stream open.
    pub(super) idle_since: Option<Instant>,
    /// When the response arrived, if the probe is now waiting for its stream to end.
    pub(super) awaiting_end_since: Option<Instant>,
}

/// When the first progress notification arrived, and how many there were.
#[derive(Debug, Clone, Copy)]
pub(super) struct ProgressArrivals {
    pub(super) first: Instant,
    pub(super) count: u32,
}

/// The event stream of the 2024-11-05 transport.
#[derive(Debug)]
pub(super) struct Stream {
    pub(super) exchange: ExchangeId,
    pub(super) reader: Reader,
    pub(super) has_endpoint: bool,
    /// The name of an event that arrived before `endpoint`.
    pub(super) early_event: Option<String>,
}

impl RunningStep {
    /// Returns the earlier of the step deadline and the body deadline.
    pub(super) fn due(&self) -> Instant {
        self.body_deadline
            .map_or(self.deadline, |until| until.min(self.deadline))
    }

    /// Returns `true` once the request has a connection.
    pub(super) fn has_reached_server(&self) -> bool {
        self.timer.has_begun()
            && matches!(
                self.timer.phase(),
                Phase::Send | Phase::Wait | Phase::Receive
            )
    }

    /// Returns `true` if the request was accepted and its response is due on the HTTP+SSE stream.
    pub(super) fn awaits_stream(&self, transport: Transport) -> bool {
        transport == Transport::HttpSse && self.id.is_some() && self.reader.is_accepted()
    }

    pub(super) fn timeout_reason(&self, awaits_event: bool, is_proxied: bool) -> Reason {
        if !self.timer.has_begun() {
            // The request never left this host, so the target is not at fault.
            return Reason::ProberInternal;
        }
        match self.timer.phase() {
            Phase::Dns | Phase::Connect if is_proxied => Reason::ProxyFailed,
            Phase::Dns => Reason::DnsTimeout,
            Phase::Connect => Reason::TcpTimeout,
            Phase::Tls => Reason::TlsTimeout,
            Phase::Send | Phase::Wait => Reason::HttpTimeoutHeaders,
            Phase::Receive if awaits_event || self.reader.is_stream() => Reason::McpSseStalled,
            Phase::Receive => Reason::HttpTimeoutBody,
        }
    }
}
