//! Reduces a failing history to a short one that fails the same check.

use crate::history::{History, Setup, Slo, Step, Target};
use crate::oracle::Violation;
use crate::world::violation_within;

/// How much later a simpler history may fail, in seconds.
const MAX_DELAY: u64 = 120;

/// Returns a history from which no step can be removed and nothing simplified, and its violation.
#[must_use]
pub fn shrink(mut history: History, mut violation: Violation) -> (History, Violation) {
    history.steps.truncate(violation.steps);
    let mut position = 0;
    let mut failures = 0;
    // The search continues where it last succeeded, and ends after one round without a success.
    loop {
        let mut candidates = simplifications(&history);
        if failures >= candidates.len() {
            return (history, violation);
        }
        position %= candidates.len();
        let candidate = candidates.swap_remove(position);
        match violation_within(&candidate, violation.second + MAX_DELAY) {
            Some(found) if found.rule == violation.rule => {
                (history, violation, failures) = (candidate, found, 0);
            }
            Some(_) | None => (position, failures) = (position + 1, failures + 1),
        }
    }
}

fn simplifications(history: &History) -> Vec<History> {
    let mut all = Vec::new();
    let mut add = |change: &dyn Fn(&mut History)| {
        let mut candidate = history.clone();
        change(&mut candidate);
        all.extend((candidate != *history).then_some(candidate));
    };
    for length in [8, 3] {
        for start in (0..history.steps.len().saturating_sub(length)).step_by(length) {
            add(&|it| drop(it.steps.drain(start..start + length)));
        }
    }
    for index in 0..history.steps.len() {
        add(&|it| drop(it.steps.drain(index..=index)));
        add(&|it| {
            let (wait, _) = it.steps.remove(index);
            if let Some((next, _)) = it.steps.get_mut(index) {
                *next += wait;
            }
        });
    }
    let plain = Setup::PLAIN;
    add(&|it| it.setup.monitors = (it.setup.monitors - 1).max(plain.monitors));
    add(&|it| it.setup.agents = plain.agents);
    add(&|it| it.setup.interval = plain.interval);
    add(&|it| it.setup.shares_domain = plain.shares_domain);
    add(&|it| it.setup.has_routes = plain.has_routes);
    add(&|it| it.setup.pages_warnings = plain.pages_warnings);
    add(&|it| it.setup.escalates = plain.escalates);
    add(&|it| it.setup.has_alertmanager = plain.has_alertmanager);
    add(&|it| it.setup.login = plain.login);
    add(&|it| it.setup.slo = Slo::None);
    for (index, (wait, step)) in history.steps.iter().copied().enumerate() {
        add(&|it| it.steps[index].0 = (wait - wait % 60).max(1));
        if let Step::SetAll(target) = step {
            add(&|it| it.steps[index].1 = Step::Set(0, target));
        }
        if let Step::Release(monitor, _, target) = step {
            add(&|it| it.steps[index].1 = Step::Set(monitor, target));
        }
        if let Step::Set(monitor, _) = step {
            add(&|it| it.steps[index].1 = Step::Set(monitor, Target::Stopped));
        }
    }
    all
}
