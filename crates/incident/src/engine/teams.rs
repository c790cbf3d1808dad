//! Keeps each incident within one team, so that a response never silences another team's alert.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use api_types::incidents::{IncidentKind, MemberState, TimelineEvent};

use super::Engine;
use super::grouping::index_entries;
use super::storms::Storm;
use crate::{Entry, Header, Member, MonitorInfo, Ms, Subject};

/// The names of the channels that a monitor's incidents of one kind can reach.
pub type Team = BTreeSet<String>;

/// Returns the team for a kind of incident, and a monitor's name and labels.
pub type TeamRule =
    Arc<dyn Fn(IncidentKind, &str, &BTreeMap<String, String>) -> Team + Send + Sync>;

/// Finds the team of a monitor. Without a rule, all monitors are in one team.
#[derive(Default)]
pub(super) struct Teams(pub(super) Option<TeamRule>);

impl Teams {
    pub(super) fn of(&self, subject: &Subject, monitor: Option<&MonitorInfo>) -> Team {
        match (&self.0, monitor) {
            (Some(rule), Some(monitor)) => {
                rule(subject.kind, subject.member_name(), &monitor.labels)
            }
            (None, _) | (_, None) => Team::new(),
        }
    }
}

impl fmt::Debug for Teams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Teams").finish_non_exhaustive()
    }
}

impl Engine {
    /// Sets the rule that returns the channels that a monitor's warnings of one kind reach.
    pub fn set_warning_channels(&mut self, rule: TeamRule) {
        self.warning_channels = Teams(Some(rule));
    }

    /// Sets how monitors are divided into teams, and regroups the current incidents. Call this after
    /// the engine is restored, and after each change of the channels or routes.
    pub fn set_teams(&mut self, rule: TeamRule, now: Ms) {
        self.teams = Teams(Some(rule));
        for id in self.incidents.keys().copied().collect::<Vec<_>>() {
            self.regroup(id, now);
        }
    }

    /// Moves the members that belong to other teams out of an incident. If that is all of them, the
    /// incident follows the first one instead.
    pub(super) fn regroup(&mut self, id: u64, now: Ms) {
        let Some(record) = self.record(id).filter(|record| !record.header.is_final) else {
            return;
        };
        let Some(mut own) = record.header.team.clone() else {
            return;
        };
        let teams_of = |states: &[MemberState]| -> Vec<(Team, Subject)> {
            let members = record.members.iter();
            let members = members.filter(|(_, member)| states.contains(&member.state));
            let teams = members.map(|(name, member)| {
                let subject = Subject::new(record.header.kind, name);
                (self.teams.of(&subject, member.monitor.as_ref()), subject)
            });
            teams.collect()
        };
        // Moving a member that has recovered would alert a team about a problem that is over. Its
        // team can still respond to the incident, which therefore cannot pass to another one.
        let teams = teams_of(&[MemberState::Failing, MemberState::Muted]);
        let recovered = teams_of(&[MemberState::Recovered]);
        let is_open = record.header.resolved_at.is_none();
        if let Some((first, _)) = teams.first().or(recovered.first().filter(|_| is_open))
            && teams.iter().chain(&recovered).all(|(team, _)| *team != own)
            && recovered.iter().all(|(team, _)| team == first)
        {
            self.change_team(id, first.clone(), now);
            own.clone_from(first);
        }
        for (team, subject) in teams.into_iter().filter(|(team, _)| *team != own) {
            self.move_to_team(&subject, team, now);
        }
    }

    fn change_team(&mut self, id: u64, team: Team, now: Ms) {
        let Some(mut header) = self.header(id).cloned() else {
            return;
        };
        for entry in index_entries(&header) {
            self.groups.remove(&entry);
        }
        let has_grown = header.team.as_ref().is_some_and(|old| !team.is_subset(old));
        let is_new = header
            .team
            .as_ref()
            .is_some_and(|old| team.is_disjoint(old));
        header.team = Some(team);
        self.groups.extend(index_entries(&header));
        self.edit(id, now, |known| {
            if known.team.as_ref().is_some_and(Team::is_empty) {
                known.routed_at.get_or_insert(now);
            }
            known.team.clone_from(&header.team);
        });
        // A channel that reports the moved members in its old alert must not be paged for the others.
        self.update_members(id, |member| member.joiner = None);
        self.plan_joiner_alert(id, now);

        // The readers of a new channel have not responded. The others already have their alert,
        // unless a snooze has closed it.
        let text = "The incident is now routed to other channels";
        if has_grown {
            self.update_members(id, |member| member.response = None);
        }
        if has_grown && (header.resolved_at.is_some() || is_new && header.is_silenced()) {
            self.raise(id, text, now);
        } else if has_grown && header.acknowledged.is_some() {
            self.edit(id, now, |known| known.acknowledged = None);
            self.log(id, Entry::new(TimelineEvent::Transition, text, now));
        }
    }

    fn move_to_team(&mut self, subject: &Subject, team: Team, now: Ms) {
        let Some((old, member)) = self.member(subject) else {
            return;
        };
        let (Some(origin), mut member) = (self.header(old).cloned(), member.clone()) else {
            return;
        };
        // The other team hears of the present failure, not of the one before a recovery.
        member.take_relapse();
        member.response = None;
        let keys = origin.groups.iter();
        let mut others = keys.flat_map(|key| self.joinable(subject.kind, key, &team));
        let other = others.find(|other| {
            let is_confined = other.is_hosting_outage || origin.is_hosting_outage;
            now < other.join_until
                && (!is_confined || other.common_hosting == origin.common_hosting)
        });
        let other = other.map(|other| other.id);
        drop(others);
        let (id, event) = match other {
            Some(id) => (id, TimelineEvent::Joined),
            None => (
                self.split(&origin, &member, team, now),
                TimelineEvent::Opened,
            ),
        };
        let text = format!("Moved to incident {id}, because it is now routed to other channels");
        self.move_out(subject, text, now);
        let text = format!("Moved from incident {old}: {}", member.details().summary);
        let entry = Entry::new(event, text, now);
        self.log(id, entry.about(subject.member_name()));
        self.memberships.insert(subject.clone(), id);
        self.put_member(id, &subject.name, member.clone());
        self.announce(id, &member, other.is_none(), now);
        self.record_joiner(id, subject);
        self.edit(id, now, |header| {
            let name = subject.member_name();
            let own = origin.evidence.filter(|evidence| evidence.monitor == name);
            header.evidence = header.evidence.take().or(own);
            if let Some(deploy) = origin.deploy.filter(|deploy| deploy.monitor == name) {
                header.offer_deploy(&deploy, now);
            }
        });
        self.evaluate(id, "", now);
    }

    /// Starts an incident with the same cause as `origin` for another team.
    fn split(&mut self, origin: &Header, member: &Member, team: Team, now: Ms) -> u64 {
        let id = self.create(origin.kind, member.severity, now);
        self.edit(id, now, |header| {
            header.common_hosting.clone_from(&origin.common_hosting);
            header.is_hosting_outage = origin.is_hosting_outage;
            header.team = Some(team);
            header.storm = origin.storm.map(|_| Storm::alerted(now));
        });
        for key in &origin.groups {
            self.add_group(id, key.clone(), now);
        }
        id
    }
}
