//! Reads the state of a gate: the reasons for a decision, and the counts.

use std::collections::BTreeMap;

use api_types::Time;
use api_types::gate_evidence::{
    ConditionState, Decision, GateCondition, GateEvidence, GateRegion, ShareTest,
};

use crate::agent::{Agent, Participant, Tally, has_independent_pair};
use crate::gate::Gate;
use crate::promotion::Support;
use crate::statistics::{Count, Shares};
use crate::text;

impl Gate {
    /// Returns what the gate has observed.
    #[must_use]
    pub fn evidence(&self) -> GateEvidence {
        let test = |count: Count, shares: Shares, support: Support<'_>, rollback: f64| ShareTest {
            probes: count.probes,
            bad: count.bad,
            acceptable: shares.acceptable,
            limit: shares.limit,
            promote_progress: support.weakest().clamp(0.0, 1.0),
            rollback_progress: rollback.clamp(0.0, 1.0),
        };
        let regional = self
            .rollback
            .worst_region()
            .map_or(0.0, |(_, progress)| progress);
        let excused = self.excused();
        let unless = |is_excused: bool, progress: f64| if is_excused { 0.0 } else { progress };
        let failing = unless(
            excused.failed,
            self.rollback.failed(self.is_weak).max(regional),
        );
        let slowing = unless(excused.slow, self.rollback.slow(self.is_weak));
        let latency = |support| test(self.slow(), Shares::SLOW, support, slowing);
        let is_undecided = matches!(self.decision, Decision::Pending | Decision::Inconclusive);
        GateEvidence {
            warmup_until: Time::from_unix_ms(self.warmup_until),
            observe_until: Time::from_unix_ms(self.observe_until()),
            timeout_at: Time::from_unix_ms(self.timeout_at()),
            armed_until: self.armed_until.map(Time::from_unix_ms),
            has_independent_witnesses: has_independent_pair(self.reporting()),
            errors: test(
                self.failed(),
                self.error_shares(),
                self.error_support(),
                failing,
            ),
            latency: self.latency_support().map(latency),
            uncounted: self.uncounted,
            version_seen: self.expect_version.as_ref().map(|_| self.is_version_seen),
            regions: self.regions(),
            conditions: self.condition_states(),
            missing: if is_undecided {
                self.missing()
            } else {
                Vec::new()
            },
        }
    }

    /// Returns the reason for a rollback, if a rule requires one.
    pub(crate) fn rollback_reason(&self) -> Option<String> {
        let acceptable = self.error_shares().acceptable;
        let remain = |what: &str| {
            let place = "when any one region or provider is excluded";
            if self.is_weak {
                String::new()
            } else {
                format!(" {what} remain {place}.")
            }
        };
        let excused = self.excused();
        if !excused.failed && self.rollback.failed(self.is_weak) >= 1.0 {
            let share = text::share(self.failed(), "failed", acceptable);
            return Some(self.with_failure(format!("{share}.{}", remain("Failures"))));
        }
        if !excused.slow && self.rollback.slow(self.is_weak) >= 1.0 {
            let share = text::share(self.slow(), "were slow", Shares::SLOW.acceptable);
            return Some(format!("{share}.{}", remain("Slow probes")));
        }
        if !excused.failed
            && let Some(reason) = self.regional_reason()
        {
            return Some(self.with_failure(reason));
        }
        let violated = |name: &str, detail: &str| format!("The rule `{name}` failed: {detail}.");
        let mut thresholds = self
            .thresholds
            .iter()
            .filter(|threshold| !threshold.tests(excused));
        if let Some(threshold) = thresholds.find(|t| t.state() == ConditionState::Failing) {
            let reason = violated(&threshold.name(), &threshold.detail());
            return Some(if threshold.counts_errors() {
                self.with_failure(reason)
            } else {
                reason
            });
        }
        let condition = self
            .conditions
            .iter()
            .find(|condition| condition.is_firing())?;
        Some(violated(&condition.name, &condition.detail))
    }

    /// Returns whether a test or a fixed limit finds the release too slow.
    pub(crate) fn is_too_slow(&self) -> bool {
        let mut limits = self
            .thresholds
            .iter()
            .filter(|threshold| !threshold.counts_errors());
        !self.excused().slow
            && (self.rollback.slow(self.is_weak) >= 1.0
                || limits.any(|threshold| threshold.state() == ConditionState::Failing))
    }

    /// Adds the latest failure to the reason for a rollback.
    pub(crate) fn with_failure(&self, reason: String) -> String {
        match &self.latest_failure {
            Some(failure) => format!("{reason} {failure}"),
            None => reason,
        }
    }

    pub(crate) fn promotion_reason(&self) -> String {
        let mut errors = text::share(self.failed(), "failed", self.error_shares().acceptable);
        if let refused @ Count { bad: 1.., .. } = self.refused() {
            let acceptable = self.error_shares().above(self.usual_refusals).acceptable;
            errors = format!(
                "{errors}. {}",
                text::share(refused, "were refused or gave no result", acceptable)
            );
        }
        if self.latency_support().is_none() {
            return format!(
                "{errors}. Latency was not tested, because there is no baseline and no `max_p95`."
            );
        }
        let slow = text::share(self.slow(), "were slow", Shares::SLOW.acceptable);
        format!("{errors}. {slow}.")
    }

    /// Returns a sentence about the evidence if it is weak.
    pub(crate) fn weakness(&self) -> Option<&'static str> {
        let sentence = "The evidence is weak, because the monitor has no two agents that differ in \
                        both region and provider.";
        self.is_weak.then_some(sentence)
    }

    pub(crate) fn error_shares(&self) -> Shares {
        let rate = self.spec.error_rate.unwrap_or_default();
        Shares {
            acceptable: rate.acceptable,
            limit: rate.limit,
        }
    }

    /// Returns whether a promotion can rest on these agents.
    pub(crate) fn are_witnesses<'a>(
        &self,
        mut agents: impl Iterator<Item = &'a Agent> + Clone,
    ) -> bool {
        if self.is_weak {
            agents.next().is_some()
        } else {
            has_independent_pair(agents)
        }
    }

    /// Returns whether the witnesses take part, even if they have not reported yet.
    pub(crate) fn could_have_witnesses(&self) -> bool {
        self.are_witnesses(self.agents.iter().map(|p| &p.agent))
    }

    /// Returns whether the latest probes of most agents were not counted.
    pub(crate) fn is_blind(&self) -> bool {
        let agents = self.agents.iter();
        let reporting = agents.filter(|p| p.is_uncounted || p.counted_at.is_some());
        let (uncounted, counted): (Vec<_>, Vec<_>) = reporting.partition(|p| p.is_uncounted);
        uncounted.len() > counted.len()
    }

    /// Returns whether the latest probes of most agents failed or were refused, and more than one probe did.
    pub(crate) fn is_unserved(&self) -> bool {
        let reporting = self.agents.iter().filter(|p| p.heard_until.is_some());
        let unserved = reporting
            .clone()
            .filter(|p| p.is_uncounted || p.last_success.is_none());
        2 * unserved.count() > reporting.count() && self.failed().bad + self.uncounted > 1
    }

    pub(crate) fn refused(&self) -> Count {
        self.agents.iter().map(|p| p.seen.refusals()).sum()
    }

    /// Returns the agents that have a counted probe.
    pub(crate) fn reporting(&self) -> impl Iterator<Item = &Agent> + Clone {
        let reporting = self.agents.iter().filter(|p| p.seen.failed.probes > 0);
        reporting.map(|p| &p.agent)
    }

    pub(crate) fn failed(&self) -> Count {
        self.agents.iter().map(|p| p.seen.failed).sum()
    }

    pub(crate) fn slow(&self) -> Count {
        self.agents.iter().map(|p| p.seen.slow).sum()
    }

    pub(crate) fn support(&self, count: fn(&Tally) -> Count, shares: Shares) -> Support<'_> {
        let agents: Vec<&Participant> = self.agents.iter().collect();
        Support::of(&agents, count, shares, self.is_weak)
    }

    pub(crate) fn error_support(&self) -> Support<'_> {
        self.support(|tally| tally.failed, self.error_shares())
    }

    /// Returns `None` if latency is not tested, because too few agents have a baseline.
    pub(crate) fn latency_support(&self) -> Option<Support<'_>> {
        let timed = self.agents.iter().filter(|p| p.slow_after.is_some());
        let timed: Vec<&Participant> = timed.collect();
        let is_tested =
            self.spec.max_p95.is_some() || self.are_witnesses(timed.iter().map(|p| &p.agent));
        is_tested.then(|| Support::of(&timed, |tally| tally.slow, Shares::SLOW, self.is_weak))
    }

    fn regions(&self) -> Vec<GateRegion> {
        let mut regions = BTreeMap::new();
        for Participant { agent, seen, .. } in &self.agents {
            let region = regions.entry(&agent.region).or_insert_with(|| GateRegion {
                region: agent.region.clone(),
                ..GateRegion::default()
            });
            region.agents += 1;
            region.probes += seen.failed.probes;
            region.failed += seen.failed.bad;
            region.slow += seen.slow.bad;
        }
        regions.into_values().collect()
    }

    pub(crate) fn condition_states(&self) -> Vec<GateCondition> {
        let thresholds = self.thresholds.iter().map(|threshold| GateCondition {
            name: threshold.name(),
            state: threshold.state().into(),
            detail: threshold.detail(),
        });
        let external = self.conditions.iter().map(|condition| GateCondition {
            name: condition.name.clone(),
            state: condition.state.into(),
            detail: condition.detail.clone(),
        });
        thresholds.chain(external).collect()
    }
}
