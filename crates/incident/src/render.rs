//! Builds the API's form of an incident.

use std::collections::BTreeMap;

use api_types::Time;
use api_types::failures::IncidentDetail;
use api_types::incidents::{
    Incident, IncidentDeploy, IncidentEvidence, IncidentMember, MemberState,
};
use api_types::member_facts::MonitorEdit;
use assessment::{Cause, Headline, Selection};

use crate::perspective::Perspective;
use crate::problem::Problem;
use crate::verdicts::ISSUER_GROUP;
use crate::{Header, Member, Ms, Record};

impl Record {
    /// Returns the latest evidence about a member that is failing now.
    pub(crate) fn current_evidence(&self) -> Option<&IncidentEvidence> {
        let header = &self.header;
        let mut known = header.later_evidence.iter().chain(&header.evidence);
        known.find(|evidence| {
            let member = self.member_of(&evidence.monitor);
            member.is_some_and(|member| member.state == MemberState::Failing)
        })
    }

    /// Like [`Self::render`], with the facts about its members.
    pub fn render_detail(&self, is_visible: impl Fn(&str) -> bool) -> IncidentDetail {
        let perspective = Perspective::new(self, &is_visible);
        let mut detail = IncidentDetail::from(self.render_from(&perspective, &is_visible));
        detail.audiences = perspective.audiences();
        detail.closes_at = self.closes_at();

        let visible = self.named_members().filter(|(name, _)| is_visible(name));
        detail.facts.extend(visible.filter_map(|(name, member)| {
            let facts = self.description(member).facts.clone()?;
            Some((name.to_owned(), member.with_history(facts)))
        }));
        detail
    }

    /// Returns a member's present problem, or its most serious one if it is over.
    fn description<'a>(&self, member: &'a Member) -> &'a Problem {
        if self.header.resolved_at.is_some() || member.state != MemberState::Failing {
            &member.problems.worst
        } else {
            &member.problems.present
        }
    }

    /// Returns the incident without the monitors for which `is_visible` returns `false`.
    pub fn render(&self, is_visible: impl Fn(&str) -> bool) -> Incident {
        self.render_from(&Perspective::new(self, &is_visible), &is_visible)
    }

    fn render_from(&self, seen: &Perspective<'_>, is_visible: impl Fn(&str) -> bool) -> Incident {
        let header = &seen.header();
        let visible = self.named_members().filter(|(name, _)| is_visible(name));
        let members = BTreeMap::from_iter(visible);
        let whole = self.without_lead(seen, header, &members, is_visible);

        let selection = Selection::all(&whole);
        let mut incident = selection.described();
        let headline = |row: &IncidentMember| self.headline(&row.monitor, members[&*row.monitor]);
        let storm_title = header.storm.and_then(|_| selection.storm_title());
        incident.title = match selection.lead() {
            None => self.manual_title().unwrap_or_default(),
            Some(part) if whole.monitors.is_empty() => part.title.clone(),
            Some(_) => storm_title.unwrap_or_else(|| selection.title(headline)),
        };

        // The API does not list the parts of the mesh.
        incident
            .members
            .retain(|row| members[&*row.monitor].monitor.is_some());
        incident
    }

    /// Returns the incident without the fields that repeat its lead.
    fn without_lead(
        &self,
        seen: &Perspective<'_>,
        header: &Header,
        members: &BTreeMap<&str, &Member>,
        is_visible: impl Fn(&str) -> bool,
    ) -> Incident {
        let is_resolved = header.resolved_at.is_some();
        let evidence = self.current_evidence().filter(|_| !is_resolved);
        let evidence = evidence.or(header.evidence.as_ref());
        let has = |state| members.values().any(|member| member.state == state);
        let monitors = members
            .iter()
            .filter(|(_, member)| member.monitor.is_some());
        let monitors = Vec::from_iter(monitors.map(|(name, _)| (*name).to_owned()));
        let rows = members.iter().map(|(name, member)| self.row(name, member));
        let deploy = header.deploy.clone().filter(|d| is_visible(&d.monitor));
        let timeline = seen.timeline();

        let mut change = change(deploy.as_ref(), header, monitors.len());
        // The timeline has the edits of several members, which a channel may not all receive.
        if let [only] = Vec::from_iter(members.values())[..]
            && let Some(facts) = &self.description(only).facts
            && let Some(edit) = &facts.edit
        {
            let sentence = edit_sentence(edit, header.since);
            change = format!("the monitor was {sentence}; {change}");
        }

        Incident {
            id: header.id,
            revision: header.revision,
            kind: header.kind.into(),
            severity: header.severity.into(),
            state: header.state().into(),
            title: String::new(),
            place: None,
            false_alarm: None,
            monitors,
            drill: header.is_drill,
            manual: header.manual_title.is_some(),
            muted: !is_resolved && has(MemberState::Muted) && !has(MemberState::Failing),
            since: Time::from_unix_ms(seen.since(header)),
            opened_at: Time::from_unix_ms(header.opened_at),
            raised_at: Time::from_unix_ms(header.raised_at),
            updated_at: Time::from_unix_ms(header.updated_at),
            resolved_at: header.resolved_at.map(Time::from_unix_ms),
            resolved_by: header.resolved_by.clone(),
            acknowledged_at: (header.acknowledged.as_ref()).map(|(at, _)| Time::from_unix_ms(*at)),
            acknowledged_by: header.acknowledged.as_ref().map(|(_, by)| by.clone()),
            reopened: header.reopened,
            hosting: (header.common_hosting.clone()).filter(|_| header.is_hosting_outage),
            scope: None,
            regions: Vec::new(),
            reason: None,
            summary: timeline
                .first()
                .map(|entry| entry.text.clone())
                .unwrap_or_default(),
            evidence: evidence.filter(|e| is_visible(&e.monitor)).cloned(),
            change,
            deploy,
            members: rows.collect(),
            timeline,
            timeline_dropped: header.dropped_entries,
            deliveries: Vec::new(),
        }
    }

    fn manual_title(&self) -> Option<String> {
        let mark = if self.header.is_drill { "DRILL: " } else { "" };
        Some(format!("{mark}{}", self.header.manual_title.as_ref()?))
    }

    fn headline(&self, name: &str, member: &Member) -> Headline {
        let problem = self.description(member);
        let singular = problem.details.headline.clone();

        if let Some(title) = self.manual_title() {
            Headline::Sentence(title)
        } else if member.monitor.is_none() || problem.assessment.cause == Cause::AgentNetwork {
            Headline::Sentence(singular)
        } else if problem.assessment.blocks_logins() {
            let mut groups = self.header.groups.iter();
            let issuer = groups.find_map(|key| key.strip_prefix(ISSUER_GROUP));
            Headline::NoLogin(issuer.map(str::to_owned))
        } else if let Some(plural) = &problem.plural {
            Headline::Predicate(singular, plural.clone())
        } else {
            Headline::Sentence(format!("{name} {singular}"))
        }
    }

    fn row(&self, name: &str, member: &Member) -> IncidentMember {
        let details = self.description(member).details.clone();
        let info = member.monitor.clone().unwrap_or_default();
        IncidentMember {
            monitor: name.to_owned(),
            labels: info.labels,
            owner: info.owner,
            runbook: info.runbook,
            place: None,
            server: info.server,
            severity: member.severity.into(),
            state: member.state.into(),
            verdict: member.verdict.map(Into::into),
            worst_verdict: member.problems.worst.verdict.map(Into::into),
            scope: details.scope,
            regions: details.regions,
            reason: details.reason,
            title: self.headline(name, member).title(&[name]),
            summary: details.summary,
            since: Time::from_unix_ms(member.since),
            until: member.until.map(Time::from_unix_ms),
        }
    }
}

/// Returns the sentence about the preceding deploy.
fn change(deploy: Option<&IncidentDeploy>, header: &Header, monitors: usize) -> String {
    let Some(deploy) = deploy else {
        let none = "no deploy in the preceding 30 minutes";
        return if monitors == 0 { "" } else { none }.to_owned();
    };
    let mut words = vec![deploy.kind.clone()];
    words.extend(deploy.version.clone());
    words.extend((monitors > 1).then(|| format!("of {}", deploy.monitor)));
    words.extend(deploy.actor.as_ref().map(|actor| format!("by {actor}")));
    let at = deploy.at.unix_ms();
    let distance = distance(at.abs_diff(header.since));
    let order = if at <= header.since {
        "before"
    } else {
        "after"
    };
    let start = match header.evidence {
        Some(_) => "the first failure",
        None => "the incident began",
    };
    format!("{}, {distance} {order} {start}", words.join(" "))
}

/// Describes an edit that preceded a problem which began at `since`.
#[must_use]
pub fn edit_sentence(edit: &MonitorEdit, since: Ms) -> String {
    let actor = edit.actor.as_ref();
    let author = actor.map_or(String::new(), |actor| format!(" by {actor}"));
    let distance = distance(since.saturating_sub(edit.at.unix_ms()));
    format!("edited{author}, {distance} before the problem began")
}

fn distance(duration: Ms) -> String {
    match duration / 1000 {
        seconds @ 0..120 => format!("{seconds} s"),
        seconds => format!("{} min", seconds / 60),
    }
}
