//! Retries a login whose OAuth proxy answers `invalid_grant` because the provider behind it has failed.
//!
//! The proxy gives the same answer if the provider has revoked the login, so the retries have a deadline.

use super::timing::MAX_UPSTREAM_FAILURE;
use super::{Ms, Phase, Refused, Renewal, Trouble};
use crate::token::Refusal;

impl Renewal {
    /// Returns the upstream failures since the latest token. Persist them with each record.
    #[must_use]
    pub const fn upstream_failure(&self) -> Option<&Trouble> {
        self.upstream_failure.as_ref()
    }

    /// Resumes the retries of a persisted [`Self::upstream_failure`] at once, with their former deadline.
    #[must_use]
    pub fn with_upstream_failure(mut self, failure: Option<Trouble>, now: Ms) -> Self {
        if failure.is_some() && self.can_request() {
            self.failures = 1;
            self.trouble.clone_from(&failure);
            self.upstream_failure = failure;
            self.phase = Phase::Idle(Some(now));
        }
        self
    }

    /// Like [`Self::handle_refusal`], for an upstream failure. The refusal is final once such failures
    /// have lasted an hour.
    pub fn handle_upstream_failure(&mut self, refusal: Refusal, now: Ms) {
        if !self.is_user || refusal.refresh.is_some() || !matches!(self.phase, Phase::Requesting) {
            return self.handle_refusal(refusal, now);
        }

        let first = self.upstream_failure.as_ref().map(|failure| failure.since);
        let failure = Trouble {
            reason: refusal.reason,
            detail: refusal.detail,
            since: first.unwrap_or(now),
        };
        let mut record = self.record.clone();
        if self
            .upstream_deadline()
            .is_some_and(|deadline| deadline <= now)
        {
            self.failures = 0;
            self.trouble = None;
            self.upstream_failure = None;
            record.refused = Some(Refused {
                reason: failure.reason,
                detail: failure.detail,
                since: failure.since,
                is_final: true,
            });
            return self.persist(record, now);
        }

        self.failures = self.failures.saturating_add(1);
        self.trouble = Some(failure.clone());
        self.upstream_failure = Some(failure);
        if first.is_some() {
            self.schedule_next(now);
        } else {
            // The write stores the time of the first failure, so that a restart renews no deadline.
            self.persist(record, now);
        }
    }

    pub(super) fn upstream_deadline(&self) -> Option<Ms> {
        let failure = self.upstream_failure.as_ref()?;
        Some(failure.since.saturating_add(MAX_UPSTREAM_FAILURE))
    }
}
