//! The state of a probe's end: the sessions that it must close, and its clean-up and cancellation.

use std::ops::Range;
use std::time::{Duration, Instant};

use http::HeaderValue;

use crate::limits::MAX_SESSIONS;

/// The sessions that the server has issued and the probe has not closed.
#[derive(Debug, Default)]
pub(super) struct Sessions {
    open: Vec<HeaderValue>,
    /// Session ids that the server issued although the probe did not open a session.
    stray: Vec<HeaderValue>,
    is_closing_stray: bool,
    is_lost: bool,
}

impl Sessions {
    /// Adds the probe's own session. Returns `false` if there are too many.
    pub(super) fn adopt(&mut self, id: &HeaderValue) -> bool {
        let has_room = self.open.len() < MAX_SESSIONS;
        if has_room {
            self.remove_stray(id);
            self.open.push(id.clone());
        }
        has_room
    }

    /// Adds a session that a trial opened. Returns `false` if an open session has the same id.
    pub(super) fn add_trial(&mut self, id: HeaderValue) -> bool {
        let is_fresh = !self.open.contains(&id);
        // Closing the first session with this id also closes the second.
        self.is_lost |= !is_fresh;
        if self.open.len() < MAX_SESSIONS {
            self.open.push(id);
        }
        is_fresh
    }

    /// Adds a stray session, which is closed but never used. The Python SDKs create one for a request
    /// that they reject, and the C# SDKs for every request without a session id.
    pub(super) fn add_stray(&mut self, id: HeaderValue) {
        let is_known = self.open.contains(&id) || self.stray.contains(&id);
        if !is_known && self.stray.len() < MAX_SESSIONS {
            self.stray.push(id);
        }
    }

    /// Adopts the open sessions of `other`.
    pub(super) fn append(&mut self, other: Self) {
        for id in other.open {
            self.adopt(&id);
        }
    }

    pub(super) fn remove_stray(&mut self, id: &HeaderValue) {
        self.stray.retain(|stray| stray != id);
    }

    pub(super) const fn mark_lost(&mut self) {
        self.is_lost = true;
    }

    pub(super) const fn has_open(&self) -> bool {
        !self.open.is_empty()
    }

    /// Removes the session that is closed next.
    pub(super) fn next_to_close(&mut self) -> Option<HeaderValue> {
        self.is_closing_stray = self.open.is_empty();
        self.open.pop().or_else(|| self.stray.pop())
    }

    /// Returns whether the server may not know the session that is being closed.
    pub(super) const fn may_be_closed(&self) -> bool {
        self.is_lost || self.is_closing_stray
    }
}

/// How far a probe has ended. After a failure it runs its cleanup calls, and then closes its sessions.
#[derive(Debug, Default)]
pub(super) struct Teardown {
    pub(super) is_cleaning_up: bool,
    pub(super) is_closing: bool,
    /// The current wait for the server to notice that the `GET` stream or the session has ended.
    pub(super) pause: Option<Range<Instant>>,
    /// The deadline for cleanup calls, set when the probe fails.
    cleanup_deadline: Option<Instant>,
    /// The deadline for all remaining work, set when the probe is cancelled.
    cancel_deadline: Option<Instant>,
}

impl Teardown {
    /// Sets the deadline for cleanup calls unless there is one, and returns the one that applies.
    pub(super) fn limit_cleanup(&mut self, until: Instant) -> Instant {
        *self.cleanup_deadline.get_or_insert(until)
    }

    /// Limits the current stage to `until`. Closing gets `closing_time` more if it has not begun.
    pub(super) fn cancel(&mut self, until: Instant, closing_time: Duration) {
        if self.is_closing {
            self.cancel_deadline = Some(until);
        } else {
            self.cleanup_deadline = Some(self.limit_cleanup(until).min(until));
            self.cancel_deadline = Some(until + closing_time);
        }
    }

    pub(super) const fn is_cancelled(&self) -> bool {
        self.cancel_deadline.is_some()
    }

    /// Returns the deadline of the cleanup calls or of closing, if one applies.
    pub(super) const fn deadline(&self) -> Option<Instant> {
        if self.is_closing {
            self.cancel_deadline
        } else {
            self.cleanup_deadline
        }
    }
}
