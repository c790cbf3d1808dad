//! A coordinator that keeps restarting.

use super::*;
use crate::Step::{Disallow, Return, StopAgent, StopAgents};
use crate::Target::RateLimiting;

/// Returns `faults`, followed by 10 minutes in which the coordinator is killed every `period` seconds.
fn crash_loop(faults: &[Step], period: u64) -> Vec<(u64, Step)> {
    let mut steps = vec![(200, Set(0, Healthy))];
    steps.extend(faults.iter().map(|fault| (0, *fault)));
    steps.extend((0..600 / period).map(|_| (period, Restart(1))));
    steps
}

/// Returns whether a line of the trace has `text` before the last restart.
fn happens_in_loop(setup: Setup, steps: Vec<(u64, Step)>, text: &str) -> bool {
    let lines = trace(&History { setup, steps });
    let end = lines
        .iter()
        .rposition(|it| it.contains("STEP Restart"))
        .unwrap();
    lines[..end].iter().any(|it| it.contains(text))
}

#[test]
fn restarts_do_not_postpone_the_page_for_a_monitor_without_evidence() {
    for (setup, period) in fleets().zip([40, 60, 100, 40, 60]) {
        for cause in [StopAgents, Disallow(0, true)] {
            let steps = crash_loop(&[cause, Set(0, Stopped)], period);
            assert_eq!(play(setup, &steps).unseen_pages(PagerDuty(0)), 1);
            assert!(
                happens_in_loop(setup, steps, "srv0: unknown"),
                "{cause:?} {setup:?}"
            );
        }
    }
}

#[test]
fn restarts_do_not_postpone_an_outage_that_few_agents_see() {
    for agents in [3, 4] {
        let setup = Setup {
            agents,
            ..Setup::PLAIN
        };
        let steps = crash_loop(&[StopAgent(0), StopAgent(1), Set(0, Stopped)], 40);
        let report = play(setup, &steps);
        assert_eq!(
            (
                report.pages(PagerDuty(0)),
                report.unseen_pages(PagerDuty(0))
            ),
            (1, 0)
        );
    }
}

#[test]
fn restarts_do_not_postpone_a_warning_indefinitely() {
    for fault in [Set(0, RateLimiting), StopAgent(0)] {
        for period in [40, 75] {
            assert!(
                happens_in_loop(Setup::PLAIN, crash_loop(&[fault], period), "WARNING"),
                "{fault:?} {period}"
            );
        }
    }
}

#[test]
fn restarts_and_a_long_stop_page_nobody_by_themselves() {
    for interval in [10, 300] {
        let setup = Setup {
            agents: 1,
            interval,
            ..Setup::PLAIN
        };
        let mut steps = crash_loop(&[], 40);
        steps.extend([(30, StopAgents), (60, Restart(7200)), (7260, Return(0))]);
        assert_eq!(play(setup, &steps).pages(PagerDuty(0)), 0);
    }
}

#[test]
fn uptime_ends_with_the_last_result_although_restarts_delay_the_verdict() {
    play(
        Setup::PLAIN,
        &[
            (35, StopAgents),
            (1, Restart(10)),
            (60, Restart(10)),
            (60, Restart(10)),
        ],
    );
}

#[test]
fn replayed_successes_of_dead_agents_do_not_make_an_outage_regional() {
    let release = Step::Release(1, crate::Pipeline::Unmarked, Unavailable);
    play(
        Setup {
            agents: 2,
            ..Setup::PLAIN
        },
        &[
            (244, Step::ReplaceAgents),
            (1, release),
            (22, Restart(10)),
            (60, Restart(10)),
        ],
    );
}

#[test]
fn a_relapse_that_ends_while_the_coordinator_is_stopped_does_not_page() {
    let mut steps = [(120, Set(0, Stopped)), (60, Set(0, Healthy))].repeat(2);
    steps.extend([
        (200, Set(0, Stopped)),
        (40, Restart(330)),
        (10, Set(0, Healthy)),
    ]);
    assert_eq!(play(Setup::PLAIN, &steps).pages(PagerDuty(0)), 2);
}

#[test]
fn restarts_do_not_postpone_the_page_for_a_total_rate_limit() {
    let setup = Setup {
        agents: 2,
        interval: 60,
        ..Setup::PLAIN
    };
    let steps = crash_loop(&[Set(0, crate::Target::LockedOut(429))], 60);
    assert_eq!(play(setup, &steps).pages(PagerDuty(0)), 1);
}
