//! Closes a probe's streams and sessions.

use std::time::{Duration, Instant};

use model::{CheckId, Era, Reason, Step, is_old_revision};

use super::Sequence;
use crate::exchange::Command;

/// How long the server gets to notice that the `GET` stream has closed, or to end it after `DELETE`.
const CLOSE_PAUSE: Duration = Duration::from_millis(250);

impl Sequence {
    /// Drops the event streams and starts closing sessions, after which the probe is done.
    pub(super) fn close(&mut self, now: Instant) {
        self.teardown.is_closing = true;
        let had_stream = self.listener.may_be_accepted() || self.plan.idle.is_some();
        let deletes_first = self.deletes_first();
        if !deletes_first {
            self.close_listener();
        }
        self.close_stream();
        self.note_fatal_delete();

        if had_stream && self.sessions.has_open() && !deletes_first {
            self.pause(now);
        } else {
            self.close_next(now);
        }
    }

    /// Returns whether to end the session while its `GET` stream is open.
    ///
    /// A rate limit may count an aborted stream as a failed request. The Python SDK logs a stack trace
    /// in this order, so it gets it only if its limit counts nothing but failures.
    fn deletes_first(&self) -> bool {
        let quota = &self.findings.quota;
        quota.has_limit
            && self.sessions.has_open()
            && self.listener.is_open()
            && (quota.counts_only_failures() || !self.has_python_session())
    }

    /// Returns whether the session ID is a hexadecimal UUID, as the Python SDK issues.
    fn has_python_session(&self) -> bool {
        self.protocol.session.as_ref().is_some_and(|session| {
            session.len() == 32 && session.as_bytes().iter().all(u8::is_ascii_hexdigit)
        })
    }

    fn pause(&mut self, now: Instant) {
        let pause = CLOSE_PAUSE.min(self.plan.close_timeout / 4);
        self.teardown.pause = Some(now..now + pause);
    }

    /// Notes a known bug of the Python SDK, which names its own version.
    /// The session is closed anyway, because these versions never expire one.
    fn note_fatal_delete(&mut self) {
        let Some(server) = &self.findings.server else {
            return;
        };
        let is_affected = self.findings.revision.is_some_and(is_old_revision)
            && (server.version.starts_with("1.8.") || server.version.starts_with("1.9."))
            && self.has_python_session();

        if is_affected {
            let detail = "this looks like Python's mcp 1.8 or 1.9; with a recent anyio, any client's \
                          DELETE, including this probe's, breaks it until it is restarted; upgrade to \
                          mcp 1.10 or pin anyio 4.10";
            self.findings
                .violate(CheckId::SessDelete, Step::Close, detail);
        }
    }

    /// Drops the HTTP+SSE stream, if it is open.
    pub(super) fn close_stream(&mut self) {
        if let Some(stream) = self.stream.take() {
            self.commands.push_back(Command::Abort(stream.exchange));
        }
    }

    /// Ends the pause before or after `DELETE` if it is over. Returns `true` if it did.
    pub(super) fn finish_pause(&mut self, now: Instant) -> bool {
        let Some(pause) = self.teardown.pause.take_if(|pause| pause.end <= now) else {
            return false;
        };
        self.findings.untimed += now.saturating_duration_since(pause.start);
        // Callers budget for the close timeout alone.
        self.plan.close_timeout -= pause.end.saturating_duration_since(pause.start);

        self.close_listener();
        self.close_next(now);
        true
    }

    /// Starts closing the next session, if there is one.
    fn close_next(&mut self, now: Instant) {
        let session = self.sessions.next_to_close().or_else(|| {
            self.discard_held(now);
            self.sessions.next_to_close()
        });
        let Some(session) = session else {
            if self.listener.is_open() {
                return self.pause(now);
            }
            return self.finish_discarding();
        };

        // Sessions exist only in the legacy era, so use it even if the server is modern.
        self.protocol.era = Era::Legacy;
        self.protocol
            .revision
            .take_if(|revision| revision.era() == Era::Modern);
        self.protocol.session = Some(session);
        self.start(Step::Close, now);
    }

    /// Ends a `close` step. A failure is recorded as a violation of `sess.delete` but does not fail
    /// the step sequence.
    pub(super) fn finish_close(&mut self, detail: &str, failed: Option<Reason>, now: Instant) {
        if failed.is_some() {
            self.findings
                .violate(CheckId::SessDelete, Step::Close, detail);
        }
        self.end_step(failed, Some(detail.to_owned()), now);
        self.close_next(now);
    }
}
