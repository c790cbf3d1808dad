//! The probe's state and the event handlers that the driver calls. Submodules implement the steps.

mod affinity;
mod call_limits;
mod cancel;
mod captures;
mod close;
pub(crate) mod depth;
mod detection;
mod diagnosis;
mod dispatch;
pub(crate) mod error_results;
pub(crate) mod evidence;
mod expectations;
mod failure;
mod flow;
mod handshake;
mod http_sse;
mod identity;
mod input;
pub(crate) mod list_changes;
mod listener;
mod missing_tool;
mod new_codings;
mod origins;
mod outcome;
pub(crate) mod paused_calls;
pub(crate) mod reads;
mod redirect;
mod rejections;
mod replies;
mod requests;
mod resume;
mod running;
mod send;
mod sessions;
pub(crate) mod start;
mod strict;
mod subscribe;
mod teardown;
mod timeout;
pub(crate) mod widgets;
mod workarounds;

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use model::{CallLimit, CheckId, Failure, Outcome, PathBudget, Phase, Reason, Step};
use serde_json::Value;

use crate::exchange::{Command, ExchangeId, Head};
use crate::findings::Findings;
use crate::limits::BODY_GRACE;
use crate::plan::Plan;
use crate::reply::Fault;
use crate::request::ProtocolState;
use crate::results::{Announced, Items, Tools};

use detection::Detection;
use running::{RunningStep, Stream};

/// The state machine for one probe of one target.
#[derive(Debug)]
pub struct Sequence {
    plan: Plan,
    depth: depth::Depth,
    findings: Findings,
    protocol: ProtocolState,
    commands: VecDeque<Command>,
    running: Option<RunningStep>,
    stream: Option<Stream>,
    listener: listener::Listener,
    affinity: affinity::Affinity,
    /// Violations that are reported only if the probe does not fail.
    workarounds: Vec<workarounds::Workaround>,
    /// The bytes that decompression has produced since the driver last asked.
    decoded: usize,
    /// The bytes of oversized results that were discarded since the driver last asked.
    discarded: usize,
    deadline: Instant,
    next_exchange: u32,
    next_id: i64,
    detection: Detection,
    /// Whether the server was remembered as too old for a modern request.
    was_old: bool,
    /// A failure that triggered a fallback. It may be reported if the fallback fails too.
    deferred_failure: Option<(Failure, Fault)>,
    /// Whether the handshake was already retried in the modern era, which is allowed once.
    has_retried_handshake: bool,
    announced: Announced,
    tools: Tools,
    /// The resource, template or prompt list that is being read.
    list_changes: list_changes::ListChanges,
    items: Items,
    next_call: usize,
    /// Indexes into `plan.calls` of the calls made so far, in order.
    called: Vec<usize>,
    /// How many times the current call has requested input.
    input_rounds: u32,
    /// What the server has asked of the probe during the current call, and was refused.
    refused_request: Option<CallLimit>,
    /// Values captured from tool results for use in later calls.
    captured: BTreeMap<String, Value>,
    skips: captures::Skips,
    path_budget: PathBudget,
    /// Pending requests of the `origin` or `strict` step.
    trials: VecDeque<strict::Trial>,
    /// Whether to skip all trials, after a rate limit, the total timeout or a rejected `ping`.
    skips_trials: bool,
    reads_done: usize,
    /// The origin whose requests get the header `traceparent`, if the monitor enables that.
    traced_origin: Option<url::Origin>,
    widgets: widgets::Widgets,
    server_requests: usize,
    /// Exchanges outside any step: responses to server requests, and cancellation notifications.
    /// Each is dropped as soon as its response head arrives.
    side_exchanges: BTreeMap<ExchangeId, redirect::Route>,
    sessions: teardown::Sessions,
    teardown: teardown::Teardown,
}

impl Sequence {
    /// Returns the next command for the driver, or `None` if there is none until the next event.
    pub fn poll_command(&mut self) -> Option<Command> {
        self.commands.pop_front()
    }

    /// Returns when to call [`Self::handle_timeout`], or `None` once the probe is done.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        if let Some(pause) = &self.teardown.pause {
            return Some(pause.end);
        } else if let Some(end) = self.list_wait_end() {
            return Some(end);
        }

        let running = self.running.as_ref()?;
        let resume = running.resume.as_ref().map(|resume| resume.at);
        let due = running.due();
        Some(resume.map_or(due, |at| at.min(due)))
    }

    /// Returns `true` if the probe has finished. Commands may still be queued.
    #[must_use]
    pub const fn is_done(&self) -> bool {
        self.running.is_none() && self.teardown.pause.is_none() && !self.list_changes.is_waiting()
    }

    /// Returns the findings so far, so that the driver can add the results of its own checks.
    pub const fn findings_mut(&mut self) -> &mut Findings {
        &mut self.findings
    }

    /// Records that an exchange entered a new phase.
    pub fn handle_phase(&mut self, exchange: ExchangeId, phase: Phase, now: Instant) {
        let Some(running) = self.running.as_mut().filter(|r| r.exchange == exchange) else {
            return;
        };
        match (running.timer.phase(), phase) {
            (Phase::Dns, Phase::Connect) => self.findings.pass(CheckId::NetDns),
            (Phase::Connect, Phase::Tls | Phase::Send) => self.findings.pass(CheckId::NetTcp),
            (Phase::Tls, Phase::Send) => self.findings.pass(CheckId::NetTls),
            _ => {}
        }
        running.timer.enter(phase, now);
    }

    /// Handles the head of a response.
    pub fn handle_head(&mut self, exchange: ExchangeId, head: Head, now: Instant) {
        if let Some(route) = self.side_exchanges.remove(&exchange) {
            return self.handle_side_head(exchange, route, &head);
        }
        if self.is_listener(exchange) {
            return self.handle_listener_head(head, now);
        }
        let is_running = self
            .running
            .as_ref()
            .is_some_and(|r| r.exchange == exchange);
        if is_running {
            self.record_head(&head, now);
            if self.is_cancel_pending() {
                return self.fail(cancel::cancelled(), now);
            }
            if self.follow_redirect(&head, now) || self.await_delivery(&head, now) {
                return;
            }
            if !head.is_success() {
                // The step's own reader collects the body of a rejected HTTP+SSE stream.
                self.stream.take_if(|stream| stream.exchange == exchange);
            }
        }
        if let Some(stream) = self.stream.as_mut().filter(|s| s.exchange == exchange) {
            if head.has_media_type("text/event-stream") {
                stream.reader.handle_head(head);
            } else {
                self.handle_non_stream_head(&head, now);
            }
        } else if is_running && let Some(running) = self.running.as_mut() {
            running.reader.handle_head(head);
            if let Some(reply) = running.reader.reply_from_head() {
                self.handle_reply(reply, now);
                return;
            }
            if running.step == Step::Subscribe && running.reader.is_listening() {
                self.start_idle_wait(now);
                return;
            }
            let awaits_stream = running.awaits_stream(self.protocol.transport);
            if running.reader.is_decided_by_head() && !awaits_stream {
                running.body_deadline = Some(now + BODY_GRACE);
            }
        }
    }

    /// Handles a chunk of a response body.
    pub fn handle_chunk(&mut self, exchange: ExchangeId, chunk: &[u8], now: Instant) {
        if self.awaits_stream_end(exchange) {
            return;
        }
        let Some((reader, findings)) = self.reader_of(exchange) else {
            return;
        };
        let progress = reader.handle_chunk(chunk, findings);
        let (received, decoded) = (reader.received(), reader.take_decoded());
        let discarded = reader.take_discarded();
        self.decoded = self.decoded.saturating_add(decoded);
        self.discarded = self.discarded.saturating_add(discarded);
        if self.is_listener(exchange) {
            return match progress {
                Ok(progress) => self.dispatch_listener(&progress, now),
                Err(_) => self.close_listener(),
            };
        }
        self.findings.record_size(received);
        match progress {
            Ok(progress) => self.dispatch(progress, now),
            Err(fault) => self.fail(fault, now),
        }
    }

    /// Returns `true` if the exchange's body is compressed, so that a small chunk may take long to
    /// handle.
    pub fn is_compressed(&mut self, exchange: ExchangeId) -> bool {
        let reader = self.reader_of(exchange);
        reader.is_some_and(|(reader, _)| reader.is_compressed())
    }

    /// Returns the number of bytes that decompression has produced since the last call. The driver
    /// counts them towards [`crate::limits::MAX_PROBE_BYTES`].
    pub fn take_decoded_bytes(&mut self) -> usize {
        std::mem::take(&mut self.decoded)
    }

    /// Returns the number of bytes of oversized results that were discarded since the last call. They
    /// do not count towards [`crate::limits::MAX_PROBE_BYTES`].
    pub fn take_discarded_bytes(&mut self) -> usize {
        std::mem::take(&mut self.discarded)
    }

    /// Handles the end of a response body.
    pub fn handle_end(&mut self, exchange: ExchangeId, now: Instant) {
        if self.is_listener(exchange) {
            return self.handle_listener_end(now);
        }
        if self.stream.as_ref().is_some_and(|s| s.exchange == exchange) {
            self.stream = None;
            self.fail(outcome::stream_ended(), now);
            return;
        }
        if self.awaits_stream_end(exchange) && self.finish_stream_wait(true, now) {
            return;
        }
        if self.schedule_resume(exchange, now) {
            return;
        }
        let Some((reader, findings)) = self.reader_of(exchange) else {
            return;
        };
        let reply = reader.handle_end(findings);
        if let Some(running) = self.running.as_mut() {
            running.is_open = false;
        }
        match reply {
            Ok(reply) => self.handle_reply(reply, now),
            Err(fault) => self.fail(fault, now),
        }
    }

    /// Handles a DNS, TCP, TLS or HTTP protocol failure of an exchange.
    pub fn handle_failure(
        &mut self,
        exchange: ExchangeId,
        reason: Reason,
        detail: impl Into<String>,
        now: Instant,
    ) {
        if self.is_listener(exchange) {
            self.close_listener();
            self.finish_opening(now);
            return;
        }
        let is_stream = self.stream.as_ref().is_some_and(|s| s.exchange == exchange);
        let is_running = self
            .running
            .as_ref()
            .is_some_and(|r| r.exchange == exchange);
        if is_stream {
            self.stream = None;
        } else if !is_running {
            return;
        }
        // A server may drop the connection without ending the stream (2025-11-25 transports,
        // "Sending Messages to the Server").
        let is_disconnect = matches!(reason, Reason::HttpConnClosed | Reason::TcpReset);
        if is_disconnect && self.schedule_resume(exchange, now) {
            return;
        }
        if is_running && let Some(running) = self.running.as_mut() {
            running.is_open = false;
        }
        let fault = Fault {
            reason,
            detail: detail.into(),
            check: outcome::net_check(reason),
            quote: None,
        };
        self.fail(fault, now);
    }

    /// Evaluates the remaining expectations and returns the findings and outcome. Call it once the
    /// probe is done.
    #[must_use]
    pub fn finish(mut self) -> (Findings, Outcome) {
        self.report_workarounds();
        self.check_expectations();
        self.findings.fail_if_no_client_works(&self.plan.severities);
        let outcome = outcome::outcome(&self.findings, &self.plan.severities);
        (self.findings, outcome)
    }

    const fn exchange_id(&mut self) -> ExchangeId {
        self.next_exchange += 1;
        ExchangeId(self.next_exchange)
    }
}

#[cfg(test)]
mod tests;
