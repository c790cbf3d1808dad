//! Rule 1: decides when an outage starts and ends.

use model::verdict::Verdict;

use super::Evaluator;
use super::ballot::{Ballot, Vote};
use super::decide::Finding;
use super::sequential::Weight;
use super::state::WEAKLY_ATTESTED;
use super::tally::{LevelTally, Tally};
use super::weak::RULE_WEAK_OUTAGE;
use crate::Ms;
use crate::mesh::Mesh;
use crate::witness::Set;

/// An outage ends if its conditions have not been met for this long and some agent succeeds. The
/// agents that still fail are assumed to have a separate problem.
const UNCONFIRMED_OUTAGE_TIMEOUT: Ms = 600_000;

impl Evaluator {
    /// Returns the finding of rule 1 or, if there is no quorum, of rule 1b.
    pub(super) fn declared_outage(&self, tally: &Tally, mesh: &Mesh, now: Ms) -> Option<Finding> {
        self.outage(tally)
            .or_else(|| self.weak_outage(tally, mesh, now))
    }

    /// Rule 1: returns `outage` if a quorum fails on some level, or `auth_walled` if a quorum is
    /// denied access.
    fn outage(&self, tally: &Tally) -> Option<Finding> {
        let is_protocol_outage =
            self.standing.verdict == Verdict::Outage && self.standing.evidence.level == 0;
        let mut levels = tally.levels.iter().enumerate();
        let found = levels.find_map(|(level_index, level)| {
            // A protocol outage narrows to a tool outage only if a quorum reaches the server again
            // and still sees the tool fail.
            let reach = level.fail & tally.levels[0].ok;
            let is_tool_only = self.panel.independent(reach) >= self.quorum();
            if (level_index == 0 || !is_protocol_outage || is_tool_only)
                && (self.standing.is_global() || !self.has_withheld_success(level, tally))
            {
                if self.has_outage_evidence(level_index)
                    && self.meets_outage_conditions(level.fail, level)
                {
                    return self.outage_finding(level_index, level);
                }
                if let Some(down) = self.masked_outage(level_index, level) {
                    let level = self.with_failing(level_index, level, down);
                    return self.outage_finding(level_index, &level);
                }
            }
            // A few agents may be unable to connect while the rest are denied access.
            let is_mostly_denied = self.panel.independent(level.fail) < self.quorum()
                && level.fail.count_ones() < level.denied.count_ones();
            // One more or one fewer denied agent must not end a declared outage.
            let is_declared = self.standing.verdict == Verdict::Outage;
            let is_unproven = |it: &Weight| it.recovered_since.is_none() && it.may_be_recovering();
            let is_clear = !is_declared
                || self.are_exceptions(level.fail, level.denied)
                    && !self.unsteady_outage(tally).is_some_and(is_unproven);
            let is_denied =
                is_mostly_denied && is_clear && self.meets_outage_conditions(level.denied, level);
            is_denied
                .then(|| self.failure_finding(Verdict::AuthWalled, "1", level_index, level.denied))
        });
        found.or_else(|| self.tool_unusable(tally))
    }

    /// Returns a tool outage if some agents cannot reach the server and the tool fails for all the
    /// others.
    fn tool_unusable(&self, tally: &Tally) -> Option<Finding> {
        let (protocol, tools) = tally.levels.split_first()?;
        let is_protocol_quorum = self.panel.independent(protocol.fail) >= self.quorum();
        let is_declared = self.standing.verdict == Verdict::Outage;
        if is_declared && self.standing.evidence.level > 0 {
            return None; // a declared tool outage keeps its scope until it ends
        }
        let newest = self.incident.as_ref().map_or(0, |incident| incident.wave);
        let probed_in_wave = self.set_of(|index| self.ballots.votes(index)[0].began() >= newest);
        tools.iter().enumerate().find_map(|(index, tool)| {
            // An agent that cannot reach the server has no evidence about the tool.
            let tool_failures = tool.fail & !protocol.fail & probed_in_wave;
            let combined = LevelTally {
                fail: protocol.fail | tool_failures,
                twice: protocol.twice | (tool.twice & tool_failures),
                attested: protocol.attested | (tool.attested & tool_failures),
                saw_ok: tool.saw_ok,
                span: protocol.span.min(tool.span),
                ..LevelTally::default()
            };
            // If nearly all agents cannot reach the server, this will be a protocol outage once
            // they confirm it.
            let is_tool = tool_failures != 0 && !self.outvotes(protocol.fail, tool_failures);
            let is_all = protocol.fail != 0 && is_tool && combined.fail == tally.eligible;
            let is_outage = is_all
                && (self.has_outage_evidence(0) || self.has_outage_evidence(1 + index))
                && self.meets_outage_conditions(combined.fail, &combined);
            if !is_outage {
                None
            } else if is_declared && is_protocol_quorum {
                self.outage_finding(0, protocol) // keep the scope of the declared outage
            } else {
                self.outage_finding(1 + index, &combined)
            }
        })
    }

    /// Returns `level` as if the latest result of each agent in `down` were a failure.
    fn with_failing(&self, level_index: usize, level: &LevelTally, down: Set) -> LevelTally {
        let was_attested = |index: usize| self.ballots.votes(index)[level_index].is_fully_attested;
        LevelTally {
            fail: level.fail | down,
            attested: down & self.set_of(was_attested),
            ..level.clone()
        }
    }

    /// Builds an outage finding. If no failure is fully attested, it is downgraded to `unknown`,
    /// except in a small fleet, which waits until the agents have shown that they are connected.
    fn outage_finding(&self, level_index: usize, level: &LevelTally) -> Option<Finding> {
        let mut finding = self.failure_finding(Verdict::Outage, "1", level_index, level.fail);
        let is_declared = self.standing.verdict == Verdict::Outage;
        let is_fully_attested = level.attested & level.fail != 0;
        // A declared outage is not withdrawn because attestation becomes weak.
        if !is_fully_attested && !is_declared && !self.policy.accept_weak {
            if self.allows_weak_evidence() {
                return self
                    .have_failed_while_connected(level_index, level.fail)
                    .then_some(finding);
            }
            finding.verdict = Verdict::Unknown;
            finding.reason = Some(WEAKLY_ATTESTED.to_owned());
        }
        Some(finding)
    }

    /// Returns whether the failures of the agents in `fail` are independent, confirmed and long
    /// enough for an outage.
    pub(super) fn meets_outage_conditions(&self, fail: Set, level: &LevelTally) -> bool {
        if fail == 0 {
            return false;
        }
        let quorum = self.quorum();
        let independent = |set: Set| self.panel.independent(set);
        let count = fail.count_ones();
        let fails = independent(fail);
        let twice = self.twice(fail, level);
        let confirmed = if level.ok_since == 0 && !level.saw_ok {
            let minimum = if quorum > 2 { 1 } else { 2 };
            independent(twice) >= minimum || fails > quorum
        } else {
            // Some agent has succeeded, so a quorum must have failed twice. Successes weigh the
            // same as unconfirmed failures, so one more success can never cause an outage.
            let voters = count + level.ok_since.count_ones();
            independent(twice) >= quorum && twice.count_ones() * 5 >= voters * 3
        };
        let outvoted = self.outvotes(fail, level.ok_since);
        // If the agents that never failed use other edges, only a part of the target is down.
        let is_edge_fault = self
            .edges
            .explanation(fail, level.ok_steady, fails)
            .is_some();
        let lasts = self.span(fail, level) >= self.policy.span;
        fails >= quorum && confirmed && outvoted && lasts && !is_edge_fault
    }

    /// Returns whether the failing agents outnumber the successful ones enough to disregard them.
    pub(super) fn outvotes(&self, fail: Set, ok: Set) -> bool {
        let [fails, oks] = [fail, ok].map(|set| self.panel.independent(set));
        oks == 0 || (fails >= 3 * oks && fail.count_ones() >= 4 * ok.count_ones())
    }

    /// Returns the agents in `fail` that failed at least twice in a row.
    fn twice(&self, fail: Set, level: &LevelTally) -> Set {
        if fail == level.fail {
            return level.twice;
        }
        fail & self.set_of(|index| self.ballots.votes(index).iter().any(|v| v.fails() >= 2))
    }

    /// Returns the time from the first to the latest failed probe of the agents in `fail`.
    pub(super) fn span(&self, fail: Set, level: &LevelTally) -> Ms {
        if fail == level.fail {
            return level.span;
        }
        let votes = || {
            let members = self.panel.members(fail);
            members.flat_map(|(index, _)| self.ballots.votes(index))
        };
        let denied = || votes().filter(|vote| vote.observation.error().is_some());
        let began = |vote: &Vote| vote.limited_since().unwrap_or_else(|| vote.first_fail());
        let first = denied().map(began).min();
        let last = denied().map(Vote::began).max();
        last.unwrap_or(0).saturating_sub(first.unwrap_or(0))
    }

    /// Returns whether the failing agents are exceptions next to those that get a response: either
    /// one fault explains them, or they are outnumbered four to one.
    fn are_exceptions(&self, fail: Set, answered: Set) -> bool {
        self.panel.independent(fail) <= 1 || answered.count_ones() >= 4 * fail.count_ones()
    }

    /// Returns the agents that were already failing before the failures behind the current verdict
    /// began.
    pub(super) fn failing_before_verdict(&self) -> Set {
        let (standing, policy) = (&self.standing, &self.policy);
        let max_delay = policy.ttl() - policy.interval;
        let lasted = (standing.evidence.span_ms + max_delay).min(policy.span + policy.ttl());
        let is_older = |vote: &Vote| {
            let is_bad = vote.fails() > 0 && !vote.observation.is_ok();
            is_bad && vote.first_fail() + lasted < self.global_since
        };
        self.set_of(|index| self.ballots.votes(index).iter().any(is_older))
    }

    /// Keeps a verdict that affects all clients, such as an outage, or returns `None` if it has
    /// ended.
    ///
    /// It ends when two independent witnesses (or all, if there are fewer) succeed, and the failing
    /// witnesses are fewer than those and fewer than the quorum. It also ends when a quorum is
    /// rate-limited, when the votes expire, or after [`UNCONFIRMED_OUTAGE_TIMEOUT`]. If some probes
    /// succeeded during the outage too, successes end it only once they are too many for chance.
    pub(super) fn ongoing_outage(&self, tally: &Tally, now: Ms) -> Option<Finding> {
        if !self.standing.is_global() {
            return None;
        }
        let verdict = self.standing.verdict;
        let level_index = self.standing.evidence.level.min(tally.levels.len() - 1);
        let level = &tally.levels[level_index];
        let failing = level.fail | level.denied;
        let independent = |set: Set| self.panel.independent(set);
        let eligible = independent(tally.eligible);
        // Agents that were failing before the outage do not delay its end. Neither do denied or
        // rate-limited agents, because they get a response.
        let mut ignored = if self.is_masked {
            0
        } else {
            self.failing_before_verdict()
        };
        if verdict == Verdict::Outage {
            ignored |= level.denied | tally.levels[0].limited;
        }
        // An agent that cannot reach the server has no evidence about a tool, whatever it voted
        // before.
        let unreachable = if level_index > 0 {
            tally.levels[0].fail
        } else {
            0
        };
        let ok = level.ok_confirmed & !unreachable;
        let [fails, oks] = [failing & !ignored, ok].map(independent);
        let needed = independent((failing | level.ok) & !ignored).min(2);
        let has_recovered = if self.is_weak_outage() {
            self.ends_weak_outage(level_index, failing & !ignored, ok)
        } else {
            oks >= needed && oks > 0 && fails < self.quorum() && oks > fails
        };
        // The outage continues if a tool still fails for every agent that reaches the server again.
        let fails_for_recovered =
            |tool: &LevelTally| tool.fail & level.ok_confirmed == level.ok_confirmed;
        let has_recovered = has_recovered
            && (level_index > 0
                || failing == 0
                || !tally.levels[1..].iter().any(fails_for_recovered));
        // A few agents may fail while the rest are rate-limited. One more failure must never end
        // the outage.
        let is_clear = level.fail == 0
            || (self.are_exceptions(level.fail, level.limited)
                && level.limited.count_ones() > (level.ok | failing).count_ones());
        // Require the full quorum, so that the first few agents to report after a restart cannot
        // end it.
        let is_quorum = independent(level.limited) >= self.quorum() || self.weak.is_single;
        let is_limited = is_clear && is_quorum && self.limited(tally).is_some();
        // A vote that awaits its self-test has not expired, but it must not revive an ended verdict.
        let has_expired = failing == 0
            && level.ok == 0
            && (self.has_ended || !self.ballots.iter().any(Ballot::is_waiting))
            && eligible < self.quorum()
            && now.saturating_sub(self.outage_confirmed_at) > self.policy.ttl();
        let timeout = UNCONFIRMED_OUTAGE_TIMEOUT.max(2 * self.policy.ttl());
        let has_timed_out = oks > 0 && now.saturating_sub(self.outage_confirmed_at) > timeout;
        let is_proven = self.is_recovery_proven(level_index, tally, now);
        if ((has_recovered || has_timed_out) && is_proven) || is_limited || has_expired {
            return None;
        }
        Some(self.continued_finding(level_index, failing))
    }

    /// Builds the finding that keeps the current verdict and its scope.
    fn continued_finding(&self, level_index: usize, failing: Set) -> Finding {
        let verdict = self.standing.verdict;
        let rule = if self.is_weak_outage() {
            RULE_WEAK_OUTAGE
        } else {
            "1"
        };
        let mut finding = self.failure_finding(verdict, rule, level_index, failing);
        if failing == 0 || verdict == Verdict::Unknown {
            // There is no new reason to report, so keep the previous one.
            finding.reason.clone_from(&self.standing.reason);
        }
        finding.scope.clone_from(&self.standing.scope);
        finding
    }
}
