//! Executes the state machine's commands and feeds it network events.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::header::{COOKIE, USER_AGENT, WWW_AUTHENTICATE};
use http::{HeaderMap, Method, StatusCode};
use mcp::{Command, ExchangeId, Request, Sequence};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::browser::ExchangeLog;
use crate::clock::now;
use crate::exchange::{self, Event, EventKind, EventSink};
use crate::link::Link;
use crate::redact;

/// Capacity of the event queue. It holds the phase events of several exchanges, but is small enough
/// that a flood of chunks causes backpressure on the socket.
const EVENT_QUEUE: usize = 64;
/// How long to drain a released response before dropping its connection.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(20);
/// Maximum number of `WWW-Authenticate` headers that are retained.
const MAX_CHALLENGES: usize = 4;
/// Size of the slices in which a compressed chunk is decoded. Gzip expands one to at most 1 MiB.
const COMPRESSED_SLICE_BYTES: usize = 1 << 10;
/// Maximum number of cookie values that are remembered for redaction.
const MAX_COOKIE_SECRETS: usize = 64;
/// Maximum total size of those secrets. The search for their encodings needs 200 times as much memory.
const MAX_COOKIE_BYTES: usize = 64 << 10;

/// The exchanges of one sequence.
pub(crate) struct EventLoop {
    pub(crate) link: Arc<Link>,
    /// The connections for a redirect from an `http` target to `https`.
    https_link: Option<Arc<Link>>,
    headers: Arc<HeaderMap>,
    events: mpsc::Receiver<Event>,
    event_sender: mpsc::Sender<Event>,
    exchanges: BTreeMap<ExchangeId, JoinHandle<()>>,
    /// The `WWW-Authenticate` values of the first 401 response.
    pub(crate) challenges: Option<Vec<String>>,
    /// The secret parts of the cookies that were returned to the server, which may echo them.
    pub(crate) cookie_secrets: BTreeSet<String>,
    /// Records the exchanges, if it is set.
    pub(crate) log: Option<ExchangeLog>,
}

impl EventLoop {
    pub(crate) fn new(link: Link, https_link: Option<Link>, headers: HeaderMap) -> Self {
        let (event_sender, events) = mpsc::channel(EVENT_QUEUE);
        let https_link = https_link.map(|mut other| {
            other.meter = link.meter.clone();
            Arc::new(other)
        });
        Self {
            link: Arc::new(link),
            https_link,
            headers: Arc::new(headers),
            events,
            event_sender,
            exchanges: BTreeMap::new(),
            challenges: None,
            cookie_secrets: BTreeSet::new(),
            log: None,
        }
    }

    pub(crate) async fn run(&mut self, sequence: &mut Sequence, cancel: &CancellationToken) {
        let mut cancelled = false;
        loop {
            while let Some(command) = sequence.poll_command() {
                self.execute(command).await;
            }
            let Some(deadline) = sequence.poll_timeout() else {
                return;
            };
            tokio::select! {
                biased;
                () = cancel.cancelled(), if !cancelled => {
                    cancelled = true;
                    // Process queued events first, so that a session id that has arrived is not
                    // lost.
                    while let Ok(event) = self.events.try_recv() {
                        self.feed(sequence, event).await;
                    }
                    sequence.handle_cancel(now());
                }
                Some(event) = self.events.recv() => {
                    // Use the event's own timestamp, so that a busy queue cannot delay the timeout.
                    if event.at >= deadline {
                        sequence.handle_timeout(event.at);
                    }
                    self.feed(sequence, event).await;
                }
                () = tokio::time::sleep_until(deadline.into()) => sequence.handle_timeout(now()),
            }
        }
    }

    async fn feed(&mut self, sequence: &mut Sequence, event: Event) {
        let Event { exchange, at, kind } = event;
        match kind {
            EventKind::Phase(phase) => sequence.handle_phase(exchange, phase, at),
            EventKind::Retried => sequence.handle_retry(exchange),
            EventKind::Head(head) => {
                if self.link.is_multiplexed() {
                    sequence.handle_multiplexing();
                }
                let is_challenge =
                    head.status == StatusCode::UNAUTHORIZED && !sequence.is_listener(exchange);
                if is_challenge && self.challenges.is_none() {
                    let lines = head.headers.get_all(WWW_AUTHENTICATE).iter();
                    let lines = lines.filter_map(|line| line.to_str().ok());
                    let lines = lines.take(MAX_CHALLENGES).map(str::to_owned);
                    self.challenges = Some(lines.collect());
                }
                if let Some(log) = &mut self.log {
                    log.record_head(exchange, &head);
                }
                sequence.handle_head(exchange, head, at);
            }
            EventKind::Chunk(bytes) if sequence.is_compressed(exchange) => {
                feed_compressed(&self.link, sequence, exchange, &bytes, at).await;
            }
            EventKind::Chunk(bytes) => sequence.handle_chunk(exchange, &bytes, at),
            EventKind::End => sequence.handle_end(exchange, at),
            EventKind::Failed(fault) => {
                sequence.handle_failure(exchange, fault.reason, fault.detail, at);
            }
        }
        self.link.meter.release(sequence.take_discarded_bytes());
    }

    fn send(&mut self, exchange: ExchangeId, request: Request) {
        // The body of the response to a `DELETE` is never reported.
        let cookies = request.headers.get(COOKIE);
        if let Some(cookies) = cookies.filter(|_| request.method != Method::DELETE) {
            for secret in redact::cookie_secrets(cookies) {
                let bytes: usize = self.cookie_secrets.iter().map(String::len).sum();
                if self.cookie_secrets.len() >= MAX_COOKIE_SECRETS || bytes >= MAX_COOKIE_BYTES {
                    break;
                }
                self.cookie_secrets.insert(secret);
            }
        }
        let (link, headers) = match &self.https_link {
            // This is another origin, and any of the user's headers could be a credential.
            Some(link) if request.url.scheme() == "https" => {
                let user_agent = self.headers.get(USER_AGENT).cloned();
                let headers = user_agent.map(|value| (USER_AGENT, value));
                (link, Arc::new(HeaderMap::from_iter(headers)))
            }
            Some(_) | None => (&self.link, Arc::clone(&self.headers)),
        };
        if let Some(log) = &mut self.log {
            log.record_request(exchange, &request, &headers);
        }
        let sink = EventSink::new(exchange, self.event_sender.clone());
        let task = tokio::spawn(exchange::run(Arc::clone(link), request, headers, sink));
        self.exchanges.insert(exchange, task);
    }

    async fn execute(&mut self, command: Command) {
        match command {
            Command::Send { exchange, request } => self.send(exchange, request),
            Command::Release(exchange) => {
                if let Some(mut task) = self.exchanges.remove(&exchange) {
                    let drained = tokio::time::timeout(DRAIN_TIMEOUT, &mut task).await;
                    if drained.is_err() {
                        task.abort();
                    }
                }
            }
            Command::Abort(exchange) => {
                if let Some(task) = self.exchanges.remove(&exchange) {
                    task.abort();
                }
            }
        }
    }
}

/// Feeds a compressed chunk in small slices. The output of each counts towards the probe's byte
/// limits, and other tasks can run in between.
async fn feed_compressed(
    link: &Link,
    sequence: &mut Sequence,
    exchange: ExchangeId,
    chunk: &[u8],
    at: Instant,
) {
    for slice in chunk.chunks(COMPRESSED_SLICE_BYTES) {
        sequence.handle_chunk(exchange, slice, at);
        let is_within_limits = link.meter.take_decoded(sequence.take_decoded_bytes());
        if !sequence.is_compressed(exchange) {
            // The state machine has finished with this body.
            return;
        }
        if !is_within_limits {
            let fault = link.refine_fault(link.meter.limit_fault());
            return sequence.handle_failure(exchange, fault.reason, fault.detail, at);
        }
        tokio::task::yield_now().await;
    }
}

impl Drop for EventLoop {
    fn drop(&mut self) {
        for task in self.exchanges.values() {
            task.abort();
        }
    }
}
