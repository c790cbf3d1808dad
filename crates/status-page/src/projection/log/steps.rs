//! Keeps a log in order while the wall clock steps.

use verdict::{Ms, Transition};

use super::{Entry, Log, MAX_ENTRIES, Service};
use crate::projection::clock_steps::{ClockSteps, Step};

/// How far in the future an entry may be. The clocks of replicas differ a little.
const MAX_SKEW: Ms = 60_000;

impl Log {
    /// Applies the monitor's next transitions, and the steps of the clock between and after them.
    /// Returns `true` if the stored form has changed.
    pub fn handle_transitions(
        &mut self,
        transitions: &[Transition],
        steps: &ClockSteps,
        now: Ms,
    ) -> bool {
        if self.entries.is_empty() && self.ahead.is_empty() && transitions.is_empty() {
            // A new log has yet to read the monitor's past.
            return false;
        }
        let is_changed = !transitions.is_empty() || self.run != steps.present();

        for (transition, run) in transitions.iter().zip(steps.runs(transitions, now)) {
            self.advance(run, steps);
            if run < self.run {
                // It happened just before a step that the log has already followed.
                self.handle_transition(&Transition {
                    at: self.run_start,
                    since: self.run_start,
                    ..transition.clone()
                });
                self.latest = Some((transition.verdict, transition.since));
                continue;
            }
            if self.run == steps.present() {
                self.repair(transition.at.min(now), now);
            }
            self.handle_transition(transition);
        }
        self.advance(steps.present(), steps);
        self.repair(now, now) || is_changed
    }

    /// Continues at `to` if the last entry is in the future, because releases up to 0.6.0 recorded
    /// no steps. Returns `true` if it was.
    fn repair(&mut self, to: Ms, now: Ms) -> bool {
        let Some(last) = self.entries.last().filter(|last| last.at > now + MAX_SKEW) else {
            return false;
        };
        self.follow(Step {
            from: last.at,
            to,
            restored_from: None,
        });
        true
    }

    fn advance(&mut self, run: usize, steps: &ClockSteps) {
        for step in (self.run..run).filter_map(|ended| steps.after(ended)) {
            self.follow(step);
        }
        self.run = self.run.max(run).min(steps.present());
    }

    fn follow(&mut self, step: Step) {
        let present = self
            .entries
            .last()
            .map_or(Service::Unmonitored, |last| last.service);
        match step.restored_from {
            None => {
                let later = since(&self.ahead, step.from).filter(|_| step.from < self.ahead_until);
                self.ahead = since(&self.entries, step.to)
                    .chain(later)
                    .take(MAX_ENTRIES)
                    .collect();
                self.ahead_until = self.ahead_until.max(step.from);
                self.entries.retain(|entry| entry.at <= step.to);
            }
            Some(from) => {
                let from = self.entries.last().map_or(from, |last| last.at.max(from));
                self.entries
                    .extend(since(&self.ahead, from).filter(|entry| entry.at <= step.to));
                self.entries.dedup_by_key(|entry| entry.service);
            }
        }

        self.run_start = step.to;
        self.stale_since = None;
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
