//! Chooses the member that an incident describes, and writes the incident's title.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use api_types::incidents::{
    Incident, IncidentDeploy, IncidentKind, IncidentMember, IncidentSeverity, MemberState,
};
use api_types::member_facts::{FactsByMonitor, MemberFacts};
use model::hosted;
use model::verdict::Verdict;

use crate::state::{Assessment, is_path};
use crate::title::{Headline, names};

/// Some members of an incident, such as those of one channel. The *lead* has the most serious problem.
#[derive(Debug)]
pub struct Selection<'a> {
    incident: &'a Incident,
    /// Sorted by name.
    members: Vec<&'a IncidentMember>,
}

/// How much a member still belongs to its incident.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Presence {
    Left,
    Quiet,
    Failing,
}

impl<'a> Selection<'a> {
    /// Selects the members for which `is_selected` returns `true`.
    pub fn new(incident: &'a Incident, is_selected: impl Fn(&IncidentMember) -> bool) -> Self {
        let members = incident.members.iter();
        Self {
            incident,
            members: members.filter(|member| is_selected(member)).collect(),
        }
    }

    /// Selects every member.
    #[must_use]
    pub fn all(incident: &'a Incident) -> Self {
        Self::new(incident, |_| true)
    }

    /// Returns the selected members.
    #[must_use]
    pub fn members(&self) -> &[&'a IncidentMember] {
        &self.members
    }

    /// Selects the members whose start and changes an alert states: those that fail as seriously as
    /// the lead, or all once none fails.
    #[must_use]
    pub fn titled(incident: &'a Incident) -> Self {
        let all = Self::all(incident);
        match all.lead().map(|lead| all.presence(lead)) {
            Some(Presence::Failing) => all.leading(),
            Some(Presence::Quiet | Presence::Left) | None => all,
        }
    }

    /// Returns the lead. Among equals, it is the one whose evidence the incident shows.
    #[must_use]
    pub fn lead(&self) -> Option<&'a IncidentMember> {
        let shown = self.incident.evidence.as_ref();
        let is_change = self.incident.kind == IncidentKind::Contract;

        self.members.iter().copied().min_by_key(|member| {
            let is_shown = shown.is_some_and(|shown| shown.monitor == member.monitor);
            // Among changes to the tools, the latest one has raised the incident.
            let changed_at = is_change.then_some(member.since);
            Reverse((self.weight(member), is_shown, changed_at))
        })
    }

    /// Returns the lead's name and its facts.
    #[must_use]
    pub fn lead_facts<'f>(
        &self,
        facts: &'f FactsByMonitor,
    ) -> Option<(&'f String, &'f MemberFacts)> {
        facts.get_key_value(&self.lead()?.monitor)
    }

    /// Returns the assessment of the problem that the incident describes, which is that of its lead.
    #[must_use]
    pub fn assessment(&self, facts: &FactsByMonitor) -> Assessment {
        let verdict = self.lead().and_then(|lead| self.verdict(lead));
        let Incident { reason, scope, .. } = self.incident;
        let facts = self.lead_facts(facts).map(|(_, facts)| facts);
        Assessment::of_stored(verdict, reason.as_deref(), scope.as_deref(), facts)
    }

    /// Returns a title that names the members with the lead's headline, and counts the others.
    pub fn title(&self, headline: impl Fn(&IncidentMember) -> Headline) -> String {
        let Some(lead) = self.lead() else {
            return String::new();
        };
        let mut affected = self.members.clone();
        affected.retain(|member| self.presence(member) == self.presence(lead));
        let shared = headline(lead);
        let (named, others): (Vec<_>, Vec<_>) = affected
            .into_iter()
            .partition(|member| headline(member) == shared);

        let monitors = Vec::from_iter(named.iter().map(|member| member.monitor.as_str()));
        let mut title = shared.title(&monitors);
        let servers = BTreeSet::from_iter(named.iter().map(|member| &member.server)).len();
        if let Some(hosting) = self.incident.hosting.as_ref().filter(|_| servers > 1) {
            title += &format!(" ({servers} servers {})", hosted(hosting));
        }

        // An incident must not seem to spread while its last recovery settles.
        let is_settling = self.presence(lead) != Presence::Failing && !self.incident.is_resolved();
        match others.len() {
            _ if is_settling => title,
            0 => title,
            1 => title + ", and 1 more monitor is affected",
            more => format!("{title}, and {more} more monitors are affected"),
        }
    }

    /// Returns the title of a storm with several outages. The latest come first, because it alerts for those.
    #[must_use]
    pub fn storm_title(&self) -> Option<String> {
        let mut down = self.members.clone();
        down.retain(|member| {
            self.presence(member) == Presence::Failing
                && member.severity == IncidentSeverity::Critical
        });
        let lead = self.lead()?;
        down.sort_by_key(|member| (member.monitor != lead.monitor, Reverse(member.since)));

        let monitors = Vec::from_iter(down.iter().map(|member| &member.monitor));
        let subject = names(&monitors, "monitors");
        (monitors.len() > 1).then(|| format!("{subject} are failing in a storm"))
    }

    /// Returns the incident with the problem of the lead, and the regions of the leading members.
    #[must_use]
    pub fn described(&self) -> Incident {
        let mut incident = self.incident.clone();
        if let Some(lead) = self.lead() {
            incident.summary.clone_from(&lead.summary);
            incident.reason.clone_from(&lead.reason);
            incident.scope.clone_from(&lead.scope);
        }
        let leading = self.leading().members.into_iter();
        let regions = BTreeSet::from_iter(leading.flat_map(|member| &member.regions));
        incident.regions = regions.into_iter().cloned().collect();
        incident
    }

    /// Returns the incident with the start and the deploy of the selected members, if those are not all.
    #[must_use]
    pub fn dated(&self, facts: &FactsByMonitor) -> Incident {
        if self.members.len() == self.incident.members.len() {
            return self.incident.clone();
        }
        self.redated(facts)
    }

    fn redated(&self, facts: &FactsByMonitor) -> Incident {
        let mut incident = self.described();
        let starts = self.members.iter().map(|member| member.since);
        incident.since = starts.min().unwrap_or(incident.since);
        incident.deploy = self.deploy(facts).cloned();
        if incident.deploy != self.incident.deploy {
            incident.change.clear();
        }
        incident
    }

    /// Returns the incident as if the selected members were the only ones.
    #[must_use]
    pub fn confined(&self, facts: &FactsByMonitor) -> Incident {
        let mut incident = self.redated(facts);
        incident.members = self.members.iter().copied().cloned().collect();
        incident.monitors.retain(|monitor| self.has(monitor));
        let timeline = &mut incident.timeline;
        timeline.retain(|entry| entry.monitor.as_ref().is_none_or(|name| self.has(name)));
        incident.evidence.take_if(|shown| !self.has(&shown.monitor));

        if !self.members.is_empty() {
            incident.title = self.title(|member| Headline::Sentence(member.title.clone()));
        }
        incident
    }

    /// Keeps the members whose problem is as serious as the lead's.
    fn leading(&self) -> Self {
        let top = self.members.iter().map(|member| self.weight(member)).max();
        let mut members = self.members.clone();
        members.retain(|member| Some(self.weight(member)) == top);
        Self { members, ..*self }
    }

    fn has(&self, monitor: &String) -> bool {
        let found = self
            .members
            .binary_search_by_key(&monitor, |member| &member.monitor);
        found.is_ok()
    }

    /// The incident's own deploy comes first, because it can have been reported after the transitions.
    fn deploy(&self, facts: &'a FactsByMonitor) -> Option<&'a IncidentDeploy> {
        let own = self.incident.deploy.as_ref();
        let members = self.members.iter();
        let recorded = members.filter_map(|member| facts.get(&member.monitor)?.deploy.as_ref());

        own.filter(|deploy| self.has(&deploy.monitor))
            .or(recorded.max_by_key(|deploy| deploy.at))
    }

    fn presence(&self, member: &IncidentMember) -> Presence {
        match member.state.known() {
            Some(MemberState::Failing) if !self.incident.is_resolved() => Presence::Failing,
            Some(MemberState::Failing | MemberState::Muted | MemberState::Recovered) | None => {
                Presence::Quiet
            }
            Some(MemberState::Paused | MemberState::Deleted | MemberState::Moved) => Presence::Left,
        }
    }

    /// Returns the verdict that a member's description is about.
    fn verdict(&self, member: &IncidentMember) -> Option<Verdict> {
        let verdict = if self.presence(member) == Presence::Failing {
            &member.verdict
        } else {
            &member.worst_verdict
        };
        verdict.as_ref()?.known().copied()
    }

    fn weight(&self, member: &IncidentMember) -> (Presence, Option<IncidentSeverity>, u8) {
        let (presence, rank) = (self.presence(member), rank(self.verdict(member)));
        let severity = member.severity.known().copied();

        if presence != Presence::Failing {
            (presence, None, rank)
        } else if is_path(member.reason.as_deref(), member.scope.as_deref()) {
            // A path finding can last for hours, so any other problem leads.
            (presence, severity, 0)
        } else {
            (presence, severity, rank)
        }
    }
}

/// Orders verdicts by how serious they are for a target's users.
#[must_use]
pub const fn rank(verdict: Option<Verdict>) -> u8 {
    match verdict {
        None | Some(Verdict::Up | Verdict::Maintenance) => 0,
        Some(Verdict::Unknown) => 1,
        Some(Verdict::Degraded) => 2,
        Some(Verdict::RateLimited) => 3,
        Some(Verdict::AuthWalled) => 4,
        Some(Verdict::Regional) => 5,
        Some(Verdict::Partial) => 6,
        Some(Verdict::Outage) => 7,
    }
}
