//! Google Chat, through an incoming webhook.

use resource::internal::GoogleChatSpec;
use serde_json::json;

use super::{Descriptor, Job, Sent};
use crate::capabilities::{Capabilities, RateLimit};
use crate::destination::location;
use crate::replies::ReplyRules;
use crate::transport::Post;

/// Even after escaping, this stays below the limit of 32,000 bytes.
const MAX_TEXT: usize = 4_000;

pub(super) const DOMAINS: &[&str] = &["chat.googleapis.com"];

impl Descriptor for GoogleChatSpec {
    fn capabilities(&self) -> Capabilities {
        Capabilities::new(RateLimit::new(1, 1_000))
    }

    fn reply_rules(&self) -> ReplyRules {
        ReplyRules {
            dead_channel: &["invalid_token"],
            fix: "create a new webhook for a space that exists",
            ..ReplyRules::default()
        }
    }

    fn places(&self) -> Vec<String> {
        vec![location(self.url.expose())]
    }

    fn message_id_scope(&self) -> String {
        // The states that 0.7.0 stored have the hash of this text.
        "https://chat.googleapis.com None".to_owned()
    }
}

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
