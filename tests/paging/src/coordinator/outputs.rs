//! What pipelines and the public ask of the coordinator: gates, the status page and the SLO's figures.

use std::collections::BTreeMap;

use api_types::deploys::DeployKind;
use api_types::incidents::{IncidentKind, IncidentSeverity};
use api_types::{Availability, Outage};
use incident::{Author, Manual, Note};

use super::{Coordinator, GateAnswer, monitor_info};
use crate::Ms;
use crate::history::Pipeline;
use crate::oracle::SloFigures;
use crate::public::{PublicPage, Uptime};
use crate::truth::Truth;

impl Coordinator {
    pub(crate) fn mark(&mut self, index: usize, version: &str, is_rollback: bool, now: Ms) {
        let kind = [DeployKind::Deploy, DeployKind::Rollback][usize::from(is_rollback)];
        self.gates[index].mark(version, kind, now);
    }

    pub(crate) fn release(
        &mut self,
        truth: &Truth,
        index: usize,
        pipeline: Pipeline,
        now: Ms,
    ) -> Option<GateAnswer> {
        let answer = self.gates[index].release(truth, &self.verdicts, index, pipeline, now);
        self.note(now, || format!("{answer:?}"));
        answer
    }

    pub(crate) fn is_gated(&self, index: usize) -> bool {
        self.gates[index].is_running()
    }

    pub(crate) fn tick_gates(&mut self, truth: &Truth, index: usize, now: Ms) -> Vec<GateAnswer> {
        let decided = self.gates[index].tick(truth, &self.verdicts, index, now);
        for answer in &decided {
            self.note(now, || {
                format!("{}: {answer:?}", truth.monitors[index].name)
            });
        }
        decided
    }

    /// Opens a critical incident with a public note about a monitor, or resolves that incident.
    pub(crate) fn announce(&mut self, truth: &Truth, index: usize, now: Ms) {
        self.has_work = true;
        if let Some(id) = self.announcements.remove(&index) {
            let resolved =
                self.tracker
                    .engine
                    .resolve(id, None, Author::unrestricted("on-call"), None, now);
            return resolved.expect("an open incident can be resolved");
        }
        let name = truth.monitors[index].name.clone();
        let manual = Manual {
            title: "Wrong answers".to_owned(),
            kind: IncidentKind::Availability,
            severity: IncidentSeverity::Critical,
            is_drill: false,
            monitors: BTreeMap::from([(name, monitor_info(truth, index))]),
            deploy: None,
            note: Some(Note {
                text: "Some answers are wrong.".to_owned(),
                is_public: true,
            }),
        };
        let id = self.tracker.engine.open_manual(manual, "on-call", now);
        self.announcements
            .insert(index, id.expect("there are few incidents"));
    }

    /// Lets the status page notice the times without results, and renders nothing.
    pub(crate) fn track_gaps(&mut self, now: Ms) {
        self.page.track_gaps(now);
    }

    /// Returns the status page if it has changed.
    pub(crate) fn poll_page(&mut self, now: Ms) -> Option<PublicPage> {
        let page = self.page.tick(&self.verdicts, now)?;
        self.note(now, || {
            let titles = Vec::from_iter(page.feed.iter().map(|it| &it.title));
            let states = page
                .components
                .iter()
                .map(|it| (it.impact, it.is_operational));
            format!("      page {:?} {titles:?}", Vec::from_iter(states))
        });
        Some(page)
    }

    pub(crate) fn passes_slo_check(&self, truth: &Truth, now: Ms) -> bool {
        self.slo.is_current(truth, &self.verdicts, now)
    }

    pub(crate) fn report(&self, monitor: &str, now: Ms) -> (Vec<Outage>, Availability) {
        self.page.report(monitor, now)
    }

    pub(crate) fn public_durations(&self, now: Ms) -> Vec<u64> {
        self.page.incident_durations(now)
    }

    pub(crate) fn figures(&self, now: Ms) -> (Vec<Uptime>, Option<SloFigures>) {
        (self.page.uptimes(now), self.slo.figures(now))
    }
}
