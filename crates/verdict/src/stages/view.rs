//! What the later stages may read.

mod tally;

use model::verdict::{Fault, Verdict};
use model::{Reason, Step, login};

use super::evidence::{Addresses, Ballots, DnsAnswers, Edges, Path, Samples, ServerVersions, Vote};
use super::witnesses::Witnesses;
use crate::agent_set::AgentSet;
use crate::current::{CurrentVerdict, Unrecovered};
use crate::finding::Finding;
use crate::types::PROTOCOL;
use crate::{Mesh, Ms, Panel, Policy};
pub(crate) use tally::{
    LevelTally, Tally, common_error, intermittent_agents, tally, tally_without,
};

/// The least time in which a healthy target is expected to respond. TCP repeats a lost connection
/// request after 1 and 3 s.
const MIN_EXPECTED: Ms = 4000;

/// How long an authorization server may fail without an outage. Users who are logged in do not notice that.
/// A protocol era gets the same time, which covers a rolling deploy.
pub const ISSUER_TOLERANCE: Ms = 45_000;

/// When the failures under investigation began.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Onset {
    /// Start of the first failed probe. Earlier successes do not count as contrary evidence.
    pub(crate) began: Ms,
    /// Start of the latest wave of failures.
    pub(crate) wave: Ms,
}

/// One monitor at one moment.
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    pub(crate) now: Ms,
    pub(crate) mesh: &'a Mesh,
    pub(crate) policy: &'a Policy,
    pub(crate) current: &'a CurrentVerdict,
    pub(crate) unrecovered: Option<Unrecovered>,
    pub(crate) ballots: &'a Ballots,
    pub(crate) samples: &'a Samples,
    pub(crate) edges: &'a Edges,
    pub(crate) server_versions: &'a ServerVersions,
    pub(crate) paths: &'a [Path],
    pub(crate) addresses: &'a Addresses,
    pub(crate) dns: &'a DnsAnswers,
    /// The findings about paths.
    pub(crate) findings: &'a [Finding],
    pub(crate) hang_time: Ms,
    pub(crate) witnesses: &'a Witnesses,
    pub(crate) panel: &'a Panel,
    pub(crate) onset: Option<Onset>,
    /// The agents that have not answered a confirmation request in time.
    pub(crate) overdue: AgentSet,
    /// When a confirmation was last requested.
    pub(crate) last_request: Ms,
    pub(crate) is_replaying: bool,
    pub(crate) in_maintenance: bool,
    pub(crate) is_deploying: bool,
}

impl View<'_> {
    pub(crate) fn set_of(&self, predicate: impl Fn(usize) -> bool) -> AgentSet {
        self.ballots.set_of(predicate)
    }

    /// Returns the agents in the panel that have these names.
    pub(crate) fn named<'a>(&self, names: impl Iterator<Item = &'a String>) -> AgentSet {
        names.filter_map(|name| self.panel.find(name)).collect()
    }

    pub(crate) fn paths_where(&self, predicate: impl Fn(&Path) -> bool) -> AgentSet {
        self.set_of(|index| self.paths.get(index).is_some_and(&predicate))
    }

    pub(crate) fn paths_of(&self, agents: AgentSet) -> impl Iterator<Item = &Path> {
        self.panel
            .members_of(agents)
            .filter_map(|(index, _)| self.paths.get(index))
    }

    /// Returns whether an agent's first result after a restart, a stall or an edit may still be on its way.
    pub(crate) fn awaits_results(&self) -> bool {
        self.now < self.witnesses.backlog_until + self.policy.interval + self.policy.timeout
    }

    pub(crate) fn faulty(&self) -> AgentSet {
        self.witnesses.faulty(self.ballots, self.mesh)
    }

    pub(crate) fn quarantined(&self) -> AgentSet {
        let agent = |index: usize| &self.panel.witnesses()[index].agent;
        self.set_of(|index| self.mesh.fault(agent(index)) == Some(Fault::Quarantined))
    }

    pub(crate) fn available(&self) -> AgentSet {
        self.witnesses.available(self.ballots, self.mesh)
    }

    /// Returns how long the present failures must last for an outage.
    pub(crate) fn span(&self) -> Ms {
        let votes = (0..self.ballots.len()).filter_map(|index| {
            self.ballots
                .vote(index, PROTOCOL, self.policy.ttl(), self.now)
        });
        self.span_of(votes.filter_map(|vote| vote.observation.error()))
    }

    /// Returns how long these errors must last for an outage. That is longer if at least half are at the login.
    pub(crate) fn span_of(&self, errors: impl Iterator<Item = (Step, Reason)>) -> Ms {
        let (logins, all) = errors.fold((0, 0), |(logins, all), (step, reason)| {
            (logins + u32::from(login::is_failure(step, reason)), all + 1)
        });
        if logins > 0 && 2 * logins >= all {
            self.policy.span.max(ISSUER_TOLERANCE)
        } else {
            self.policy.span
        }
    }

    pub(crate) fn quorum(&self) -> u32 {
        self.witnesses.quorum(self.policy)
    }

    pub(crate) fn allows_weak_evidence(&self) -> bool {
        self.witnesses.allows_weak_evidence(self.policy)
    }

    /// Returns whether `set` is a quorum. If fewer witnesses than the quorum can vote, it is enough
    /// for all of them to be in `set`.
    pub(crate) fn is_quorum(&self, set: AgentSet, tally: &Tally) -> bool {
        let eligible = self.panel.independent_in(tally.eligible);
        self.panel.independent_in(set) >= self.quorum().min(eligible)
    }

    /// Returns the agents whose failures the verdict blames on their own region or provider. They
    /// do not count towards an outage.
    pub(crate) fn excused(&self) -> AgentSet {
        if !matches!(self.current.verdict, Verdict::Regional | Verdict::Partial) {
            return AgentSet::NONE;
        }
        let votes = |index: usize| self.ballots.votes(index).iter();
        let persistent = self.set_of(|index| votes(index).any(Vote::is_persistent));
        let others = self
            .panel
            .agents()
            .without(self.witnesses.last_faulty())
            .without(persistent);
        let is_minority =
            !others.is_empty() && self.panel.independent_in(persistent) < self.quorum();
        if is_minority {
            persistent
        } else {
            AgentSet::NONE
        }
    }

    /// Returns the time in which a healthy target responds to these agents: four times their longest
    /// last success. A probe that takes longer has not failed.
    pub(crate) fn expected_time(&self, agents: AgentSet) -> Ms {
        let members = self.panel.members_of(agents);
        let times = members.map(|(index, _)| self.ballots[index].took());
        let times = times.map(|took| took.map_or(Ms::MAX, |took| took.saturating_mul(4)));
        times.fold(MIN_EXPECTED, Ms::max).min(self.policy.timeout)
    }
}
