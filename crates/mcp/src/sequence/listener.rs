//! The *listener*: the `GET` stream that legacy clients open after the handshake and keep open
//! during all later requests (2025-11-25 transports, "Listening for Messages from the Server").
//!
//! The stream is optional, so its own failures are ignored. The probe opens it to find servers that
//! stop serving other requests while it is open.

use std::time::{Duration, Instant};

use http::StatusCode;
use model::{CheckId, Class, Client, Phase, Step, Transport};

use super::Sequence;
use super::depth::Depth;
use super::redirect::Route;
use super::resume::Resume;
use crate::classify::is_waf_challenge;
use crate::exchange::{Command, ExchangeId, Head, Request};
use crate::jsonrpc::{Message, Response};
use crate::limits::BODY_GRACE;
use crate::reply::{self, Expect, Fault, Reader};

/// How long to wait for the listener's response head on HTTP/1.1, in addition to twice the duration
/// of the previous request. If the server declines the stream in that time, the connection is
/// reused. Some servers send no head until they have an event.
const HEAD_WAIT: Duration = Duration::from_millis(50);
/// How long a server gets to notice that the listener was closed. It is short so that a response
/// which is merely slow is rarely attributed to the listener.
const UNBLOCK_WAIT: Duration = Duration::from_millis(500);
/// A stream that ends within this time ends *at once*.
pub(super) const AT_ONCE: Duration = Duration::from_secs(1);
/// A server that asks clients to wait this long before they reconnect is polled on purpose.
const POLLING_DELAY: Duration = Duration::from_secs(10);
pub(super) const ENDS_AT_ONCE: &str = "the GET stream ends at once, so TypeScript SDK clients reconnect \
                                       about every second; keep it open, or respond to GET with 405";

/// The listener and what the probe has learned about it.
#[derive(Debug, Default)]
pub(super) struct Listener {
    open: Option<OpenListener>,
    /// The clients that open this stream on this server.
    clients: &'static [Client],
    /// When the server responded with an event stream.
    accepted_at: Option<Instant>,
    /// Whether the previous request failed while the stream was open.
    is_suspect: bool,
    /// Whether requests can share a connection with the stream.
    is_multiplexed: bool,
    /// The last step that was answered while the stream was open.
    served: Option<Step>,
}

#[derive(Debug)]
struct OpenListener {
    exchange: ExchangeId,
    reader: Reader,
    route: Route,
}

/// The part that the listener plays in the current step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ListenerRole {
    Idle,
    /// The step is waiting for the listener's response head.
    Opening,
    /// The server accepted the request with 202, so it may respond on the listener.
    Delivering,
    /// The listener was closed to test whether it was blocking the request.
    Suspected,
}

impl Listener {
    pub(super) fn reader(&mut self, exchange: ExchangeId) -> Option<&mut Reader> {
        let open = self.open.as_mut().filter(|open| open.exchange == exchange);
        open.map(|open| &mut open.reader)
    }

    /// Records whether the request that just ended failed.
    pub(super) const fn record_request(&mut self, has_failed: bool) {
        self.is_suspect = has_failed && self.open.is_some();
    }

    /// Returns `true` if the server has accepted the stream or may still do so. It may then reject a
    /// second one.
    pub(super) const fn may_be_accepted(&self) -> bool {
        self.was_accepted() || self.is_open()
    }

    pub(super) const fn is_open(&self) -> bool {
        self.open.is_some()
    }

    pub(super) const fn was_accepted(&self) -> bool {
        self.accepted_at.is_some()
    }
}

impl Sequence {
    /// Records that the connection carries concurrent requests, as with HTTP/2 and HTTP/3.
    pub const fn handle_multiplexing(&mut self) {
        self.listener.is_multiplexed = true;
    }

    /// Returns `true` if the exchange is the optional `GET` stream that stays open beside the steps.
    /// Its response does not show whether the target requires authentication.
    #[must_use]
    pub fn is_listener(&self, exchange: ExchangeId) -> bool {
        let open = self.listener.open.as_ref();
        open.is_some_and(|open| open.exchange == exchange)
    }

    /// Opens the listener if a client would, and ends the `initialized` step, whose notification
    /// was accepted with `status`. The request counts as part of that step.
    pub(super) fn open_listener(&mut self, status: StatusCode, now: Instant) {
        let is_streamable = self.protocol.transport == Transport::StreamableHttp;
        // TypeScript opens the stream only after a 202, and Python only if there is a session.
        let has_session = self.protocol.session.is_some();
        self.listener.clients = match (status == StatusCode::ACCEPTED, has_session) {
            (true, true) => Client::ALL,
            (true, false) => &[Client::TypeScript],
            (false, true) => &[Client::Python],
            (false, false) => &[],
        };
        // Without a session, the stream can only be declined or aborted, and both count as failures.
        let is_costly = !has_session && self.findings.quota.counts_only_failures();
        let is_wanted = is_streamable
            && !is_costly
            && !self.listener.clients.is_empty()
            && matches!(self.depth, Depth::Standard | Depth::Thorough);
        if is_wanted {
            self.detach_exchange(now);
            if let Some(running) = self.running.as_mut() {
                let took = now.saturating_duration_since(running.started);
                let wait = (took * 2 + HEAD_WAIT).min(BODY_GRACE);
                running.deadline = running.deadline.min(now + wait);
                running.listener = ListenerRole::Opening;
            }
            let request = self.protocol.listen();
            self.send_listener(Route::new(request.clone()), request);
        }
        if !is_wanted {
            self.succeed(None, now);
            self.advance(Step::Initialized, now);
        } else if self.listener.is_multiplexed {
            self.stop_waiting_for_listener(now);
        }
    }

    fn send_listener(&mut self, route: Route, request: Request) {
        let exchange = self.exchange_id();
        let running = self.running.as_mut();
        let mut ended = self.findings.steps.iter_mut();
        if let Some(running) = running.filter(|it| it.listener == ListenerRole::Opening) {
            running.exchange = exchange;
            running.exchanges += 1;
            running.reader = Reader::new(Expect::Stream, running.step);
        } else if let Some(step) = ended.rfind(|it| it.step == Step::Initialized) {
            step.exchanges += 1;
            step.untimed_exchanges += 1;
        }
        self.listener.open = Some(OpenListener {
            exchange,
            reader: Reader::new(Expect::Stream, Step::Subscribe),
            route,
        });
        self.transmit(exchange, request);
    }

    /// Ends the `initialized` step if it is waiting for the listener. Returns `true` if it was.
    pub(super) fn finish_opening(&mut self, now: Instant) -> bool {
        let is_waiting = self.listener_role() == ListenerRole::Opening;
        if is_waiting {
            self.succeed(None, now);
            self.advance(Step::Initialized, now);
        }
        is_waiting
    }

    /// Like [`Self::finish_opening`], without a response. The stream may stay silent until it has an
    /// event, so the wait is not the server's time.
    pub(super) fn stop_waiting_for_listener(&mut self, now: Instant) -> bool {
        let running = self.running.as_mut();
        if let Some(running) = running.filter(|it| it.listener == ListenerRole::Opening) {
            running.untimed_exchanges += 1;
            self.findings.untimed += running.timer.discard(now);
        }
        self.finish_opening(now)
    }

    pub(super) fn listener_role(&self) -> ListenerRole {
        let running = self.running.as_ref();
        running.map_or(ListenerRole::Idle, |running| running.listener)
    }

    pub(super) fn handle_listener_head(&mut self, head: Head, now: Instant) {
        let Some(mut open) = self.listener.open.take() else {
            return;
        };
        if let Some(request) = open.route.follow(&head, self.plan.has_credential) {
            self.commands.push_back(Command::Release(open.exchange));
            return self.send_listener(open.route, request);
        }
        open.reader.handle_head(head);
        if open.reader.is_listening() {
            self.listener.accepted_at = Some(now);
            self.listener.open = Some(open);
        } else {
            self.commands.push_back(Command::Release(open.exchange));
        }
        self.finish_opening(now);
    }

    /// Answers server requests on the listener. Malformed events are ignored, as clients do.
    pub(super) fn handle_listener_event(&mut self, data: &str, now: Instant) {
        for message in reply::stream_messages(data).unwrap_or_default() {
            match message {
                Message::Request { id, method } => self.server_request(&id, &method),
                Message::Response(response) => self.handle_listener_response(response, now),
                Message::Notification { method, .. } => self.note_list_change(&method),
            }
        }
    }

    /// Accepts a response to the current request that arrives on the listener. The specification
    /// forbids that, but the TypeScript client accepts it. The Python client does not.
    fn handle_listener_response(&mut self, response: Response, now: Instant) {
        let running = self.running.as_ref().filter(|it| it.trial.is_none());
        let Some((step, Some(id))) = running.map(|it| (it.step, it.id)) else {
            return;
        };
        if response.id != Some(id.into()) {
            return;
        }
        let Ok(response) = reply::match_id(id, step, response, &mut self.findings) else {
            return;
        };
        let check = CheckId::HttpContentType;
        let cause = "the response arrives on the GET stream; send it in the response to the POST";
        if step != Step::Ping && self.listener.clients.contains(&Client::Python) {
            self.findings
                .break_clients(&[Client::Python], check, step, cause);
        }
        self.detach_exchange(now);
        self.handle_rpc_response(response, now);
    }

    /// Starts waiting for a response on the listener if the server accepted the current request
    /// with 202. Returns `true` if it did.
    pub(super) fn await_delivery(&mut self, head: &Head, now: Instant) -> bool {
        let is_accepted = head.status == StatusCode::ACCEPTED && !is_waf_challenge(head);
        if !is_accepted || !self.is_request_beside_listener() {
            return false;
        }
        self.detach_exchange(now);
        if let Some(running) = self.running.as_mut() {
            running.listener = ListenerRole::Delivering;
            running.timer.enter(Phase::Receive, now);
            if running.step == Step::Ping {
                // Some servers accept and drop every message that they do not know.
                running.deadline = running.deadline.min(now + BODY_GRACE);
            }
        }
        true
    }

    /// Handles the end of the listener's response.
    pub(super) fn handle_listener_end(&mut self, now: Instant) {
        let open = self.listener.open.as_ref();
        let is_polled = open.and_then(|open| open.reader.retry()) >= Some(POLLING_DELAY);
        let is_at_once = self
            .listener
            .accepted_at
            .is_some_and(|at| now < at + AT_ONCE);
        if is_at_once && !is_polled && !self.teardown.is_closing {
            self.findings
                .violate(CheckId::SseIdle, Step::Initialized, ENDS_AT_ONCE);
        }

        if let Some(pause) = &mut self.teardown.pause {
            pause.end = now.clamp(pause.start, pause.end);
        }
        self.close_listener();
    }

    /// Closes the listener, if it is open.
    pub(super) fn close_listener(&mut self) {
        if let Some(open) = self.listener.open.take() {
            self.commands.push_back(Command::Abort(open.exchange));
        }
    }

    /// Makes the listener the exchange of the current step, which holds an idle stream. Servers allow
    /// only one such stream for each session. Returns `false` if the listener is not open.
    pub(super) fn adopt_listener(&mut self, now: Instant) -> bool {
        let (Some(running), Some(open)) = (self.running.as_mut(), self.listener.open.take()) else {
            return false;
        };
        running.exchange = open.exchange;
        running.exchanges = 0;
        running.reader = open.reader;
        running.reader.reset_counts();
        running.route = open.route;
        running.timer.enter(Phase::Wait, now);
        if running.reader.is_listening() {
            running.http_status = Some(StatusCode::OK.as_u16());
            self.start_idle_wait(now);
        }
        true
    }

    /// Returns `true` if the current step is an ordinary request, and the listener is open.
    fn is_request_beside_listener(&self) -> bool {
        let running = self.running.as_ref();
        let is_request = running.is_some_and(|it| it.id.is_some() && it.trial.is_none());
        is_request && self.listener.open.is_some()
    }

    /// Closes the listener when a request has timed out beside it, and waits a little longer. If the
    /// response then arrives, the listener was blocking it. Nothing is sent twice, so this is safe
    /// for tool calls. Returns `true` if the step continues.
    pub(super) fn wait_without_listener(&mut self, now: Instant) -> bool {
        let is_possible = self.is_request_beside_listener()
            && self.listener_role() == ListenerRole::Idle
            && !self.teardown.is_cleaning_up
            && now < self.deadline;
        let Some(running) = self.running.as_mut().filter(|_| is_possible) else {
            return false;
        };
        let left = self.deadline.saturating_duration_since(now);
        // A ping is never this slow by itself, so it can wait for a server that only notices the
        // disconnection at its next keep-alive.
        let wait = if running.step == Step::Ping {
            (self.plan.step_timeout / 2).max(UNBLOCK_WAIT).min(left / 2)
        } else {
            UNBLOCK_WAIT.min(left)
        };
        running.deadline = now + wait;
        running.listener = ListenerRole::Suspected;
        self.close_listener();
        true
    }

    /// Closes the listener and schedules a repetition of the current request, if this is the second
    /// request in a row that the server has rejected beside it. Returns `true` if it did.
    pub(super) fn retry_without_listener(&mut self, fault: &Fault, now: Instant) -> bool {
        let is_rejection = matches!(fault.reason.class(), Class::Http | Class::Protocol)
            && !fault.reason.is_timeout();
        let is_wanted = is_rejection && self.listener.is_suspect;
        let is_wanted = is_wanted && self.is_request_beside_listener();
        let at = now + UNBLOCK_WAIT;
        let Some(running) = self
            .running
            .as_mut()
            .filter(|it| is_wanted && at < it.deadline && it.route.request().may_repeat())
        else {
            return false;
        };
        let request = running.route.request().clone();
        running.resume = Some(Resume { at, request });
        running.listener = ListenerRole::Suspected;
        self.detach_exchange(now);
        self.close_listener();
        true
    }

    /// Records that the listener blocks requests, if the current one was answered only after the
    /// listener had been closed.
    pub(super) fn check_listener(&mut self, step: Step, is_result: bool) {
        self.listener.record_request(false);
        if self.listener.open.is_some() {
            self.listener.served = Some(step);
        }
        let is_answered = is_result || step == Step::Ping;
        if self.listener_role() != ListenerRole::Suspected || !is_answered {
            return;
        }
        // If the stream did not block an earlier request, this one may only have been slow.
        let cause = if self.listener.served.is_some() {
            "the response came only after the timeout, once the GET stream that they keep open was \
             closed; either that stream blocks this request, or the server is slow"
        } else {
            "the server serves requests only while no GET stream is open, and they keep one open; \
             serve requests concurrently, or respond to GET with 405"
        };
        self.findings
            .break_clients(self.listener.clients, CheckId::SseIdle, step, cause);
    }
}
