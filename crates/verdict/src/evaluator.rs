//! The evaluator, which turns the probe results of one monitor into its verdict.
//!
//! The caller feeds events in through the `handle_*` methods and drains the output through the
//! `poll_*` methods. The evaluator records results and runs the parts in `stages.rs`. The guide in
//! `lib.rs` defines their terms.

use model::verdict::Verdict;

use crate::Ms;
use crate::current::Unrecovered;
use crate::labels::VerdictCause;
use crate::mesh::{Agreement, Mesh};
use crate::stages::confirmations::Confirmations;
use crate::stages::evidence::Results;
use crate::stages::findings::Findings;
use crate::stages::reports::MeshReport;
use crate::stages::reports::region::Regions;
use crate::stages::rules::Memory;
use crate::stages::rules::alternative::AlternativeRule;
use crate::stages::rules::share::failing_share;
use crate::stages::transitions::Transitions;
use crate::stages::transitions::grounds::evidence_now;
use crate::stages::transitions::late::Late;
use crate::stages::witnesses::Witnesses;
use crate::transition::{Evidence, Share, Transition};
use crate::witness::Panel;

/// Builds a `View`. Unlike a method, it borrows single fields, so the others stay mutable.
macro_rules! view {
    ($evaluator:expr, $mesh:expr, $now:expr) => {
        crate::stages::view::View {
            now: $now,
            mesh: $mesh,
            policy: &$evaluator.policy,
            current: &$evaluator.current,
            unrecovered: $evaluator.unrecovered,
            ballots: &$evaluator.results.ballots,
            samples: &$evaluator.results.samples,
            edges: &$evaluator.results.edges,
            server_versions: &$evaluator.results.server_versions,
            paths: &$evaluator.results.paths,
            findings: $evaluator
                .findings
                .as_ref()
                .map_or(&[], |findings| findings.list.about_paths()),
            addresses: &$evaluator.results.by_address,
            dns: &$evaluator.results.dns,
            hang_time: $evaluator.results.hang_time,
            witnesses: &$evaluator.witnesses,
            panel: &$evaluator.witnesses.panel,
            onset: $evaluator.confirmations.onset(),
            overdue: $evaluator.confirmations.overdue($now),
            last_request: $evaluator.confirmations.budget.last_request(),
            is_replaying: $evaluator.is_replaying,
            in_maintenance: $evaluator.in_maintenance,
            is_deploying: $evaluator.deploy.is_some(),
        }
    };
}

pub(crate) mod addresses;
pub(crate) mod baselines;
pub(crate) mod changes;
mod decide;
pub(crate) mod deploy;
pub(crate) mod findings;
pub(crate) mod input;
pub(crate) mod overdue;
pub(crate) mod probe_result;
pub(crate) mod recheck;
pub(crate) mod recovery;
mod self_tests;
pub(crate) mod slowness;

pub use crate::current::CurrentVerdict;
pub use crate::stages::reports::region::RegionView;
pub use crate::stages::rules::flap::Flap;
pub use crate::types::{Ask, Call, Policy, SPAN, Suspicion};

/// Computes the verdict of one monitor from its agents' probe results.
#[derive(Debug)]
pub struct Evaluator {
    policy: Policy,
    current: CurrentVerdict,
    unrecovered: Option<Unrecovered>,
    results: Results,
    witnesses: Witnesses,
    findings: Option<Box<Findings>>,
    memory: Memory,
    transitions: Transitions,
    late: Late,
    confirmations: Confirmations,
    mesh_report: MeshReport,
    regions: Regions,
    timer: decide::Timer,
    in_maintenance: bool,
    deploy: Option<deploy::Deploy>,
    /// Whether stored results are being replayed. The verdict does not change during a replay.
    is_replaying: bool,
}

impl Evaluator {
    /// Creates an evaluator with no agents and the verdict `unknown`.
    #[must_use]
    pub fn new(policy: Policy, now: Ms) -> Self {
        let mut memory = Memory::default();
        memory.alternative_rule = AlternativeRule::for_policy(&policy, 0);
        memory.restore(&[], now, now);
        Self {
            policy,
            current: CurrentVerdict {
                verdict: Verdict::Unknown,
                scope: None,
                reason: Some(VerdictCause::NoEvidence.label().to_owned()),
                flags: Vec::new(),
                since: now,
                evidence: Evidence::default(),
            },
            unrecovered: None,
            results: Results::default(),
            witnesses: Witnesses::default(),
            findings: None,
            memory,
            transitions: Transitions::default(),
            late: Late::default(),
            confirmations: Confirmations::default(),
            mesh_report: MeshReport::default(),
            regions: Regions::default(),
            timer: decide::Timer {
                evaluated_at: now,
                next_evaluation: now,
                ..Default::default()
            },
            in_maintenance: false,
            deploy: None,
            is_replaying: false,
        }
    }

    /// Returns whether the agent's failure with sequence number `of_seq` is waiting for its
    /// self-test.
    #[must_use]
    pub fn awaits(&self, agent: &str, of_seq: u64) -> bool {
        let index = self.witnesses.panel.find(agent);
        let pending = index.and_then(|index| self.results.ballots[index].pending());
        pending.is_some_and(|pending| pending.seq == of_seq)
    }

    /// Returns the time at which [`Self::handle_timeout`] should be called next.
    #[must_use]
    pub fn poll_timeout(&self) -> Ms {
        let ballots = self.results.ballots.iter();
        let pending = ballots.filter_map(|ballot| Some(ballot.pending()?.until));
        let due = self.confirmations.next_due();
        pending.chain(due).fold(self.timer.next_evaluation, Ms::min)
    }

    /// Returns the current verdict.
    #[must_use]
    pub const fn standing(&self) -> &CurrentVerdict {
        &self.current
    }

    /// Returns the current verdict with freshly computed evidence.
    #[must_use]
    pub fn view(&self, mesh: &Mesh, now: Ms) -> CurrentVerdict {
        let evidence = evidence_now(&view!(self, mesh, now), &self.memory);
        CurrentVerdict {
            evidence,
            ..self.current.clone()
        }
    }

    /// Returns the monitor settings that the evaluator uses.
    #[must_use]
    pub const fn policy(&self) -> &Policy {
        &self.policy
    }

    /// Returns the agents that probe the target.
    #[must_use]
    pub const fn panel(&self) -> &Panel {
        &self.witnesses.panel
    }

    /// Returns the open investigation while the verdict is still `up` or `unknown`.
    #[must_use]
    pub fn suspicion(&self) -> Option<Suspicion> {
        let is_open = self.current.is_faultless();
        let onset = self.confirmations.onset().filter(|_| is_open)?;
        let ballots = &self.results.ballots;
        let fails = ballots.set_of(|index| {
            ballots[index].pending().is_some()
                || ballots[index].is_slow(self.policy.ttl(), self.timer.evaluated_at)
                || ballots.votes(index).iter().any(|v| v.observation.is_fail())
        });
        Some(Suspicion {
            since: onset.began,
            failing: self.witnesses.panel.independent_in(fails),
        })
    }

    /// Returns the start of the current [`Self::suspicion`].
    #[must_use]
    pub fn suspected_since(&self) -> Option<Ms> {
        self.suspicion().map(|suspicion| suspicion.since)
    }

    /// Returns when the latest probe started to which the target responded, among the agents'
    /// current votes.
    #[must_use]
    pub fn answered_at(&self) -> Option<Ms> {
        let votes =
            (0..self.results.ballots.len()).map(|index| self.results.ballots.protocol_vote(index));
        let answered = votes.filter(|vote| !vote.observation.is_fail());
        answered.map(|vote| vote.began()).max()
    }

    /// Returns the number of evaluations so far. One more success of a healthy target causes none.
    #[must_use]
    pub const fn evaluations(&self) -> u64 {
        self.timer.evaluations
    }

    /// Returns whether any output is waiting to be polled.
    #[must_use]
    pub const fn has_output(&self) -> bool {
        !(self.confirmations.queue.is_empty()
            && self.confirmations.complete_queue.is_empty()
            && self.confirmations.backoff.queue.is_empty()
            && self.transitions.queue.is_empty()
            && self.mesh_report.queue.is_empty())
    }

    /// Returns the next confirmation probe to request.
    pub fn poll_ask(&mut self) -> Option<Ask> {
        self.confirmations.queue.pop()
    }

    /// Returns the next back-off request: how long, from now, all agents should stop probing the
    /// target.
    pub fn poll_hold(&mut self) -> Option<Ms> {
        self.confirmations.backoff.queue.pop()
    }

    /// Returns the next transition.
    pub fn poll_transition(&mut self) -> Option<Transition> {
        self.transitions.queue.pop()
    }

    /// Returns the next change in an agent's agreement with the others, as (agent, agreement, time).
    pub(crate) fn poll_stance(&mut self) -> Option<(String, Agreement, Ms)> {
        self.mesh_report.queue.pop()
    }

    /// Returns the recent periods in which a quorum failed, oldest first.
    pub(crate) fn flaps(&self) -> impl Iterator<Item = &Flap> {
        self.memory.flaps.past.iter()
    }

    /// Reports each agent's agreement, and whether the target is failing, to the mesh. Call this after
    /// every input to the evaluator, always with the same `target` name.
    pub fn tell(&mut self, target: &str, mesh: &mut Mesh) {
        let now = self.timer.evaluated_at;
        while let Some((agent, agreement, since)) = self.poll_stance() {
            let hosting = &self.policy.hosting;
            mesh.handle_stance(&agent, target, hosting, agreement, since);
        }
        self.mesh_report
            .tell(&self.policy.hosting, self.memory.fails_since, mesh, now);
    }

    /// Removes the target from the mesh when it is no longer monitored.
    pub fn leave(&mut self, target: &str, mesh: &mut Mesh) {
        let now = self.timer.evaluated_at;
        self.assign::<crate::Witness>(Vec::new(), now);
        self.memory.fails_since = None;
        self.tell(target, mesh);
        self.mesh_report.leave(&self.policy.hosting, mesh, now);
    }

    /// Returns the number of independent agents that must fail for an outage.
    ///
    /// The default is three, which one failed region plus one failed provider can never reach. It
    /// is two if the panel has at most three independent agents. The policy can override the
    /// default, with a minimum of two. With an alternative rule, this is the number of agents that
    /// the rule requires. A small fleet can declare an outage below the quorum, unless
    /// `Policy::quorum` is set or the evaluator is [strict](Self::set_strict).
    #[must_use]
    pub fn quorum(&self) -> u32 {
        self.witnesses.quorum(&self.policy)
    }

    /// Returns the state of each region in the panel.
    #[must_use]
    pub fn regions(&self, mesh: &Mesh, now: Ms) -> Vec<RegionView> {
        self.regions.views(&view!(self, mesh, now))
    }

    /// Returns the share of probes that fail, while the verdict is about a target that fails some
    /// of its probes for every agent.
    #[must_use]
    pub fn failing_share(&self) -> Option<Share> {
        let samples = &self.results.samples;
        failing_share(&self.current, &self.policy, samples, &self.witnesses)
    }
}

#[cfg(test)]
mod tests;
