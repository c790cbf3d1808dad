//! Gives each network finding its own warning.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use api_types::Time;
use api_types::incidents::{IncidentEvidence, IncidentSeverity, IncidentWitness, WitnessState};
use assessment::internal::{
    Assessment, Cause, Closure, Concern, finding_headline, is_path, place_name, sides,
};
use incident::internal::{Engine, Topic, Update};
use incident::{Condition, Details, Group, Ms, Observation, Signal, Subject};
use model::verdict::Verdict;
use serde::{Deserialize, Serialize};
use verdict::internal::{EVERYWHERE, Finding, FindingList, Symptom};

use super::{Detection, Detector};
use crate::facts::{Facts, silence};
use crate::findings::warning;

/// What a monitor's evaluator has found on the network.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct NetworkState {
    /// The findings, in Unix time.
    pub findings: FindingList,
    /// The server's hosting provider.
    pub hosting: String,
}

/// An agent, and a symptom of its paths.
type AgentSymptom<'a> = (&'a str, Symptom);

#[derive(Debug, Default)]
pub(super) struct NetworkDetector;

impl Detector for NetworkDetector {
    type Input = NetworkState;

    fn detect<E>(
        &mut self,
        inputs: &BTreeMap<String, NetworkState>,
        engine: &Engine,
        facts: &impl Facts<E>,
    ) -> Vec<Detection> {
        let mut detections = Vec::new();
        let mut warnings = Vec::new();
        for (monitor, state) in inputs {
            for symptom in Symptom::ALL {
                if let Some(finding) = state.findings.get(symptom) {
                    warnings.push(Warning::new(facts, monitor, finding));
                } else {
                    let subject = Topic::Monitor(monitor, Concern::Network(symptom)).subject();
                    let closure = closure(&state.findings, symptom);
                    detections.extend(Detection::ending(engine, facts, subject, closure));
                }
            }
        }

        // The first monitors of a fault were reported before the others showed whose network it is.
        // A silenced warning is never reported, so it would renew their remark in every scan.
        let changed = warnings.iter().filter(|warning| {
            warning.has_changed(engine)
                && !warning.is_reported_by_verdict(engine)
                && silence(facts, &warning.evidence.monitor).is_none()
        });
        let suspects = BTreeSet::from_iter(changed.filter_map(Warning::only_agent));
        let remarks = BTreeMap::from_iter(
            suspects
                .into_iter()
                .filter_map(|suspect| Some((suspect, own_network(facts, inputs, suspect)?))),
        );

        for warning in warnings {
            let remark = warning
                .only_agent()
                .and_then(|suspect| remarks.get(&suspect));
            detections.push(warning.into_detection(engine, remark, facts.now()));
        }
        detections
    }
}

/// Returns a warning about paths that a verdict has opened, as up to release 0.5.0. Verdicts continue
/// that warning until it ends.
pub(crate) fn path_warning<'a>(engine: &'a Engine, monitor: &str) -> Option<&'a Details> {
    let details = engine.failing_details(&Topic::Monitor(monitor, Concern::Verdict).subject())?;
    is_path(details.reason.as_deref(), details.scope.as_deref()).then_some(details)
}

/// Returns why a finding has ended, unless that is a recovery.
fn closure(list: &FindingList, symptom: Symptom) -> Option<Closure> {
    if list.edited.contains(&symptom) {
        return Some(Closure::Edited);
    }
    (!list.recovered.contains(&symptom)).then_some(Closure::NewBaseline)
}

/// Returns a sentence that blames an agent's own network, if most of its monitors have the symptom for it alone.
fn own_network<E>(
    facts: &impl Facts<E>,
    states: &BTreeMap<String, NetworkState>,
    (agent, symptom): AgentSymptom,
) -> Option<String> {
    let affected = Vec::from_iter(states.values().filter(|state| {
        state
            .findings
            .get(symptom)
            .is_some_and(|it| it.agents == [agent])
    }));
    let [first, _, ..] = affected[..] else {
        return None;
    };
    let extent = match facts.monitor_count(agent)? {
        all if all <= affected.len() => "All",
        all if all < 2 * affected.len() => "Most",
        _ => return None,
    };
    let predicate = if symptom == Symptom::Loss {
        "lose packets"
    } else {
        "are slow"
    };
    let mut sentence = format!(
        "{extent} paths of agent {agent} {predicate}, so the fault is probably in that agent's own network"
    );
    if affected.iter().all(|it| it.hosting == first.hosting) {
        sentence += &format!(", or on its route to {}", first.hosting);
    }
    Some(sentence)
}

/// What an incident should say about one finding.
struct Warning<'a> {
    subject: Subject,
    finding: &'a Finding,
    assessment: Assessment,
    condition: Condition,
    evidence: IncidentEvidence,
}

impl<'a> Warning<'a> {
    fn new<E>(facts: &impl Facts<E>, monitor: &str, finding: &'a Finding) -> Self {
        let (assessment, evidence) = (
            Assessment::of_finding(finding),
            evidence(facts, monitor, finding),
        );
        let sides = sides(&evidence);
        let edges =
            Vec::from_iter(finding.addresses.iter().map(|it| format!("edge:{it}"))).join(" + ");
        let (scope, place) = match &finding.scope {
            None if finding.symptom == Symptom::BadAddress => (edges.as_str(), String::new()),
            Some(scope) => (scope.as_str(), place_name(&sides)),
            None => (EVERYWHERE, EVERYWHERE.to_owned()),
        };
        let mut condition = warning(
            finding.symptom.reason(),
            finding_headline(finding, &place),
            finding.summary.clone(),
            finding.since,
        );
        condition.group = Group::Key(format!("{} scope {scope}", finding.symptom.as_str()));
        condition.details.scope = Some(scope.to_owned());
        condition.details.regions = Vec::from_iter(BTreeSet::from_iter(
            sides.affected.iter().map(|it| it.region.to_owned()),
        ));
        if finding.symptom.is_about_addresses() {
            condition.details.regions.clear();
        }
        if finding.is_critical {
            condition.severity = IncidentSeverity::Critical;
        }
        Self {
            subject: Topic::Monitor(monitor, Concern::Network(finding.symptom)).subject(),
            finding,
            assessment,
            condition,
            evidence,
        }
    }

    /// `remark` blames the agent's own network.
    fn into_detection(mut self, engine: &Engine, remark: Option<&String>, now: Ms) -> Detection {
        let mut is_news = self.has_changed(engine);
        if let Some(remark) = remark {
            self.condition.details.summary = format!("{remark}. {}", self.finding.summary);
            self.assessment.cause = Cause::AgentNetwork;
            is_news |= engine.failing_details(&self.subject) != Some(&self.condition.details);
        }
        is_news &= !self.is_reported_by_verdict(engine);

        let mut facts = self.assessment.facts();
        facts.remark.clone_from(&self.condition.details.summary);
        let observation = Observation {
            verdict: Some(Verdict::Degraded),
            evidence: Some(self.evidence),
            ..Observation::new(self.subject, Signal::Failing(self.condition), now)
        };
        let update = Update {
            observation,
            facts: Some(facts),
            closure: None,
        };
        Detection { update, is_news }
    }

    fn is_reported_by_verdict(&self, engine: &Engine) -> bool {
        let new = &self.condition.details;
        let is_same = |old: &Details| {
            old.reason == new.reason
                && old
                    .regions
                    .iter()
                    .any(|region| new.regions.contains(region))
        };
        path_warning(engine, &self.evidence.monitor).is_some_and(is_same)
            && engine.active_incident(&self.subject).is_none()
    }

    fn has_changed(&self, engine: &Engine) -> bool {
        let new = &self.condition.details;
        let Some(old) = engine.failing_details(&self.subject) else {
            return true;
        };

        if self.finding.symptom.is_about_addresses() {
            // Addresses recover one by one, which is no news.
            let has_grown = !scope_parts(new).is_subset(&scope_parts(old));
            return has_grown || old.scope == new.scope && old.headline != new.headline;
        }
        old.scope != new.scope
            || new
                .regions
                .iter()
                .any(|region| !old.regions.contains(region))
    }

    /// Returns the agent whose own network could cause the whole finding.
    fn only_agent(&self) -> Option<AgentSymptom<'a>> {
        match &self.finding.agents[..] {
            [agent] if self.finding.symptom.is_in_transit() => Some((agent, self.finding.symptom)),
            _ => None,
        }
    }
}

fn scope_parts(details: &Details) -> BTreeSet<&str> {
    details
        .scope
        .iter()
        .flat_map(|scope| scope.split(" + "))
        .collect()
}

fn evidence<E>(facts: &impl Facts<E>, monitor: &str, finding: &Finding) -> IncidentEvidence {
    let affected = finding
        .agents
        .iter()
        .map(|agent| (agent, WitnessState::Failing));
    let unaffected = finding
        .unaffected
        .iter()
        .map(|agent| (agent, WitnessState::Ok));
    let mut witnesses = Vec::from_iter(affected.chain(unaffected).map(|(agent, state)| {
        let (region, provider) = facts.location(agent).unwrap_or_default();
        IncidentWitness {
            agent: agent.clone(),
            region,
            provider,
            state: state.into(),
            step: None,
            reason: None,
        }
    }));
    witnesses.sort_by(|a, b| (&a.region, &a.provider).cmp(&(&b.region, &b.provider)));
    let [independent, independent_failing, independent_ok] = finding.independent;
    IncidentEvidence {
        monitor: monitor.to_owned(),
        at: Time::from_unix_ms(facts.now()),
        verdict: Verdict::Degraded.into(),
        why: finding.summary.clone(),
        independent,
        independent_failing,
        independent_ok,
        witnesses,
    }
}
