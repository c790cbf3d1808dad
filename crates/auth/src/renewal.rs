//! A state machine that decides when a credential's token is renewed, and what must be persisted
//! before a token is used. It has no clock, IO or randomness of its own.
//!
//! ```text
//! idle ─ due ─► Ask ─► token ─► Keep ─► persisted ─► idle, and the token may be used
//!                └► refusal ─► Keep, or exponential backoff
//! ```
//!
//! At most one token request is in flight, and none is sent while a result is not yet persisted. A
//! refresh token that has been replaced is therefore never sent again, which an authorization
//! server would treat as theft (RFC 9700 §4.14.2).
//!
//! A response can still be lost to a crash, a broken connection or a timeout. The old refresh token
//! is then tried again, and a rejection is reported.

mod record;
mod timing;
mod upstream;

use model::Reason;
use model::credential::CredentialState;

use crate::secret::Secret;
use crate::token::{Refusal, Token};
pub use record::{Access, Record, Refused};
use timing::{
    MAX_PASSING_ERROR, MIN_REJECTED_AGE, REFUSAL_DELAY, SHUTDOWN_RETRY_DELAY, TARGET_UP_DELAY,
};

/// Milliseconds since the Unix epoch.
pub type Ms = u64;

/// An action for the caller to perform.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Request a token, with this refresh token if the credential is a user's. Report the result
    /// with [`Renewal::handle_token`] or [`Renewal::handle_refusal`].
    Ask(Option<Secret>),
    /// Persist this record. Report the result with [`Renewal::handle_kept`] or
    /// [`Renewal::handle_not_kept`].
    Keep(Record),
}

/// A temporary failure that currently prevents renewal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trouble {
    /// The reason code of the latest failure.
    pub reason: Reason,
    /// A description of the latest failure, escaped for display.
    pub detail: String,
    /// The time of the first failure in this series.
    pub since: Ms,
}

#[derive(Debug)]
enum Phase {
    /// Waiting for the next renewal. `None` means that there will be none.
    Idle(Option<Ms>),
    /// A token request is in flight.
    Requesting,
    /// `record` must be persisted. `due` is the time of the next attempt, or `None` during a write.
    Persisting {
        record: Box<Record>,
        due: Option<Ms>,
    },
}

/// The renewal state of one credential.
#[derive(Debug)]
pub struct Renewal {
    is_user: bool,
    salt: u64,
    /// The latest persisted record.
    record: Record,
    phase: Phase,
    trouble: Option<Trouble>,
    /// The failures of the provider behind a proxy since the latest token.
    upstream_failure: Option<Trouble>,
    /// The number of consecutive failed token requests.
    failures: u32,
    /// The number of consecutive failed writes.
    write_failures: u32,
    /// When the token that the target last rejected was received.
    rejected: Option<Ms>,
    /// The number of consecutive tokens that were renewed because the target rejected them.
    rejections: u32,
    /// Whether the process is shutting down, so that no further tokens are requested.
    is_shutting_down: bool,
}

impl Renewal {
    /// Starts from a persisted `record`. `is_user` is `true` for a user's tokens and `false` for
    /// client credentials. `salt` seeds the jitter that spreads out simultaneous renewals.
    #[must_use]
    pub fn new(record: Record, is_user: bool, salt: u64, now: Ms) -> Self {
        let mut renewal = Self {
            is_user,
            salt,
            record,
            phase: Phase::Idle(None),
            trouble: None,
            upstream_failure: None,
            failures: 0,
            write_failures: 0,
            rejected: None,
            rejections: 0,
            is_shutting_down: false,
        };
        renewal.schedule_next(now);
        renewal
    }

    /// Retries a refused login at once, unless the refusal is final. The stored error may have passed,
    /// and a restart must not put the next attempt off.
    #[must_use]
    pub fn retrying_login(mut self, now: Ms) -> Self {
        if self.is_user && self.record.refused.is_some() {
            self.handle_replaced(now);
        }
        self
    }

    /// Returns the latest persisted record.
    #[must_use]
    pub const fn record(&self) -> &Record {
        &self.record
    }

    /// Returns the latest persisted access token, even if it has expired.
    #[must_use]
    pub const fn access(&self) -> Option<&Access> {
        self.record.access.as_ref()
    }

    /// Returns the failure that currently prevents renewal, if there is one.
    #[must_use]
    pub const fn trouble(&self) -> Option<&Trouble> {
        self.trouble.as_ref()
    }

    /// Returns `true` while a token request is in flight or its result is not yet persisted.
    #[must_use]
    pub const fn is_busy(&self) -> bool {
        !matches!(self.phase, Phase::Idle(_))
    }

    /// Returns the status of the credential.
    #[must_use]
    pub fn state(&self, now: Ms) -> CredentialState {
        self.record.state(self.trouble.is_some(), now)
    }

    /// Returns the action that is due at `now`, if there is one.
    pub fn poll_command(&mut self, now: Ms) -> Option<Command> {
        match &mut self.phase {
            Phase::Idle(Some(due)) if *due <= now && !self.is_shutting_down => {
                self.phase = Phase::Requesting;
                if self.rejected.is_none() || self.rejected != self.got_at() {
                    self.rejections = 0; // The target did not reject the current token.
                }
                Some(Command::Ask(self.record.refresh.clone()))
            }
            Phase::Persisting { record, due } if due.is_some_and(|due| due <= now) => {
                *due = None;
                Some(Command::Keep((**record).clone()))
            }
            Phase::Idle(_) | Phase::Requesting | Phase::Persisting { .. } => None,
        }
    }

    /// Returns when [`Self::poll_command`] should be called next.
    #[must_use]
    pub const fn poll_timeout(&self) -> Option<Ms> {
        match &self.phase {
            Phase::Idle(_) if self.is_shutting_down => None,
            Phase::Idle(due) | Phase::Persisting { due, .. } => *due,
            Phase::Requesting => None,
        }
    }

    /// Handles a successful token request.
    pub fn handle_token(&mut self, token: Token, now: Ms) {
        let Phase::Requesting = self.phase else {
            return; // No request is in flight.
        };
        self.failures = 0;
        self.trouble = None;
        self.upstream_failure = None;
        // A lifetime of zero would make the token useless, so treat it as unknown.
        let life = token.life.map(millis).filter(|life| *life > 0);
        let access = Access {
            token: token.access,
            got_at: now,
            ends_at: life.map(|life| now.saturating_add(life)),
        };
        // RFC 6749 §6: the old refresh token stays valid unless a new one is issued. Client
        // credentials never use a refresh token, even if the server sends one (§4.4.3).
        let refresh = token.refresh.filter(|_| self.is_user);
        self.persist(
            Record {
                refresh: refresh.or_else(|| self.record.refresh.clone()),
                access: Some(access),
                refused: None,
            },
            now,
        );
    }

    /// Handles a failed token request.
    pub fn handle_refusal(&mut self, refusal: Refusal, now: Ms) {
        let may_pass = refusal.reason != Reason::AuthCredentialRefused;
        self.handle_failure(refusal, may_pass, now);
    }

    /// Like [`Self::handle_refusal`], for an OAuth error that is not about the grant or the client.
    /// A login is retried with the ordinary delays, and counts as refused only if the error lasts.
    pub fn handle_passing_error(&mut self, refusal: Refusal, now: Ms) {
        let may_pass = self.is_user || refusal.reason != Reason::AuthCredentialRefused;
        self.handle_failure(refusal, may_pass, now);
    }

    fn handle_failure(&mut self, refusal: Refusal, may_pass: bool, now: Ms) {
        let Phase::Requesting = self.phase else {
            return;
        };

        // A new refresh token replaces the old one, even if it came with an error.
        let mut record = self.record.clone();
        let refresh = refusal.refresh.filter(|_| self.is_user);
        let is_rotated = refresh.is_some() && refresh != record.refresh;
        record.refresh = refresh.or(record.refresh);

        let mut since = now;
        if may_pass {
            self.failures = self.failures.saturating_add(1);
            // An outage before a rejection must not shorten the time that the rejection gets.
            let is_rejection = |reason| reason == Reason::AuthCredentialRefused;
            let known = self.trouble.take();
            let known =
                known.filter(|known| is_rejection(known.reason) == is_rejection(refusal.reason));
            since = known.map_or(now, |known| known.since);
            self.trouble = Some(Trouble {
                reason: refusal.reason,
                detail: refusal.detail.clone(),
                since,
            });
        } else {
            self.failures = 0;
            self.trouble = None;
        }

        let has_lasted = now.saturating_sub(since) >= MAX_PASSING_ERROR;
        if refusal.reason == Reason::AuthCredentialRefused && (!may_pass || has_lasted) {
            let known = self.record.refused.as_ref();
            record.refused = Some(Refused {
                reason: refusal.reason,
                detail: refusal.detail,
                since: known.map_or(since, |known| known.since),
                // Rejected client credentials are retried, because an operator may re-enable the
                // client.
                is_final: refusal.is_final && self.is_user && !is_rotated,
            });
        }

        if record == self.record {
            self.schedule_next(now);
        } else {
            self.persist(record, now);
        }
    }

    /// Reports that the record from [`Command::Keep`] was persisted.
    pub fn handle_kept(&mut self, now: Ms) {
        let phase = std::mem::replace(&mut self.phase, Phase::Idle(None));
        if let Phase::Persisting { record, .. } = phase {
            self.record = *record;
            self.write_failures = 0;
            self.schedule_next(now);
        } else {
            self.phase = phase;
        }
    }

    /// Reports that the record from [`Command::Keep`] could not be persisted. The write is retried.
    pub fn handle_not_kept(&mut self, now: Ms) {
        let delay = if self.is_shutting_down {
            SHUTDOWN_RETRY_DELAY
        } else {
            self.backoff(self.write_failures.saturating_add(1))
        };
        if let Phase::Persisting { due, .. } = &mut self.phase {
            self.write_failures = self.write_failures.saturating_add(1);
            *due = Some(now.saturating_add(delay));
        }
    }

    /// Reports that the credential was replaced. A new token is requested immediately, and the old
    /// token is used until it arrives.
    pub fn handle_replaced(&mut self, now: Ms) {
        if self.can_request()
            && let Phase::Idle(due) = &mut self.phase
        {
            *due = Some(now);
        }
    }

    /// Reports that the target has accepted the current token. New tokens evidently help, so the
    /// delay of early renewals returns to its minimum.
    pub const fn handle_accepted(&mut self) {
        self.rejections = 0;
    }

    /// Reports that the target rejected an unexpired token in a probe that started at `began`. Each
    /// token triggers at most one early renewal.
    pub fn handle_rejected(&mut self, began: Ms, now: Ms) {
        let Some(got_at) = self.got_at() else {
            return;
        };
        // If the clock was set back, the token is older than it appears.
        let received_at = if got_at > now { 0 } else { got_at };
        // Ignore probes that used an earlier token, and keep backing off after a refusal.
        if began < received_at || self.record.refused.is_some() || !self.can_request() {
            return;
        }
        if self.failures > 0 {
            let soon = now.saturating_add(self.jittered(TARGET_UP_DELAY));
            if let Phase::Idle(Some(due)) = &mut self.phase {
                *due = soon.min(*due);
            }
            return;
        }
        self.rejected = Some(got_at);
        let min_age = (MIN_REJECTED_AGE << self.rejections.min(16)).min(REFUSAL_DELAY);
        let is_young = began - received_at < min_age;
        if let Phase::Idle(due) = &mut self.phase
            && due.is_none_or(|due| due > now)
            && !is_young
        {
            self.rejections = self.rejections.saturating_add(1);
            *due = Some(now);
        }
    }

    /// Starts shutdown. No further tokens are requested, and a failed write is retried immediately.
    pub fn handle_leaving(&mut self, now: Ms) {
        self.is_shutting_down = true;
        if let Phase::Persisting { due: Some(due), .. } = &mut self.phase {
            *due = now;
        }
    }

    fn got_at(&self) -> Option<Ms> {
        self.record.access.as_ref().map(|access| access.got_at)
    }

    /// Returns `false` after a permanent refusal, or if a user's credential has no refresh token.
    fn can_request(&self) -> bool {
        let refused = self.record.refused.as_ref();
        let is_over = refused.is_some_and(|refused| refused.is_final);
        !is_over && (!self.is_user || self.record.refresh.is_some())
    }

    fn persist(&mut self, record: Record, now: Ms) {
        self.phase = Phase::Persisting {
            record: Box::new(record),
            due: Some(now),
        };
    }

    fn schedule_next(&mut self, now: Ms) {
        let due = if !self.can_request() {
            None
        } else if self.failures > 0 {
            Some(self.retry_time(now))
        } else if self.record.refused.is_some() {
            Some(now.saturating_add(self.jittered(REFUSAL_DELAY)))
        } else {
            Some(
                self.record
                    .access
                    .as_ref()
                    .map_or(now, |access| self.renewal_time(access)),
            )
        };
        self.phase = Phase::Idle(due);
    }
}

fn millis(life: std::time::Duration) -> Ms {
    u64::try_from(life.as_millis()).unwrap_or(Ms::MAX)
}

#[cfg(test)]
mod tests;
