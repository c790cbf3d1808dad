//! Keeps *samples* of a tool list that differs in every listing, because only a few such lists are
//! uploaded. They reveal a change among those of the tools that a monitor ignores.

use super::{Known, Standing};

/// The time between two samples.
pub const SAMPLE_INTERVAL_MS: u64 = 5 * 60_000;

/// Sets whether the monitor needs samples.
pub fn set_sampled(contract: &mut Standing, is_sampled: bool) {
    contract.samples = is_sampled.then(|| contract.samples.take().unwrap_or_default());
    contract.update_samples();
}

/// Returns whether the monitor needs samples.
#[must_use]
pub const fn is_sampled(contract: &Standing) -> bool {
    contract.samples.is_some()
}

/// Returns the latest stored list that `agent` has seen, or else that of any agent.
#[must_use]
pub fn sample_of<'a>(contract: &'a Standing, agent: &str) -> Option<&'a Known> {
    let own = contract.samples.as_ref()?.get(agent);
    own.and_then(|list| contract.entry(list))
        .or_else(|| contract.latest_sample())
}

impl Standing {
    /// Returns the newest stored list, which can be the pinned one, if the monitor needs samples.
    pub(super) fn latest_sample(&self) -> Option<&Known> {
        self.samples.as_ref()?;
        self.known.iter().rfind(|known| known.held_bytes > 0)
    }

    pub(super) fn is_sample(&self, list: &str) -> bool {
        self.samples
            .iter()
            .flatten()
            .any(|(_, sample)| sample == list)
    }

    /// Notes the stored lists that agents see now, and drops the samples that no longer apply.
    pub(super) fn update_samples(&mut self) {
        let Some(mut samples) = self.samples.take() else {
            return;
        };
        let has_copy = |list: &str| self.entry(list).is_some_and(|known| known.held_bytes > 0);
        samples.retain(|agent, list| self.sightings.contains_key(agent) && has_copy(list));

        for (agent, sighting) in &self.sightings {
            if self.is_pinned(sighting) {
                samples.remove(agent);
            } else if let Some(list) = sighting.fingerprint.as_ref().filter(|list| has_copy(list)) {
                samples.insert(agent.clone(), list.clone());
            }
        }
        self.samples = Some(samples);
    }
}
