//! Counts the server's own errors that each agent got in a baseline.

use std::collections::{BTreeMap, BTreeSet};

use model::CheckId;

use super::samples::Sample;
use crate::statistics::Count;
use crate::tracking::queue::QueuedResult;

/// The errors of each agent, by its name.
pub(in crate::tracking) type Errors = BTreeMap<String, Count>;

/// Fewer errors at the end of a baseline are not a fault that has begun.
const MIN_LATEST_ERRORS: u64 = 2;

/// Counts all probes. A harm is an error too, unless it is among the `usual` ones.
pub(super) fn overall(probes: &[Sample], usual: &BTreeSet<CheckId>) -> Errors {
    let mut errors = Errors::new();
    for (agent, is_error) in results(probes, usual) {
        errors.entry(agent.clone()).or_default().add(is_error);
    }
    errors
}

/// Counts only an agent's latest probes if they have a higher share of errors. Use it if the next release
/// is known to have begun after them, so that a fault which has just begun is not blamed on it.
pub(super) fn latest(probes: &[Sample], usual: &BTreeSet<CheckId>) -> Errors {
    let (mut worst, mut since) = (overall(probes, usual), Errors::new());
    for (agent, is_error) in results(probes, usual).rev() {
        let count = since.entry(agent.clone()).or_default();
        count.add(is_error);
        let known = worst.entry(agent.clone()).or_default();
        if count.bad >= MIN_LATEST_ERRORS && count.share() > known.share() {
            *known = *count;
        }
    }
    worst
}

fn results<'a>(
    probes: &'a [Sample],
    usual: &'a BTreeSet<CheckId>,
) -> impl DoubleEndedIterator<Item = (&'a String, bool)> {
    probes.iter().filter_map(|probe| {
        let is_error = match probe.result {
            QueuedResult::Uncounted => return None,
            QueuedResult::ServerError => true,
            QueuedResult::Ok(_) | QueuedResult::NetworkError => {
                probe.harms.iter().any(|check| !usual.contains(check))
            }
        };
        Some((&probe.agent, is_error))
    })
}
