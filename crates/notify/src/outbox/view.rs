//! The part of an incident that one channel sees.

use std::collections::BTreeSet;

use api_types::Time;
use api_types::incidents::{
    Incident, IncidentKind, IncidentMember, IncidentState, MemberState, TimelineEvent,
};
use api_types::member_facts::FactsByMonitor;
use assessment::{Selection, uplink_agent};
use model::verdict::Verdict;
use resource::IncidentSeverity;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::routing::{Audience, earliest, severity};
use super::{DAY, MINUTE, Ms, Outbox};
use crate::Change;
use crate::ending::{Ending, is_ongoing, over_since};
use crate::state::hash;

/// How long a warning must last before it is sent.
const WARNING_DELAY: Ms = 30_000;
/// The longest time for which an incident waits for a recovered member to fail again.
const MAX_HOLD: Ms = 10 * MINUTE;
/// Maximum number of timeline entries in a message. The latest are included.
const MAX_TIMELINE: usize = 20;

/// The part of an incident that is routed to a channel.
#[derive(Debug)]
pub(super) struct View<'a> {
    pub(super) incident: &'a Incident,
    pub(super) members: Vec<&'a IncidentMember>,
    /// When the incident last needed new attention.
    raised_at: Ms,
    pub(super) repeat: Option<Ms>,
    /// Whether an acknowledged incident has reminders too.
    is_weekly: bool,
    /// When the certificate or credential expires that the incident is about.
    expires_at: Option<Time>,
    pub(super) is_escalated: bool,
    has_quiet_warnings: bool,
    /// An ended login is sent at once, because a delayed warning could follow the next login.
    pub(super) has_ended_login: bool,
    /// The longest probe interval among the members that are down.
    pub(super) outage_interval: Ms,
    /// Why the channel no longer receives the incident, if it does not.
    pub(super) exclusion: Option<Ending>,
}

/// A problem and the regions that have it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Extent {
    problem: u64,
    /// Empty for a change that no region is known to lack.
    regions: BTreeSet<String>,
}

impl Extent {
    /// Returns whether this is the `earlier` problem, which has only spread or receded.
    pub(super) fn resizes(&self, earlier: &Self) -> bool {
        let (old, new) = (&earlier.regions, &self.regions);
        let has_moved = !old.is_empty() && !new.is_empty() && old.is_disjoint(new);
        self.problem == earlier.problem && old != new && !has_moved
    }
}

impl Outbox {
    /// Returns what a queue sees of an incident. `audience` is `None` if no route selects it.
    pub(super) fn view<'a>(
        &self,
        key: &str,
        incident: &'a Incident,
        audience: Option<Audience>,
        raised_at: Ms,
        now: Ms,
    ) -> View<'a> {
        let queue = self.queues.get(key);
        let context = self.live.get(&incident.id).map(|live| &live.context);
        let is_routed = audience.is_some();
        let audience = audience.unwrap_or_default();
        let mut view = View::new(incident, &audience, raised_at);
        view.has_ended_login =
            context.is_some_and(|context| context.ended_login(incident).is_some());
        let failing = view.in_state(MemberState::Failing);
        let intervals =
            failing.filter_map(|member| context?.facts.get(&member.monitor)?.interval_seconds);
        view.outage_interval = intervals.max().unwrap_or(0).saturating_mul(1000);

        if queue.is_some_and(|queue| queue.capabilities.gets_reminders)
            && self.timing.hold(raised_at, now).is_none()
        {
            view.is_weekly = audience
                .routes
                .iter()
                .filter_map(|name| self.resources.routes.get(name))
                .any(|route| route.spec.weekly_reminder);
            let ongoing = view.members.iter().filter(|member| is_ongoing(member));
            view.expires_at = ongoing
                .filter_map(|member| context?.facts.get(&member.monitor)?.expires_at)
                .min();
        } else {
            view.repeat = None;
        }

        if !is_routed {
            let retired = queue.and_then(|queue| queue.health.retired);
            view.exclusion = Some(retired.map_or(Ending::NotRouted, |(_, reason)| reason));
        }
        view
    }
}

impl<'a> View<'a> {
    /// Returns when the next reminder is due, after the latest alert and the latest message of any kind.
    pub(super) fn reminder_at(&self, alerted_at: Ms, sent_at: Ms) -> Option<Ms> {
        if !self.is_acknowledged() {
            return self.repeat.map(|repeat| alerted_at + repeat);
        }

        let last_day = self
            .repeat
            .and(self.expires_at)
            .map(|at| at.unix_ms().saturating_sub(DAY));
        earliest(
            last_day.filter(|at| sent_at < *at),
            self.is_weekly.then_some(sent_at + 7 * DAY),
        )
    }

    pub(super) fn new(incident: &'a Incident, audience: &Audience, raised_at: Ms) -> Self {
        let members = audience.members.iter();
        Self {
            incident,
            members: members.filter_map(|at| incident.members.get(*at)).collect(),
            raised_at,
            repeat: audience.repeat,
            is_escalated: audience.is_escalated,
            has_quiet_warnings: audience.has_quiet_warnings,
            has_ended_login: false,
            outage_interval: 0,
            is_weekly: false,
            expires_at: None,
            exclusion: None,
        }
    }

    /// Returns the view for a final message, which covers the members that the channel was told
    /// about as well as its present ones. Otherwise it could report a recovery while one still fails.
    pub(super) fn with_known(&self, known: &[String]) -> Self {
        let own = self.members.iter().map(|member| &member.monitor);
        let names: BTreeSet<&String> = own.chain(known).collect();
        let members = self.incident.members.iter();
        Self {
            members: members.filter(|it| names.contains(&it.monitor)).collect(),
            ..*self
        }
    }

    fn is_whole(&self) -> bool {
        self.members.len() == self.incident.members.len()
    }

    pub(super) fn severity(&self) -> IncidentSeverity {
        let whole = severity(&self.incident.severity);
        let own = self.members.iter().map(|it| severity(&it.severity)).max();
        own.filter(|_| !self.is_whole()).unwrap_or(whole).min(whole)
    }

    /// Returns whether the channel's messages must not alert.
    pub(super) fn is_quiet(&self) -> bool {
        self.has_quiet_warnings && self.severity() < IncidentSeverity::Critical
    }

    pub(super) fn is_acknowledged(&self) -> bool {
        self.incident.state == IncidentState::Acknowledged
    }

    pub(super) fn is_muted(&self) -> bool {
        let has = |state| self.members.iter().any(|member| member.state == state);
        self.incident.muted || (has(MemberState::Muted) && !has(MemberState::Failing))
    }

    /// Returns when the last member recovered or left, if all have.
    pub(super) fn recovered_at(&self) -> Option<Time> {
        over_since(self.members.iter().copied())
    }

    pub(super) fn recovered_count(&self) -> usize {
        self.in_state(MemberState::Recovered).count()
    }

    fn in_state(&self, state: MemberState) -> impl Iterator<Item = &'a IncidentMember> {
        let members = self.members.iter().copied();
        members.filter(move |member| member.state == state)
    }

    /// Returns whether the alert is still critical, although its failing members are only partly down.
    pub(super) fn is_about_to_fall(&self) -> bool {
        let mut failing = self
            .members
            .iter()
            .filter(|member| member.state == MemberState::Failing);

        self.severity() == IncidentSeverity::Critical
            && !self.members.is_empty()
            && failing.all(|member| member.verdict == Some(Verdict::Partial.into()))
    }

    /// Returns whether the members that give the alert its severity are over. Lesser problems may remain.
    pub(super) fn is_recovering(&self) -> bool {
        let members = self.members.iter().copied();
        let severity_of = |member: &IncidentMember| severity(&member.severity);
        let highest = members.clone().map(severity_of).max();
        let worst = highest.min(Some(self.severity()));

        over_since(members.filter(|member| Some(severity_of(member)) >= worst)).is_some()
    }

    /// Returns when the alert ends for this channel, if its members are over and others keep the
    /// incident open. It must not end while the incident still waits for one of them to fail again,
    /// because that failure would not ask for new attention.
    pub(super) fn clears_at(&self) -> Option<Ms> {
        let over_at = self.recovered_at()?.unix_ms();
        // An incident is as severe as the members that it waits for.
        let whole = severity(&self.incident.severity);
        let is_held = |it: &&IncidentMember| {
            it.state == MemberState::Recovered && severity(&it.severity) <= whole
        };
        if self.is_whole() {
            None
        } else if self.members.iter().any(is_held) {
            let continues = self.incident.members.iter().any(is_ongoing);
            continues.then_some(self.last_transition().max(over_at) + MAX_HOLD)
        } else {
            Some(over_at)
        }
    }

    /// Returns when the incident last saw a change of these members. Their recovery can be dated earlier.
    fn last_transition(&self) -> Ms {
        let is_own = |name: &String| self.members.iter().any(|member| member.monitor == *name);
        let mut entries = self.incident.timeline.iter();
        let latest = entries.rfind(|entry| {
            entry.event == TimelineEvent::Transition && entry.monitor.as_ref().is_some_and(is_own)
        });
        latest.map_or(0, |entry| entry.at.unix_ms())
    }

    /// Returns a hash of the facts whose change is worth an update. The number of witnesses is not
    /// among them, because it changes during every outage.
    pub(super) fn fingerprint(&self) -> u64 {
        let incident = self.incident;
        let is_own = |monitor: &String| self.members.iter().any(|it| it.monitor == *monitor);
        let deploy = incident.deploy.as_ref().filter(|it| is_own(&it.monitor));
        let whole = self
            .is_whole()
            .then_some((&incident.title, &incident.reason));
        let describe =
            |it: &&'a IncidentMember| (&it.monitor, &it.severity, &it.title, &it.reason, &it.scope);
        // An agent's fault is the same whichever monitors show it.
        let of_servers = self
            .members
            .iter()
            .filter(|member| uplink_agent(member.scope.as_deref()).is_none());
        let members: Vec<_> = of_servers.map(describe).collect();
        hash(&json!([
            self.severity(),
            whole,
            deploy.map(|it| it.id),
            members
        ]))
    }

    /// Returns what a warning about some regions reports, with its regions apart from the rest.
    pub(super) fn extent(&self) -> Option<Extent> {
        if self.severity() == IncidentSeverity::Critical {
            return None;
        }
        let is_change = self.incident.kind == IncidentKind::Contract;
        let describe = |member: &&'a IncidentMember| {
            let verdict = member.verdict.as_ref().and_then(|verdict| verdict.known());
            let is_local = matches!(verdict, Some(Verdict::Regional | Verdict::Partial))
                && !member.regions.is_empty();
            let change = is_change.then_some(&member.summary);
            (is_local || is_change).then_some((&member.monitor, &member.reason, change))
        };

        let problems: Vec<_> = self.members.iter().map(describe).collect::<Option<_>>()?;
        let deploy = self.incident.deploy.as_ref().map(|deploy| deploy.id);
        let regions = self.members.iter().flat_map(|member| &member.regions);
        Some(Extent {
            problem: hash(&json!([problems, deploy])),
            regions: regions.cloned().collect(),
        })
    }

    pub(super) fn noted_at(&self) -> Option<Time> {
        let mut entries = self.incident.timeline.iter().rev();
        Some(entries.find(|entry| entry.event == TimelineEvent::Note)?.at)
    }

    /// Returns the earliest time for the first message.
    pub(super) fn opens_at(&self) -> Ms {
        let is_urgent = self.severity() == IncidentSeverity::Critical || self.incident.drill;
        if is_urgent || self.has_ended_login {
            0
        } else {
            self.raised_at + WARNING_DELAY
        }
    }

    /// Returns whether the problem lasted until the first message was due.
    pub(super) fn was_due(&self, now: Ms) -> bool {
        let end = self.recovered_at().or(self.incident.resolved_at);
        end.map_or(now, Time::unix_ms) >= self.opens_at()
    }

    /// Returns the incident without the members of other channels, and without everything about them.
    pub(super) fn confined(&self) -> Incident {
        let names = BTreeSet::from_iter(self.members.iter().map(|member| &member.monitor));
        Selection::new(self.incident, |member| names.contains(&member.monitor))
            .confined(&FactsByMonitor::new())
    }

    /// Returns why an open incident would end for this channel, or `None` if its own members are over.
    pub(super) fn ending(&self, was_critical: bool) -> Option<Ending> {
        let has_fallen = was_critical && self.severity() < IncidentSeverity::Critical;
        match (self.exclusion, self.recovered_at()) {
            (None, Some(_)) => None,
            (Some(Ending::NotRouted) | None, _) if has_fallen => Some(Ending::NotCritical),
            (reason, _) => reason.or(Some(Ending::NotRouted)),
        }
    }

    /// Returns the incident as the channel sees it in a message about `change`. `was_critical` is
    /// the severity in the channel's previous message.
    pub(super) fn render(&self, change: Change, was_critical: bool, now: Ms) -> Incident {
        let mut seen = if self.is_whole() {
            self.incident.clone()
        } else {
            self.confined()
        };
        seen.severity = self.severity().into();
        if change == Change::Resolved && !seen.is_resolved() {
            match self.ending(was_critical) {
                Some(ending) => ending.append_to(&mut seen, Time::from_unix_ms(now)),
                None => {
                    seen.state = IncidentState::Resolved.into();
                    seen.resolved_at = self.recovered_at();
                }
            }
        }
        let excess = seen.timeline.len().saturating_sub(MAX_TIMELINE);
        seen.timeline.drain(..excess);
        seen.timeline_dropped += excess as u64;
        seen
    }
}
