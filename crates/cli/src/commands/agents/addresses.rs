//! Describes the agents that do not dial the coordinator's own address.

use std::collections::BTreeMap;

use api_types::agents::AgentListDetail;

use crate::table::{join, text};

/// Returns a sentence about the agents that dial another address, with the fix.
pub(crate) fn other_addresses(detail: &AgentListDetail) -> Option<String> {
    let mut by_address = BTreeMap::<&str, Vec<&String>>::new();
    for agent in &detail.dialling_elsewhere {
        let address = detail.other_address(agent)?;
        by_address.entry(address).or_default().push(agent);
    }
    if by_address.is_empty() {
        return None;
    }

    let clauses = by_address.into_iter().map(|(address, agents)| {
        let verb = if agents.len() == 1 { "dials" } else { "dial" };
        format!("{} {verb} {}", join(agents, ", "), text(address))
    });
    let endpoint = text(detail.endpoint.as_deref().unwrap_or("HOST:PORT"));
    Some(format!(
        "{}, but the coordinator's endpoint is {endpoint}. Unless that is intended, set \
         `coordinator = [\"{endpoint}\"]` in agent.toml and restart the agent",
        Vec::from_iter(clauses).join(", and ")
    ))
}
