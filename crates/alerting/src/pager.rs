//! Turns stored incidents into messages, and decides whether Parallax can still page.

use std::sync::Arc;

use api_types::failures::IncidentDetail;
use incident::Ms;
use notify::outbox::Outbox;
use notify::{
    HeartbeatGate, Unready, Watched, pause_routing, resume_routing, rewind as rewind_outbox,
    unready,
};
use resource::ResourceSet;

/// The outbox and the heartbeat's rule, on one set of channels and routes.
#[derive(Debug)]
pub struct Pager {
    /// Takes events and the results of attempts, and returns the writes and the dispatches.
    pub outbox: Outbox,
    resources: Arc<ResourceSet>,
    /// Whether the tracker may not have grouped the incidents by `resources` yet.
    awaits_groups: bool,
    /// The time of the previous input. That of the stored rows is unknown.
    latest: Ms,
    heartbeat: HeartbeatGate,
}

impl Pager {
    /// Creates a pager with an empty outbox. `link_base` is the URL under which `/ui` is served.
    #[must_use]
    pub fn new(resources: Arc<ResourceSet>, link_base: Option<&str>) -> Self {
        Self {
            outbox: Outbox::new(Arc::clone(&resources), link_base),
            resources,
            awaits_groups: true,
            latest: Ms::MAX,
            heartbeat: HeartbeatGate::default(),
        }
    }

    /// Notices a clock that was set back. Call this before any other input.
    pub fn handle_clock(&mut self, now: Ms) {
        if std::mem::replace(&mut self.latest, now) > now {
            rewind_outbox(&mut self.outbox, now);
        }
    }

    /// Applies new channels at once. Incidents are routed again only after the tracker has regrouped
    /// them, or a team would be paged for the old incident and again for its own.
    pub fn handle_resources(&mut self, resources: Arc<ResourceSet>, now: Ms) {
        (self.resources, self.awaits_groups) = (Arc::clone(&resources), true);
        pause_routing(&mut self.outbox);
        self.outbox.handle_resources(resources, now);
    }

    /// Returns whether routing waits for the `grouped_by` of [`Self::handle_incidents`].
    #[must_use]
    pub const fn awaits_groups(&self) -> bool {
        self.awaits_groups
    }

    /// Routes stored changes of incidents together. `grouped_by` are routes that the tracker had
    /// applied and stored, if no change from before that is missing.
    pub fn handle_incidents(
        &mut self,
        incidents: impl IntoIterator<Item = (u64, Option<IncidentDetail>)>,
        grouped_by: Option<&Arc<ResourceSet>>,
        now: Ms,
    ) {
        pause_routing(&mut self.outbox);
        for (id, incident) in incidents {
            self.outbox.handle_incident_detail(id, incident, now);
        }
        self.awaits_groups &= !grouped_by.is_some_and(|it| Arc::ptr_eq(it, &self.resources));
        if !self.awaits_groups {
            resume_routing(&mut self.outbox, now);
        }
    }

    /// Returns the check whether an outage of any monitor would page. It can read every monitor, so
    /// it does not borrow the pager.
    pub fn readiness<M: Iterator<Item = Watched>>(
        &self,
    ) -> impl FnOnce(M) -> Option<Unready> + use<M> {
        let (resources, channels) = (Arc::clone(&self.resources), self.outbox.channel_health());
        move |monitors| unready(&resources, &channels, monitors)
    }

    /// Applies the result of that check. Returns why the heartbeat is withheld, if it is.
    pub fn handle_readiness(&mut self, problem: Option<Unready>, now: Ms) -> Option<Unready> {
        self.heartbeat.update(problem, now)
    }
}
