//! Slack, through an incoming webhook or the Web API.

use api_types::incidents::IncidentSeverity;
use resource::SlackSpec;
use serde_json::{Value, json};

use super::{Descriptor, Job, Sent};
use crate::capabilities::{Capabilities, RateLimit};
use crate::destination::location;
use crate::message::{Message, Tone};
use crate::notification::Change;
use crate::outcome::Outcome;
use crate::replies::ReplyRules;
use crate::state::ChannelState;
use crate::text::escape_and_fit;
use crate::transport::{Post, Response};

const MAX_HEADER: usize = 150;
const MAX_SECTION: usize = 3_000;
/// Slack rejects messages whose blocks are very long in total, without documenting the limit.
const MAX_FACTS: usize = 8_000;

/// Web API errors that may not recur.
const TRANSIENT: &str = "ratelimited rate_limited internal_error fatal_error service_unavailable \
                         request_timeout team_added_to_org";
/// Web API errors that every message to this channel would get.
const MISCONFIGURED: &str = "invalid_auth not_authed account_inactive token_revoked token_expired \
                             missing_scope no_permission not_allowed_token_type access_denied \
                             channel_not_found not_in_channel is_archived restricted_action \
                             restricted_action_read_only_channel ekm_access_denied \
                             restricted_action_thread_only_channel team_access_not_granted \
                             accesslimited app_access_restricted enterprise_is_restricted \
                             messages_tab_disabled org_login_required two_factor_setup_required";
/// Web API errors that concern only a reply, so that a new message can still be posted.
const NO_REPLIES: &str = "thread_not_found cannot_reply_to_message restricted_action_thread_locked \
                          restricted_action_non_threadable_channel";

pub(super) const DOMAINS: &[&str] = &["slack.com"];

impl Descriptor for SlackSpec {
    fn capabilities(&self) -> Capabilities {
        // One message a second, and 50 edits a minute.
        let interval_ms = if self.token.is_some() { 1_250 } else { 1_000 };
        Capabilities::new(RateLimit::new(1, interval_ms))
    }

    fn reply_rules(&self) -> ReplyRules {
        ReplyRules {
            dead_channel: &[
                "invalid_token",
                "no_service",
                "no_active_hooks",
                "no_team",
                "team_disabled",
                "user_not_found",
                "channel_not_found",
                "channel_is_archived",
                "action_prohibited",
                "posting_to_general_channel_denied",
            ],
            fix: "create a new incoming webhook for a channel that exists",
            ..ReplyRules::default()
        }
    }

    fn places(&self) -> Vec<String> {
        match &self.url {
            Some(url) => vec![location(url.expose())],
            None => vec![self.message_id_scope()],
        }
    }

    fn message_id_scope(&self) -> String {
        format!("{} {:?}", self.base(), self.channel)
    }
}

pub(super) async fn send(spec: &SlackSpec, job: &Job<'_>, state: &mut ChannelState) -> Sent {
    if let Some(url) = &spec.url {
        let post = Post::json(url.expose(), &payload(&job.message))?;
        return job.transport.send(post).await?.check();
    }
    // The edit comes first because it is safe to repeat.
    edit_first_message(spec, job, state).await?;
    let mut response = post_message(spec, job, state).await?;
    if state.thread.is_some() && has_error(&response, NO_REPLIES) {
        state.thread = None;
        response = post_message(spec, job, state).await?;
    }
    check(&response)?;
    if state.thread.is_none() {
        let field = |name| response.json[name].as_str().filter(|it| it.len() <= 64);
        state.thread = field("ts").map(str::to_owned);
        state.chat = field("channel").map(str::to_owned);
    }
    Ok(())
}

/// Posts the message, as a reply if the incident has a thread.
async fn post_message(spec: &SlackSpec, job: &Job<'_>, state: &ChannelState) -> Sent<Response> {
    let mut body = payload(&job.message);
    body["unfurl_links"] = false.into();
    body["unfurl_media"] = false.into();
    body["channel"] = json!(state.chat.as_ref().or(spec.channel.as_ref()));
    if let Some(thread) = &state.thread {
        body["thread_ts"] = json!(thread);
        body["reply_broadcast"] = is_for_everyone(job, state).into();
    }
    call(spec, job, "chat.postMessage", &body).await
}

/// Shows the incident's current state in its first message. If that was deleted, the next message
/// starts a new thread.
async fn edit_first_message(spec: &SlackSpec, job: &Job<'_>, state: &mut ChannelState) -> Sent {
    let Some(thread) = &state.thread else {
        return Ok(());
    };
    let mut body = payload(&Message::current(job.notification));
    body["channel"] = json!(state.chat.as_ref().or(spec.channel.as_ref()));
    body["ts"] = json!(thread);
    let response = call(spec, job, "chat.update", &body).await?;
    if response.json["error"] == "message_not_found" {
        state.thread = None;
    }
    check(&response)
        .err()
        .filter(Outcome::is_retry)
        .map_or(Ok(()), Err)
}

/// Returns `true` if a reply must also appear in the channel, because an edit notifies nobody.
fn is_for_everyone(job: &Job<'_>, state: &ChannelState) -> bool {
    match job.notification.event.incident() {
        Some((Change::Updated, incident)) => {
            state.is_new_page()
                || (incident.severity == IncidentSeverity::Critical && !state.is_critical)
        }
        Some((Change::Acknowledged, _)) | None => false,
        Some((Change::Opened | Change::Resolved | Change::Reminder | Change::Escalation, _)) => {
            true
        }
    }
}

async fn call(spec: &SlackSpec, job: &Job<'_>, method: &str, body: &Value) -> Sent<Response> {
    let token = spec.token.as_ref().map_or("", |token| token.expose());
    let url = format!("{}/{method}", spec.base());
    let post = Post::new(&url, "application/json; charset=utf-8", body.to_string())?;
    let post = post.header("authorization", &format!("Bearer {token}"))?;
    job.transport.send(post).await
}

/// Interprets a reply of the Web API, which reports most errors with status 200.
fn check(response: &Response) -> Sent {
    if !response.status.is_success() {
        return response.check();
    }
    if response.json["ok"] == true {
        return Ok(());
    }
    if !response.json["error"].is_string() || has_error(response, TRANSIENT) {
        return Err(response.retry());
    }
    let error = response.description.clone();
    Err(if has_error(response, MISCONFIGURED) {
        let fix = "check the token and its chat:write scope, and invite the bot to the channel";
        let error = format!("{error}; {fix}");
        Outcome::Disable { error }
    } else {
        Outcome::DeadLetter { error }
    })
}

/// Returns `true` if the reply has one of the space-separated error `codes`.
fn has_error(response: &Response, codes: &str) -> bool {
    let mut codes = codes.split_whitespace();
    codes.any(|code| response.json["error"] == code)
}

fn escape(c: char, out: &mut String) {
    match c {
        '&' => out.push_str("&amp;"),
        '<' => out.push_str("&lt;"),
        '>' => out.push_str("&gt;"),
        _ => out.push(c),
    }
}

fn plain(text: &str) -> Value {
    json!({ "type": "plain_text", "text": text, "emoji": false })
}

fn block(kind: &str, text: &str) -> Value {
    json!({ "type": kind, "text": plain(text) })
}

/// Puts the facts into as few sections as possible, one on each line.
fn sections(message: &Message) -> Vec<Value> {
    let lines = message.lines(MAX_FACTS, |label, value, max| {
        escape_and_fit(&format!("{label}: {value}"), max, escape)
    });

    let mut texts = Vec::<String>::new();
    for line in lines {
        match texts
            .last_mut()
            .filter(|text| text.len() + line.len() < MAX_SECTION)
        {
            Some(text) => text.extend(["\n", &line]),
            None => texts.push(line),
        }
    }

    // Slack otherwise folds a tall section, which can hide the next step.
    let expanded =
        |text: &String| json!({ "type": "section", "text": plain(text), "expand": true });
    texts.iter().map(expanded).collect()
}

/// Renders the message as blocks. Only the links are `mrkdwn`, because it has no escapes for `*`,
/// `_` or `~`.
fn payload(message: &Message) -> Value {
    let symbol = match message.tone {
        Tone::Critical => '🔴',
        Tone::Warning => '🟠',
        Tone::Good => '🟢',
        Tone::Neutral => '🔵',
    };
    let headline = escape_and_fit(&message.headline, MAX_SECTION, escape);
    let mut header = format!("{symbol} {}", message.headline);
    if header.len() > MAX_HEADER {
        // The next block has the whole headline.
        header = format!("{symbol} {}", message.title);
    }
    let header = escape_and_fit(&header, MAX_HEADER, escape);
    let mut blocks = vec![block("header", &header)];
    if !header.ends_with(&headline) {
        blocks.push(block("section", &headline));
    }
    blocks.extend(sections(message));
    let link = |(label, url): &(&str, url::Url)| {
        let text = format!("<{}|{label}>", url.as_str().replace('&', "&amp;"));
        let element = json!({ "type": "mrkdwn", "text": text, "verbatim": true });
        (text.len() <= MAX_SECTION).then_some(element)
    };
    let links: Vec<_> = message.links.iter().filter_map(link).collect();
    if !links.is_empty() {
        blocks.push(json!({ "type": "context", "elements": links }));
    }
    // `text` appears only in push notifications.
    json!({ "text": headline, "blocks": blocks, "mrkdwn": false, "parse": "none" })
}
