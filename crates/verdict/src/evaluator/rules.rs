//! The rules that turn a tally into a verdict, numbered in the order in which they are tried.
//! Rules 1 and 1b, for outages, are in their own modules.

use model::internal::login;
use model::verdict::{Flag, Verdict};

use super::ballot::Vote;
use super::classify::RULE_UNNOTICED;
use super::decide::Finding;
use super::flap::FLAP_WINDOW;
use super::share::{FAILURE_MEMORY, RULE_UNSTEADY_CHALLENGE};
use super::tally::{LevelTally, Tally};
use super::{Evaluator, MAX_PAUSE, RULE_WEAK_OUTAGE_PENDING};
use crate::Ms;
use crate::mesh::Mesh;
use crate::transition::Said;
use crate::witness::{Set, told};

/// The `rate_limited` verdict ends after this many intervals without a rate-limited quorum.
const RATE_LIMIT_MEMORY_INTERVALS: Ms = 4;

impl Evaluator {
    /// Returns the finding of the first rule that applies, or `None` to keep the current verdict.
    pub(super) fn find(&self, tally: &Tally, mesh: &Mesh, now: Ms) -> Option<Finding> {
        if self.in_maintenance {
            return Some(self.maintenance(tally));
        }
        if self.alternative_rule.is_some() {
            return self.alternative_rule_finding(now);
        }
        if let Some(finding) = self.mesh_anomaly(mesh).or_else(|| self.barred(tally, mesh)) {
            return Some(finding);
        }
        let finding = self
            .declared_outage(tally, mesh, now)
            .or_else(|| self.ongoing_outage(tally, now))
            .or_else(|| self.too_few_to_tell(tally, now));
        if let Some(mut finding) = finding {
            if finding.verdict == Verdict::AuthWalled && self.fails_between_challenges(tally) {
                finding.rule = RULE_UNSTEADY_CHALLENGE;
            }
            return Some(finding);
        }
        if let Some(since) = self.too_few_since.filter(|_| !self.weak.is_single) {
            let is_long = now.saturating_sub(since) > self.policy.ttl();
            let needed = if self.allows_weak_evidence() { 1 } else { 2 };
            let reason = if self.panel.usual() < needed {
                "too_few_witnesses"
            } else {
                "witnesses_silent"
            };
            return is_long.then(|| Finding::new(Verdict::Unknown, "2").with_reason(reason));
        }
        // Flapping also looks like intermittent failures, so it takes precedence over them. A fault
        // that outlasts the flaps takes precedence over flapping.
        let flapping = self.flapping(now);
        let is_own = |it: &Finding| flapping.is_none() || self.fails_at_random(it.level);
        let is_lasting = |it: &Finding| flapping.is_none() || self.outlasts_flaps(it, now);
        // Earlier failures and successes say nothing about a target that now limits every probe.
        let is_shut_out = |index: usize| {
            let since = self.ballots.votes(index)[0].limited_since();
            since.is_some_and(|at| at + self.policy.interval < now)
        };
        let is_total = |_: &Finding| tally.eligible & !self.set_of(is_shut_out) == 0;
        let finding = (self.limited(tally).filter(is_total))
            .or_else(|| self.intermittent(tally).filter(is_own))
            .or_else(|| self.persistent(tally).filter(is_lasting))
            .or_else(|| self.limited(tally))
            .or_else(|| self.still_limited(tally, now))
            .or_else(|| flapping.clone().filter(|it| it.scope.is_some()))
            .or_else(|| self.slow(tally))
            .or_else(|| self.failed_checks("5", tally.levels[0].noticeable, tally))
            .or_else(|| self.mixed_rollout(now))
            .or_else(|| self.failed_checks(RULE_UNNOTICED, tally.levels[0].degraded, tally));
        // Between flaps the target is healthy, which needs the same proof as `up`.
        let is_reached = !tally.levels.iter().any(LevelTally::is_unopposed);
        finding.or_else(|| match flapping {
            Some(between) => {
                // The flaps explain the earlier failures of the protocol.
                let evidence = &self.standing.evidence;
                let is_explained = evidence.level == 0 && evidence.rule.starts_with('3');
                let is_proven = is_explained || self.up(tally, now).is_some();
                (is_reached && is_proven).then_some(between)
            }
            None => self.up(tally, now),
        })
    }

    /// Rules 2b and 2d: the target fails for every agent that answers, but they are fewer than the
    /// quorum. The last success of an agent that has stopped answering must not keep it `up`.
    fn too_few_to_tell(&self, tally: &Tally, now: Ms) -> Option<Finding> {
        // A single witness is never a quorum, so it first gets the time that rule 1b needs.
        if self.panel.usual() < 2 && !self.has_waited_for_answers(now) {
            return None;
        }
        let answering = tally.eligible & !self.overdue(now);
        let mut levels = tally.levels.iter().enumerate();
        let (level_index, level) = levels.find(|(_, level)| {
            // Known intermittent failures explain a run of them, until it is an outage.
            level.twice & answering & !level.intermittent != 0
                && level.ok_since == 0
                && level.span >= self.policy.span
                && self.panel.independent(answering) < self.quorum()
        })?;
        let rule = if self.allows_weak_evidence() {
            RULE_WEAK_OUTAGE_PENDING
        } else {
            "2b"
        };
        let mut finding = Finding::new(Verdict::Unknown, rule).with_reason("too_few_to_tell");
        (finding.level, finding.failing) = (level_index, level.fail & answering);
        Some(finding)
    }

    /// Builds a finding for agents that fail on one level, with their most common reason.
    pub(super) fn failure_finding(
        &self,
        verdict: Verdict,
        rule: &'static str,
        level: usize,
        failing: Set,
    ) -> Finding {
        let cause = self.cause(level, failing);
        // While the agents disagree, the scope stays.
        let error = |(index, _)| self.ballots.votes(index).get(level)?.observation.error();
        let errors = self.panel.members(failing).filter_map(error);
        let mut logins = errors.map(|(step, reason)| login::is_failure(step, reason));
        let is_login = match self.standing.scope.as_deref() {
            Some(login::SCOPE) => logins.any(|it| it),
            _ => cause.is_some() && logins.all(|it| it),
        };
        Finding {
            verdict,
            scope: Some(if is_login {
                login::SCOPE.to_owned()
            } else {
                self.level_name(level)
            }),
            reason: cause.map(|(_, reason)| reason.as_str().to_owned()),
            rule,
            level,
            failing,
            period: None,
        }
    }

    /// Returns `protocol` or `tool NAME`.
    pub(super) fn level_name(&self, level: usize) -> String {
        let call = level
            .checked_sub(1)
            .and_then(|index| self.policy.calls.get(index));
        call.map_or_else(
            || "protocol".to_owned(),
            |call| format!("tool {}", call.tool),
        )
    }

    /// Rule 3: a quorum, and at least 40% of the voting agents, alternate between success and
    /// failure.
    pub(super) fn intermittent(&self, tally: &Tally) -> Option<Finding> {
        let found = tally.levels.iter().enumerate().find(|(_, level)| {
            let intermittent = level.intermittent;
            let is_widespread = intermittent.count_ones() * 5 >= tally.eligible.count_ones() * 2;
            intermittent != 0 && is_widespread && self.is_quorum(intermittent, tally)
        });
        let (level_index, level) = found?;
        let mut finding =
            self.failure_finding(Verdict::Degraded, "3", level_index, level.intermittent);
        let reason = self.share_since(level_index, 0).map(|share| share.reason);
        finding.reason = Some(reason.map_or("errors", model::Reason::as_str).to_owned());
        // `degraded` would claim a success, and make the next challenge look like a lockout.
        let samples = || self.samples.level(level_index).of(Set::MAX);
        if samples().any(|it| it.observation.is_challenge())
            && !samples().any(|it| it.observation.is_ok())
        {
            (finding.verdict, finding.rule) = (Verdict::AuthWalled, RULE_UNSTEADY_CHALLENGE);
        } else if let Some(instances) = self.edges.broken_instances() {
            (finding.verdict, finding.scope) = (Verdict::Partial, Some(instances));
        }
        Some(finding)
    }

    /// Returns whether `set` is a quorum. If fewer witnesses than the quorum can vote, it is enough
    /// for all of them to be in `set`.
    pub(super) fn is_quorum(&self, set: Set, tally: &Tally) -> bool {
        let eligible = self.panel.independent(tally.eligible);
        self.panel.independent(set) >= self.quorum().min(eligible)
    }

    /// Rule 4: some agents fail persistently while others reach the target.
    fn persistent(&self, tally: &Tally) -> Option<Finding> {
        tally
            .levels
            .iter()
            .enumerate()
            .find_map(|(level_index, level)| {
                let persistent = level.persistent;
                let faults = self.panel.independent(persistent);
                // Agents that are recovering keep a fault going, but do not start one.
                let is_known =
                    matches!(self.standing.verdict, Verdict::Regional | Verdict::Partial);
                if faults == 0 || !is_known && persistent & !level.ok == 0 {
                    return None;
                }
                // A shared agent version or transit does not weaken a success.
                let reach = self.panel.matched(level.ok_confirmed & !persistent);
                let all = self.panel.independent(self.panel.expected());
                let has_enough_successes = reach >= 2.min(all.saturating_sub(1)).max(1);
                let is_regional = has_enough_successes && (faults <= 2 || 2 * faults <= reach);
                let is_partial = has_enough_successes || faults >= 2;
                if !is_regional && !is_partial {
                    return None;
                }
                // If only the agents served by certain edges fail, and they do get a TCP
                // connection, the fault is the target's.
                let edge =
                    self.edges
                        .explanation(persistent, level.ok_confirmed & !persistent, faults);
                let edge = edge
                    .filter(|_| has_enough_successes && self.is_above_tcp(level_index, persistent));
                if edge.is_none() && self.may_be_chance(level_index, tally) {
                    return None;
                }
                let verdict = if is_regional && edge.is_none() {
                    Verdict::Regional
                } else {
                    Verdict::Partial
                };
                let mut finding = self.failure_finding(verdict, "4", level_index, persistent);
                finding.scope = edge.or_else(|| told(&self.panel.explanations(persistent)));
                Some(finding)
            })
    }

    /// Returns whether the most common failure in `set` is something other than a DNS or TCP
    /// connection error.
    fn is_above_tcp(&self, level: usize, set: Set) -> bool {
        let cause = self.cause(level, set);
        cause.is_some_and(|(_, reason)| {
            use model::Reason;
            !matches!(
                reason,
                Reason::TcpTimeout | Reason::TcpRefused | Reason::DnsTimeout | Reason::DnsNxdomain
            )
        })
    }

    /// Rule 4: a quorum is rate-limited, and more agents are rate-limited than succeed.
    pub(super) fn limited(&self, tally: &Tally) -> Option<Finding> {
        let found = tally.levels.iter().enumerate().find(|(_, level)| {
            let outnumber_successes = level.limited.count_ones() > level.ok.count_ones();
            level.limited != 0 && outnumber_successes && self.is_quorum(level.limited, tally)
        });
        let (level_index, level) = found?;
        let rule = self.barrier.rule().unwrap_or("4");
        Some(self.failure_finding(Verdict::RateLimited, rule, level_index, level.limited))
    }

    /// Keeps the `rate_limited` verdict while a limit lets occasional requests through. It ends
    /// once every agent has succeeded, or when no quorum has been rate-limited for a while.
    fn still_limited(&self, tally: &Tally, now: Ms) -> Option<Finding> {
        let memory = (RATE_LIMIT_MEMORY_INTERVALS * self.policy.interval).min(MAX_PAUSE);
        let has_succeeded =
            |vote: &Vote| vote.observation.is_ok() && vote.began() > self.limited_at;
        let is_over = self.set_of(|index| self.ballots.votes(index).iter().all(has_succeeded));
        let is_over = tally.eligible & !is_over == 0;
        let is_reported = self.standing.verdict == Verdict::RateLimited && !is_over;
        if !is_reported || now.saturating_sub(self.limited_at) > memory {
            return None;
        }
        let level_index = self.standing.evidence.level.min(tally.levels.len() - 1);
        let mut finding = self.failure_finding(
            Verdict::RateLimited,
            self.barrier.rule().unwrap_or("4"),
            level_index,
            tally.levels[level_index].limited,
        );
        finding.reason.clone_from(&self.standing.reason);
        finding.scope.clone_from(&self.standing.scope);
        Some(finding)
    }

    /// Rule 5: the target is slower than usual for a quorum and at least half of the voting agents.
    fn slow(&self, tally: &Tally) -> Option<Finding> {
        let is_half = tally.slow.count_ones() * 2 >= tally.eligible.count_ones();
        let is_slow = tally.slow != 0 && is_half && self.is_quorum(tally.slow, tally);
        is_slow.then(|| Finding::new(Verdict::Degraded, "5").with_reason("latency"))
    }

    /// Rules 5 and 5b: checks fail for a quorum and at least half of the voting agents.
    fn failed_checks(&self, rule: &'static str, degraded: Set, tally: &Tally) -> Option<Finding> {
        let is_half = degraded.count_ones() * 2 >= tally.eligible.count_ones();
        let is_degraded = degraded != 0 && is_half && self.is_quorum(degraded, tally);
        is_degraded.then(|| Finding::new(Verdict::Degraded, rule).with_reason("checks"))
    }

    /// Rule 6: the target is up. Returns `None` if the evidence is not yet sufficient to leave the
    /// current verdict.
    fn up(&self, tally: &Tally, now: Ms) -> Option<Finding> {
        let protocol = &tally.levels[0];
        let (ok, needed) = if self.weak.is_single {
            (protocol.ok_since, 1)
        } else {
            (protocol.ok, 2)
        };
        let was = self.standing.verdict;
        let is_unopposed = tally.levels.iter().any(LevelTally::is_unopposed);
        let is_unproven = is_unopposed || self.panel.independent(ok) < needed;
        let needs_proof =
            matches!(was, Verdict::Unknown | Verdict::Maintenance) || self.weak.is_single;
        let was_refused = matches!(was, Verdict::AuthWalled | Verdict::RateLimited);
        if needs_proof && is_unproven || was_refused && is_unopposed {
            return None;
        }
        // Intermittent failures end only when too few witnesses for a verdict see them. Otherwise
        // the verdict would keep changing back and forth.
        let failed = self.samples.failed() & tally.eligible;
        if self.standing.evidence.rule == "3" && self.panel.independent(failed) >= needed {
            return None;
        }
        // A regional or partial fault ends only when no agent fails any more.
        let has_recovered = |level: &LevelTally| level.fail == 0 && level.persistent == 0;
        let was_fault = matches!(was, Verdict::Regional | Verdict::Partial);
        // Each affected agent must succeed. A refusal does not count, and an edit discards the votes.
        let is_awaited = |said: &Said| {
            self.panel.find(&said.agent).is_some_and(|index| {
                let is_refused = (protocol.denied | protocol.limited) >> index & 1 == 1;
                let is_healthy = self.faulty.get().1 >> index & 1 == 0;
                is_refused || is_healthy && !self.ballots[index].has_reported
            })
        };
        let has_reports = !self.standing.evidence.failing.iter().any(is_awaited);
        if was_fault && !(has_reports && tally.levels.iter().all(has_recovered)) {
            return None;
        }
        (!self.lacks_history(now)).then(|| Finding::new(Verdict::Up, "6"))
    }

    /// Returns whether results that the replay omitted could still support the current verdict.
    fn lacks_history(&self, now: Ms) -> bool {
        let standing = &self.standing;
        let memory = match standing.verdict {
            _ if standing.flags.contains(&Flag::Flapping) => FLAP_WINDOW,
            _ if standing.evidence.rule == "3" => FAILURE_MEMORY,
            Verdict::Regional | Verdict::Partial | Verdict::Degraded | Verdict::RateLimited => 0,
            Verdict::Up
            | Verdict::Outage
            | Verdict::AuthWalled
            | Verdict::Unknown
            | Verdict::Maintenance => return false,
        };
        let memory = memory.max(self.policy.ttl());
        self.history_since.is_some_and(|since| now < since + memory)
    }
}
