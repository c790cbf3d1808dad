//! Scores the verdicts about slow targets.

use std::collections::BTreeSet;

use verdict::Ms;

use super::{Change, Label, Meta, Score, percentile};

impl Score {
    pub(super) fn slowdowns(
        &mut self,
        meta: &Meta,
        target: usize,
        labels: &[&Label],
        changes: &[Change],
        grace: Ms,
    ) {
        let mut found = BTreeSet::new();
        for change in changes {
            let Change::Slow(at, of, warning_at) = *change else {
                continue;
            };
            if of != target {
                continue;
            }

            let slowdown = labels.iter().find(|label| {
                matches!(
                    label.class.as_str(),
                    "degraded" | "regional_slow" | "brownout"
                ) && (label.from..=label.to + grace).contains(&at)
            });
            match slowdown {
                None => {
                    self.false_slowdowns += 1;
                    self.remarks.push(format!(
                        "{}: target {target} was not slow at {at}",
                        meta.name
                    ));
                }
                Some(label) if label.class == "degraded" && found.insert(label.from) => {
                    self.slow_warnings
                        .push(warning_at.saturating_sub(label.from));
                }
                Some(_) => {}
            }
        }
    }

    /// Returns the number of slowdowns that were found.
    pub(crate) const fn found_slowdowns(&self) -> usize {
        self.slow_warnings.len()
    }

    /// Returns a quantile of the time from the start of a slowdown to its warning, in seconds.
    pub(crate) fn slow_warning(&self, share: f64) -> f64 {
        percentile(self.slow_warnings.clone(), share)
    }
}
