//! Applies observations to subjects and their incidents.

use api_types::incidents::{IncidentSeverity, MemberState, TimelineEvent};
use model::verdict::Verdict;

use super::{Engine, Track};
use crate::verdicts::rank;
use crate::{
    Condition, Entry, Header, Member, MonitorInfo, Ms, Observation, REOPEN_WINDOW, SETTLE_DELAY,
    Signal, Subject,
};

impl Engine {
    /// Returns whether `signal`, from a periodic scan, differs from what the engine knows. A change
    /// of the summary alone does not count, because it can contain figures that always change.
    #[must_use]
    pub fn is_news(&self, subject: &Subject, signal: &Signal) -> bool {
        let track = self.tracks.get(subject);
        let member = self.member(subject).map(|(_, member)| member);
        let state = member.map(|member| member.state);
        match signal {
            Signal::Failing(new) => match (track, member) {
                (Some(Track::Pending { .. }), _) => false,
                (Some(Track::Dismissed { severity, .. }), _) => new.severity > *severity,
                (None, None) => true,
                (None, Some(member)) => {
                    member.state != MemberState::Failing
                        || member.observed_severity != new.severity
                        || member.details.headline != new.details.headline
                }
            },
            Signal::Unknown => false,
            Signal::Clear => {
                track.is_some() || matches!(state, Some(MemberState::Failing | MemberState::Muted))
            }
            Signal::Muted => {
                matches!(track, Some(Track::Pending { .. })) || state == Some(MemberState::Failing)
            }
            Signal::Paused | Signal::Deleted => track.is_some() || member.is_some(),
        }
    }

    /// Returns the reason for which a subject is in an incident.
    #[must_use]
    pub fn reason(&self, subject: &Subject) -> Option<&str> {
        self.member(subject)?.1.details.reason.as_deref()
    }

    /// Returns the members of unresolved incidents, with the generation that is known of each.
    pub fn generations(&self) -> impl Iterator<Item = (u64, &str, u64)> {
        let records = self.records().filter(|r| r.header.resolved_at.is_none());
        records.flat_map(|record| {
            let members = record.members.iter().filter(|(_, m)| !m.has_left());
            members.filter_map(|(name, member)| {
                let generation = member.monitor.as_ref()?.generation;
                Some((record.header.id, name.as_str(), generation))
            })
        })
    }

    /// Replaces the labels and contacts of a member whose monitor was edited.
    pub fn handle_monitor(&mut self, id: u64, name: &str, monitor: MonitorInfo, now: Ms) {
        let known = self.record(id).and_then(|record| record.members.get(name));
        if let Some(known) = known.filter(|known| known.monitor.as_ref() != Some(&monitor)) {
            let mut member = known.clone();
            member.monitor = Some(monitor);
            self.put_member(id, name, member);
            self.edit(id, now, |_| {});
        }
    }

    /// Applies the current state of a subject.
    pub fn handle_observation(&mut self, observation: Observation, now: Ms) {
        let subject = &observation.subject;
        let is_repeated = if observation.verdict.is_none() {
            !self.is_news(subject, &observation.signal)
        } else {
            self.has_seen(&observation)
        };
        if is_repeated {
            return;
        }
        if let Some(condition) = observation.condition() {
            let is_active = self.member(subject).is_some_and(|(_, m)| m.is_active());
            if is_active || condition.delay == 0 {
                self.fail(&observation, now);
            } else {
                self.postpone(observation);
            }
            return;
        }
        self.put_track(subject, None);
        let Some((id, member)) = self.member(subject) else {
            return;
        };
        let mut member = member.clone();
        let (was_active, at) = (member.is_active(), observation.at);
        match observation.signal {
            Signal::Paused => return self.leave(&observation, MemberState::Paused, now),
            Signal::Deleted => return self.leave(&observation, MemberState::Deleted, now),
            Signal::Clear if member.state != MemberState::Recovered => {
                member.state = MemberState::Recovered;
                member.until = Some(at);
                member.settles_at = Some(at + SETTLE_DELAY);
            }
            Signal::Unknown if was_active => {
                member.state = MemberState::Failing;
                member.observed_severity = member.severity;
                (member.until, member.settles_at) = (None, None);
            }
            Signal::Muted if member.state == MemberState::Failing => {
                member.state = MemberState::Muted;
                member.settles_at = None;
            }
            Signal::Failing(_) | Signal::Clear | Signal::Unknown | Signal::Muted => return,
        }
        (member.verdict, member.observed_at) = (observation.verdict, at);
        self.log(id, entry(TimelineEvent::Transition, &observation, &member));
        self.put_member(id, &subject.name, member);
        self.evaluate(id, "", now);
    }

    /// Returns whether a transition is the one that was last applied, as it can be when the caller
    /// resynchronises.
    fn has_seen(&self, observation: &Observation) -> bool {
        match self.tracks.get(&observation.subject) {
            Some(Track::Dismissed { observed_at, .. }) => {
                *observed_at == observation.at && observation.condition().is_some()
            }
            Some(Track::Pending { .. }) => false,
            None => self
                .member(&observation.subject)
                .is_some_and(|(_, member)| {
                    let is_same = |new: &Condition| {
                        member.details == new.details && member.severity >= new.severity
                    };
                    member.observed_at == observation.at
                        && member.verdict == observation.verdict
                        && observation.condition().is_some_and(is_same)
                }),
        }
    }

    /// Starts or continues the delay of a problem that does not open an incident at once.
    fn postpone(&mut self, mut observation: Observation) {
        let Signal::Failing(condition) = &mut observation.signal else {
            return;
        };
        let mut due = observation.at + condition.delay;
        if let Some(Track::Pending {
            due: running,
            observation: previous,
        }) = self.tracks.get(&observation.subject)
            && let Some(previous) = previous.condition()
            && previous.delay == condition.delay
        {
            (due, condition.since) = (*running, previous.since);
        }
        let subject = observation.subject.clone();
        let observation = Box::new(observation);
        self.put_track(&subject, Some(Track::Pending { due, observation }));
    }

    /// Makes the subject a failing member of the incident that it belongs in.
    pub(super) fn fail(&mut self, observation: &Observation, now: Ms) {
        let Some(condition) = observation.condition() else {
            return;
        };
        let subject = &observation.subject;
        self.put_track(subject, None);
        let previous = self.member(subject).map(|(id, m)| (id, m.clone()));
        let mut member = failing_member(previous.as_ref().map(|(_, m)| m), observation, condition);
        let (id, mut event) = self.place(observation, condition, member.severity, now);
        let mut is_raised = false;
        match previous {
            Some((old, before)) if old != id => {
                let text = if before.is_active() {
                    format!("Moved to incident {id}, which has the same hosting provider")
                } else {
                    member = failing_member(None, observation, condition);
                    format!("The monitor has a new problem, which is incident {id}")
                };
                let moved = Observation {
                    text,
                    ..observation.clone()
                };
                self.leave(&moved, MemberState::Moved, now);
            }
            Some((_, before)) => {
                let is_long_ago = |until| until + REOPEN_WINDOW <= observation.at;
                let is_new =
                    before.state == MemberState::Muted || before.until.is_some_and(is_long_ago);
                is_raised = is_new && condition.severity == IncidentSeverity::Critical;
            }
            None => {}
        }
        if self.header(id).is_some_and(|h| h.resolved_at.is_some()) {
            (event, is_raised) = (TimelineEvent::Reopened, true);
            self.edit(id, now, |header| {
                header.resolved_at = None;
                header.reopened += 1;
                header.severity = member.severity;
            });
            self.extend_grouping(id, now);
        }
        self.edit(id, now, |header| {
            if is_raised {
                header.raise(now);
            }
            absorb(header, observation, member.since);
        });
        self.log(id, entry(event, observation, &member));
        self.memberships.insert(subject.clone(), id);
        self.put_member(id, &subject.name, member);
        self.evaluate(id, "", now);
    }

    /// Removes a subject from its incident. Its row remains as a record.
    fn leave(&mut self, observation: &Observation, state: MemberState, now: Ms) {
        let subject = &observation.subject;
        let Some((id, member)) = self.member(subject) else {
            return;
        };
        let mut member = member.clone();
        (member.state, member.settles_at) = (state, None);
        member.until.get_or_insert(observation.at);
        self.memberships.remove(subject);
        if self.header(id).is_some_and(|h| h.resolved_at.is_none()) {
            self.log(id, entry(TimelineEvent::Left, observation, &member));
        }
        self.put_member(id, &subject.name, member);
        let text = format!("No affected monitor is left: the last one was {state}");
        self.evaluate(id, &text, now);
    }
}

/// Returns the row of a member after a failing observation.
fn failing_member(previous: Option<&Member>, seen: &Observation, condition: &Condition) -> Member {
    let was_active = previous.is_some_and(Member::is_active);
    let new = || Member::new(condition.severity, condition.since);
    let mut member = previous.cloned().unwrap_or_else(new);
    let falls_at = member
        .settles_at
        .filter(|_| member.state == MemberState::Failing);
    member.settles_at = None;
    member.observed_severity = condition.severity;
    if !was_active || condition.severity >= member.severity {
        member.severity = condition.severity;
    } else if !condition.keeps_severity {
        member.settles_at = falls_at.or(Some(seen.at + SETTLE_DELAY));
    }
    // An unknown verdict has no evidence that would describe the problem better.
    if !was_active || seen.verdict != Some(Verdict::Unknown) || member.verdict == seen.verdict {
        member.details = condition.details.clone();
    }
    if rank(seen.verdict) >= rank(member.worst.0) {
        member.worst = (seen.verdict, condition.details.clone());
    }
    member.monitor.clone_from(&seen.monitor);
    (member.state, member.until) = (MemberState::Failing, None);
    (member.verdict, member.observed_at) = (seen.verdict, seen.at);
    member
}

/// Updates the parts of a header that summarise the members.
fn absorb(header: &mut Header, seen: &Observation, since: Ms) {
    header.since = header.since.min(since);
    if header.common_hosting.as_deref() != Some(seen.hosting()) {
        header.common_hosting = None;
    }
    let is_better = header.evidence.as_ref().is_none_or(|known| {
        let (old, new) = (rank(known.verdict.known().copied()), rank(seen.verdict));
        new > old || new == old && known.monitor == seen.subject.name
    });
    if is_better && seen.evidence.is_some() {
        header.evidence.clone_from(&seen.evidence);
    }
    if let Some(deploy) = &seen.deploy {
        header.offer_deploy(deploy);
    }
}

fn entry(event: TimelineEvent, observation: &Observation, member: &Member) -> Entry {
    let is_monitor = member.monitor.is_some();
    Entry {
        monitor: is_monitor.then(|| observation.subject.name.clone()),
        verdict: observation.verdict.filter(|_| is_monitor),
        ..Entry::new(event, &observation.text, observation.at)
    }
}
