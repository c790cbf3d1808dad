//! Keeps the monitors' public logs and renders the status page, as `status_pages` does.

use std::collections::BTreeMap;

use api_types::incidents::Incident;
use api_types::{Availability, Outage};
use model::verdict::Verdict;
use record::{Annotations, Context, Gaps, Log, Timeline};
use resource::{ComponentSpec, StatusPageSpec};
use status_page::{Members, Page, Timelines, View};
use verdict::{AccessHistory, Transition};

use super::store::reread;
use super::verdicts::Verdicts;
use crate::public::{PublicPage, Uptime};
use crate::truth::Truth;
use crate::{Ms, SECOND, START};

/// How long after a change the page can still change by itself. Deriving it every time would
/// dominate the cost of a history.
const SETTLE_TIME: Ms = 70 * SECOND;

/// A page with one component for each monitor, of the same name.
#[derive(Debug)]
pub(super) struct StatusPage {
    spec: StatusPageSpec,
    members: Members,
    logs: BTreeMap<String, Log>,
    /// The present verdict of each monitor, and its start.
    verdicts: BTreeMap<String, (Verdict, Ms)>,
    gaps: Gaps,
    incidents: BTreeMap<u64, Incident>,
    last_result: Option<Ms>,
    changed_at: Ms,
    /// The page that was last rendered, without its time.
    rendered: Option<Page>,
}

impl StatusPage {
    pub(super) fn new(truth: &Truth, now: Ms) -> Self {
        let component = |name: &String| {
            ComponentSpec::new(name.clone(), vec![name.parse().expect("a valid name")])
        };
        let components = truth.watched().iter().map(|it| component(&it.name));
        let mut spec = StatusPageSpec::new("Status", components.collect());
        spec.days = 1;
        let mut members = Members::default();
        members.handle_spec(&spec, now, now);
        let mut gaps = Gaps::default();
        gaps.handle_tick(None, now);
        Self {
            verdicts: BTreeMap::new(),
            logs: BTreeMap::from_iter(members.monitors().map(|it| (it.to_owned(), <_>::default()))),
            spec,
            members,
            gaps,
            incidents: BTreeMap::new(),
            last_result: None,
            changed_at: now,
            rendered: None,
        }
    }

    /// Discards what is not stored.
    pub(super) fn start(&mut self, now: Ms) {
        (self.logs, self.gaps) = (reread(&self.logs), reread(&self.gaps));
        (self.last_result, self.changed_at) = (None, now);
    }

    pub(super) const fn handle_result(&mut self, now: Ms) {
        if self.last_result.replace(now).is_none() {
            self.changed_at = now;
        }
    }

    pub(super) fn handle_transition(&mut self, monitor: &str, transition: &Transition, now: Ms) {
        if let Some(log) = self.logs.get_mut(monitor) {
            log.handle_transition(transition);
            self.changed_at = now;
        }
    }

    pub(super) fn handle_access(
        &mut self,
        monitor: &str,
        history: Option<&AccessHistory>,
        now: Ms,
    ) {
        if let Some((log, history)) = self.logs.get_mut(monitor).zip(history) {
            log.handle_access(history);
            self.changed_at = now;
        }
    }

    pub(super) fn handle_deletion(&mut self, monitor: &str, now: Ms) {
        if let Some(log) = self.logs.get_mut(monitor) {
            log.handle_deletion(now);
            self.verdicts.remove(monitor);
            self.changed_at = now;
        }
    }

    pub(super) fn handle_incident(&mut self, incident: &Incident, now: Ms) {
        if !self.logs.is_empty() {
            self.incidents.insert(incident.id, incident.clone());
            self.changed_at = now;
        }
    }

    fn timeline(&self, monitor: &str, now: Ms) -> Timeline {
        let context = Context {
            gaps: &[&self.gaps],
            annotations: &Annotations::default(),
            verdict: self.verdicts.get(monitor).copied(),
            access: None,
            now,
        };
        Timeline::new(&self.logs[monitor], context)
    }

    fn view<T>(&self, now: Ms, read: impl FnOnce(View<'_>) -> T) -> T {
        let timelines = self
            .logs
            .keys()
            .map(|name| (name.clone(), self.timeline(name, now)));
        read(View {
            spec: &self.spec,
            members: &self.members,
            timelines: &Timelines::from_iter(timelines),
            now,
        })
    }

    pub(super) fn track_gaps(&mut self, now: Ms) {
        self.gaps.handle_tick(self.last_result, now);
    }

    /// Returns the published documents if they have changed.
    pub(super) fn tick(&mut self, verdicts: &Verdicts, now: Ms) -> Option<PublicPage> {
        self.track_gaps(now);
        let age = now - self.changed_at;
        if age > 5 * SECOND && !(SETTLE_TIME - 5 * SECOND..SETTLE_TIME).contains(&age) {
            return None;
        }
        for (index, name) in self.logs.keys().enumerate() {
            if let Some(standing) = verdicts.standing(index) {
                self.verdicts.insert(name.clone(), standing);
            }
        }
        let incidents = Vec::from_iter(self.incidents.values().cloned());
        let mut page = self.view(now, |view| view.page("status", Some(&incidents)));
        let updated = page.updated;
        page.updated = api_types::Time::from_unix_ms(START).0;
        if self.rendered.as_ref() == Some(&page) {
            return None;
        }
        self.rendered = Some(page.clone());
        page.updated = updated;
        let feed = status_page::feed(&page).expect("a page has a feed");
        Some(PublicPage::read(&status_page::summary_json(&page), &feed))
    }

    /// Returns the full and partial outages that a monitor's report lists, and its figures.
    pub(super) fn report(&self, monitor: &str, now: Ms) -> (Vec<Outage>, Availability) {
        let timeline = self.timeline(monitor, now);
        let period = START..now;
        let outages = timeline.outages(&period).into_iter().map(Outage::from);
        (outages.collect(), timeline.availability(&period))
    }

    /// Returns the seconds that each ended public incident has lasted.
    pub(super) fn incident_durations(&self, now: Ms) -> Vec<u64> {
        let incidents = Vec::from_iter(self.incidents.values().cloned());
        let page = self.view(now, |view| view.page("status", Some(&incidents)));
        let duration = |incident: &status_page::Incident| {
            Some(
                incident
                    .resolved?
                    .duration_since(incident.started)
                    .as_secs()
                    .cast_unsigned(),
            )
        };
        page.incidents.iter().filter_map(duration).collect()
    }

    /// Returns the durations from which the page calculates each component's uptime.
    pub(super) fn uptimes(&self, now: Ms) -> Vec<Uptime> {
        let uptime = |component| {
            let day = self.view(now, |view| view.days(component)[0]);
            Uptime {
                up: (day.operational + day.degraded).as_millis() as Ms,
                partial: day.partial_outage.as_millis() as Ms,
                down: day.outage.as_millis() as Ms,
            }
        };
        self.spec.components.iter().map(uptime).collect()
    }
}
