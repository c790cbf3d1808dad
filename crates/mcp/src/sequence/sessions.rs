//! Tracks the session ids that a server issues, so that the probe can use one and close them all.

use http::HeaderValue;
use model::{CheckId, Client, Era, Step};

use super::Sequence;
use crate::exchange::Head;
use crate::limits::MAX_SESSION_ID_BYTES;

impl Sequence {
    /// Records the session id in the current response.
    pub(super) fn record_session(&mut self, head: &Head) {
        let session = head.headers.get(crate::request::SESSION_ID).cloned();
        let Some(running) = self.running.as_mut() else {
            return;
        };
        running.session.clone_from(&session);
        let trial = running.trial.as_ref();
        let opens = trial.is_some_and(|trial| trial.opens_session);
        let may_create_stray = running.step == Step::Discover || trial.is_some();
        // Only a successful `initialize` opens a session. Some servers also put a new id on errors.
        if running.step == Step::Initialize && head.is_success() {
            self.adopt_session(session);
        } else if let Some(id) = session.filter(is_usable) {
            if opens && head.is_success() {
                let is_fresh = self.sessions.add_trial(id);
                let detail = "the server reused the id of an open session for a new session";
                self.findings
                    .demand(is_fresh, CheckId::InitSessionAscii, Step::Strict, detail);
            } else if may_create_stray {
                self.sessions.add_stray(id);
            }
        }
    }

    /// Stops tracking the current response's session id. The server turned out to be modern, so
    /// there is no session to close.
    pub(super) fn untrack_stray_session(&mut self) {
        if let Some(id) = self.running.as_ref().and_then(|it| it.session.as_ref()) {
            self.sessions.remove_stray(id);
        }
    }

    /// Checks that a modern response has no session id.
    pub(super) fn check_stateless(&mut self) {
        if let Some(running) = self
            .running
            .as_ref()
            .filter(|_| self.protocol.era == Era::Modern)
        {
            let (has_id, step) = (running.session.is_some(), running.step);
            let detail =
                "the response has an Mcp-Session-Id header, but the modern era has no sessions";
            self.findings
                .demand(!has_id, CheckId::HttpNoSession, step, detail);
        }
    }

    /// Adopts the session from a 2xx `initialize` response, even if its body turns out to be
    /// invalid.
    fn adopt_session(&mut self, session: Option<HeaderValue>) {
        let Some(id) = session else {
            return;
        };
        let visible = id.as_bytes().iter().all(|b| (0x21..=0x7e).contains(b));
        self.findings.demand(
            visible && is_usable(&id),
            CheckId::InitSessionAscii,
            Step::Initialize,
            "the session id is empty, too long or not visible ASCII",
        );
        if !id.as_bytes().is_ascii() {
            let (check, cause) = (CheckId::InitSessionAscii, "the session id is not ASCII");
            self.findings
                .break_clients(&[Client::Python], check, Step::Initialize, cause);
        }
        if is_usable(&id) && self.sessions.adopt(&id) {
            self.protocol.session = Some(id);
        }
    }
}

fn is_usable(id: &HeaderValue) -> bool {
    !id.is_empty() && id.len() <= MAX_SESSION_ID_BYTES
}
