//! An open problem of a monitor with a long interval is probed again on request.

use super::*;
use crate::{begin_recheck, poll_complete_probe};

const MINUTE: Ms = 60 * SECOND;
const HOUR: Ms = 60 * MINUTE;
/// The first agent has a slot here. The usual latency is known by then.
const FAULT: Ms = 40 * HOUR;

impl World {
    pub(super) fn start_complete_probes(&mut self) {
        while let Some(ask) = poll_complete_probe(&mut self.evaluator) {
            self.asked.push(self.now);
            self.complete_probes.push(self.seq + 1);
            let index = self.evaluator.panel().find(&ask.agent).unwrap();
            self.probe(index, Some(ask));
        }
    }

    /// Starts a recheck and runs for `duration`. Returns the confirmations in that time.
    fn recheck(&mut self, duration: Ms) -> usize {
        let before = self.asked.len();
        begin_recheck(&mut self.evaluator, 1, self.now);
        self.run(self.now + duration);
        self.asked.len() - before
    }

    fn verdict(&self) -> Verdict {
        self.evaluator.standing().verdict
    }
}

/// Returns an hourly monitor with three agents at `now`, whose `fault` lasts until `repaired_at`.
fn hourly(fault: Behavior, repaired_at: Ms, now: Ms) -> World {
    let mut world = World::every(HOUR, 3, move |_, now| {
        if (FAULT..repaired_at).contains(&now) {
            fault
        } else {
            Behavior::Healthy
        }
    });
    world.run(now);
    world
}

/// Each of these is a problem after this time. No scheduled probe follows within five minutes.
const PROBLEMS: [(Behavior, Verdict, Ms); 5] = [
    (Behavior::Unavailable, Verdict::Outage, 8 * MINUTE),
    (Behavior::ToolFails, Verdict::Outage, 8 * MINUTE),
    (Behavior::Denied, Verdict::AuthWalled, 8 * MINUTE),
    (
        Behavior::Violates(&[CheckId::PerfStep]),
        Verdict::Degraded,
        62 * MINUTE,
    ),
    (Behavior::Slow, Verdict::Degraded, 5 * HOUR + MINUTE),
];

#[test]
fn a_repaired_problem_ends_within_a_minute_instead_of_waiting_for_the_schedule() {
    for (fault, verdict, after) in PROBLEMS {
        let repaired_at = FAULT + after;
        let mut unasked = hourly(fault, repaired_at, repaired_at);
        unasked.run(repaired_at + MINUTE);
        assert_eq!(unasked.verdict(), verdict, "{fault:?}");

        let mut world = hourly(fault, repaired_at, repaired_at);
        world.recheck(MINUTE);
        assert_eq!(world.verdict(), Verdict::Up, "{fault:?}");

        // Each agent may still have the retry that its last failure has planned.
        let asked = world.asked.len();
        world.run(repaired_at + 5 * MINUTE);
        assert!(world.asked.len() <= asked + 3, "{fault:?}");
    }
}

#[test]
fn a_problem_that_continues_costs_one_probe_per_agent() {
    for (fault, verdict, after) in PROBLEMS {
        let mut world = hourly(fault, Ms::MAX, FAULT + after);
        let transitions = world.log.len();

        assert_eq!(world.recheck(MINUTE), 3, "{fault:?}");
        assert_eq!(world.verdict(), verdict, "{fault:?}");
        assert_eq!(world.log.len(), transitions, "{fault:?}");
    }
}

#[test]
fn a_flood_of_requests_gets_one_probe_per_agent_in_ten_seconds() {
    let mut world = hourly(Behavior::Unavailable, Ms::MAX, FAULT + 8 * MINUTE);

    let asked: usize = (0..600).map(|_| world.recheck(100)).sum();
    assert!((3..=3 * 6).contains(&asked), "{asked}");
}

#[test]
fn a_call_that_must_not_be_repeated_keeps_its_warning_until_the_schedule_ends_it() {
    let (fault, verdict, after) = PROBLEMS[3];
    let mut world = hourly(fault, FAULT + after, FAULT + after);
    world.evaluator.policy.calls[0].is_repeatable = false;

    assert_eq!(world.recheck(MINUTE), 0);
    assert_eq!(world.verdict(), verdict);
}

#[test]
fn maintenance_gets_no_recheck() {
    let mut world = hourly(Behavior::Unavailable, Ms::MAX, FAULT + 8 * MINUTE);
    world.evaluator.handle_maintenance(true, world.now);

    assert_eq!(world.recheck(MINUTE), 0);
}
