//! Limits the work that a definition's paths and assertions cause on a server's response.
//!
//! A short path can select a value billions of times, so its syntax cannot bound the work. The work is
//! counted in steps instead. A step visits one value, tests one expression or reads a few bytes of text.

use std::cell::Cell;

use serde_json::Value;

use crate::json;

/// Maximum steps of one assertion or other path. A filter on every value of the largest response fits.
const MAX_STEPS: u64 = 2_000_000;
/// The steps that all the paths of one probe share.
const SHARED_STEPS: u64 = 10_000_000;
/// The steps that each path gets even if others have used the budget up. A plain path needs under 100.
const MIN_STEPS: u64 = 2_000;
/// Reading this much text takes about as long as visiting a value.
const BYTES_PER_STEP: usize = 32;
/// Parsing this much JSON takes about as long as visiting a value.
const PARSED_BYTES_PER_STEP: usize = 16;
/// The memory of a probe's captured values with all their copies, in the units of [`json::BUDGET`].
const CAPTURED_VALUES: u64 = 150_000;
const BYTES_PER_VALUE: usize = 100;

/// The limit that stopped an evaluation. It says nothing about the response's correctness.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum OverLimit {
    /// One path needs too many steps.
    #[error("it exceeds the limit of {MAX_STEPS} steps for one path")]
    PathSteps,
    /// Earlier paths have left too few steps.
    #[error("it exceeds its share of the limit of {SHARED_STEPS} steps for all paths")]
    SharedSteps,
    /// The part of a result's text that a path needs is too large to parse.
    #[error("the JSON exceeds the limit of {} values", json::BUDGET)]
    JsonValues,
    /// The captured values would take too much memory.
    #[error("its copies exceed the limit of {CAPTURED_VALUES} captured values")]
    CapturedValues,
}

/// The work and memory that are left for the paths of one probe.
#[derive(Debug)]
pub struct PathBudget {
    steps: u64,
    captured_values: u64,
}

impl Default for PathBudget {
    fn default() -> Self {
        Self {
            steps: SHARED_STEPS,
            captured_values: CAPTURED_VALUES,
        }
    }
}

impl PathBudget {
    /// Runs the work of one path. It gets at most half of the budget, so that a costly path does not
    /// hide the failures that later ones would find.
    pub(super) fn run<T>(&mut self, work: impl FnOnce(&Meter) -> T) -> T {
        let allowance = (self.steps / 2).clamp(MIN_STEPS, MAX_STEPS);
        let meter = Meter {
            remaining: Cell::new(allowance),
            limit: if allowance == MAX_STEPS {
                OverLimit::PathSteps
            } else {
                OverLimit::SharedSteps
            },
        };

        let result = work(&meter);
        let used = allowance - meter.remaining.get();
        self.steps = self.steps.saturating_sub(used);
        result
    }

    /// Reserves the memory for a captured value, and for its copy in each placeholder.
    pub(super) fn reserve(&mut self, value: &Value, placeholders: usize) -> Result<(), OverLimit> {
        let (values, bytes) = json::weight(value);
        let size = u64::from(values) + (bytes / BYTES_PER_VALUE) as u64;
        let needed = size.saturating_mul(placeholders as u64 + 1);

        let left = self.captured_values.checked_sub(needed);
        self.captured_values = left.ok_or(OverLimit::CapturedValues)?;
        Ok(())
    }
}

/// Counts the steps of one path. Each charge precedes its work.
pub(super) struct Meter {
    remaining: Cell<u64>,
    limit: OverLimit,
}

impl Meter {
    pub(super) const fn unlimited() -> Self {
        Self {
            remaining: Cell::new(u64::MAX),
            limit: OverLimit::PathSteps,
        }
    }

    pub(super) fn charge_step(&self) -> Result<(), OverLimit> {
        self.charge(1)
    }

    /// Charges for reading a text once.
    pub(super) fn charge_text(&self, text: &str) -> Result<(), OverLimit> {
        self.charge((text.len() / BYTES_PER_STEP) as u64)
    }

    /// Charges for parsing a JSON text.
    pub(super) fn charge_parse(&self, text: &str) -> Result<(), OverLimit> {
        self.charge((text.len() / PARSED_BYTES_PER_STEP) as u64)
    }

    /// Returns the JSON text of a value.
    pub(super) fn serialize(&self, value: &Value) -> Result<String, OverLimit> {
        self.charge_tree(value)?;
        Ok(value.to_string())
    }

    fn charge_tree(&self, value: &Value) -> Result<(), OverLimit> {
        self.charge_step()?;
        match value {
            Value::Null | Value::Bool(_) | Value::Number(_) => Ok(()),
            Value::String(text) => self.charge_text(text),
            Value::Array(items) => items.iter().try_for_each(|item| self.charge_tree(item)),
            Value::Object(members) => members.iter().try_for_each(|(name, member)| {
                self.charge_step()?;
                self.charge_text(name)?;
                self.charge_tree(member)
            }),
        }
    }

    fn charge(&self, steps: u64) -> Result<(), OverLimit> {
        match self.remaining.get().checked_sub(steps) {
            Some(remaining) => self.remaining.set(remaining),
            None => return Err(self.limit),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of steps that an endless path takes, and the limit that stops it.
    fn exhaust(budget: &mut PathBudget) -> (u64, OverLimit) {
        budget.run(|meter| {
            let mut steps = 0;
            loop {
                match meter.charge(1000) {
                    Ok(()) => steps += 1000,
                    Err(limit) => return (steps, limit),
                }
            }
        })
    }

    /// The figures are those in `docs/reference/monitor.md`.
    #[test]
    fn costly_paths_share_one_limit_and_leave_steps_for_a_plain_one() {
        let mut budget = PathBudget::default();
        let runs = Vec::from_iter((0..512).map(|_| exhaust(&mut budget)));

        assert_eq!(runs[0], (2_000_000, OverLimit::PathSteps));
        assert_eq!(runs[511], (2_000, OverLimit::SharedSteps));
        let total: u64 = runs.iter().map(|(steps, _)| steps).sum();
        assert!(total <= 10_000_000 + 512 * 2_000, "{total}");
    }
}
