//! Rule 1b: decides on weak evidence when a small fleet cannot supply a quorum.
//!
//! One witness cannot tell a failure of the target from a failure of its own network path. The
//! rule therefore asks for more of what such a fleet can supply: every live agent must fail, for
//! longer than a quorum has to, and while it is demonstrably connected.

use model::verdict::{Fault, Verdict};

use super::Evaluator;
use super::ballot::Vote;
use super::decide::Finding;
use super::tally::{LevelTally, Tally};
use crate::Ms;
use crate::mesh::Mesh;
use crate::witness::Set;

/// Rule number for an outage or a denial of access that has no quorum.
pub(crate) const RULE_WEAK_OUTAGE: &str = "1b";
/// Rule number for failures that may still become such an outage.
pub(crate) const RULE_WEAK_OUTAGE_PENDING: &str = "2d";

/// Panels with more independent witnesses than this always need a quorum. If most of their agents
/// are missing, the mesh has a problem, and it may affect the remaining agents too.
const MAX_SMALL_PANEL: u32 = 3;
/// This many agents may always be missing. More may be missing only if they are at most half.
const MAX_MISSING_AGENTS: u32 = 2;
/// Minimum time for which each agent must fail. It filters out most bursts of packet loss.
const WEAK_SPAN: Ms = 15_000;
/// With more recent spells of failures than this, the path may be losing packets.
const MAX_CLEAN_SPELLS: u32 = 2;
/// Denials that each agent must have reported one after the other.
const MIN_DENIALS: u32 = 3;
/// Replaces [`WEAK_SPAN`] for such a path, and for a few failures that are far apart, as with long
/// timeouts or with tool calls that confirmations may not repeat.
const LONG_SPAN: Ms = 30_000;
/// How long failures wait for an agent that is not silent yet but does not report. It covers a
/// reconnection after a coordinator restart.
const ANSWER_TIMEOUT: Ms = 40_000;
/// How long a missing agent's success still shows that the failures are not the target's. It
/// covers the agent's restart.
const SUCCESS_MEMORY: Ms = 300_000;

/// The state of rule 1b.
#[derive(Debug, Default)]
pub(super) struct Weak {
    /// Whether the user has turned the rule off.
    is_strict: bool,
    /// Whether verdicts currently rest on a single independent witness.
    pub(super) is_single: bool,
    /// Since when some agent has failed or been denied on a level on which none succeeds.
    unopposed_since: Option<Ms>,
}

impl Evaluator {
    /// Sets whether verdicts need a quorum even in a small fleet. The default is `false`. The
    /// setting applies from the next evaluation, and [`Self::handle_policy`] does not reset it.
    pub const fn set_strict(&mut self, is_strict: bool) {
        self.weak.is_strict = is_strict;
    }

    /// Returns whether the current verdict came from this rule and no quorum has confirmed it.
    pub(super) fn is_weak_outage(&self) -> bool {
        self.standing.evidence.rule == RULE_WEAK_OUTAGE
    }

    /// Returns whether the user has left the quorum to Parallax.
    pub(super) const fn has_default_quorum(&self) -> bool {
        !self.weak.is_strict && self.policy.quorum.is_none() && self.policy.rule.is_none()
    }

    /// Returns whether the policy and the size of the panel allow verdicts on weak evidence.
    pub(super) fn allows_weak_evidence(&self) -> bool {
        let panel = &self.panel;
        // A shared version or resolver can lower `usual`, but does not make a fleet small.
        self.has_default_quorum()
            && panel.usual() <= MAX_SMALL_PANEL
            && panel.matched(panel.expected()) <= MAX_SMALL_PANEL
    }

    /// Updates the rule's state. Call this before the rules are tried.
    pub(super) fn update_weak(&mut self, tally: &Tally, mesh: &Mesh, now: Ms) {
        if !self.allows_weak_evidence() {
            (self.weak.is_single, self.weak.unopposed_since) = (false, None);
            return;
        }
        // Wait for a second witness that is healthy and has merely not reported yet.
        let is_short = self.too_few_since.is_some_and(|since| {
            self.panel.independent(self.available(mesh)) < 2
                || now.saturating_sub(since) > self.policy.ttl()
        });
        self.weak.is_single = is_short && self.represents_panel(tally.eligible, mesh);
        let is_unopposed = tally.levels.iter().any(LevelTally::is_unopposed);
        let since = self.weak.unopposed_since.unwrap_or(now);
        self.weak.unopposed_since = is_unopposed.then_some(since);
    }

    /// Returns the agents that are healthy and whose last result, if any, was usable.
    fn available(&self, mesh: &Mesh) -> Set {
        !self.faulty(mesh) & self.set_of(|index| !self.ballots[index].is_abstaining)
    }

    /// Returns the agents that have not answered a confirmation request in time.
    pub(super) fn overdue(&self, now: Ms) -> Set {
        self.set_of(|index| self.ballots[index].is_overdue(now))
    }

    /// Returns whether `live` is a large enough part of the panel to decide without the others.
    /// Healthy agents that cannot probe this target do not count as missing.
    fn represents_panel(&self, live: Set, mesh: &Mesh) -> bool {
        let expected = (self.available(mesh) | self.faulty(mesh)) & self.panel.expected();
        let missing = (expected & !live).count_ones();
        live != 0 && missing <= MAX_MISSING_AGENTS.max(live.count_ones())
    }

    /// Returns whether the failures have had no contrary evidence for [`ANSWER_TIMEOUT`].
    pub(super) fn has_waited_for_answers(&self, now: Ms) -> bool {
        let since = self.weak.unopposed_since;
        since.is_some_and(|since| now.saturating_sub(since) >= ANSWER_TIMEOUT)
    }

    /// Returns whether only further probes of a single witness can establish an outage.
    pub(super) fn awaits_weak_outage(&self, mesh: &Mesh, now: Ms) -> bool {
        // A denial of access does not explain a failure that follows it.
        let is_worse = self.standing.verdict == Verdict::AuthWalled
            && self.ballots.iter().any(|ballot| ballot.is_failing);
        self.weak.unopposed_since.is_some()
            && (!self.standing.is_global() || is_worse)
            && self
                .panel
                .independent(self.available(mesh) & !self.overdue(now))
                < 2
    }

    /// Returns whether two independent agents in `fail` have failed again after the coordinator
    /// received their first failure, or between successes. Agents without canaries have no other way
    /// to show that their networks work.
    pub(super) fn have_failed_while_connected(&self, level: usize, fail: Set) -> bool {
        let has_failed_again = |vote: &Vote| vote.connected_failures().0 >= 2;
        let connected = self.set_of(|index| self.ballots.votes(index).iter().any(has_failed_again));
        self.panel
            .independent(fail & (connected | self.mostly_failing(level)))
            >= 2
    }

    /// Rule 1b: returns `outage` if the live agents are a single witness and all of them keep
    /// failing, or `auth_walled` if they are denied access.
    pub(super) fn weak_outage(&self, tally: &Tally, mesh: &Mesh, now: Ms) -> Option<Finding> {
        self.weak.unopposed_since?;
        let answering = tally.eligible & !self.overdue(now);
        let live = if self.has_waited_for_answers(now) {
            answering
        } else {
            self.available(mesh)
        };
        let is_single = self.panel.independent(live) == 1 && live == answering;
        if !is_single || !self.represents_panel(live, mesh) {
            return None;
        }
        let mut levels = 0..tally.levels.len();
        levels.find_map(|level| self.weak_finding(level, live, tally, mesh, now))
    }

    /// Applies the rule to one level.
    fn weak_finding(
        &self,
        level_index: usize,
        live: Set,
        tally: &Tally,
        mesh: &Mesh,
        now: Ms,
    ) -> Option<Finding> {
        let (protocol, level) = (&tally.levels[0], &tally.levels[level_index]);
        // A tool is also unusable for an agent that cannot reach the server.
        let unreachable = if level_index > 0 { protocol.fail } else { 0 } & live;
        let [fail, denied] = [level.fail, level.denied].map(|set| set & live & !unreachable);
        let is_declared = self.standing.verdict == Verdict::Outage;
        let is_protocol_outage = is_declared && self.standing.evidence.level == 0;
        if fail | denied | unreachable != live || (is_protocol_outage && unreachable != 0) {
            return None;
        }
        let (verdict, failing) = if denied == 0 && fail != 0 {
            (Verdict::Outage, fail)
        } else if denied.count_ones() > (live & !denied).count_ones() {
            (Verdict::AuthWalled, denied)
        } else {
            return None;
        };
        let vote = |index: usize| &self.ballots.votes(index)[level_index];
        let is_denial = verdict == Verdict::AuthWalled;
        if !is_denial && !self.has_outage_evidence(level_index) {
            return None;
        }
        let has_most_failed = !is_denial && self.have_most_probes_failed(level_index, live, now);
        let mostly_failing = self.mostly_failing(level_index);
        let has_lasted = self.set_of(|index| {
            let (failures, lasted) = vote(index).connected_failures();
            let is_long = lasted >= self.policy.span.max(WEAK_SPAN)
                && (lasted >= LONG_SPAN || (is_denial && failures >= MIN_DENIALS));
            is_long || (has_most_failed && (failures >= 2 || mostly_failing >> index & 1 == 1))
        });
        let began = self.panel.members(failing);
        let began = began.map(|(index, _)| vote(index).first_fail()).max()?;
        let is_attested = level.attested & failing != 0 || is_denial;
        let mut missing = self.panel.members(self.panel.all() & !live);
        let is_opposed = missing.any(|(index, witness)| {
            let fault = mesh.fault(&witness.agent);
            let has_reached = vote(index).last_ok().is_some_and(|time| {
                time > began + self.policy.span && now.saturating_sub(time) < SUCCESS_MEMORY
            });
            // Agents without canaries may share the network problem that another agent reports.
            (has_reached && fault != Some(Fault::Quarantined))
                || (fault == Some(Fault::SelfTest) && !is_attested)
        });
        (failing & !has_lasted == 0 && !is_opposed)
            .then(|| self.failure_finding(verdict, RULE_WEAK_OUTAGE, level_index, failing))
    }

    /// Returns whether an outage without a quorum is over: at least as many agents have succeeded
    /// since it was declared as still fail.
    pub(super) fn ends_weak_outage(&self, level: usize, failing: Set, ok: Set) -> bool {
        let is_new = |index: usize| self.ballots.votes(index)[level].began() >= self.standing.since;
        (ok & self.set_of(is_new)).count_ones() >= failing.count_ones().max(1)
    }

    /// Returns whether most probes on a level have failed for long enough.
    fn have_most_probes_failed(&self, level: usize, agents: Set, now: Ms) -> bool {
        let weight = &self.samples.level(level).affected;
        // Packet loss comes in bursts, which are much longer than independent losses would be.
        let span = if weight.spells > MAX_CLEAN_SPELLS {
            LONG_SPAN
        } else {
            WEAK_SPAN
        };
        let since = weight.mostly_fails_since();
        let until = weight.failed_at.max(self.hung_until(level, agents, now));
        since.is_some_and(|since| until >= since + span.max(self.policy.span))
    }
}
