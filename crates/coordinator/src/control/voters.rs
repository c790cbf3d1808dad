//! Lists the agents whose results can currently decide a verdict.

use std::collections::BTreeSet;

use verdict::removes_vote;

use crate::fleet::connections::Fleet;
use crate::status::reader::StatusReader;

/// Returns the agents that are reporting and are eligible to vote. The fault `silent` is not enough
/// to decide this, because it is withheld while all agents are silent.
pub(crate) fn live_voters(fleet: &Fleet, status: &StatusReader) -> BTreeSet<String> {
    let now = tokio::time::Instant::now().into_std();
    let agents = fleet.views(now).into_iter().map(|agent| agent.id);
    agents
        .filter(|agent| {
            fleet.is_alive(agent, now) && !status.fault(agent).0.is_some_and(removes_vote)
        })
        .collect()
}
