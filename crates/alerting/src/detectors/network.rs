//! Gives each network finding its own warning, unless another incident reports the same place.

#[cfg(test)]
mod tests;
mod uplinks;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use api_types::Time;
use api_types::incidents::{IncidentEvidence, IncidentSeverity, WitnessState};
use assessment::{
    Assessment, Closure, Concern, edges, finding_headline, is_path, place_name, sides,
};
use incident::{
    Condition, Details, Engine, Group, MINUTE, Ms, Observation, Signal, Subject, Topic, Update,
};
use model::Reason;
use model::verdict::Verdict;
use serde::{Deserialize, Serialize};
use verdict::{EVERYWHERE, Finding, FindingList, Symptom};

use super::{Detection, Detector};
use crate::facts::{Facts, witness};
use crate::findings::shared_warning;
use uplinks::Uplinks;
pub(crate) use uplinks::warned_channels;

/// How long checks can take to confirm the recovery of an address that probes already reach.
const CHECK_LAG: Ms = 3 * MINUTE;

/// What a monitor's evaluator has found on the network.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct NetworkState {
    /// The findings, in Unix time.
    pub findings: FindingList,
    /// The server's hosting provider.
    pub hosting: String,
}

#[derive(Debug, Default)]
pub(super) struct NetworkDetector {
    uplinks: Uplinks,
}

impl Detector for NetworkDetector {
    type Input = NetworkState;

    fn detect<E>(
        &mut self,
        inputs: &BTreeMap<String, NetworkState>,
        engine: &Engine,
        facts: &impl Facts<E>,
    ) -> Vec<Detection> {
        let (mut detections, poor_agents) = self.uplinks.detect(inputs, engine, facts);

        for (monitor, NetworkState { findings, .. }) in inputs {
            for symptom in Symptom::ALL {
                if let Some(finding) = findings.get(symptom) {
                    let poor_agent = poor_agents.get(monitor.as_str()).map(String::as_str);
                    let warning = Warning::new(facts, monitor, finding);
                    detections.push(warning.into_detection(engine, poor_agent, facts.now()));
                } else {
                    let subject = Topic::Monitor(monitor, Concern::Network(symptom)).subject();
                    let ending =
                        Detection::ending(engine, facts, subject, closure(findings, symptom));
                    let ended_at = findings.ended_at.get(&symptom).copied();
                    detections.extend(ending.map(|ending| ending.dated(ended_at)));
                }
            }
        }
        detections
    }
}

/// Returns a warning about paths that a verdict has opened. Only a stored incident of 0.5.0 or earlier
/// has one, and verdicts continue it until it ends.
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
        let assessment = Assessment::of_finding(finding);
        let evidence = evidence(facts, monitor, finding);
        let sides = sides(&evidence);
        let edges =
            Vec::from_iter(finding.addresses.iter().map(|it| format!("edge:{it}"))).join(" + ");
        let (scope, place) = match &finding.scope {
            None if finding.symptom == Symptom::BadAddress => (edges.as_str(), String::new()),
            Some(scope) => (scope.as_str(), place_name(&sides)),
            None if finding.agents.len() == 1 => (EVERYWHERE, place_name(&sides)),
            None => (EVERYWHERE, EVERYWHERE.to_owned()),
        };
        let mut condition = shared_warning(
            finding.symptom.reason(),
            |number| finding_headline(finding, &place, number),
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

    /// `poor_agent` is the agent whose own network has a warning for this monitor.
    fn into_detection(self, engine: &Engine, poor_agent: Option<&str>, now: Ms) -> Detection {
        let is_covered = if self.finding.symptom.is_about_addresses() {
            self.has_verdict_about_addresses(engine, now)
        } else {
            self.finding.symptom.is_in_transit()
                && poor_agent.is_some_and(|agent| self.finding.agents == [agent])
                || self.has_verdict_about_paths(engine)
        };
        let is_own = !is_covered || engine.active_incident(&self.subject).is_some();
        let is_due = self.finding.is_critical || is_own && self.finding.eased_at.is_none();
        let is_news = is_due && self.has_changed(engine);

        let mut facts = self.assessment.facts();
        facts.remark.clone_from(&self.condition.details.summary);
        facts.is_recovering = self.finding.eased_at.is_some();
        let observation = Observation {
            verdict: Some(Verdict::Degraded),
            evidence: Some(self.evidence),
            ..Observation::new(self.subject, Signal::Failing(self.condition), now)
        };
        let update = Update::new(observation, self.assessment, Some(facts));
        Detection { update, is_news }
    }

    /// Returns whether the incident about the monitor's verdict names all of the finding's addresses.
    fn has_verdict_about_addresses(&self, engine: &Engine, now: Ms) -> bool {
        let subject = Topic::Monitor(&self.evidence.monitor, Concern::Verdict).subject();
        let Some((details, _)) = engine.recent_problem(&subject, CHECK_LAG, now) else {
            return false;
        };
        let is_named = |address: &IpAddr| {
            edges(details.scope.as_deref()).any(|edge| edge.parse() == Ok(*address))
        };
        // An outage has no address in its scope, and no finding starts before it has ended.
        let has_same_error = self.finding.error.map(Reason::as_str) == details.reason.as_deref();
        let is_aftermath = has_same_error && engine.failing_details(&subject).is_none();

        self.finding.error.is_some()
            && (is_aftermath || self.finding.addresses.iter().all(is_named))
    }

    fn has_verdict_about_paths(&self, engine: &Engine) -> bool {
        let new = &self.condition.details;
        let is_same = |old: &Details| {
            let mut regions = old.regions.iter();
            old.reason == new.reason && regions.any(|region| new.regions.contains(region))
        };
        path_warning(engine, &self.evidence.monitor).is_some_and(is_same)
    }

    fn has_changed(&self, engine: &Engine) -> bool {
        let new = &self.condition.details;
        let Some(old) = engine.failing_details(&self.subject) else {
            return true;
        };

        if self.finding.symptom.is_about_addresses() {
            // Addresses recover one by one, and the recovery of one sends no update.
            let has_grown = edges(new.scope.as_deref())
                .any(|edge| edges(old.scope.as_deref()).all(|known| known != edge));
            let signal = Signal::Failing(self.condition.clone());
            return has_grown || old.scope == new.scope && engine.is_news(&self.subject, &signal);
        }
        let mut regions = new.regions.iter();
        old.scope != new.scope || regions.any(|region| !old.regions.contains(region))
    }
}

fn evidence<E>(facts: &impl Facts<E>, monitor: &str, finding: &Finding) -> IncidentEvidence {
    let mut witnesses = Vec::new();
    for agent in &finding.agents {
        witnesses.push(witness(facts, agent, WitnessState::Failing));
    }
    for agent in &finding.unaffected {
        witnesses.push(witness(facts, agent, WitnessState::Ok));
    }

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
