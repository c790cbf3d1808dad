//! Detects an unknown era without sending a modern request to an old server, which it can break.
//!
//! The probe sends `initialize` first. Unless the response shows an old server, the probe *holds*
//! that response and tries `server/discover`. If it then falls back to the legacy era, it continues
//! with the held response. Otherwise that response stays out of the report.

use std::mem::{replace, take};
use std::time::{Duration, Instant};

use http::StatusCode;
use model::report::StepReport;
use model::{CheckId, Class, Era, Failure, Phase, Reason, Step, Transport, is_old_revision};

use super::affinity::Affinity;
use super::flow::after;
use super::requests::ExtraParams;
use super::teardown::Sessions;
use super::{RunningStep, Sequence};
use crate::exchange::Command;
use crate::findings::Findings;
use crate::negotiate::{self, InitializeFallback};
use crate::reply::{Fault, Reply};
use crate::request::ProtocolState;

/// The progress of the legacy handshake that precedes `server/discover`.
#[derive(Debug, Default)]
pub(super) enum Detection {
    /// There is no such handshake, or the probe has continued with it.
    #[default]
    Inactive,
    Running,
    /// `initialize` timed out. Its step stays in the report, because a client waits as long.
    Unanswered,
    Held(Box<Held>),
    /// The unused handshake's session is being closed. These are the findings to report.
    Discarding(Box<Findings>),
}

/// A legacy handshake that was interrupted just before the end of its step.
#[derive(Debug)]
pub(super) struct Held {
    response: Result<Reply, Fault>,
    running: RunningStep,
    findings: Findings,
    protocol: ProtocolState,
    affinity: Affinity,
    sessions: Sessions,
    deferred_failure: Option<(Failure, Fault)>,
}

impl Held {
    fn duration(&self) -> Duration {
        let running_us = self.running.timer.micros().values().sum();
        duration_of(&self.findings.steps) + Duration::from_micros(running_us)
    }
}

impl Sequence {
    /// Starts the handshake of an era on Streamable HTTP.
    pub(super) fn start_handshake(&mut self, era: Era, now: Instant) {
        self.close_stream();
        self.affinity = Affinity::default();
        self.protocol.reset(era, self.plan.url.as_url());

        match era {
            Era::Modern => self.start(Step::Discover, now),
            Era::Legacy => self.start(Step::Initialize, now),
        }
    }

    /// Holds the reply to the first `initialize`, or returns it if it is to be handled now.
    pub(super) fn hold_reply(&mut self, reply: Reply, now: Instant) -> Option<Reply> {
        let step = self.running.as_ref().map(|running| running.step);
        if !matches!(self.detection, Detection::Running) || step != Some(Step::Initialize) {
            return Some(reply);
        }
        if is_from_old_server(&reply) || self.limits_requests(&reply) {
            self.detection = Detection::Inactive;
            return Some(reply);
        }

        let running = self.running.as_mut()?;
        if reply.head.status.is_redirection() && running.route.redirects() > 0 {
            // No era ends a loop. The endpoint was not reached, which reports attribute to `discover`.
            running.step = Step::Discover;
            self.detection = Detection::Inactive;
            let fault = self.rejection_fault(&reply, Step::Discover);
            self.fail(fault, now);
            return None;
        }

        let code = reply.rpc_error().and_then(|error| error.code);
        self.running.as_mut()?.rpc_code = code;

        // A modern server answers an unknown method with 404 too, but adds this code.
        let fallback = negotiate::initialize_fallback(&reply, self.offered());
        let may_be_http_sse = fallback == InitializeFallback::TryStream && code != Some(-32601);
        if may_be_http_sse || !self.may_send_modern_request() {
            return Some(reply);
        }

        if self.may_be_passing_fault(&reply) {
            self.release(now);
            self.send_follow_up(ExtraParams::Empty);
        } else {
            self.hold(Ok(reply), now);
        }
        None
    }

    /// Returns `true` if the server asks to wait, or would count a second 401 against the address.
    fn limits_requests(&self, reply: &Reply) -> bool {
        let status = reply.head.status;
        self.findings.retry_after.is_some() && !status.is_server_error()
            || self.findings.quota.has_limit && status == StatusCode::UNAUTHORIZED
    }

    /// Returns `true` for a proxy's first error, after which the next request may reach an old server.
    fn may_be_passing_fault(&self, reply: &Reply) -> bool {
        matches!(reply.head.status.as_u16(), 502..=504)
            && self.findings.retry_after.is_none()
            && self
                .running
                .as_ref()
                .is_some_and(|running| running.exchanges == 1)
    }

    /// Tries the modern era after a fault in the first handshake. Returns the fault if it is to be
    /// handled now.
    pub(super) fn hold_fault(&mut self, fault: Fault, now: Instant) -> Option<Fault> {
        if !matches!(self.detection, Detection::Running) {
            return Some(fault);
        }
        self.detection = Detection::Inactive;
        let may_continue = fault.reason.class() != Class::Ours && self.may_send_modern_request();

        let running = self.running.as_mut()?;
        let is_initialize = running.step == Step::Initialize;
        if is_initialize && !running.has_reached_server() {
            // No request was sent, and reports attribute the connection to `discover`.
            running.step = Step::Discover;
            return Some(fault);
        }
        if !may_continue {
            return Some(fault);
        }

        if is_initialize && fault.reason.is_timeout() {
            self.detection = Detection::Unanswered;
            self.findings
                .violate(CheckId::EraAnswered, Step::Initialize, &fault.detail);
            self.end_step(Some(fault.reason), Some(fault.detail), now);
            self.start_handshake(Era::Modern, now);
        } else {
            self.hold(Err(fault), now);
        }
        None
    }

    /// Returns `false` for a server that is remembered as old, unless it has now declined
    /// `initialize` as a modern server does. Other failures are more likely an outage.
    pub(super) fn may_send_modern_request(&self) -> bool {
        let ended = self.findings.steps.iter();
        let ended = ended.map(|report| (report.step, report.http_status, report.rpc_code));
        let running = self.running.iter();
        let running = running.map(|running| (running.step, running.http_status, running.rpc_code));

        !self.was_old
            || ended.chain(running).any(|(step, status, code)| {
                let is_unsupported = matches!(code, Some(-32602..=-32600 | -32022..=-32020));
                step == Step::Initialize && (status == Some(400) || is_unsupported)
            })
    }

    fn hold(&mut self, response: Result<Reply, Fault>, now: Instant) {
        let Some(mut running) = self.running.take() else {
            return;
        };
        running.timer.stop(now);
        let stream = self.stream.as_ref().map(|stream| stream.exchange);
        if take(&mut running.is_open) && stream != Some(running.exchange) {
            self.commands.push_back(match response {
                Ok(_) => Command::Release(running.exchange),
                Err(_) => Command::Abort(running.exchange),
            });
        }

        let connection = self.findings.about_connection();
        self.detection = Detection::Held(Box::new(Held {
            response,
            running,
            findings: replace(&mut self.findings, connection),
            protocol: self.protocol.clone(),
            affinity: take(&mut self.affinity),
            sessions: take(&mut self.sessions),
            deferred_failure: self.deferred_failure.take(),
        }));
        self.start_handshake(Era::Modern, now);
    }

    fn take_held(&mut self) -> Option<Box<Held>> {
        let detection = take(&mut self.detection);
        if let Detection::Held(held) = detection {
            return Some(held);
        }
        self.detection = detection;
        None
    }

    /// Continues with the held handshake. Returns `false` if there is none.
    pub(super) fn resume_held(&mut self, now: Instant) -> bool {
        let Some(held) = self.take_held() else {
            return false;
        };

        self.findings.append(held.findings);
        self.sessions.append(held.sessions);
        self.protocol = held.protocol;
        self.affinity = held.affinity;
        self.running = Some(held.running);
        self.deferred_failure = self.deferred_failure.take().or(held.deferred_failure);

        match held.response {
            Ok(reply) => self.handle_reply(reply, now),
            Err(fault) => self.fail(fault, now),
        }
        if let [discover, initialize, ..] = self.findings.steps.as_mut_slice() {
            move_connection(initialize, discover);
        }
        true
    }

    /// Gives a modern server its whole total timeout, by adding the time of the legacy handshake.
    pub(super) fn restore_total_timeout(&mut self) {
        let spent = match &self.detection {
            Detection::Held(held) => held.duration(),
            Detection::Unanswered => duration_of(&self.findings.steps),
            Detection::Inactive | Detection::Running | Detection::Discarding(_) => Duration::ZERO,
        };
        self.deadline = after(self.deadline, spent);
    }

    /// Switches to the held handshake, so that its session is closed next. Its steps are not
    /// reported.
    pub(super) fn discard_held(&mut self, now: Instant) {
        let Some(held) = self.take_held() else {
            return;
        };

        let reported = replace(&mut self.findings, held.findings);
        self.detection = Detection::Discarding(Box::new(reported));
        self.sessions = held.sessions;
        self.protocol = held.protocol;
        self.affinity = held.affinity;
        let version = held.response.as_ref().ok().and_then(negotiated_version);
        self.protocol.revision = version.and_then(|version| version.parse().ok());

        self.running = Some(held.running);
        self.succeed(None, now);
    }

    /// Restores the findings that [`Self::discard_held`] set aside.
    pub(super) fn finish_discarding(&mut self) {
        let Detection::Discarding(reported) = take(&mut self.detection) else {
            return;
        };
        let mut discarded = replace(&mut self.findings, *reported).steps;

        if let (Some(initialize), Some(discover)) =
            (discarded.first_mut(), self.findings.steps.first_mut())
        {
            move_connection(initialize, discover);
        }
        self.findings.untimed += duration_of(&discarded);
    }

    /// Returns `true` if `reason` shows that neither handshake gets a response.
    pub(super) fn is_second_timeout(&self, reason: Reason) -> bool {
        matches!(self.detection, Detection::Unanswered) && reason.is_timeout()
    }

    /// Detects the era again after the server has rejected the remembered one.
    pub(super) fn renegotiate(&mut self, now: Instant) {
        self.plan.known = None;
        if self.protocol.transport == Transport::HttpSse && !self.has_sent_initialize() {
            self.detection = Detection::Running;
            self.start_handshake(Era::Legacy, now);
        } else {
            self.start_handshake(Era::Modern, now);
        }
    }

    pub(super) fn has_sent_initialize(&self) -> bool {
        let ended = self.findings.steps.iter().map(|report| report.step);
        let mut steps = ended.chain(self.running.as_ref().map(|running| running.step));
        steps.any(|step| step == Step::Initialize)
    }
}

fn negotiated_version(reply: &Reply) -> Option<&str> {
    let result = reply.response.as_ref()?.outcome.as_ref().ok()?;
    result.get("protocolVersion")?.as_str()
}

fn is_from_old_server(reply: &Reply) -> bool {
    negotiated_version(reply).is_some_and(|version| {
        version == crate::results::PRERELEASE || version.parse().is_ok_and(is_old_revision)
    })
}

fn duration_of(steps: &[StepReport]) -> Duration {
    Duration::from_micros(steps.iter().map(|step| step.total_us).sum())
}

/// Attributes the time to connect to the report's first step, if that step reused the connection.
fn move_connection(from: &mut StepReport, first: &mut StepReport) {
    if from.warm || !first.warm {
        return;
    }

    for phase in [Phase::Dns, Phase::Connect, Phase::Tls] {
        if let Some(micros) = from.phases_us.remove(&phase) {
            from.total_us -= micros;
            first.total_us += micros;
            *first.phases_us.entry(phase).or_default() += micros;
        }
    }
    from.warm = true;
    first.warm = false;
}
