//! Turns an outage that late results have disproved into a fault of some places.

use api_types::incidents::{
    IncidentEvidence, IncidentKind, IncidentSeverity, IncidentWitness, MemberState, TimelineEvent,
};
use assessment::{Number, names, place_name, sides};
use model::verdict::Verdict;

use super::Engine;
use crate::{Entry, Member, Ms, Record};

impl Record {
    /// Returns whether the incident has reported an outage of a monitor.
    #[must_use]
    pub fn reports_outage(&self, monitor: &str) -> bool {
        let member = self.members.get(monitor);
        self.header.kind == IncidentKind::Availability
            && member.is_some_and(|member| member.problems.worst.verdict == Some(Verdict::Outage))
    }
}

impl Engine {
    /// Corrects the latest outage of a monitor, during which the agents in `served` have reached it.
    /// Returns `false` if the engine has no such incident.
    pub fn correct_outage(&mut self, monitor: &str, served: &[IncidentWitness], now: Ms) -> bool {
        let found = self
            .records()
            .filter(|record| record.reports_outage(monitor));
        let Some(record) = found.last() else {
            return false;
        };
        let (id, mut member) = (record.header.id, record.members[monitor].clone());
        let evidence = record.header.evidence.as_ref();
        let evidence = evidence.filter(|evidence| evidence.monitor == monitor);
        let evidence = evidence.map(|evidence| corrected(evidence.clone(), served));

        let agents = Vec::from_iter(served.iter().map(|witness| witness.agent.clone()));
        let text = format!(
            "The latest failure was not an outage. Late results show that {} reached the server throughout",
            names(&agents, "agents")
        );
        let entry = Entry::new(TimelineEvent::Transition, text, now);
        self.log(id, entry.about(monitor));

        // The member also stands for its earlier outages, which no result contradicts.
        if member.history.first_episode().is_some() {
            return true;
        }
        let place = match &evidence {
            Some(evidence) => place_name(&sides(evidence)),
            None => names(&member.problems.worst.details.regions, "regions"),
        };
        member.confine_to(&place);
        member.history.reached_by = agents;
        self.put_member(id, monitor, member);
        if let Some(evidence) = evidence {
            self.edit(id, now, |header| header.evidence = Some(evidence));
        }
        self.evaluate(id, "", now);
        true
    }
}

impl Member {
    /// Describes the member's outage as a fault of `place`. One that may continue becomes a warning.
    fn confine_to(&mut self, place: &str) {
        let worst = &mut self.problems.worst;
        worst.verdict = Some(Verdict::Regional);
        worst.assessment = worst.assessment.as_regional();
        worst.details.headline = worst.assessment.headline(place, Number::Singular);
        worst.plural = Some(worst.assessment.headline(place, Number::Plural));
        if let Some(facts) = &mut worst.facts {
            facts.impact = worst.assessment.facts().impact;
            facts.weak_evidence = None;
            facts.weak_evidence_cause = None;
        }

        if self.is_active() {
            self.severity = IncidentSeverity::Warning;
            self.observed_severity = self.severity;
        }
        if self.verdict == Some(Verdict::Outage) && self.state == MemberState::Failing {
            self.verdict = Some(Verdict::Regional);
            self.problems.present = self.problems.worst.clone();
        }
    }
}

fn corrected(mut evidence: IncidentEvidence, served: &[IncidentWitness]) -> IncidentEvidence {
    for witness in &mut evidence.witnesses {
        if let Some(late) = served.iter().find(|late| late.agent == witness.agent) {
            witness.clone_from(late);
        }
    }
    evidence.verdict = Verdict::Regional.into();
    evidence.independent_ok = evidence.independent_ok.max(1);
    "Only some agents failed. The successes of the others arrived late"
        .clone_into(&mut evidence.why);
    evidence
}
