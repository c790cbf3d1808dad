//! Tracks which of an agent's slots are due and which were missed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use crate::gate_slots;

/// A slot that should be run now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Due {
    /// ID of the monitor.
    pub monitor: String,
    /// Number of the slot.
    pub slot: u64,
    /// How long after its start the slot was noticed. This is the scheduler's lag.
    pub lag: Duration,
}

/// Why a slot was not run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MissedReason {
    /// The previous probe was still running.
    Overrun,
    /// The agent or its machine was suspended.
    Absent,
}

/// A slot that was not run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Missed {
    /// ID of the monitor.
    pub monitor: String,
    /// Number of the slot.
    pub slot: u64,
    /// Why the slot was not run.
    pub reason: MissedReason,
}

/// Maximum number of missed slots reported per monitor for one absence. After a longer absence,
/// only the latest ones are reported.
pub const MAX_ABSENT: u64 = 100;

/// A new monitor's first probe should start within this time.
const FIRST_PROBE_WITHIN: Duration = Duration::from_secs(10);
/// Minimum time between two first probes of one origin, and between any two. They limit the burst
/// when many monitors are created at once.
const FIRST_PROBE_ORIGIN_GAP: Duration = Duration::from_secs(2);
const FIRST_PROBE_GAP: Duration = Duration::from_millis(20);

#[derive(Debug)]
struct Entry {
    interval: Duration,
    next_slot: u64,
    next_at: Instant,
    /// The regular slot of a gate's schedule that waits for a running probe to end.
    displaced: Option<u64>,
    /// How many slots late the latest probe started, unless it is an extra probe of a gate.
    delay: Option<u64>,
}

impl Entry {
    /// Handles the start of `slot` while a probe is running. Calls `overrun` for each slot that can
    /// no longer run.
    fn handle_busy_slot(&mut self, slot: u64, mut overrun: impl FnMut(u64)) {
        if gate_slots::is_extra(slot) {
            overrun(slot);
        } else {
            self.displaced = Some(slot);
        }

        // A regular probe that has lasted a whole interval also counts for the next one, in history
        // and in SLOs. Running that slot would count it twice.
        let max_delay = self.delay.unwrap_or(gate_slots::stride(slot) - 1);
        if let Some(regular) = self
            .displaced
            .take_if(|regular| slot - *regular >= max_delay)
        {
            overrun(regular);
        }
    }

    /// Returns the slot that runs at the start of `slot`. A displaced slot takes the place of an
    /// extra one, so that the target receives no more probes than the gate's schedule allows.
    fn handle_free_slot(&mut self, slot: u64, mut overrun: impl FnMut(u64)) -> u64 {
        let started = self.displaced.take().unwrap_or(slot);
        if started != slot {
            overrun(slot);
        }

        self.delay = (!gate_slots::is_extra(started)).then_some(slot - started);
        started
    }
}

/// The upcoming slots of all of an agent's monitors.
#[derive(Debug, Default)]
pub struct Timetable {
    entries: BTreeMap<String, Entry>,
    order: BTreeSet<(Instant, String)>,
    running: BTreeSet<String>,
    missed: VecDeque<Missed>,
    /// The planned first probes, as start time, monitor and slot.
    first_probes: BTreeSet<(Instant, String, u64)>,
    /// The earliest start of the next first probe, for each origin and for any.
    origins_free_at: BTreeMap<String, Instant>,
    free_at: Option<Instant>,
}

impl Timetable {
    /// Adds a monitor, or replaces its schedule.
    pub fn upsert(&mut self, monitor: &str, interval: Duration, next_slot: u64, next_at: Instant) {
        self.remove(monitor);
        let interval = interval.max(Duration::from_millis(1));
        self.order.insert((next_at, monitor.to_owned()));
        self.entries.insert(
            monitor.to_owned(),
            Entry {
                interval,
                next_slot,
                next_at,
                displaced: None,
                delay: None,
            },
        );
    }

    /// Runs the slot that is in progress, so that a new monitor does not wait a whole interval for
    /// its first result. `origin` is the origin of its target. Later slots do not move.
    ///
    /// Does nothing if the next slot starts within 10 s, or if other first probes would delay this
    /// one for longer than that.
    pub fn plan_first_probe(&mut self, monitor: &str, origin: &str, now: Instant) {
        let deadline = now + FIRST_PROBE_WITHIN;
        let entry = self.entries.get(monitor);
        let entry = entry.filter(|entry| entry.next_at > deadline);
        let Some(slot) = entry.and_then(|entry| entry.next_slot.checked_sub(1)) else {
            return;
        };
        self.origins_free_at.retain(|_, free_at| *free_at > now);
        let turn = self.free_at.map_or(now, |free_at| free_at.max(now));
        let origin_free_at = self.origins_free_at.get(origin);
        let at = origin_free_at.map_or(turn, |free_at| turn.max(*free_at));
        if at < deadline {
            self.free_at = Some(turn + FIRST_PROBE_GAP);
            self.origins_free_at
                .insert(origin.to_owned(), at + FIRST_PROBE_ORIGIN_GAP);
            self.first_probes.insert((at, monitor.to_owned(), slot));
        }
    }

    /// Returns the next first probe that is due and has not been overtaken by a later slot.
    fn poll_first_probe(&mut self, now: Instant) -> Option<Due> {
        loop {
            self.first_probes.first().filter(|(at, ..)| *at <= now)?;
            let (at, monitor, slot) = self.first_probes.pop_first()?;
            let is_current = |entry: &Entry| entry.next_slot == slot + 1 && entry.next_at > now;
            if self.entries.get(&monitor).is_some_and(is_current)
                && self.running.insert(monitor.clone())
            {
                let lag = now.saturating_duration_since(at);
                return Some(Due { monitor, slot, lag });
            }
        }
    }

    /// Changes a monitor's interval. The new schedule starts with `next_slot` at `next_at`.
    ///
    /// New slots are skipped if they follow the previous slot by less than the shorter of the two
    /// intervals, so that throttling a monitor does not cause an extra probe.
    pub fn repace(&mut self, monitor: &str, interval: Duration, next_slot: u64, next_at: Instant) {
        let interval = interval.max(Duration::from_millis(1));
        let (mut slot, mut at) = (next_slot, next_at);
        if let Some(entry) = self.entries.get(monitor) {
            let sooner = entry.interval.saturating_sub(interval);
            let earliest = entry.next_at.checked_sub(sooner).unwrap_or(entry.next_at);
            while at < earliest {
                (slot, at) = (slot + 1, at + interval);
            }
        }
        self.upsert(monitor, interval, slot, at);
    }

    /// Removes a monitor. This does not stop a running probe.
    pub fn remove(&mut self, monitor: &str) {
        if let Some(entry) = self.entries.remove(monitor) {
            self.order.remove(&(entry.next_at, monitor.to_owned()));
        }
    }

    /// Returns the number of a monitor's next slot.
    #[must_use]
    pub fn next_slot(&self, monitor: &str) -> Option<u64> {
        self.entries.get(monitor).map(|entry| entry.next_slot)
    }

    /// Returns how far a monitor's schedule deviates from one in which `slot` starts at `at`.
    /// Returns zero for an unknown monitor.
    #[must_use]
    pub fn drift(&self, monitor: &str, slot: u64, at: Instant) -> Duration {
        let Some(entry) = self.entries.get(monitor) else {
            return Duration::ZERO;
        };
        let slots = u32::try_from(slot.abs_diff(entry.next_slot)).unwrap_or(u32::MAX);
        let between = entry.interval.saturating_mul(slots);
        // Order the two times by slot number, then compare their distance with the expected one.
        let (earlier, later) = if slot < entry.next_slot {
            (at, entry.next_at)
        } else {
            (entry.next_at, at)
        };
        match earlier.checked_add(between) {
            Some(due) if due > later => due - later,
            Some(due) => later - due,
            None => Duration::MAX,
        }
    }

    /// Returns when the next slot starts.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let slot = self.order.first().map(|(at, _)| *at);
        let first_probe = self.first_probes.first().map(|(at, ..)| *at);
        slot.into_iter().chain(first_probe).min()
    }

    /// Returns the next slot that is due. Its monitor counts as running until [`Self::finished`] is
    /// called.
    ///
    /// During a deploy gate, a regular slot that finds a probe running is returned in place of the
    /// next free slot of its interval.
    pub fn poll_due(&mut self, now: Instant) -> Option<Due> {
        if let Some(due) = self.poll_first_probe(now) {
            return Some(due);
        }
        loop {
            let (at, monitor) = self.order.first().filter(|(at, _)| *at <= now).cloned()?;
            self.order.remove(&(at, monitor.clone()));
            let entry = self.entries.get_mut(&monitor)?;
            let (slot, begun) = (entry.next_slot, entry.next_at);
            // Whole slots may have passed while the machine or the process was suspended.
            let late = now.saturating_duration_since(begun);
            let passed = late.as_micros() / entry.interval.as_micros().max(1);
            let passed = u32::try_from(passed).unwrap_or(u32::MAX);
            let current = slot + u64::from(passed);
            let current_at = begun + entry.interval * passed;
            entry.next_slot = current + 1;
            entry.next_at = current_at + entry.interval;
            self.order.insert((entry.next_at, monitor.clone()));

            let mut record = |slot, reason| {
                let monitor = monitor.clone();
                self.missed.push_back(Missed {
                    monitor,
                    slot,
                    reason,
                });
            };
            let has_expired = |regular: &mut u64| current - *regular >= gate_slots::stride(current);
            if let Some(regular) = entry.displaced.take_if(has_expired) {
                record(regular, MissedReason::Overrun);
            }
            for slot in slot.max(current.saturating_sub(MAX_ABSENT))..current {
                record(slot, MissedReason::Absent);
            }

            let overrun = |slot| record(slot, MissedReason::Overrun);
            if !self.running.insert(monitor.clone()) {
                entry.handle_busy_slot(current, overrun);
                continue;
            }
            let slot = entry.handle_free_slot(current, overrun);
            let lag = now.saturating_duration_since(current_at);
            return Some(Due { monitor, slot, lag });
        }
    }

    /// Records that a monitor's probe has finished.
    pub fn finished(&mut self, monitor: &str) {
        self.running.remove(monitor);
    }

    /// Returns the next missed slot.
    pub fn poll_missed(&mut self) -> Option<Missed> {
        self.missed.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEN: Duration = Duration::from_secs(10);

    #[expect(
        clippy::disallowed_methods,
        reason = "the tests need an arbitrary starting instant"
    )]
    fn start() -> Instant {
        Instant::now()
    }

    fn due(monitor: &str, slot: u64, lag_ms: u64) -> Due {
        Due {
            monitor: monitor.to_owned(),
            slot,
            lag: Duration::from_millis(lag_ms),
        }
    }

    #[test]
    fn slots_become_due_in_time_order() {
        let t = start();
        let mut table = Timetable::default();
        table.upsert("a", TEN, 7, t + Duration::from_secs(3));
        table.upsert("b", TEN, 1, t + Duration::from_secs(2));
        assert_eq!(table.poll_timeout(), Some(t + Duration::from_secs(2)));
        assert_eq!(table.poll_due(t + Duration::from_secs(1)), None);
        let now = t + Duration::from_millis(3050);
        assert_eq!(table.poll_due(now), Some(due("b", 1, 1050)));
        assert_eq!(table.poll_due(now), Some(due("a", 7, 50)));
        assert_eq!(table.poll_due(now), None);
        assert_eq!(table.poll_timeout(), Some(t + Duration::from_secs(12)));
    }

    #[test]
    fn first_probe_runs_at_once_and_moves_no_slot() {
        let t = start();
        let mut table = Timetable::default();
        table.upsert("a", 6 * TEN, 7, t + 5 * TEN);
        table.plan_first_probe("a", "https://a", t);
        assert_eq!(table.poll_timeout(), Some(t));
        assert_eq!(table.poll_due(t), Some(due("a", 6, 0)));
        table.finished("a");
        assert_eq!(table.poll_due(t + 4 * TEN), None);
        assert_eq!(table.poll_due(t + 5 * TEN), Some(due("a", 7, 0)));
        assert_eq!(table.poll_missed(), None);
    }

    #[test]
    fn no_first_probe_before_a_near_slot_or_after_removal() {
        let t = start();
        let mut table = Timetable::default();
        table.upsert("near", 6 * TEN, 7, t + TEN);
        table.plan_first_probe("near", "https://a", t);
        table.upsert("gone", 6 * TEN, 7, t + 5 * TEN);
        table.plan_first_probe("gone", "https://b", t);
        table.remove("gone");
        assert_eq!(table.poll_due(t + TEN / 2), None);
    }

    #[test]
    fn first_probes_of_one_origin_are_paced_and_do_not_delay_others() {
        let t = start();
        let mut table = Timetable::default();
        for (name, origin) in (0..100).map(|n| (format!("a{n}"), "https://a")) {
            table.upsert(&name, 6 * TEN, 7, t + 5 * TEN);
            table.plan_first_probe(&name, origin, t);
        }
        table.upsert("b", 6 * TEN, 7, t + 5 * TEN);
        table.plan_first_probe("b", "https://b", t);
        let mut started = |at| {
            let all = std::iter::from_fn(|| table.poll_due(at));
            all.map(|due| due.monitor).collect::<Vec<_>>()
        };
        assert_eq!(started(t + Duration::from_secs(1)), ["a0", "b"]);
        assert_eq!(started(t + 4 * TEN), ["a1", "a2", "a3", "a4"]);
    }

    #[test]
    fn running_probe_causes_an_overrun() {
        let t = start();
        let mut table = Timetable::default();
        table.upsert("a", TEN, 0, t);
        assert_eq!(table.poll_due(t), Some(due("a", 0, 0)));
        assert_eq!(table.poll_due(t + TEN), None);
        let missed = table.poll_missed().unwrap();
        assert_eq!((missed.slot, missed.reason), (1, MissedReason::Overrun));
        table.finished("a");
        assert_eq!(table.poll_due(t + 2 * TEN), Some(due("a", 2, 0)));
        assert_eq!(table.poll_missed(), None);
    }

    /// What a timetable did during a gate. Slots are counted from the gate's first regular one.
    #[derive(Debug, Default)]
    struct GateRun {
        /// The slot that each probe reported, and the number of slots that began while it ran.
        probes: Vec<(u64, u64)>,
        overruns: Vec<u64>,
    }

    /// Runs 50 regular intervals. Each probe is still running when `duration()` later slots begin.
    fn run_gate(stride: u64, mut duration: impl FnMut() -> u64) -> GateRun {
        let first = gate_slots::mark(1_000_000, stride).next_multiple_of(stride);
        let mut now = start();
        let mut table = Timetable::default();
        table.upsert("a", TEN, first, now);

        let mut run = GateRun::default();
        let mut busy_until = None;
        for slot in 0..50 * stride {
            if let Some(due) = table.poll_due(now) {
                assert_eq!(busy_until, None, "probes overlap");
                let duration = duration();
                busy_until = Some(slot + duration);
                run.probes.push((due.slot - first, duration));
            }
            if busy_until.take_if(|last| *last == slot).is_some() {
                table.finished("a");
            }
            let missed = std::iter::from_fn(|| table.poll_missed());
            run.overruns
                .extend(missed.map(|missed| missed.slot - first));
            now += TEN;
        }
        run
    }

    #[test]
    fn each_regular_interval_has_one_probe_if_probes_outlast_a_gates_slots() {
        for stride in [2, 3, 12] {
            for duration in 0..stride {
                // A fast first probe lets an extra one start.
                let mut durations = [0].into_iter();
                let run = run_gate(stride, || durations.next().unwrap_or(duration));

                let slots = run.probes.iter().map(|(slot, _)| *slot);
                let regular: Vec<u64> = slots.filter(|slot| slot % stride == 0).collect();
                let expected: Vec<u64> = (0..50).map(|interval| interval * stride).collect();
                assert_eq!(regular, expected, "{stride} {duration}");
                assert!(run.overruns.iter().all(|slot| slot % stride != 0));
            }
        }
    }

    proptest::proptest! {
        /// An SLO counts a regular probe once more for each whole interval that it lasts.
        #[test]
        fn no_slot_of_a_gate_is_lost_or_counted_twice(
            stride in 1_u64..13,
            durations in proptest::collection::vec(0_u64..30, 1..20),
        ) {
            let mut durations = durations.into_iter().cycle();
            let run = run_gate(stride, || durations.next().unwrap());

            let mut slots = run.overruns.clone();
            slots.extend(run.probes.iter().map(|(slot, _)| slot));
            slots.sort_unstable();
            assert_eq!(slots, (0..50 * stride).collect::<Vec<_>>());

            let mut uncounted = 0;
            for (slot, duration) in run.probes.iter().filter(|(slot, _)| slot % stride == 0) {
                assert!(slot / stride >= uncounted, "{run:?}");
                uncounted = slot / stride + 1 + duration / stride;
            }
        }
    }

    #[test]
    fn displaced_slot_does_not_run_in_a_later_interval() {
        let regular = gate_slots::mark(1_000_000, 4);
        let t = start();
        let mut table = Timetable::default();
        table.upsert("a", TEN, regular - 1, t);
        assert_eq!(table.poll_due(t), Some(due("a", regular - 1, 0)));
        assert_eq!(table.poll_due(t + TEN), None);
        table.finished("a");

        // The machine was suspended.
        assert_eq!(table.poll_due(t + 6 * TEN), Some(due("a", regular + 5, 0)));
        let missed = std::iter::from_fn(|| table.poll_missed());
        let overruns = missed.filter(|missed| missed.reason == MissedReason::Overrun);
        let overruns: Vec<u64> = overruns.map(|missed| missed.slot).collect();
        assert_eq!(overruns, [regular]);
    }

    #[test]
    fn after_suspension_old_slots_are_missed_and_the_current_one_runs() {
        let t = start();
        let mut table = Timetable::default();
        table.upsert("a", TEN, 0, t);
        assert_eq!(
            table.poll_due(t + Duration::from_secs(35)),
            Some(due("a", 3, 5000))
        );
        let slots: Vec<u64> = std::iter::from_fn(|| table.poll_missed())
            .map(|m| m.slot)
            .collect();
        assert_eq!(slots, [0, 1, 2]);
        assert_eq!(table.poll_timeout(), Some(t + 4 * TEN));
        // After a long absence, only the latest slots are reported.
        table.finished("a");
        let long = t + Duration::from_secs(86_400 * 30);
        assert!(table.poll_due(long).is_some());
        assert_eq!(std::iter::from_fn(|| table.poll_missed()).count(), 100);
    }

    #[test]
    fn drift_measures_deviation_from_the_expected_schedule() {
        let t = start();
        let mut table = Timetable::default();
        table.upsert("a", TEN, 100, t);
        let hours = 8 * 360;
        for (slot, at, drift) in [
            (100, t, 0),
            (101, t + TEN, 0),
            (99, t + TEN, 20),
            (103, t + TEN, 20),
            // The machine was suspended for eight hours.
            (100 + hours, t, 8 * 3600),
            (u64::MAX, t, u64::MAX),
        ] {
            let seen = table.drift("a", slot, at).as_secs();
            assert_eq!(seen.min(1_000_000_000), drift.min(1_000_000_000), "{slot}");
        }
        assert_eq!(table.drift("b", 1, t), Duration::ZERO);
    }

    #[test]
    fn interval_change_does_not_cause_an_early_probe() {
        let t = start();
        let s = Duration::from_secs;
        let table = [
            // (new interval, first new slot, first slot that runs). The last slot started at 0, and
            // the old interval is 10 s.
            (20, 3, 23),
            (20, 9, 29),
            (20, 10, 10),
            (20, 19, 19),
            (5, 1, 6),
            (5, 4, 9),
            (5, 5, 5),
            (10, 4, 14),
        ];
        for (interval, first, expected) in table {
            let mut table = Timetable::default();
            table.upsert("a", TEN, 4, t);
            assert!(table.poll_due(t).is_some());
            table.repace("a", s(interval), 70, t + s(first));
            assert_eq!(
                table.poll_timeout(),
                Some(t + s(expected)),
                "{interval} {first}"
            );
            let passed = (expected - first) / interval;
            assert_eq!(
                table.next_slot("a"),
                Some(70 + passed),
                "{interval} {first}"
            );
        }
    }

    #[test]
    fn monitor_can_be_rescheduled_and_removed() {
        let t = start();
        let mut table = Timetable::default();
        table.upsert("a", TEN, 0, t);
        table.upsert("a", TEN, 5, t + TEN);
        assert_eq!(table.poll_due(t), None);
        table.remove("a");
        assert_eq!(table.poll_timeout(), None);
        assert_eq!(table.poll_due(t + 9 * TEN), None);
    }
}
