//! Hostile text stays text, and huge incidents stay within every service's limits.

use notify::{Change, Notification};
use serde_json::{Value, json};
use testbed::receivers::{Request, Service, WEBHOOK_SECRET};

use super::fixtures::{Channel, HOSTILE, SERVICES, about, filled_with, opened, test};
use super::messages::{deploy, digest, rollback};
use super::real;

/// Every kind of notification, filled with characters that grow when they are escaped or encoded.
pub(super) fn oversized() -> Vec<Notification> {
    let mut all = vec![test(), about(Change::Opened, filled_with(HOSTILE, 3_000))];
    for unit in [HOSTILE, "&", "🔥", "\"", "*", "@a "] {
        let text = unit.repeat(3_000 / unit.len() + 1);
        all.push(about(Change::Updated, filled_with(&text, 9)));
        all.extend([
            deploy(&text),
            rollback(&text),
            digest(&text[..unit.len() * (600 / unit.len())]),
        ]);
    }
    all
}

async fn hostile_message(service: Service) -> Request {
    let (receiver, mut channel) = Channel::to(service).await;
    channel
        .deliver(&about(Change::Opened, filled_with(HOSTILE, 2)))
        .await;
    let request = receiver.messages().remove(0);
    let body = request.json.to_string();
    for active in [
        "https://evil",
        "@everyone",
        "javascript:",
        "\u{202e}",
        "\\r",
        "\\nBcc",
    ] {
        assert!(!body.contains(active), "{service:?}: {active}: {body}");
    }
    request
}

#[tokio::test]
async fn oversized_notifications_fit_every_service() {
    let notifications = oversized();
    for service in SERVICES {
        let (receiver, mut channel) = Channel::to(service).await;
        for notification in &notifications {
            let outcome = channel.send(notification).await;
            assert_eq!(receiver.problems(), [""; 0], "{service:?}");
            assert!(outcome.is_success(), "{service:?}: {outcome:?}");
        }
        let messages = receiver.messages();
        assert!(messages.len() >= notifications.len(), "{service:?}");
        let largest = messages.iter().map(|it| it.body.len()).max().unwrap();
        let max = if service == Service::Teams {
            16_000
        } else {
            20_000
        };
        assert!(largest < max, "{service:?}: {largest}");
        if service == Service::Webhook {
            continue;
        }
        // Shortening the facts must not cost the link.
        for message in messages
            .iter()
            .filter(|it| !["acknowledge", "resolve"].contains(&&*it.headline()))
        {
            let body = message.json.to_string();
            assert!(body.contains("mesh.example.com/incidents/42"), "{body}");
        }
        if matches!(service, Service::Slack | Service::SlackApi)
            && let Some(real) = real::installed()
        {
            real::verify_slack(&real, &receiver.requests()).unwrap();
        }
    }
}

#[tokio::test]
async fn slack_receives_untrusted_text_only_as_escaped_plain_text() {
    let body = hostile_message(Service::Slack).await.json;
    assert_eq!(body["mrkdwn"], false);
    let (links, blocks) = body["blocks"].as_array().unwrap().split_last().unwrap();
    for block in blocks {
        assert_eq!(block["text"]["type"], "plain_text");
    }
    let texts = json!([blocks, body["text"]]).to_string();
    assert!(texts.contains("&lt;!channel&gt;") && !texts.contains(['<', '>']));
    for link in links["elements"].as_array().unwrap() {
        let text = link["text"].as_str().unwrap();
        assert_eq!(text.matches(['<', '|', '>']).count(), 3, "{text}");
    }
}

#[tokio::test]
async fn discord_markdown_contains_only_our_links_and_labels() {
    use pulldown_cmark::{Event, Parser, Tag};
    let body = hostile_message(Service::Discord).await.json;
    assert_eq!(body["allowed_mentions"], json!({ "parse": [] }));
    let elements = |text: &Value| -> Vec<String> {
        let element = |event| {
            if let Event::Start(Tag::Link { dest_url, .. }) = &event {
                return Some(dest_url.split('/').nth(2).unwrap().to_owned());
            }
            let is_text = matches!(event, Event::Text(_) | Event::SoftBreak | Event::End(_));
            (!is_text).then(|| format!("{event:?}"))
        };
        Parser::new(text.as_str().unwrap())
            .filter_map(element)
            .collect()
    };
    assert_eq!(elements(&body["content"]), ["Start(Paragraph)"]);
    let description = &body["embeds"][0]["description"];
    let facts = description.as_str().unwrap().lines().count() - 1;
    let links = vec!["wiki.example.com", "wiki.example.com", "mesh.example.com"];
    let expected = [
        vec!["Start(Paragraph)"],
        vec!["Start(Strong)"; facts],
        links,
    ];
    assert_eq!(elements(description), expected.concat());
}

#[tokio::test]
async fn telegram_receives_mentions_commands_and_domains_only_as_code() {
    let body = hostile_message(Service::Telegram).await.json;
    let mut units: Vec<u16> = body["text"].as_str().unwrap().encode_utf16().collect();
    assert!(String::from_utf16_lossy(&units).contains("@admin /start"));
    let entities = body["entities"].as_array().unwrap().iter();
    for entity in entities.filter(|entity| entity["type"] == "code") {
        let [offset, length] = ["offset", "length"].map(|it| entity[it].as_u64().unwrap() as usize);
        units[offset..offset + length].fill(32);
    }
    let outside = String::from_utf16(&units).unwrap();
    assert!(
        !outside.contains(['@', '/']) && !outside.contains("evil"),
        "{outside}"
    );
}

#[tokio::test]
async fn teams_receives_no_markdown_element_mention_or_function() {
    let body = hostile_message(Service::Teams).await.json.to_string();
    for active in ["\"TextBlock\"", "<at>", "{{DATE"] {
        assert!(!body.contains(active), "{active}: {body}");
    }
}

#[tokio::test]
async fn a_webhook_carries_the_resource_and_reports_what_it_omits() {
    let (receiver, mut channel) = Channel::to(Service::Webhook).await;
    let small = filled_with(HOSTILE, 1);
    channel.deliver(&about(Change::Opened, small.clone())).await;
    channel
        .deliver(&about(Change::Reminder, filled_with("x", 3_000)))
        .await;
    let [whole, cut] = &receiver.messages()[..] else {
        panic!("expected two requests");
    };
    let at = "2025-03-01T14:17:20Z";
    assert_eq!(
        whole.json,
        json!({ "type": "incident.opened", "timestamp": at, "data": small })
    );
    assert_eq!(cut.json["type"], "incident.updated");
    assert_eq!(cut.json["data"]["truncated"]["members"], 3_000);
    let data: api_types::incidents::Incident =
        serde_json::from_value(cut.json["data"].clone()).unwrap();
    assert_eq!((data.id, &*data.members[0].monitor), (42, "monitor-0"));
}

#[tokio::test]
async fn the_reference_verifier_accepts_each_secret_and_no_other() {
    let Some(real) = real::installed() else {
        return;
    };
    let (receiver, _) = Channel::to(Service::Webhook).await;
    let [second, unknown] = ["B", "C"].map(|it| format!("whsec_{}", it.repeat(32)));
    let mut spec = receiver.channel();
    spec["secrets"] = json!([WEBHOOK_SECRET, second]);
    let mut channel = Channel::new(spec);
    for notification in [
        opened(),
        opened(),
        about(Change::Updated, filled_with(HOSTILE, 99)),
    ] {
        channel.deliver(&notification).await;
    }
    let requests = receiver.messages();
    assert_eq!(
        requests[0].header("webhook-id"),
        requests[1].header("webhook-id")
    );
    real::verify_webhooks(&real, WEBHOOK_SECRET, &requests).unwrap();
    real::verify_webhooks(&real, &second, &requests).unwrap();
    let error = real::verify_webhooks(&real, &unknown, &requests).unwrap_err();
    assert!(error.contains("No matching signature"), "{error}");
}

#[tokio::test]
async fn google_chat_gets_only_text_without_mentions() {
    let (receiver, _) = Channel::to(Service::Webhook).await;
    let url = format!(
        "http://{}/v1/spaces/AAAA/messages?key=k&token=t",
        receiver.address()
    );
    let mut channel = Channel::new(json!({ "type": "google_chat", "url": url }));

    channel
        .send(&about(Change::Opened, filled_with("<users/all>", 2)))
        .await;

    let body = receiver.requests().remove(0).json;
    let text = body["text"].as_str().unwrap();
    assert_eq!(body, json!({ "text": text }));
    assert!(text.contains("users/all") && !text.contains('<'), "{text}");
}
