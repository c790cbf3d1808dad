//! Models of the services that receive alerts. They read only the requests.
//!
//! - PagerDuty's Events API v2: a `trigger` with the `dedup_key` of an unresolved alert is added to
//!   that alert and notifies nobody. `acknowledge` and `resolve` without such an alert are dropped.
//! - Alertmanager's API v2: an alert's labels are its identity, and it ends at its `endsAt`.
//! - A chat: people read the text of every message, and relate it to an incident by number.

use api_types::Time;
use serde::Deserialize as _;
use serde_json::Value;

use crate::history::{Channel, Destination, Receiver};
use crate::truth::MONITOR_PREFIX;
use crate::{MINUTE, Ms, SECOND};

/// The `Retry-After` of a destination that answers 429.
const RETRY_AFTER: Ms = 60 * SECOND;

/// A set of monitors, by index. Monitors beyond the first 64 are left out.
pub(crate) type Monitors = u64;

/// What a person learns from one message.
#[derive(Debug, Clone, Default)]
pub(crate) struct Content {
    pub(crate) headline: String,
    /// All text of the message.
    pub(crate) text: String,
    /// The monitors that the message names.
    pub(crate) monitors: Monitors,
    /// The same for a message that Parallax cannot see them. `monitors` is then empty.
    pub(crate) unseen: Monitors,
    /// The same for a message that their tools have changed.
    pub(crate) reworded: Monitors,
    pub(crate) incident: Option<u64>,
    /// When the problem began, if the message has a field for it.
    pub(crate) start: Option<Ms>,
    pub(crate) is_critical: bool,
}

impl Content {
    fn new(headline: &str, facts: impl Iterator<Item = String>) -> Self {
        let text = facts.fold(headline.to_owned(), |text, fact| text + "\n" + &fact);
        let number = text.split("\nIncident: ").nth(1);
        let is_about_channel = headline.contains(": Channel ");
        let is_unseen = !is_about_channel
            && ["no live agent", "no usable evidence"]
                .iter()
                .any(|it| headline.contains(it));
        let is_reworded = !is_about_channel && headline.contains(" change to ");
        Self {
            headline: headline.to_owned(),
            reworded: if is_reworded {
                named_monitors(&text)
            } else {
                0
            },
            unseen: if is_unseen { named_monitors(&text) } else { 0 },
            // A report about a channel quotes the incidents that the channel has missed.
            monitors: if is_unseen || is_reworded || is_about_channel {
                0
            } else {
                named_monitors(&text)
            },
            incident: number.and_then(leading_number),
            text,
            ..Self::default()
        }
    }

    fn of_pagerduty(payload: &Value) -> Self {
        let details = payload["custom_details"].as_object().into_iter().flatten();
        let facts = details.map(|(label, value)| format!("{label}: {}", text(value)));
        Self {
            start: time(&payload["timestamp"]),
            is_critical: payload["severity"] == "critical",
            ..Self::new(text(&payload["summary"]), facts)
        }
    }

    const fn include(&mut self, update: &Self) {
        self.monitors |= update.monitors;
        self.unseen |= update.unseen;
        self.reworded |= update.reworded;
    }

    pub(crate) fn is_about_slo(&self) -> bool {
        self.monitors != 0 && self.headline.contains("error budget")
    }

    pub(crate) fn names_channel(&self, channel: Channel) -> bool {
        self.monitors == 0 && self.text.contains(channel.name())
    }
}

fn leading_number(text: &str) -> Option<u64> {
    let mut words = text.split(|c: char| !c.is_ascii_digit());
    words.next()?.parse().ok()
}

pub(crate) fn named_monitors(text: &str) -> Monitors {
    let after_prefix = text.split(MONITOR_PREFIX).skip(1);
    let indices = after_prefix.filter_map(leading_number);
    indices.fold(0, |all, index| all | u64::from(index < 64) << (index % 64))
}

fn time(value: &Value) -> Option<Ms> {
    let time = Time::deserialize(value).ok()?;
    time.0.as_millisecond().try_into().ok()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// An unresolved alert.
#[derive(Debug, Clone)]
pub(crate) struct Alert {
    key: String,
    pub(crate) content: Content,
    /// The later messages, which notify nobody.
    pub(crate) updates: Vec<Content>,
    pub(crate) opened_at: Ms,
    /// When the alert last notified a person.
    pub(crate) notified_at: Ms,
    /// Whether Parallax has acknowledged the alert.
    pub(crate) is_acknowledged: bool,
    /// When a person acknowledged the alert in the service itself.
    pub(crate) silenced_at: Option<Ms>,
    ends_at: Ms,
}

/// Something that a person at a destination notices.
#[derive(Debug)]
pub(crate) enum Notice {
    /// A message asked for attention.
    Notified(Content),
    /// An alert ended, with the headline of the message if the service shows one.
    Closed(Alert, String),
}

/// One destination.
#[derive(Debug)]
pub(crate) struct Service {
    pub(crate) destination: Destination,
    pub(crate) receiver: Receiver,
    pub(crate) alerts: Vec<Alert>,
    /// PagerDuty's change events, which notify nobody.
    pub(crate) changes: Vec<Content>,
    /// What has happened since the oracle last looked.
    pub(crate) notices: Vec<Notice>,
    /// When a request last got no successful response.
    pub(crate) failed_at: Option<Ms>,
    /// Whether the latest request got no successful response.
    pub(crate) has_failed_last: bool,
    /// The minute of the latest request, and the number of requests in it.
    requests: (Ms, u32),
}

impl Service {
    pub(crate) const fn new(destination: Destination) -> Self {
        Self {
            destination,
            receiver: Receiver::Working,
            alerts: Vec::new(),
            changes: Vec::new(),
            notices: Vec::new(),
            failed_at: None,
            has_failed_last: false,
            requests: (0, 0),
        }
    }

    /// Returns whether requests get no successful response.
    pub(crate) const fn is_broken(&self) -> bool {
        !matches!(
            self.receiver,
            Receiver::Working | Receiver::Limited(_) | Receiver::Discarding
        )
    }

    /// Handles a request. Returns the status and `Retry-After`, or `None` if there is no response.
    pub(crate) fn post(&mut self, body: &Value, now: Ms) -> Option<(u16, Option<Ms>)> {
        if self.requests.0 != now / MINUTE {
            self.requests = (now / MINUTE, 0);
        }
        self.requests.1 += 1;
        let is_over_limit =
            matches!(self.receiver, Receiver::Limited(limit) if self.requests.1 > limit);
        self.has_failed_last = self.is_broken() || is_over_limit;
        if self.has_failed_last {
            self.failed_at = Some(now);
        }
        match self.receiver {
            Receiver::Status(status) => {
                return Some((status, (status == 429).then_some(RETRY_AFTER)));
            }
            Receiver::Unreachable => return None,
            Receiver::Discarding => return Some((200, None)),
            Receiver::Limited(_) if is_over_limit => {
                return Some((429, Some(MINUTE - now % MINUTE)));
            }
            Receiver::Working | Receiver::Limited(_) | Receiver::Mute => {}
        }
        let status = match self.destination {
            Destination::PagerDuty(_) => self.pagerduty(body, now),
            Destination::Alertmanager(_) => self.alertmanager(body, now),
            Destination::Slack(_) => self.slack(body, now),
        };
        (self.receiver != Receiver::Mute).then_some((status, None))
    }

    /// Ends the alerts that were not sent again in time.
    pub(crate) fn expire(&mut self, now: Ms) {
        let ended = self.alerts.extract_if(.., |alert| alert.ends_at <= now);
        let ended = ended.map(|alert| Notice::Closed(alert, String::new()));
        self.notices.extend(ended);
    }

    /// Acknowledges every alert in the service itself.
    pub(crate) fn acknowledge_all(&mut self, now: Ms) {
        for alert in &mut self.alerts {
            alert.silenced_at.get_or_insert(now);
        }
    }

    fn find(&mut self, key: &str) -> Option<&mut Alert> {
        self.alerts.iter_mut().find(|alert| alert.key == key)
    }

    fn open(&mut self, key: &str, content: Content, ends_at: Ms, now: Ms) {
        self.notices.push(Notice::Notified(content.clone()));
        self.alerts.push(Alert {
            key: key.to_owned(),
            content,
            updates: Vec::new(),
            opened_at: now,
            notified_at: now,
            is_acknowledged: false,
            silenced_at: None,
            ends_at,
        });
    }

    fn close(&mut self, key: &str, headline: &str) {
        let closed = self.alerts.extract_if(.., |alert| alert.key == key);
        let closed = closed.map(|alert| Notice::Closed(alert, headline.to_owned()));
        self.notices.extend(closed);
    }

    fn pagerduty(&mut self, body: &Value, now: Ms) -> u16 {
        let (key, payload) = (text(&body["dedup_key"]), &body["payload"]);
        if key.len() > 255 {
            return 400;
        }
        match text(&body["event_action"]) {
            "trigger" => {
                let content = Content::of_pagerduty(payload);
                match self.find(key) {
                    Some(alert) => {
                        alert.content.include(&content);
                        alert.updates.push(content);
                    }
                    None => self.open(key, content, Ms::MAX, now),
                }
            }
            "acknowledge" => {
                if let Some(alert) = self.find(key) {
                    alert.is_acknowledged = true;
                }
            }
            "resolve" => self.close(key, ""),
            _ => self.changes.push(Content::of_pagerduty(payload)),
        }
        202
    }

    fn alertmanager(&mut self, body: &Value, now: Ms) -> u16 {
        self.expire(now);
        for alert in body.as_array().into_iter().flatten() {
            let (key, annotations) = (alert["labels"].to_string(), &alert["annotations"]);
            let ends_at = time(&alert["endsAt"]).unwrap_or(now + 300 * SECOND);
            if ends_at <= now {
                self.close(&key, "");
                continue;
            }
            let facts = [text(&annotations["description"]).to_owned()].into_iter();
            let content = Content {
                start: time(&alert["startsAt"]),
                is_critical: alert["labels"]["severity"] == "critical",
                ..Content::new(text(&annotations["summary"]), facts)
            };
            match self.find(&key) {
                Some(alert) => (alert.content, alert.ends_at) = (content, ends_at),
                None => self.open(&key, content, ends_at, now),
            }
        }
        200
    }

    fn slack(&mut self, body: &Value, now: Ms) -> u16 {
        let headline = text(&body["headline"]);
        let facts = [text(&body["text"]).to_owned()].into_iter();
        let mut content = Content::new(headline, facts);
        let Some(key) = content.incident.map(|id| id.to_string()) else {
            return 200;
        };
        content.is_critical = headline.starts_with("CRITICAL");
        let has_severity = content.is_critical || headline.starts_with("WARNING");
        if headline.starts_with("RESOLVED") || headline.starts_with("CLOSED") {
            self.close(&key, headline);
        } else if let Some(alert) = self.find(&key) {
            alert.content.include(&content);
            if has_severity {
                (alert.content.is_critical, alert.notified_at) = (content.is_critical, now);
                self.notices.push(Notice::Notified(content));
            }
        } else {
            self.open(&key, content, Ms::MAX, now);
        }
        200
    }
}
