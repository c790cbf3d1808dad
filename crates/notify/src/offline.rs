//! Makes an attempt without IO, for simulations.

use std::time::Duration;

use http::StatusCode;
use resource::Channel;
use serde_json::{Value, json};

use crate::channels::{Sent, alertmanager, descriptor, pagerduty, webhook};
use crate::message::Message;
use crate::sender::initial_state;
use crate::transport::Response;
use crate::{Attempt, ChannelState, Notification, Outcome};

/// The status and the `Retry-After` of a response, or `None` if no response arrives.
pub type Reply = Option<(u16, Option<Duration>)>;

/// Makes one attempt like [`Sender::send`](crate::Sender::send), but passes the URL and the body of
/// each request to `post`.
///
/// PagerDuty, webhooks and the first Alertmanager peer receive their real requests. Any other type
/// receives one request with the fields `headline`, `text` and `is_new_page`. Its URL is the
/// channel's `url`, if it has one.
pub fn attempt(
    spec: &Channel,
    notification: &Notification,
    state: &ChannelState,
    now_ms: u64,
    post: &mut dyn FnMut(&str, &Value) -> Reply,
) -> Attempt {
    let mut state = initial_state(spec, notification, state);
    let mut request = |url: &str, body: &Value| respond(spec, post(url, body));
    let sent = send(spec, notification, &mut state, now_ms, &mut request);
    if sent.is_ok() {
        state.accept(&notification.event);
    }
    let outcome = sent.err().unwrap_or(Outcome::Delivered);
    Attempt { outcome, state }
}

fn send(
    spec: &Channel,
    notification: &Notification,
    state: &mut ChannelState,
    now_ms: u64,
    request: &mut dyn FnMut(&str, &Value) -> Sent<Response>,
) -> Sent {
    let message = Message::of(notification);
    if let Channel::PagerDuty(spec) = spec {
        for step in pagerduty::steps(spec, notification, &message, state) {
            request(&step.url, &step.body)?.check()?;
            step.confirm(state);
        }
        return Ok(());
    }
    let secrets = spec.secrets();
    let url = secrets.get("/url").or_else(|| secrets.get("/urls/0"));
    let url = url.map_or("", |url| url.expose());
    if matches!(spec, Channel::Webhook(_)) {
        for part in webhook::parts(notification, state) {
            let body = serde_json::from_str(&part.body).unwrap_or_default();
            webhook::check(&request(url, &body)?)?;
            part.confirm(state);
        }
        return Ok(());
    }
    let body = if matches!(spec, Channel::Alertmanager(_)) {
        alertmanager::body(notification, &message, state, now_ms)?
    } else {
        let (text, is_new_page) = (message.plain(usize::MAX), state.is_new_page());
        json!({ "headline": message.headline, "text": text, "is_new_page": is_new_page })
    };
    request(url, &body)?.check()
}

fn respond(spec: &Channel, reply: Reply) -> Sent<Response> {
    let (status, retry_after) = reply.ok_or_else(|| Outcome::retry("no response in time"))?;
    Ok(Response {
        status: StatusCode::from_u16(status).map_err(|error| Outcome::retry(error.to_string()))?,
        rules: descriptor(spec).reply_rules(),
        text: String::new(),
        json: Value::Null,
        retry_after,
        description: format!("HTTP {status}"),
    })
}
