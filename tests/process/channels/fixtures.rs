//! Incidents, and a channel that sends them without a coordinator.

use std::fmt::Debug;
use std::path::PathBuf;

use api_types::Time;
use api_types::incidents::{Incident, IncidentState};
use dial::{AddressPolicy, Dialer, DialerOptions, TlsOptions};
use notify::{Change, ChannelState, Event, Notification, Outcome, Sender};
use serde_json::{Value, json};
use support::wait;
use testbed::receivers::{Receiver, Service};

pub(super) const SERVICES: [Service; 7] = [
    Service::Slack,
    Service::SlackApi,
    Service::PagerDuty,
    Service::Teams,
    Service::Discord,
    Service::Telegram,
    Service::Webhook,
];

/// Text that tries to add markup, links, mentions and headers in every service's syntax.
pub(super) const HOSTILE: &str = "x\r\nBcc: evil@evil.example\r\n.\r\n<!channel> <@U1> @everyone \
    @admin /start [click](https://evil.example) <https://evil.example|click> <at>all</at> \
    **bold** `code` {{DATE(2017-02-14T06:00:00Z)}} =?utf-8?B?aGk=?= \u{202e}\0 & \"\\ 🔥";

pub(super) fn time(clock: &str) -> Time {
    Time(format!("2025-03-01T{clock}Z").parse().unwrap())
}

/// An outage of `docs` that began at 14:02:11, 41 s after a deploy.
pub(super) fn outage() -> Incident {
    let summary = "HTTP 5xx from the server on initialize, seen by 4 of 4 independent agents";
    let member = json!({
        "monitor": "docs", "labels": { "team": "docs" }, "owner": "Docs team",
        "runbook": "https://wiki.example.com/docs", "server": "mcp.example.com:443",
        "severity": "critical", "state": "failing", "regions": ["ap", "eu", "us"],
        "summary": summary, "since": time("14:02:11"),
    });
    let deploy = json!({
        "id": 7, "monitor": "docs", "kind": "deploy", "version": "1.5.0", "actor": "ci",
        "at": time("14:01:30"),
    });
    serde_json::from_value(json!({
        "id": 42, "revision": 1, "kind": "availability", "severity": "critical", "state": "open",
        "title": "docs is down", "monitors": ["docs"], "members": [member],
        "drill": false, "manual": false, "muted": false, "reopened": 0,
        "since": time("14:02:11"), "opened_at": time("14:02:20"),
        "raised_at": time("14:02:20"), "updated_at": time("14:02:20"),
        "regions": ["ap", "eu", "us"], "reason": "server_5xx", "summary": summary,
        "deploy": deploy, "change": "deploy 1.5.0 by ci, 41 s before the first failure",
        "timeline": [], "timeline_dropped": 0,
    }))
    .unwrap()
}

pub(super) fn acknowledged(mut incident: Incident) -> Incident {
    incident.state = IncidentState::Acknowledged.into();
    incident.acknowledged_at = Some(time("14:04:00"));
    incident.acknowledged_by = Some("oncall".into());
    incident
}

pub(super) fn resolved(mut incident: Incident) -> Incident {
    incident.state = IncidentState::Resolved.into();
    incident.resolved_at = Some(time("14:06:23"));
    for member in &mut incident.members {
        member.until = Some(time("14:05:23"));
    }
    incident
}

/// An incident with `members` monitors and `text` in every field that a target or a user fills.
pub(super) fn filled_with(text: &str, members: usize) -> Incident {
    let mut incident = acknowledged(outage());
    let (template, own) = (incident.members.remove(0), || Some(text.to_owned()));
    incident.monitors = (0..members).map(|n| format!("monitor-{n}")).collect();
    for (n, name) in incident.monitors.iter().enumerate() {
        let mut member = template.clone();
        member.monitor.clone_from(name);
        if n < 8 {
            (member.owner, member.summary) = (Some(format!("{n}{text}")), text.into());
            member.runbook = Some(format!(
                "https://wiki.example.com/{n}?){}",
                "&|>".repeat(70)
            ));
        }
        incident.members.push(member);
    }
    (incident.title, incident.summary) = (text.into(), text.into());
    (incident.reason, incident.hosting) = (own(), own());
    incident.acknowledged_by = own();
    let deploy = incident.deploy.as_mut().unwrap();
    (deploy.version, deploy.actor) = (own(), own());
    deploy.url = Some("javascript:alert(1)".into());
    let note = json!({ "at": time("14:04:00"), "event": "note", "text": text, "public": false });
    incident.timeline = vec![serde_json::from_value(note).unwrap(); members.min(100)];
    incident
}

pub(super) fn notification(event: Event) -> Notification {
    let at_ms = time("14:17:20").0.as_millisecond().try_into().unwrap();
    let mut notification = Notification::new(format!("d.{}", event.name()), at_ms, event);
    notification.link = Some("https://mesh.example.com/incidents/42".into());
    notification
}

pub(super) fn about(change: Change, incident: Incident) -> Notification {
    let incident = Box::new(incident);
    notification(Event::Incident { change, incident })
}

/// What a person reads for [`opened`].
pub(super) const OPENED_TEXT: &str = "CRITICAL: docs is down: HTTP 5xx from the server

From: ap, eu and us, since 14:02:11 UTC
Deploy: 1.5.0 by ci, 41 s earlier
Next step: Suspect the deploy first.
Owner: Docs team
Incident: 42
Runbook: https://wiki.example.com/docs
Details: https://mesh.example.com/incidents/42";

pub(super) fn opened() -> Notification {
    let mut stored = json!(about(Change::Opened, outage()));
    stored["facts"] = json!({ "docs": { "witnesses": { "failing": 4, "total": 4 } } });
    serde_json::from_value(stored).unwrap()
}

pub(super) fn test() -> Notification {
    let channel = "ops".to_owned();
    notification(Event::Test { channel })
}

/// A channel and the state of one incident on it.
pub(super) struct Channel {
    pub(super) spec: resource::Channel,
    sender: Sender,
    state: ChannelState,
}

impl Channel {
    /// Creates a channel that may reach loopback.
    pub(super) fn new(spec: Value) -> Self {
        Self::with(spec, &["127.0.0.0/8"], Vec::new())
    }

    pub(super) fn with(spec: Value, allow: &[&str], extra_roots: Vec<PathBuf>) -> Self {
        let dialer = Dialer::new(DialerOptions {
            policy: AddressPolicy::new(allow.iter().map(|it| it.parse().unwrap()).collect()),
            tls: TlsOptions {
                extra_roots,
                client: None,
            },
            ..DialerOptions::default()
        });
        Self {
            spec: serde_json::from_value(spec).unwrap(),
            sender: Sender::new(dialer.unwrap()),
            state: ChannelState::default(),
        }
    }

    pub(super) fn through(mut self, proxy: notify::NotificationProxy) -> Self {
        self.sender = self.sender.with_proxy(Some(proxy));
        self
    }

    /// Starts a receiver without a rate limit, and returns it with a channel that sends to it.
    pub(super) async fn to(service: Service) -> (Receiver, Self) {
        let receiver = Receiver::start(service).await.unwrap();
        receiver.disable_rate_limit();
        let channel = Self::new(receiver.channel());
        (receiver, channel)
    }

    /// Makes one attempt. The notification and the state pass through JSON, as in the outbox.
    pub(super) async fn send(&mut self, notification: &Notification) -> Outcome {
        let stored = serde_json::from_value(json!(notification)).unwrap();
        let now_ms = telemetry::clock::wall()
            .as_millisecond()
            .try_into()
            .unwrap();
        let attempt = self
            .sender
            .send(&self.spec, &stored, &self.state, now_ms)
            .await;
        self.state = serde_json::from_value(json!(attempt.state)).unwrap();
        attempt.outcome
    }

    pub(super) async fn deliver(&mut self, notification: &Notification) {
        let outcome = self.send(notification).await;
        assert!(outcome.is_success(), "{}: {outcome:?}", self.spec.service());
    }
}

/// Waits up to `seconds` for `read` to return a value that satisfies `condition`.
pub(super) async fn until<T: Debug>(
    seconds: u32,
    read: impl AsyncFn() -> T,
    condition: impl Fn(&T) -> bool,
) -> T {
    wait::value(seconds.into(), "the channel", read, condition).await
}
