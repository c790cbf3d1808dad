//! Handles the responses to `server/discover` and `initialize`, and switches between eras.

use std::time::Instant;

use model::{CheckId, Client, Era, Reason, Revision, Step, Transport};

use super::requests::ExtraParams;
use super::{Detection, Sequence};
use crate::negotiate::{self, EraEvidence, InitializeFallback};
use crate::reply::{Fault, Reply};
use crate::{classify, results};

impl Sequence {
    pub(super) fn handle_discover_reply(&mut self, reply: Reply, now: Instant) {
        let step = Step::Discover;
        let found = negotiate::classify_discover(&reply);
        if let Some(running) = self.running.as_mut() {
            let error = reply
                .response
                .as_ref()
                .and_then(|r| r.outcome.as_ref().err());
            running.rpc_code = error.and_then(|error| error.code);
        }
        match found {
            EraEvidence::Modern(revision) => {
                // The era is now confirmed, so an earlier failure is no longer relevant.
                self.deferred_failure = None;
                let Some(Ok(result)) = reply.response.map(|response| response.outcome) else {
                    return;
                };
                match results::discover(&result, &mut self.findings) {
                    Ok(facts) => {
                        self.restore_total_timeout();
                        self.check_readable(step);
                        self.check_stateless();
                        self.untrack_stray_session();
                        self.announced = facts.announced;
                        self.findings.server = facts.server;
                        self.findings.collector.set_instructions(&result);
                        self.identify(step, &result);
                        self.findings.pass(CheckId::EraAnswered);
                        self.record_negotiation(Era::Modern, revision);
                        self.succeed(negotiate::discover_detail(&result), now);
                        self.advance(step, now);
                    }
                    // Clients ignore an invalid result and try the legacy handshake.
                    Err(fault) if self.may_change_era() && !self.has_retried_handshake => {
                        self.has_retried_handshake = true;
                        self.try_legacy_after(fault, now);
                    }
                    Err(fault) => self.fail(fault, now),
                }
            }
            EraEvidence::RetryWith(revision) if !self.has_retried_handshake => {
                self.has_retried_handshake = true;
                self.protocol.revision = Some(revision);
                self.release(now);
                self.send_follow_up(ExtraParams::Empty);
            }
            EraEvidence::Legacy if self.plan.era == model::EraPolicy::Auto => {
                self.findings.pass(CheckId::EraAnswered);
                let status = || reply.head.status.to_string();
                let summary = reply
                    .rpc_error()
                    .map_or_else(status, classify::describe_error);
                self.succeed(Some(format!("not a modern-era response: {summary}")), now);
                self.fall_back_to_legacy(now);
            }
            EraEvidence::Ambiguous if self.may_change_era() => {
                let fault = classify::from_status(&reply, self.context(step));
                self.try_legacy_after(fault, now);
            }
            EraEvidence::Intercepted if self.may_deny_only_discover(&reply) => {
                let fault = self.rejection_fault(&reply, step);
                self.defer_failure(fault, now);
                self.fall_back_to_legacy(now);
            }
            EraEvidence::RetryWith(_)
            | EraEvidence::Legacy
            | EraEvidence::ModernRejected
            | EraEvidence::ModernUnsupported
            | EraEvidence::Intercepted
            | EraEvidence::Ambiguous => self.discover_failed(&reply, &found, now),
        }
    }

    fn discover_failed(&mut self, reply: &Reply, found: &EraEvidence, now: Instant) {
        let mut fault = if reply.head.is_success() && reply.diagnosis.is_none() {
            match reply.rpc_error() {
                Some(error) if *found == EraEvidence::ModernRejected => Fault::new(
                    classify::from_rpc_error(error, self.context(Step::Discover)),
                    CheckId::RpcNoError,
                    classify::describe_error(error),
                ),
                error => Fault::new(
                    Reason::McpVersionUnsupported,
                    CheckId::DiscVersionListed,
                    error.map_or_else(
                        || {
                            "the server and the probe have no protocol revision in common"
                                .to_owned()
                        },
                        classify::describe_error,
                    ),
                ),
            }
        } else {
            self.rejection_fault(reply, Step::Discover)
        };
        if matches!(found, EraEvidence::Legacy | EraEvidence::ModernUnsupported) {
            fault.reason = Reason::McpVersionUnsupported;
            if matches!(found, EraEvidence::Legacy) {
                fault.detail = format!("the server uses the legacy era: {}", fault.detail);
            }
        }
        let result = reply
            .response
            .as_ref()
            .and_then(|response| response.outcome.as_ref().ok());
        if let Some(advice) =
            result.and_then(|result| classify::upgrade_advice(&result["supportedVersions"]))
        {
            fault.detail = advice;
        }

        let is_modern = matches!(
            found,
            EraEvidence::ModernRejected | EraEvidence::ModernUnsupported
        );
        if !is_modern || !self.may_change_era() || self.has_retried_handshake {
            return self.fail(fault, now);
        }
        // The server may also support the legacy era, which clients would then use.
        self.has_retried_handshake = true;
        if negotiate::lists_no_legacy_revision(reply) {
            let cause = format!("server/discover fails: {}", fault.detail);
            self.degrade_later(
                &[Client::Python],
                CheckId::EraAnswered,
                Step::Discover,
                cause,
            );
        }
        self.try_legacy_after(fault, now);
    }

    /// Tries the legacy handshake after `server/discover` has failed. The TypeScript client starts
    /// with that handshake. The Python client falls back to it, but not after a network error.
    pub(super) fn try_legacy_after(&mut self, fault: Fault, now: Instant) {
        let (id, step) = (CheckId::EraAnswered, Step::Discover);
        self.findings.violate(id, step, &fault.detail);
        let is_stream = self.running.as_ref().is_some_and(|r| r.reader.is_stream());
        if matches!(fault.reason, Reason::TcpReset | Reason::HttpConnClosed) && !is_stream {
            let cause = "the server drops the connection on server/discover; respond to unknown \
                         methods with an error";
            self.degrade_later(&[Client::Python], id, step, cause.to_owned());
        }
        self.defer_failure(fault, now);
        self.fall_back_to_legacy(now);
    }

    /// Falls back from `server/discover` to the legacy handshake.
    fn fall_back_to_legacy(&mut self, now: Instant) {
        self.plan.known = None;
        if self.resume_held(now) {
            return;
        }

        self.protocol.era = Era::Legacy;
        self.protocol.revision = None;
        self.start(Step::Initialize, now);
    }

    /// Changes the detail of the `discover` step to "legacy server", once a successful `initialize`
    /// has confirmed that.
    pub(super) fn label_legacy_server(&mut self) {
        let mut steps = self.findings.steps.iter_mut();
        let discover = steps.find(|step| step.step == Step::Discover && step.reason.is_none());
        if let Some(discover) = discover {
            discover.detail = Some("legacy server".to_owned());
        }
    }

    pub(super) fn handle_initialize_rejection(&mut self, reply: &Reply, now: Instant) {
        let is_auto = self.plan.era == model::EraPolicy::Auto;
        let mut fault = self.initialize_fault(reply);
        match negotiate::initialize_fallback(reply, self.offered()) {
            InitializeFallback::SwitchToModern if is_auto && !self.has_retried_handshake => {
                self.has_retried_handshake = true;
                self.detection = Detection::Inactive;
                self.deferred_failure = None;
                self.succeed(Some("modern server".to_owned()), now);
                self.plan.known = None;
                self.protocol.era = Era::Modern;
                self.protocol.session = None;
                self.protocol.revision = Some(Revision::NEWEST_MODERN);
                self.start(Step::Discover, now);
            }
            InitializeFallback::NoNegotiation(revision) => {
                fault.detail = format!(
                    "{}; clients offer {} and do not retry, so the server must return a result \
                     with {revision} instead",
                    model::text::line(&fault.detail, 90),
                    self.offered()
                );
                self.findings
                    .violate(CheckId::InitVersionEcho, Step::Initialize, &fault.detail);
                self.fail(fault, now);
            }
            InitializeFallback::TryStream if !self.was_denied_access() => {
                self.defer_failure(fault, now);
                self.protocol.transport = Transport::HttpSse;
                self.start(Step::Stream, now);
            }
            InitializeFallback::SwitchToModern
            | InitializeFallback::TryStream
            | InitializeFallback::GiveUp => self.fail(fault, now),
        }
    }

    fn initialize_fault(&mut self, reply: &Reply) -> Fault {
        let context = self.context(Step::Initialize);
        let error = reply
            .response
            .as_ref()
            .and_then(|r| r.outcome.as_ref().err());
        if let (Some(error), Some(running)) = (error, self.running.as_mut()) {
            running.rpc_code = error.code;
        }
        match error {
            Some(error) if reply.head.is_success() && reply.diagnosis.is_none() => Fault::new(
                classify::from_rpc_error(error, context),
                CheckId::RpcNoError,
                classify::describe_error(error),
            ),
            _ => self.rejection_fault(reply, Step::Initialize),
        }
    }
}
