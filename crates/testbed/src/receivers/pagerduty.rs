//! The PagerDuty Events API v2 (<https://developer.pagerduty.com/docs/events-api-v2-overview>).

use std::time::Duration;

use serde_json::{Value, json};

use super::schema::{Checked, fields, link, list, one_of, optional_text, text, timestamp};
use super::{Rejection, Reply, Request, Window};

pub(super) const ROUTING_KEY: &str = "testbed0pagerduty0routing0key000";
pub(super) const WINDOWS: &[Window] = &[(120, 60_000)];
const MAX_BODY_BYTES: usize = 512_000;

pub(super) fn throttled(_: Duration) -> Reply {
    let message = "Requests for this service are arriving too quickly. Please retry later.";
    Reply::json(
        429,
        json!({ "status": "throttle event", "message": message }),
    )
}

pub(super) fn handle(request: &Request) -> Result<Reply, Rejection> {
    let body = &request.json;
    let checked = match request.path.as_str() {
        _ if request.body.len() > MAX_BODY_BYTES => Err("the event exceeds 512 KB".to_owned()),
        "/v2/enqueue" => alert(body),
        "/v2/change/enqueue" => change(body),
        _ => return Err((Reply::status(404), "unknown path".into())),
    };
    checked.map_err(|problem| {
        let reply = json!({
            "status": "invalid event", "message": "Event object is invalid", "errors": [problem],
        });
        (Reply::json(400, reply), problem)
    })?;
    if body["routing_key"] != ROUTING_KEY {
        let problem = "Invalid routing key";
        return Err((Reply::text(400, problem), problem.into()));
    }
    let reply = json!({
        "status": "success", "message": "Event processed", "dedup_key": body["dedup_key"],
    });
    Ok(Reply::json(202, reply))
}

fn alert(body: &Value) -> Checked {
    let known = "routing_key event_action dedup_key payload client client_url links images";
    fields(body, known)?;
    if one_of(body, "event_action", "trigger acknowledge resolve")? != "trigger" {
        return text(body, "dedup_key", 255).map(drop);
    }
    optional_text(body, "dedup_key", 255)?;
    let payload = &body["payload"];
    let known = "summary source severity timestamp component group class custom_details";
    fields(payload, known)?;
    text(payload, "source", 255)?;
    one_of(payload, "severity", "critical error warning info")?;
    for key in ["component", "group", "class"] {
        optional_text(payload, key, 255)?;
    }
    common(body)
}

fn change(body: &Value) -> Checked {
    fields(body, "routing_key payload links images")?;
    fields(&body["payload"], "summary source timestamp custom_details")?;
    optional_text(&body["payload"], "source", 255)?;
    common(body)
}

fn common(body: &Value) -> Checked {
    text(&body["payload"], "summary", 1_024)?;
    timestamp(&body["payload"], "timestamp")?;
    list(body, "links", usize::MAX)?.iter().try_for_each(|it| {
        fields(it, "href text")?;
        link(it, "href", usize::MAX)
    })
}
