//! Google Chat, through an incoming webhook.

use resource::internal::GoogleChatSpec;
use serde_json::json;

use super::{Job, Sent};
use crate::transport::Post;

/// Even after escaping, this stays below the limit of 32,000 bytes.
const MAX_TEXT: usize = 4_000;

pub(super) const DOMAINS: &[&str] = &["chat.googleapis.com"];

pub(super) async fn send(spec: &GoogleChatSpec, job: &Job<'_>) -> Sent {
    // Google Chat has no escapes, and `<` starts a mention or a disguised link.
    let text = job
        .message
        .plain(MAX_TEXT)
        .replace('<', "‹")
        .replace('>', "›");
    job.transport
        .send(Post::json(spec.url.expose(), &json!({ "text": text }))?)
        .await?
        .check()
}
