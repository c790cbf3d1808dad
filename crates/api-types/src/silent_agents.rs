//! Counts the agents from which nothing arrives.

use std::fmt;

/// A fleet with at least one silent agent. It displays as `2 of 3 agents are silent`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SilentAgents {
    silent: usize,
    enrolled: usize,
}

impl SilentAgents {
    /// Takes whether each enrolled agent is silent. Returns `None` if none is.
    pub fn count(agents: impl IntoIterator<Item = bool>) -> Option<Self> {
        let agents = Vec::from_iter(agents);
        let silent = agents.iter().filter(|is_silent| **is_silent).count();
        (silent > 0).then_some(Self {
            silent,
            enrolled: agents.len(),
        })
    }
}

impl fmt::Display for SilentAgents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self { enrolled: 1, .. } => f.write_str("The only agent is silent"),
            Self {
                silent: 1,
                enrolled,
            } => write!(f, "1 of {enrolled} agents is silent"),
            Self { silent, enrolled } => write!(f, "{silent} of {enrolled} agents are silent"),
        }
    }
}
