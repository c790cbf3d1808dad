//! Discord, through a webhook.

use http::StatusCode;
use resource::DiscordSpec;
use serde_json::{Value, json};
use url::Url;

use super::{Descriptor, Job, Sent};
use crate::capabilities::{Capabilities, RateLimit};
use crate::destination::location;
use crate::message::{Message, Tone};
use crate::replies::ReplyRules;
use crate::text::escape_and_fit;
use crate::transport::{Post, parse_url};

const MAX_CONTENT: usize = 2_000;
/// The limit of an embed's description. One embed therefore stays below the total of 6,000.
const MAX_DESCRIPTION: usize = 4_096;

pub(super) const DOMAINS: &[&str] = &["discord.com", "discordapp.com"];

impl Descriptor for DiscordSpec {
    fn capabilities(&self) -> Capabilities {
        // 5 requests in 2 seconds, and 30 a minute.
        Capabilities::new(RateLimit::new(3, 2_250))
    }

    fn reply_rules(&self) -> ReplyRules {
        ReplyRules {
            // An unknown channel or webhook, a bad token, an archived or locked thread, a forum without
            // a thread, and an ID that is not a number.
            dead_channel: &[
                "\"code\":10003",
                "\"code\":10015",
                "\"code\":50027",
                "\"code\":50083",
                "\"code\":160005",
                "\"code\":220001",
                "is not snowflake",
            ],
            fix: "check the webhook's URL; a forum needs `?thread_id=ID` of an open thread",
            ..ReplyRules::default()
        }
    }

    fn places(&self) -> Vec<String> {
        vec![without_token(&location(self.url.expose()))]
    }
}

/// Removes the token from the [`location`] of `…/webhooks/ID/TOKEN`.
fn without_token(location: &str) -> String {
    let parts = location.split_once(' ').and_then(|(url, query)| {
        let (base, rest) = url.split_once("/webhooks/")?;
        Some(format!("{base} {} {query}", rest.split_once('/')?.0))
    });
    parts.unwrap_or_else(|| location.to_owned())
}

pub(super) async fn send(spec: &DiscordSpec, job: &Job<'_>) -> Sent {
    // Without `wait=true`, Discord reports success before it has saved the message.
    let mut url = parse_url(spec.url.expose())?;
    let pairs = url.query_pairs().into_owned();
    let others: Vec<_> = pairs.filter(|(name, _)| name != "wait").collect();
    url.query_pairs_mut()
        .clear()
        .extend_pairs(others)
        .append_pair("wait", "true");
    let (body, current) = (payload(&job.message), with_current_version(&url));
    let post = async |url: &Url| job.transport.send(Post::json(url.as_str(), &body)?).await;
    let mut response = post(&current).await?;
    // A relay that imitates Discord may know only the path as it was configured. Discord's own
    // errors have a code.
    let is_foreign = !response.text.is_empty() && response.json["code"].is_null();
    if response.status == StatusCode::NOT_FOUND && is_foreign && current != url {
        response = post(&url).await?;
    }
    response.with_retry_after_at("/retry_after").check()
}

/// Selects version 10 of the API in place of the default, which is version 6. Versions before 8
/// report `retry_after` in milliseconds instead of seconds.
fn with_current_version(url: &Url) -> Url {
    let old = ["/api/webhooks/", "/api/v6/webhooks/", "/api/v7/webhooks/"];
    let mut current = url.clone();
    if let Some(rest) = old.iter().find_map(|it| url.path().strip_prefix(it)) {
        current.set_path(&format!("/api/v10/webhooks/{rest}"));
    }
    current
}

/// Escapes inline Markdown. Headings, lists and quotes need the start of a line, which is ours.
fn escape(c: char, out: &mut String) {
    if "\\*_~`|<>@".contains(c) || (c == '(' && out.ends_with(']')) {
        out.push('\\');
    }
    out.push(c);
}

fn payload(message: &Message) -> Value {
    let color = match message.tone {
        Tone::Critical => 0xd9_2d20,
        Tone::Warning => 0xf7_9009,
        Tone::Good => 0x12_b76a,
        Tone::Neutral => 0x2e_90fa,
    };
    let links = message.links.iter();
    let links: Vec<_> = links
        .map(|(label, url)| format!("[{label}]({url})"))
        .collect();
    let links = links.join(" · ");
    let mut lines = message.lines(MAX_DESCRIPTION - links.len(), |label, value, max| {
        format!("**{label}:** {}", escape_and_fit(value, max, escape))
    });
    lines.push(links);
    json!({
        "content": escape_and_fit(&message.headline, MAX_CONTENT, escape),
        "embeds": [{ "description": lines.join("\n").trim_end(), "color": color }],
        "allowed_mentions": { "parse": [] },
    })
}
