//! The changes that happen when time passes.

use api_types::incidents::{MemberState, TimelineEvent};

use super::{Engine, Track};
use crate::{DRILL_DURATION, Entry, Header, Ms, REOPEN_WINDOW, Subject};

/// Something that may be due.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Timer {
    /// A pending problem opens an incident.
    Open(Subject),
    /// A member's recovery or lower severity takes effect.
    Settle(Subject),
    /// A drill resolves, or a resolved incident becomes final.
    End(u64),
}

impl Engine {
    /// Returns when [`Self::handle_timeout`] should be called next.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Ms> {
        self.timers.first().map(|(due, _)| *due)
    }

    /// Applies the changes that are due at `now`.
    pub fn handle_timeout(&mut self, now: Ms) {
        while self.poll_timeout().is_some_and(|due| due <= now)
            && let Some((due, timer)) = self.timers.pop_first()
        {
            match timer {
                Timer::Open(subject) => self.open_pending(&subject, due, now),
                Timer::Settle(subject) => self.settle(&subject, due, now),
                Timer::End(id) => self.end(id, due, now),
            }
        }
    }

    /// Prevents the problems that are waiting out their delay from opening an incident before `at`.
    pub fn defer_openings(&mut self, at: Ms) {
        for (subject, track) in &mut self.tracks {
            if let Track::Pending { due, .. } = track
                && *due < at
            {
                *due = at;
                self.timers.insert((at, Timer::Open(subject.clone())));
                self.dirty.tracks.insert(subject.clone());
            }
        }
    }

    pub(super) fn schedule_end(&mut self, id: u64) {
        if let Some(due) = self.header(id).and_then(ends_at) {
            self.timers.insert((due, Timer::End(id)));
        }
    }

    fn open_pending(&mut self, subject: &Subject, fired: Ms, now: Ms) {
        if let Some(Track::Pending { due, observation }) = self.tracks.get(subject)
            && *due == fired
        {
            let observation = observation.clone();
            self.fail(&observation, now);
        }
    }

    fn settle(&mut self, subject: &Subject, fired: Ms, now: Ms) {
        let member = self.member(subject);
        let Some((id, member)) = member.filter(|(_, m)| m.settles_at == Some(fired)) else {
            return;
        };
        let mut member = member.clone();
        member.settles_at = None;
        if member.state == MemberState::Failing {
            member.severity = member.observed_severity;
        }
        self.put_member(id, &subject.name, member);
        self.edit(id, now, |_| {});
        self.evaluate(id, "The problem has been absent for 60 s", now);
    }

    fn end(&mut self, id: u64, fired: Ms, now: Ms) {
        let Some(header) = self.header(id).filter(|h| ends_at(h) == Some(fired)) else {
            return;
        };
        if header.resolved_at.is_none() {
            let entry = Entry::new(TimelineEvent::Resolved, "The drill is over", now);
            self.close(id, entry);
        } else {
            self.finalise(id);
        }
    }
}

fn ends_at(header: &Header) -> Option<Ms> {
    let drill = header.is_drill.then_some(header.opened_at + DRILL_DURATION);
    let reopening = header.resolved_at.map(|at| at + REOPEN_WINDOW);
    reopening.or(drill).filter(|_| !header.is_final)
}
