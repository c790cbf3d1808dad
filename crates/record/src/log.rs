//! What the users of one monitor's target experienced, over time.

mod days;
mod faults;
mod migration;
mod recovery;
mod steps;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use assessment::{Assessment, Cause, Closure};
use model::verdict::Verdict;
use serde::{Deserialize, Serialize};
use verdict::{AccessHistory, Ms, Transition, is_past_outage};

use crate::{Service, Share};
pub use days::{Day, DayNumber};
pub(crate) use faults::{Counted, Fault};
pub use migration::PageLog;

/// A change of a monitor's public state. This is a stored format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// When the change was declared.
    pub at: Ms,
    /// When the evidence for the previous state ended, which can be earlier.
    pub from: Ms,
    /// The new state.
    pub service: Service,
    /// The first failed probe, if it precedes `from`. That time keeps its own state in the history. For
    /// missing data after a failure, it is the end of the last result, and replaces `from` when it is read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub began: Option<Ms>,
}

impl Entry {
    /// Creates an entry that no earlier failure precedes.
    #[must_use]
    pub const fn new(at: Ms, from: Ms, service: Service) -> Self {
        Self {
            at,
            from,
            service,
            began: None,
        }
    }
}

/// What the stored probes show about a period. This is a stored format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measurement {
    pub(crate) period: Range<Ms>,
    /// The state, if the period had no verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) fill: Option<Service>,
    /// The share of the period that uptime loses.
    pub(crate) loss: Share,
    /// The share of each region's probes that failed in any way. Regions without a failure are omitted.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) regions: BTreeMap<String, Share>,
}

impl Measurement {
    /// Returns whether it gives a state to some time after `at`.
    #[must_use]
    pub const fn fills_after(&self, at: Ms) -> bool {
        self.fill.is_some() && self.period.end > at
    }
}

/// The part of a log that belongs to no day. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Head {
    /// The latest transition's verdict and the start of that verdict. `None` after a deletion.
    latest: Option<(Verdict, Ms)>,
    pub(crate) access: AccessHistory,
    /// The run of the clock that the log has reached, and when it began.
    run: usize,
    run_start: Ms,
    /// The entries that lie in the future since the clock was set back, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ahead: Vec<Entry>,
    /// Until when those entries apply.
    ahead_until: Ms,
    /// The fault that continues.
    #[serde(skip_serializing_if = "Option::is_none")]
    fault: Option<Fault>,
    /// Since when the shares of faults remain to be measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    unmeasured_since: Option<Ms>,
    /// The time before this keeps the figures of an earlier release.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) kept_until: Option<Ms>,
    /// The days that have a row with entries, and those whose row has none.
    days: BTreeSet<DayNumber>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    other_days: BTreeSet<DayNumber>,
}

impl Head {
    /// Returns whether the log ends with a monitor that exists.
    #[must_use]
    pub const fn is_open(&self) -> bool {
        self.latest.is_some()
    }

    /// Returns since when the shares of faults remain to be measured.
    #[must_use]
    pub const fn unmeasured_since(&self) -> Option<Ms> {
        self.unmeasured_since
    }
}

/// The history of a monitor's name, or some days of it. It outlives the monitor.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Log {
    pub(crate) head: Head,
    /// The contents of the days that were read.
    pub(crate) body: Day,
}

impl Log {
    /// Returns the part that belongs to no day.
    #[must_use]
    pub const fn head(&self) -> &Head {
        &self.head
    }

    /// Applies the monitor's next transition, including those of a pause.
    pub fn handle_transition(&mut self, transition: &Transition) {
        if disproves_outage(transition) {
            self.confine_latest_outage(transition.at);
        }

        let it = Assessment::of(transition);
        let (at, service) = (transition.at, it.response().service);
        let is_edited = it.closure == Some(Closure::Edited);
        if it.cause == Cause::Repaired {
            let end = if is_edited {
                Service::Unmonitored
            } else {
                Service::Up
            };
            self.end_failure_in_maintenance(at, it.recovery.map_or(at, |it| it.at), end);
        } else if is_edited {
            // The former probe is no longer made, which closes its outage.
            self.push(at, at, Service::Unmonitored);
        } else if let Some(recovery) = it.recovery {
            self.end_failure(at, recovery, service);
        }
        self.push(at, it.since.min(at), service);
        if let Some(recovery) = it.recovery {
            self.end_outage_with_its_probes(recovery);
        }
        if it.cause == Cause::NoVerdict {
            self.note_last_result(at, it.since);
        }
        self.follow_fault(transition, &it);
        self.head.latest = Some((transition.verdict, transition.since));
        if is_past_outage(transition) {
            let from = it.since.min(transition.since);
            self.body.late.push(from..transition.since);
        }
    }

    /// Returns the earliest time that a transition can change.
    #[must_use]
    pub fn reach_of(transition: &Transition) -> Ms {
        if disproves_outage(transition) {
            return 0;
        }
        let it = Assessment::of(transition);
        let recovery = it
            .recovery
            .map(|it| it.failed_since.or(it.unprobed_since).unwrap_or(it.at));
        recovery.unwrap_or(transition.at).min(it.since)
    }

    /// Records that the latest outage affected only some places.
    fn confine_latest_outage(&mut self, now: Ms) {
        let entries = &mut self.body.entries;
        let Some(index) = entries.iter().rposition(|it| it.service == Service::Down) else {
            return;
        };
        let period = entries[index].from..entries.get(index + 1).map_or(now, |next| next.from);
        entries[index].service = Service::Partial;
        entries.dedup_by_key(|entry| entry.service);
        self.body.late.retain(|late| late.end <= period.start);
        self.add_regional_fault(period);
    }

    /// Applies what incidents have concluded about refusals.
    pub fn handle_access(&mut self, history: &AccessHistory) {
        self.head.access.merge(history);
    }

    /// Records that the monitor no longer exists.
    pub fn handle_deletion(&mut self, now: Ms) {
        self.push(now, now, Service::Unmonitored);
        self.end_fault(now);
        self.plan_maintenance(now, &[]);
        self.head.access.end(now);
        self.head.access.set_challenged(false, now);
        self.head.latest = None;
    }

    /// Replaces the planned maintenance after `since` with `periods`, which are in order.
    pub fn plan_maintenance(&mut self, since: Ms, periods: &[Range<Ms>]) {
        let known = &mut self.body.maintenance;
        known.retain_mut(|period| {
            period.end = period.end.min(since);
            !period.is_empty()
        });
        for period in periods {
            match known.last_mut().filter(|last| last.end >= period.start) {
                Some(last) => last.end = last.end.max(period.end),
                None => known.push(period.clone()),
            }
        }
    }

    /// Returns the entry for the present verdict and its start, if its transition is still to come.
    pub(crate) fn unstored(&self, (verdict, since): (Verdict, Ms)) -> Option<Entry> {
        if self.head.latest.is_some_and(|(_, known)| known >= since) {
            return None;
        }
        self.next(since, since, Service::of_verdict(verdict))
    }

    /// Returns the entry for a new state, or `None` if the state is unchanged.
    fn next(&self, at: Ms, evidence_ended: Ms, service: Service) -> Option<Entry> {
        let (last, run_start) = (self.body.entries.last(), self.head.run_start);
        let previous = last.map_or(Service::Unmonitored, |last| last.service);
        // A clock that was set back must not reorder the entries.
        let earliest = last.map_or(0, |last| last.at).max(run_start);
        let from = match last {
            Some(last) if takes_time_from(service, previous) => {
                evidence_ended.max(last.from).max(run_start)
            }
            Some(_) | None => at.max(earliest),
        };

        let mut entry = Entry::new(at.max(earliest), from, service);
        // Failures during maintenance were announced, and are not part of the outage after it.
        if service.is_failing() && previous != Service::Maintenance {
            entry.began = Some(evidence_ended.max(run_start)).filter(|began| *began < from);
        }
        (previous != service).then_some(entry)
    }

    fn push(&mut self, at: Ms, evidence_ended: Ms, service: Service) {
        // Late failures can fill all the time that had no data.
        if let [.., before, unseen] = self.body.entries[..]
            && unseen.service == Service::Unseen
            && evidence_ended.max(self.head.run_start) <= unseen.from
            && service.is_failing()
            && (before.service == service || takes_time_from(service, before.service))
        {
            self.body.entries.pop();
        }

        let next = self.next(at, evidence_ended, service);
        self.body.entries.extend(next);
    }
}

fn disproves_outage(transition: &Transition) -> bool {
    !transition.evidence.explanations.reached_by.is_empty()
}

/// Returns whether a state begins with its first evidence, which can lie in the time of the previous one.
fn takes_time_from(service: Service, previous: Service) -> bool {
    previous.is_serving() && !service.is_serving()
        || previous == Service::Unseen && service.is_failing()
        || (previous, service) == (Service::Partial, Service::Down)
}
