//! Decides how many witnesses an outage needs. Only live agents raise that number.

use super::Evaluator;
use crate::Ms;
use crate::mesh::Mesh;

/// An agent that has been silent for this long has *departed*.
const DEPARTURE_TIMEOUT: Ms = 300_000;

impl Evaluator {
    /// Returns the number of independent witnesses that must fail for an outage.
    ///
    /// The default is three, which one failed region plus one failed provider can never reach. It
    /// is two if the panel has at most three independent witnesses. The policy can override the
    /// default, with a minimum of two. With an alternative rule, this is the number of agents that
    /// the rule requires. A small fleet can declare an outage below the quorum, unless
    /// `Policy::quorum` is set or the evaluator is [strict](Self::set_strict).
    #[must_use]
    pub fn quorum(&self) -> u32 {
        if let Some(rule) = self.policy.rule {
            let agents = self.panel.witnesses().len();
            u32::try_from(rule.least(agents)).unwrap_or(u32::MAX)
        } else if let Some(quorum) = self.policy.quorum {
            quorum.max(2)
        } else if self.panel.usual() <= 3 {
            2
        } else {
            3
        }
    }

    /// Tells the panel which agents have departed. A strict monitor continues to wait for them.
    pub(super) fn update_departures(&mut self, mesh: &Mesh, now: Ms) {
        let faulty = self.faulty(mesh);
        let has_departed = |index: usize| {
            let agent = &self.panel.witnesses()[index].agent;
            faulty >> index & 1 == 1
                && mesh
                    .heard_at(agent)
                    .is_some_and(|at| at + DEPARTURE_TIMEOUT <= now)
        };
        let departed = self.set_of(has_departed);
        let is_replaced = self.has_default_quorum() && departed != self.panel.all();
        self.panel
            .set_departed(if is_replaced { departed } else { 0 });
    }
}
