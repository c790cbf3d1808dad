//! Keeps the latency records of agents that have left a monitor, as all do while it is paused.

use std::sync::Arc;

use super::Latency;
use crate::Witness;

/// More records are kept only if more agents leave at once.
const USUAL_LIMIT: usize = 8;

#[derive(Debug)]
struct Entry {
    agent: String,
    /// The agent's last location. A stored record has none.
    witness: Option<Arc<Witness>>,
    latency: Latency,
}

/// The records, oldest first.
#[derive(Debug, Default)]
pub(crate) struct AbsentAgents(Vec<Entry>);

impl AbsentAgents {
    /// Adds the records of the agents that leave together.
    pub(crate) fn add(&mut self, leaving: Vec<(Arc<Witness>, Latency)>) {
        let limit = leaving.len().max(USUAL_LIMIT);
        let known = leaving
            .into_iter()
            .filter(|(_, latency)| latency.usual_ms().is_some());
        self.0.extend(known.map(|(witness, latency)| Entry {
            agent: witness.agent.clone(),
            witness: Some(witness),
            latency,
        }));
        self.0.drain(..self.0.len().saturating_sub(limit));
    }

    /// Adds a stored record.
    pub(crate) fn restore(&mut self, agent: String, latency: Latency) {
        self.0.push(Entry {
            agent,
            witness: None,
            latency,
        });
    }

    /// Removes an agent's record. Returns it unless the agent has moved since.
    pub(crate) fn take(&mut self, witness: &Witness) -> Option<Latency> {
        let position = self
            .0
            .iter()
            .position(|entry| entry.agent == witness.agent)?;
        let entry = self.0.remove(position);
        self.0.shrink_to_fit();

        let has_moved = entry.witness.is_some_and(|before| {
            before.region != witness.region || before.provider != witness.provider
        });
        (!has_moved).then_some(entry.latency)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&String, &Latency)> {
        self.0.iter().map(|entry| (&entry.agent, &entry.latency))
    }

    pub(crate) fn clear(&mut self) {
        self.0 = Vec::new();
    }
}
