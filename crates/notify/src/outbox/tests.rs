//! Runs the outbox in virtual time, with a simulated store and simulated services.

mod alarms;
mod default_routes;
mod delivery;
mod fallback;
mod limits;
mod moves;
mod pages;
mod priorities;
mod readiness;
mod recipients;
mod routes;
mod services;
mod shared;
mod slowdowns;
mod timing;
mod truth;

use std::collections::BTreeMap;
use std::sync::Arc;

use api_types::Time;
use api_types::deliveries::{ChannelHealth, Delivery};
use api_types::incidents::{Incident, IncidentMember, IncidentState, MemberState};
use resource::{IncidentSeverity, Resource, ResourceSet};
use serde_json::{Value, json};

use self::services::Services;
use super::{DeliveryFilter, Ms, Outbox, Table};
use crate::{Attempt, Event, Notification, Outcome};

const START: Ms = 1_800_000_000_000;
const CRITICAL: IncidentSeverity = IncidentSeverity::Critical;
const WARNING: IncidentSeverity = IncidentSeverity::Warning;

/// One attempt, as a service saw it.
#[derive(Debug, Clone)]
struct Request {
    channel: String,
    at: Ms,
    notification: Arc<Notification>,
    is_accepted: bool,
}

impl Request {
    fn incident(&self) -> &Incident {
        let Event::Incident { incident, .. } = &self.notification.event else {
            panic!("not about an incident: {self:?}");
        };
        incident
    }
}

struct World {
    outbox: Outbox,
    now: Ms,
    resources: ResourceSet,
    disk: BTreeMap<(Table, String), Vec<u8>>,
    incidents: BTreeMap<u64, Incident>,
    /// How each channel responds. The default is success.
    replies: BTreeMap<&'static str, Outcome>,
    /// Whether a message that fails still reaches some of its recipients.
    is_partial: bool,
    requests: Vec<Request>,
    /// Receives the requests of the channels that have no entry in `replies`.
    services: Services,
}

/// Returns channels and routes. A channel is a webhook unless its name is that of another type.
fn resources(channels: &[&str], routes: &[Value]) -> ResourceSet {
    let mut set = ResourceSet::default();
    for name in channels {
        let url = "https://127.0.0.1:9/hook";
        let spec = match *name {
            "slack" => json!({ "type": "slack", "url": url }),
            "teams" => json!({ "type": "teams", "url": url }),
            "pagerduty" => json!({ "type": "pagerduty", "routing_key": "k", "base_url": url }),
            "alertmanager" => json!({ "type": "alertmanager", "urls": [url] }),
            _ => json!({ "type": "webhook", "url": url }),
        };
        let channel = Resource::new(*name, serde_json::from_value(spec).unwrap(), START);
        set.channels.insert((*name).to_owned(), Arc::new(channel));
    }
    for (number, route) in routes.iter().enumerate() {
        let name = format!("r{number}");
        let spec = serde_json::from_value(route.clone()).unwrap();
        set.routes
            .insert(name.clone(), Arc::new(Resource::new(&name, spec, START)));
    }
    set
}

/// Returns a failing member whose `team` label is the part of its name before any `-`.
fn member(name: &str, severity: IncidentSeverity) -> IncidentMember {
    let member = json!({
        "monitor": name, "labels": { "team": name.split('-').next() }, "server": "example.com:443",
        "severity": severity, "state": "failing", "regions": [], "summary": format!("{name} fails"),
        "since": Time::from_unix_ms(START), "title": format!("{name} is down"),
    });
    serde_json::from_value(member).unwrap()
}

fn unavailable() -> Outcome {
    Outcome::retry("503")
}

impl World {
    fn new(channels: &[&str], routes: &[Value]) -> Self {
        let resources = resources(channels, routes);
        Self {
            outbox: Outbox::new(Arc::new(resources.clone()), Some("https://mesh.example/p/")),
            now: START,
            resources,
            disk: BTreeMap::new(),
            incidents: BTreeMap::new(),
            replies: BTreeMap::new(),
            is_partial: false,
            requests: Vec::new(),
            services: Services::default(),
        }
    }

    fn configure(&mut self, resources: ResourceSet) {
        self.resources = resources.clone();
        self.outbox.handle_resources(Arc::new(resources), self.now);
        self.run(0);
    }

    /// Returns the resources with one field of a channel changed.
    fn edited(&self, name: &str, field: &str, value: Value) -> ResourceSet {
        let mut resources = self.resources.clone();
        let channel = Arc::make_mut(resources.channels.get_mut(name).unwrap());
        let mut spec = resource::Spec::Channel(channel.spec.clone()).to_json_with_secrets();
        spec[field] = value;
        channel.spec = serde_json::from_value(spec).unwrap();
        channel.generation += 1;
        resources
    }

    /// Asks for new attention, as the incident engine does.
    fn raise(&mut self, id: u64) {
        self.run(1);
        self.change(id, |it, now| {
            (it.raised_at, it.state) = (now, IncidentState::Open.into())
        });
    }

    /// Returns the text of the latest message that a channel accepted.
    fn last_text(&self, channel: &str) -> String {
        self.accepted(channel).last().unwrap().notification.text()
    }

    /// Records a new incident without routing it.
    fn create(&mut self, severity: IncidentSeverity, monitors: &[&str]) -> u64 {
        let (id, now) = (
            self.incidents.len() as u64 + 1,
            Time::from_unix_ms(self.now),
        );
        let members: Vec<_> = monitors.iter().map(|name| member(name, severity)).collect();
        let incident = json!({
            "id": id, "revision": 1, "kind": "availability", "severity": severity, "state": "open",
            "title": "down", "monitors": monitors, "members": members, "drill": false,
            "manual": false, "muted": false, "since": now, "opened_at": now, "raised_at": now,
            "updated_at": now, "reopened": 0, "regions": [], "summary": "", "change": "",
            "timeline": [], "timeline_dropped": 0,
        });
        self.incidents
            .insert(id, serde_json::from_value(incident).unwrap());
        id
    }

    fn open(&mut self, severity: IncidentSeverity, monitors: &[&str]) -> u64 {
        let id = self.create(severity, monitors);
        self.change(id, |_, _| {});
        id
    }

    fn change(&mut self, id: u64, edit: impl FnOnce(&mut Incident, Time)) {
        let incident = self.incidents.get_mut(&id).unwrap();
        incident.updated_at = Time::from_unix_ms(self.now);
        edit(incident, Time::from_unix_ms(self.now));
        self.outbox
            .handle_incident(id, Some(incident.clone()), self.now);
        self.run(0);
    }

    fn set_severity(&mut self, id: u64, severity: IncidentSeverity) {
        self.change(id, |incident, now| {
            if severity == CRITICAL {
                (incident.raised_at, incident.state) = (now, IncidentState::Open.into());
            }
            incident.severity = severity.into();
            for member in &mut incident.members {
                member.severity = severity.into();
            }
        });
    }

    fn recover(&mut self, id: u64, index: usize) {
        self.change(id, |incident, now| {
            incident.members[index].state = MemberState::Recovered.into();
            incident.members[index].until = Some(now);
        });
    }

    fn acknowledge(&mut self, id: u64) {
        self.change(id, |it, _| it.state = IncidentState::Acknowledged.into());
    }

    fn note(&mut self, id: u64) {
        self.change(id, |incident, now| {
            let entry = json!({ "at": now, "event": "note", "text": "looking", "public": false });
            incident
                .timeline
                .push(serde_json::from_value(entry).unwrap());
        });
    }

    fn resolve(&mut self, id: u64) {
        self.change(id, |incident, now| {
            (incident.state, incident.resolved_at) = (IncidentState::Resolved.into(), Some(now));
        });
    }

    fn save(&mut self) {
        for write in self.outbox.take_writes() {
            match write.value {
                Some(value) => self.disk.insert((write.table, write.key), value),
                None => self.disk.remove(&(write.table, write.key)),
            };
        }
    }

    /// Discards everything that was not saved, and loads the rest.
    fn restart(&mut self) {
        self.outbox = Outbox::new(Arc::new(self.resources.clone()), None);
        self.load();
    }

    fn load(&mut self) {
        for ((table, key), value) in &self.disk {
            self.outbox.restore(*table, key, value, self.now).unwrap();
        }
        for id in self.outbox.tracked_incidents() {
            self.outbox
                .handle_incident(id, self.incidents.get(&id).cloned(), self.now);
        }
    }

    /// Saves, and makes the attempts that are due. Their results are not saved yet.
    fn step(&mut self) -> bool {
        self.outbox.handle_timeout(self.now);
        self.save();
        let dispatches = self.outbox.poll_dispatch(self.outbox.mark(), self.now);
        for dispatch in &dispatches {
            let channel = dispatch.channel.name.clone();
            let (spec, state) = (&dispatch.channel.spec, dispatch.state.clone());
            let attempt = match self.replies.get(channel.as_str()).cloned() {
                Some(outcome) => {
                    let mut state = state;
                    state.mailed = self.is_partial.then(Default::default);
                    Attempt { outcome, state }
                }
                None => {
                    let mut post = |url: &str, body: &Value| self.services.post(url, body);
                    crate::attempt(spec, &dispatch.notification, &state, self.now, &mut post)
                }
            };
            self.requests.push(Request {
                channel,
                at: self.now,
                notification: Arc::clone(&dispatch.notification),
                is_accepted: attempt.outcome.is_success(),
            });
            self.outbox.handle_attempt(dispatch, attempt, 0.0, self.now);
        }
        !dispatches.is_empty()
    }

    /// Lets time pass. The outbox only runs at the times that it asks for.
    fn run(&mut self, seconds: u64) {
        let end = self.now + seconds * 1000;
        loop {
            while self.step() {}
            let next = self.outbox.poll_timeout();
            assert!(next > self.now, "the outbox would busy-loop");
            self.now = next.min(end);
            if next > end {
                return;
            }
        }
    }

    fn accepted(&self, channel: &str) -> Vec<&Request> {
        let requests = self.requests.iter();
        requests
            .filter(|it| it.is_accepted && it.channel == channel)
            .collect()
    }

    /// Returns the messages that a channel accepted, such as `opened@30` for 30 s after the start.
    fn log(&self, channel: &str) -> Vec<String> {
        let line = |request: &Request| {
            let event = request.notification.event.name();
            format!(
                "{}@{}",
                event.trim_start_matches("incident."),
                (request.at - START) / 1000
            )
        };
        self.accepted(channel).into_iter().map(line).collect()
    }

    /// Returns the deliveries, oldest first.
    fn deliveries(&self) -> Vec<Delivery> {
        let list = self.outbox.list(&DeliveryFilter::default());
        list.deliveries.into_iter().rev().collect()
    }

    fn states(&self) -> Vec<String> {
        self.deliveries()
            .iter()
            .map(|it| it.state.to_string())
            .collect()
    }

    fn health(&self) -> ChannelHealth {
        self.outbox.channel_health().remove(0)
    }
}
