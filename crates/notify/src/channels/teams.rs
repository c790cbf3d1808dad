//! Microsoft Teams, through a workflow that posts an Adaptive Card.

use std::time::Duration;

use resource::TeamsSpec;
use serde_json::{Value, json};

use super::{Descriptor, Job, Sent};
use crate::capabilities::{Capabilities, Pacing, RateLimit};
use crate::destination::location;
use crate::message::{Message, Tone};
use crate::outcome::Outcome;
use crate::replies::ReplyRules;
use crate::text::escape_and_fit;
use crate::transport::Post;

/// Teams allows 28 KB, and may measure that after it has expanded the card.
const MAX_BODY_BYTES: usize = 16_000;

pub(super) const DOMAINS: &[&str] = &["api.powerplatform.com"];

impl Descriptor for TeamsSpec {
    fn capabilities(&self) -> Capabilities {
        // 4 requests a second, and a workflow posts 25 cards in 5 minutes.
        Capabilities::new(RateLimit::new(4, 14_000))
    }

    fn pacing(&self) -> Pacing {
        // The openings, their resolutions and a digest a minute must fit into the rate.
        Pacing {
            max_openings: 3,
            opening_window: Duration::from_secs(120),
            ..Pacing::default()
        }
    }

    fn reply_rules(&self) -> ReplyRules {
        ReplyRules {
            dead_channel: &[
                "workflowtriggerisnotenabled",
                "workflownotfound",
                "apiversion",
                "triggerrequestmethodnotvalid",
                "triggerinputschemamismatch",
            ],
            fix: "turn the workflow on, or create a new one, and copy its whole URL",
            ..ReplyRules::default()
        }
    }

    fn success(&self) -> Outcome {
        Outcome::Accepted
    }

    fn places(&self) -> Vec<String> {
        vec![location(self.url.expose())]
    }
}

pub(super) async fn send(spec: &TeamsSpec, job: &Job<'_>) -> Sent {
    let mut max_facts = 8_000;
    let mut body = payload(&job.message, max_facts);
    while body.to_string().len() > MAX_BODY_BYTES && max_facts > 1_000 {
        max_facts /= 2;
        body = payload(&job.message, max_facts);
    }
    let post = Post::json(spec.url.expose(), &body)?;
    job.transport.send(post).await?.check()
}

/// A text run has no Markdown, but it expands `{{DATE(…)}}`, and `<at>` marks a mention.
fn escape(c: char, out: &mut String) {
    match c {
        '{' if out.ends_with('{') => out.push_str(" {"),
        '<' => out.push('‹'),
        '>' => out.push('›'),
        _ => out.push(c),
    }
}

fn payload(message: &Message, max_facts: usize) -> Value {
    let color = match message.tone {
        Tone::Critical => "attention",
        Tone::Warning => "warning",
        Tone::Good => "good",
        Tone::Neutral => "default",
    };
    let headline = escape_and_fit(&message.headline, 1_000, escape);
    let mut body = vec![json!({
        "type": "RichTextBlock",
        "inlines": [{
            "type": "TextRun", "text": headline, "weight": "bolder", "size": "medium", "color": color,
        }],
    })];
    let values = message.lines(max_facts, |_, value, max| {
        escape_and_fit(value, max, escape)
    });
    body.extend(message.facts.iter().zip(values).map(|((label, _), value)| {
        json!({
            "type": "RichTextBlock",
            "spacing": "small",
            "inlines": [
                { "type": "TextRun", "text": format!("{label}: "), "weight": "bolder" },
                { "type": "TextRun", "text": value },
            ],
        })
    }));
    let links = message.links.iter();
    let actions: Vec<_> = links
        .map(|(title, url)| json!({ "type": "Action.OpenUrl", "title": title, "url": url }))
        .collect();
    json!({
        "type": "message",
        "attachments": [{
            "contentType": "application/vnd.microsoft.card.adaptive",
            "contentUrl": null,
            "content": {
                "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
                "type": "AdaptiveCard",
                "version": "1.4",
                "msteams": { "width": "Full" },
                "body": body,
                "actions": actions,
            },
        }],
    })
}
