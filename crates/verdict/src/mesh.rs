//! Tracks agent health, which decides whose votes count.
//!
//! An agent loses its vote if it is silent or quarantined. If it fails a self-test or runs its probes
//! late, only the results that this can cause are excused. In a self-test the agent contacts its peers
//! and its *canaries*, which are hosts that should always be reachable. One bad self-test is a fault,
//! and two good ones in a row end it.
//!
//! A canary that fails for more than half of the agents that test it is considered dead and is
//! ignored. The exception is when all canaries would be dead, because canaries run by different
//! operators do not all fail at once.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use model::verdict::Fault;

use crate::Ms;
use crate::witness::Witness;
use digest::{AgentDigest, Attestation};
use hosting::Hostings;
use minority::Agreements;

mod digest;
mod hosting;
mod minority;
mod quarantine;
pub(crate) mod self_test;
pub(crate) mod silence;
mod strain;

pub use digest::Digest;
pub use minority::Agreement;

/// An agent is silent after three missed heartbeats of 15 s, plus 2 s for delivery.
const SILENCE_TIMEOUT: Ms = 47_000;
/// With at least this many active agents, silence from all of them is treated as a fault of the
/// coordinator. No agent is then marked as silent.
const MIN_AGENTS_FOR_MESH_FAULT: usize = 3;
/// Mesh-wide silence is assumed when nothing arrives for this long (one heartbeat plus delivery).
const MESH_QUIET_THRESHOLD: Ms = 17_000;
/// An agent whose probes start this late is overloaded.
const LAG_THRESHOLD: Ms = 1000;
/// How long a failure counts as waiting for its self-test.
const SELF_TEST_TIMEOUT: Ms = 3000;
/// Maximum number of failures tracked per agent while they wait for self-tests.
const MAX_PENDING_FAILURES: usize = 8;
/// Maximum number of canaries per agent. Each is one bit of a mask.
const MAX_CANARIES: usize = 16;

/// The result of an agent's self-test.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SelfTest {
    /// Bit mask of the canaries that were tested, in the order of the agent's hello message.
    pub asked: u64,
    /// Bit mask of the canaries that responded.
    pub answered: u64,
    /// Number of peer agents tested. Only peers that the agent has reached before are included.
    pub peers: u32,
    /// Number of those peers that responded.
    pub peers_ok: u32,
    /// Number of the agent's targets at other hosting providers that it probed after the failed
    /// probe began.
    pub others: u32,
    /// Number of those probes that succeeded.
    pub others_ok: u32,
    /// How late the agent's scheduled probes start.
    pub lag: Ms,
}

/// Whether a self-test rules out the agent as the cause of a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Attested {
    /// Enough canaries, peers or other targets responded, so the agent's network works.
    Full,
    /// Nothing indicates a problem with the agent, but there is too little evidence to be sure.
    Weak,
    /// The agent is faulty, so the failure does not count if that fault can cause it.
    Bad(Fault),
}

/// A change in an agent's health.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentChange {
    /// Name of the agent.
    pub agent: String,
    /// The new value of [`Mesh::told`]. `None` means that the agent has recovered.
    pub fault: Option<Fault>,
    /// Time of the change.
    pub at: Ms,
}

#[derive(Debug)]
struct Member {
    canaries: Vec<String>,
    received: Ms,
    /// Time of the latest self-test, on the agent's own clock.
    tested_at: u64,
    test: Option<SelfTest>,
    /// Whether at least half of the canaries responded in the latest self-test. `None` if none were
    /// tested.
    reaches_canaries: Option<bool>,
    good_in_a_row: u32,
    is_silent: bool,
    is_quarantined: bool,
    /// The fault that the self-tests indicate.
    test_fault: Option<Fault>,
    /// When the reported fault last changed.
    since: Ms,
    agreements: Agreements,
    strain: strain::Strain,
    /// Failures that are waiting for self-tests, as (hosting provider, arrival time).
    pending_failures: VecDeque<(String, Ms)>,
    /// The latest self-test that followed a failure.
    attestation: Option<Attestation>,
    /// The latest such self-test that was bad, until the agent has recovered.
    failed_test: Option<(Ms, Fault)>,
}

impl Member {
    fn new(now: Ms) -> Self {
        Self {
            canaries: Vec::new(),
            received: now,
            tested_at: 0,
            test: None,
            reaches_canaries: None,
            good_in_a_row: 0,
            is_silent: false,
            is_quarantined: false,
            test_fault: None,
            since: now,
            agreements: Agreements::default(),
            strain: strain::Strain::default(),
            pending_failures: VecDeque::new(),
            attestation: None,
            failed_test: None,
        }
    }

    /// Returns the fault to display. Unlike [`Self::fault`], this includes `minority`.
    fn reported_fault(&self) -> Option<Fault> {
        let minority = self.agreements.is_minority().then_some(Fault::Minority);
        self.fault().or(minority)
    }

    fn fault(&self) -> Option<Fault> {
        let quarantined = self.is_quarantined.then_some(Fault::Quarantined);
        let silent = self.is_silent.then_some(Fault::Silent);
        quarantined.or(silent).or(self.test_fault)
    }
}

/// The health of all known agents, and failure patterns across targets.
#[derive(Debug, Default)]
pub struct Mesh {
    members: BTreeMap<String, Member>,
    /// Canaries that are ignored because most agents cannot reach them.
    dead_canaries: BTreeSet<String>,
    changes: VecDeque<AgentChange>,
    hostings: Hostings,
    /// What other meshes know about each agent, by the source of the [`Digest`].
    others: BTreeMap<String, BTreeMap<String, AgentDigest>>,
    /// Interned witnesses, shared by all panels.
    witnesses: BTreeMap<String, Arc<Witness>>,
    /// Incremented whenever an agent's [`Self::fault`] changes.
    version: u64,
    /// When the last message arrived from any agent.
    last_received: Ms,
    /// When messages resumed after the last mesh-wide silence.
    receiving_since: Ms,
}

impl Mesh {
    /// Returns a counter that increases whenever the set of agents that may vote changes.
    #[must_use]
    pub const fn version(&self) -> u64 {
        self.version
    }

    /// Records the canaries of an agent that has connected. Its last self-test is discarded,
    /// because its clock may have changed.
    pub fn handle_hello(&mut self, agent: &str, mut canaries: Vec<String>, now: Ms) {
        canaries.truncate(MAX_CANARIES);
        let mut names = BTreeSet::new();
        for name in &mut canaries {
            // A duplicate counts only once.
            if !names.insert(name.clone()) {
                name.clear();
            }
        }
        self.handle_heard(agent, now);
        if let Some(member) = self.members.get_mut(agent) {
            member.canaries = canaries;
            member.tested_at = 0;
            member.test = None;
        }
        self.update_dead_canaries();
    }

    /// Records that a message arrived from an agent.
    pub fn handle_heard(&mut self, agent: &str, now: Ms) {
        if now.saturating_sub(self.last_received) > MESH_QUIET_THRESHOLD {
            self.receiving_since = now;
        }
        self.last_received = now.max(self.last_received);
        self.ensure_member(agent, now);
        self.update_member(agent, now, |member| {
            member.received = now.max(member.received);
            member.is_silent = false;
            member.agreements.expire(now);
        });
    }

    /// Interns a witness, so that all panels share one copy of its strings.
    pub fn share(&mut self, witness: Witness) -> Arc<Witness> {
        if let Some(known) = self.witnesses.get(&witness.agent)
            && **known == witness
        {
            return Arc::clone(known);
        }
        let shared = Arc::new(witness);
        let agent = shared.agent.clone();
        self.witnesses.insert(agent, Arc::clone(&shared));
        shared
    }

    /// Removes an agent that has left the mesh.
    pub fn handle_gone(&mut self, agent: &str) {
        self.members.remove(agent);
        self.witnesses.remove(agent);
        self.version += 1;
        self.update_dead_canaries();
    }

    /// Records a heartbeat with the agent's latest self-test. `tested_at` is on the agent's own
    /// clock.
    pub fn handle_heartbeat(&mut self, agent: &str, tested_at: u64, test: SelfTest, now: Ms) {
        self.handle_heard(agent, now);
        self.update_canary_reachability(agent, &test, now);
        let Some(member) = self.members.get_mut(agent) else {
            return;
        };
        member.strain.record(test.lag, now);
        let is_new = tested_at > member.tested_at;
        let is_lagging = test.lag >= LAG_THRESHOLD;
        let was_lagging = member.test_fault == Some(Fault::Lag);
        if !is_new && !is_lagging && !was_lagging {
            return; // this self-test has already been counted
        }
        member.tested_at = tested_at;
        if member.test.replace(test) != Some(test) {
            self.update_dead_canaries();
        }
        match self.examine(agent, &test) {
            Attested::Bad(fault) => self.record_bad_test(agent, fault, now),
            Attested::Full | Attested::Weak => self.record_good_test(agent, now),
        }
    }

    /// Returns the next change in an agent's health.
    pub fn poll_change(&mut self) -> Option<AgentChange> {
        self.changes.pop_front()
    }

    /// Records whether an agent agrees with the others about a target.
    ///
    /// Frequent disagreement is reported but does not remove the agent's vote, because it looks the
    /// same when the agent's provider loses its routes to several hosting providers.
    ///
    /// Callers must report only changes, and must report `Agrees` before an `Alone*` agreement that
    /// follows `Silent`. [`Evaluator::tell`](crate::Evaluator::tell) does this.
    pub(crate) fn handle_stance(
        &mut self,
        agent: &str,
        target: &str,
        hosting: &str,
        agreement: Agreement,
        now: Ms,
    ) {
        self.update_member(agent, now, |member| {
            member.agreements.record(target, hosting, agreement, now);
        });
    }

    /// Records a failure whose self-test has not arrived yet.
    pub fn handle_failure(&mut self, agent: &str, hosting: &str, now: Ms) {
        if let Some(member) = self.members.get_mut(agent) {
            if member.pending_failures.len() >= MAX_PENDING_FAILURES {
                member.pending_failures.pop_front();
            }
            member.pending_failures.push_back((hosting.to_owned(), now));
        }
    }

    /// Returns whether an agent's failure may trigger confirmations before its self-test arrives.
    /// It may not if the agent is faulty or has a pending failure at another hosting provider.
    #[must_use]
    pub(crate) fn may_suspect(&self, agent: &str, hosting: &str, now: Ms) -> bool {
        self.members.get(agent).is_some_and(|member| {
            let elsewhere = |(other, time): &(String, Ms)| {
                other != hosting && now.saturating_sub(*time) <= SELF_TEST_TIMEOUT
            };
            member.fault().is_none() && !self.pending_failures(agent, member).any(elsewhere)
        })
    }

    /// Returns the fault to display for an agent: [`Self::fault`] if there is one, or otherwise
    /// [`Fault::Minority`] if that applies. Use [`Self::fault`] to check whether the agent may
    /// vote.
    #[must_use]
    pub fn told(&self, agent: &str) -> Option<Fault> {
        match self.members.get(agent) {
            Some(member) => member.reported_fault(),
            None => Some(Fault::Silent),
        }
    }

    /// Returns the fault that removes or limits an agent's vote. An unknown agent counts as silent.
    #[must_use]
    pub fn fault(&self, agent: &str) -> Option<Fault> {
        match self.members.get(agent) {
            Some(member) => member.fault(),
            None => Some(Fault::Silent),
        }
    }

    /// Returns when the agent's reported fault last changed.
    #[must_use]
    pub fn since(&self, agent: &str) -> Option<Ms> {
        self.members.get(agent).map(|member| member.since)
    }

    pub(crate) fn has_canaries(&self, agent: &str) -> bool {
        let member = self.members.get(agent);
        member.is_some_and(|member| !member.canaries.is_empty())
    }

    pub(crate) fn heard_at(&self, agent: &str) -> Option<Ms> {
        self.members.get(agent).map(|member| member.received)
    }

    fn ensure_member(&mut self, agent: &str, now: Ms) {
        if !self.members.contains_key(agent) {
            self.members.insert(agent.to_owned(), Member::new(now));
            self.version += 1;
            self.merge_agreements(agent, now);
        }
    }

    fn record_bad_test(&mut self, agent: &str, fault: Fault, now: Ms) {
        self.update_member(agent, now, |member| {
            member.good_in_a_row = 0;
            member.test_fault = Some(fault);
        });
    }

    fn record_good_test(&mut self, agent: &str, now: Ms) {
        self.update_member(agent, now, |member| {
            member.good_in_a_row += 1;
            if member.good_in_a_row >= 2 {
                (member.test_fault, member.failed_test) = (None, None);
            }
        });
    }

    fn update_member(&mut self, agent: &str, now: Ms, change: impl FnOnce(&mut Member)) {
        let Some(member) = self.members.get_mut(agent) else {
            return;
        };
        let former_fault = member.fault();
        let before = member.reported_fault();
        change(member);
        self.version += u64::from(former_fault != member.fault());
        let fault = member.reported_fault();
        if fault != before {
            member.since = now;
            self.changes.push_back(AgentChange {
                agent: agent.to_owned(),
                fault,
                at: now,
            });
        }
    }
}

#[cfg(test)]
mod tests;
