//! Limits confirmations to half of what remains of a request quota that the target states.
//!
//! A server does not state which clients share a quota, so the agents are assumed to share theirs.

use std::collections::BTreeMap;

use model::verdict::Verdict;
use model::{Outcome, Reason, Step};

use crate::stages::rules::share::LONG_RUN;
use crate::stages::view::View;
use crate::{Ms, Seen};

/// Confirmations that are kept for the moment from which few failures are enough for an outage.
const RESERVED: u64 = 2;
/// Other monitors may be confirming the same fault. Confirmations that no page needs therefore leave
/// this many probes, or half of the whole quota if that is less.
const SHARED_PROBES: u64 = 10;
/// Added to the moment of a page, because the first failure may have arrived more slowly than the last.
const MARGIN: Ms = 1000;

/// What the responses of one probe stated about the target's request quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StatedQuota {
    /// Number of requests that are left.
    pub remaining: u32,
    /// Time from the end of the probe until the quota is restored.
    pub reset: Ms,
    /// Number of the probe's requests that the quota counted.
    pub requests: u32,
}

/// What one agent's latest probes have shown.
#[derive(Debug, Default)]
struct Reading {
    began: Ms,
    /// The requests that the agent's next probe is expected to take.
    cost: u64,
    /// What the target last stated, less the confirmations that were requested since.
    remaining: u64,
    reset_at: Ms,
}

#[derive(Debug, Default)]
pub(crate) struct Quota {
    /// By agent index.
    readings: BTreeMap<usize, Reading>,
    /// The requests of the confirmations, by the time at which the quota restores them.
    spent: BTreeMap<Ms, u64>,
    /// The most requests that were ever left, and the longest time until a reset.
    size: u64,
    period: Ms,
    /// Whether the quota has counted more than one request of a probe, and so not only its calls.
    counts_handshake: bool,
    /// Confirmations that were affordable and kept back. Other clients' requests do not cancel them.
    reserved: u64,
}

impl Quota {
    /// Records what a probe took from the quota.
    pub(crate) fn record(&mut self, index: usize, seen: &Seen, stated: Option<StatedQuota>) {
        let reading = self.readings.entry(index).or_default();
        if seen.began < reading.began {
            return;
        }
        reading.began = seen.began;

        let Some(stated) = stated else {
            // A request that hangs may have been counted. Any other did not reach the limiter.
            let hangs = seen.outcome.reason() == Some(Reason::HttpTimeoutHeaders);
            reading.cost = u64::from(hangs && self.counts_handshake);

            // The other agents' probes would not get as far as a call either.
            let fails_early = matches!(&seen.outcome, Outcome::Failed(failure) if failure.step != Step::ToolsCall);
            if fails_early && !self.counts_handshake {
                for other in self.readings.values_mut() {
                    other.cost = 0;
                }
            }
            return;
        };
        reading.cost = stated.requests.into();
        reading.remaining = stated.remaining.into();
        reading.reset_at = seen.began + seen.took + stated.reset;

        self.size = self.size.max(reading.remaining + reading.cost);
        self.period = self.period.max(stated.reset);
        self.counts_handshake |= stated.requests > 1;
    }

    /// Discards the readings, because the agents' indices have changed.
    pub(super) fn clear_readings(&mut self) {
        self.readings.clear();
    }

    /// Returns when an agent may confirm, or else the next time at which that can change.
    pub(super) fn allows_at(&self, view: &View, index: usize) -> Ms {
        let (now, cost) = (view.now, self.cost(index));
        if cost == 0 {
            return now;
        }

        let spent: u64 = self.spent.range(now + 1..).map(|(_, cost)| cost).sum();
        let scarcest = self.scarcest(now).map(|reading| reading.remaining);
        let remaining = scarcest.unwrap_or_else(|| self.size.saturating_sub(spent));
        // Without any confirmations, `remaining + spent` would be left.
        let affords = |probes: u64| spent + 2 * probes * cost <= remaining;
        let is_plentiful = remaining >= cost + (SHARED_PROBES * cost).min(self.size / 2);

        let (is_allowed, until) = match reserved_until(view) {
            Some(until) => (affords(1 + RESERVED) && is_plentiful, until),
            None if view.current.verdict == Verdict::Outage => {
                (affords(1) && is_plentiful, Ms::MAX)
            }
            None => (
                affords(1) || self.reserved > 0 && 2 * cost <= remaining,
                Ms::MAX,
            ),
        };
        if is_allowed {
            now
        } else {
            until.min(self.next_reset(now))
        }
    }

    /// Counts a confirmation.
    pub(super) fn spend(&mut self, view: &View, index: usize) {
        let (now, cost) = (view.now, self.cost(index));
        if cost == 0 {
            return;
        }

        let resets = self.readings.values().map(|reading| reading.reset_at);
        let latest_reset = resets.max().filter(|at| *at > now);
        let restored_at = latest_reset.unwrap_or(now + self.period);
        self.spent = self.spent.split_off(&(now + 1));
        // Resets are stated in whole seconds, so one period needs only a few entries.
        let second = restored_at.next_multiple_of(1000);
        *self.spent.entry(second).or_default() += cost;

        for reading in self.readings.values_mut() {
            reading.remaining = reading.remaining.saturating_sub(cost);
        }
        self.reserved = match reserved_until(view) {
            Some(_) => RESERVED,
            None => self.reserved.saturating_sub(1),
        };
    }

    fn cost(&self, index: usize) -> u64 {
        self.readings.get(&index).map_or(0, |reading| reading.cost)
    }

    fn scarcest(&self, now: Ms) -> Option<&Reading> {
        let current = self.readings.values();
        let current = current.filter(|reading| now < reading.reset_at);
        current.min_by_key(|reading| reading.remaining)
    }

    fn next_reset(&self, now: Ms) -> Ms {
        let resets = self.readings.values().map(|reading| reading.reset_at);
        let times = resets.chain(self.spent.keys().copied());
        times.filter(|at| *at > now).min().unwrap_or(Ms::MAX)
    }
}

/// Returns when the present failures will have lasted so long that one more is an outage.
fn reserved_until(view: &View) -> Option<Ms> {
    if view.current.verdict == Verdict::Outage {
        return None;
    }

    let runs = (0..=view.policy.calls.len()).map(|level| view.samples.level(level).affected.run);
    let starts = runs.filter_map(|(failures, since)| (failures > 0).then_some(since));
    let since = starts.min().or(view.onset.map(|onset| onset.wave))?;

    let until = since + view.span().max(LONG_RUN) + MARGIN;
    (view.now < until).then_some(until)
}
