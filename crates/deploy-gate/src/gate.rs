//! The state machine of one gate.

use std::collections::BTreeMap;

use api_types::gate_evidence::{ConditionState, Decision};
use model::monitor::GateSpec;
use serde::{Deserialize, Serialize};

use crate::agent::{Agent, Participant, Probe, ProbeResult};
use crate::conditions::{Condition, External};
use crate::excuse::Excuse;
use crate::former_versions::FormerVersions;
use crate::rollback::RollbackTests;
use crate::schedule::Schedule;
use crate::statistics::Count;
use crate::thresholds::Threshold;
use crate::{Ms, ms};

/// Maximum number of agents in a gate: twice the most that a monitor can have at one time.
const MAX_AGENTS: usize = 128;

/// A deploy gate. Serialise it to continue after a restart.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Gate {
    pub(crate) spec: GateSpec,
    pub(crate) expect_version: Option<String>,
    pub(crate) is_version_seen: bool,
    /// The versions of earlier deploys, while the gate's own is running. Their successes do not
    /// count towards a promotion.
    #[serde(default, skip_serializing_if = "FormerVersions::is_empty")]
    pub(crate) former_versions: FormerVersions,
    /// The assigned agents that take no part yet, but may have results that they could not upload.
    #[serde(skip)]
    pub(crate) unheard_agents: Vec<String>,
    pub(crate) warmup_until: Ms,
    pub(crate) agents: Vec<Participant>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) excused_agents: Vec<Participant>,
    /// The server's own errors in each agent's baseline. `None` in a gate that release 0.10.0 started.
    #[serde(default)]
    pub(crate) usual_errors: Option<BTreeMap<String, Count>>,
    pub(crate) uncounted: u64,
    /// Whether the gate decides without independent agents, because the monitor has none.
    #[serde(default)]
    pub(crate) is_weak: bool,
    /// The share of probes that were refused in the baseline.
    #[serde(default)]
    pub(crate) usual_refusals: f64,
    /// Why the monitor's widgets, tools or eras do not allow a promotion yet, as sentences.
    #[serde(skip)]
    pub(crate) doubts: Vec<String>,
    #[serde(skip)]
    pub(crate) excuses: Vec<Excuse>,
    /// Which agents to upgrade, if stand-ins have probed during the gate. It is never cleared, because
    /// their successes remain in the statistics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) upgrade_advice: Option<String>,
    /// The latest failure since the warm-up, as a sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) latest_failure: Option<String>,
    pub(crate) rollback: RollbackTests,
    pub(crate) thresholds: Vec<Threshold>,
    pub(crate) conditions: Vec<External>,
    /// The latest time that [`Self::advance`] has received.
    pub(crate) now: Ms,
    /// When the current round ends.
    pub(crate) round_end: Ms,
    pub(crate) schedule: Schedule,
    pub(crate) decision: Decision,
    /// The reason for the decision. Empty while the gate is pending.
    reason: String,
    decided_at: Option<Ms>,
    pub(crate) armed_until: Option<Ms>,
}

impl Gate {
    /// Starts a gate at `now`. `spec` must be valid, and its `history` must name a monitor only if
    /// that is not the gated one.
    #[must_use]
    pub fn new(spec: GateSpec, expect_version: Option<String>, now: Ms) -> Self {
        let warmup_until = now + ms(spec.effective_warmup());
        Self {
            expect_version,
            is_version_seen: false,
            former_versions: FormerVersions::default(),
            unheard_agents: Vec::new(),
            warmup_until,
            agents: Vec::new(),
            excused_agents: Vec::new(),
            usual_errors: Some(BTreeMap::new()),
            uncounted: 0,
            is_weak: false,
            usual_refusals: 0.0,
            doubts: Vec::new(),
            excuses: Vec::new(),
            upgrade_advice: None,
            latest_failure: None,
            rollback: RollbackTests::default(),
            thresholds: spec
                .thresholds
                .iter()
                .copied()
                .map(Threshold::new)
                .collect(),
            conditions: External::all_of(&spec),
            now,
            round_end: warmup_until + ms(spec.effective_interval()),
            schedule: Schedule {
                interval: ms(spec.effective_interval()),
                timeout: ms(spec.effective_timeout()),
                promotion_time: Some(0),
            },
            decision: Decision::Pending,
            reason: String::new(),
            decided_at: None,
            armed_until: None,
            spec,
        }
    }

    /// Adds an agent, unless it already takes part. A promotion needs evidence from its region.
    pub fn add_agent(&mut self, agent: Agent) {
        if self.is_running() && !self.has_agent(&agent.name) && self.agents.len() < MAX_AGENTS {
            self.rollback.add(&agent);
            self.agents.push(Participant::new(agent, &self.spec));
        }
    }

    /// Returns whether the named agent takes part.
    #[must_use]
    pub fn has_agent(&self, name: &str) -> bool {
        self.agents.iter().any(|known| known.agent.name == name)
    }

    /// Records a probe that arrived at `now`. Ignores it if it started during the warm-up, or if
    /// the agent does not take part.
    pub fn handle_probe(&mut self, agent: &str, probe: Probe<'_>, now: Ms) {
        self.record(agent, probe, true, now);
    }

    /// Like [`Self::handle_probe`]. The probe of an agent that may not vote says nothing about the
    /// server, so it is neither a result nor a refusal.
    pub(crate) fn record(&mut self, agent: &str, probe: Probe<'_>, may_vote: bool, now: Ms) {
        if !self.is_running() || probe.started < self.warmup_until {
            return;
        }
        let result = if may_vote {
            probe.result
        } else {
            ProbeResult::Uncounted
        };
        let is_named = |it: &&mut Participant| it.agent.name == agent;
        let is_answer = matches!(result, ProbeResult::Ok(_) | ProbeResult::ServerError);
        let mut known = self.agents.iter_mut().chain(&mut self.excused_agents);
        if let Some(answered) = known.find(is_named).filter(|_| is_answer) {
            self.rollback.add_answered(&answered.agent);
        }
        if let Some(excused) = self.excused_agents.iter_mut().find(is_named) {
            excused.record(result, probe.started);
        }
        let Some(participant) = self.agents.iter_mut().find(is_named) else {
            return;
        };
        let Some(sample) = participant.record(result, probe.started) else {
            self.uncounted += 1;
            if may_vote {
                participant.add_refusal();
            }
            return;
        };
        if self.is_weak {
            self.rollback.add_weak(&participant.agent);
        }
        let expected = self.expect_version.as_deref();
        let is_success = matches!(probe.result, ProbeResult::Ok(_));
        let may_be_former = self.former_versions.contains(probe.version)
            || !self.former_versions.is_empty() && probe.version.is_none() && !is_success;
        let is_expected = (expected.is_none() || probe.version == expected) && !may_be_former;
        self.is_version_seen |= is_expected;
        // A failed probe often has no version, so it is charged to the new one.
        if is_expected || (self.is_version_seen && !is_success) {
            participant.candidate.add(sample);
        }
        for threshold in &mut self.thresholds {
            threshold.record(probe.result, now.saturating_sub(self.warmup_until));
        }
    }

    /// Reports an `outage` verdict that began at `since`. It rolls back, unless it began before the
    /// end of the warm-up. The probes show whether such an outage continues.
    pub(crate) fn handle_outage(&mut self, since: Ms, now: Ms) {
        if since >= self.warmup_until {
            let reason = self.with_failure("An outage began after the warm-up.".to_owned());
            self.decide(Decision::Rollback, reason, now);
        }
    }

    /// Reports that the server has locked its users out since the deploy. It rolls back with the
    /// sentences `reason` if the gate's own probes, which follow the warm-up, are refused too.
    /// Repeat the call while the lockout lasts.
    pub(crate) fn handle_lockout(&mut self, reason: &str, now: Ms) {
        if self.is_blind() {
            self.decide(Decision::Rollback, reason.to_owned(), now);
        }
    }

    /// Reports that the tool list has a breaking change that the baseline did not have.
    /// Repeat the call while that holds, because it is ignored during the warm-up.
    pub(crate) fn handle_breaking_drift(&mut self, now: Ms) {
        if now >= self.warmup_until {
            let reason = "The tool list has a breaking change.";
            self.decide(Decision::Rollback, reason.to_owned(), now);
        }
    }

    /// Records the result of a condition. PromQL results are ignored during the warm-up. `detail`
    /// gives the value or the error, as a phrase.
    pub fn handle_condition(
        &mut self,
        condition: Condition,
        state: ConditionState,
        detail: &str,
        now: Ms,
    ) {
        if !self.is_running() || (now < self.warmup_until && condition != Condition::History) {
            return;
        }
        if let Some(external) = self
            .conditions
            .iter_mut()
            .find(|c| c.condition == condition)
        {
            external.set(state, detail, now);
        }
    }

    /// Ends the gate because it cannot observe the target, for example during maintenance. A pending
    /// gate becomes inconclusive with the sentence `reason`, and an armed gate stays promoted.
    pub fn interrupt(&mut self, reason: &str, now: Ms) {
        if self.decision == Decision::Pending {
            self.decide(Decision::Inconclusive, reason.to_owned(), now);
        }
        self.armed_until = None;
    }

    /// Starts again at `now`, without the agents and their probes.
    pub(crate) fn discard_probes(&mut self, now: Ms) {
        *self = Self {
            former_versions: std::mem::take(&mut self.former_versions),
            conditions: std::mem::take(&mut self.conditions),
            usual_refusals: self.usual_refusals,
            usual_errors: std::mem::take(&mut self.usual_errors),
            ..Self::new(self.spec.clone(), self.expect_version.take(), now)
        };
    }

    /// Starts the warm-up again at `now`.
    pub(crate) fn restart_warmup(&mut self, now: Ms) {
        self.warmup_until = now + ms(self.spec.effective_warmup());
        self.round_end = self.warmup_until + self.schedule.interval;
    }

    /// Evaluates the evidence at `now`. Call it at least once per probe interval.
    pub fn advance(&mut self, now: Ms) {
        if !self.is_running() {
            return;
        }
        self.run_tests(now);
        let now = self.now;
        for condition in &mut self.conditions {
            condition.expire(now);
        }
        if let Some(reason) = self.rollback_reason() {
            self.decide(Decision::Rollback, reason, now);
        } else if self.decision != Decision::Pending {
            self.armed_until = self.armed_until.filter(|until| now < *until);
        } else if now >= self.observe_until() {
            self.conclude(now);
        } else if self.lacks_agents() && self.thresholds.is_empty() && self.conditions.is_empty() {
            // Only those additional rules could still decide.
            self.decide(Decision::Inconclusive, self.missing().join(" "), now);
        }
    }

    /// Runs the rollback tests as of the earlier time `then`, for probes that arrived late. Only a
    /// rollback can follow, because a promotion needs the present.
    pub(crate) fn replay(&mut self, then: Ms, now: Ms) {
        self.run_tests(then);
        if let Some(reason) = self.rollback_reason() {
            self.decide(Decision::Rollback, reason, now);
        }
    }

    /// Promotes if nothing is missing, and gives up if waiting cannot help.
    fn conclude(&mut self, now: Ms) {
        if now >= self.timeout_at() {
            self.allow_for_slow_probes();
        }
        let missing = self.missing();
        let is_complete_at = |deadline| self.late_agents(deadline).is_empty();
        if missing.is_empty() {
            self.decide(Decision::Promote, self.promotion_reason(), now);
            self.armed_until = self
                .spec
                .armed_for
                .map(|period| now + ms(period.duration()));
        } else if (now >= self.timeout_at() && is_complete_at(self.timeout_at()))
            || (!self.could_have_witnesses() && is_complete_at(self.observe_until()))
            || (self.upgrade_advice.is_some() && missing.len() == 1)
            || self.conditions.iter().any(External::has_failed_for_good)
        {
            self.decide(Decision::Inconclusive, missing.join(" "), now);
        }
    }

    pub(crate) fn decide(&mut self, decision: Decision, reason: String, now: Ms) {
        if self.is_running() {
            self.decision = decision;
            self.reason = self.qualified(reason);
            self.decided_at = Some(now);
            self.armed_until = None;
        }
    }

    /// Returns whether the gate still needs probes, because it is pending or armed.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.decision == Decision::Pending || self.armed_until.is_some()
    }

    /// Returns the current decision.
    #[must_use]
    pub const fn decision(&self) -> Decision {
        self.decision
    }

    /// Returns when the current decision was made, or `None` while the gate is pending.
    #[must_use]
    pub const fn decided_at(&self) -> Option<Ms> {
        self.decided_at
    }

    /// Returns the rules of the gate.
    #[must_use]
    pub const fn spec(&self) -> &GateSpec {
        &self.spec
    }

    /// Returns the reason for the decision in sentences, or what a pending gate is waiting for.
    #[must_use]
    pub fn why(&self) -> String {
        if self.decision != Decision::Pending {
            return self.reason.clone();
        }
        let missing = self.missing();
        if missing.is_empty() && self.now < self.warmup_until {
            return "Results are ignored until the warm-up ends.".to_owned();
        }
        if missing.is_empty() {
            return "The evidence supports a promotion when the observation time ends.".to_owned();
        }
        missing.join(" ")
    }

    /// Adds to the reason for a promotion or rollback that its evidence is weak, if it is.
    fn qualified(&self, reason: String) -> String {
        match self.weakness() {
            Some(weakness) if self.decision != Decision::Inconclusive => {
                format!("{reason} {weakness}")
            }
            Some(_) | None => reason,
        }
    }

    pub(crate) fn observe_until(&self) -> Ms {
        self.warmup_until + ms(self.spec.effective_observe())
    }

    pub(crate) const fn timeout_at(&self) -> Ms {
        self.warmup_until + self.schedule.timeout
    }
}
