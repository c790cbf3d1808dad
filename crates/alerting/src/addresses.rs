//! Decides why a server has no address that its agents may reach.
//!
//! An agent's `--allow` is fixed while its process runs. If one process has reached the server and
//! has been blocked too, the name has moved. Otherwise the setting may have changed, so no outage is
//! claimed, and the monitor's team is paged for the lack of evidence.

use std::collections::BTreeSet;
use std::ops::Range;

use assessment::Access;
use incident::{MINUTE, Ms};
use model::verdict::Verdict;
use model::{Outcome, Reason};
use verdict::{RuleId, Transition};

/// Allows for agents that were pausing or reconnecting before the verdict changed.
const MARGIN: Ms = 10 * MINUTE;

/// The probes around the start of a block. `P` identifies a process of an agent.
#[derive(Debug)]
pub struct BlockedAddress<P> {
    /// The start times of the probes to add: those before the last verdict ended, and those before the
    /// block was reported. A long pause or maintenance can lie between them.
    pub periods: [Range<Ms>; 2],
    reached: BTreeSet<P>,
    blocked: BTreeSet<P>,
}

impl<P: Ord> BlockedAddress<P> {
    /// Returns `None` unless `current` reports a blocked address. `past` is newest first.
    #[must_use]
    pub fn at(current: &Transition, past: &[Transition]) -> Option<Self> {
        let is_blocked = |it: &&Transition| RuleId::BlockedAddress.decided(&it.evidence);
        let unjudged = past
            .iter()
            .take_while(|it| matches!(it.verdict, Verdict::Unknown | Verdict::Maintenance));
        is_blocked(&current).then(|| {
            let end = unjudged
                .clone()
                .filter(is_blocked)
                .last()
                .unwrap_or(current)
                .at;
            Self::new(
                unjudged.last().unwrap_or(current).at,
                end,
                current.evidence.ttl_ms,
            )
        })
    }

    fn new(start: Ms, end: Ms, ttl: Ms) -> Self {
        let lead_in = |at: Ms| at.saturating_sub(3 * ttl + MARGIN);
        let split = start.min(end.saturating_sub(ttl));
        Self {
            periods: [lead_in(start)..split, split.max(lead_in(end))..end],
            reached: BTreeSet::new(),
            blocked: BTreeSet::new(),
        }
    }

    /// Adds a probe.
    pub fn add(&mut self, process: P, outcome: &Outcome) {
        if outcome.reason() == Some(Reason::DnsBlockedAddr) {
            self.blocked.insert(process);
        } else if !matches!(outcome, Outcome::Inconclusive { .. }) {
            self.reached.insert(process);
        }
    }

    /// Rules out a lockout if the agents' settings can explain the block.
    pub fn apply(&self, access: &mut Access) {
        access.is_disallowed = self.is_disallowed();
    }

    /// Returns whether a process is blocked, and none that is blocked has reached the server.
    fn is_disallowed(&self) -> bool {
        !self.blocked.is_empty() && self.blocked.is_disjoint(&self.reached)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_only_the_edges_of_a_pause_and_needs_a_blocked_probe() {
        let mut block = BlockedAddress::new(100 * MINUTE, 900 * MINUTE, MINUTE);
        assert_eq!(
            block.periods,
            [87 * MINUTE..100 * MINUTE, 887 * MINUTE..900 * MINUTE]
        );
        assert!(!block.is_disallowed());
        let reason = Reason::DnsBlockedAddr;
        block.add(1, &Outcome::Inconclusive { reason });
        assert!(block.is_disallowed());
        block.add(1, &Outcome::Ok);
        assert!(!block.is_disallowed());
    }
}
