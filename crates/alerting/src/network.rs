//! Gives each network finding its own warning.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use api_types::Time;
use api_types::incidents::{
    IncidentEvidence, IncidentKind, IncidentSeverity, IncidentWitness, WitnessState,
};
use assessment::internal::{
    Assessment, Cause, Closure, Concern, finding_headline, is_path, place_name, sides,
};
use incident::internal::{Topic, Update, edit_window};
use incident::{Condition, Details, Group, Observation, Signal, Subject};
use model::verdict::Verdict;
use serde::{Deserialize, Serialize};
use verdict::internal::{EVERYWHERE, Finding, FindingList, Symptom};

use crate::facts::Facts;
use crate::findings::warning;
use crate::tracker::Tracker;

/// Maximum number of findings that one scan reports. Each needs reads of the store, during which no
/// outage can page. Later scans report the others.
const MAX_REPORTS: usize = 256;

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

impl Tracker {
    /// Opens, updates and ends the warnings of the monitors in `states`.
    pub(crate) async fn apply_network<E>(
        &mut self,
        facts: &impl Facts<E>,
        states: &BTreeMap<String, NetworkState>,
    ) -> Result<(), E> {
        let mut open = Vec::new();
        for (name, state) in states {
            let Some(monitor) = facts.state(name).filter(|it| !it.is_paused) else {
                continue;
            };
            for symptom in Symptom::ALL {
                let subject = Topic::Monitor(name, Concern::Network(symptom)).subject();
                match state.findings.get(symptom) {
                    None => self.end_finding(facts, subject, closure(&state.findings, symptom)),
                    Some(_) if monitor.verdict == Verdict::Maintenance => {
                        self.engine.handle(
                            Observation::new(subject, Signal::Muted, facts.now()).into(),
                            facts.now(),
                        );
                    }
                    Some(finding) => open.push(Warning::new(facts, name, finding)),
                }
            }
        }
        open.retain(|it| !self.is_reported_by_verdict(it));
        let changed = open.iter().filter(|it| self.has_changed(it));
        let agents = BTreeSet::from_iter(changed.filter_map(Warning::only_agent));
        let remarks = BTreeMap::from_iter(
            agents
                .into_iter()
                .filter_map(|it| Some((it, own_network(facts, states, it)?))),
        );
        // The first monitors of a fault were reported before the others showed whose network it is.
        let mut outdated = Vec::new();
        for mut warning in open {
            let remark = warning.only_agent().and_then(|it| remarks.get(&it));
            if let Some(remark) = remark {
                warning.condition.details.summary =
                    format!("{remark}. {}", warning.finding.summary);
                warning.assessment.cause = Cause::AgentNetwork;
            }
            let is_known =
                self.engine.failing_details(&warning.subject) == Some(&warning.condition.details);
            if self.has_changed(&warning) || remark.is_some() && !is_known {
                outdated.push(warning);
            }
        }
        for warning in outdated.into_iter().take(MAX_REPORTS) {
            self.report_finding(facts, warning).await?;
        }
        Ok(())
    }

    /// Returns a warning about paths that a verdict has opened, as up to release 0.5.0.
    /// Verdicts continue that warning until it ends.
    pub(crate) fn path_warning(&self, monitor: &str) -> Option<&Details> {
        let details = self
            .engine
            .failing_details(&Subject::new(IncidentKind::Availability, monitor))?;
        is_path(details.reason.as_deref(), details.scope.as_deref()).then_some(details)
    }

    fn is_reported_by_verdict(&self, warning: &Warning) -> bool {
        let new = &warning.condition.details;
        let is_same = |old: &Details| {
            old.reason == new.reason && old.regions.iter().any(|it| new.regions.contains(it))
        };
        self.path_warning(&warning.evidence.monitor)
            .is_some_and(is_same)
            && self.engine.active_incident(&warning.subject).is_none()
    }

    fn has_changed(&self, warning: &Warning) -> bool {
        let new = &warning.condition.details;
        self.engine
            .failing_details(&warning.subject)
            .is_none_or(|old| {
                if warning.finding.symptom.is_about_addresses() {
                    // Addresses recover one by one, which is no news.
                    let is_named = |part| {
                        old.scope
                            .iter()
                            .flat_map(|it| it.split(" + "))
                            .any(|it| it == part)
                    };
                    let has_grown = !new
                        .scope
                        .iter()
                        .flat_map(|it| it.split(" + "))
                        .all(is_named);
                    return has_grown || old.scope == new.scope && old.headline != new.headline;
                }
                old.scope != new.scope || new.regions.iter().any(|it| !old.regions.contains(it))
            })
    }

    async fn report_finding<E>(
        &mut self,
        facts: &impl Facts<E>,
        warning: Warning<'_>,
    ) -> Result<(), E> {
        let (name, since, now) = (
            &warning.evidence.monitor,
            warning.finding.since,
            facts.now(),
        );
        let Some(monitor) = facts.monitor_info(name).await? else {
            return Ok(());
        };
        let mut member = warning.assessment.facts();
        member.remark.clone_from(&warning.condition.details.summary);
        member.edit = facts.latest_edit(name, edit_window(since));
        let seen = Observation {
            monitor: Some(monitor),
            verdict: Some(Verdict::Degraded),
            deploy: facts.latest_deploy(name, now).await?,
            evidence: Some(warning.evidence),
            ..Observation::new(warning.subject, Signal::Failing(warning.condition), now)
        };
        self.engine.handle(
            Update {
                facts: Some(member),
                ..seen.into()
            },
            now,
        );
        Ok(())
    }

    pub(crate) fn end_finding<E>(
        &mut self,
        facts: &impl Facts<E>,
        subject: Subject,
        closure: Option<Closure>,
    ) {
        if !self.engine.is_news(&subject, &Signal::Clear) {
            return;
        }
        let now = facts.now();
        let verdict = subject
            .monitor()
            .and_then(|name| facts.state(name))
            .map(|it| it.verdict);
        let mut seen = Observation::new(subject, Signal::Clear, now);
        // Any other verdict belongs to another incident.
        seen.verdict = verdict.filter(|it| *it == Verdict::Up);
        if let Some(closure) = closure {
            seen.text = format!("No recovery was seen: {}", closure.text());
        }
        self.engine.handle(
            Update {
                closure,
                ..seen.into()
            },
            now,
        );
    }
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

    /// Returns the agent whose own network could cause the whole finding.
    fn only_agent(&self) -> Option<AgentSymptom<'a>> {
        match &self.finding.agents[..] {
            [agent] if self.finding.symptom.is_in_transit() => Some((agent, self.finding.symptom)),
            _ => None,
        }
    }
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
