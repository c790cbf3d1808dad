//! Applies observations to subjects and their incidents.

use api_types::incidents::{MemberState, TimelineEvent};
use assessment::rank;
use model::verdict::Verdict;

use super::Engine;
use super::inhibitions::{BY_LOSS, LOSSY_FAILURE_DELAY};
use crate::member::Onset;
use crate::update::Update;
use crate::{Condition, Entry, Header, Member, MonitorInfo, Ms, Observation, Signal};

impl Engine {
    /// Replaces the labels and contacts of a member whose monitor was edited. If it now belongs to
    /// another team, it moves in the next [`Self::take_writes`].
    pub fn handle_monitor(&mut self, id: u64, name: &str, monitor: MonitorInfo, now: Ms) {
        let known = self.record(id).and_then(|record| record.members.get(name));
        if let Some(known) = known.filter(|known| known.monitor.as_ref() != Some(&monitor)) {
            let mut member = known.clone();
            member.monitor = Some(monitor);
            self.put_member(id, name, member);
            self.edit(id, now, |_| {});
            // One pass over the members serves all the edits of a scan.
            self.dirty.teams.insert(id, now);
        }
    }

    /// Applies the current state of a subject.
    pub fn handle(&mut self, update: Update, now: Ms) {
        if update.has_moved {
            return self.leave(&update.observation, MemberState::Moved, now);
        } else if let Some(id) = update.replaced_by {
            return self.replace(&update.observation.subject, id, now);
        }

        let subject = update.observation.subject.clone();
        let (closure, ended_at) = (update.closure, update.ended_at);
        self.observe(update, now);

        if let Some(closure) = closure {
            self.record_closure(&subject, closure, now);
        }
        if let Some(ended_at) = ended_at {
            self.backdate_end(&subject, ended_at);
        }
    }

    fn observe(&mut self, mut update: Update, now: Ms) {
        if self.active_incident(&update.observation.subject).is_none()
            && BY_LOSS.applies(self, &update, now)
            && let Signal::Failing(condition) = &mut update.observation.signal
        {
            condition.delay = condition.delay.max(LOSSY_FAILURE_DELAY);
        }

        let observation = &update.observation;
        let subject = &observation.subject;
        let is_repeated = if observation.verdict.is_none() {
            !self.is_news(subject, &observation.signal)
        } else {
            self.has_seen(observation)
        };
        if is_repeated {
            return;
        }

        let Some(condition) = observation.condition() else {
            return self.observe_absence(observation, now);
        };
        if self.ends_episode(&update, condition) {
            let problem = update.problem(condition);
            return self.end_episode(update, &problem, now);
        }

        let continues = self.member(subject).is_some_and(|(_, member)| {
            let is_over = member.until.is_some() && member.awaits_flap(observation.at);
            member.is_active() && !is_over && !member.precedes_change(observation)
        });
        if continues || condition.delay == 0 {
            self.fail(&update, now);
        } else {
            self.postpone(update);
        }
    }

    /// Applies an observation that reports no problem.
    fn observe_absence(&mut self, observation: &Observation, now: Ms) {
        let subject = &observation.subject;
        let was_pending = self.cancel_pending(subject);
        let Some((id, member)) = self.member(subject) else {
            return;
        };

        let mut member = member.clone();
        let was_active = member.is_active();
        match observation.signal {
            Signal::Paused => return self.leave(observation, MemberState::Paused, now),
            Signal::Deleted => return self.leave(observation, MemberState::Deleted, now),
            Signal::Clear if member.state != MemberState::Recovered => {
                member.recover(observation.at)
            }
            // The lesser problem that had remained is over too.
            Signal::Clear if was_active && was_pending => member.local_fault = None,
            Signal::Unknown if was_active => member.hold(),
            Signal::Muted if member.state == MemberState::Failing => member.mute(),
            // The repair has not lasted.
            Signal::Muted
                if was_active
                    && member.until.is_some()
                    && member.verdict == Some(Verdict::Maintenance) =>
            {
                member.mute()
            }
            Signal::Failing(_) | Signal::Clear | Signal::Unknown | Signal::Muted => return,
        }

        member.verdict = observation.verdict;
        member.observed_at = observation.at;
        self.log(id, entry(TimelineEvent::Transition, observation, &member));
        self.put_member(id, &subject.name, member);
        self.evaluate(id, "", now);
    }

    /// Returns whether a transition is the one that was last applied, as it can be when the caller
    /// resynchronises.
    fn has_seen(&self, observation: &Observation) -> bool {
        let subject = &observation.subject;
        let member = self
            .member(subject)
            .filter(|_| !self.pending.contains_key(subject));
        member.is_some_and(|(_, member)| {
            let is_same = |new: &Condition| {
                member.details().is_like(&new.details) && member.severity >= new.severity
            };
            member.observed_at == observation.at
                && member.verdict == observation.verdict
                && observation.condition().is_some_and(is_same)
        })
    }

    /// Makes the subject a failing member of the incident that it belongs in.
    pub(super) fn fail(&mut self, update: &Update, now: Ms) {
        let observation = &update.observation;
        let Some(condition) = observation.condition() else {
            return;
        };
        let subject = &observation.subject;
        self.cancel_pending(subject);

        let previous = self.member(subject);
        let header = previous.and_then(|(id, _)| self.header(id));
        let before = previous.map(|(_, member)| member);
        let (mut member, mut onset) = Member::failing(before, update, condition, header);
        let before = before.cloned();
        let previous = previous.map(|(id, member)| (id, member.is_active()));

        let (id, event) = self.place(observation, condition, &member, now);
        if let Some(before) = &before
            && previous.is_some_and(|(old, is_active)| is_active || old == id)
        {
            member.follow(before);
        }
        match previous.filter(|(old, _)| *old != id) {
            Some((_, true)) => {
                self.leave_for(id, observation, now);
                onset = Onset::New;
            }
            Some((_, false)) => drop(self.update_member(subject, |old| old.is_superseded = true)),
            None => {}
        }

        self.log(id, entry(event, observation, &member));
        let onset = self
            .record_change(id, &mut member, observation, now)
            .unwrap_or(onset);
        if onset == Onset::New {
            member.response = None;
        }
        self.memberships.insert(subject.clone(), id);
        self.put_member(id, &subject.name, member.clone());
        if onset == Onset::New {
            self.announce(id, &member, event == TimelineEvent::Opened, now);
            let is_worse = before.is_none_or(|before| before.severity < member.severity);
            if is_worse || event != TimelineEvent::Transition {
                self.record_joiner(id, subject);
            }
        } else if onset == Onset::Returns && self.incidents[&id].failing == 1 {
            self.edit(id, now, |header| header.restart_at(member.since));
        }

        self.absorb(id, update, onset, now);
        self.evaluate(id, "", now);
        self.regroup_for(id, observation, now);
    }

    /// Removes a failing subject from its incident, because it belongs in the incident `id`.
    fn leave_for(&mut self, id: u64, observation: &Observation, now: Ms) {
        let reason = match self.header(id).and_then(|header| header.storm) {
            Some(_) => "collects the outages of a storm",
            None => "has the same cause",
        };
        let moved = Observation {
            text: format!("Moved to incident {id}, which {reason}"),
            ..observation.clone()
        };

        self.update_member(&observation.subject, |old| old.record_replacement(id));
        self.leave(&moved, MemberState::Moved, now);
    }

    /// Regroups an incident if an observed member belongs to another team.
    fn regroup_for(&mut self, id: u64, observation: &Observation, now: Ms) {
        let team = self
            .teams
            .of(&observation.subject, observation.monitor.as_ref());
        let known = self.header(id).and_then(|header| header.team.as_ref());
        if known.is_some_and(|known| *known != team) {
            self.regroup(id, now);
        }
    }

    /// Removes a subject from its incident. Its row remains as a record.
    pub(super) fn leave(&mut self, observation: &Observation, state: MemberState, now: Ms) {
        let subject = &observation.subject;
        let Some((id, member)) = self.member(subject) else {
            return;
        };
        let mut member = member.clone();
        // A pause or a deletion does not undo a recovery. It only ends the wait for a relapse.
        let has_recovered = member.has_recovered(observation.at) && state != MemberState::Moved;
        if has_recovered {
            member.leave(MemberState::Recovered, observation.at);
            member.is_superseded = true;
        } else {
            member.leave(state, observation.at);
        }
        self.memberships.remove(subject);
        if self.header(id).is_some_and(|h| h.resolved_at.is_none()) {
            self.log(id, entry(TimelineEvent::Left, observation, &member));
        }
        self.put_member(id, &subject.name, member);
        let text = if has_recovered {
            format!("The problem had ended before the monitor was {state}")
        } else {
            format!("No affected monitor is left: the last one was {state}")
        };
        self.evaluate(id, &text, now);
    }

    /// Updates the parts of a header that summarise the members.
    fn absorb(&mut self, id: u64, update: &Update, onset: Onset, now: Ms) {
        let seen = &update.observation;
        let shown = self.record(id).and_then(|record| record.current_evidence());
        let is_shown = shown.is_none_or(|shown| shown.monitor == seen.subject.member_name());
        self.edit(id, now, |header| {
            if header.common_hosting.as_deref() != Some(seen.hosting()) {
                header.common_hosting = None;
            }
            header.absorb_evidence(update, is_shown);
            header.absorb_deploy(seen, onset, now);
        });
    }
}

impl Header {
    /// Keeps the worst evidence, and any later one. `is_shown` is whether that is about the observed member.
    fn absorb_evidence(&mut self, update: &Update, is_shown: bool) {
        let seen = &update.observation;
        let is_worst = self.evidence.as_ref().is_none_or(|known| {
            let (old, new) = (rank(known.verdict.known().copied()), rank(seen.verdict));
            new > old || new == old && known.monitor == seen.subject.member_name()
        });

        if is_worst && seen.evidence.is_some() {
            self.evidence.clone_from(&seen.evidence);
            self.later_evidence = None;
        } else if is_shown && !update.lacks_evidence() {
            self.later_evidence.clone_from(&seen.evidence);
        }
    }

    /// Keeps the deploy that most likely caused the incident.
    fn absorb_deploy(&mut self, seen: &Observation, onset: Onset, now: Ms) {
        // A deploy during a failure that merely continues is more likely its fix than its cause.
        let failed_at = match onset {
            Onset::Continues => self.latest_failure(),
            Onset::Returns => *self.failed_at.insert(now),
            Onset::New => now,
        };
        let Some(deploy) = &seen.deploy else {
            return;
        };

        // An alert names the deploy of the monitor that raised it, even if another is later.
        let has_raised = onset == Onset::New && self.raised_at >= now;
        let other = self
            .deploy
            .take_if(|known| has_raised && known.monitor != deploy.monitor);
        self.offer_deploy(deploy, failed_at);
        self.deploy = self.deploy.take().or(other);
    }
}

pub(super) fn entry(event: TimelineEvent, observation: &Observation, member: &Member) -> Entry {
    let is_monitor = member.monitor.is_some();
    Entry {
        monitor: is_monitor.then(|| observation.subject.member_name().to_owned()),
        verdict: observation.verdict.filter(|_| is_monitor),
        ..Entry::new(event, &observation.text, observation.at)
    }
}
