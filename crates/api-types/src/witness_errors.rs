//! Counts the errors of an incident's witnesses separately.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use model::phrase;

use crate::failures::IncidentFailure;
use crate::incidents::IncidentEvidence;

/// Lists each error with its agents and regions, the most common first. Returns `None` unless the
/// errors differ. `failures` supply the HTTP statuses.
#[must_use]
pub fn differing_errors(
    evidence: &IncidentEvidence,
    failures: &[IncidentFailure],
) -> Option<String> {
    let mut errors = BTreeMap::<String, Vec<&str>>::new();
    for witness in &evidence.witnesses {
        let Some(&reason) = witness.reason.as_ref().and_then(|reason| reason.known()) else {
            continue;
        };
        let example = failures
            .iter()
            .filter(|failure| failure.monitor == evidence.monitor && failure.reason == reason)
            .min_by_key(|failure| !failure.regions.contains(&witness.region));
        let error = phrase(reason, example.and_then(|failure| failure.http_status));
        errors.entry(error).or_default().push(&witness.region);
    }
    if errors.len() < 2 {
        return None;
    }

    let mut errors = Vec::from_iter(errors);
    errors.sort_by_key(|(_, regions)| Reverse(regions.len()));
    let parts = errors.into_iter().map(|(error, regions)| {
        let count = regions.len();
        let noun = if count == 1 { "agent" } else { "agents" };
        let regions = Vec::from_iter(BTreeSet::from_iter(regions)).join(", ");
        format!("{error} for {count} {noun} ({regions})")
    });
    Some(Vec::from_iter(parts).join("; "))
}
