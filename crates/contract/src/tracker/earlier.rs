//! Tells a region that a rollout has not reached from one whose tools have changed.

use super::{Group, Standing};

/// For this long after a rollout began, an agent may get either list from mixed replicas.
const ROLLOUT_MS: u64 = 900_000;

/// Returns when the rollout of the pinned list began, if the agents in `group` are behind it.
///
/// Their list must precede the pin, and another region must see only the pin. An agent that returns to
/// an earlier list after the rollout has seen a change.
#[must_use]
pub fn behind_since(contract: &Standing, group: &Group<'_>) -> Option<u64> {
    let list = group.fingerprint.filter(|_| !group.is_pinned)?;
    let since = replaced_since(contract, list)?;

    let own = || group.agents.iter().map(|(_, sighting)| *sighting);
    let has_stayed = own().any(|sighting| sighting.since_ms < since + ROLLOUT_MS);
    let is_elsewhere = contract.current().any(|(_, other)| {
        contract.is_pinned(other) && own().all(|sighting| sighting.region != other.region)
    });
    (has_stayed && is_elsewhere).then_some(since)
}

/// Returns when the rollout of the pinned list began, if `list` precedes it.
#[must_use]
pub fn replaced_since(contract: &Standing, list: &str) -> Option<u64> {
    let pin = contract.pin()?;
    let first_seen = |list: &str| Some(contract.entry(list)?.first_seen_ms);

    // A list that was pinned again was first seen long before its rollout.
    let newer =
        first_seen(&pin.fingerprint).filter(|at| first_seen(list).is_some_and(|own| own < *at));
    let was_pinned = contract
        .history
        .iter()
        .any(|former| former.fingerprint == list);
    newer.or(was_pinned.then_some(pin.at_ms))
}

/// Returns whether an agent is in a group that is [behind](behind_since).
#[must_use]
pub fn is_behind(contract: &Standing, agent: &str) -> bool {
    contract.groups().iter().any(|group| {
        group.agents.iter().any(|(name, _)| *name == agent)
            && behind_since(contract, group).is_some()
    })
}
