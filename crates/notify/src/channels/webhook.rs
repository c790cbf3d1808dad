//! Webhooks that follow the Standard Webhooks specification (<https://www.standardwebhooks.com>).

mod continuations;

use api_types::Time;
use assessment::add_place;
use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::StatusCode;
use resource::WebhookSpec;
use serde_json::{Map, Value, json};

pub(crate) use self::continuations::parts;
use super::{Descriptor, Job, Sent};
use crate::capabilities::{Capabilities, RateLimit};
use crate::destination::location;
use crate::ending::{Ending, closing_edit};
use crate::notification::{Change, Event, Notification};
use crate::replies::ReplyRules;
use crate::state::{ChannelState, alert_key};
use crate::text::fit;
use crate::transport::{Post, Response};

/// The specification advises less than 20 KB.
const MAX_BODY_BYTES: usize = 19_900;
/// The limits on list items and bytes per string that are tried, in order, until the body fits.
const REDUCTIONS: [(usize, usize); 7] = [
    (50, 4_096),
    (20, 2_048),
    (10, 2_048),
    (5, 1_024),
    (2, 600),
    (1, 256),
    (0, 128),
];

impl Descriptor for WebhookSpec {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            gets_digests: false,
            ..Capabilities::new(RateLimit::UNDOCUMENTED)
        }
    }

    fn reply_rules(&self) -> ReplyRules {
        ReplyRules {
            // The specification lets a receiver answer with any body.
            accepts_any_body: true,
            ..ReplyRules::default()
        }
    }

    fn places(&self) -> Vec<String> {
        vec![location(self.url.expose())]
    }
}

pub(super) async fn send(spec: &WebhookSpec, job: &Job<'_>, state: &mut ChannelState) -> Sent {
    for part in parts(job.notification, state) {
        post(spec, job, &part.id, part.body.clone()).await?;
        part.confirm(state);
    }
    Ok(())
}

async fn post(spec: &WebhookSpec, job: &Job<'_>, id: &str, body: String) -> Sent {
    let timestamp = job.transport.now_ms / 1000;
    let keys = spec.signing_keys();
    let signatures: Vec<_> = keys
        .iter()
        .map(|key| sign(key, id, timestamp, &body))
        .collect();
    let mut post = Post::new(spec.url.expose(), "application/json", body)?
        .header("webhook-id", id)?
        .header("webhook-timestamp", &timestamp.to_string())?;
    if !signatures.is_empty() {
        post = post.header("webhook-signature", &signatures.join(" "))?;
    }
    let response = job.transport.send(post).await?;
    check(&response)
}

/// Interprets a reply. The specification asks for a retry after any failure except 410.
pub(crate) fn check(response: &Response) -> Sent {
    if response.status.is_success() || response.status == StatusCode::GONE {
        return response.check();
    }
    Err(response.retry())
}

fn sign(key: &[u8], id: &str, timestamp: u64, body: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, key);
    let tag = hmac::sign(&key, format!("{id}.{timestamp}.{body}").as_bytes());
    format!("v1,{}", STANDARD.encode(tag))
}

pub(crate) fn body(notification: &Notification, state: &ChannelState) -> String {
    let Notification { event, context, .. } = notification;
    // Receivers handle four incident types, and see `opened` before the others.
    let kind = match event.incident() {
        Some((Change::Escalation, _)) if !state.is_open => Change::Opened.event_name(),
        Some((Change::Escalation | Change::Reminder, _)) => Change::Updated.event_name(),
        Some(_) | None => event.name(),
    };
    let data = match event {
        Event::Incident { change, incident } => {
            let mut placed = incident.clone();
            add_place(&mut placed);
            let mut data = json!(placed);
            if !context.failures.is_empty() {
                data["failures"] = json!(context.failures);
            }
            if !context.unmatched.is_empty() {
                data["no_route_matched"] = json!(context.unmatched);
            }
            if state.pages.current != 0 {
                data["alert_key"] = alert_key(incident, state.pages.current).into();
            }
            if *change == Change::Resolved {
                let mut ending = Ending::of(incident, context);
                if ending == Ending::Approved {
                    // Receivers that were written for earlier releases expect this value.
                    ending = Ending::Recovered;
                    let mut members = incident.members.iter();
                    let approval = members.find_map(|member| closing_edit(member, context));
                    data["approved"] = json!(approval.map(|(_, edit)| edit));
                }
                data["resolution"] = json!(ending);
            }
            data
        }
        Event::Digest { incidents, total } => json!({ "incidents": incidents, "total": total }),
        Event::Deploy { deploy } => json!(deploy),
        Event::Gate { gate } => json!(gate),
        Event::Test { channel } => json!({ "channel": channel }),
    };
    let timestamp = Time::from_unix_ms(notification.at_ms);
    let mut body = json!({ "type": kind, "timestamp": timestamp });
    body["data"] = data;
    let mut text = body.to_string();
    let mut lengths = Map::new();
    for (items, bytes) in REDUCTIONS {
        if text.len() <= MAX_BODY_BYTES {
            break;
        }
        reduce(&mut body["data"], items, bytes, &mut lengths);
        body["data"]["truncated"] = lengths.clone().into();
        text = body.to_string();
    }
    text
}

/// Shortens the lists and strings of a resource. `lengths` receives the original length of each of
/// its own lists that is shortened.
fn reduce(data: &mut Value, items: usize, bytes: usize, lengths: &mut Map<String, Value>) {
    for (name, value) in data.as_object_mut().into_iter().flatten() {
        if let Value::Array(list) = value {
            // Names are short, so more of them are kept.
            let max = if list.iter().all(Value::is_string) {
                items * 10
            } else {
                items
            };
            if list.len() > max {
                lengths.entry(name).or_insert(list.len().into());
                // The newest entries of a timeline are last.
                let start = if name == "timeline" {
                    list.len() - max
                } else {
                    0
                };
                *list = list.drain(start..).take(max).collect();
            }
        }
        shorten(value, items * 10, bytes);
    }
}

fn shorten(value: &mut Value, items: usize, bytes: usize) {
    match value {
        Value::String(text) if text.len() > bytes => *text = fit(text, bytes),
        Value::Array(list) => {
            list.truncate(items);
            list.iter_mut().for_each(|item| shorten(item, items, bytes));
        }
        Value::Object(map) => map.values_mut().for_each(|it| shorten(it, items, bytes)),
        Value::String(_) | Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example in the tests of the specification's reference libraries.
    #[test]
    fn signs_like_the_reference_libraries() {
        let key = STANDARD.decode("MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        let (id, body) = ("msg_p5jXN8AQM9LWM0D4loKWxJek", r#"{"test": 2432232314}"#);
        assert_eq!(
            sign(&key, id, 1_614_265_330, body),
            "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="
        );
    }
}
