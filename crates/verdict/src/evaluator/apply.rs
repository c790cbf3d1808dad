//! Applies a finding to the current verdict and emits the transition with its evidence.

use model::verdict::{Fault, Flag, Verdict};

use super::classify::{RULE_UNNOTICED, is_refusal};
use super::decide::Finding;
use super::tally::Tally;
use super::{Evaluator, Standing};
use crate::Ms;
use crate::mesh::Mesh;
use crate::transition::{self, Abstains, Evidence, Said, Transition};
use crate::witness::{Witness, told};

/// How long a regional or partial fault must affect fewer agents before its scope is updated.
const SHRINK_DELAY: Ms = 30_000;

const fn is_partial(verdict: Verdict) -> bool {
    matches!(verdict, Verdict::Regional | Verdict::Partial)
}

impl Evaluator {
    /// Makes `finding` the current verdict. Emits a transition if it differs or a deferred page is
    /// due.
    pub(super) fn apply(&mut self, mut finding: Finding, tally: &Tally, mesh: &Mesh, now: Ms) {
        if self.standing.verdict != Verdict::Outage && self.is_intermittent_after_outage(tally, now)
        {
            self.intermittent_at = Some(now);
        }
        if self.is_shrinking(&finding, now) {
            finding.scope.clone_from(&self.standing.scope);
        }
        // A partial fault can outlast its failing votes, and keeps its reason meanwhile.
        if is_partial(finding.verdict) && is_partial(self.standing.verdict) {
            finding.reason = finding.reason.or_else(|| self.standing.reason.clone());
        }
        let is_same_verdict = finding.verdict == self.standing.verdict
            && finding.scope == self.standing.scope
            && (finding.rule == RULE_UNNOTICED) == (self.standing.evidence.rule == RULE_UNNOTICED)
            && self.has_same_meaning(&finding, tally)
            && !self.has_new_error(&finding, tally, now);
        let is_outage = finding.verdict == Verdict::Outage;
        let may_page = is_outage && self.may_page(&finding, now);
        let is_page_due = self.is_page_deferred && may_page;
        if is_same_verdict && !is_page_due {
            if finding.verdict != Verdict::AuthWalled {
                self.standing.reason = finding.reason;
            }
            if self.is_weak_outage() {
                // A quorum may have confirmed the outage since.
                finding.rule.clone_into(&mut self.standing.evidence.rule);
            }
            return;
        }
        let (previous, flags) = (self.standing.verdict, self.flags(&finding, tally));
        let page = self.update_paging(&finding, may_page, now);
        let since = if finding.verdict == previous {
            self.standing.since
        } else {
            self.restated_until = 0;
            now
        };
        let was_global = self.standing.is_global();
        let evidence = self.evidence(&finding, tally, mesh);
        self.standing = Standing {
            verdict: finding.verdict,
            scope: finding.scope,
            reason: finding.reason,
            flags,
            since,
            evidence,
        };
        if !was_global {
            self.global_since = now;
        }
        let why = transition::sentence_with_share(&self.standing, self.failing_share().as_ref());
        let standing = self.standing.clone();
        let change = Transition {
            at: now,
            since,
            previous,
            verdict: standing.verdict,
            scope: standing.scope,
            reason: standing.reason,
            flags: standing.flags,
            why: self.with_status(&why),
            page,
            evidence: standing.evidence,
        };
        self.repair = self.repair.after(&change);
        self.output.transition(change);
        self.standing.drop_evidence_if_up();
    }

    /// Returns the flags of the verdict that `finding` is about to become.
    fn flags(&self, finding: &Finding, tally: &Tally) -> Vec<Flag> {
        let mut flags = Vec::new();
        // The quorum and attestation flags do not apply to alternative rules.
        let is_by_quorum = self.policy.rule.is_none();
        if self.quorum() == 2 && is_by_quorum {
            flags.push(Flag::WeakQuorum);
        }
        let level = &tally.levels[finding.level];
        if is_by_quorum && finding.failing != 0 && level.attested & finding.failing == 0 {
            flags.push(Flag::WeaklyAttested);
        }
        if finding.period.is_some() {
            flags.push(Flag::Flapping);
        }
        let previous = self.standing.verdict;
        let was_accepted = matches!(previous, Verdict::Up | Verdict::Degraded);
        let was_refused = self.standing.flags.contains(&Flag::CredentialRefused);
        let is_change = was_accepted || (previous == finding.verdict && was_refused);
        // A bot challenge is not about the credential.
        let is_rejection = finding.verdict == Verdict::AuthWalled
            && finding.reason.as_deref() != Some(model::Reason::WafChallenge.as_str());
        if is_rejection && self.policy.holds_credential && is_change {
            flags.push(Flag::CredentialRefused);
        }
        flags
    }

    /// Returns whether the scope should be kept because the fault is only losing affected agents.
    /// Agents recover one by one, which would otherwise cause a transition for each of them.
    fn is_shrinking(&mut self, finding: &Finding, now: Ms) -> bool {
        let is_fault = matches!(finding.verdict, Verdict::Regional | Verdict::Partial);
        let affected = &self.standing.evidence.failing;
        let was_affected =
            |witness: &Witness| affected.iter().any(|entry| entry.agent == witness.agent);
        let mut failing = self.panel.members(finding.failing);
        let is_fewer = is_fault
            && finding.verdict == self.standing.verdict
            && finding.scope != self.standing.scope
            && failing.all(|(_, witness)| was_affected(witness));
        self.shrinking_since = is_fewer.then(|| self.shrinking_since.unwrap_or(now));
        let since = self.shrinking_since;
        since.is_some_and(|since| now.saturating_sub(since) < SHRINK_DELAY)
    }

    /// Returns `false` if the verdict's meaning changes: why it is `unknown` or a refusal, whether the
    /// target is healthy during maintenance or between flaps, whether some agents fail or are only
    /// refused, and in that case whether any other still succeeds.
    fn has_same_meaning(&self, finding: &Finding, tally: &Tally) -> bool {
        let (new, old) = (finding.reason.as_deref(), self.standing.reason.as_deref());
        if finding.verdict == Verdict::RateLimited {
            return finding.rule == self.standing.evidence.rule;
        } else if finding.verdict == Verdict::AuthWalled {
            // While agents disagree, the most common reason would keep changing.
            let reason = |(index, _)| self.ballots.votes(index)[finding.level].observation.error();
            let mut reasons = self.panel.members(finding.failing).filter_map(reason);
            let is_same =
                new == old || !is_refusal(new) || reasons.any(|it| Some(it.1.as_str()) == old);
            return is_same
                && finding.rule.starts_with('3') == self.standing.evidence.rule.starts_with('3');
        } else if !is_partial(finding.verdict) {
            return !matches!(finding.verdict, Verdict::Unknown | Verdict::Maintenance)
                && ![new, old].contains(&Some("flapping"))
                || new == old;
        }
        let is_reached = tally.levels[finding.level].ok & !finding.failing != 0;
        is_refusal(new) == is_refusal(old)
            && (!is_refusal(new) || is_reached == (self.standing.evidence.independent_ok > 0))
    }

    /// Computes up-to-date evidence for the current verdict. Returns `None` if the verdict still
    /// holds although no agent fails any more.
    pub(super) fn evidence_now(&self, mesh: &Mesh, now: Ms) -> Option<Evidence> {
        let tally = self.tally(mesh, now);
        let standing = &self.standing;
        let level_index = standing.evidence.level.min(tally.levels.len() - 1);
        let level = &tally.levels[level_index];
        let mut finding = Finding::new(standing.verdict, "6");
        let failing = match standing.verdict {
            Verdict::Up | Verdict::Maintenance => 0,
            Verdict::Degraded => level.intermittent,
            Verdict::RateLimited => level.limited,
            Verdict::Regional | Verdict::Partial => level.persistent,
            Verdict::Outage | Verdict::AuthWalled | Verdict::Unknown => level.fail | level.denied,
        };
        if standing.verdict != Verdict::Up {
            let is_by_votes = self.policy.rule.is_none() && standing.verdict != Verdict::Unknown;
            if failing == 0 && is_by_votes {
                return None;
            }
            finding.level = level_index;
        }
        finding.failing = failing;
        let rule = if standing.verdict == Verdict::Up {
            "6".to_owned()
        } else {
            standing.evidence.rule.clone()
        };
        Some(Evidence {
            rule,
            rhythm_ms: standing.evidence.rhythm_ms,
            ..self.evidence(&finding, &tally, mesh)
        })
    }

    fn evidence(&self, finding: &Finding, tally: &Tally, mesh: &Mesh) -> Evidence {
        let level = &tally.levels[finding.level];
        let reach = level.ok & !finding.failing;
        let ttl = self.policy.ttl();
        let witness = |(index, witness): (usize, &Witness)| {
            let votes = self.ballots.votes(index);
            // If the agent cannot reach the server, show that failure instead of its tool vote.
            let vote = &votes[if votes[0].observation.is_fail() {
                0
            } else {
                finding.level
            }];
            let error = vote.observation.error();
            Said {
                agent: witness.agent.clone(),
                region: witness.region.clone(),
                provider: witness.provider.clone(),
                step: error.map(|(step, _)| step),
                reason: error.map(|(_, reason)| reason),
                began: vote.began(),
                in_a_row: vote.fails().max(u32::from(vote.oks)),
            }
        };
        let silent = self.panel.all() & !tally.eligible;
        let silent = self.panel.members(silent).map(|(index, witness)| {
            let fault = mesh.fault(&witness.agent).map(Fault::as_str);
            let ballot = &self.ballots[index];
            let why = fault.unwrap_or(match ballot.has_reported {
                false => "no_result",
                true if ballot.is_abstaining => "agent_fault",
                true => "stale",
            });
            Abstains {
                agent: witness.agent.clone(),
                why: why.to_owned(),
            }
        });
        let explanations: Vec<String> = {
            let touched = finding.failing;
            let explained = self.panel.explanations(touched);
            told(&explained)
                .filter(|text| !text.is_empty())
                .into_iter()
                .collect()
        };
        self.with_alternative_rule_evidence(Evidence {
            decided_by: None,
            rule: finding.rule.to_owned(),
            quorum: self.quorum(),
            level: finding.level,
            about: self.level_name(finding.level),
            independent: self.panel.independent(self.panel.all()),
            independent_eligible: self.panel.independent(tally.eligible),
            independent_failing: self.panel.independent(finding.failing),
            independent_ok: self.panel.independent(reach),
            failing: self.panel.members(finding.failing).map(witness).collect(),
            ok: self
                .panel
                .members(reach)
                .map(|(_, w)| w.agent.clone())
                .collect(),
            abstaining: silent.collect(),
            span_ms: self.span(finding.failing, level),
            explanations,
            ttl_ms: ttl,
            rhythm_ms: finding.period,
            group: self
                .fails_since
                .and_then(|_| mesh.group(&self.policy.hosting)),
        })
    }
}
