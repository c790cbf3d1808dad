//! Disproves an outage with the late successes of agents that could not report while it was declared.

use std::collections::BTreeSet;

use model::Outcome;
use model::verdict::Verdict;

use super::majority::is_most;
use super::singled_out::MIN_OVERLAP;
use crate::excuse::Canaries;
use crate::transition::lateness::{is_late, is_past_outage};
use crate::{Evidence, Ms, ProbeResult, Transition};

/// The latest outage, while agents that had no part in it may still deliver their results.
#[derive(Debug, Default)]
pub(crate) struct Disproof(Option<Box<Outage>>);

#[derive(Debug)]
struct Outage {
    /// The starts of the first and the latest failed probe.
    first: Ms,
    latest: Ms,
    ended_at: Option<Ms>,
    /// The longest time between two probes of an agent that runs.
    max_gap: Ms,
    failing: BTreeSet<String>,
    succeeding: BTreeSet<String>,
    absent: Vec<Absent>,
}

/// An agent without a vote, none of whose probes is known to have failed during the outage.
#[derive(Debug)]
struct Absent {
    agent: String,
    /// The starts of its first and its latest successful probe.
    successes: Option<(Ms, Ms)>,
    /// When it first reached its canaries after the first failure. An agent that has canaries must show
    /// that, because it may have been cut off together with the server.
    connected_at: Option<Ms>,
}

impl Outage {
    fn of(evidence: &Evidence) -> Option<Box<Self>> {
        // Another tool's rule has its own idea of an outage.
        if evidence.decided_by.is_some() {
            return None;
        }
        let latest = evidence.failing.iter().map(|said| said.began).max()?;
        let absent = evidence.abstaining.iter().map(|entry| Absent {
            agent: entry.agent.clone(),
            successes: None,
            connected_at: None,
        });
        Some(Box::new(Self {
            first: latest.saturating_sub(evidence.span_ms),
            latest,
            ended_at: None,
            max_gap: evidence.ttl_ms,
            failing: BTreeSet::new(),
            succeeding: evidence.ok.iter().cloned().collect(),
            absent: absent.collect(),
        }))
    }

    fn add_failing(&mut self, agent: &str) {
        self.absent.retain(|absent| absent.agent != agent);
        self.succeeding.remove(agent);
        self.failing.insert(agent.to_owned());
    }

    /// Returns the absent agents that have succeeded from the first failure until after the last. The rest
    /// of a backlog could otherwise still hold failures.
    fn served(&self) -> impl Iterator<Item = &str> {
        let covers =
            |(first, latest): (Ms, Ms)| first + MIN_OVERLAP <= self.latest && latest >= self.latest;
        let served = self
            .absent
            .iter()
            .filter(move |absent| absent.successes.is_some_and(covers))
            .filter(|absent| absent.connected_at.is_some_and(|at| at <= self.latest));
        served.map(|absent| absent.agent.as_str())
    }
}

impl Disproof {
    /// Applies the stored transitions, which are newest first.
    pub(crate) fn restore(&mut self, past: &[Transition]) {
        for change in past.iter().rev() {
            self.handle_transition(change);
        }
    }

    pub(crate) fn handle_transition(&mut self, change: &Transition) {
        let evidence = &change.evidence;
        let is_outage = change.verdict == Verdict::Outage;
        if is_outage && change.previous != Verdict::Outage {
            self.0 = Outage::of(evidence);
        }
        if let Some(outage) = &mut self.0 {
            if is_outage {
                for said in &evidence.failing {
                    outage.add_failing(&said.agent);
                }
            } else if outage.ended_at.is_none() {
                outage.ended_at = Some(change.at);
                // After a restart, only the transitions show how long the failures lasted.
                outage.latest = outage.latest.max(change.at.saturating_sub(outage.max_gap));
            }
        }

        // Readers apply a disproof to the latest outage that they know.
        let is_disproved = !evidence.explanations.reached_by.is_empty();
        let is_over = is_disproved || is_past_outage(change);
        self.0.take_if(|outage| is_over || outage.absent.is_empty());
    }

    /// Records a result, however old it is.
    pub(crate) fn track(&mut self, agent: &str, seen: &ProbeResult, canaries: Canaries, now: Ms) {
        let Some(outage) = &mut self.0 else {
            return;
        };
        let began = seen.began;
        if began < outage.first {
            return;
        }

        match seen.outcome {
            Outcome::Inconclusive { .. } => {}
            Outcome::Failed(_) if outage.ended_at.is_some_and(|end| began >= end) => {}
            Outcome::Failed(_) => {
                outage.latest = outage.latest.max(began);
                outage.add_failing(agent);
            }
            Outcome::Ok | Outcome::Degraded { .. } => outage.absent.retain_mut(|absent| {
                if absent.agent != agent {
                    return true;
                }
                let connected_at = match canaries {
                    Canaries::Failed if began <= outage.latest => return false,
                    Canaries::Absent => Some(began),
                    Canaries::Passed(at) if at >= outage.first => Some(at),
                    Canaries::Passed(_) | Canaries::Failed | Canaries::Unreported => None,
                };
                absent.connected_at = absent.connected_at.or(connected_at);

                // Only a backlog shows that the agent has been probing all along.
                let has_probed = absent.successes.is_some() || is_late(seen, now);
                let (first, latest) = absent.successes.unwrap_or((began, outage.first));
                absent.successes = Some((first, latest.max(began)));
                has_probed && began <= latest + outage.max_gap
            }),
        }
    }

    /// Returns whether the failures would not have been an outage if every result had arrived in time.
    pub(crate) fn is_complete(&self) -> bool {
        self.0.as_ref().is_some_and(|outage| {
            let served = outage.served().count();
            let failing = outage.failing.len();
            served > 0 && !is_most(failing, failing + outage.succeeding.len() + served)
        })
    }

    /// Returns whether a transition to this verdict must report the disproof.
    pub(crate) fn is_due(&self, verdict: Verdict) -> bool {
        verdict != Verdict::Outage && self.is_complete()
    }

    /// Returns the agents that a transition to this verdict must report as successful.
    pub(crate) fn reached_by(&self, verdict: Verdict) -> Vec<String> {
        match &self.0 {
            Some(outage) if self.is_due(verdict) => {
                Vec::from_iter(outage.served().map(ToString::to_string))
            }
            Some(_) | None => Vec::new(),
        }
    }
}
