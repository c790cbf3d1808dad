//! Tells which monitors have a problem that a fresh probe could end.

use std::collections::BTreeSet;

use assessment::Concern;

use super::Engine;
use super::timers::Timer;
use crate::topic::Topic;
use crate::{Ms, Signal, Subject};

/// Returns the monitor of a subject whose problem its probes decide.
fn probed_monitor(subject: &Subject) -> Option<&str> {
    let Topic::Monitor(monitor, concern) = Topic::of(subject) else {
        return None;
    };

    match concern {
        Concern::Verdict
        | Concern::Network(_)
        | Concern::Widgets
        | Concern::ErrorResults
        | Concern::Contract
        | Concern::Expiry => Some(monitor),
        Concern::AgentNetwork
        | Concern::Anomaly
        | Concern::Gap
        | Concern::Slo
        | Concern::Manual => None,
    }
}

impl Engine {
    /// Returns the monitors that have such a problem, even if it is snoozed or has not alerted yet.
    #[must_use]
    pub fn monitors_to_recheck(&self) -> BTreeSet<&str> {
        let subjects = self.memberships.keys().chain(self.pending.keys());
        let open = subjects.filter(|subject| self.is_news(subject, &Signal::Clear));
        open.filter_map(probed_monitor).collect()
    }

    /// Returns each snoozed incident, the end of its snooze, and the members whose problem continues.
    pub fn snoozed(&self) -> impl Iterator<Item = (u64, Ms, Vec<String>)> {
        self.records().filter_map(|record| {
            let until = record.header.snoozed_until?;
            let members = record.members.iter();
            let continuing = members.filter(|(_, member)| member.until.is_none());
            let names = continuing.map(|(name, _)| name.clone());
            Some((record.header.id, until, names.collect()))
        })
    }

    /// Returns the monitors whose problem is snoozed until after `after`, and at most until `until`.
    #[must_use]
    pub fn snoozes_ending(&self, after: Ms, until: Ms) -> BTreeSet<String> {
        let mut subjects = Vec::new();
        for (due, timer) in self.timers.iter().take_while(|(due, _)| *due <= until) {
            match timer {
                _ if *due <= after => {}
                Timer::Snooze(subject) => {
                    let member = self.member(subject).map(|(_, member)| member);
                    if member.is_some_and(|member| member.snoozed_until() == Some(*due)) {
                        subjects.push(subject.clone());
                    }
                }
                Timer::End(id) => {
                    let record = self.record(*id);
                    let snoozed = record.filter(|record| record.header.snoozed_until == Some(*due));
                    subjects.extend(snoozed.into_iter().flat_map(|record| {
                        let names = record.members.keys();
                        names.map(|name| Subject::new(record.header.kind, name))
                    }));
                }
                Timer::Member(_) | Timer::Open(_) | Timer::Storm(_) | Timer::Joiners(_) => {}
            }
        }

        let monitors = subjects.iter().filter_map(probed_monitor);
        monitors.map(str::to_owned).collect()
    }
}
