//! Slack's incoming webhooks, Web API and Block Kit (<https://docs.slack.dev>).

use std::time::Duration;

use serde_json::{Value, json};

use super::reply::seconds;
use super::schema::{Checked, fields, link, list, one_of, optional_text, text};
use super::{Rejection, Reply, Request, Window};

pub(super) const WEBHOOK_PATH: &str = "/services/T0TESTBED/B0TESTBED/testbedSlackWebhookSecret";
pub(super) const TOKEN: &str = "xoxb-testbed-slack-bot-token";
pub(super) const CHANNEL: &str = "#ops";
const CHANNEL_ID: &str = "C0TESTBED";

/// Slack allows one message a second with short bursts, and 50 edits a minute (tier 3).
pub(super) fn windows(request: &Request) -> &'static [Window] {
    if request.is_edit() {
        &[(50, 60_000)]
    } else {
        &[(3, 2_500)]
    }
}

pub(super) fn throttled(wait: Duration) -> Reply {
    Reply::json(429, json!({ "ok": false, "error": "ratelimited" })).retry_after(seconds(wait))
}

pub(super) fn webhook(request: &Request) -> Result<Reply, Rejection> {
    if request.path != WEBHOOK_PATH {
        return Err((Reply::text(404, "no_service"), "unknown webhook".into()));
    }
    let invalid = |code| move |problem| (Reply::text(400, code), problem);
    message(&request.json, "", 40_000).map_err(invalid("invalid_payload"))?;
    blocks(&request.json).map_err(invalid("invalid_blocks"))?;
    Ok(Reply::text(200, "ok"))
}

/// Handles a Web API call. Errors have status 200 and `ok: false`.
pub(super) fn api(request: &Request, earlier: &[&Request]) -> Result<Reply, Rejection> {
    let error = |code: &str| Reply::json(200, json!({ "ok": false, "error": code }));
    let reject = |code: &str| Err((error(code), code.to_owned()));
    let body = &request.json;
    if request.header("authorization") != format!("Bearer {TOKEN}") {
        return reject("invalid_auth");
    }
    let posted = earlier.iter().filter(|it| !it.is_edit()).count();
    let exists = |ts: &Value| (0..posted).any(|index| *ts == message_id(index));
    // `chat.update` does not accept a channel's name.
    if body["channel"] != CHANNEL_ID && (request.is_edit() || body["channel"] != CHANNEL) {
        return reject("channel_not_found");
    }
    let (own_fields, max_text, ts) = match request.path.as_str() {
        "/api/chat.postMessage" if body.get("thread_ts").is_some_and(|ts| !exists(ts)) => {
            return reject("thread_not_found");
        }
        "/api/chat.postMessage" => (
            "channel thread_ts reply_broadcast",
            40_000,
            message_id(posted),
        ),
        "/api/chat.update" if !exists(&body["ts"]) => return reject("message_not_found"),
        "/api/chat.update" => ("channel ts", 4_000, body["ts"].clone()),
        _ => return reject("unknown_method"),
    };
    message(body, own_fields, max_text).map_err(|it| (error("invalid_arguments"), it))?;
    blocks(body).map_err(|problem| (error("invalid_blocks"), problem))?;
    let reply = json!({ "ok": true, "channel": CHANNEL_ID, "ts": ts });
    Ok(Reply::json(200, reply))
}

fn message_id(index: usize) -> Value {
    format!("1700000000.{:06}", index + 1).into()
}

fn message(body: &Value, own_fields: &str, max_text: usize) -> Checked {
    let common = "text blocks mrkdwn parse link_names unfurl_links unfurl_media";
    fields(body, &format!("{common} {own_fields}"))?;
    text(body, "text", max_text).map(drop)
}

fn blocks(body: &Value) -> Checked {
    list(body, "blocks", 50)?.iter().try_for_each(block)
}

fn block(block: &Value) -> Checked {
    optional_text(block, "block_id", 255)?;
    match one_of(block, "type", "header section context actions divider")? {
        "header" => {
            fields(block, "type block_id text")?;
            text_object(&block["text"], "plain_text", 150)
        }
        "section" => {
            fields(block, "type block_id text fields expand")?;
            let columns = list(block, "fields", 10)?;
            if columns.is_empty() || block.get("text").is_some() {
                text_object(&block["text"], "plain_text mrkdwn", 3_000)?;
            }
            let column = |it| text_object(it, "plain_text mrkdwn", 2_000);
            columns.iter().try_for_each(column)
        }
        "context" => elements(block, 10, |it| text_object(it, "plain_text mrkdwn", 3_000)),
        "actions" => elements(block, 25, button),
        _ => fields(block, "type block_id"),
    }
}

fn elements(block: &Value, max: usize, check: fn(&Value) -> Checked) -> Checked {
    fields(block, "type block_id elements")?;
    match list(block, "elements", max)? {
        [] => Err("elements: expected at least one".into()),
        elements => elements.iter().try_for_each(check),
    }
}

fn button(button: &Value) -> Checked {
    fields(button, "type text url action_id style")?;
    one_of(button, "type", "button")?;
    text_object(&button["text"], "plain_text", 75)?;
    link(button, "url", 3_000)
}

fn text_object(object: &Value, types: &str, max: usize) -> Checked {
    match one_of(object, "type", types)? {
        "plain_text" => fields(object, "type text emoji")?,
        _ => fields(object, "type text verbatim")?,
    }
    text(object, "text", max).map(drop)
}
