//! One warning for an agent whose paths to most of its servers are slow or lossy.
//!
//! Its members are the affected monitors, so it reaches the teams that their findings would have reached.

use std::collections::{BTreeMap, BTreeSet};

use assessment::{Assessment, Closure, Concern, uplink_agent, uplink_scope};
use incident::{
    Condition, Details, Engine, Group, MINUTE, Ms, Observation, Signal, Subject, Team, Topic,
    Update,
};
use model::verdict::Verdict;
use verdict::{Finding, Symptom};

use super::{NetworkState, evidence};
use crate::detectors::Detection;
use crate::facts::{Facts, silence};
use crate::findings::warning;

/// How long the warning stays open for the last quarter of its monitors. They then get their own.
const REMNANT_TIMEOUT: Ms = 15 * MINUTE;

type States = BTreeMap<String, NetworkState>;

#[derive(Debug, Default)]
pub(super) struct Uplinks {
    /// Since when only a few of each agent's members have been affected.
    remnants: BTreeMap<String, Ms>,
}

impl Uplinks {
    /// Returns the detections, and the agent whose warning stands for each monitor's findings.
    pub(super) fn detect<E>(
        &mut self,
        states: &States,
        engine: &Engine,
        facts: &impl Facts<E>,
    ) -> (Vec<Detection>, BTreeMap<String, String>) {
        let now = facts.now();
        let earlier = std::mem::take(&mut self.remnants);
        let mut detections = Vec::new();
        let mut covered = BTreeMap::new();

        for mut uplink in survey(states, engine, now) {
            let Some(condition) = uplink.open.take().or_else(|| uplink.begin(engine, facts)) else {
                continue;
            };

            let is_remnant =
                uplink.affected.len() < 2 || 4 * uplink.affected.len() <= uplink.members.len();
            if is_remnant {
                let since = earlier
                    .get(uplink.agent)
                    .map_or(now, |since| now.min(*since));
                self.remnants.insert(uplink.agent.to_owned(), since);
                // After a restart, the monitors that are still affected may not be loaded yet.
                let is_known = uplink
                    .members
                    .iter()
                    .all(|monitor| states.contains_key(monitor));
                if is_known && (!uplink.has_finding() || now >= since + REMNANT_TIMEOUT) {
                    detections.extend(uplink.end(states, engine, facts));
                    continue;
                }
            } else {
                let symptom = Symptom::of_reason(condition.details.reason.as_deref());
                let joining = uplink.affected.into_keys().filter(|monitor| {
                    symptom.is_none_or(|symptom| !is_ignored(facts, monitor, symptom))
                });
                uplink.members.extend(joining.cloned());
            }

            for monitor in uplink.members {
                if let Some(state) = states.get(&monitor) {
                    let findings = Vec::from_iter(findings_of(state, uplink.agent));
                    let detection = report(&monitor, &findings, condition.clone(), engine, facts);
                    detections.push(detection);
                }
                covered.insert(monitor, uplink.agent.to_owned());
            }
        }
        (detections, covered)
    }
}

/// One agent's paths.
#[derive(Default)]
struct Uplink<'a> {
    agent: &'a str,
    /// The open warning. Its title and start stay as they are while monitors come and go.
    open: Option<Condition>,
    members: BTreeSet<String>,
    /// The monitors whose latest probes show the fault.
    affected: BTreeMap<&'a String, &'a NetworkState>,
}

/// Returns the agents that have a warning, or are the only one with a poor path to some server.
fn survey<'a>(states: &'a States, engine: &'a Engine, now: Ms) -> Vec<Uplink<'a>> {
    let mut uplinks = BTreeMap::<&str, Uplink>::new();
    let mut warned = BTreeMap::new();
    for (subject, agent, details, since) in members(engine, now) {
        let monitor = subject.monitor().unwrap_or_default().to_owned();
        let uplink = uplinks.entry(agent).or_default();
        uplink
            .open
            .get_or_insert_with(|| condition(agent, details.clone(), since));
        uplink.members.insert(monitor.clone());
        warned.insert(monitor, agent);
    }

    for (monitor, state) in states {
        let suspect = state.findings.suspect.as_deref();
        let mut current = state
            .findings
            .open
            .iter()
            .filter(|finding| is_current(finding));
        let agent = match warned.get(monitor).copied() {
            // The monitor stays affected if its finding spreads to another agent.
            Some(agent)
                if suspect == Some(agent)
                    || current.any(|finding| finding.agents.iter().any(|name| name == agent)) =>
            {
                Some(agent)
            }
            Some(_) => None,
            None => current
                .find(|finding| finding.agents.len() == 1)
                .map(|finding| finding.agents[0].as_str())
                .or(suspect),
        };
        if let Some(agent) = agent {
            uplinks
                .entry(agent)
                .or_default()
                .affected
                .insert(monitor, state);
        }
    }

    uplinks
        .into_iter()
        .map(|(agent, uplink)| Uplink { agent, ..uplink })
        .collect()
}

impl Uplink<'_> {
    /// Returns a new warning if a finding is about to be reported, and most paths point to the agent.
    fn begin<E>(&self, engine: &Engine, facts: &impl Facts<E>) -> Option<Condition> {
        let agent = self.agent;
        let audible = self
            .affected
            .iter()
            .filter(|(monitor, _)| silence(facts, monitor).is_none());
        let unreported = audible.flat_map(|(monitor, state)| {
            findings_of(state, agent).filter(|finding| {
                let own = Topic::Monitor(monitor, Concern::Network(finding.symptom)).subject();
                is_current(finding)
                    && engine.active_incident(&own).is_none()
                    && !is_ignored(facts, monitor, finding.symptom)
            })
        });
        let first = unreported.min_by_key(|finding| finding.since)?;
        if self.affected.len() < 2 || 2 * self.affected.len() <= facts.monitor_count(agent)? {
            return None;
        }

        let hostings = BTreeSet::from_iter(self.affected.values().map(|state| &state.hosting));
        let headline = match Vec::from_iter(hostings)[..] {
            [only] => format!("Agent {agent} has a poor network path to {only}"),
            _ => format!("Agent {agent} has a poor network"),
        };
        let details = Details {
            headline,
            summary: String::new(),
            reason: Some(first.symptom.reason().to_owned()),
            scope: Some(uplink_scope(agent)),
            regions: Vec::from_iter(facts.location(agent).map(|(region, _)| region)),
        };
        Some(condition(agent, details, first.since))
    }

    /// Returns whether an affected monitor is more than a suspect, which background loss can make it.
    fn has_finding(&self) -> bool {
        let mut findings = self
            .affected
            .values()
            .flat_map(|state| &state.findings.open);
        findings.any(|finding| finding.symptom.is_in_transit())
    }

    /// Ends the warning for all members at once, at the median of their own ends.
    fn end<E>(&self, states: &States, engine: &Engine, facts: &impl Facts<E>) -> Vec<Detection> {
        let last_end = |monitor: &String| {
            let state = states.get(monitor)?;
            let (_, since) = engine.recent_problem(&subject(monitor), 0, facts.now())?;
            let recovered = state
                .findings
                .ended_at
                .iter()
                .filter(|(symptom, _)| symptom.is_in_transit())
                .map(|(_, at)| *at);
            let eased = findings_of(state, self.agent).filter_map(|finding| finding.eased_at);
            recovered.chain(eased).max().filter(|at| *at >= since)
        };
        let mut ends = Vec::from_iter(self.members.iter().filter_map(last_end));
        ends.sort_unstable();

        let ended_at = ends.get(ends.len() / 2).copied();
        let closure = ended_at.is_none().then_some(Closure::NewBaseline);
        let ending = |monitor: &String| {
            let mut ending = Detection::ending(engine, facts, subject(monitor), closure)?;
            if findings_of(states.get(monitor)?, self.agent).any(is_current) {
                ending.update.has_moved = true;
                "This path is still affected, and gets its own warning"
                    .clone_into(&mut ending.update.observation.text);
            }
            Some(ending.dated(ended_at))
        };
        self.members.iter().filter_map(ending).collect()
    }
}

/// Describes the fault with one monitor's own findings, which may be none yet.
fn report<E>(
    monitor: &str,
    findings: &[&Finding],
    mut condition: Condition,
    engine: &Engine,
    facts: &impl Facts<E>,
) -> Detection {
    let details = &mut condition.details;
    let mut sentences = vec![
        "Most of this agent's paths are affected, which points to its network or its route"
            .to_owned(),
    ];
    sentences.extend(findings.iter().filter_map(|finding| figures(finding)));
    details.summary = sentences.join(". ");

    let assessment = Assessment::of_agent_network(findings.first().copied());
    let mut member = assessment.facts();
    member.remark.clone_from(&details.summary);

    let observation = Observation {
        verdict: Some(Verdict::Degraded),
        evidence: findings
            .first()
            .map(|finding| evidence(facts, monitor, finding)),
        ..Observation::new(subject(monitor), Signal::Failing(condition), facts.now())
    };
    Detection {
        is_news: engine.failing_details(&observation.subject).is_none(),
        update: Update::new(observation, assessment, Some(member)),
    }
}

fn figures(finding: &Finding) -> Option<String> {
    Some(match finding.affected_share {
        Some(share) => format!(
            "On one path, {:.0}% of the latest probes lost packets",
            share * 100.0
        ),
        None => format!(
            "On one path, the round trip is {} ms, and is usually {} ms",
            finding.current_ms?, finding.usual_ms?
        ),
    })
}

/// Returns the channels that have been warned about an agent's network.
pub(crate) fn warned_channels(engine: &Engine, agent: &str, now: Ms) -> Team {
    let own = members(engine, now).filter(|(_, name, ..)| *name == agent);
    own.flat_map(|(subject, ..)| engine.warned_channels(&subject))
        .collect()
}

/// Returns the subject, agent, description and start of each member whose warning is open.
fn members(engine: &Engine, now: Ms) -> impl Iterator<Item = (Subject, &str, &Details, Ms)> {
    let subjects = engine
        .subjects()
        .into_iter()
        .filter(|subject| Topic::of(subject).is(Concern::AgentNetwork));
    subjects.filter_map(move |subject| {
        let (details, since) = engine.recent_problem(&subject, 0, now)?;
        let agent = uplink_agent(details.scope.as_deref())?;
        Some((subject, agent, details, since))
    })
}

fn condition(agent: &str, details: Details, since: Ms) -> Condition {
    Condition {
        group: Group::Lasting(uplink_scope(agent)),
        details,
        ..warning("", "", "", since)
    }
}

fn subject(monitor: &str) -> Subject {
    Topic::Monitor(monitor, Concern::AgentNetwork).subject()
}

/// Returns the findings about loss and round trips that only this agent has.
fn findings_of<'a>(state: &'a NetworkState, agent: &'a str) -> impl Iterator<Item = &'a Finding> {
    let open = state.findings.open.iter();
    open.filter(move |finding| finding.symptom.is_in_transit() && finding.agents == [agent])
}

const fn is_current(finding: &Finding) -> bool {
    finding.symptom.is_in_transit() && finding.eased_at.is_none()
}

fn is_ignored<E>(facts: &impl Facts<E>, monitor: &str, symptom: Symptom) -> bool {
    let kind = Concern::Network(symptom).warning_kind();
    kind.is_some_and(|kind| facts.preferences(monitor).ignore_warnings.contains(&kind))
}
