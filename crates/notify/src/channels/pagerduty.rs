//! The PagerDuty Events API v2.
//!
//! PagerDuty merges a trigger into the open alert with the same key, and stays silent if somebody has
//! acknowledged that alert. Each page therefore has its own key, and ends the earlier ones.

use api_types::Time;
use api_types::incidents::{Incident, IncidentSeverity, IncidentState};
use resource::PagerDutySpec;
use serde_json::{Map, Value, json};

use super::{Descriptor, Job, Sent};
use crate::capabilities::{Capabilities, RateLimit};
use crate::message::{MAX_NAMES, Message};
use crate::notification::{Change, Event, Notification};
use crate::replies::ReplyRules;
use crate::state::{ChannelState, Page, Pages, alert_key};
use crate::text::fit;
use crate::transport::Post;

const MAX_SUMMARY: usize = 1_024;
const MAX_FIELD: usize = 255;
/// Holds several hundred names, and keeps an event below 20 KB.
const MAX_MONITOR_LIST: usize = 10_000;
const ALERTS: &str = "/v2/enqueue";
const CHANGES: &str = "/v2/change/enqueue";

pub(super) const DOMAINS: &[&str] = &["pagerduty.com"];

impl Descriptor for PagerDutySpec {
    fn capabilities(&self) -> Capabilities {
        // 120 events a minute.
        let rate = RateLimit::new(10, 550);
        Capabilities {
            gets_digests: false,
            gets_reminders: false,
            ..Capabilities::new(rate)
        }
    }

    fn reply_rules(&self) -> ReplyRules {
        ReplyRules {
            dead_channel: &["routing key", "routing_key", "integration key"],
            fix: "set `routing_key` to the key of an Events API v2 integration, and `base_url` \
                  to the account's region",
            ..ReplyRules::default()
        }
    }

    fn places(&self) -> Vec<String> {
        // Only the key that triggered an alert can resolve it.
        vec![format!("{} {}", self.base(), self.routing_key.expose())]
    }

    fn message_id_scope(&self) -> String {
        self.routing_key.expose().to_owned()
    }
}

/// One request of an attempt.
pub(crate) struct Step {
    pub(crate) url: String,
    pub(crate) body: Value,
    effect: Effect,
}

/// What a successful request changes at PagerDuty.
#[derive(Clone, Copy)]
enum Effect {
    Opens,
    Ends(Page),
    Nothing,
}

impl Step {
    /// Records that the request succeeded, so that progress survives the failure of a later one.
    pub(crate) fn confirm(&self, state: &mut ChannelState) {
        match self.effect {
            Effect::Opens => {
                (state.is_open, state.pages.accepted) = (true, state.pages.current);
                state.pages.held.insert(state.pages.current);
            }
            Effect::Ends(page) => drop(state.pages.held.remove(&page)),
            Effect::Nothing => {}
        }
    }
}

pub(super) async fn send(spec: &PagerDutySpec, job: &Job<'_>, state: &mut ChannelState) -> Sent {
    for step in steps(spec, job.notification, &job.message, state) {
        let post = Post::json(&step.url, &step.body)?;
        job.transport.send(post).await?.check()?;
        step.confirm(state);
    }
    Ok(())
}

/// Returns the requests of one attempt. Each is made only if the previous one succeeded.
pub(crate) fn steps(
    spec: &PagerDutySpec,
    notification: &Notification,
    message: &Message,
    state: &ChannelState,
) -> Vec<Step> {
    let event = event(notification, message);
    let (alerts, change_event) = match &notification.event {
        Event::Incident { change, incident } if state.is_quiet => {
            let alerts = earlier_alerts(*change, incident, state);
            // An alert that is acknowledged or resolved already shows the change.
            let is_shown = !alerts.is_empty()
                && matches!(change, Change::Acknowledged | Change::Resolved)
                && !state.is_critical;
            (alerts, (!is_shown).then_some(event))
        }
        Event::Incident { change, incident } => {
            (alert(event, message, *change, incident, state), None)
        }
        // Only an alert proves that the key works. It is resolved at once.
        Event::Test { .. } => {
            let key = format!("parallax-test-{}", notification.header_id());
            let bodies = [
                trigger(event, message, &key, "info"),
                action("resolve", &key),
            ];
            (bodies.map(|body| (body, Effect::Nothing)).into(), None)
        }
        Event::Deploy { .. } | Event::Gate { .. } | Event::Digest { .. } => {
            (Vec::new(), Some(event))
        }
    };
    let step = |path, mut body: Value, effect| {
        body["routing_key"] = spec.routing_key.expose().into();
        let url = format!("{}{path}", spec.base());
        Step { url, body, effect }
    };
    let alerts = alerts
        .into_iter()
        .map(|(body, effect)| step(ALERTS, body, effect));
    let change_event = change_event.map(|body| step(CHANGES, body, Effect::Nothing));
    alerts.chain(change_event).collect()
}

/// Returns what a quiet message does to the alerts that PagerDuty already has for its incident.
fn earlier_alerts(
    change: Change,
    incident: &Incident,
    state: &ChannelState,
) -> Vec<(Value, Effect)> {
    if !state.keeps_alert(change) {
        let held = state.pages.held.iter();
        held.map(|page| end(incident, *page)).collect()
    } else if change == Change::Acknowledged {
        let key = alert_key(incident, state.pages.accepted);
        vec![(action("acknowledge", &key), Effect::Nothing)]
    } else {
        Vec::new()
    }
}

fn end(incident: &Incident, page: Page) -> (Value, Effect) {
    let body = action("resolve", &alert_key(incident, page));
    (body, Effect::Ends(page))
}

fn alert(
    event: Value,
    message: &Message,
    change: Change,
    incident: &Incident,
    state: &ChannelState,
) -> Vec<(Value, Effect)> {
    let Pages { current, held, .. } = &state.pages;
    let (key, mut bodies) = (alert_key(incident, *current), Vec::new());
    let mut ended = held.clone();
    if change == Change::Resolved {
        let was_missed = !state.is_open && incident.is_resolved();
        if was_missed {
            // Without a trigger, PagerDuty would have no record of the incident.
            bodies.push((trigger(event, message, &key, "info"), Effect::Opens));
        }
        ended.extend((was_missed || held.is_empty()).then_some(*current));
    } else {
        // PagerDuty drops an acknowledgement for an alert that was never triggered.
        if change != Change::Acknowledged || state.is_new_page() {
            let is_critical = incident.severity == IncidentSeverity::Critical;
            let severity = if is_critical { "critical" } else { "warning" };
            let mut body = trigger(event, message, &key, severity);
            let payload = &mut body["payload"];
            payload["timestamp"] = json!(incident.since);
            payload["class"] = json!(incident.kind);
            if let [member] = &incident.members[..] {
                payload["component"] = json!(fit(&member.monitor, MAX_FIELD));
            }
            bodies.push((body, Effect::Opens));
        }
        if change == Change::Acknowledged || incident.state == IncidentState::Acknowledged {
            bodies.push((action("acknowledge", &key), Effect::Nothing));
        }
        ended.remove(current);
    }
    // Earlier pages end after a new one, so that the service is never without an alert. A retry starts
    // with them, or a rate limit could be used up by repeating the requests that have succeeded.
    let position = if state.is_new_page() { bodies.len() } else { 0 };
    let ends = ended.into_iter().map(|page| end(incident, page));
    bodies.splice(position..position, ends);
    bodies
}

fn action(action: &str, key: &str) -> Value {
    json!({ "event_action": action, "dedup_key": key })
}

/// Returns the fields that alerts and change events share.
fn event(notification: &Notification, message: &Message) -> Value {
    let facts = message.facts.iter();
    let mut details: Map<_, _> = facts
        .map(|(label, value)| (label.clone(), json!(value)))
        .collect();
    // Event rules match the code.
    let incident = notification.event.incident();
    if let Some(reason) = incident.and_then(|(_, incident)| incident.reason.as_ref()) {
        details.insert("Reason".to_owned(), json!(crate::text::inert(reason, 64)));
    }
    if let Some((_, incident)) = incident.filter(|(_, it)| it.monitors.len() > MAX_NAMES) {
        let all = fit(&incident.monitors.join(", "), MAX_MONITOR_LIST);
        details.insert("Monitors".to_owned(), json!(all));
    }
    let links = message.links.iter();
    let links: Vec<_> = links
        .map(|(text, href)| json!({ "href": href, "text": text }))
        .collect();
    json!({
        "payload": {
            "summary": fit(&message.one_line(), MAX_SUMMARY),
            "source": "parallax",
            "timestamp": Time::from_unix_ms(notification.at_ms),
            "custom_details": details,
        },
        "links": links,
    })
}

fn trigger(mut body: Value, message: &Message, key: &str, severity: &str) -> Value {
    body["event_action"] = "trigger".into();
    body["dedup_key"] = key.into();
    body["payload"]["severity"] = severity.into();
    body["client"] = "Parallax".into();
    if let Some(url) = message.url("Details") {
        body["client_url"] = url.into();
    }
    body
}
