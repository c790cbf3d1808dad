//! Decides which of an agent's records are accepted. A record must be for a monitor that is or was
//! recently assigned to the agent, and must arrive in that monitor's lane. It must not exceed the
//! rate at which the agent could have probed, or repeat a slot from a copied or restored disk.
//!
//! Rejected records are not displayed or stored. They are still acknowledged, because the agent
//! would otherwise resend them indefinitely.
//!
//! The rate limit is a token bucket measured in time. The budget grows with elapsed time, up to
//! [`MAX_BACKLOG_MS`], and each result costs half a probe interval. A backlog from an outage is
//! therefore accepted at once, while the sustained rate is at most twice the scheduled one.

mod budgets;
mod leader_sync;
mod previous_interval;
mod slots;

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use model::MonitorId;
use model::monitor::LANES;
use parking_lot::{Mutex, MutexGuard};
use prost::Message as _;
use rpc::v1::record::Kind;
use rpc::{MAX_WINDOW_PARTS, v1};
use verdict::Ms;

use crate::base::clock::duration_ms;
use budgets::{AgentBudget, AgentNames, Budgets};
use leader_sync::LeaderSync;
pub(crate) use previous_interval::PreviousInterval;

/// How long an agent's records are accepted after a monitor is unassigned, and the largest budget.
/// By default, agents buffer results for seven days and drop them up to an hour late.
const MAX_BACKLOG_MS: Ms = 8 * 24 * 3_600_000;
/// The allowance per interval for records other than results, such as a latency window for each
/// phase of each step, and parts of a tool list.
const OTHER_RECORDS_PER_INTERVAL: Ms = 512;

/// Why a record was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rejection {
    /// The monitor is not assigned to the agent, and was not recently.
    Unassigned,
    /// The record arrived in a different lane from the monitor's.
    Lane,
    /// The slot was already counted from another spool of the same agent.
    Repeated,
    /// The record exceeds the agent's rate budget or the size limit.
    Excess,
}

impl Rejection {
    /// Each reason with its metric label value.
    const ALL: [(Self, &'static str); 4] = [
        (Self::Unassigned, "unassigned"),
        (Self::Lane, "lane"),
        (Self::Repeated, "repeated"),
        (Self::Excess, "excess"),
    ];
}

/// Tracks which agents may report on each monitor, and their rate budgets.
#[derive(Debug)]
pub(crate) struct Admission {
    lanes: Box<[Mutex<Lane>]>,
    names: AgentNames,
    /// Whether startup has finished. Agents that are assigned after that are new to their monitors.
    is_started: AtomicBool,
    /// The lanes that are being taken over from another replica, which is like a restart for them.
    takeovers: Mutex<std::collections::BTreeSet<u16>>,
    rejected: [AtomicU64; 4],
    /// Used only in a cluster, where assignments arrive over the network.
    pub(crate) leader_sync: LeaderSync,
}

/// The monitors of one lane, by name.
type Lane = HashMap<String, MonitorAdmission, foldhash::fast::RandomState>;

#[derive(Debug)]
struct MonitorAdmission {
    interval: Ms,
    /// The monitor's earlier interval, if it was shorter.
    previous: Option<PreviousInterval>,
    /// Whether `previous` has not been stored yet.
    needs_persisting: bool,
    agents: Budgets,
}

impl Default for Admission {
    fn default() -> Self {
        Self {
            lanes: (0..LANES).map(|_| Mutex::default()).collect(),
            names: AgentNames::default(),
            takeovers: Mutex::default(),
            is_started: AtomicBool::default(),
            rejected: Default::default(),
            leader_sync: LeaderSync::default(),
        }
    }
}

impl Admission {
    /// Sets a monitor's agents and probe interval. If the interval grew, returns the previous
    /// interval, which the caller must store. It is returned on every call until
    /// [`Admission::mark_persisted`] is called.
    pub(crate) fn assign(
        &self,
        monitor: &MonitorId,
        interval: std::time::Duration,
        agents: &[String],
        now: Ms,
    ) -> Option<PreviousInterval> {
        let interval = duration_ms(interval).max(1);
        let mut lane = self.lane_of(monitor);
        // Agents that are assigned during startup may have a backlog from before the restart.
        let is_started = self.is_started.load(Ordering::SeqCst)
            && !self.takeovers.lock().contains(&monitor.lane());
        let initial_budget = if is_started { interval } else { MAX_BACKLOG_MS };
        let entry = lane
            .entry(monitor.to_string())
            .or_insert_with(|| MonitorAdmission {
                interval,
                previous: None,
                needs_persisting: false,
                agents: Budgets::default(),
            });
        let replaced = (entry.interval < interval)
            .then(|| PreviousInterval::new(entry.previous, entry.interval, now));
        (entry.interval, entry.previous) = (interval, replaced.or(entry.previous));
        entry.needs_persisting |= replaced.is_some();
        let new = || AgentBudget::since(now.saturating_sub(initial_budget), None);
        entry.agents.add_missing(agents, &self.names, new);
        entry.agents.set_assigned(agents, now);
        entry.previous.filter(|_| entry.needs_persisting)
    }

    /// Records that a monitor's previous interval has been stored.
    pub(crate) fn mark_persisted(&self, monitor: &MonitorId) {
        if let Some(entry) = self.lane_of(monitor).get_mut(monitor.as_str()) {
            entry.needs_persisting = false;
        }
    }

    /// Restores a monitor's previous interval and the agents that it had before the restart. When
    /// they were unassigned is unknown, so `now` is assumed.
    #[expect(
        clippy::needless_pass_by_value,
        reason = "callers have no further use for it"
    )]
    pub(crate) fn restore_watchers(
        &self,
        monitor: &MonitorId,
        agents: Vec<String>,
        previous: Option<PreviousInterval>,
        now: Ms,
    ) {
        if let Some(entry) = self.lane_of(monitor).get_mut(monitor.as_str()) {
            entry.previous = previous;
            let new = || AgentBudget::since(now.saturating_sub(MAX_BACKLOG_MS), Some(now));
            entry.agents.add_missing(&agents, &self.names, new);
        }
    }

    /// Records that all assignments from before the restart have been restored.
    pub(crate) fn finish_startup(&self) {
        self.is_started.store(true, Ordering::SeqCst);
    }

    /// Accepts a backlog from the agents that are assigned to a lane's monitors from now until
    /// [`Self::finish_takeover`].
    pub(crate) fn begin_takeover(&self, lane: u16) {
        self.takeovers.lock().insert(lane);
    }

    /// Records that all assignments of a lane have been restored.
    pub(crate) fn finish_takeover(&self, lane: u16) {
        self.takeovers.lock().remove(&lane);
    }

    /// Removes the state of a deleted monitor.
    pub(crate) fn remove(&self, monitor: &MonitorId) {
        self.lane_of(monitor).remove(monitor.as_str());
    }

    /// Removes the state of all monitors of a lane that another replica takes over.
    pub(crate) fn remove_shard(&self, lane: u16) {
        if let Some(monitors) = self.lanes.get(usize::from(lane)) {
            *monitors.lock() = Lane::default();
        }
    }

    /// Returns whether `lane` has a monitor with this name.
    pub(crate) fn has_monitor(&self, lane: u16, name: &str) -> bool {
        let monitors = self.lanes.get(usize::from(lane));
        monitors.is_some_and(|monitors| monitors.lock().contains_key(name))
    }

    /// Returns whether a record is for a monitor that `lane` does not assign to the agent.
    pub(crate) fn is_unassigned(
        &self,
        agent: &str,
        lane: u16,
        record: &v1::Record,
        now: Ms,
    ) -> bool {
        let monitors = self.lanes.get(usize::from(lane));
        monitors
            .zip(monitor_of(record))
            .is_some_and(|(monitors, monitor)| {
                let mut monitors = monitors.lock();
                let entry = monitors.get_mut(monitor);
                entry.is_none_or(|entry| entry.agents.accepted(agent, now).is_none())
            })
    }

    /// Returns whether a record is accepted. This spends budget, so call it only once per record.
    pub(crate) fn admits(
        &self,
        agent: &str,
        spool_epoch: u64,
        lane: u16,
        record: &v1::Record,
        now: Ms,
    ) -> bool {
        let checked = self.check(agent, spool_epoch, lane, record, now);
        let Err(rejection) = checked else {
            return true;
        };
        self.rejected[rejection as usize].fetch_add(1, Ordering::Relaxed);
        false
    }

    /// Registers a record from before a restart, so its slot is not counted again from another
    /// spool.
    pub(crate) fn replay(&self, agent: &str, spool_epoch: u64, record: &v1::Record) {
        let Some((monitor, slot)) = slot_of(record) else {
            return;
        };
        let Ok(id) = monitor.parse() else {
            return;
        };
        let mut lane = self.lane_of(&id);
        let entry = lane.get_mut(monitor);
        if let Some(budget) = entry.and_then(|entry| entry.agents.get_mut(agent)) {
            budget.slots.add(slot, spool_epoch);
        }
    }

    /// Returns the numbers of rejected records, by metric label value.
    pub(crate) fn rejection_counts(&self) -> Vec<(&'static str, u64)> {
        let counts = Rejection::ALL.iter();
        counts
            .map(|(reason, label)| {
                (
                    *label,
                    self.rejected[*reason as usize].load(Ordering::Relaxed),
                )
            })
            .collect()
    }

    fn lane_of(&self, monitor: &MonitorId) -> MutexGuard<'_, Lane> {
        self.lanes[usize::from(monitor.lane())].lock()
    }

    fn check(
        &self,
        agent: &str,
        spool_epoch: u64,
        lane: u16,
        record: &v1::Record,
        now: Ms,
    ) -> Result<(), Rejection> {
        // A record without a monitor is not stored.
        let Some(monitor) = monitor_of(record) else {
            return Ok(());
        };
        if let Some(monitors) = self.lanes.get(usize::from(lane))
            && let Some(entry) = monitors.lock().get_mut(monitor)
        {
            return entry.check(agent, spool_epoch, record, now);
        }
        let id = monitor.parse().map_err(|_| Rejection::Unassigned)?;
        let mut monitors = self.lane_of(&id);
        let entry = monitors.get_mut(monitor).ok_or(Rejection::Unassigned)?;
        entry
            .agents
            .accepted(agent, now)
            .ok_or(Rejection::Unassigned)?;
        Err(Rejection::Lane)
    }
}

impl MonitorAdmission {
    fn check(
        &mut self,
        agent: &str,
        spool_epoch: u64,
        record: &v1::Record,
        now: Ms,
    ) -> Result<(), Rejection> {
        let budget = self
            .agents
            .accepted(agent, now)
            .ok_or(Rejection::Unassigned)?;
        if record.encoded_len() > rpc::limits::MAX_RECORD_BYTES {
            return Err(Rejection::Excess);
        }
        // Buffered records may date from when the interval was shorter.
        let interval = PreviousInterval::shortest(self.previous, self.interval, now);
        let other_cost = (interval / OTHER_RECORDS_PER_INTERVAL).max(1);
        let slot = slot_of(record).map(|(_, slot)| slot);
        // A record from an earlier agent process was read from disk, and the disk may have been
        // copied.
        if !record.other_boot_id.is_empty()
            && slot.is_some_and(|slot| budget.slots.contains(slot, spool_epoch))
        {
            return Err(Rejection::Repeated);
        }
        let is_within_budget = match (slot, &record.kind) {
            (Some(_), _) => spend(&mut budget.results, interval / 2, now),
            (None, Some(Kind::Window(window))) => {
                spend_on_window(budget, window, interval, other_cost, now)
            }
            (None, _) => spend(&mut budget.other, other_cost, now),
        };
        if let Some(slot) = slot.filter(|_| is_within_budget) {
            budget.slots.add(slot, spool_epoch);
        }
        is_within_budget.then_some(()).ok_or(Rejection::Excess)
    }
}

/// Returns the monitor that a record names. Gaps and unknown records have none.
fn monitor_of(record: &v1::Record) -> Option<&str> {
    match record.kind.as_ref()? {
        Kind::Outcome(outcome) => Some(&outcome.monitor_id),
        Kind::Attestation(attestation) => Some(&attestation.monitor_id),
        Kind::Window(window) => Some(&window.monitor_id),
        Kind::Missed(missed) => Some(&missed.monitor_id),
        Kind::SurfaceSeen(seen) => Some(&seen.monitor_id),
        Kind::SurfacePart(part) => Some(&part.monitor_id),
        Kind::Gap(_) => None,
    }
}

/// Returns the monitor and slot that a record reports on. Confirmation probes have no slot.
fn slot_of(record: &v1::Record) -> Option<(&str, u64)> {
    match &record.kind {
        Some(Kind::Outcome(outcome)) if outcome.confirmation_id.is_empty() => {
            Some((&outcome.monitor_id, outcome.slot))
        }
        Some(Kind::Missed(missed)) => Some((&missed.monitor_id, missed.slot)),
        Some(_) | None => None,
    }
}

/// Spends what a window and its parts would cost as separate records, or nothing if they exceed a
/// budget. `series_cost` is the cost of each series other than the duration of whole probes.
fn spend_on_window(
    budget: &mut AgentBudget,
    window: &v1::LatencyWindow,
    interval: Ms,
    series_cost: Ms,
    now: Ms,
) -> bool {
    if window.parts.len() > MAX_WINDOW_PARTS {
        return false;
    }
    let parts_cost = series_cost * window.parts.len() as u64;
    if window.step() != v1::Step::Probe {
        return spend(&mut budget.other, series_cost + parts_cost, now);
    }
    // Latencies cost less than results, because they also include confirmation probes. An empty
    // window is stored too, so it must not be free.
    let totals_cost = (interval / 4).saturating_mul(window.count.max(1));
    let mut totals = budget.totals;
    let is_affordable =
        spend(&mut totals, totals_cost, now) && spend(&mut budget.other, parts_cost, now);
    if is_affordable {
        budget.totals = totals;
    }
    is_affordable
}

/// Spends `cost` from a time budget. Returns `false` if the budget is too small.
fn spend(spent_until: &mut Ms, cost: Ms, now: Ms) -> bool {
    let from = now.saturating_sub(MAX_BACKLOG_MS).max(*spent_until);
    let until = from.saturating_add(cost);
    if until > now {
        return false;
    }
    *spent_until = until;
    true
}

#[cfg(test)]
mod tests;
