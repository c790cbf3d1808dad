//! Performs one HTTP exchange and timestamps each event as it happens.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use http::header::{ACCEPT_ENCODING, HOST, HeaderValue};
use http::{HeaderMap, Method, Request, Response, StatusCode, Uri};
use http_body::Frame;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::client::conn::TrySendError;
use mcp::limits::CLOSE_BYTES;
use mcp::{ExchangeId, Head};
use model::{Phase, Reason};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use crate::body::TimedBody;
use crate::body_progress::BodyProgress;
use crate::clock::now;
use crate::fault::{self, Fault};
use crate::h3;
use crate::link::{Link, Sender};
use crate::network::HostHeader;
use crate::timestamps::SocketTimestamps;

/// A chunk above this size waits for the driver. A full queue of them would reach the probe's read limit
/// before the state machine could discard them.
const LARGE_CHUNK_BYTES: usize = 32 << 10;
/// Maximum number of events that stay queued after such a chunk.
const MAX_QUEUED_AFTER_LARGE_CHUNK: usize = 8;

/// A timestamped event of an exchange.
#[derive(Debug)]
pub(crate) struct Event {
    pub(crate) exchange: ExchangeId,
    pub(crate) at: Instant,
    pub(crate) kind: EventKind,
}

#[derive(Debug)]
pub(crate) enum EventKind {
    Phase(Phase),
    /// The request is being sent again, although the server may have received it.
    Retried,
    Head(Head),
    Chunk(Bytes),
    End,
    Failed(Fault),
}

/// Sends the events of one exchange to the driver.
pub(crate) struct EventSink {
    exchange: ExchangeId,
    events: mpsc::Sender<Event>,
    /// Phase events that did not fit in the queue. They are sent before the next event.
    waiting: Mutex<Vec<(Phase, Instant)>>,
}

impl EventSink {
    pub(crate) fn new(exchange: ExchangeId, events: mpsc::Sender<Event>) -> Self {
        Self {
            exchange,
            events,
            waiting: Mutex::default(),
        }
    }

    /// Sends an event, waiting for queue capacity. This applies backpressure to a flood of chunks.
    async fn emit(&self, kind: EventKind, at: Instant) {
        let waiting = std::mem::take(&mut *self.waiting.lock());
        for (phase, at) in waiting {
            let kind = EventKind::Phase(phase);
            let event = Event {
                exchange: self.exchange,
                at,
                kind,
            };
            let _ = self.events.send(event).await;
        }
        let event = Event {
            exchange: self.exchange,
            at,
            kind,
        };
        // The receiver is gone once the probe has ended.
        let _ = self.events.send(event).await;
    }

    /// Waits until the driver has handled all but a few of the queued events.
    async fn wait_for_driver(&self) {
        let free = self
            .events
            .max_capacity()
            .saturating_sub(MAX_QUEUED_AFTER_LARGE_CHUNK);
        // The receiver is gone once the probe has ended.
        let _ = self.events.reserve_many(free).await;
    }

    fn phase(&self, phase: Phase, at: Instant) {
        let kind = EventKind::Phase(phase);
        let event = Event {
            exchange: self.exchange,
            at,
            kind,
        };
        let mut waiting = self.waiting.lock();
        let in_order = waiting.is_empty();
        if !in_order
            || matches!(
                self.events.try_send(event),
                Err(mpsc::error::TrySendError::Full(_))
            )
        {
            waiting.push((phase, at));
        }
    }
}

/// A response body for any HTTP version.
enum ResponseBody {
    Stream(Incoming),
    H3(Box<h3::Stream>),
}

impl ResponseBody {
    /// Returns the next chunk, or `None` at the end of the body. Unless the body so far `is_cut`,
    /// it also ends when the server ends it in an irregular way that clients accept.
    async fn next(&mut self, is_cut: bool) -> Option<Result<Bytes, Fault>> {
        let body = match self {
            Self::Stream(body) => body,
            Self::H3(body) => return body.chunk().await,
        };
        loop {
            let frame = body.frame().await?;
            match frame.map(Frame::into_data) {
                Ok(Ok(data)) => return Some(Ok(data)),
                // Ignore trailers.
                Ok(Err(_)) => {}
                Err(error) if !is_cut && fault::is_irregular_end(&error) => return None,
                Err(error) => return Some(Err(fault::from_hyper(&error, true))),
            }
        }
    }
}

/// Runs one exchange to completion and returns its connection to the pool.
pub(crate) async fn run(
    link: Arc<Link>,
    request: mcp::Request,
    headers: Arc<HeaderMap>,
    sink: EventSink,
) {
    if request.method == Method::DELETE {
        // Allow the session to be closed even if the server has used up the probe's read limit.
        link.meter.grant(CLOSE_BYTES);
        // A new connection for this request must not be blamed for an earlier failure.
        link.fallback.freeze();
    }
    if let Err(fault) = perform(&link, &request, &headers, &sink).await {
        let at = now();
        let fault = link.refine_fault(fault);
        sink.emit(EventKind::Failed(fault), at).await;
    }
}

async fn perform(
    link: &Arc<Link>,
    request: &mcp::Request,
    headers: &HeaderMap,
    sink: &EventSink,
) -> Result<(), Fault> {
    let (sender, response) = send_with_retry(link, request, headers, sink).await?;
    let first_byte = sender.timestamps().and_then(SocketTimestamps::first_byte);
    let (parts, mut body) = response.into_parts();
    link.observe(&parts.headers);
    let head = Head {
        status: parts.status,
        headers: parts.headers,
    };
    let mut progress = BodyProgress::of(&head);
    sink.emit(EventKind::Head(head), first_byte.unwrap_or_else(now))
        .await;
    while let Some(data) = body.next(progress.is_cut()).await.transpose()? {
        progress.record(&data);
        let is_large = data.len() > LARGE_CHUNK_BYTES;
        sink.emit(EventKind::Chunk(data), now()).await;
        if is_large {
            sink.wait_for_driver().await;
        }
    }
    let ended = now();
    // Return the connection before reporting the end, so that the next request can reuse it.
    if matches!(sender, Sender::H1(..)) && link.reuses_connections() {
        link.checkin(sender);
    }
    sink.emit(EventKind::End, ended).await;
    Ok(())
}

/// Sends the request and returns the connection and the response.
///
/// The request is retried once on another connection if it was never sent, or if it is safe to
/// repeat and a reused connection closed without responding. Servers may close an idle connection
/// just as a request is sent (RFC 9112 §9.3.1). The second case is reported, because MCP clients do
/// not retry. Nothing else is retried, to avoid adding load to a struggling target.
async fn send_with_retry(
    link: &Arc<Link>,
    request: &mcp::Request,
    headers: &HeaderMap,
    sink: &EventSink,
) -> Result<(Sender, Response<ResponseBody>), Fault> {
    let phase = |phase| sink.phase(phase, now());
    let mut retried = false;
    loop {
        let (mut sender, is_reused) = link.checkout(&phase).await?;
        if request.method != Method::DELETE {
            link.open_next(&sender);
        }
        let (body, taken) = TimedBody::new(Bytes::copy_from_slice(&request.body));
        let outgoing =
            build_request(request, headers, body, &sender, link.host()).map_err(|error| Fault {
                reason: Reason::ProberInternal,
                detail: format!("cannot build the request: {error}"),
            })?;
        if let Sender::H3(connection) = &mut sender {
            match Box::pin(send_h3(connection, outgoing, request, sink)).await {
                Ok(response) => return reject_upgrade(sender, response),
                Err(failed) if failed.is_unsent && !retried => retried = true,
                Err(failed) => return Err(failed.fault),
            }
            continue;
        }
        match send_tcp(&mut sender, outgoing, taken, sink).await {
            Ok(response) => return reject_upgrade(sender, response.map(ResponseBody::Stream)),
            Err(mut error) => {
                let is_unsent = error.take_message().is_some();
                let error = error.into_error();
                let fault = fault::from_hyper(&error, false);
                let is_closed = matches!(fault.reason, Reason::HttpConnClosed | Reason::TcpReset);
                let received_nothing = sender
                    .timestamps()
                    .is_some_and(|timestamps| timestamps.first_byte().is_none());
                let may_repeat = is_reused && is_closed && received_nothing && request.may_repeat();
                if (is_unsent || may_repeat) && !retried {
                    retried = true;
                    if !is_unsent {
                        sink.emit(EventKind::Retried, now()).await;
                    }
                    continue;
                }
                let has_cause = !error.is_canceled() || std::error::Error::source(&error).is_some();
                if has_cause {
                    return Err(fault);
                }
                return Err(link.close_reason().await.unwrap_or(fault));
            }
        }
    }
}

/// Sends a request over HTTP/1.1 or HTTP/2 and waits for the response head. Reports the `Wait`
/// phase once the request has been written.
async fn send_tcp(
    sender: &mut Sender,
    request: Request<TimedBody>,
    taken: oneshot::Receiver<Instant>,
    sink: &EventSink,
) -> Result<Response<Incoming>, Box<TrySendError<Request<TimedBody>>>> {
    sink.phase(Phase::Send, now());
    let has_body = !http_body::Body::is_end_stream(request.body());
    let timestamps = sender.timestamps().cloned();
    let response = async {
        match sender {
            Sender::H1(connection, timestamps) => {
                timestamps.reset();
                connection.try_send_request(request).await
            }
            Sender::H2(connection) => connection.try_send_request(request).await,
            // HTTP/3 requests go through `send_h3` instead.
            Sender::H3(_) => std::future::pending().await,
        }
    };
    let mut is_sent = false;
    let sent = async {
        let at = if has_body { taken.await.ok() } else { None };
        let at = match (at, &timestamps) {
            (Some(at), Some(timestamps)) => Some(timestamps.written(at).await),
            (at, _) => at,
        };
        sink.phase(Phase::Wait, at.unwrap_or_else(now));
        is_sent = true;
        std::future::pending::<Infallible>().await
    };
    let result = tokio::select! {
        biased;
        // Poll this first, so that a fast response cannot skip the `Wait` phase.
        never = sent => match never {},
        result = response => result,
    };
    if result.is_ok() && !is_sent {
        // The server responded before reading the whole request.
        let first_byte = timestamps.as_ref().and_then(SocketTimestamps::first_byte);
        sink.phase(Phase::Wait, first_byte.unwrap_or_else(now));
    }
    result.map_err(Box::new)
}

/// Sends a request over HTTP/3. A connection that does not accept the request is retired.
async fn send_h3(
    connection: &mut h3::Sender,
    outgoing: Request<TimedBody>,
    request: &mcp::Request,
    sink: &EventSink,
) -> Result<Response<ResponseBody>, h3::Failed> {
    sink.phase(Phase::Send, now());
    let sent = || sink.phase(Phase::Wait, now());
    let body = Bytes::copy_from_slice(&request.body);
    let result = connection.send(outgoing.map(|_| ()), body, &sent).await;
    if let Err(failed) = &result
        && failed.is_unsent
    {
        connection.retire();
    }
    result.map(|response| response.map(|body| ResponseBody::H3(Box::new(body))))
}

/// Rejects a 101 response, because the probe never requests a protocol upgrade.
fn reject_upgrade(
    sender: Sender,
    response: Response<ResponseBody>,
) -> Result<(Sender, Response<ResponseBody>), Fault> {
    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        return Err(Fault {
            reason: Reason::HttpProtocol,
            detail:
                "the server responded with 101 Switching Protocols, but no upgrade was requested"
                    .to_owned(),
        });
    }
    Ok((sender, response))
}

/// Builds the outgoing request, with the user's headers and the URI form that the HTTP version
/// requires.
fn build_request(
    request: &mcp::Request,
    headers: &HeaderMap,
    body: TimedBody,
    sender: &Sender,
    host: Option<&HostHeader>,
) -> Result<Request<TimedBody>, http::Error> {
    let url = &request.url;
    let authority = match (host, url.port()) {
        (Some(host), _) => host.to_string(),
        (None, Some(port)) => format!("{}:{port}", url.host_str().unwrap_or_default()),
        (None, None) => url.host_str().unwrap_or_default().to_owned(),
    };
    let path = match url.query() {
        Some(query) => format!("{}?{query}", url.path()),
        None => url.path().to_owned(),
    };
    let uri = match sender {
        Sender::H1(..) => path.parse::<Uri>()?,
        Sender::H2(_) | Sender::H3(_) => Uri::builder()
            .scheme(url.scheme())
            .authority(authority.as_str())
            .path_and_query(path)
            .build()?,
    };
    let mut out = Request::builder()
        .method(request.method.clone())
        .uri(uri)
        .body(body)?;
    let all = out.headers_mut();
    *all = request.headers.clone();
    if matches!(sender, Sender::H1(..)) {
        all.insert(HOST, model::header::value(&authority)?);
    }
    // Only the state machine decodes compressed bodies, and its requests have this header.
    let identity = HeaderValue::from_static("identity");
    all.entry(ACCEPT_ENCODING).or_insert(identity);
    for name in headers.keys() {
        all.remove(name);
    }
    for (name, value) in headers {
        all.append(name.clone(), value.clone());
    }
    Ok(out)
}
