//! The history while the wall clock is wrong.

use super::*;

fn availability(log: &Log, gaps: &Gaps, now: Ms) -> api_types::Availability {
    let annotations = &Annotations::default();
    let context = Context {
        gaps: &[gaps],
        annotations,
        verdict: None,
        access: None,
        now,
    };
    Timeline::new(log, context).availability(&(START..now))
}

#[derive(Default)]
struct History {
    gaps: Gaps,
    log: Log,
    transitions: Vec<Transition>,
    now: Ms,
}

impl History {
    /// Starts the coordinator at a time, and holds each verdict for 10 minutes.
    fn run(&mut self, at: Ms, verdicts: &[Verdict], has_results: bool) {
        let stored = serde_json::to_string(&(&self.gaps, &self.log)).unwrap();
        (self.gaps, self.log) = serde_json::from_str(&stored).unwrap();

        self.now = at;
        for verdict in verdicts {
            let mut new = vec![transition(self.now, *verdict, "")];
            for now in (self.now..=self.now + 10 * MINUTE).step_by(5000) {
                self.gaps.handle_tick(has_results.then_some(now), now);
                self.log.handle_transitions(&new, &self.gaps.steps, now);
                self.transitions.append(&mut new);
                self.now = now;
            }
        }
    }

    /// Asserts the observed minutes and those of outages since the start, also for a new log.
    #[track_caller]
    fn assert_minutes(&self, expected: (u64, u64), case: &str) {
        let mut replayed = Log::default();
        replayed.handle_transitions(&self.transitions, &self.gaps.steps, self.now);

        for log in [&self.log, &replayed] {
            let total = availability(log, &self.gaps, self.now);
            let observed = (self.now - START) / 1000 - total.unobserved_seconds;
            assert_eq!(
                (observed / 60, total.outage_seconds / 60),
                expected,
                "{case}: {log:?}"
            );
        }
    }
}

#[test]
fn a_wrong_clock_neither_erases_the_past_nor_hides_later_outages() {
    for wrong in [START - 300 * DAY, START + 730 * DAY] {
        for (verdict, has_results) in [(Up, true), (Outage, true), (Unknown, false)] {
            let mut history = History::default();
            history.run(START, &[Up, Outage, Up], true);
            history.run(START + 30 * DAY, &[Up], true);
            history.run(wrong, &[verdict], has_results);
            history.run(START + 31 * DAY, &[Up, Outage, Up], true);

            history.assert_minutes((70, 20), &format!("{verdict} at {wrong}"));
        }
    }
}

#[test]
fn a_wrong_time_within_the_history_costs_only_its_own_length() {
    let mut history = History::default();
    history.run(START, &[Up], true);
    history.run(START + 400 * DAY, &[Up, Outage, Up], true);
    history.run(START + 100 * DAY, &[Outage], true);
    history.run(START + 401 * DAY, &[Up], true);

    history.assert_minutes((60, 20), "behind");
}

#[test]
fn future_entries_of_an_earlier_release_are_repaired() {
    let mut history = History::default();
    history.run(START, &[Up], true);
    for verdict in [Outage, Up] {
        history
            .transitions
            .push(transition(START + 90 * DAY, verdict, ""));
        history
            .log
            .handle_transition(history.transitions.last().unwrap());
    }
    history.run(START + DAY, &[Up, Outage, Up], true);

    history.assert_minutes((40, 10), "upgraded");
}

#[test]
fn a_second_boot_with_a_dead_battery_does_not_extend_a_false_outage() {
    let mut history = History::default();
    history.run(START, &[Up; 6], true);
    history.run(START + 10 * MINUTE, &[Outage], true);
    history.run(START + 10 * MINUTE, &[Outage], true);
    history.run(START + DAY, &[Up], true);

    history.assert_minutes((70, 10), "twice");
}

#[test]
fn a_deleted_monitor_keeps_its_history() {
    let mut history = History::default();
    history.run(START, &[Up, Outage], true);
    let History {
        mut log,
        mut gaps,
        now,
        ..
    } = history;
    log.handle_deletion(now);

    for now in [START - DAY, START + DAY] {
        gaps.handle_tick(Some(now), now);
        log.handle_transitions(&[], &gaps.steps, now);
    }

    let total = availability(&log, &gaps, START + DAY);
    assert_eq!(total.outage_seconds, 600);
}
