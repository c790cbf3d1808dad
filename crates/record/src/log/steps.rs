//! Keeps a log in order while the wall clock steps.

use verdict::{Ms, Transition};

use super::{Entry, Log};
use crate::Service;
use crate::clock_steps::{ClockSteps, Step};

/// How far in the future an entry may be. The clocks of replicas differ a little.
const MAX_SKEW: Ms = 60_000;
/// Maximum number of entries that are set aside while the clock is behind.
const MAX_AHEAD: usize = 2000;

impl Log {
    /// Applies the monitor's next transitions, and the steps of the clock between and after them.
    pub fn handle_transitions(&mut self, transitions: &[Transition], steps: &ClockSteps, now: Ms) {
        if self.body.entries.is_empty() && self.head.ahead.is_empty() && transitions.is_empty() {
            // A new log has yet to read the monitor's past.
            return;
        }

        for (transition, run) in transitions.iter().zip(steps.runs(transitions, now)) {
            self.advance(run, steps);
            if run < self.head.run {
                // It happened just before a step that the log has already followed.
                self.handle_transition(&Transition {
                    at: self.head.run_start,
                    since: self.head.run_start,
                    ..transition.clone()
                });
                self.head.latest = Some((transition.verdict, transition.since));
                continue;
            }
            if self.head.run == steps.present() {
                self.repair(transition.at.min(now), now);
            }
            self.handle_transition(transition);
        }
        self.advance(steps.present(), steps);
        self.repair(now, now);
    }

    /// Continues at `to` if the last entry is in the future, because releases up to 0.6.0 recorded
    /// no steps.
    fn repair(&mut self, to: Ms, now: Ms) {
        let Some(last) = self
            .body
            .entries
            .last()
            .filter(|last| last.at > now + MAX_SKEW)
        else {
            return;
        };
        self.follow(Step {
            from: last.at,
            to,
            restored_from: None,
        });
    }

    fn advance(&mut self, run: usize, steps: &ClockSteps) {
        for step in (self.head.run..run).filter_map(|ended| steps.after(ended)) {
            self.follow(step);
        }
        self.head.run = self.head.run.max(run).min(steps.present());
    }

    fn follow(&mut self, step: Step) {
        let present = self
            .body
            .entries
            .last()
            .map_or(Service::Unmonitored, |last| last.service);
        match step.restored_from {
            None => {
                let later = since(&self.head.ahead, step.from)
                    .filter(|_| step.from < self.head.ahead_until);
                self.head.ahead = since(&self.body.entries, step.to)
                    .chain(later)
                    .take(MAX_AHEAD)
                    .collect();
                self.head.ahead_until = self.head.ahead_until.max(step.from);
                self.body.entries.retain(|entry| entry.at <= step.to);
            }
            Some(from) => {
                let from = self
                    .body
                    .entries
                    .last()
                    .map_or(from, |last| last.at.max(from));
                self.body
                    .entries
                    .extend(since(&self.head.ahead, from).filter(|entry| entry.at <= step.to));
                self.body.entries.dedup_by_key(|entry| entry.service);
            }
        }

        self.head.run_start = step.to;
        self.move_fault(step);
        self.push(step.to, step.to, present);
    }
}

/// Returns the state at a time, and then the later entries.
fn since(entries: &[Entry], at: Ms) -> impl Iterator<Item = Entry> {
    let (earlier, later) = entries.split_at(entries.partition_point(|entry| entry.at <= at));
    let service = earlier
        .last()
        .map_or(Service::Unmonitored, |last| last.service);
    let later = later.iter().map(move |entry| Entry {
        from: entry.from.max(at),
        ..*entry
    });
    std::iter::once(Entry::new(at, at, service)).chain(later)
}
