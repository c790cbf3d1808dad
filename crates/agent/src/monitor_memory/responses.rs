//! Decides when the record of a failed probe includes the server's response.
//!
//! A response takes several kilobytes, so an outage must not repeat it in every record.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use model::response::Captured;
use rpc::{attach_response, failure_key, v1};

/// The same failure has its response again after this long, because the coordinator holds it only
/// in memory until an incident takes it.
const REPEAT_INTERVAL: Duration = Duration::from_secs(300);

/// For each failing monitor, the failure whose response was last uploaded, and when.
#[derive(Debug, Default)]
pub(crate) struct ResponseLog(BTreeMap<String, (u64, Instant)>);

impl ResponseLog {
    /// Adds `response` to a probe's record, unless the previous probe failed in the same way and its
    /// response was uploaded recently.
    pub(crate) fn attach(
        &mut self,
        record: &mut v1::Record,
        response: Option<Captured>,
        now: Instant,
    ) {
        let Some(v1::record::Kind::Outcome(outcome)) = &mut record.kind else {
            return;
        };
        let Some(response) = response else {
            return self.remove(&outcome.monitor_id);
        };
        let key = failure_key(outcome);
        let is_known = self.0.get(&outcome.monitor_id).is_some_and(|(known, at)| {
            *known == key && now.saturating_duration_since(*at) < REPEAT_INTERVAL
        });
        if !is_known {
            self.0.insert(outcome.monitor_id.clone(), (key, now));
            attach_response(outcome, response);
        }
    }

    pub(crate) fn remove(&mut self, monitor: &str) {
        self.0.remove(monitor);
    }

    /// Makes the next failures include their responses, because the coordinator may be a new one.
    pub(crate) fn handle_opened(&mut self) {
        self.0.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_is_sent_once_for_each_failure() {
        let (mut log, start) = (ResponseLog::default(), crate::clock::now());
        for (second, status, is_sent) in [
            (0, 500, true),
            (30, 500, false),
            (60, 502, true),
            (359, 502, false),
            (360, 502, true),
            (390, 200, false),
            (420, 502, true),
        ] {
            let outcome = v1::ProbeOutcome {
                detail: Some(v1::OutcomeDetail {
                    http_status: status,
                    ..Default::default()
                }),
                ..Default::default()
            };
            let mut record = v1::Record {
                kind: Some(v1::record::Kind::Outcome(outcome)),
                ..Default::default()
            };
            let response = (status != 200).then(Captured::default);
            log.attach(&mut record, response, start + Duration::from_secs(second));
            let has_response = rpc::without_response(&record).is_some();
            assert_eq!(has_response, is_sent, "{second}");
        }
    }
}
