//! Sends requests and releases their exchanges.

use std::time::Instant;

use model::Step;

use super::evidence::Answer;
use super::redirect::Route;
use super::requests::ExtraParams;
use super::{Sequence, Stream};
use crate::exchange::{Command, ExchangeId, Head, Request};
use crate::reply::{Expect, Reader};

impl Sequence {
    /// Queues a request for the current step. The HTTP+SSE stream outlives its step, so it gets a
    /// separate reader.
    pub(super) fn send(&mut self, exchange: ExchangeId, request: Request, expect: Expect) {
        if let Some(step @ Step::Stream) = self.running.as_ref().map(|running| running.step) {
            self.stream = Some(Stream {
                exchange,
                reader: Reader::new(expect, step),
                has_endpoint: false,
                early_event: None,
            });
        }
        self.transmit(exchange, request);
    }

    /// Queues a request, with cookies and the trace header if they are in use.
    pub(super) fn transmit(&mut self, exchange: ExchangeId, mut request: Request) {
        self.affinity.add_cookies(&mut request);
        self.add_trace_header(&mut request);
        self.commands.push_back(Command::Send { exchange, request });
    }

    /// Adds `traceparent` unless a redirect has led to another origin. The driver replaces it with
    /// the user's own header of that name.
    fn add_trace_header(&self, request: &mut Request) {
        if let Some(origin) = &self.traced_origin
            && *origin == request.url.origin()
            && let Some(Ok(parent)) = self.traceparent().map(http::HeaderValue::try_from)
        {
            request.headers.insert("traceparent", parent);
        }
    }

    /// Sends a request that belongs to no step, and whose response is not needed.
    pub(super) fn send_beside(&mut self, request: Request) {
        let exchange = self.exchange_id();
        let route = Route::new(request.clone());
        self.side_exchanges.insert(exchange, route);
        self.transmit(exchange, request);
    }

    /// Drops an exchange that [`Self::send_beside`] started, and follows its redirect if it has one.
    pub(super) fn handle_side_head(&mut self, exchange: ExchangeId, mut route: Route, head: &Head) {
        self.commands.push_back(Command::Abort(exchange));
        if let Some(request) = route.follow(head, self.plan.has_credential) {
            let exchange = self.exchange_id();
            self.side_exchanges.insert(exchange, route);
            self.transmit(exchange, request);
        }
    }

    /// Sends another request in the current step, such as for the next page, with another revision
    /// or with the input that a tool requested.
    pub(super) fn send_follow_up(&mut self, extra: ExtraParams) {
        let Some(step) = self.running.as_ref().map(|running| running.step) else {
            return;
        };
        let (request, id, expect) = self.request(step, extra);
        if let Some(running) = self.running.as_mut() {
            running.resumes = 0;
        }
        self.send_within_step(request, id, expect);
    }

    /// Replaces the current step's exchange with a new one for `request`.
    pub(super) fn send_within_step(&mut self, request: Request, id: Option<i64>, expect: Expect) {
        if let Some(running) = self.running.as_mut() {
            running.id = id;
            running.route = Route::new(request.clone());
        }
        self.replace_exchange(request, expect);
    }

    /// Sends `request` in place of the current exchange, without starting a new route.
    pub(super) fn replace_exchange(&mut self, request: Request, expect: Expect) {
        let exchange = self.exchange_id();
        if let Some(running) = self.running.as_mut() {
            running.exchange = exchange;
            running.rpc_code = None;
            running.answer = Answer::Missing;
            running.reader = Reader::new(expect, running.step);
            running.session = None;
            running.body_deadline = None;
            running.exchanges += 1;
            running.is_open = true;
        }
        self.send(exchange, request, expect);
    }

    /// Releases the current exchange's connection and stops the step's timer.
    pub(super) fn release(&mut self, now: Instant) {
        let Some(running) = self.running.as_mut() else {
            return;
        };
        running.timer.stop(now);
        if std::mem::take(&mut running.is_open) {
            self.commands.push_back(Command::Release(running.exchange));
        }
    }

    /// Releases the current exchange and ignores its remaining events. The step continues.
    pub(super) fn detach_exchange(&mut self, now: Instant) {
        self.release(now);
        let unused = self.exchange_id();
        if let Some(running) = self.running.as_mut() {
            running.exchange = unused;
            running.reader = Reader::new(running.reader.expect(), running.step);
            running.body_deadline = None;
        }
    }
}
