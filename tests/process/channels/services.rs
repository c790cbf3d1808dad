//! ntfy and Alertmanager, against the real servers.

use api_types::incidents::IncidentSeverity;
use notify::Change;
use serde_json::{Value, json};
use testbed::receivers::{Receiver, Reply, Request, Service};

use super::errors::class;
use super::fixtures::{
    Channel, HOSTILE, OPENED_TEXT, about, filled_with, opened, outage, resolved, test, until,
};
use super::hostile::oversized;
use super::real::{Alertmanager, Ntfy, installed};

#[tokio::test]
async fn ntfy_shows_every_notification_as_a_message() {
    let Some(real) = installed() else { return };
    let ntfy = Ntfy::start(&real);
    let mut channel = Channel::new(ntfy.channel());
    let notifications = [vec![opened()], oversized()].concat();
    for notification in &notifications {
        channel.deliver(notification).await;
    }
    let count = notifications.len();
    let messages = until(30, async || ntfy.messages().await, |all| all.len() == count).await;
    assert_eq!(messages[0]["title"], opened().headline());
    assert_eq!(messages[0]["message"], OPENED_TEXT);
    assert_eq!(messages[0]["priority"], 5);
    for (message, notification) in messages.iter().zip(&notifications) {
        let title = message["title"].as_str().unwrap().trim_end_matches('…');
        assert!(notification.headline().starts_with(title), "{message}");
        assert_eq!(message["click"], json!(notification.link));
        assert!(message.get("attachment").is_none(), "{message}");
    }
}

#[tokio::test]
async fn a_change_of_severity_replaces_the_alert_on_every_peer() {
    if installed().is_none() {
        return;
    }
    let (a, b) = (Alertmanager::start().await, Alertmanager::start().await);
    let mut channel = Channel::new(Alertmanager::channel(&[&a, &b]));
    let mut warning = outage();
    warning.severity = IncidentSeverity::Warning.into();
    let labels = |severity| {
        json!({
            "alertname": "ParallaxIncident", "incident": "42", "kind": "availability",
            "monitor": "docs", "team": "docs", "severity": severity,
        })
    };
    for (notification, expected) in [
        (
            about(Change::Opened, warning.clone()),
            vec![labels("warning")],
        ),
        (about(Change::Updated, outage()), vec![labels("critical")]),
        (about(Change::Updated, warning), vec![labels("warning")]),
        (about(Change::Resolved, resolved(outage())), vec![]),
    ] {
        // The second is a resend.
        for _ in 0..2 {
            channel.deliver(&notification).await;
            for peer in [&a, &b] {
                let alerts = async || {
                    Vec::from_iter(peer.alerts().await.iter().map(|it| it["labels"].clone()))
                };
                until(30, alerts, |labels: &Vec<Value>| *labels == expected).await;
            }
        }
    }
}

#[tokio::test]
async fn a_monitor_that_joins_does_not_end_the_alert() {
    let receiver = Receiver::start(Service::Webhook).await.unwrap();
    let mut channel = Channel::new(json!({ "type": "alertmanager", "urls": [receiver.url()] }));
    channel.deliver(&opened()).await;
    let mut incident = outage();
    let mut other = incident.members[0].clone();
    other.monitor = "search".into();
    other.labels.clear();
    incident.members.push(other);
    channel
        .deliver(&about(Change::Updated, incident.clone()))
        .await;
    incident.members.remove(0);
    channel.deliver(&about(Change::Updated, incident)).await;
    let monitors = |request: &Request| -> Value {
        let alerts = request.json.as_array().unwrap().iter();
        alerts.map(|it| it["labels"]["monitor"].clone()).collect()
    };
    let sent: Value = receiver.messages().iter().map(monitors).collect();
    // In the last request, the alert about `docs` ends because that monitor left the incident.
    assert_eq!(sent, json!([["docs"], ["docs"], ["search", "docs"]]));
}

#[tokio::test]
async fn alertmanager_accepts_hostile_text_and_any_label_name() {
    if installed().is_none() {
        return;
    }
    let alertmanager = Alertmanager::start().await;
    let mut incident = filled_with(HOSTILE, 1);
    let labels = [
        ("app.example/name", "docs"),
        ("9lives", "x"),
        ("severity", "none"),
    ];
    incident.members[0].labels = labels
        .map(|(name, value)| (name.into(), value.into()))
        .into();
    let mut channel = Channel::new(Alertmanager::channel(&[&alertmanager]));
    channel.deliver(&about(Change::Opened, incident)).await;
    let alerts = until(30, async || alertmanager.notified(), |all| !all.is_empty()).await;
    assert_eq!(alerts[0]["labels"]["app_example_name"], "docs");
    assert_eq!(alerts[0]["labels"]["severity"], "critical");
    assert!(!alerts[0].to_string().contains("<!channel>"));
}

#[tokio::test]
async fn one_alertmanager_peer_is_enough_except_for_a_test() {
    let a = Receiver::start(Service::Webhook).await.unwrap();
    let b = Receiver::start(Service::Webhook).await.unwrap();
    let with_login = a.url().replace("//", "//user:password@");
    let mut channel =
        Channel::new(json!({ "type": "alertmanager", "urls": [with_login, b.url()] }));
    b.fail(Some(Reply::status(500)));
    channel.deliver(&opened()).await;
    let request = &a.messages()[0];
    assert_eq!(request.path, "/hook/api/v2/alerts");
    assert_eq!(
        request.header("authorization"),
        "Basic dXNlcjpwYXNzd29yZA=="
    );
    assert_eq!(
        channel.send(&test()).await.error(),
        Some("urls[1]: HTTP 500")
    );
    a.fail(Some(Reply::status(400)));
    assert_eq!(class(&channel.send(&opened()).await), "retry");
    b.fail(Some(Reply::status(400)));
    assert_eq!(class(&channel.send(&opened()).await), "dead");
}
