//! The evaluator, which turns the probe results of one monitor into its verdict.
//!
//! The caller feeds events in through the `handle_*` methods and drains the output through the
//! `poll_*` methods. These terms are used throughout the module:
//!
//! - The *panel* is the list of agents that probe the target. An agent is identified by its index
//!   in the panel.
//! - A *level* is what a vote is about: level 0 is the protocol, and level `n` is the `n`th
//!   configured tool call.
//! - A *vote* is an agent's latest observation of one level. It expires after [`Policy::ttl`].
//! - A failure is *attested* when the agent's self-test shows that its own network works. Only
//!   attested failures become votes.
//! - A *slot* is a scheduled probe. A *confirmation* is an extra probe that the evaluator requests.
//! - A *sample* is any result that follows a failure. Sequential tests on the samples say how much
//!   of the target fails, and the votes say whose fault that is.
//! - An *incident* lasts from the first suspicious result until the failures stop. A *wave* is a
//!   new group of failures within an incident.

mod alternative_rule;
mod apply;
mod assign;
mod backoff;
mod ballot;
pub(crate) mod barrier;
mod budget;
pub(crate) mod classify;
mod confirm;
mod decide;
mod edge;
mod flap;
mod input;
pub(crate) mod late;
mod latency;
mod maintenance;
mod mesh_report;
mod outage;
mod output;
mod pace;
mod paging;
mod quorum;
mod recovery;
mod region;
mod restate;
mod rollout;
mod rules;
mod samples;
mod sampling;
mod sequential;
pub(crate) mod share;
mod stance;
mod state;
mod suspect;
mod tally;
mod types;
mod vote;
mod weak;

use std::cell::Cell;

use model::verdict::Verdict;

use crate::Ms;
use crate::mesh::Mesh;
use crate::transition::{Evidence, Transition};
use crate::witness::{Panel, Set, Witness};
use alternative_rule::AlternativeRule;
use ballot::{Ballots, Observation, Vote};
use budget::Budget;
use edge::Edges;
use flap::Flaps;
pub(crate) use flap::RULE_FLAPPING_WITH_OUTAGES;
use late::Late;
pub(crate) use maintenance::RECOVERED;
use maintenance::Repair;
use mesh_report::MeshReport;
use output::Output;
use recovery::Unrecovered;
use region::Region;
use rollout::ServerVersions;
use samples::Samples;
use stance::Stances;
use weak::Weak;
pub(crate) use weak::{RULE_WEAK_OUTAGE, RULE_WEAK_OUTAGE_PENDING};

pub use flap::Flap;
pub use region::RegionView;
pub use state::Standing;
pub use types::{Ask, Call, Policy, SPAN, Seen, Suspicion};

/// Time that agents get to reconnect after a coordinator restart before they are asked to probe.
const RECONNECT_GRACE: Ms = 30_000;
/// Upper limit on the pause that a rate-limiting target can impose on confirmations and back-offs.
const MAX_PAUSE: Ms = 300_000;

/// Suspected or confirmed failures that the evaluator is investigating.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Incident {
    /// Start of the first failed probe. Successes before this time do not count as contrary
    /// evidence.
    began: Ms,
    /// Start of the latest wave of failures.
    wave: Ms,
    /// Number of confirmation rounds so far.
    rounds: u32,
    /// Time of the latest confirmation round.
    last_round: Ms,
    /// Whether the latest round was caused by more than one failed probe. If not, only a few agents
    /// were asked to confirm.
    is_shared: bool,
}

/// Computes the verdict of one monitor from its agents' probe results.
#[derive(Debug)]
pub struct Evaluator {
    policy: Policy,
    panel: Panel,
    ballots: Ballots,
    incident: Option<Incident>,
    /// The current verdict, with its scope and reason.
    standing: Standing,
    /// Since when fewer than two independent witnesses have been eligible to vote.
    too_few_since: Option<Ms>,
    weak: Weak,
    barrier: barrier::Barrier,
    /// No confirmations are requested before this time, because the target is rate-limiting.
    paused_until: Ms,
    /// Earliest time at which agents may be asked to back off again.
    next_backoff_at: Ms,
    /// When a quorum was last rate-limited.
    limited_at: Ms,
    /// Since when a regional or partial fault has affected fewer agents than its reported scope.
    shrinking_since: Option<Ms>,
    /// The last outage, until a successful probe has ended it.
    unrecovered: Option<Unrecovered>,
    /// Whether the current verdict affected all clients and has ended, but nothing replaces it yet.
    has_ended: bool,
    /// When the last outage ended.
    outage_ended: Option<Ms>,
    /// When the target was last seen failing intermittently after an outage.
    intermittent_at: Option<Ms>,
    /// When the conditions for declaring an outage were last met.
    outage_confirmed_at: Ms,
    /// Since when the verdict has affected all clients (see [`Standing::is_global`]).
    global_since: Ms,
    /// Whether the current outage has not paged yet because it closely follows an earlier one.
    is_page_deferred: bool,
    /// Whether occasional successes have masked the current outage.
    is_masked: bool,
    /// The results since the first recent failure.
    samples: Samples,
    /// How long the latest probe that timed out took.
    hang_time: Ms,
    budget: Budget,
    pace: pace::Pace,
    /// Planned confirmations as (due time, agent index).
    due: Vec<(Ms, usize)>,
    /// Output that the caller has not polled yet.
    output: Output,
    regions: Vec<Region>,
    /// Cached set of the agents that may not vote, with the [`Mesh::version`] it was computed for.
    faulty: Cell<(u64, Set)>,
    /// Each agent's agreement with the others, as last reported to the mesh.
    stances: Stances,
    /// Since when the mesh has counted the target as failing.
    fails_since: Option<Ms>,
    mesh_report: MeshReport,
    edges: Edges,
    server_versions: ServerVersions,
    flaps: Flaps,
    late: Late,
    in_maintenance: bool,
    repair: Repair,
    /// State of the alternative outage rule, if the policy selects one.
    alternative_rule: Option<Box<AlternativeRule>>,
    /// Time of the last evaluation.
    evaluated_at: Ms,
    /// Time of the next evaluation if no event arrives before it.
    next_evaluation: Ms,
    /// While every agent reports success, the time at which the first vote expires. Otherwise 0.
    healthy_until: Ms,
    /// Whether stored results are being replayed. The verdict does not change during a replay.
    is_replaying: bool,
    /// Until when the allowance for transitions that change only the error is used up.
    restated_until: Ms,
    /// The start of a replay that omitted earlier results. See [`Self::limit_history`].
    history_since: Option<Ms>,
    /// Number of evaluations so far.
    evaluations: u64,
}

impl Evaluator {
    /// Creates an evaluator with no agents and the verdict `unknown`.
    #[must_use]
    pub fn new(policy: Policy, now: Ms) -> Self {
        Self {
            alternative_rule: AlternativeRule::for_policy(&policy, 0),
            policy,
            panel: Panel::default(),
            ballots: Ballots::new(0, 1),
            incident: None,
            standing: Standing {
                verdict: Verdict::Unknown,
                scope: None,
                reason: Some(state::NO_EVIDENCE.to_owned()),
                flags: Vec::new(),
                since: now,
                evidence: Evidence::default(),
            },
            too_few_since: None,
            weak: Weak::default(),
            barrier: barrier::Barrier::default(),
            paused_until: 0,
            next_backoff_at: 0,
            limited_at: 0,
            shrinking_since: None,
            unrecovered: None,
            has_ended: false,
            outage_ended: None,
            intermittent_at: None,
            outage_confirmed_at: now,
            global_since: now,
            is_page_deferred: false,
            is_masked: false,
            samples: Samples::default(),
            hang_time: 0,
            budget: Budget::default(),
            pace: pace::Pace::default(),
            due: Vec::new(),
            output: Output::default(),
            regions: Vec::new(),
            faulty: Cell::new((u64::MAX, 0)),
            stances: Stances::default(),
            fails_since: None,
            mesh_report: MeshReport::default(),
            edges: Edges::default(),
            server_versions: ServerVersions::default(),
            flaps: Flaps::default(),
            late: Late::default(),
            in_maintenance: false,
            repair: Repair::NoFault,
            evaluated_at: now,
            next_evaluation: now,
            healthy_until: 0,
            is_replaying: false,
            restated_until: 0,
            history_since: None,
            evaluations: 0,
        }
    }

    /// Starts replaying stored results. They update the votes but cause no transitions.
    pub fn begin_reading(&mut self) {
        self.is_replaying = true;
    }

    /// Records that the replay omits the results from before `since`. A fault that some agents see,
    /// or that comes and goes, then does not end until those results would no longer count.
    pub const fn limit_history(&mut self, since: Ms) {
        self.history_since = Some(since);
    }

    /// Ends the replay and restores the verdict from `past`, the stored transitions, newest first.
    pub fn end_reading(&mut self, past: &[Transition], now: Ms) {
        self.is_replaying = false;
        if let Some(last) = past.first() {
            self.standing = Standing::after(last);
            // The clock may have been ahead when the transition was stored.
            self.standing.since = self.standing.since.min(now);
        }
        self.repair = past.iter().rfold(Repair::NoFault, Repair::after);
        self.unrecovered = Unrecovered::restore(past, now);
        let ended = past
            .iter()
            .find(|change| change.previous == Verdict::Outage && change.verdict != Verdict::Outage);
        self.outage_ended = ended.map(|change| change.at.min(now));
        (self.outage_confirmed_at, self.global_since) = (now, self.standing.since);
        let current_outage = past.iter().take_while(|it| it.verdict == Verdict::Outage);
        let (mut has_start, mut has_paged) = (false, false);
        for change in current_outage {
            has_start |= change.previous != Verdict::Outage;
            has_paged |= change.page;
        }
        self.is_page_deferred = has_start && !has_paged;
        self.flaps.apply_transitions(past);
        self.late.restore(past, now);
        self.barrier.restore(past);
        if let Some(resumed) = past.iter().find(|it| recovery::discards_samples(it)) {
            self.samples.retain(|sample| sample.began >= resumed.at);
        }
        (self.incident, self.next_evaluation) = (None, now);
        for ballot in self.ballots.iter_mut() {
            if let Some(investigation) = ballot.investigation_mut() {
                investigation.pending = None;
            }
        }
        let was_in_maintenance = past
            .first()
            .is_some_and(|last| last.verdict == Verdict::Maintenance);
        if was_in_maintenance && !self.in_maintenance {
            // Maintenance ended while the coordinator was down. Give the agents time to reconnect.
            self.reset_and_probe(now);
            self.due
                .iter_mut()
                .for_each(|(time, _)| *time = now + RECONNECT_GRACE);
        }
    }

    /// Returns whether the agent's failure with sequence number `of_seq` is waiting for its
    /// self-test.
    #[must_use]
    pub fn awaits(&self, agent: &str, of_seq: u64) -> bool {
        let index = self.panel.find(agent);
        let pending = index.and_then(|index| self.ballots[index].pending());
        pending.is_some_and(|pending| pending.seq == of_seq)
    }

    /// Re-evaluates the verdict. Call this at [`Self::poll_timeout`] and when agent health changes.
    pub fn handle_timeout(&mut self, mesh: &Mesh, now: Ms) {
        for ballot in self.ballots.iter_mut() {
            let pending = ballot
                .investigation_mut()
                .and_then(|investigation| investigation.pending.as_mut());
            if let Some(pending) = pending.filter(|pending| pending.until <= now) {
                // The failure does not count without its self-test. Keep it pending, because the
                // delay may be the coordinator's.
                pending.until = Ms::MAX;
                ballot.is_abstaining = true;
            }
        }
        self.ask_due(mesh, now);
        self.decide(mesh, now);
    }

    /// Returns the time at which [`Self::handle_timeout`] should be called next.
    #[must_use]
    pub fn poll_timeout(&self) -> Ms {
        let pending = self.ballots.iter().filter_map(|ballot| ballot.pending());
        let pending = pending.map(|pending| pending.until);
        let due = self.due.iter().map(|(time, _)| *time);
        pending.chain(due).fold(self.next_evaluation, Ms::min)
    }

    /// Returns the current verdict.
    #[must_use]
    pub const fn standing(&self) -> &Standing {
        &self.standing
    }

    /// Returns the current verdict with freshly computed evidence.
    #[must_use]
    pub fn view(&self, mesh: &Mesh, now: Ms) -> Standing {
        let evidence = self.evidence_now(mesh, now);
        Standing {
            evidence: evidence.unwrap_or_else(|| self.standing.evidence.clone()),
            ..self.standing.clone()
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
        &self.panel
    }

    /// Returns the agents that may not vote.
    fn faulty(&self, mesh: &Mesh) -> Set {
        let (cached_version, faulty) = self.faulty.get();
        if cached_version == mesh.version() {
            return faulty;
        }
        let is_faulty =
            |(index, w): (usize, &Witness)| u64::from(mesh.fault(&w.agent).is_some()) << index;
        let members = self.panel.members(self.panel.all());
        let faulty = members.map(is_faulty).fold(0, |all, one| all | one);
        self.faulty.set((mesh.version(), faulty));
        faulty
    }

    /// Returns the agents whose index satisfies `predicate`.
    fn set_of(&self, predicate: impl Fn(usize) -> bool) -> Set {
        let matching = (0..self.ballots.len()).filter(|index| predicate(*index));
        matching.fold(0, |set, index| set | 1 << index)
    }
}

#[cfg(test)]
mod tests;
