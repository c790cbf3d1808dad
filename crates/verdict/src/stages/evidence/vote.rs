//! The vote of one agent on one level.
//!
//! A mesh can hold ten million votes, so the history of failures and pauses is boxed and allocated
//! only when needed.

use std::num::NonZeroU32;

use model::{CallLimit, Reason, Step};

use super::FAILURE_MEMORY;
use crate::Ms;
use crate::labels::Harm;

/// Consecutive failures needed for a persistent fault.
const PERSISTENT_FAILURES: u32 = 3;
/// Time that those failures must span.
const PERSISTENT_DURATION: Ms = 12_000;
/// Consecutive successes that end a persistent fault.
const RECOVERY_SUCCESSES: u16 = 3;
/// How long a vote can stay valid during a pause. This equals the longest pause that an agent
/// accepts from a target.
const MAX_PAUSE_EXTENSION: Ms = 3_600_000;

/// What one probe showed about one level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Observation {
    /// No result yet.
    #[default]
    Nothing,
    /// Success.
    Ok(Checks),
    /// Failure.
    Fail { step: Step, reason: Reason },
    /// The server responded, but denied access or rate-limited the agent.
    Refused { step: Step, reason: Reason },
}

/// The result of the checks of severity `degrade` in a successful probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Checks {
    Passed,
    /// Only the tool list is not as approved or required.
    Contract,
    /// The only failed check is that a certificate expires soon.
    Certificate,
    /// The probe could not complete a call, and users notice no failed check.
    Limited(CallLimit),
    /// Only checks that users do not notice have failed.
    Unnoticed(Option<Harm>),
    Failed(Option<Harm>),
}

impl Observation {
    /// Returns whether the target asked for a credential. If the monitor has none, that can be all that
    /// a working server ever says.
    pub(crate) const fn is_challenge(self) -> bool {
        matches!(self, Self::Refused { reason, .. } if matches!(reason, Reason::AuthRequired | Reason::AuthMalformed))
    }

    pub(crate) const fn harm(self) -> Option<Harm> {
        if let Self::Ok(Checks::Unnoticed(harm) | Checks::Failed(harm)) = self {
            harm
        } else {
            None
        }
    }

    pub(crate) const fn call_limit(self) -> Option<CallLimit> {
        if let Self::Ok(Checks::Limited(limit)) = self {
            Some(limit)
        } else {
            None
        }
    }

    pub(crate) const fn fails_only_contract(self) -> bool {
        matches!(self, Self::Ok(Checks::Contract))
    }

    pub(crate) const fn fails_only_certificate(self) -> bool {
        matches!(self, Self::Ok(Checks::Certificate))
    }

    pub(crate) const fn is_ok(self) -> bool {
        matches!(self, Self::Ok(_))
    }

    pub(crate) const fn is_fail(self) -> bool {
        matches!(self, Self::Fail { .. })
    }

    pub(crate) const fn is_timeout(self) -> bool {
        matches!(self, Self::Fail { reason, .. } if reason.is_timeout())
    }

    pub(crate) const fn is_limited(self) -> bool {
        matches!(self.error(), Some((_, Reason::RateLimited)))
    }

    /// Returns whether a rate limit stopped the probe before its tool calls.
    pub(crate) const fn is_limited_before_calls(self) -> bool {
        self.is_limited() && !matches!(self.error(), Some((Step::ToolsCall, _)))
    }

    /// Returns whether the server refused the agent for a reason other than rate limiting.
    pub(crate) const fn is_denied(self) -> bool {
        matches!(self, Self::Refused { .. }) && !self.is_limited()
    }

    /// Returns the step and reason of a failure or refusal.
    pub(crate) const fn error(self) -> Option<(Step, Reason)> {
        match self {
            Self::Fail { step, reason } | Self::Refused { step, reason } => Some((step, reason)),
            Self::Nothing | Self::Ok(_) => None,
        }
    }
}

/// The vote of one agent on one level.
#[derive(Debug, Clone, Default)]
pub(crate) struct Vote {
    pub(crate) observation: Observation,
    /// Whether the last self-test had enough evidence to rule out the agent's own network.
    pub(crate) is_fully_attested: bool,
    /// Number of consecutive successes.
    pub(crate) oks: u16,
    /// When the result was received.
    received: Ms,
    /// Milliseconds from the start of the probe to `received`.
    age: u32,
    /// For a success, milliseconds since the start of the previous successful probe, if any.
    before: Option<NonZeroU32>,
    history: Option<Box<History>>,
}

/// A vote's recent failures, refusals and pauses.
#[derive(Debug, Clone, Default)]
struct History {
    /// Number of consecutive failures or denials.
    fails: u32,
    /// Start of the first probe of that streak.
    first_fail: Ms,
    /// Failures of the streak that started after the first one had been received. Results that
    /// an agent buffered without a connection count once.
    connected_fails: u32,
    /// When the first and the last of those failures were received.
    connected: (Ms, Ms),
    /// Start of the last failed probe, even if its streak has ended.
    last_fail: Option<Ms>,
    /// Start of the last successful probe. Used while the current vote is not a success.
    last_ok: Option<Ms>,
    /// When a slot was last skipped because of a pause. The vote's lifetime counts from this time.
    skipped_at: Ms,
    /// Since when the agent has been rate-limited.
    limited_since: Option<Ms>,
    /// Whether the fault is persistent (rule `Persistent`).
    is_persistent: bool,
    /// Whether the last probe of the streak was denied rather than failed.
    is_denied: bool,
}

impl Vote {
    /// Updates the vote with a new observation.
    pub(crate) fn record(
        &mut self,
        observation: Observation,
        began: Ms,
        received: Ms,
        ttl: Ms,
        is_fully_attested: bool,
    ) {
        if received.saturating_sub(self.refreshed_at()) > ttl {
            // An expired vote does not continue a streak.
            *self = Self::default();
        }
        let last_ok = self.last_ok();
        if began < self.began() {
            // A later probe has overtaken this one, which can only move the start of its streak.
            let is_in_streak = observation.is_fail() && last_ok < Some(began);
            if let Some(history) = self.history.as_mut().filter(|_| is_in_streak) {
                history.first_fail = history.first_fail.min(began);
            }
            return;
        }
        if observation.is_limited() {
            // A rate limit neither starts nor ends a streak.
            let history = self.history.get_or_insert_default();
            history.last_ok = last_ok;
            history.limited_since.get_or_insert(began);
            self.observation = observation;
            self.set_time(began, received);
            return;
        }
        if observation.is_ok() {
            self.oks = self.oks.saturating_add(1);
            let before =
                last_ok.and_then(|before| u32::try_from(began.saturating_sub(before)).ok());
            self.before = before.and_then(|before| NonZeroU32::new(before.max(1)));
            if let Some(history) = &mut self.history {
                (history.fails, history.is_denied) = (0, false);
                history.is_persistent &= self.oks < RECOVERY_SUCCESSES;
            }
        } else {
            self.oks = 0;
            let history = self.history.get_or_insert_default();
            history.last_ok = last_ok;
            let was_denied = std::mem::replace(&mut history.is_denied, !observation.is_fail());
            if observation.is_fail() && was_denied {
                // A denial is a response, so a failure after it starts a new streak.
                (history.fails, history.is_persistent) = (0, false);
            }
            history.record_failure(began, received);
        }
        if let Some(history) = &mut self.history {
            history.limited_since = None;
        }
        self.observation = observation;
        if !observation.is_ok() {
            self.is_fully_attested = is_fully_attested;
        }
        self.set_time(began, received);
    }

    fn set_time(&mut self, began: Ms, received: Ms) {
        self.received = received;
        self.age = u32::try_from(received.saturating_sub(began)).unwrap_or(u32::MAX);
    }

    /// Returns the start of the probe that produced the vote.
    pub(crate) fn began(&self) -> Ms {
        self.received.saturating_sub(Ms::from(self.age))
    }

    /// Returns the number of consecutive failures or denials.
    pub(crate) fn fails(&self) -> u32 {
        self.history.as_ref().map_or(0, |history| history.fails)
    }

    /// Returns how many failures of the streak show that the agent was connected, and the time from
    /// the receipt of the first to that of the last.
    pub(crate) fn connected_failures(&self) -> (u32, Ms) {
        let history = self.history.as_ref().filter(|history| history.fails > 0);
        history.map_or((0, 0), |history| {
            let (first, last) = history.connected;
            (history.connected_fails, last.saturating_sub(first))
        })
    }

    /// Makes [`Self::connected_failures`] count from the next failure.
    pub(super) fn clear_connected_failures(&mut self) {
        if let Some(history) = &mut self.history {
            (history.connected_fails, history.connected) = (0, (0, 0));
        }
    }

    /// Returns the start of the first probe of the failure streak.
    pub(crate) fn first_fail(&self) -> Ms {
        self.history
            .as_ref()
            .map_or(0, |history| history.first_fail)
    }

    /// Returns the start of the last failed probe, even if its streak has ended.
    pub(crate) fn last_fail(&self) -> Option<Ms> {
        self.history.as_ref()?.last_fail
    }

    /// Returns the start of the last successful probe.
    pub(crate) fn last_ok(&self) -> Option<Ms> {
        if self.observation.is_ok() {
            Some(self.began())
        } else {
            self.history.as_ref()?.last_ok
        }
    }

    /// If the vote is a success, returns the start of the successful probe before it.
    pub(crate) fn ok_before(&self) -> Option<Ms> {
        let before = self.before.filter(|_| self.observation.is_ok())?;
        Some(self.began().saturating_sub(Ms::from(before.get())))
    }

    /// Returns whether the fault is persistent (rule `Persistent`).
    pub(crate) fn is_persistent(&self) -> bool {
        let history = self.history.as_ref();
        history.is_some_and(|history| history.is_persistent)
    }

    /// Returns since when the agent has been rate-limited.
    pub(crate) fn limited_since(&self) -> Option<Ms> {
        self.history.as_ref()?.limited_since
    }

    /// Restarts the failure streak at the latest probe, so that a continuing failure counts as new.
    pub(crate) fn restart_streak(&mut self) {
        let began = self.began();
        self.clear_connected_failures();
        if let Some(history) = &mut self.history {
            history.is_persistent = false;
            history.fails = history.fails.min(1);
            history.first_fail = began;
        }
    }

    /// Returns whether the vote exists and has not expired.
    pub(crate) fn is_fresh(&self, ttl: Ms, now: Ms) -> bool {
        self.observation != Observation::Nothing && now.saturating_sub(self.refreshed_at()) <= ttl
    }

    /// Keeps the vote valid after a slot was skipped at `time`, for at most
    /// [`MAX_PAUSE_EXTENSION`].
    pub(crate) fn extend_during_pause(&mut self, ttl: Ms, time: Ms, now: Ms) {
        if self.is_fresh(ttl, now) {
            let limit = self.received.saturating_add(MAX_PAUSE_EXTENSION);
            let last_ok = self.last_ok();
            let history = self.history.get_or_insert_default();
            history.last_ok = last_ok;
            history.skipped_at = history.skipped_at.max(time.min(limit));
        }
    }

    /// Returns when the vote was received, if it exists.
    pub(crate) fn received(&self) -> Option<Ms> {
        (self.observation != Observation::Nothing).then_some(self.received)
    }

    /// Returns when the vote was last received or extended.
    pub(crate) fn refreshed_at(&self) -> Ms {
        let skipped_at = self
            .history
            .as_ref()
            .map_or(0, |history| history.skipped_at);
        self.received.max(skipped_at)
    }

    /// Frees the history if the vote is a success and the history is too old to matter.
    pub(crate) fn release_history(&mut self, now: Ms) {
        let is_old = |history: &History| {
            let is_over = now.saturating_sub(history.last_fail.unwrap_or(0)) > FAILURE_MEMORY;
            is_over && !history.is_persistent && history.skipped_at <= self.received
        };
        if self.observation.is_ok() && self.history.as_deref().is_some_and(is_old) {
            self.history = None;
        }
    }
}

impl History {
    fn record_failure(&mut self, began: Ms, received: Ms) {
        if self.fails == 0 {
            (self.first_fail, self.connected_fails) = (began, 0);
        }
        if self.connected_fails == 0 {
            (self.connected_fails, self.connected) = (1, (received, received));
        } else if began >= self.connected.0 {
            self.connected_fails += 1;
            self.connected.1 = received;
        }
        self.fails += 1;
        self.last_fail = Some(began);
        let lasted = began.saturating_sub(self.first_fail);
        self.is_persistent |= self.fails >= PERSISTENT_FAILURES && lasted >= PERSISTENT_DURATION;
    }
}
