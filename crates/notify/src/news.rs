//! The monitors that have joined an incident since a channel's previous message.

use std::collections::{BTreeMap, BTreeSet};

use api_types::failures::IncidentFailure;
use api_types::incidents::{Incident, MemberState};
use api_types::member_facts::MemberFacts;
use assessment::Selection;
use serde::{Deserialize, Serialize};

use crate::context::Context;

/// What an update leads with.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct News {
    /// The new members that fail. Their lead is first.
    pub(crate) monitors: Vec<String>,
    /// A failure of the first.
    failure: Option<IncidentFailure>,
    /// The facts about the first.
    facts: Option<MemberFacts>,
}

impl News {
    /// Returns the failing members that are not `known`. `all` has the failures of every member.
    pub(crate) fn of(incident: &Incident, known: &[String], all: &Context) -> Option<Self> {
        let selection = Selection::new(incident, |member| {
            member.state == MemberState::Failing && !known.contains(&member.monitor)
        });
        let first = selection.lead()?;
        let mut members = selection.members().to_vec();
        members.sort_by_key(|member| member.monitor != first.monitor);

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

    /// Returns the incident and its context as if the new monitors were the only members.
    pub(crate) fn focus(
        &self,
        incident: &Incident,
        context: &Context,
    ) -> Option<(Incident, Context)> {
        let name = self.monitors.first()?;
        let facts = BTreeMap::from_iter(self.facts.clone().map(|facts| (name.clone(), facts)));
        let monitors = BTreeSet::from_iter(&self.monitors);
        let lead =
            Selection::new(incident, |member| monitors.contains(&member.monitor)).confined(&facts);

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
