//! Follows a clock that was set back. Timers would otherwise be late by the size of the step.

use super::Engine;
use super::pending::Pending;
use super::timers::Timer;
use crate::{Ms, Signal};

/// How far ahead of the clock a time may be. The replicas of a cluster differ a little.
const MAX_SKEW: Ms = 10_000;

impl Engine {
    /// Moves back the times of every problem whose latest change lies after `now`.
    pub fn rewind(&mut self, now: Ms) {
        for (
            subject,
            Pending {
                due, observation, ..
            },
        ) in &mut self.pending
        {
            if observation.at > now + MAX_SKEW {
                *due = due.saturating_sub(observation.at - now);
                observation.at = now;
                if let Signal::Failing(condition) = &mut observation.signal {
                    condition.since = condition.since.min(now);
                }
                self.timers.insert((*due, Timer::Open(subject.clone())));
                self.dirty.tracks.insert(subject.clone());
            }
        }
        let ahead = self
            .records()
            .filter(|it| it.header.updated_at > now + MAX_SKEW);
        for record in Vec::from_iter(ahead.cloned()) {
            let (id, step) = (record.header.id, record.header.updated_at - now);
            let shift = |at: &mut Ms| {
                if *at > now {
                    *at = at.saturating_sub(step);
                }
            };
            for (name, mut member) in record.members {
                member.times().for_each(shift);
                if let Some(response) = &mut member.response {
                    shift(&mut response.at);
                    response.snoozed_until.iter_mut().for_each(shift);
                }
                self.put_member(id, &name, member);
            }
            // `opened_at` is part of an alert's key, and another `raised_at` would page again.
            self.edit(id, now, |it| {
                let always = [&mut it.since, &mut it.updated_at, &mut it.join_until];
                let optional = [
                    &mut it.failed_at,
                    &mut it.resolved_at,
                    &mut it.cleared_at,
                    &mut it.snoozed_until,
                ];
                always
                    .into_iter()
                    .chain(optional.into_iter().flatten())
                    .for_each(shift);
                it.storm.iter_mut().for_each(|it| shift(&mut it.alerted_at));
                it.acknowledged.iter_mut().for_each(|(at, _)| shift(at));
            });
            let current = self.incidents.get_mut(&id).into_iter();
            for (number, entry) in current.flat_map(|it| &mut it.record.timeline) {
                shift(&mut entry.at);
                self.dirty.entries.insert((id, *number));
            }
            self.schedule_end(id);
            self.schedule_storm_alert(id);
        }
    }
}
