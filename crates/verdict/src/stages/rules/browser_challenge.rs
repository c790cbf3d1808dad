//! Tells a browser challenge for every client from one for some agents, and from a block.
//! Whether users are locked out depends on what worked before, which incidents decide.

use model::Reason;
use model::verdict::Verdict;

use super::Proposal;
use crate::ProbeResult;
use crate::agent_set::AgentSet;
use crate::labels::VerdictCause;
use crate::stages::view::{Tally, View, tally_without};

/// One agent cannot tell a challenge for everybody from one for its own address.
const MIN_INDEPENDENT: u32 = 2;

/// The agents whose latest probe got a browser challenge.
#[derive(Debug, Default)]
pub(crate) struct BrowserChallenges(AgentSet);

impl BrowserChallenges {
    /// Records an agent's newest result.
    pub(crate) fn track(&mut self, index: usize, seen: &ProbeResult) {
        if seen.is_browser_challenge {
            self.0.insert(index);
        } else {
            self.0 = self.0.without(AgentSet::only(index));
        }
    }

    /// Adapts to a new panel. `before` holds each agent's previous index.
    pub(crate) fn reindex(&mut self, before: &[Option<usize>]) {
        self.0 = self.0.reindexed(before);
    }

    /// Returns whether every agent that counts is challenged, or `None` unless `proposal` is a refusal
    /// by a firewall.
    pub(crate) fn is_total(&self, view: &View, proposal: &Proposal, tally: &Tally) -> Option<bool> {
        let is_firewall = proposal.verdict == Verdict::AuthWalled
            && proposal.reason == Some(VerdictCause::Reason(Reason::WafChallenge));
        is_firewall.then(|| {
            // An agent that was challenged before the others no longer votes, but is still evidence.
            let reporting = tally_without(view, view.faulty()).eligible;
            !tally.eligible.is_empty()
                && tally.eligible.is_subset(self.0)
                && view.panel.independent_in(self.0 & reporting) >= MIN_INDEPENDENT
        })
    }

    /// Returns whether the challenge has reached every agent since the latest transition.
    pub(crate) fn has_spread(&self, view: &View, proposal: &Proposal, tally: &Tally) -> bool {
        self.is_total(view, proposal, tally) == Some(true)
            && view.current.evidence.explanations.is_total_challenge != Some(true)
    }
}
