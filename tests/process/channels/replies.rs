//! Replies whose meaning is in the body, and the services' rules for links, topics and versions.

use notify::{Change, Outcome};
use serde_json::json;
use testbed::receivers::{Receiver, Reply, Service};

use super::errors::class;
use super::fixtures::{Channel, HOSTILE, about, filled_with, opened, outage, resolved};

fn telegram(text: &str) -> Reply {
    let description = format!("Bad Request: {text}");
    Reply::json(
        400,
        json!({ "ok": false, "error_code": 400, "description": description }),
    )
}

async fn assert_classes(service: Service, table: Vec<(Reply, &str)>) {
    for (reply, expected) in table {
        let (receiver, mut channel) = Channel::to(service).await;
        receiver.fail(Some(reply.clone()));
        let outcome = channel.send(&opened()).await;
        assert_eq!(class(&outcome), expected, "{reply:?}: {outcome:?}");
    }
}

#[tokio::test]
async fn a_400_about_the_credential_or_the_destination_disables_the_channel() {
    let event = |error| Reply::json(400, json!({ "status": "invalid event", "errors": [error] }));
    let length = "Length of 'routing_key' is incorrect (should be 32 characters)";
    let table = vec![
        (Reply::text(400, "Invalid routing key"), "disable"),
        (event(length), "disable"),
        (event("'summary' is missing or blank"), "dead"),
    ];
    assert_classes(Service::PagerDuty, table).await;
    let flow = |code| Reply::json(400, json!({ "error": { "code": code } }));
    let table = vec![
        (flow("WorkflowTriggerIsNotEnabled"), "disable"),
        (flow("InvalidRequestContent"), "dead"),
    ];
    assert_classes(Service::Teams, table).await;
    let table = vec![
        (telegram("chat not found"), "disable"),
        (telegram("message thread not found"), "disable"),
        (telegram("TOPIC_CLOSED"), "disable"),
        (
            telegram("not enough rights to send text messages to the chat"),
            "disable",
        ),
        (telegram("message is too long"), "dead"),
    ];
    assert_classes(Service::Telegram, table).await;
    let discord = |code: u32| Reply::json(400, json!({ "message": "", "code": code }));
    let table = vec![
        (discord(10_003), "disable"),
        (discord(220_001), "disable"),
        (discord(50_035), "dead"),
    ];
    assert_classes(Service::Discord, table).await;
    let table = vec![
        (Reply::text(400, "user_not_found"), "disable"),
        (Reply::text(400, "invalid_payload"), "dead"),
    ];
    assert_classes(Service::Slack, table).await;
}

#[tokio::test]
async fn a_failure_in_the_body_of_a_200_is_not_a_success() {
    let connector = |status: u16| {
        let start = "Webhook message delivery failed with error: Microsoft Teams endpoint";
        Reply::text(
            200,
            &format!("{start} returned HTTP error {status} with ContextId 1"),
        )
    };
    let page = || Reply::text(200, "\n<!DOCTYPE html><title>Sign in</title>");
    let table = vec![
        (connector(429), "retry"),
        (connector(400), "retry"),
        (connector(403), "disable"),
        (connector(413), "dead"),
        (
            Reply::json(200, json!({ "error": { "code": "NoResponse" } })),
            "retry",
        ),
        (page(), "retry"),
        (Reply::text(200, "1"), "accepted"),
    ];
    assert_classes(Service::Teams, table).await;
    let table = vec![
        (Reply::text(200, "no_service"), "disable"),
        (Reply::json(200, json!({ "success": false })), "retry"),
        (
            Reply::json(200, json!({ "success": true, "error": "" })),
            "delivered",
        ),
    ];
    assert_classes(Service::Slack, table).await;
    assert_classes(Service::PagerDuty, vec![(page(), "retry")]).await;
    assert_classes(Service::Webhook, vec![(page(), "delivered")]).await;
}

#[tokio::test]
async fn telegram_receives_a_url_without_a_dot_as_text() {
    let (receiver, mut channel) = Channel::to(Service::Telegram).await;
    let mut incident = outage();
    incident.members[0].runbook = Some("http://wiki/docs".into());
    let mut notification = about(Change::Opened, incident);
    notification.link = Some("https://parallax:8443/incidents/42".into());
    channel.deliver(&notification).await;
    assert_eq!(receiver.problems(), [""; 0]);
    let text = receiver.messages()[0].json["text"].to_string();
    assert!(text.contains("Runbook: http://wiki/docs"), "{text}");
    assert!(text.contains("Details: https://parallax:8443/"), "{text}");
}

#[tokio::test]
async fn telegram_receives_inert_plain_text_after_it_rejects_an_entity() {
    let (receiver, mut channel) = Channel::to(Service::Telegram).await;
    receiver.fail_next(telegram(
        "entity URL 'https://a.example' is invalid: Wrong HTTP URL",
    ));
    let incident = filled_with(HOSTILE, 9);
    channel.deliver(&about(Change::Opened, incident)).await;
    let body = &receiver.messages()[0].json;
    assert!(body.get("entities").is_none(), "{body}");
    let (text, links) = body["text"]
        .as_str()
        .unwrap()
        .split_once("\nRunbook: ")
        .unwrap();
    assert!(
        links.contains("Details: https://mesh.example.com/"),
        "{links}"
    );
    assert!(
        text.contains("admin") && !text.contains(['@', '/']),
        "{text}"
    );
    assert!(!text.contains("evil.example"), "{text}");
}

#[tokio::test]
async fn telegram_posts_in_the_topic_of_the_chat_id() {
    for (topic, expected) in [(42, json!(42)), (1, json!(null))] {
        let receiver = Receiver::start(Service::Telegram).await.unwrap();
        let mut spec = receiver.channel();
        spec["chat_id"] = format!("-1001234567890/{topic}").into();
        let mut channel = Channel::new(spec);
        for notification in [opened(), about(Change::Resolved, resolved(outage()))] {
            channel.deliver(&notification).await;
        }
        assert_eq!(receiver.problems(), [""; 0]);
        let topics = receiver.messages().into_iter();
        let topics = Vec::from_iter(topics.map(|it| it.json["message_thread_id"].clone()));
        assert_eq!(topics, [expected.clone(), expected]);
    }
}

#[tokio::test]
async fn discord_is_asked_for_a_version_that_counts_seconds() {
    for api in ["/api/", "/api/v6/", "/api/v9/"] {
        let receiver = Receiver::start(Service::Discord).await.unwrap();
        let url = receiver.url().replace("/api/", api);
        let mut channel = Channel::new(json!({ "type": "discord", "url": url }));
        let mut outcome = Outcome::Delivered;
        while outcome.is_success() {
            outcome = channel.send(&opened()).await;
        }
        // No window of the rate limit is longer than a minute.
        let is_short =
            matches!(outcome, Outcome::Retry { after: Some(it), .. } if it.as_secs() <= 60);
        assert!(is_short, "{api}: {outcome:?}");
    }
}

#[tokio::test]
async fn a_relay_without_discord_versions_still_receives_messages() {
    let relay = Receiver::start(Service::Webhook).await.unwrap();
    relay.fail_next(Reply::text(404, "Cannot POST"));
    let url = format!("http://{}/api/webhooks/1/token", relay.address());
    let mut channel = Channel::new(json!({ "type": "discord", "url": url }));
    channel.deliver(&opened()).await;
    assert_eq!(relay.messages()[0].path, "/api/webhooks/1/token?wait=true");
}

#[tokio::test]
async fn a_404_from_the_proxy_of_a_self_hosted_service_is_retried() {
    let proxy = Receiver::start(Service::Webhook).await.unwrap();
    for spec in [
        json!({ "type": "ntfy", "url": proxy.url() }),
        json!({ "type": "alertmanager", "urls": [proxy.url()] }),
    ] {
        proxy.fail_next(Reply::text(404, "404 page not found"));
        let outcome = Channel::new(spec.clone()).send(&opened()).await;
        assert_eq!(class(&outcome), "retry", "{spec}");
    }
}
