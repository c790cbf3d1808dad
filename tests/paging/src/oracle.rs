//! Checks the promises against the injected truth and what the destinations hold.
//!
//! The oracle uses none of Parallax's code or state. Besides the truth and the destinations, it
//! sees only what a person would: the heartbeat, the warnings about routes, the incident on which
//! somebody acts, a gate's answer, the SLO's figures and the status page. Every deadline starts only when Parallax could have met it.

mod alerts;
mod episodes;
mod figures;
mod mesh;
mod messages;
mod noise;
mod public;
mod releases;
mod safety;
mod tools;
mod unseen;
mod violation;
mod watch;

use std::collections::BTreeMap;

use crate::destinations::{Monitors, Service};
use crate::history::{Channel, Destination, Receiver, Route, Step, Target};
use crate::truth::Truth;
use crate::world::Report;
use crate::{MINUTE, Ms, SECOND, START};
use figures::Ledger;
pub(crate) use figures::SloFigures;
use public::Visitor;
use releases::Releases;
pub use violation::{Promise, Violation};
use watch::Watch;

/// How long after its repair a destination may still wait for a retry.
const RETRY_ALLOWANCE: Ms = 2 * MINUTE;

/// How long a failing incident that a person resolved stays silent by default.
const DEFAULT_SNOOZE: Ms = 5 * MINUTE;

/// What a person does to an incident.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Silence {
    Acknowledged,
    /// With the snooze, if the person chose one.
    Resolved(Option<Ms>),
}

/// What the oracle remembers about a destination.
#[derive(Debug, Clone, Copy, Default)]
struct Outlet {
    /// From when the destination must be up to date. `Ms::MAX` while it is broken.
    ready_at: Ms,
    /// When the destination was last repaired.
    repaired_at: Ms,
    /// When a request first failed, since the destination broke or its channel was edited.
    failing_since: Option<Ms>,
    /// The latest [`Service::failed_at`].
    failed_at: Option<Ms>,
    /// When a channel last pointed here.
    used_at: Ms,
    /// The channels that have ever pointed here, as bits.
    channels: u8,
    /// Pages about availability.
    pages: u32,
}

#[derive(Debug)]
pub(crate) struct Oracle {
    pub(crate) steps: usize,
    pub(crate) report: Report,
    /// The first violation that was not a safety failure.
    pub(crate) first_violation: Option<Violation>,
    /// By monitor and channel, the running time for which an outage has had no critical alert.
    unpaged: [[Ms; 4]; 8],
    watches: Vec<Watch>,
    releases: Vec<Releases>,
    visitor: Visitor,
    ledger: Ledger,
    gaps: [unseen::Gap; 8],
    changes: [tools::Change; 8],
    episodes: [episodes::Episodes; 8],
    /// When a destination first showed each incident.
    first_shown: BTreeMap<Option<u64>, Ms>,
    outlets: [Outlet; Destination::COUNT],
    /// Since when the coordinator has been running. `Ms::MAX` while it is not.
    running_since: Ms,
    /// When an agent or a channel last had a fault.
    troubled_at: Option<Ms>,
    /// Since when too few agents have been connected to see an outage.
    blind_since: Option<Ms>,
    /// When a step last happened, or a target last changed by itself.
    changed_at: Ms,
    /// When channels or routes were last edited.
    configured_at: Ms,
    /// When a monitor was last edited.
    edited_at: Ms,
    /// The number of pages that the steps so far can justify for one channel.
    page_budget: u32,
}

/// Returns whether an outage of a monitor is routed to a channel at
/// once. Without a route for incidents, every channel receives it, except a chat that a
/// route dedicates to gates.
fn is_routed(truth: &Truth, monitor: usize, channel: Channel) -> bool {
    let has = |route: Route| truth.routes[route as usize];
    let team = truth.monitors[monitor].team;
    let has_pager = truth.channels[..Channel::Chat as usize]
        .iter()
        .any(Option::is_some);
    let is_dedicated = channel == Channel::Chat && has(Route::Rollback) && has_pager;
    let is_default =
        !(has(Route::TeamA) || has(Route::TeamB) || has(Route::Everything) || is_dedicated);
    let is_teams = has(team) && team.channel() == channel;
    truth.destination(channel).is_some()
        && (is_default || (has(Route::Everything) && channel == Channel::Chat) || is_teams)
}

/// Returns whether a channel gets a monitor's critical incidents because no route matches them.
fn is_fallback(truth: &Truth, monitor: usize, channel: Channel) -> bool {
    let is_matched = Channel::ALL
        .into_iter()
        .any(|other| is_routed(truth, monitor, other));
    let has_chat = truth.destination(Channel::Chat).is_some();
    !is_matched && truth.destination(channel).is_some() && (channel == Channel::Chat || !has_chat)
}

/// Returns whether an unacknowledged outage of a monitor escalates to a channel.
fn is_escalated(truth: &Truth, monitor: usize, channel: Channel) -> bool {
    let has_route = truth.routes[truth.monitors[monitor].team as usize];
    channel == Channel::Manager && truth.escalates() && has_route
}

impl Oracle {
    pub(crate) fn new(truth: &Truth) -> Self {
        let mut oracle = Self {
            steps: 0,
            report: Report::default(),
            first_violation: None,
            unpaged: Default::default(),
            watches: truth.watched().iter().map(|_| Watch::default()).collect(),
            releases: truth.monitors.iter().map(|_| Releases::default()).collect(),
            visitor: Visitor::default(),
            ledger: Ledger::default(),
            gaps: Default::default(),
            changes: Default::default(),
            episodes: Default::default(),
            first_shown: BTreeMap::new(),
            outlets: Default::default(),
            running_since: START,
            troubled_at: None,
            blind_since: None,
            changed_at: START,
            configured_at: START,
            edited_at: START,
            page_budget: 0,
        };
        oracle.observe(truth, START);
        oracle
    }

    fn violation(
        &self,
        promise: Promise,
        rule: &'static str,
        subject: String,
        now: Ms,
    ) -> Violation {
        Violation {
            promise,
            rule,
            subject,
            second: (now - START) / SECOND,
            steps: self.steps,
            is_safety_failure: false,
        }
    }

    /// Records a step that has been applied to the truth.
    pub(crate) fn handle_step(&mut self, step: Step, truth: &Truth, now: Ms) {
        // A restart that directly follows another change can be one longer failure.
        let is_restart = matches!(step, Step::Set(_, Target::Flapping(..)));
        self.page_budget += u32::from(is_restart && now < self.changed_at + 15 * SECOND);
        self.page_budget += noise::page_budget(step, truth);
        if matches!(
            step,
            Step::Pause(..) | Step::Create(_) | Step::Delete(_) | Step::Relabel(_)
        ) {
            self.edited_at = now;
        }
        if matches!(
            step,
            Step::Point(..) | Step::DeleteChannel(_) | Step::SetRoute(..)
        ) {
            self.configured_at = now;
        }
        // An agent that returns is counted together with those that are not known to be gone yet.
        if matches!(step, Step::Return(_) | Step::ReplaceAgents) {
            self.blind_since = None;
        }
        if let Step::Point(_, destination) = step {
            self.outlets[destination.index()].failing_since = None;
        }
        self.observe(truth, now);
    }

    pub(crate) fn has_worked(&self, monitor: usize) -> bool {
        self.watches.get(monitor).is_none_or(|it| it.has_worked)
    }

    /// Records that the truth has changed.
    pub(crate) fn observe(&mut self, truth: &Truth, now: Ms) {
        self.changed_at = now;
        self.ledger.handle_change(now);
        self.update(truth, now);
    }

    fn update(&mut self, truth: &Truth, now: Ms) {
        self.running_since = if truth.is_running {
            self.running_since.min(now)
        } else {
            Ms::MAX
        };

        for (index, watch) in self.watches.iter_mut().enumerate() {
            watch.update(truth, index, now);
        }
        self.update_gaps(truth, now);
        self.update_changes(truth, now);
        self.update_mesh(truth, now);
        self.update_episodes(truth, now);
    }

    /// Returns the monitors for which the person behind `responder` answers: those that reach their
    /// pager. In a setup too large to be watched, that is all of them.
    pub(crate) fn own(&self, truth: &Truth, responder: Channel) -> Monitors {
        let pager = truth.destination(responder);
        let is_other = |watch: &Watch| pager.is_none_or(|it| watch.routed_at[it.index()] == 0);
        let others = self.watches.iter().enumerate().filter(|it| is_other(it.1));
        others.fold(Monitors::MAX, |own, (index, _)| own & !(1 << index))
    }

    /// Records that the person behind `responder` silenced an incident whose page listed `shown`.
    pub(crate) fn handle_silence(
        &mut self,
        truth: &Truth,
        responder: Channel,
        silence: Silence,
        shown: Monitors,
        now: Ms,
    ) {
        let silenced = shown & self.own(truth, responder);
        for (index, watch) in self.watches.iter_mut().enumerate() {
            match silence {
                _ if silenced >> index & 1 == 0 => {}
                Silence::Acknowledged => watch.acknowledge(truth, index, now),
                Silence::Resolved(snooze) => {
                    watch.snooze(now + snooze.unwrap_or(DEFAULT_SNOOZE), now);
                }
            }
        }
    }

    /// Checks every promise. Call this after each step and each request, and every few seconds.
    pub(crate) fn check(
        &mut self,
        truth: &Truth,
        services: &mut [Service],
        now: Ms,
    ) -> Result<(), Violation> {
        self.update(truth, now);
        for service in &mut *services {
            self.update_outlet(truth, service, now);
            for notice in std::mem::take(&mut service.notices) {
                self.run(|it| {
                    it.check_notice(truth, service.destination, &notice, now)?;
                    it.check_change_notice(service.destination, &notice, now)?;
                    it.check_episode(truth, service.destination, &notice, now)
                })?;
            }
        }
        self.run(|it| it.check_destinations(truth, services, now))
    }

    fn check_destinations(
        &mut self,
        truth: &Truth,
        services: &[Service],
        now: Ms,
    ) -> Result<(), Violation> {
        if self.watches.is_empty() {
            return Ok(());
        }
        for channel in Channel::ALL {
            let Some(destination) = truth.destination(channel) else {
                continue;
            };
            for monitor in 0..self.watches.len() {
                self.check_alert(truth, monitor, channel, &services[destination.index()], now)?;
            }
        }
        for service in services {
            self.check_leftovers(truth, service, now)?;
        }
        self.check_changes(truth, now)?;
        self.check_gaps(truth, services, now)?;
        self.check_failing_channels(truth, services, now)
    }

    /// Checks the status page and the gates. Call this every few seconds.
    pub(crate) fn check_outputs(&self, truth: &Truth, now: Ms) -> Result<(), Violation> {
        self.check_components(truth, now)?;
        self.check_endings(truth, now)?;
        self.check_gates(truth, now)
    }

    fn update_outlet(&mut self, truth: &Truth, service: &Service, now: Ms) {
        let outlet = &mut self.outlets[service.destination.index()];
        for channel in Channel::ALL {
            if truth.destination(channel) == Some(service.destination) {
                outlet.used_at = now;
                outlet.channels |= 1 << channel as usize;
            }
        }
        if std::mem::replace(&mut outlet.failed_at, service.failed_at) != service.failed_at {
            if matches!(service.receiver, Receiver::Limited(_)) {
                outlet.ready_at = now + RETRY_ALLOWANCE;
            } else {
                outlet.failing_since.get_or_insert(now);
            }
        }
        if service.is_broken() {
            outlet.ready_at = Ms::MAX;
        } else if outlet.ready_at == Ms::MAX {
            let waits = |at: Ms| at >= outlet.repaired_at || now < at + RETRY_ALLOWANCE;
            let waits = outlet.failed_at.is_some_and(waits);
            outlet.ready_at = now + if waits { RETRY_ALLOWANCE } else { 0 };
            (outlet.repaired_at, outlet.failing_since) = (now, None);
        }
        // Parallax cannot know of a repair before it has something to send.
        if now < outlet.ready_at || (service.has_failed_last && outlet.used_at == now) {
            self.troubled_at = Some(now);
        }
    }

    /// Returns since when Parallax has been able to keep a destination up to date.
    fn reachable_since(&self, destination: Destination) -> Ms {
        let outlet = &self.outlets[destination.index()];
        outlet.ready_at.max(self.running_since)
    }
}

/// Returns whether `duration` has passed since `start`, which can be `Ms::MAX` for never.
const fn has_lasted(start: Ms, duration: Ms, now: Ms) -> bool {
    start.saturating_add(duration) <= now
}
