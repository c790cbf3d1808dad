//! Limits confirmations to half of what remains of a request quota that the target states.
//!
//! A scarce quota is kept for the few that a page needs. After 30 s of failures, those may exceed the half.
//! A server does not state which clients share a quota, so the agents are assumed to share theirs.

use std::collections::BTreeMap;

use model::verdict::Verdict;
use model::{Outcome, Reason, Step};

use crate::agent_set::AgentSet;
use crate::stages::rules::share::LONG_RUN;
use crate::stages::view::View;
use crate::{Ms, ProbeResult};

/// A page before [`LONG_RUN`] needs this many probes within [`BURST_TIME`]. A shorter burst decides nothing.
const BURST_PROBES: u64 = 8;
const BURST_TIME: Ms = 10_000;
/// Other monitors may be confirming the same outage. Its confirmations therefore leave this many
/// probes, or half of the whole quota if that is less.
const SHARED_PROBES: u64 = 10;
/// With a scarce quota, the first confirmation waits for this long, so that it does not meet the same short restart.
const RESTART_TIME: Ms = 5000;
/// Time allowed for a result and its self-test to arrive.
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
    /// The start of the latest scheduled probe.
    scheduled_at: Ms,
    /// The requests and the time that the agent's next probe is expected to take.
    cost: u64,
    took: Ms,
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
    /// When the result of the latest confirmation is expected.
    answered_at: Ms,
    /// The most requests that a period is known to allow.
    size: u64,
    /// The longest time until a reset.
    period: Ms,
    /// Whether the quota has counted more than one request of a probe, and so not only its calls.
    counts_handshake: bool,
}

impl Quota {
    /// Records what a probe took from the quota.
    pub(crate) fn record(&mut self, index: usize, seen: &ProbeResult, stated: Option<StatedQuota>) {
        let reading = self.readings.entry(index).or_default();
        if seen.began < reading.began {
            return;
        }
        reading.began = seen.began;
        if seen.confirms.is_none() {
            reading.scheduled_at = seen.began;
        }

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
        reading.took = seen.took;
        reading.remaining = stated.remaining.into();
        reading.reset_at = seen.began + seen.took + stated.reset;

        // A probe can span two periods, so its requests do not add to what is left.
        self.size = self.size.max(reading.remaining + 1).max(reading.cost);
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
        let remaining = self.remaining(view, spent);
        // Without any confirmations, `remaining + spent` would be left.
        let half = remaining.midpoint(spent);
        let young_since = failing_since(view).filter(|since| now < page_at(view, *since));
        let mut agents = view
            .panel
            .members_of(view.available().without(view.overdue));
        let awaits_page = agents.any(|(agent, _)| needed_at(view, agent).is_some());
        let is_scarce = if young_since.is_some() || awaits_page {
            self.in_burst(half) < BURST_PROBES * self.least_cost()
        } else {
            let shared = (SHARED_PROBES * cost).min(self.size / 2);
            view.current.verdict == Verdict::Outage && remaining < cost + shared
        };
        if spent + cost <= half && !is_scarce {
            return now;
        }

        let fits =
            cost <= remaining && (young_since.is_none() || spent + cost <= self.in_burst(half));
        if fits && let Some(needed_at) = needed_at(view, index) {
            // One at a time, because each may be the last that the page needs.
            return needed_at.max(self.answered_at).max(now);
        }

        let stages = young_since
            .into_iter()
            .flat_map(|since| [since + RESTART_TIME, page_at(view, since)]);
        stages
            .filter(|at| *at > now)
            .fold(self.next_change(view), Ms::min)
    }

    /// Counts a confirmation.
    pub(super) fn spend(&mut self, view: &View, index: usize) {
        let Some(reading) = self.readings.get(&index).filter(|reading| reading.cost > 0) else {
            return;
        };
        let (cost, ends_at) = (reading.cost, view.now + reading.took);
        self.answered_at = ends_at + MARGIN;

        let resets = self.readings.values().map(|reading| reading.reset_at);
        let latest_reset = resets.max().filter(|at| *at > ends_at);
        let restored_at = latest_reset.unwrap_or(ends_at + self.period);
        self.spent = self.spent.split_off(&(view.now + 1));
        // Resets are stated in whole seconds, so one period needs only a few entries.
        let second = restored_at.next_multiple_of(1000);
        *self.spent.entry(second).or_default() += cost;

        for reading in self.readings.values_mut() {
            reading.remaining = reading.remaining.saturating_sub(cost);
        }
    }

    fn cost(&self, index: usize) -> u64 {
        self.readings.get(&index).map_or(0, |reading| reading.cost)
    }

    /// Returns the fewest requests that a response has left. After a reset, it returns those that
    /// neither confirmations nor scheduled probes take.
    fn remaining(&self, view: &View, spent: u64) -> u64 {
        let current = self
            .readings
            .values()
            .filter(|reading| view.now < reading.reset_at);
        let stated = current.map(|reading| reading.remaining).min();
        stated.unwrap_or_else(|| {
            let scheduled: u64 = self.scheduled(view).map(|(_, cost)| cost).sum();
            self.size.saturating_sub(spent + scheduled)
        })
    }

    /// Returns when the results of the scheduled probes within one period are due, with their costs.
    fn scheduled(&self, view: &View) -> impl Iterator<Item = (Ms, u64)> {
        self.readings.values().filter_map(move |reading| {
            let starts_at = reading.scheduled_at + view.policy.interval;
            let answered_at = starts_at + reading.took + MARGIN;
            let is_near = starts_at <= view.now + self.period && view.now < answered_at;
            is_near.then_some((answered_at, reading.cost))
        })
    }

    /// Returns how many requests a burst can make, if it may make `requests` in each period.
    fn in_burst(&self, requests: u64) -> u64 {
        requests * (BURST_TIME / self.period.max(1)).max(1)
    }

    /// Returns the cost of a probe that fails, which can end before the other agents' latest ones.
    fn least_cost(&self) -> u64 {
        let costs = self.readings.values().map(|reading| reading.cost);
        costs.min().unwrap_or(0)
    }

    /// Returns the next time at which more requests can remain.
    fn next_change(&self, view: &View) -> Ms {
        let resets = self.readings.values().map(|reading| reading.reset_at);
        let results = self.scheduled(view).map(|(at, _)| at);
        let times = resets.chain(self.spent.keys().copied()).chain(results);
        times.filter(|at| *at > view.now).min().unwrap_or(Ms::MAX)
    }
}

/// Returns when a page needs an agent's next probe, if it does. A quorum must fail once after a short
/// restart would have ended, and again when the run is long.
fn needed_at(view: &View, index: usize) -> Option<Ms> {
    let times = runs(view).filter_map(|(level, since)| {
        let vote = |agent: usize| &view.ballots.votes(agent)[level];
        let failed = view.set_of(|agent| vote(agent).last_fail() >= Some(since));
        let has_quorum = view.panel.independent_in(failed) >= view.quorum();
        let missing = if has_quorum {
            AgentSet::NONE
        } else {
            view.available().without(failed)
        };
        let checked_at = since + RESTART_TIME;
        let is_checked = view.samples.level(level).overall.failed_at >= checked_at;
        if missing.contains(index) || missing.is_empty() && !is_checked {
            return Some(checked_at);
        }

        // Without a quorum, each agent's own failures must last.
        let own = vote(index);
        let start = if view.witnesses.is_single() && failed.contains(index) {
            since.max(own.first_fail())
        } else {
            since
        };
        let long_at = page_at(view, start);
        (own.fails() < 2 || own.began() + MARGIN < long_at).then_some(long_at)
    });
    times.min()
}

/// Returns the levels on which every recent probe has failed, with the first failure. An outage has none.
fn runs(view: &View) -> impl Iterator<Item = (usize, Ms)> {
    let is_outage = view.current.verdict == Verdict::Outage;
    (0..=view.policy.calls.len()).filter_map(move |level| {
        let (failures, since) = view.samples.level(level).overall.run;
        (failures > 0 && !is_outage).then_some((level, since))
    })
}

/// Returns the start of the failures that may become an outage.
fn failing_since(view: &View) -> Option<Ms> {
    if view.current.verdict == Verdict::Outage {
        return None;
    }

    let first_failure = runs(view).map(|(_, since)| since).min();
    first_failure.or(view.onset.map(|onset| onset.wave))
}

/// Returns when failures that began at `since` have lasted so long that few are an outage.
fn page_at(view: &View, since: Ms) -> Ms {
    since + view.span().max(LONG_RUN) + MARGIN
}
