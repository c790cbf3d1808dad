//! The monitors that have joined an incident since a channel's previous message.

use std::collections::BTreeMap;

use api_types::failures::IncidentFailure;
use api_types::incidents::{Incident, MemberState};
use api_types::member_facts::MemberFacts;
use serde::{Deserialize, Serialize};

use crate::context::Context;
use crate::message::subjects::deploy_of;

/// What an update leads with.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct News {
    /// The new members that fail, the most severe first.
    pub(crate) monitors: Vec<String>,
    /// A failure of the first.
    failure: Option<IncidentFailure>,
    /// The facts about the first.
    facts: Option<MemberFacts>,
}

impl News {
    /// Returns the failing members that are not `known`. `all` has the failures of every member.
    pub(crate) fn of(incident: &Incident, known: &[String], all: &Context) -> Option<Self> {
        let mut members = Vec::from_iter(incident.members.iter().filter(|member| {
            member.state == MemberState::Failing && !known.contains(&member.monitor)
        }));
        members.sort_by_key(|member| std::cmp::Reverse(member.severity.known()));
        let first = members.first()?;

        let mut failures = all
            .failures
            .iter()
            .filter(|failure| failure.monitor == first.monitor);
        let is_present =
            |failure: &&IncidentFailure| Some(failure.reason.to_string()) == first.reason;
        Some(Self {
            monitors: members
                .iter()
                .map(|member| member.monitor.clone())
                .collect(),
            failure: failures
                .clone()
                .find(is_present)
                .or_else(|| failures.next())
                .cloned(),
            facts: all.facts.get(&first.monitor).cloned(),
        })
    }

    /// Returns the incident and its context as if the first new monitor were the only member.
    pub(crate) fn focus(
        &self,
        incident: &Incident,
        context: &Context,
    ) -> Option<(Incident, Context)> {
        let name = self.monitors.first()?;
        let member = incident
            .members
            .iter()
            .find(|member| member.monitor == *name)?;
        let title = match self.monitors.len() - 1 {
            0 => member.title.clone(),
            1 => format!("{}, and 1 more monitor is affected", member.title),
            more => format!("{}, and {more} more monitors are affected", member.title),
        };

        let facts = BTreeMap::from_iter(self.facts.clone().map(|facts| (name.clone(), facts)));
        let lead = Incident {
            title,
            monitors: vec![name.clone()],
            members: vec![member.clone()],
            since: member.since,
            scope: member.scope.clone(),
            regions: member.regions.clone(),
            reason: member.reason.clone(),
            summary: member.summary.clone(),
            evidence: incident
                .evidence
                .clone()
                .filter(|evidence| evidence.monitor == *name),
            deploy: deploy_of(&[member], incident, &facts),
            ..incident.clone()
        };
        let own = Context {
            failures: Vec::from_iter(self.failure.clone()),
            facts,
            trace: context.trace.clone().filter(|_| lead.evidence.is_some()),
            is_trace_irrelevant: context.is_trace_irrelevant,
            time_zone: context.time_zone.clone(),
            ..Context::default()
        };
        Some((lead, own))
    }
}
