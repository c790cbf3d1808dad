//! The PagerDuty Events API v2.

use api_types::Time;
use api_types::incidents::{Incident, IncidentSeverity, IncidentState};
use resource::PagerDutySpec;
use serde_json::{Map, Value, json};

use super::{Job, Sent};
use crate::notification::{Change, Event};
use crate::state::ChannelState;
use crate::text::fit;
use crate::transport::Post;

const MAX_SUMMARY: usize = 1_024;
const MAX_FIELD: usize = 255;
const ALERTS: &str = "/v2/enqueue";
const CHANGES: &str = "/v2/change/enqueue";

pub(super) async fn send(spec: &PagerDutySpec, job: &Job<'_>, state: &mut ChannelState) -> Sent {
    match &job.notification.event {
        Event::Incident { change, incident } => alert(spec, job, *change, incident, state).await,
        // Only an alert proves that the key works. It is resolved at once.
        Event::Test { .. } => {
            let key = format!("parallax-test-{}", job.notification.header_id());
            post(spec, job, ALERTS, trigger(job, &key, "info")).await?;
            post(spec, job, ALERTS, action("resolve", &key)).await
        }
        Event::Deploy { .. } | Event::Gate { .. } | Event::Digest { .. } => {
            post(spec, job, CHANGES, event(job)).await
        }
    }
}

async fn alert(
    spec: &PagerDutySpec,
    job: &Job<'_>,
    change: Change,
    incident: &Incident,
    state: &mut ChannelState,
) -> Sent {
    // The time distinguishes coordinators that share a service, whose incident numbers overlap.
    let opened_ms = incident.opened_at.0.as_millisecond();
    let key = format!("parallax-incident-{}-{opened_ms}", incident.id);
    if change == Change::Resolved {
        // Without a trigger, PagerDuty would have no record of an incident that it missed.
        if !state.is_open {
            post(spec, job, ALERTS, trigger(job, &key, "info")).await?;
            state.is_open = true;
        }
        return post(spec, job, ALERTS, action("resolve", &key)).await;
    }
    // PagerDuty drops an acknowledgement for an alert that was never triggered.
    if change != Change::Acknowledged || !state.is_open {
        let is_critical = incident.severity == IncidentSeverity::Critical;
        let mut body = trigger(job, &key, if is_critical { "critical" } else { "warning" });
        let payload = &mut body["payload"];
        payload["timestamp"] = json!(incident.since);
        payload["class"] = json!(incident.kind);
        if let [member] = &incident.members[..] {
            payload["component"] = json!(fit(&member.monitor, MAX_FIELD));
        }
        post(spec, job, ALERTS, body).await?;
        state.is_open = true;
    }
    if change == Change::Acknowledged || incident.state == IncidentState::Acknowledged {
        post(spec, job, ALERTS, action("acknowledge", &key)).await?;
    }
    Ok(())
}

fn action(action: &str, key: &str) -> Value {
    json!({ "event_action": action, "dedup_key": key })
}

/// Returns the fields that alerts and change events share.
fn event(job: &Job<'_>) -> Value {
    let message = &job.message;
    let facts = message.facts.iter();
    let details: Map<_, _> = facts
        .map(|(label, value)| (label.clone(), json!(value)))
        .collect();
    let links = message.links.iter();
    let links: Vec<_> = links
        .map(|(text, href)| json!({ "href": href, "text": text }))
        .collect();
    json!({
        "payload": {
            "summary": fit(&message.headline, MAX_SUMMARY),
            "source": "parallax",
            "timestamp": Time::from_unix_ms(job.notification.at_ms),
            "custom_details": details,
        },
        "links": links,
    })
}

fn trigger(job: &Job<'_>, key: &str, severity: &str) -> Value {
    let mut body = event(job);
    body["event_action"] = "trigger".into();
    body["dedup_key"] = key.into();
    body["payload"]["severity"] = severity.into();
    body["client"] = "Parallax".into();
    if let Some(url) = job.message.url("Details") {
        body["client_url"] = url.into();
    }
    body
}

async fn post(spec: &PagerDutySpec, job: &Job<'_>, path: &str, mut body: Value) -> Sent {
    body["routing_key"] = spec.routing_key.expose().into();
    let post = Post::json(&format!("{}{path}", spec.base()), &body)?;
    job.transport.send(post).await?.check()
}
