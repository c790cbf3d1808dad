//! What a target stores for each of its addresses and monitors.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use model::{Class, Reason};

use super::requests::RequestSuspects;
use super::unused_family::UnusedFamily;
use super::{CheckResult, Kind, MAX_RESULTS};

#[derive(Debug, Default)]
pub(super) struct Address {
    pub(super) resolved_at: Option<Instant>,
    pub(super) checked_at: Option<Instant>,
    /// When to check the address outside a round.
    pub(super) due_at: Option<Instant>,
    pub(super) failing_since: Option<Instant>,
    pub(super) was_reached: bool,
    /// Above zero for a suspect.
    pub(super) successes_needed: u8,
}

#[derive(Debug)]
pub(super) struct Monitor {
    pub(super) unsent: VecDeque<CheckResult>,
    pub(super) suspects: RequestSuspects,
    pub(super) unused_family: UnusedFamily,
    pub(super) interval: Duration,
    /// Pairs of requests are at least one interval apart, so that throttling applies to them too.
    pub(super) requests_at: Instant,
}

impl Address {
    pub(super) const fn handle_reached(&mut self) {
        self.was_reached = true;
        self.failing_since = None;
    }

    /// Counts a successful handshake. Probes do not count, because only one monitor reports each.
    pub(super) const fn count_success(&mut self) {
        self.successes_needed = self.successes_needed.saturating_sub(1);
        if self.successes_needed == 0 {
            self.due_at = None;
        }
    }
}

impl Monitor {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            unsent: VecDeque::new(),
            suspects: RequestSuspects::default(),
            unused_family: UnusedFamily::default(),
            interval: Duration::ZERO,
            requests_at: now,
        }
    }

    pub(super) fn handle_result(&mut self, result: CheckResult, is_reported: bool) {
        if result.kind == Kind::Request {
            if result.failure.map(Reason::class) == Some(Class::Refused) {
                self.unused_family.handle_refusal(result.started);
            }
            if is_reported && result.failure.is_some() {
                self.suspects.handle_failure(result.address);
            } else {
                // Requests that show nothing, such as refused ones, must come to an end too.
                self.suspects.handle_success(result.address);
            }
        }
        if is_reported {
            if self.unsent.len() == MAX_RESULTS {
                self.unsent.pop_front();
            }
            self.unsent.push_back(result);
        }
    }
}
