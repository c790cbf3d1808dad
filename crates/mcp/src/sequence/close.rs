//! Closes a probe's streams and sessions.

use std::time::{Duration, Instant};

use model::internal::is_old_revision;
use model::{CheckId, Era, Reason, Step};

use super::Sequence;
use crate::exchange::Command;

/// How long the server gets to notice that the `GET` stream has closed. The Python SDK logs a stack
/// trace if it handles `DELETE` first, as it can after a stall that outlasts this pause.
const CLOSE_PAUSE: Duration = Duration::from_millis(250);

impl Sequence {
    /// Drops the event streams and starts closing sessions, after which the probe is done.
    pub(super) fn close(&mut self, now: Instant) {
        self.teardown.is_closing = true;
        let had_stream = self.listener.may_be_accepted() || self.plan.idle.is_some();
        self.close_listener();
        self.close_stream();
        self.note_fatal_delete();

        if had_stream && self.sessions.has_open() {
            let pause = CLOSE_PAUSE.min(self.plan.close_timeout / 4);
            self.teardown.pause = Some(now..now + pause);
        } else {
            self.close_next(now);
        }
    }

    /// Notes a known bug of the Python SDK, which names its own version and issues hexadecimal UUIDs.
    /// The session is closed anyway, because these versions never expire one.
    fn note_fatal_delete(&mut self) {
        let (Some(server), Some(session)) = (&self.findings.server, &self.protocol.session) else {
            return;
        };
        let is_affected = self.findings.revision.is_some_and(is_old_revision)
            && (server.version.starts_with("1.8.") || server.version.starts_with("1.9."))
            && session.len() == 32
            && session.as_bytes().iter().all(u8::is_ascii_hexdigit);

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

    /// Ends the pause before `DELETE` if it is over. Returns `true` if it did.
    pub(super) fn finish_pause(&mut self, now: Instant) -> bool {
        let Some(pause) = self.teardown.pause.take_if(|pause| pause.end <= now) else {
            return false;
        };
        self.findings.untimed += now.saturating_duration_since(pause.start);
        // Callers budget for the close timeout alone.
        self.plan.close_timeout -= pause.end.saturating_duration_since(pause.start);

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
