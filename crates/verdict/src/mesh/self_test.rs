//! Evaluates self-tests and detects dead canaries.

use std::collections::{BTreeMap, BTreeSet};

use model::verdict::Fault;

use super::{Attestation, Attested, LAG_THRESHOLD, Mesh, SelfTest};
use crate::Ms;
use crate::excuse::Examination;

/// A self-test that covers fewer canaries, other targets and peers than this attests only weakly.
const MIN_RESPONDERS: u32 = 3;
/// Number of agents that must test a canary before it can be considered dead.
const MIN_REPORTERS: usize = 3;
/// Peer results are ignored if fewer peers than this were tested.
const MIN_PEERS: u32 = 2;

/// Evaluates a self-test without changing any state.
#[must_use]
pub fn examine(mesh: &Mesh, agent: &str, test: &SelfTest) -> Examination {
    let (asked, answered) = mesh.count_canaries(agent, test);
    Examination {
        network: mesh.examine_network(agent, test),
        reaches_canaries: do_canaries_pass(asked, answered),
        is_lagging: test.lag >= LAG_THRESHOLD,
    }
}

const fn do_canaries_pass(asked: u32, answered: u32) -> bool {
    asked >= MIN_RESPONDERS && answered * 2 >= asked
}

impl Mesh {
    /// Evaluates the self-test that follows a failure. A bad one is the agent's fault
    /// immediately.
    pub fn attest(&mut self, agent: &str, test: &SelfTest, now: Ms) -> Attested {
        let attested = self.examine(agent, test);
        self.update_canary_reachability(agent, test, now);
        if let Some(member) = self.members.get_mut(agent) {
            member.pending_failures.clear();
            member.attestation = Some(Attestation {
                at: now,
                reaches_canaries: member.reaches_canaries,
            });
            if let Attested::Bad(fault) = attested {
                member.failed_test = Some((now, fault));
            }
        }
        if let Attested::Bad(fault) = attested {
            self.record_bad_test(agent, fault, now);
        }
        attested
    }

    /// Evaluates a self-test without changing any state.
    ///
    /// Successful probes of other targets count in the agent's favour. Failed ones do not count
    /// against it while enough or all of its canaries respond, because those targets may share a fault.
    #[must_use]
    pub fn examine(&self, agent: &str, test: &SelfTest) -> Attested {
        examine(self, agent, test).into()
    }

    /// Returns how many of an agent's valid canaries were tested, and how many of those responded.
    fn count_canaries(&self, agent: &str, test: &SelfTest) -> (u32, u32) {
        let asked = test.asked & self.valid_canaries(agent);
        (asked.count_ones(), (asked & test.answered).count_ones())
    }

    fn examine_network(&self, agent: &str, test: &SelfTest) -> Attested {
        let (asked, answered) = self.count_canaries(agent, test);
        let tested = asked.saturating_add(test.others);
        let reached = answered.saturating_add(test.others_ok.min(test.others));
        let canaries_pass = do_canaries_pass(asked, answered);
        // Unreachable peers count against the agent only if its canaries are failing too, because
        // the peers themselves may be down.
        let has_peers = test.peers >= MIN_PEERS;
        let peers_ok = test.peers_ok.min(test.peers);
        let is_cut_off = has_peers && peers_ok.saturating_mul(2) < test.peers;
        let is_clean = answered.saturating_mul(5) >= asked.saturating_mul(4);
        let is_mostly_reached = canaries_pass || reached.saturating_mul(2) >= tested;
        let is_bad = !is_mostly_reached && (asked == 0 || answered < asked);
        if is_bad || (is_cut_off && asked > 0 && !is_clean) {
            return Attested::Bad(Fault::SelfTest);
        }
        let peers = if has_peers && !is_cut_off {
            peers_ok
        } else {
            0
        };
        let covered = if is_mostly_reached { tested } else { reached };
        if covered.saturating_add(peers) < MIN_RESPONDERS {
            Attested::Weak
        } else {
            Attested::Full
        }
    }

    /// Returns the bit mask of the agent's canaries that are not dead.
    fn valid_canaries(&self, agent: &str) -> u64 {
        let Some(member) = self.members.get(agent) else {
            return u64::MAX;
        };
        // Bits beyond the declared canaries are ignored.
        let canaries_by_bit = member.canaries.iter().enumerate();
        let canaries_by_bit = canaries_by_bit
            .filter(|(_, name)| !name.is_empty() && !self.dead_canaries.contains(*name));
        let valid = canaries_by_bit.fold(0, |set, (bit, _)| set | 1 << bit);
        if member.canaries.is_empty() {
            u64::MAX
        } else {
            valid
        }
    }

    /// Finds the canaries that fail for more than half of the agents that test them.
    pub(super) fn update_dead_canaries(&mut self) {
        let mut asked: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
        for member in self.members.values() {
            let Some(test) = member.test.filter(|_| !member.is_silent) else {
                continue;
            };
            let canaries_by_bit = member.canaries.iter().enumerate();
            for (bit, name) in canaries_by_bit.filter(|(_, name)| !name.is_empty()) {
                if test.asked >> bit & 1 == 1 {
                    let (all, failing) = asked.entry(name).or_default();
                    *all += 1;
                    *failing += usize::from(test.answered >> bit & 1 == 0);
                }
            }
        }
        let is_dead = |(all, failing): (usize, usize)| all >= MIN_REPORTERS && failing * 2 > all;
        let known = asked.len();
        let dead_canaries = asked.into_iter().filter(|(_, counts)| is_dead(*counts));
        let mut dead_canaries: BTreeSet<String> =
            dead_canaries.map(|(name, _)| name.to_owned()).collect();
        if dead_canaries.len() == known {
            dead_canaries.clear();
        }
        self.dead_canaries = dead_canaries;
    }
}

#[cfg(test)]
mod tests;
