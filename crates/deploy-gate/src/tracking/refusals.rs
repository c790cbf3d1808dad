//! Measures how often the probes of a baseline were refused.

use std::collections::BTreeMap;

use super::baseline::Sample;
use super::queue::QueuedResult;
use crate::MIN_BASELINE_PROBES;
use crate::statistics::Count;

/// An agent that is refused more often in a row is blocked. That is a fault, and excuses nothing.
const MAX_SCATTERED_RUN: u64 = 4;
/// The same holds for a larger share of refusals.
const MAX_USUAL_SHARE: f64 = 0.55;

/// Returns the share of refusals in the first of the `periods`, or 0 if it excuses none. The other
/// periods only make up for missing probes.
pub(super) fn usual_refusals<'a>(periods: impl Iterator<Item = &'a [Sample]>) -> f64 {
    let mut count = Count::default();
    for probes in periods {
        if count.probes < MIN_BASELINE_PROBES {
            add_scattered(&mut count, probes);
        }
    }

    if count.probes < MIN_BASELINE_PROBES || count.share() > MAX_USUAL_SHARE {
        0.0
    } else {
        count.share()
    }
}

fn add_scattered(count: &mut Count, probes: &[Sample]) {
    // The refusals of each agent since its last other result. They are counted when the run ends.
    let mut runs = BTreeMap::<&str, u64>::new();
    for probe in probes {
        if matches!(probe.result, QueuedResult::Uncounted) {
            *runs.entry(&probe.agent).or_default() += 1;
        } else {
            let run = runs.remove(probe.agent.as_str());
            let refused = run.filter(|run| *run <= MAX_SCATTERED_RUN).unwrap_or(0);
            count.bad += refused;
            count.probes += refused + 1;
        }
    }
}
