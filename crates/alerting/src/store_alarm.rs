//! Tells the channels that the store cannot be written. Every other alert needs a write first, so
//! this one has an engine and an outbox of its own, which are never stored.

use std::sync::Arc;

use api_types::incidents::{IncidentKind, IncidentSeverity};
use incident::{Condition, MINUTE, Ms, Observation, Signal, Subject, Write};
use notify::outbox::Dispatch;
use notify::{Attempt, UNSTORED_INCIDENT};
use resource::ResourceSet;

use crate::findings::warning;
use crate::pager::Pager;
use crate::tracker::Tracker;

/// How long writes may be rejected. After 30 s of I/O errors, the coordinator exits.
const REJECTION_DELAY: Ms = 15_000;
/// How long writes may be stalled. It allows for a busy disk and for a database's failover.
const STALL_DELAY: Ms = MINUTE;
const TITLE: &str = "Parallax cannot page, because it cannot write to its store";
/// Maximum number of failing monitors that the title names.
const MAX_NAMES: usize = 3;

/// The result of one check of the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreHealth {
    /// Writes succeed.
    Writable,
    /// The embedded store returns errors.
    Rejecting,
    /// Writes do not complete, for a reason that may pass by itself.
    Stalled,
}

/// The alert about the store. It is routed like any critical `mesh` incident.
#[derive(Debug)]
pub struct StoreAlarm {
    tracker: Tracker,
    pager: Pager,
    resources: Arc<ResourceSet>,
}

impl Default for StoreAlarm {
    fn default() -> Self {
        let resources = Arc::default();
        Self {
            tracker: Tracker::default(),
            pager: Pager::new(Arc::clone(&resources), None),
            resources,
        }
    }
}

impl StoreAlarm {
    /// Applies the current channels and routes.
    pub fn handle_resources(&mut self, resources: Arc<ResourceSet>, now: Ms) {
        if !Arc::ptr_eq(&self.resources, &resources) {
            self.resources = Arc::clone(&resources);
            self.pager.handle_resources(resources, now);
        }
    }

    /// Applies a check. `down` are the monitors that have an outage. Call this every few seconds.
    pub fn handle_check(&mut self, health: StoreHealth, down: &[Arc<str>], now: Ms) {
        self.tracker.handle_clock(now);
        self.pager.handle_clock(now);
        let signal = match health {
            StoreHealth::Writable => Signal::Clear,
            StoreHealth::Rejecting => problem(REJECTION_DELAY, down, now),
            StoreHealth::Stalled => problem(STALL_DELAY, down, now),
        };
        let engine = &mut self.tracker.engine;
        let subject = Subject::new(IncidentKind::Mesh, "the store");
        engine.handle(Observation::new(subject, signal, now).into(), now);
        engine.handle_timeout(now);
        let is_change =
            |write: &Write| matches!(write, Write::Header { is_changed, .. } if *is_changed);
        let has_changed = engine.take_writes().iter().any(is_change);
        let latest = engine.record(engine.last_id()).filter(|_| has_changed);
        let incident = latest.map(|record| {
            let mut incident = record.render(|_| true);
            // All alarms share one number, so the outbox must see a later one as a reopening.
            incident.reopened = u32::try_from(incident.id - 1).unwrap_or(u32::MAX);
            incident.id = UNSTORED_INCIDENT;
            if incident.is_resolved() {
                // The monitors that it named may still be down.
                TITLE.clone_into(&mut incident.title);
            }
            (UNSTORED_INCIDENT, Some(incident.into()))
        });
        self.pager
            .handle_incidents(incident, Some(&self.resources), now);
    }

    /// Returns the attempts that may start now.
    pub fn poll_dispatch(&mut self, now: Ms) -> Vec<Dispatch> {
        let outbox = &mut self.pager.outbox;
        outbox.handle_timeout(now);
        drop(outbox.take_writes());
        outbox.poll_dispatch(outbox.mark(), now)
    }

    /// Applies the result of an attempt. `jitter` is a random number from 0 to 1.
    pub fn handle_attempt(&mut self, dispatch: &Dispatch, attempt: Attempt, jitter: f64, now: Ms) {
        self.pager
            .outbox
            .handle_attempt(dispatch, attempt, jitter, now);
    }
}

fn problem(delay: Ms, down: &[Arc<str>], now: Ms) -> Signal {
    let mut title = TITLE.to_owned();
    if !down.is_empty() {
        let names = down[..down.len().min(MAX_NAMES)].join(", ");
        let rest = if down.len() > MAX_NAMES {
            " and others"
        } else {
            ""
        };
        title += &format!(" (down: {names}{rest})");
    }
    let summary = "No incident opens or ends until writes succeed again. Free some space on the \
                   coordinator's disk, or repair its database or its connection to it. Its log has \
                   the error";
    Signal::Failing(Condition {
        severity: IncidentSeverity::Critical,
        delay,
        ..warning("store_unwritable", title, summary, now)
    })
}

#[cfg(test)]
mod tests {
    use resource::Resource;
    use serde_json::{Value, json};

    use super::StoreHealth::{Rejecting, Stalled, Writable};
    use super::*;

    const START: Ms = 1_800_000_000_000;

    /// Plays phases of some seconds each. Returns PagerDuty's events, each with its second.
    fn play(phases: &[(u64, StoreHealth, &[&str])]) -> Vec<(u64, Value)> {
        let spec = json!({ "type": "pagerduty", "routing_key": "k".repeat(32) });
        let channel = Resource::new("pager", serde_json::from_value(spec).unwrap(), START);
        let mut resources = ResourceSet::default();
        resources.channels.insert("pager".into(), channel.into());
        let (mut alarm, mut now, mut events) = (StoreAlarm::default(), START, Vec::new());
        alarm.handle_resources(resources.into(), now);
        for (seconds, health, down) in phases {
            let down = Vec::from_iter(down.iter().copied().map(Arc::from));
            for _ in 0..seconds / 5 {
                alarm.handle_check(*health, &down, now);
                for it in alarm.poll_dispatch(now) {
                    let mut post = |_: &str, body: &Value| {
                        events.push(((now - START) / 1000, body.clone()));
                        Some((202, None))
                    };
                    let attempt = notify::attempt(
                        &it.channel.spec,
                        &it.notification,
                        &it.state,
                        now,
                        &mut post,
                    );
                    alarm.handle_attempt(&it, attempt, 0.5, now);
                }
                now += 5000;
            }
        }
        events
    }

    #[test]
    fn each_lasting_fault_pages_within_two_minutes_and_is_resolved() {
        for health in [Rejecting, Stalled] {
            let events = play(&[(300, health, &[][..]), (500, Writable, &[])].repeat(2));
            let actions = Vec::from_iter(events.iter().map(|it| &it.1["event_action"]));
            assert_eq!(actions, ["trigger", "resolve", "trigger", "resolve"]);
            assert!(events[0].0 < 120 && events[2].0 < 800 + 120, "{events:?}");
            assert_eq!(events[0].1["payload"]["severity"], "critical");
            assert_eq!(events[2].1["dedup_key"], events[3].1["dedup_key"]);
            assert!(!events[0].1.to_string().contains("incident ack"));
        }
    }

    #[test]
    fn a_failover_pages_nobody() {
        assert_eq!(play(&[(45, Stalled, &[]), (300, Writable, &[])]), []);
    }

    #[test]
    fn an_outage_during_the_fault_is_named() {
        let events = play(&[(60, Rejecting, &[]), (60, Rejecting, &["docs"])]);
        assert!(
            events[1].1["payload"]["summary"]
                .to_string()
                .contains("docs")
        );
    }
}
