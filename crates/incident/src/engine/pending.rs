//! The problems that are waiting out their delay.

use api_types::incidents::MemberState;
use assessment::Cause;

use super::inhibitions::{self, BY_EXPIRY};
use super::timers::Timer;
use super::{Engine, Track};
use crate::update::Update;
use crate::{Condition, MINUTE, Ms, Observation, Signal, Subject};

/// A scan, which may defer a warning again, comes within this time.
const UNTIL_NEXT_SCAN: Ms = MINUTE / 2;

/// A problem that opens an incident if it lasts until `due`.
#[derive(Debug, Clone)]
pub(super) struct Pending {
    pub(super) due: Ms,
    /// A [`Track`] stores only its observation.
    pub(super) update: Box<Update>,
    /// Whether the monitor ignores the problem, which then stays pending.
    pub(super) is_ignored: bool,
}

impl Pending {
    fn new(due: Ms, update: Update) -> Self {
        Self {
            due,
            update: Box::new(update),
            is_ignored: false,
        }
    }

    pub(super) fn track(&self) -> Track {
        Track::Pending {
            due: self.due,
            observation: Box::new(self.update.observation.clone()),
        }
    }
}

impl Engine {
    /// Adds the stored state of a subject outside incidents.
    pub fn restore_track(&mut self, subject: Subject, track: Track) {
        let Track::Pending { due, observation } = track;
        self.timers.insert((due, Timer::Open(subject.clone())));
        self.pending
            .insert(subject, Pending::new(due, (*observation).into()));
    }

    /// Gives a pending problem the assessment and the facts of a new reading of its own transition.
    pub fn restore_facts(&mut self, mut update: Update) {
        let seen = &update.observation;
        if let Some(pending) = self.pending.get_mut(&seen.subject)
            && let Some((old, new)) = pending.update.observation.condition().zip(seen.condition())
            && old.details == new.details
        {
            update.observation.clone_from(&pending.update.observation);
            *pending.update = update;
        }
    }

    /// Returns the problems and relapses that are waiting, each with the time at which it alerts.
    pub fn openings(&self) -> impl Iterator<Item = (&Subject, Ms)> {
        let pending = self
            .pending
            .iter()
            .map(|(subject, pending)| (subject, pending.due));
        let relapses = self.timers.iter().filter_map(|(_, timer)| {
            let Timer::Member(subject) = timer else {
                return None;
            };
            Some((subject, self.member(subject)?.1.relapse?.1))
        });
        pending.chain(relapses)
    }

    /// Prevents a problem or relapse that is waiting from alerting before `at`.
    pub fn defer_opening(&mut self, subject: &Subject, at: Ms) {
        if let Some(pending) = self.pending.get(subject).filter(|pending| pending.due < at) {
            self.put_pending(Pending {
                due: at,
                ..pending.clone()
            });
        }

        if let Some((since, due)) = self.member(subject).and_then(|(_, member)| member.relapse)
            && due < at
        {
            self.update_member(subject, |member| member.relapse = Some((since, at)));
        }
    }

    /// Holds back the warning about a slow server, because its latest probes are fast.
    pub(super) fn defer_slowness(&mut self, subject: &Subject, now: Ms) {
        let pending = self.pending.get(subject);
        if pending.is_some_and(|pending| pending.update.assessment.cause == Cause::Latency) {
            self.defer_opening(subject, now + UNTIL_NEXT_SCAN);
        }
    }

    pub(crate) fn pending(&self) -> impl Iterator<Item = &Observation> {
        self.pending
            .values()
            .map(|pending| &pending.update.observation)
    }

    /// Starts or continues the delay of a problem that does not open an incident at once.
    pub(super) fn postpone(&mut self, mut update: Update) {
        let observation = &mut update.observation;
        let Signal::Failing(condition) = &mut observation.signal else {
            return;
        };

        let mut due = observation.at + condition.delay;
        if update.assessment.cause == Cause::Latency {
            // The verdict has waited for several slow probes already.
            due = (condition.since + condition.delay).clamp(observation.at, due);
        }
        if let Some(running) = self.pending.get(&observation.subject)
            && !running.is_ignored
            && !BY_EXPIRY.applies(self, &running.update, observation.at)
            && let Some(previous) = running.update.observation.condition()
            && previous.delay == condition.delay
            && previous.details.is_about_tools() == condition.details.is_about_tools()
        {
            due = running.due;
            condition.since = previous.since;
        }

        self.put_pending(Pending::new(due, update));
    }

    pub(super) fn open_pending(&mut self, subject: &Subject, fired: Ms, now: Ms) {
        let pending = self.pending.get(subject);
        let Some(pending) = pending.filter(|pending| pending.due == fired).cloned() else {
            return;
        };
        let update = &pending.update;
        let Some(condition) = update.observation.condition() else {
            return;
        };

        if pending.is_ignored
            || inhibitions::ALL
                .iter()
                .any(|rule| rule.applies(self, update, now))
        {
            let due = now + condition.delay.max(MINUTE);
            return self.put_pending(Pending { due, ..pending });
        }

        if let Some(due) = self.awaited_recovery(subject, condition) {
            return self.put_pending(Pending { due, ..pending });
        }

        self.fail(update, now);
    }

    /// Returns when the subject's recovery from a more severe problem settles. Before that, `condition`
    /// would continue the alert of that problem, with its severity.
    fn awaited_recovery(&self, subject: &Subject, condition: &Condition) -> Option<Ms> {
        let (_, member) = self.member(subject)?;
        let is_lesser = condition.severity < member.severity && !condition.keeps_severity;
        if is_lesser && member.state == MemberState::Recovered {
            member.settles_at
        } else {
            None
        }
    }

    /// Returns whether the subject had a pending problem.
    pub(super) fn cancel_pending(&mut self, subject: &Subject) -> bool {
        let existed = self.pending.remove(subject).is_some();
        if existed {
            self.dirty.tracks.insert(subject.clone());
        }
        existed
    }

    fn put_pending(&mut self, pending: Pending) {
        let subject = pending.update.observation.subject.clone();
        self.dirty.tracks.insert(subject.clone());
        self.timers
            .insert((pending.due, Timer::Open(subject.clone())));
        self.pending.insert(subject, pending);
    }
}
