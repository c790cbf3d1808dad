//! Google Chat, through an incoming webhook.

use resource::GoogleChatSpec;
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
    let text = without_markup(&job.message.plain(MAX_TEXT));
    job.transport
        .send(Post::json(spec.url.expose(), &json!({ "text": text }))?)
        .await?
        .check()
}

/// Replaces what starts a mention, a disguised link or formatting, because Google Chat has no escapes.
/// Formatting starts only before a word, so names and URLs stay as they are.
fn without_markup(text: &str) -> String {
    let before = std::iter::once(' ').chain(text.chars());
    let after = text.chars().skip(1).chain([' ']);

    let replaced = before
        .zip(text.chars())
        .zip(after)
        .map(|((before, character), after)| {
            let opens =
                (before.is_whitespace() || "([\"'".contains(before)) && !after.is_whitespace();
            match character {
                '<' => '‹',
                '>' => '›',
                '*' if opens => '＊',
                '_' if opens => '＿',
                '~' if opens => '～',
                other => other,
            }
        });
    replaced.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_cannot_format_text_but_names_are_kept() {
        let text = "*all* (_fine_) ~down~ <users/all> list_notes https://a/_b?c=*";
        let shown = "＊all* (＿fine_) ～down~ ‹users/all› list_notes https://a/_b?c=*";
        assert_eq!(without_markup(text), shown);
    }
}
