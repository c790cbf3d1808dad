//! Keeps the latency records of agents that have left a monitor, as all do while it is paused.

use std::sync::Arc;

use super::Latency;
use crate::{Ms, Witness};

/// More records are kept only if more agents leave at once.
const USUAL_LIMIT: usize = 8;

#[derive(Debug)]
struct Entry {
    agent: String,
    /// The agent's last location, and when it left. A stored record has neither.
    departure: Option<(Arc<Witness>, Ms)>,
    latency: Latency,
}

/// The records, oldest first.
#[derive(Debug, Default)]
pub(crate) struct AbsentAgents(Vec<Entry>);

impl AbsentAgents {
    /// Adds the records of the agents that leave together.
    pub(crate) fn add(&mut self, leaving: Vec<(Arc<Witness>, Latency)>, now: Ms) {
        let limit = leaving.len().max(USUAL_LIMIT);
        let known = leaving
            .into_iter()
            .filter(|(_, latency)| latency.usual_ms().is_some());
        self.0.extend(known.map(|(witness, latency)| Entry {
            agent: witness.agent.clone(),
            departure: Some((witness, now)),
            latency,
        }));
        self.0.drain(..self.0.len().saturating_sub(limit));
    }

    /// Adds a stored record.
    pub(crate) fn restore(&mut self, agent: String, latency: Latency) {
        self.0.push(Entry {
            agent,
            departure: None,
            latency,
        });
    }

    /// Removes an agent's record. Returns it unless the agent has moved since.
    pub(crate) fn take(&mut self, witness: &Witness, now: Ms) -> Option<Latency> {
        let position = self
            .0
            .iter()
            .position(|entry| entry.agent == witness.agent)?;
        let mut entry = self.0.remove(position);
        self.0.shrink_to_fit();

        if let Some((before, left_at)) = entry.departure {
            if before.region != witness.region || before.provider != witness.provider {
                return None;
            }
            entry.latency.skip(now.saturating_sub(left_at));
        }
        Some(entry.latency)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&String, &Latency)> {
        self.0.iter().map(|entry| (&entry.agent, &entry.latency))
    }

    pub(crate) fn clear(&mut self) {
        self.0 = Vec::new();
    }
}
