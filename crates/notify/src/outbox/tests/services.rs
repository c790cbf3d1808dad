//! The receiving side: a log of requests, and a model of PagerDuty's Events API v2.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde_json::Value;

use crate::Reply;

#[derive(Debug, Default)]
pub(super) struct Services {
    /// The URL and body of each request that took effect.
    pub(super) received: Vec<(String, Value)>,
    /// The statuses of the next requests. With `None`, the request takes effect without a response.
    pub(super) script: VecDeque<Option<u16>>,
    /// The routing keys and URLs that refuse every request, with their status.
    pub(super) broken: BTreeMap<&'static str, u16>,
    /// The routing key and `dedup_key` of each unresolved alert.
    alerts: BTreeSet<(String, String)>,
    /// The routing key and severity of each trigger that created an alert. PagerDuty merges the
    /// other triggers into the existing alert, and notifies nobody.
    pub(super) pages: Vec<String>,
}

impl Services {
    pub(super) fn post(&mut self, url: &str, body: &Value) -> Reply {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let service = body["routing_key"].as_str().unwrap_or(url);
        let usual = self.broken.get(service).copied().unwrap_or(202);
        let status = self.script.pop_front().unwrap_or(Some(usual));
        if status.is_none_or(|status| status == 202) {
            self.received.push((url.to_owned(), body.clone()));
            let alert = (service.to_owned(), text(&body["dedup_key"]));
            if body["event_action"] == "resolve" {
                self.alerts.remove(&alert);
            } else if body["event_action"] == "trigger" && self.alerts.insert(alert) {
                self.pages
                    .push(format!("{service} {}", text(&body["payload"]["severity"])));
            }
        }
        status.map(|status| (status, None))
    }

    /// Returns the routing key of each unresolved alert.
    pub(super) fn open(&self) -> Vec<&str> {
        self.alerts
            .iter()
            .map(|(service, _)| service.as_str())
            .collect()
    }

    /// Returns the text at `pointer` in each request to a URL that ends with `suffix`.
    pub(super) fn column(&self, suffix: &str, pointer: &str) -> Vec<&str> {
        let requests = self
            .received
            .iter()
            .filter(|(url, _)| url.ends_with(suffix));
        requests
            .filter_map(|(_, body)| body.pointer(pointer)?.as_str())
            .collect()
    }
}
