//! The summary table, which shows each step's expected result, observed result and duration.

use std::time::Duration;

use super::alerts::Alert;
use super::step::Step;
use crate::mesh::progress::{line, seconds};
use crate::world::messages::Message;

/// The result of one step.
#[derive(Debug, Clone)]
pub(crate) struct Row {
    pub(crate) step: &'static str,
    pub(crate) expected: String,
    pub(crate) observed: String,
    /// Time from injecting the fault to the expected result.
    pub(crate) took: Option<Duration>,
    /// Time from removing the fault to full recovery.
    pub(crate) recovery_time: Option<Duration>,
    /// Number of unexpected pages.
    pub(crate) false_pages: usize,
    /// The alerts that fired.
    pub(crate) alerts: Vec<Alert>,
    /// The messages that the coordinator's channel received.
    pub(crate) messages: Vec<Message>,
    /// The failed checks.
    pub(crate) problems: Vec<String>,
}

impl Row {
    pub(crate) fn new(step: &Step) -> Self {
        Self::named(step.name, step.describe_expectation())
    }

    pub(crate) const fn named(step: &'static str, expected: String) -> Self {
        Self {
            step,
            expected,
            observed: String::new(),
            took: None,
            recovery_time: None,
            false_pages: 0,
            alerts: Vec::new(),
            messages: Vec::new(),
            problems: Vec::new(),
        }
    }

    /// Prints the failed checks, or `success` if there are none.
    pub(crate) fn print_result(&self, success: &str) {
        for problem in &self.problems {
            line(&format!("   ✘ {problem}"));
        }
        if self.problems.is_empty() {
            line(&format!("   ✔ {success}"));
        }
    }

    /// Marks the step as skipped.
    pub(crate) fn skipped(mut self) -> Self {
        "skipped".clone_into(&mut self.observed);
        let problem = "skipped because the mesh did not recover after the previous step";
        self.problems.push(problem.to_owned());
        self
    }
}

/// Prints the table, followed by the failed checks.
pub(crate) fn print(rows: &[Row]) {
    for text in lines(rows) {
        line(&text);
    }
}

fn lines(rows: &[Row]) -> Vec<String> {
    let width = |text: fn(&Row) -> &str, title: &str| {
        let widths = rows.iter().map(|row| text(row).chars().count());
        widths.max().unwrap_or_default().max(title.len())
    };
    let expected = width(|row| &row.expected, "expected");
    let observed = width(|row| &row.observed, "observed");
    let text = |mark: &str, step: &str, first: &str, second: &str, took: &str| {
        let text = format!(" {mark} {step:<9} {first:<expected$}  {second:<observed$}  {took:>8}");
        text.trim_end().to_owned()
    };
    let mut lines = vec![text(" ", "step", "expected", "observed", "time")];
    for row in rows {
        let mark = if row.problems.is_empty() {
            "✔"
        } else {
            "✘"
        };
        let took = row.took.map(seconds).unwrap_or_default();
        lines.push(text(mark, row.step, &row.expected, &row.observed, &took));
    }
    for row in rows {
        for problem in &row.problems {
            lines.push(format!(" ✘ {:<9} {problem}", row.step));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::super::step;
    use super::*;

    #[test]
    fn columns_are_aligned() {
        let steps = step::all(false);
        let mut good = Row::new(&steps[0]);
        "docs regional (region:eu)".clone_into(&mut good.observed);
        good.took = Some(Duration::from_millis(12_340));
        let bad = Row::new(&steps[1]).skipped();
        let lines = lines(&[good, bad]);
        assert_eq!(lines.len(), 4);
        assert!(lines[1].starts_with(" ✔ region    docs regional (region:eu)"));
        assert!(lines[1].ends_with("12.3 s"), "{}", lines[1]);
        let column = |line: &str, text: &str| {
            let at = line.rfind(text).unwrap();
            line[..at].chars().count()
        };
        assert_eq!(column(&lines[0], "observed"), column(&lines[2], "skipped"));
        assert!(lines[3].contains("the mesh did not recover"));
    }
}
