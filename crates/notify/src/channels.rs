//! One module for each channel type, which renders the message, sends it, and describes the
//! service in a [`Descriptor`].

pub(crate) mod alertmanager;
mod discord;
mod email;
mod google_chat;
mod ntfy;
pub(crate) mod pagerduty;
mod slack;
mod teams;
mod telegram;
pub(crate) mod webhook;

use resource::Channel;

use crate::capabilities::{Capabilities, Pacing};
use crate::destination::Move;
use crate::message::Message;
use crate::notification::Notification;
use crate::outcome::Outcome;
use crate::replies::ReplyRules;
use crate::state::ChannelState;
use crate::transport::Transport;

/// Domains of the hosted services. With a proxy, their names are not resolved, because no user of
/// the API can point them at a private address, and such a network often has no public DNS.
pub(crate) const SERVICE_DOMAINS: &[&[&str]] = &[
    slack::DOMAINS,
    google_chat::DOMAINS,
    pagerduty::DOMAINS,
    teams::DOMAINS,
    discord::DOMAINS,
    telegram::DOMAINS,
    ntfy::DOMAINS,
    email::DOMAINS,
];

/// The inputs of one attempt.
pub(crate) struct Job<'a> {
    pub(crate) transport: Transport,
    pub(crate) notification: &'a Notification,
    pub(crate) message: Message,
}

/// Success, or the outcome of a failed attempt.
pub(crate) type Sent<T = ()> = Result<T, Outcome>;

/// The behaviour that differs between services. The spec of each channel type implements it.
pub(crate) trait Descriptor {
    /// Returns which notifications the channel takes. The rate must stay within the service's limit
    /// in every sliding window.
    fn capabilities(&self) -> Capabilities;

    /// Returns the limits on concurrent attempts and on new incidents.
    fn pacing(&self) -> Pacing {
        Pacing::default()
    }

    /// Returns the rules for the service's HTTP replies.
    fn reply_rules(&self) -> ReplyRules {
        ReplyRules::default()
    }

    /// Returns the outcome of a successful attempt.
    fn success(&self) -> Outcome {
        Outcome::Delivered
    }

    /// Returns the places that hold the channel's alerts. Two specs of one type reach the same
    /// alerts if they share a place.
    fn places(&self) -> Vec<String>;

    /// Returns the effect of a change to `new`, which has the same type and shares a place.
    fn partial_move(&self, _new: &Channel) -> Move {
        Move::default()
    }

    /// Returns the settings that determine where stored message IDs are valid. A hash of the text is
    /// stored, so its format must not change.
    fn message_id_scope(&self) -> String {
        String::new()
    }
}

pub(crate) fn descriptor(spec: &Channel) -> &dyn Descriptor {
    match spec {
        Channel::Slack(spec) => spec,
        Channel::PagerDuty(spec) => spec,
        Channel::Teams(spec) => spec,
        Channel::Discord(spec) => spec,
        Channel::Telegram(spec) => spec,
        Channel::Ntfy(spec) => spec,
        Channel::Email(spec) => spec,
        Channel::Webhook(spec) => spec,
        Channel::Alertmanager(spec) => spec,
        Channel::GoogleChat(spec) => spec,
    }
}

pub(crate) async fn send(spec: &Channel, job: &Job<'_>, state: &mut ChannelState) -> Sent {
    match spec {
        Channel::Slack(spec) => slack::send(spec, job, state).await,
        Channel::PagerDuty(spec) => pagerduty::send(spec, job, state).await,
        Channel::Teams(spec) => teams::send(spec, job).await,
        Channel::Discord(spec) => discord::send(spec, job).await,
        Channel::Telegram(spec) => telegram::send(spec, job, state).await,
        Channel::Ntfy(spec) => ntfy::send(spec, job, state).await,
        Channel::Email(spec) => email::send(spec, job, state).await,
        Channel::Webhook(spec) => webhook::send(spec, job, state).await,
        Channel::Alertmanager(spec) => alertmanager::send(spec, job, state).await,
        Channel::GoogleChat(spec) => google_chat::send(spec, job).await,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Returns what changes when `field` of `spec` is set to `value`.
    fn edit(spec: &Value, field: &str, value: Value) -> Move {
        let mut new = spec.clone();
        new[field] = value;
        let [old, new] = [spec.clone(), new].map(|spec| serde_json::from_value(spec).unwrap());
        Move::between(&old, &new)
    }

    #[test]
    fn a_credential_is_not_a_destination() {
        let url = |kind, url| json!({ "type": kind, "url": url });
        let hook = url("webhook", "https://a:b@h.example/x?team=1&token=2");
        let discord = url("discord", "https://h.example/api/webhooks/1/a?thread_id=5");
        let slack = json!({ "type": "slack", "token": "a", "channel": "#ops" });
        let telegram = json!({ "type": "telegram", "token": "1:a", "chat_id": "5" });
        let pager = json!({ "type": "pagerduty", "routing_key": "a" });
        let peers = json!({ "type": "alertmanager", "urls": ["https://a.example"] });
        let teams = url("teams", "https://h.example/w/1?sig=a");
        let ntfy = url("ntfy", "https://h.example/ops");
        for (spec, field, value, is_same) in [
            (&hook, "secrets", json!(["whsec_a"]), true),
            (
                &hook,
                "url",
                json!("https://c:d@h.example/x/?token=3&team=1"),
                true,
            ),
            (
                &hook,
                "url",
                json!("https://a:b@h.example/x?team=2&token=2"),
                false,
            ),
            (
                &hook,
                "url",
                json!("https://a:b@h.example:8/x?team=1&token=2"),
                false,
            ),
            (&hook, "type", json!("ntfy"), false),
            (
                &discord,
                "url",
                json!("https://h.example/api/webhooks/1/b?thread_id=5"),
                true,
            ),
            (
                &discord,
                "url",
                json!("https://h.example/api/webhooks/1/a?thread_id=6"),
                false,
            ),
            (
                &discord,
                "url",
                json!("https://h.example/api/webhooks/2/a?thread_id=5"),
                false,
            ),
            (&slack, "token", json!("b"), true),
            (&slack, "channel", json!("#dev"), false),
            (&telegram, "token", json!("1:b"), true),
            (&telegram, "chat_id", json!("5/2"), false),
            (&pager, "routing_key", json!("b"), false),
            (&pager, "base_url", json!("https://h.example"), false),
            (
                &peers,
                "urls",
                json!(["https://b.example", "https://u:p@a.example"]),
                true,
            ),
            (&peers, "urls", json!(["https://b.example"]), false),
            (&teams, "url", json!("https://h.example/w/1?sig=b"), true),
            (&ntfy, "token", json!("b"), true),
            (&ntfy, "url", json!("https://h.example/dev"), false),
        ] {
            let found = edit(spec, field, value.clone());
            let found = (found.is_new, found.former.is_some());
            assert_eq!(found, (!is_same, !is_same), "{spec} {field} {value}");
        }
    }

    #[test]
    fn only_removed_recipients_are_a_former_destination() {
        let mail = json!({
            "type": "email", "url": "smtp://u:p@h.example", "from": "p@h.example",
            "to": ["a@h.example", "b@h.example"],
        });
        assert!(edit(&mail, "url", json!("smtp://u:new@h.example")).is_none());
        let added = edit(
            &mail,
            "to",
            json!(["A <a@h.example>", "b@h.example", "c@h.example"]),
        );
        assert_eq!((added.is_new, added.former), (true, None));
        let removed = edit(&mail, "to", json!(["a@h.example"]));
        let Some(Channel::Email(former)) = removed.former else {
            panic!("{removed:?}");
        };
        assert_eq!(
            (removed.is_new, former.to),
            (false, vec!["b@h.example".to_owned()])
        );
    }
}
