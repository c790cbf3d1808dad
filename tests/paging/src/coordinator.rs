//! Drives the real cores as the coordinator does, with a store in memory.

mod dispatch;
mod facts;
mod gates;
mod outputs;
mod problems;
mod resources;
mod slos;
mod status_page;
mod store;
mod verdicts;

use std::collections::BTreeMap;
use std::sync::Arc;

use alerting::{Pager, Tracker};
use api_types::incidents::{IncidentKind, MemberState};
use incident::{Author, Engine};
use model::Outcome;
use notify::Attempt;
use notify::outbox::{Dispatch, Table};
use resource::ResourceSet;
use verdict::{Excuse, HostFacts, ProbeResult, SelfTest};

use crate::agents::INCONCLUSIVE;
use crate::destinations::{Monitors, named_monitors};
use crate::flaws::Measurements;
use crate::oracle::Silence;
use crate::truth::Truth;
use crate::{Ms, SECOND, START};
use facts::{Moment, monitor_info, run};
pub(crate) use gates::GateAnswer;
use gates::Gates;
use slos::SloCounter;
use status_page::StatusPage;
use store::{Store, reread};
pub(crate) use verdicts::Request;
use verdicts::Verdicts;

/// An attempt whose result has not reached the outbox yet.
#[derive(Debug)]
pub(crate) struct Finished(Dispatch, Attempt);

/// A probe's result.
#[derive(Debug, Clone)]
pub(crate) struct Upload {
    /// The generation of the monitor that was probed.
    pub(crate) generation: u64,
    /// Whether the probe ran only because of a gate.
    pub(crate) is_extra: bool,
    /// The number of the tool list, if the probe got one.
    pub(crate) tool_list: Option<u32>,
    pub(crate) seen: ProbeResult,
    /// The self-test that follows if the probe has failed.
    pub(crate) self_test: SelfTest,
    pub(crate) host: HostFacts,
    pub(crate) measurements: Measurements,
    pub(crate) eras: Option<verdict::EraReport>,
}

pub(crate) struct Coordinator {
    verdicts: Verdicts,
    slo: SloCounter,
    /// By monitor.
    gates: Vec<Gates>,
    page: StatusPage,
    /// The open manual incident of each monitor.
    announcements: BTreeMap<usize, u64>,
    /// The time and the number of the latest tool list of each monitor. They are stored.
    tool_lists: BTreeMap<usize, (Ms, u32)>,
    tracker: Tracker,
    pager: Pager,
    resources: Arc<ResourceSet>,
    store: Store,
    started_at: Ms,
    /// Whether the engine or the outbox may have something to store or to send.
    has_work: bool,
    outbox_due: Ms,
    /// When the recoveries that had to wait are tried again.
    tracker_retry_at: Ms,
    /// The trace, if one is wanted.
    pub(crate) log: Option<Vec<String>>,
    /// A hash of every request, message and stored incident row, if one is wanted.
    pub(crate) digest: Option<std::hash::DefaultHasher>,
    /// A line for each message, if that is wanted.
    pub(crate) messages: Option<Vec<String>>,
}

impl Coordinator {
    pub(crate) fn new(truth: &Truth, log: Option<Vec<String>>, now: Ms) -> Self {
        let mut coordinator = Self {
            verdicts: Verdicts::new(truth),
            slo: SloCounter::new(truth, now),
            gates: truth.monitors.iter().map(|_| Gates::default()).collect(),
            page: StatusPage::new(truth, now),
            announcements: BTreeMap::new(),
            tool_lists: BTreeMap::new(),
            tracker: Tracker::default(),
            pager: Pager::new(Arc::default(), None),
            resources: resources::resource_set(truth),
            store: Store::default(),
            started_at: now,
            has_work: true,
            outbox_due: now,
            tracker_retry_at: 0,
            log,
            digest: None,
            messages: None,
        };
        coordinator.start(truth, now);
        for agent in 0..truth.agents.len() {
            coordinator.handle_hello(agent, now);
        }
        coordinator
    }

    pub(crate) fn note(&mut self, now: Ms, line: impl FnOnce() -> String) {
        if let Some(log) = &mut self.log {
            log.push(format!("{:7.1} {}", (now - START) as f64 / 1000.0, line()));
        }
    }

    /// Discards everything that is not stored, and loads the store.
    pub(crate) fn start(&mut self, truth: &Truth, now: Ms) {
        self.note(now, || "the coordinator starts".to_owned());
        (self.started_at, self.has_work) = (now, true);
        self.verdicts.start(truth, &self.store.graces, now);
        self.slo.start();
        self.page.start(now);
        self.gates.iter_mut().for_each(|it| it.restart(now));
        let histories = reread(&self.tracker.histories);
        self.tracker = Tracker::default();
        self.tracker.histories = histories;
        self.tracker.restore_graces(reread(&self.store.graces));
        self.tracker.engine = Engine::new(self.store.last_id);
        self.tracker.engine.set_storm_grouping(true);
        for (id, _) in self.store.headers.iter().filter(|(_, it)| !it.is_final) {
            self.store
                .record(*id)
                .into_iter()
                .for_each(|it| self.tracker.engine.restore(it));
        }
        for (subject, track) in &self.store.tracks {
            self.tracker
                .engine
                .restore_track(subject.clone(), reread(track));
        }
        self.tracker
            .handle_resources(Arc::clone(&self.resources), now);
        self.pager = Pager::new(Arc::clone(&self.resources), None);
        for table in Table::ALL {
            for ((_, key), value) in self.store.outbox.iter().filter(|((it, _), _)| *it == table) {
                let restored = self.pager.outbox.restore(table, key, value, now);
                restored.expect("a stored row can be decoded");
            }
        }
        self.route(self.pager.outbox.tracked_incidents(), false, now);
        self.scan(truth, now);
    }

    pub(crate) fn handle_resources(&mut self, truth: &Truth, now: Ms) {
        self.resources = resources::resource_set(truth);
        self.pager
            .handle_resources(Arc::clone(&self.resources), now);
        self.tracker
            .handle_resources(Arc::clone(&self.resources), now);
        self.has_work = true;
    }

    pub(crate) fn handle_monitor(&mut self, truth: &Truth, index: usize, now: Ms) {
        self.verdicts.handle_monitor(truth, index, now);
        self.apply_transitions(truth, now);
        if !truth.monitors[index].exists {
            self.tool_lists.remove(&index);
            self.page.handle_deletion(&truth.monitors[index].name, now);
        }
        self.scan(truth, now);
    }

    pub(crate) fn handle_hello(&mut self, agent: usize, now: Ms) {
        self.verdicts.handle_hello(agent, now);
    }

    pub(crate) fn quarantine(&mut self, agent: usize, now: Ms) {
        self.verdicts.quarantine(agent, now);
    }

    pub(crate) fn handle_held(&mut self, monitor: usize, agent: usize, is_limited: bool, now: Ms) {
        self.verdicts.handle_held(monitor, agent, is_limited, now);
    }

    pub(crate) fn handle_slow(&mut self, monitor: usize, agent: usize, began: Ms, now: Ms) {
        self.verdicts.handle_slow(monitor, agent, began, now);
    }

    pub(crate) fn handle_result(
        &mut self,
        truth: &Truth,
        monitor: usize,
        agent: usize,
        mut upload: Upload,
        now: Ms,
    ) {
        if let Outcome::Failed(failure) = upload.seen.outcome
            && Excuse::of_probe(failure.reason, &upload.host).is_some()
        {
            upload.seen.outcome = INCONCLUSIVE;
        }

        let seen = &upload.seen;
        if !upload.is_extra {
            self.slo.handle_result(monitor, agent, seen, now);
        }
        self.gates[monitor].handle_result(agent, seen, now);
        self.page.handle_result(now);
        if upload.generation == truth.monitors[monitor].generation {
            if let Some(list) = upload.tool_list {
                let latest = self.tool_lists.entry(monitor).or_default();
                *latest = (seen.began, list).max(*latest);
            }
            self.verdicts.handle_result(monitor, agent, upload, now);
        }
    }

    pub(crate) fn poll_request(&mut self) -> Option<(usize, Request)> {
        self.verdicts.requests.pop_front()
    }

    pub(crate) fn handle_attempt(&mut self, finished: Finished, jitter: f64, now: Ms) {
        self.pager
            .outbox
            .handle_attempt(&finished.0, finished.1, jitter, now);
        self.has_work = true;
    }

    pub(crate) fn poll_timeout(&self, truth: &Truth) -> Ms {
        let engine = self.tracker.poll_timeout().unwrap_or(Ms::MAX);
        let engine = engine.max(self.tracker_retry_at);
        let due = self
            .verdicts
            .poll_timeout()
            .min(engine)
            .min(self.outbox_due);
        if truth.is_running { due } else { Ms::MAX }
    }

    pub(crate) fn handle_timeout(&mut self, now: Ms) {
        self.verdicts.handle_timeout(now);
        if self.tracker.poll_timeout().is_some_and(|at| at <= now) {
            let may_be_failing = |name: &str| self.verdicts.may_have_relapsed(name);
            self.tracker
                .handle_timeout_except(self.started_at, now, may_be_failing);
            if self.tracker.poll_timeout().is_some_and(|at| at <= now) {
                self.tracker_retry_at = now + SECOND;
            }
            self.has_work = true;
        }
        self.has_work |= self.outbox_due <= now;
    }

    pub(crate) fn tick(&mut self, truth: &Truth, now: Ms) {
        self.verdicts.tick(truth, now);
        self.slo.tick(truth, &self.verdicts, &self.tracker, now);
        self.scan(truth, now);
    }

    fn apply_transitions(&mut self, truth: &Truth, now: Ms) {
        while let Some((index, it)) = self.verdicts.feed.pop_front() {
            let name = &truth.monitors[index].name;
            self.note(now, || {
                format!("{name}: {} {:?} {:?}", it.verdict, it.scope, it.reason)
            });
            self.page.handle_transition(name, &it, now);
            let facts = Moment(truth, &self.verdicts, now);
            run(self.tracker.handle_transition(&facts, name, &it));
            self.has_work = true;
        }
    }

    /// Returns the monitors that a person sees on the page of an incident about availability. One
    /// that has recovered there and has failed again in another incident is not among them.
    pub(crate) fn shown(&self, id: u64) -> Option<Monitors> {
        let with = |record: &incident::Record, states: &[MemberState]| {
            let members = record.render(|_| true).members.into_iter();
            let members = members.filter(|it| states.iter().any(|state| it.state == *state));
            members.fold(0, |all, it| all | named_monitors(&it.monitor))
        };
        let is_availability = |it: &&incident::Record| {
            it.header.kind == IncidentKind::Availability
                && !self.announcements.values().any(|id| *id == it.header.id)
        };
        let ongoing = |record| with(record, &[MemberState::Failing, MemberState::Muted]);
        let own = self.tracker.engine.record(id).filter(is_availability)?;
        let all = self.tracker.engine.records().filter(is_availability);
        let failing = all.fold(0, |all, record| all | ongoing(record));
        Some(ongoing(own) | with(own, &[MemberState::Recovered]) & !failing)
    }

    /// Acknowledges or resolves an incident. Returns `false` if the request was rejected or only
    /// repeats a resolution.
    pub(crate) fn respond(&mut self, id: u64, silence: Silence, now: Ms) -> bool {
        let record = self.tracker.engine.record(id);
        let is_resolved = record.is_some_and(|it| it.header.resolved_at.is_some());
        let result = match silence {
            Silence::Acknowledged => {
                self.tracker
                    .engine
                    .acknowledge(id, None, Author::unrestricted("on-call"), now)
            }
            Silence::Resolved(None) => {
                self.tracker
                    .engine
                    .resolve(id, None, Author::unrestricted("on-call"), None, now)
            }
            Silence::Resolved(Some(snooze)) => self.tracker.engine.resolve(
                id,
                None,
                Author::unrestricted("on-call"),
                Some(snooze),
                now,
            ),
        };
        self.has_work = true;
        result.is_ok() && !(is_resolved && silence == Silence::Resolved(None))
    }
}
