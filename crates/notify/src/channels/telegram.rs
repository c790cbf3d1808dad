//! Telegram, through the Bot API.

use resource::TelegramSpec;
use serde_json::{Value, json};

use super::{Job, Sent};
use crate::message::Message;
use crate::outcome::Outcome;
use crate::state::ChannelState;
use crate::text::fit;
use crate::transport::{Post, Response};

const MAX_TEXT: usize = 4_096;
/// The room that the labels of the links need.
const LINK_LABELS: usize = 80;

pub(super) async fn send(spec: &TelegramSpec, job: &Job<'_>, state: &mut ChannelState) -> Sent {
    let chat = state.chat.clone();
    let sent = edit_and_reply(spec, job, state).await;
    if sent.is_err() && state.chat != chat {
        // The group became a supergroup, which has another ID.
        return edit_and_reply(spec, job, state).await;
    }
    sent
}

async fn edit_and_reply(spec: &TelegramSpec, job: &Job<'_>, state: &mut ChannelState) -> Sent {
    let first = |state: &ChannelState| state.thread.as_ref()?.parse::<i64>().ok();
    // The edit comes first because it is safe to repeat.
    if let Some(id) = first(state) {
        let mut body = payload(&Message::current(job.notification));
        body["message_id"] = id.into();
        let response = call(spec, job, state, "editMessageText", body).await?;
        let description = response.json["description"].as_str().unwrap_or_default();
        if description.contains("message to edit not found") {
            state.thread = None;
        }
        // Other rejections, such as "message is not modified", do not prevent the reply.
        response
            .check()
            .err()
            .filter(Outcome::is_retry)
            .map_or(Ok(()), Err)?;
    }
    let mut body = payload(&job.message);
    if let Some(id) = first(state) {
        body["reply_parameters"] = json!({ "message_id": id, "allow_sending_without_reply": true });
    }
    let response = call(spec, job, state, "sendMessage", body).await?;
    response.check()?;
    if response.json["ok"] != true {
        return Err(response.retry());
    }
    if state.thread.is_none() {
        let id = response.json["result"]["message_id"].as_i64();
        state.thread = id.map(|id| id.to_string());
    }
    Ok(())
}

/// Calls a method, and records the chat's new ID if the reply has one.
async fn call(
    spec: &TelegramSpec,
    job: &Job<'_>,
    state: &mut ChannelState,
    method: &str,
    mut body: Value,
) -> Sent<Response> {
    body["chat_id"] = json!(state.chat.as_ref().unwrap_or(&spec.chat_id));
    let url = format!("{}/bot{}/{method}", spec.base(), spec.token.expose());
    let response = job.transport.send(Post::json(&url, &body)?).await?;
    if let Some(id) = response.json["parameters"]["migrate_to_chat_id"].as_i64() {
        state.chat = Some(id.to_string());
        state.thread = None;
    }
    Ok(response.with_retry_after_at("/parameters/retry_after"))
}

/// Text with explicit formatting. Without a `parse_mode`, Telegram parses no markup.
#[derive(Default)]
struct Formatted {
    text: String,
    entities: Vec<Value>,
}

impl Formatted {
    fn push(&mut self, text: &str, mut entity: Value) {
        entity["offset"] = self.text.encode_utf16().count().into();
        entity["length"] = text.encode_utf16().count().into();
        self.entities.push(entity);
        self.text.push_str(text);
    }

    /// Appends a line. Telegram detects mentions, commands, tags and domain names in any text except
    /// code, so the stretch from the first such word to the last is formatted as code.
    fn push_line(&mut self, line: &str) {
        let is_active = |word: &&str| {
            let after_dot = word.split('.').skip(1);
            let has_domain = after_dot
                .filter_map(|it| it.chars().next())
                .any(char::is_alphabetic);
            has_domain || word.matches('.').count() >= 3 || word.contains(['@', '/', '#', '$'])
        };
        let words: Vec<&str> = line.split_inclusive(' ').collect();
        match (
            words.iter().position(is_active),
            words.iter().rposition(is_active),
        ) {
            (Some(first), Some(last)) => {
                self.text.push_str(&words[..first].concat());
                self.push(&words[first..=last].concat(), json!({ "type": "code" }));
                self.text.push_str(&words[last + 1..].concat());
            }
            _ => self.text.push_str(line),
        }
        self.text.push('\n');
    }
}

fn payload(message: &Message) -> Value {
    let mut out = Formatted::default();
    out.push_line(&fit(&message.headline, 1_000));
    out.text.push('\n');
    for line in message.plain_facts(MAX_TEXT - LINK_LABELS - out.text.len()) {
        out.push_line(&line);
    }
    for (label, url) in &message.links {
        out.push(label, json!({ "type": "text_link", "url": url }));
        out.text.push_str("  ");
    }
    json!({
        "text": out.text.trim_end(),
        "entities": out.entities,
        "link_preview_options": { "is_disabled": true },
    })
}
