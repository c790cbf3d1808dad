//! Two agents probe each monitor of a 99.9% SLO, in virtual time.

mod recovery;

use model::{Failure, Outcome, Phase, Reason, Step};

use super::*;
use crate::freshness::{Staleness, staleness};
use crate::probe::{Timing, count};
use crate::{Counts, Criteria, HOUR, MINUTE, Period, Probe, Witness};

/// 2026-03-01T00:00:00Z.
const START: u64 = 1_772_323_200;
const OBJECTIVE: Objective = Objective {
    percent: 99.9,
    window_days: 30,
};

#[derive(Debug, Clone, Copy)]
enum Target {
    Healthy,
    /// One probe in this many fails.
    Fails(u64),
    /// This many of a thousand probes fail at random.
    Random(u64),
    /// Every probe fails after this many seconds.
    Hangs(u64),
    Outage,
    Refuses,
    Unprobed,
}

struct World {
    interval: u64,
    /// The seconds between evaluations.
    tick: u64,
    /// The time from a probe's start to the arrival of its result.
    delay: u64,
    selected: Vec<String>,
    series: Series,
    alerts: Alerts,
    now: u64,
    latest: Evaluation,
    /// The monitors that a critical alert has named, with the first time.
    paged: BTreeMap<String, u64>,
    /// How often the alert of `a` has become critical.
    pages: u32,
    random: fastrand::Rng,
}

impl World {
    /// Starts an SLO whose monitors have been healthy for `age` seconds.
    fn new(monitors: usize, interval: u64, age: u64) -> Self {
        let mut world = Self {
            interval,
            tick: 10,
            delay: 0,
            selected: ["a", "b"].map(str::to_owned)[..monitors].into(),
            series: Series::default(),
            alerts: Alerts::default(),
            now: START - age,
            latest: Evaluation::default(),
            paged: BTreeMap::new(),
            pages: 0,
            random: fastrand::Rng::with_seed(0),
        };
        world.run(age, &[Target::Healthy; 2][..monitors]);
        world
    }

    /// Runs with one target for each of the monitors `a` and `b`.
    fn run(&mut self, seconds: u64, targets: &[Target]) {
        for _ in 0..seconds / self.tick {
            if self.now.is_multiple_of(self.interval) {
                for (monitor, target) in ["a", "b"].into_iter().zip(targets) {
                    self.probe(monitor, *target, 0);
                    self.probe(monitor, *target, 1);
                }
            }
            self.now += self.tick;
            let was_critical = self.severity() == Some(true);
            let (series, selected) = (&self.series, &self.selected);
            self.latest = self.alerts.evaluate(OBJECTIVE, series, selected, self.now);
            self.pages += u32::from(!was_critical && self.severity() == Some(true));
            for burn in self.latest.burns.iter().filter(|it| it.alert.critical) {
                for monitor in &burn.monitors {
                    self.paged.entry(monitor.clone()).or_insert(self.now);
                }
            }
        }
    }

    /// Returns whether the alert of `a` is critical, if it has one.
    fn severity(&self) -> Option<bool> {
        self.alerts.open.get("a").copied()
    }

    fn restart(&mut self) {
        self.alerts = Alerts::restore(self.alerts.open(), self.alerts.recoveries().clone());
    }

    fn probe(&mut self, monitor: &str, target: Target, agent: u64) {
        let number = self.now / self.interval + agent;
        let mut duration_us = 1000;
        let (reason, period) = match target {
            Target::Fails(every) if number.is_multiple_of(every) => {
                (Some(Reason::Server5xx), Period::Normal)
            }
            Target::Random(share) if self.random.u64(..1000) < share => {
                (Some(Reason::Server5xx), Period::Normal)
            }
            Target::Healthy | Target::Fails(_) | Target::Random(_) => (None, Period::Normal),
            Target::Hangs(seconds) if self.now.is_multiple_of(seconds.next_multiple_of(10)) => {
                duration_us = seconds * 1_000_000;
                (Some(Reason::Server5xx), Period::Normal)
            }
            Target::Outage => (Some(Reason::Server5xx), Period::PagedOutage),
            Target::Refuses => (Some(Reason::Forbidden), Period::Normal),
            Target::Hangs(_) | Target::Unprobed => return,
        };
        let failed = |reason| {
            Outcome::of_failure(Failure {
                step: Step::Initialize,
                phase: Phase::Wait,
                reason,
            })
        };
        let probe = Probe {
            outcome: reason.map_or(Outcome::Ok, failed),
            duration_us,
            witness: Witness {
                region: agent.to_string(),
                provider: agent.to_string(),
            },
            has_vote: true,
            is_single_witness: false,
            period,
        };
        let mut counts = Counts::default();
        let timing = Timing {
            at: self.now,
            received_at: self.now + self.delay,
            interval: self.interval,
        };
        let grade = count(Criteria::default(), monitor, &probe, timing, &mut counts);
        self.series.add(self.now, &counts);
        let sample = Sample::new(&probe, timing, grade);
        self.alerts.handle_probe(monitor, sample);
    }
}

#[test]
fn a_brief_fault_opens_no_alert_in_a_young_or_an_old_slo() {
    for (interval, seconds) in [(10, 10), (10, 60), (60, 60), (60, 120)] {
        for age in [0, 2 * MINUTE, 7 * HOUR] {
            let mut world = World::new(1, interval, age);
            world.run(seconds, &[Target::Fails(1)]);
            for _ in 0..60 {
                world.run(10, &[Target::Healthy]);
                assert_eq!(world.latest, Evaluation::default(), "{interval} {age}");
            }
        }
    }
}

/// The limits are the time in which six probes fail, and a minute.
#[test]
fn a_sustained_burn_pages_with_two_agents_at_60_seconds() {
    for (every, minutes) in [(1, 4), (3, 10), (10, 31)] {
        for age in [0, 7 * HOUR] {
            let mut world = World::new(1, 60, age);
            world.run(minutes * MINUTE, &[Target::Fails(every)]);
            assert!(world.paged.contains_key("a"), "{every} {age}");
            for _ in 0..120 {
                world.run(MINUTE, &[Target::Fails(every)]);
                assert_eq!(world.alerts.open().get("a"), Some(&true));
            }
        }
    }
}

#[test]
fn only_the_monitor_that_causes_the_burn_is_named_even_after_it_is_deleted() {
    for age in [0, 7 * HOUR] {
        let mut world = World::new(2, 10, age);
        world.run(10, &[Target::Fails(3), Target::Fails(1)]);
        world.run(HOUR, &[Target::Fails(3), Target::Fails(500)]);
        assert_eq!(world.alerts.open(), [("a".to_owned(), true)].into());
        world.selected.remove(0);
        world.run(10, &[Target::Unprobed, Target::Fails(1)]);
        world.run(HOUR, &[Target::Unprobed, Target::Healthy]);
        assert_eq!(world.latest, Evaluation::default());
        assert!(!world.paged.contains_key("b"));
    }
}

#[test]
fn a_stray_failure_after_a_recovery_does_not_page_again() {
    let mut world = World::new(1, 60, HOUR);
    world.run(HOUR, &[Target::Fails(3)]);
    world.run(40 * MINUTE, &[Target::Healthy]);
    assert!(world.paged.remove("a").is_some());
    world.run(MINUTE, &[Target::Fails(1)]);
    world.run(HOUR, &[Target::Healthy]);
    assert_eq!(world.paged, BTreeMap::new());
}

#[test]
fn only_good_probes_end_an_alert_or_lower_it() {
    for target in [Target::Outage, Target::Refuses, Target::Unprobed] {
        let mut world = World::new(2, 60, HOUR);
        world.run(HOUR, &[Target::Fails(3), Target::Healthy]);
        for _ in 0..8 {
            world.run(HOUR, &[target, Target::Healthy]);
            assert_eq!(world.latest.unrecovered, ["a"], "{target:?}");
            assert!(world.latest.burns.is_empty());
            world.restart();
        }
        // 40 errors in an hour take 15 minutes to disprove.
        world.run(10 * MINUTE, &[Target::Healthy; 2]);
        assert_eq!(world.latest.unrecovered, ["a"], "{target:?}");
        world.run(10 * MINUTE, &[Target::Healthy; 2]);
        assert_eq!(world.latest, Evaluation::default(), "{target:?}");
    }
}

#[test]
fn two_bad_minutes_in_ten_are_eighty_percent_however_the_target_fails() {
    let hangs = [15, 25, 55, 115].map(Target::Hangs);
    for target in hangs.into_iter().chain([Target::Fails(1)]) {
        let mut world = World::new(1, 10, 8 * MINUTE);
        world.run(2 * MINUTE, &[target]);
        let figures = OBJECTIVE.window(&world.series, world.now);
        assert_eq!(figures.indicator, Some(80.0), "{target:?}");
    }
}

#[test]
fn late_failures_spend_the_budget_and_only_current_ones_alert() {
    let mut world = World::new(1, 10, 40 * MINUTE);
    world.delay = 31;
    world.run(10 * MINUTE, &[Target::Fails(1)]);
    let figures = OBJECTIVE.window(&world.series, world.now);
    assert_eq!(figures.indicator, Some(80.0));
    assert_eq!(world.latest, Evaluation::default());
    world.delay = 30;
    world.run(3 * MINUTE, &[Target::Fails(1)]);
    assert!(world.paged.contains_key("a"));
}

/// 99.9% of 100 minutes leaves 0.1 minutes, and 10 bad minutes overspend that by 9.9.
#[test]
fn the_budget_in_minutes_rests_on_the_measured_time() {
    for interval in [10, 60, 300, 600] {
        let mut world = World::new(1, interval, 90 * MINUTE);
        world.run(5 * HOUR, &[Target::Unprobed]);
        world.run(10 * MINUTE, &[Target::Outage]);
        let report = OBJECTIVE.report(&world.series, crate::Month::containing(START), world.now);
        let window = OBJECTIVE.window(&world.series, world.now);
        assert_eq!(window.budget_remaining_minutes, Some(-9.9), "{interval}");
        // The good probes belong to February.
        assert_eq!(report.figures.budget_remaining_minutes, Some(-9.99));
        assert_eq!(report.days[0].figures.budget_remaining_minutes, Some(-9.99));
    }
}

#[test]
fn figures_are_current_only_while_probes_are_counted() {
    use Target::{Healthy, Outage, Refuses, Unprobed};
    for interval in [10, 60, 3600] {
        for (targets, expected) in [
            ([Healthy, Unprobed], None),
            ([Outage, Refuses], None),
            ([Refuses, Refuses], Some(Staleness::Refused)),
            ([Unprobed, Unprobed], Some(Staleness::NoProbes)),
        ] {
            let mut world = World::new(2, interval, 2 * HOUR);
            world.run((3 * interval).max(MINUTE), &targets);
            let found = staleness(&world.series, true, world.now);
            assert_eq!(found, expected, "{interval} {targets:?}");
            world.run((2 * interval).max(MINUTE), &[Healthy; 2]);
            assert_eq!(staleness(&world.series, true, world.now), None);
            assert!(staleness(&world.series, false, world.now).is_some());
        }
    }
}
