//! Telegram, through the Bot API.

use http::StatusCode;
use resource::{Channel, TelegramSpec, telegram_chat};
use serde_json::{Value, json};

use super::{Descriptor, Job, Sent};
use crate::capabilities::{Capabilities, RateLimit};
use crate::destination::Move;
use crate::message::Message;
use crate::outcome::Outcome;
use crate::replies::ReplyRules;
use crate::state::ChannelState;
use crate::text::fit;
use crate::transport::{Post, Response};

const MAX_TEXT: usize = 4_096;
/// A forum's General topic. The Bot API rejects its number, and posts there without one.
const GENERAL_TOPIC: u32 = 1;

pub(super) const DOMAINS: &[&str] = &["api.telegram.org"];

impl Descriptor for TelegramSpec {
    fn capabilities(&self) -> Capabilities {
        // 20 messages a minute in a group, and one a second in any chat.
        let is_group = self.chat_id.starts_with(['-', '@']);
        let interval_ms = if is_group { 3_100 } else { 1_000 };
        Capabilities::new(RateLimit::new(1, interval_ms))
    }

    fn reply_rules(&self) -> ReplyRules {
        ReplyRules {
            dead_channel: &[
                "chat not found",
                "user not found",
                "thread not found",
                "topic_closed",
                "topic_deleted",
                "not enough rights",
                "have no rights",
                "need administrator rights",
                "chat_admin_required",
                "chat_restricted",
                "_forbidden",
                "channel_private",
                "peer_id_invalid",
                "deactivated",
            ],
            fix: "check `chat_id`, and let the bot post in that chat or topic",
            ..ReplyRules::default()
        }
    }

    fn places(&self) -> Vec<String> {
        vec![format!("{} {}", self.base(), self.chat_id)]
    }

    fn partial_move(&self, new: &Channel) -> Move {
        let Channel::Telegram(new) = new else {
            return Move::default();
        };
        Move {
            // A bot cannot edit another bot's messages.
            is_new: bot(self) != bot(new),
            former: None,
        }
    }

    fn message_id_scope(&self) -> String {
        format!("{} {} {}", self.base(), bot(self), self.chat_id)
    }
}

/// Returns the ID of the bot, which is the first part of its token.
fn bot(spec: &TelegramSpec) -> &str {
    spec.token.expose().split(':').next().unwrap_or_default()
}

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
        let message = Message::current(job.notification);
        let fields = json!({ "message_id": id });
        let response = call(spec, job, state, "editMessageText", &message, fields).await?;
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
    let mut body = json!({});
    let (_, topic) = telegram_chat(&spec.chat_id);
    if let Some(topic) = topic.filter(|topic| *topic != GENERAL_TOPIC) {
        body["message_thread_id"] = topic.into();
    }
    if let Some(id) = first(state) {
        body["reply_parameters"] = json!({ "message_id": id, "allow_sending_without_reply": true });
    }
    let response = call(spec, job, state, "sendMessage", &job.message, body).await?;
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

/// Calls a method with `message` added to `body`, and records the chat's new ID if the reply has one.
async fn call(
    spec: &TelegramSpec,
    job: &Job<'_>,
    state: &mut ChannelState,
    method: &str,
    message: &Message,
    mut body: Value,
) -> Sent<Response> {
    let (chat, _) = telegram_chat(&spec.chat_id);
    body["chat_id"] = json!(state.chat.as_deref().unwrap_or(chat));
    body["link_preview_options"] = json!({ "is_disabled": true });
    let url = format!("{}/bot{}/{method}", spec.base(), spec.token.expose());
    let post = async |has_entities| {
        let body = Formatted::of(message, has_entities).added_to(body.clone());
        job.transport.send(Post::json(&url, &body)?).await
    };
    let mut response = post(true).await?;
    // Telegram rejects the whole message for one entity, by rules that it does not document.
    let error = response.text.to_lowercase();
    let is_about_entities = error.contains("entit") || error.contains("url");
    if response.status == StatusCode::BAD_REQUEST && is_about_entities {
        response = post(false).await?;
    }
    if let Some(id) = response.json["parameters"]["migrate_to_chat_id"].as_i64() {
        state.chat = Some(id.to_string());
        state.thread = None;
    }
    Ok(response.with_retry_after_at("/parameters/retry_after"))
}

/// Text with explicit formatting. Without a `parse_mode`, Telegram parses no markup.
struct Formatted {
    text: String,
    /// `None` for a message without formatting.
    entities: Option<Vec<Value>>,
}

impl Formatted {
    fn of(message: &Message, has_entities: bool) -> Self {
        let mut out = Self {
            text: String::new(),
            entities: has_entities.then(Vec::new),
        };
        out.push_line(&fit(&message.headline, 600));
        out.text.push('\n');
        let links = message.plain_links();
        let used =
            out.text.encode_utf16().count() + links.iter().map(|it| it.len() + 1).sum::<usize>();
        for line in message.plain_facts(MAX_TEXT.saturating_sub(used)) {
            out.push_line(&line);
        }
        for ((label, url), plain) in message.links.iter().zip(links) {
            // Telegram rejects a link whose host has no dot.
            let host = url.host_str().unwrap_or_default().trim_matches('.');
            if has_entities && host.contains('.') {
                out.push(label, json!({ "type": "text_link", "url": url }));
            } else {
                out.text.push_str(&plain);
            }
            out.text.push('\n');
        }
        out
    }

    fn added_to(self, mut body: Value) -> Value {
        body["text"] = self.text.trim_end().into();
        if let Some(entities) = self.entities {
            body["entities"] = entities.into();
        }
        body
    }

    /// Appends formatted text. Without formatting, the characters that Telegram acts on are
    /// replaced by others that look alike and have the same length in UTF-16.
    fn push(&mut self, text: &str, mut entity: Value) {
        let Some(entities) = &mut self.entities else {
            return self.text.extend(text.chars().map(|c| match c {
                '@' => '﹫',
                '/' => '∕',
                '#' => '♯',
                '$' => '﹩',
                '.' => '·',
                _ => c,
            }));
        };
        entity["offset"] = self.text.encode_utf16().count().into();
        entity["length"] = text.encode_utf16().count().into();
        entities.push(entity);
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
