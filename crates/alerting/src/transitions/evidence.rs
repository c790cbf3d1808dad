//! Converts a transition to the form that incidents store.

use api_types::Time;
use api_types::incidents::{IncidentEvidence, IncidentWitness, WitnessState};
use assessment::first_failure;
use incident::{MonitorInfo, VerdictChange};
use verdict::Transition;

use crate::facts::{Facts, witness};

pub(super) fn change<E>(
    facts: &impl Facts<E>,
    name: &str,
    monitor: MonitorInfo,
    transition: &Transition,
) -> VerdictChange {
    VerdictChange {
        evidence: evidence(facts, name, transition),
        monitor,
        at: transition.at,
        since: first_failure(transition),
        verdict: transition.verdict,
        scope: transition.scope.clone(),
        reason: transition.reason.clone(),
        page: transition.page,
        is_hosting_failing: transition.evidence.group.is_some(),
    }
}

fn evidence<E>(facts: &impl Facts<E>, monitor: &str, transition: &Transition) -> IncidentEvidence {
    let evidence = &transition.evidence;
    let failing = evidence.failing.iter().map(|vote| IncidentWitness {
        agent: vote.agent.clone(),
        region: vote.region.clone(),
        provider: vote.provider.clone(),
        state: WitnessState::Failing.into(),
        step: vote.step.map(Into::into),
        reason: vote.reason.map(Into::into),
    });
    let ok = evidence.ok.iter().map(|agent| (agent, WitnessState::Ok));
    let abstaining = evidence.abstaining.iter();
    let abstaining = abstaining.map(|entry| (&entry.agent, WitnessState::Abstaining));
    let others = ok
        .chain(abstaining)
        .map(|(agent, state)| witness(facts, agent, state));
    let mut witnesses: Vec<_> = failing.chain(others).collect();
    witnesses.sort_by(|a, b| (&a.region, &a.provider).cmp(&(&b.region, &b.provider)));
    IncidentEvidence {
        monitor: monitor.to_owned(),
        at: Time::from_unix_ms(transition.at),
        verdict: transition.verdict.into(),
        why: transition.why.clone(),
        independent: evidence.independent,
        independent_failing: evidence.independent_failing,
        independent_ok: evidence.independent_ok,
        witnesses,
    }
}
