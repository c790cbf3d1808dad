//! Validation rules that several specs share.

use std::collections::BTreeSet;

use model::MonitorId;
use model::monitor::FieldError;

/// Maximum number of monitors that one list can name.
pub(crate) const MAX_MONITORS: usize = 1000;

/// Collects the errors of one spec.
#[derive(Debug, Default)]
pub(crate) struct Checks(pub(crate) Vec<FieldError>);

impl Checks {
    pub(crate) fn add(&mut self, pointer: &str, detail: impl Into<String>) {
        self.0.push(FieldError::new(pointer, detail));
    }

    /// Adds an error unless `is_valid`.
    pub(crate) fn require(&mut self, is_valid: bool, pointer: &str, detail: &str) {
        if !is_valid {
            self.add(pointer, detail);
        }
    }

    /// Checks that `text` is one line of 1 to `max` characters.
    pub(crate) fn line(&mut self, pointer: &str, text: &str, max: usize) {
        let is_break = |c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}');
        if text.trim().is_empty() || text.chars().count() > max || text.contains(is_break) {
            let detail = format!("must be a single line of 1 to {max} characters");
            self.add(pointer, detail);
        }
    }

    pub(crate) fn at_most(&mut self, pointer: &str, count: usize, max: usize) {
        if count > max {
            self.add(pointer, format!("has {count} entries; the limit is {max}"));
        }
    }

    /// Checks that a list has at most `max` entries, and none of them twice.
    pub(crate) fn distinct<T: Ord>(&mut self, pointer: &str, items: &[T], max: usize) {
        self.at_most(pointer, items.len(), max);
        let mut seen = BTreeSet::new();
        if let Some(n) = items.iter().position(|item| !seen.insert(item)) {
            self.add(&format!("{pointer}/{n}"), "is listed twice; remove it");
        }
    }
}

/// Returns whether `text` can be the name of a resource. The rule is the same as for monitors.
pub(crate) fn is_name(text: &str) -> bool {
    text.parse::<MonitorId>().is_ok()
}

/// Returns each item with its JSON Pointer, given the pointer of the list.
pub(crate) fn with_pointers<'a, T>(list: &str, items: &'a [T]) -> Vec<(String, &'a T)> {
    let items = items.iter().enumerate();
    items
        .map(|(n, item)| (format!("{list}/{n}"), item))
        .collect()
}
