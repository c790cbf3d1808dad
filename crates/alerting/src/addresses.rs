//! Decides why a server has no address that its agents may reach.
//!
//! An agent's `--allow` is fixed while its process runs. If one process has reached the server and
//! has been blocked too, the name has moved. Otherwise the setting may have changed, so no outage is
//! claimed, and the monitor's team is paged for the lack of evidence.

use std::collections::BTreeSet;
use std::ops::Range;

use assessment::internal::Access;
use incident::{MINUTE, Ms};
use model::verdict::Verdict;
use model::{Outcome, Reason};
use verdict::Transition;
use verdict::internal::RuleId;

/// Limits the probes that are read after a long pause or maintenance.
const MAX_PERIOD: Ms = 24 * 60 * MINUTE;
/// Allows for agents that were pausing or reconnecting before the verdict changed.
const MARGIN: Ms = 10 * MINUTE;

/// The probes around the start of a block. `P` identifies a process of an agent.
#[derive(Debug)]
pub struct BlockedAddress<P> {
    /// The start times of the probes to add.
    pub period: Range<Ms>,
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
            let start = unjudged
                .last()
                .unwrap_or(current)
                .at
                .max(end.saturating_sub(MAX_PERIOD));
            Self {
                period: start.saturating_sub(3 * current.evidence.ttl_ms + MARGIN)..end,
                reached: BTreeSet::new(),
                blocked: BTreeSet::new(),
            }
        })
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
        access.is_disallowed = self.blocked.is_disjoint(&self.reached);
    }
}
