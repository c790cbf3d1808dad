//! The recent tool lists of a server: which of them are stored, and how they differ from the pin.

use model::contract::ChangeClass;
use serde::{Deserialize, Serialize};

use super::Standing;
use crate::limits::{MAX_HELD_BYTES, MAX_KNOWN};
use crate::lock::Seen;

/// Metadata about a tool list that an agent has seen.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Known {
    /// The fingerprint of the tool list.
    pub fingerprint: String,
    /// The number of tools.
    pub tools: u32,
    /// When the tool list was first seen, in milliseconds since the Unix epoch.
    pub first_seen_ms: u64,
    /// Details of the server when the tool list was first seen.
    pub seen: Seen,
    /// Whether an agent that saw the tool list can upload it.
    pub is_sendable: bool,
    /// The size of the stored, compressed copy in bytes, or 0 if none is stored.
    #[serde(default)]
    pub held_bytes: usize,
    /// The most severe class of change from the pin, once the two have been compared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<ChangeClass>,
}

impl Standing {
    /// Returns the tracked tool lists, oldest first.
    #[must_use]
    pub fn known(&self) -> &[Known] {
        &self.known
    }

    /// Returns the metadata of a tracked tool list.
    #[must_use]
    pub fn entry(&self, fingerprint: &str) -> Option<&Known> {
        let mut known = self.known.iter();
        known.find(|known| known.fingerprint == fingerprint)
    }

    fn entry_mut(&mut self, fingerprint: &str) -> Option<&mut Known> {
        let mut known = self.known.iter_mut();
        known.find(|known| known.fingerprint == fingerprint)
    }

    /// Records a tool list. Returns `true` if the list is new, or if it was previously unavailable
    /// and an agent can now upload it.
    pub(super) fn record_version(&mut self, facts: Known) -> bool {
        let Some(known) = self.entry_mut(&facts.fingerprint) else {
            // Most servers only ever have one list, and a plain push would allocate four.
            self.known.reserve_exact(1);
            self.known.push(facts);
            return true;
        };
        let is_new = facts.is_sendable && !known.is_sendable;
        known.is_sendable |= facts.is_sendable;
        is_new
    }

    /// Records that a tool list is now stored, with a compressed size of `bytes`.
    pub fn handle_held(&mut self, facts: Known, bytes: usize) {
        let fingerprint = facts.fingerprint.clone();
        self.record_version(facts);
        if let Some(known) = self.entry_mut(&fingerprint) {
            known.held_bytes = bytes;
        }
        self.revision += 1;
        // Cancel a pending deletion if the list was evicted just before.
        self.dropped.retain(|dropped| *dropped != fingerprint);
        self.evict();
    }

    /// Records that the stored copy of a tool list is missing, so that it is requested again.
    pub fn handle_lost(&mut self, fingerprint: &str) {
        if let Some(known) = self.entry_mut(fingerprint) {
            known.held_bytes = 0;
        }
        self.revision += 1;
    }

    /// Evicts tool lists until the count and size limits are met. The oldest goes first, but
    /// agents' samples, then the lists that agents see, and then the latest sample stay longest.
    /// The pinned list is never evicted.
    pub(super) fn evict(&mut self) {
        self.update_samples();

        let stored_bytes =
            |known: &[Known]| known.iter().map(|known| known.held_bytes).sum::<usize>();
        while self.known.len() > MAX_KNOWN || stored_bytes(&self.known) > MAX_HELD_BYTES {
            let pin = self.pin().map(|pin| pin.fingerprint.clone());
            let others = self.known.iter().enumerate();
            let others = others.filter(|(_, known)| Some(&known.fingerprint) != pin.as_ref());
            let latest = self.latest_sample();
            let next = others.min_by_key(|(at, known)| {
                let list = &known.fingerprint;
                (
                    Some(*known) == latest,
                    self.is_seen(list),
                    self.is_sample(list),
                    *at,
                )
            });
            let Some((at, _)) = next else {
                return; // Only the pinned list remains.
            };
            let evicted = self.known.remove(at);
            // Preserve the evicted list's class of change in the observations that refer to it.
            let sightings = self.sightings.values_mut();
            let class = evicted.class;
            for sighting in sightings
                .filter(|sighting| sighting.fingerprint.as_ref() == Some(&evicted.fingerprint))
            {
                sighting.judged = class.or(sighting.judged);
            }
            if evicted.held_bytes > 0 {
                self.revision += 1;
                self.dropped.push(evicted.fingerprint);
            }
        }
    }

    /// Returns the next evicted tool list whose stored copy should be deleted.
    pub fn poll_dropped(&mut self) -> Option<String> {
        self.dropped.pop()
    }

    /// Returns the fingerprints of the pin and of the next tool list to compare with it. Both lists
    /// are stored.
    #[must_use]
    pub fn poll_unjudged(&self) -> Option<(String, String)> {
        let pin = self.entry(&self.pin()?.fingerprint)?;
        let mut others = self.known.iter();
        let other = others.find(|known| {
            let is_other = known.fingerprint != pin.fingerprint;
            is_other && known.class.is_none() && known.held_bytes > 0
        })?;
        (pin.held_bytes > 0).then(|| (pin.fingerprint.clone(), other.fingerprint.clone()))
    }

    /// Records the result of comparing a tool list with `pin`. Does nothing if the pin has changed
    /// since.
    pub fn judge(&mut self, pin: &str, fingerprint: &str, class: Option<ChangeClass>) {
        if self.pin().is_none_or(|known| known.fingerprint != pin) {
            return;
        }
        if let Some(known) = self.entry_mut(fingerprint) {
            known.class = class;
        }
        self.update_breaking_start();
        self.revision += 1;
    }

    pub(super) fn clear_classes(&mut self) {
        if let Some(samples) = &mut self.samples {
            samples.clear();
        }
        for known in &mut self.known {
            known.class = None;
        }
        for sighting in self.sightings.values_mut() {
            sighting.judged = None;
        }
    }

    /// Returns the tool lists that are not stored yet and can be uploaded, each with the agents
    /// that see it. The pinned list is first, followed by those of agents with no classified
    /// change.
    #[must_use]
    pub fn wanted(&self) -> Vec<(&str, Vec<&str>)> {
        let mut wanted = Vec::new();
        let mut groups = self.groups();
        groups.sort_by_key(|group| (!group.is_pinned, group.class.is_some()));
        for group in groups {
            let entry = group.fingerprint.and_then(|seen| self.entry(seen));
            let entry = entry.filter(|known| known.held_bytes == 0 && known.is_sendable);
            if let Some(entry) = entry {
                let agents = group.agents.iter().map(|(agent, _)| *agent).collect();
                wanted.push((entry.fingerprint.as_str(), agents));
            }
        }
        wanted
    }
}
