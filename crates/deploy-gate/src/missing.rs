//! Lists what a promotion still needs, as sentences. A gate promotes only if the list is empty.

use api_types::gate_evidence::{ConditionState, GateCondition};

use crate::agent::{Participant, Tally};
use crate::gate::Gate;
use crate::promotion::Support;
use crate::statistics::{Count, Shares};
use crate::{Ms, text};

/// A result is recent for two probe intervals, the duration of its probe and this long.
const RECENT_MARGIN: Ms = 5000;
/// How long a gate waits for one agent's results. Agents reconnect within 75 s. The others can then
/// decide, but only with recent results.
pub(crate) const MAX_UPLOAD_WAIT: Ms = 90_000;
pub(crate) const FORMER_RELEASE: &str = "The deploy is still `running`, and the server reports the \
    version of an earlier deploy. If the rollout has finished, record its result.";

impl Gate {
    /// Returns one sentence for each thing that a promotion still needs, apart from time. Until the
    /// warm-up ends, it returns only what the schedule shows.
    pub(crate) fn missing(&self) -> Vec<String> {
        if self.now <= self.warmup_until {
            let weakness = self.weakness().map(str::to_owned);
            return self
                .obstacle()
                .or_else(|| self.delay())
                .into_iter()
                .chain(weakness)
                .chain(self.missing_upgrade())
                .collect();
        }
        let excuses = || self.excuses.iter().map(|excuse| excuse.sentence.clone());
        if self.excuses.iter().any(|excuse| excuse.prevents_promotion) {
            return excuses().collect();
        }

        let mut missing = self
            .missing_witnesses()
            .map_or_else(|| self.shortfalls(), |it| vec![it]);
        if self.is_blind() || !missing.is_empty() && self.uncounted > self.failed().probes {
            missing.push(format!(
                "{} probes were not counted, because the target refused them, they exceeded a limit or their agents had no vote.",
                self.uncounted
            ));
        }
        for GateCondition {
            name,
            state,
            detail,
        } in self.condition_states()
        {
            if state == ConditionState::NoData {
                missing.push(format!("The rule `{name}` has no data: {detail}."));
            } else if state != ConditionState::Passing {
                missing.push(format!("The rule `{name}` is failing: {detail}."));
            }
        }
        missing.extend(self.doubts.iter().cloned());
        if !missing.is_empty() {
            missing.extend(excuses());
        }
        missing.extend(self.missing_upgrade());
        let late = self.late_agents(self.observe_until());
        if !late.is_empty() {
            missing.push(waiting_for(&late));
        }
        missing
    }

    /// Returns the agents whose last probe before `deadline` has not arrived, while the gate waits
    /// for it.
    pub(crate) fn late_agents(&self, deadline: Ms) -> Vec<&str> {
        let is_waiting = (deadline..deadline + MAX_UPLOAD_WAIT).contains(&self.now);
        let has_arrived = |started: Ms| started + self.schedule.interval >= deadline;
        let agents = self.agents.iter();
        let late = agents.filter(|p| is_waiting && !p.heard_until.is_some_and(has_arrived));
        let mut names = Vec::from_iter(late.map(|p| p.agent.name.as_str()));
        if is_waiting {
            names.extend(self.unheard_agents.iter().map(String::as_str));
        }
        names
    }

    fn missing_witnesses(&self) -> Option<String> {
        let recent = self.agents.iter().filter(|p| self.is_recent(p));
        let sentence = if self.lacks_agents() {
            return self.obstacle();
        } else if self.agents.is_empty() {
            "No agent probes this monitor."
        } else if self.are_witnesses(recent.map(|p| &p.agent)) {
            return self.missing_version();
        } else if self.are_witnesses(self.reporting()) {
            "The latest results are too old for a promotion."
        } else if self.could_have_witnesses() && self.uncounted > 0 {
            "Too few probes were counted for a promotion."
        } else if self.is_weak {
            "No result has arrived."
        } else {
            "A promotion needs results from two agents that differ in both region and provider."
        };
        Some(sentence.to_owned())
    }

    fn missing_upgrade(&self) -> Option<String> {
        let advice = self.upgrade_advice.as_ref()?;
        Some(format!(
            "Older agents have probed without some of the monitor's settings, so this gate cannot \
             promote. Before the next gate, {advice}."
        ))
    }

    fn missing_version(&self) -> Option<String> {
        if self.is_version_seen {
            return None;
        }
        Some(match &self.expect_version {
            Some(version) => format!(
                "No probe has seen version {}.",
                model::text::line(version, 128)
            ),
            None => FORMER_RELEASE.to_owned(),
        })
    }

    fn is_recent(&self, participant: &Participant) -> bool {
        let took = participant.last_success.unwrap_or(0);
        let max_age = 2 * self.schedule.interval + took + RECENT_MARGIN;
        participant
            .counted_at
            .is_some_and(|at| at + max_age >= self.now)
    }

    /// Describes each statistical test that does not allow a promotion yet.
    fn shortfalls(&self) -> Vec<String> {
        let (errors, slow) = (self.error_support(), self.latency_support());
        let mut missing: Vec<String> = [
            shortfall(&errors, self.error_shares(), self.failed(), "failed"),
            slow.and_then(|it| shortfall(&it, Shares::SLOW, self.slow(), "were slow")),
            self.refusal_shortfall(),
        ]
        .into_iter()
        .flatten()
        .collect();
        if !missing.is_empty() {
            missing.extend(self.obstacle());
            return missing;
        }
        // Earlier successes can outweigh the first failures of a server that has just stopped.
        let served = self
            .agents
            .iter()
            .filter(|p| p.last_success.is_some() && self.is_recent(p));
        if !self.are_witnesses(served.map(|p| &p.agent)) {
            missing.push("The latest probes failed.".to_owned());
        }
        missing
    }

    /// Refusals must not exceed their usual share by more than failures may. They never roll back,
    /// because the gate's own probes can trip a rate limit.
    fn refusal_shortfall(&self) -> Option<String> {
        let count = self.refused();
        if count.bad == 0 {
            return None;
        }
        let shares = self.error_shares().above(self.usual_refusals);
        let support = self.support(Tally::refusals, shares);
        shortfall(&support, shares, count, "were refused or gave no result")
    }
}

/// Returns a sentence about agents whose results have not arrived.
pub(crate) fn waiting_for(agents: &[&str]) -> String {
    match agents {
        [] => "The gate is waiting for an agent to report.".to_owned(),
        [agent] => format!("The latest results of {agent} have not arrived."),
        _ => format!(
            "The latest results of {} agents have not arrived.",
            agents.len()
        ),
    }
}

/// Describes why a test does not allow a promotion yet. Returns `None` if it does.
fn shortfall(support: &Support<'_>, shares: Shares, count: Count, symptom: &str) -> Option<String> {
    let (place, limit) = match support.weak_regions() {
        _ if support.fleet < 1.0 => (String::new(), shares.limit),
        regions if regions.is_empty() => return None,
        regions => (
            format!(" in {}", regions.join(", ")),
            shares.for_one_agent().limit,
        ),
    };
    let (Count { bad, probes }, percent) = (count, 100.0 * count.share());
    let seen = format!("{bad} of {probes} probes {symptom} ({percent:.1}%)");
    let shown = text::percent(limit);
    Some(if count.share() >= limit {
        format!("{seen}. A promotion needs less than {shown}{place}.")
    } else {
        format!("{seen}. More probes are needed to be sure that the share is below {shown}{place}.")
    })
}
