//! Chooses the incident that a problem belongs in.

use std::net::SocketAddr;

use api_types::incidents::{IncidentKind, IncidentSeverity, MemberState, TimelineEvent};
use assessment::{Concern, sides};
use model::{Class, Reason};

use super::Engine;
use crate::engine::teams::Team;
use crate::topic::Topic;
use crate::{Condition, GROUP_WINDOW, Group, Header, Member, Ms, Observation};

/// Number of incidents with one key that are examined, newest first.
const MAX_CANDIDATES: usize = 16;
/// How long after an incident opens its members are regrouped when their place changes.
const SETTLING: Ms = 2 * crate::MINUTE;
/// Number of an incident's members with which a new failure is compared.
const MAX_COMPARED: usize = 64;

impl Engine {
    /// Returns the incident for a failing subject, which is created if necessary, and the event
    /// for its timeline.
    pub(super) fn place(
        &mut self,
        seen: &Observation,
        condition: &Condition,
        member: &Member,
        now: Ms,
    ) -> (u64, TimelineEvent) {
        let severity = member.severity;
        let hosting = seen.hosting();
        let is_outage = condition.group == Group::Hosting;
        let team = self.teams.of(&seen.subject, seen.monitor.as_ref());
        // After a recovery has settled, a further failure is a new problem.
        let own = self.member(&seen.subject).filter(|(_, m)| m.is_active());
        let own = own.and_then(|(id, _)| self.header(id));
        if let Some(storm) = own.filter(|it| it.storm.is_some()) {
            return (storm.id, TimelineEvent::Transition);
        }
        let shares_hosting = |header: &&Header| header.common_hosting.as_deref() == Some(hosting);
        let other = self
            .find_change(seen, &team)
            .or_else(|| self.find_group(seen, condition, member, &team, now));
        // A fault spreads from agent to agent, so its monitors can start in different incidents.
        let is_settling = |it: &&Header| {
            now < it.opened_at + SETTLING
                && it.severity < IncidentSeverity::Critical
                && !it.is_hosting_outage
                && !it.is_silenced()
        };
        let new_place = own.filter(is_settling).and_then(|own| {
            place_keys(seen, condition)
                .into_iter()
                .next()
                .filter(|key| !own.groups.contains(key))
        });
        let same_place = new_place.as_ref().and_then(|key| {
            self.joinable(seen.subject.kind, key, &team)
                .find(|it| now < it.join_until && !it.is_hosting_outage)
        });
        let new_place = new_place.filter(|_| same_place.is_none());
        let has_paged_elsewhere =
            |own: &Header| other.is_some_and(|other| other.severity.min(severity) > own.severity);
        let chosen = match own {
            Some(_) if same_place.is_some() => same_place,
            Some(own) if !is_outage || own.is_hosting_outage && !has_paged_elsewhere(own) => {
                Some(own)
            }
            // A fault at a hosting provider can begin with lesser verdicts. Each monitor moves to
            // the provider's incident as its outage is confirmed.
            Some(own) => other
                .filter(|other| other.is_hosting_outage)
                .or(Some(own).filter(shares_hosting))
                .or(other),
            None => other,
        };
        let needs_page = severity == IncidentSeverity::Critical
            && chosen.is_none_or(|it| it.severity < severity);
        let [own, chosen] = [own, chosen].map(|header| header.map(|it| it.id));
        if needs_page && let Some(storm) = self.place_in_storm(&seen.subject, &team, now) {
            return storm;
        }
        let (id, event) = match chosen {
            Some(id) if own == Some(id) => (id, TimelineEvent::Transition),
            Some(id) => (id, TimelineEvent::Joined),
            None => (
                self.open(seen, condition, severity, team, now),
                TimelineEvent::Opened,
            ),
        };
        if let Some(key) = new_place {
            self.add_group(id, key, now);
        }
        if is_outage && self.header(id).is_some_and(|h| !h.is_hosting_outage) {
            self.edit(id, now, |header| header.is_hosting_outage = true);
            self.add_group(id, hosting_key(hosting), now);
        }
        (id, event)
    }

    /// Creates the incident for a problem, with the keys under which others find it.
    fn open(
        &mut self,
        seen: &Observation,
        condition: &Condition,
        severity: IncidentSeverity,
        team: Team,
        now: Ms,
    ) -> u64 {
        let id = self.create(seen.subject.kind, severity, now);
        self.edit(id, now, |header| {
            header.common_hosting = Some(seen.hosting().to_owned());
            header.team = Some(team);
        });

        let places = place_keys(seen, condition);
        for key in keys(seen, condition).into_iter().chain(places) {
            self.add_group(id, key, now);
        }
        id
    }

    /// Returns the newest incidents of `team` with a group key that no user has responded to. A
    /// response must not cover a failure that its author could not see.
    pub(super) fn joinable(
        &self,
        kind: IncidentKind,
        key: &str,
        team: &Team,
    ) -> impl Iterator<Item = &Header> + use<'_> {
        self.with_key(kind, key, team)
            .filter(|header| !header.is_silenced())
    }

    /// Returns the newest incidents of `team` with a group key.
    pub(super) fn with_key(
        &self,
        kind: IncidentKind,
        key: &str,
        team: &Team,
    ) -> impl Iterator<Item = &Header> + use<'_> {
        let key = index_key(key, Some(team));
        let range = (kind, key.clone(), 0)..=(kind, key, u64::MAX);
        let newest = self.groups.range(range).rev().take(MAX_CANDIDATES);
        newest.filter_map(|(.., id)| self.header(*id))
    }

    /// Returns an incident that the subject may join.
    fn find_group(
        &self,
        seen: &Observation,
        condition: &Condition,
        member: &Member,
        team: &Team,
        now: Ms,
    ) -> Option<&Header> {
        let (kind, hosting) = (seen.subject.kind, seen.hosting());
        let is_lasting = matches!(condition.group, Group::Lasting(_));
        let candidates = |key: String, needs_same_hosting: bool| {
            self.joinable(kind, &key, team).filter(move |header| {
                let is_confined = needs_same_hosting || header.is_hosting_outage;
                (is_lasting || now < header.join_until)
                    && (!is_confined || header.common_hosting.as_deref() == Some(hosting))
            })
        };
        let find = |key, needs_same_hosting| candidates(key, needs_same_hosting).next();
        let same_place = || {
            place_keys(seen, condition)
                .into_iter()
                .find_map(|key| find(key, false))
        };
        let found = match &condition.group {
            Group::Alone => None,
            Group::Key(key) | Group::Lasting(key) => find(key.clone(), false),
            Group::Hosting => {
                let keys = [hosting_key(hosting), regional_key(hosting)];
                let all = keys.into_iter().flat_map(|key| candidates(key, true));
                let alike = all.filter(|header| self.is_alike(header.id, seen, condition, member));
                alike.min_by_key(|header| std::cmp::Reverse(header.severity))
            }
            Group::Scope { is_hosting_failing } => {
                let outage = find(hosting_key(hosting), true).filter(|_| *is_hosting_failing);
                outage.or_else(|| find(scope_key(condition), false))
            }
        };
        found.or_else(same_place)
    }

    /// Returns whether a member fails in the same way as the subject, or on the same server.
    /// A common hosting provider alone means little, because most teams have only one domain.
    fn is_alike(&self, id: u64, seen: &Observation, condition: &Condition, own: &Member) -> bool {
        let server = seen.monitor.as_ref().map(|monitor| &monitor.server);
        self.members(id).take(MAX_COMPARED).any(|member| {
            member.details().reason == condition.details.reason
                && member.details().scope == condition.details.scope
                || member.monitor.as_ref().map(|monitor| &monitor.server) == server
                || shares_unreachable_address(member, own)
        })
    }

    /// Adds a key to an incident, which then accepts members as if it had just been opened.
    pub(super) fn add_group(&mut self, id: u64, key: String, now: Ms) {
        self.edit(id, now, |header| {
            header.groups.push(key);
            header.join_until = now + GROUP_WINDOW;
        });
        let entries = self.header(id).map(index_entries);
        self.groups.extend(entries.into_iter().flatten());
    }
}

/// Returns whether two whole servers are failing at one address, to which one of them cannot connect.
/// That is a fault of their host, which gives each monitor the error of the moment as it stops and starts.
fn shares_unreachable_address(one: &Member, other: &Member) -> bool {
    fn addresses(member: &Member) -> &[SocketAddr] {
        let facts = member.problems.present.facts.as_ref();
        facts.map_or(&[], |facts| &facts.failed_addresses)
    }
    let reasons = [one, other].map(|member| member.assessment().error);
    let cannot_connect = |reason: Reason| {
        matches!(
            reason,
            Reason::TcpRefused | Reason::TcpTimeout | Reason::TcpUnreachable
        )
    };
    // A server's own error shows that its host worked, so a later fault of the host is news.
    let can_host_cause = |reason: Reason| {
        reason.class() == Class::Network || reason.is_timeout() || reason == Reason::Upstream5xx
    };

    one.state == MemberState::Failing
        && one.details().scope == other.details().scope
        && reasons
            .iter()
            .any(|reason| reason.is_some_and(cannot_connect))
        && reasons
            .iter()
            .all(|reason| reason.is_some_and(can_host_cause))
        && addresses(one)
            .iter()
            .any(|address| addresses(other).contains(address))
}

/// Returns the entries of [`Engine::groups`] that lead to an incident.
pub(super) fn index_entries(header: &Header) -> Vec<(IncidentKind, String, u64)> {
    let keys = header.groups.iter();
    keys.map(|key| (header.kind, index_key(key, header.team.as_ref()), header.id))
        .collect()
}

fn index_key(key: &str, team: Option<&Team>) -> String {
    format!("{key} {team:?}")
}

/// Returns the keys of a new incident. An outage gets its key separately.
fn keys(seen: &Observation, condition: &Condition) -> Vec<String> {
    match &condition.group {
        Group::Alone | Group::Hosting => Vec::new(),
        Group::Key(key) | Group::Lasting(key) => vec![key.clone()],
        Group::Scope { .. } => vec![scope_key(condition), regional_key(seen.hosting())],
    }
}

/// Returns the keys that the monitors behind one network fault share. Their scopes can differ, because
/// they have other agents, or because another agent has confirmed the fault first. The first key is the place.
fn place_keys(seen: &Observation, condition: &Condition) -> Vec<String> {
    let is_regional = matches!(condition.group, Group::Scope { .. })
        || condition.details.is_path() && !Topic::of(&seen.subject).is(Concern::AgentNetwork);
    let sides = seen.evidence.as_ref().filter(|_| is_regional).map(sides);
    let Some(sides) = sides.filter(|it| !it.unaffected.is_empty()) else {
        return Vec::new();
    };
    // An incident has one row for each monitor, so symptoms do not share one.
    let kind = Topic::of(&seen.subject)
        .symptom()
        .map_or("place", |symptom| symptom.as_str());
    let mut places = Vec::from_iter(sides.label());
    let suspects = sides.sole_suspects().map(|suspect| suspect.to_string());
    places.extend(suspects.filter(|suspect| Some(suspect) != sides.label().as_ref()));
    Vec::from_iter(places.iter().map(|place| format!("{kind} {place}")))
}

fn hosting_key(hosting: &str) -> String {
    format!("hosting {hosting}")
}

/// Returns the key of a regional incident that an outage at `hosting` can take over.
fn regional_key(hosting: &str) -> String {
    format!("regional {hosting}")
}

fn scope_key(condition: &Condition) -> String {
    let scope = condition.details.scope.as_deref();
    format!("scope {}", scope.unwrap_or_default())
}
