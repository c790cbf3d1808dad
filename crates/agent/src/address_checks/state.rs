//! What a target stores for each of its addresses and monitors.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use model::{Class, Reason};

use super::requests::RequestSuspects;
use super::unused_family::UnusedFamily;
use super::{CheckResult, Kind, MAX_RESULTS};

/// One IP address of the target. A *suspect* is an address that has failed, and is checked more often.
#[derive(Debug, Default)]
pub(super) struct Address {
    /// When DNS last returned the address.
    pub(super) resolved_at: Option<Instant>,
    /// When the latest check of the address began.
    pub(super) checked_at: Option<Instant>,
    /// When a suspect is checked again, without waiting for the next round over all addresses.
    pub(super) due_at: Option<Instant>,
    /// When its present failures began.
    pub(super) failing_since: Option<Instant>,
    /// Whether this agent has ever reached it.
    pub(super) was_reached: bool,
    /// How many checks must still succeed before it is no longer a suspect. 0 for any other address.
    pub(super) successes_needed: u8,
}

/// One of the monitors that probe the target.
#[derive(Debug)]
pub(super) struct Monitor {
    /// The results that the monitor's next probe uploads, oldest first.
    pub(super) unsent: VecDeque<CheckResult>,
    /// The addresses at which this monitor's requests have failed.
    pub(super) suspects: RequestSuspects,
    pub(super) unused_family: UnusedFamily,
    /// The time between the monitor's probes.
    pub(super) interval: Duration,
    /// The earliest time for the next checks that send a request. They are at least one interval apart,
    /// so a throttled monitor sends fewer of them too.
    pub(super) requests_at: Instant,
}

impl Address {
    pub(super) const fn handle_reached(&mut self) {
        self.was_reached = true;
        self.failing_since = None;
    }

    /// Counts a successful check towards clearing a suspect. A successful probe does not count,
    /// because the target's other monitors do not report its result.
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

    /// Records the result of a check. `is_reported` is whether the coordinator should receive it.
    pub(super) fn handle_result(&mut self, result: CheckResult, is_reported: bool) {
        if result.kind == Kind::Request {
            if result.failure.map(Reason::class) == Some(Class::Refused) {
                self.unused_family.handle_refusal(result.started);
            }
            if is_reported && result.failure.is_some() {
                self.suspects.handle_failure(result.address);
            } else {
                // An inconclusive request, such as a refused one, counts like a success. The agent
                // would otherwise repeat it indefinitely.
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
