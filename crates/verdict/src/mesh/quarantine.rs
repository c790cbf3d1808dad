//! Quarantine, in which an operator removes an agent's vote.

use super::Mesh;
use crate::Ms;

impl Mesh {
    /// Quarantines an agent or lifts its quarantine.
    pub fn handle_quarantine(&mut self, agent: &str, is_quarantined: bool, now: Ms) {
        // Add an unknown agent so that the flag can be stored. It becomes silent unless it reports.
        self.ensure_member(agent, now);
        self.update_member(agent, now, |member| member.is_quarantined = is_quarantined);
    }
}
