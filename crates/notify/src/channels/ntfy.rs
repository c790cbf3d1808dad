//! ntfy (<https://docs.ntfy.sh/publish>).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use resource::NtfySpec;

use super::{Descriptor, Job, Sent};
use crate::capabilities::{Capabilities, RateLimit};
use crate::destination::location;
use crate::message::Tone;
use crate::notification::Change;
use crate::replies::ReplyRules;
use crate::state::ChannelState;
use crate::text::fit;
use crate::transport::Post;

/// ntfy turns a body of 4,096 bytes or more into an attachment.
const MAX_BODY_BYTES: usize = 4_000;
const MAX_TITLE_BYTES: usize = 250;

pub(super) const DOMAINS: &[&str] = &["ntfy.sh"];

impl Descriptor for NtfySpec {
    fn capabilities(&self) -> Capabilities {
        Capabilities::new(RateLimit::new(60, 5_000))
    }

    fn reply_rules(&self) -> ReplyRules {
        ReplyRules {
            // An invalid topic, and a reserved one.
            dead_channel: &["\"code\":40009", "\"code\":40010"],
            fix: "choose another topic",
            retries_not_found: true,
            ..ReplyRules::default()
        }
    }

    fn places(&self) -> Vec<String> {
        vec![location(self.url.expose())]
    }
}

pub(super) async fn send(spec: &NtfySpec, job: &Job<'_>, state: &ChannelState) -> Sent {
    let message = &job.message;
    let (priority, tag) = match message.tone {
        Tone::Critical => ("5", "rotating_light"),
        Tone::Warning => ("4", "warning"),
        Tone::Good => ("3", "white_check_mark"),
        Tone::Neutral => ("3", "information_source"),
    };
    // A high priority interrupts the reader, which only a page or a reminder may do.
    let is_update = matches!(
        job.notification.event.incident(),
        Some((Change::Updated, _))
    );
    let is_worse = message.tone == Tone::Critical && !state.is_critical;
    let is_quiet = is_update && !state.is_new_page() && !is_worse;
    let priority = if is_quiet { "3" } else { priority };
    let mut title = fit(&message.title, MAX_TITLE_BYTES);
    // ntfy decodes RFC 2047 in headers, so text that looks encoded is encoded too.
    if !title.is_ascii() || title.contains("=?") {
        title = format!("=?UTF-8?B?{}?=", STANDARD.encode(&title));
    }
    let (url, body) = (spec.url.expose(), message.plain(MAX_BODY_BYTES));
    let mut post = Post::new(url.trim_end_matches('/'), "text/plain; charset=utf-8", body)?
        .header("title", &title)?
        .header("priority", priority)?
        .header("tags", tag)?;
    if let Some(url) = message.url("Details") {
        post = post.header("click", url)?;
    }
    if let Some(token) = &spec.token {
        post = post.header("authorization", &format!("Bearer {}", token.expose()))?;
    }
    job.transport.send(post).await?.check()
}
