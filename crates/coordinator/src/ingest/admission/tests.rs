use std::time::Duration;

use super::*;

const HOUR: Ms = 3_600_000;
const MINUTE: Duration = Duration::from_secs(60);
const NOW: Ms = 2_000_000_000_000;

fn docs() -> MonitorId {
    "docs".parse().unwrap()
}

fn record_of(kind: Kind) -> v1::Record {
    v1::Record {
        kind: Some(kind),
        ..Default::default()
    }
}

fn outcome(slot: u64) -> v1::Record {
    record_of(Kind::Outcome(v1::ProbeOutcome {
        monitor_id: "docs".into(),
        slot,
        ..Default::default()
    }))
}

/// Marks a record as read from disk after an agent restart.
fn from_earlier_boot(record: v1::Record) -> v1::Record {
    v1::Record {
        other_boot_id: "before".into(),
        ..record
    }
}

/// Submits an outcome for each slot and returns how many are accepted.
fn counted(admission: &Admission, agent: &str, slots: std::ops::Range<u64>, now: Ms) -> usize {
    let lane = docs().lane();
    let admitted = slots.filter(|slot| admission.admits(agent, 1, lane, &outcome(*slot), now));
    admitted.count()
}

/// Like [`counted`], for records that an earlier process of agent `a` left in a spool.
fn counted_from_disk(
    admission: &Admission,
    spool: u64,
    slots: std::ops::Range<u64>,
    now: Ms,
) -> usize {
    let lane = docs().lane();
    let admitted = slots.filter(|slot| {
        let record = from_earlier_boot(outcome(*slot));
        admission.admits("a", spool, lane, &record, now)
    });
    admitted.count()
}

fn rejected(admission: &Admission) -> Vec<u64> {
    let rejected = admission.rejection_counts().into_iter();
    rejected.map(|(_, count)| count).collect()
}

/// Returns an `Admission` in which `a` has just been assigned `docs`, with one interval of budget.
fn with_one_agent() -> Admission {
    let admission = Admission::default();
    admission.finish_startup();
    assign(&admission, MINUTE, &["a"], NOW);
    admission
}

/// Assigns `docs` and returns the previous interval to store.
fn assign(
    admission: &Admission,
    interval: Duration,
    agents: &[&str],
    now: Ms,
) -> Option<PreviousInterval> {
    let agents: Vec<String> = agents.iter().map(|&agent| agent.into()).collect();
    admission.assign(&docs(), interval, &agents, now)
}

#[test]
fn accepts_only_assigned_agents_in_the_monitors_lane() {
    let admission = with_one_agent();
    let (lane, now) = (docs().lane(), NOW + HOUR);
    assert!(admission.admits("a", 1, lane, &outcome(1), now));
    assert!(!admission.admits("b", 1, lane, &outcome(2), now));
    assert!(!admission.admits("a", 1, lane ^ 1, &outcome(2), now));
    let other = v1::LatencyWindow {
        monitor_id: "shop".into(),
        ..Default::default()
    };
    assert!(!admission.admits("a", 1, lane, &record_of(Kind::Window(other)), now));
    assert_eq!(rejected(&admission), [2, 1, 0, 0]);
    admission.remove(&docs());
    assert!(!admission.admits("a", 1, lane, &outcome(3), now));
}

/// The agent was disconnected for two days and its monitor was reassigned. Its backlog still
/// counts.
#[test]
fn accepts_the_backlog_of_a_replaced_agent() {
    let admission = with_one_agent();
    assert_eq!(counted(&admission, "a", 0..1, NOW + 60_000), 1);
    assign(&admission, MINUTE, &["b"], NOW + HOUR);
    let back = NOW + 48 * HOUR;
    assert_eq!(counted(&admission, "a", 1..2881, back), 2880);
    assert_eq!(rejected(&admission), [0, 0, 0, 0]);
    assert_eq!(
        counted(&admission, "a", 2881..2882, NOW + HOUR + MAX_BACKLOG_MS),
        0
    );
}

#[test]
fn limits_a_flood_to_twice_the_scheduled_rate() {
    let admission = with_one_agent();
    let mut admitted = 0;
    // Fifty results per minute for an hour, although one per minute is scheduled.
    for n in 0..3000 {
        let now = NOW + n * 1200;
        admitted += counted(&admission, "a", n..n + 1, now);
    }
    assert!((110..=122).contains(&admitted), "{admitted}");
    assert_eq!(rejected(&admission)[3], 3000 - admitted as u64);
}

#[test]
fn counts_results_from_two_copies_of_a_disk_once() {
    let admission = with_one_agent();
    let now = NOW + HOUR;
    assert_eq!(counted(&admission, "a", 0..10, now), 10);
    assert_eq!(counted_from_disk(&admission, 2, 0..12, now), 2);
    assert_eq!(counted_from_disk(&admission, 3, 0..12, now), 0);
    assert_eq!(rejected(&admission), [0, 0, 22, 0]);
}

/// The coordinator's clock was set back ten minutes, so agents get the same slot numbers again.
#[test]
fn accepts_slots_that_repeat_after_a_clock_change() {
    let admission = with_one_agent();
    let restarted = with_one_agent();
    assert_eq!(counted(&admission, "a", 0..20, NOW + HOUR), 20);
    for slot in 0..20 {
        restarted.replay("a", 1, &outcome(slot));
    }
    for admission in [admission, restarted] {
        assert_eq!(counted(&admission, "a", 10..20, NOW + HOUR), 10);
        // The agent restarted, with or without its disk.
        assert_eq!(counted_from_disk(&admission, 1, 10..20, NOW + HOUR), 10);
        let mut again = (10..20).map(outcome);
        let lane = docs().lane();
        assert!(again.all(|record| admission.admits("a", 2, lane, &record, NOW + HOUR)));
        assert_eq!(rejected(&admission), [0, 0, 0, 0]);
    }
}

/// A restored spool also resends its records of missed probes.
#[test]
fn counts_a_missed_slot_once() {
    let admission = with_one_agent();
    let (lane, now) = (docs().lane(), NOW + HOUR);
    let missed = record_of(Kind::Missed(v1::Missed {
        monitor_id: "docs".into(),
        slot: 7,
        ..Default::default()
    }));
    assert!(admission.admits("a", 1, lane, &missed, now));
    assert!(!admission.admits("a", 2, lane, &from_earlier_boot(missed), now));
    assert_eq!(rejected(&admission), [0, 0, 1, 0]);
}

/// A latency window cannot hold more samples than the agent could have probed.
#[test]
fn limits_latency_samples_to_the_possible_number_of_probes() {
    let admission = with_one_agent();
    let window = |count, step: v1::Step| {
        record_of(Kind::Window(v1::LatencyWindow {
            monitor_id: "docs".into(),
            step: step.into(),
            count,
            ..Default::default()
        }))
    };
    let (lane, now) = (docs().lane(), NOW + HOUR / 2);
    assert!(admission.admits("a", 1, lane, &window(30, v1::Step::Probe), now));
    for series in 0..60 {
        let phase = window(30, v1::Step::ToolsList);
        assert!(admission.admits("a", 1, lane, &phase, now), "{series}");
    }
    assert!(!admission.admits("a", 1, lane, &window(u64::MAX, v1::Step::Probe), now));
    assert!(!admission.admits("a", 1, lane, &window(1000, v1::Step::Probe), now));
}

/// One interval allows four whole probes and 512 other series, whether those are records or parts.
#[test]
fn parts_and_empty_windows_spend_the_budget() {
    let admission = with_one_agent();
    let admitted = |step: v1::Step, parts| {
        let window = record_of(Kind::Window(v1::LatencyWindow {
            monitor_id: "docs".into(),
            step: step.into(),
            parts: vec![v1::WindowPart::default(); parts],
            ..Default::default()
        }));
        let attempts = (0..100).map(|_| admission.admits("a", 1, docs().lane(), &window, NOW));
        attempts.filter(|is_admitted| *is_admitted).count()
    };
    assert_eq!(admitted(v1::Step::Discover, 33), 0, "too many parts");
    assert_eq!(admitted(v1::Step::Discover, 31), 16);
    assert_eq!(admitted(v1::Step::Probe, 1), 0);
    assert_eq!(admitted(v1::Step::Probe, 0), 4, "rejections cost nothing");
}

/// A restarted coordinator does not know when agents were assigned, so it accepts all of their
/// backlogs.
#[test]
fn accepts_backlogs_after_a_restart() {
    let admission = Admission::default();
    assign(&admission, MINUTE, &["a"], NOW);
    admission.restore_watchers(&docs(), vec!["a".into(), "b".into()], None, NOW);
    admission.finish_startup();
    assert_eq!(counted(&admission, "a", 0..5000, NOW), 5000);
    assert_eq!(counted(&admission, "b", 0..5000, NOW), 5000);
    assign(&admission, MINUTE, &["a", "c"], NOW);
    assert!(
        counted(&admission, "c", 0..5000, NOW) <= 2,
        "a new agent has no backlog"
    );
}

/// The agent was disconnected for two days and probed every ten seconds, as scheduled. Since then,
/// the interval has changed to one hour and the coordinator has restarted.
#[test]
fn backlog_is_limited_by_the_interval_that_applied_at_the_time() {
    let admission = Admission::default();
    admission.finish_startup();
    let (fast, slow) = (Duration::from_secs(10), Duration::from_secs(3600));
    assert_eq!(assign(&admission, fast, &["a"], NOW), None);
    let previous = assign(&admission, slow, &["a"], NOW + 48 * HOUR);
    assert!(previous.is_some());
    let now = NOW + 49 * HOUR;
    assert_eq!(
        assign(&admission, slow, &["a"], now),
        previous,
        "not written yet"
    );
    admission.mark_persisted(&docs());
    assert_eq!(
        assign(&admission, slow, &["a"], now),
        None,
        "already stored"
    );
    let restarted = Admission::default();
    assign(&restarted, slow, &["a"], now);
    restarted.restore_watchers(&docs(), vec!["a".into()], previous, now);
    restarted.finish_startup();
    for admission in [admission, restarted] {
        assert_eq!(counted(&admission, "a", 0..17_280, now), 17_280);
    }
}

#[test]
fn removing_a_lane_removes_only_its_monitors() {
    let admission = with_one_agent();
    admission.remove_shard(docs().lane() ^ 1);
    assert_eq!(counted(&admission, "a", 0..1, NOW), 1);
    admission.remove_shard(docs().lane());
    assert_eq!(counted(&admission, "a", 1..2, NOW + HOUR), 0);
}
