//! Decides when a record includes the responder: the server, instance and CDN edge that answered.
//!
//! Omitting an unchanged responder keeps the records of successful probes small.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::{Duration, Instant};

use rpc::v1;

/// An unchanged responder is reported again after this long, so that a starting coordinator usually
/// finds it in the two hours that it replays.
const REPEAT_INTERVAL: Duration = Duration::from_secs(3600);

/// The responder last reported for each monitor.
#[derive(Debug, Default)]
pub(crate) struct ResponderLog(BTreeMap<String, LastReport>);

#[derive(Debug)]
struct LastReport {
    generation: u64,
    /// Hash of the reported responder. The chance of a collision is 1 in 2⁶⁴.
    hash: u64,
    at: Instant,
}

impl ResponderLog {
    /// Returns `true` if the responder is new, has changed or is due to be repeated, or if `force`
    /// is set. In that case, also records it as reported.
    pub(crate) fn should_report(
        &mut self,
        monitor: &str,
        generation: u64,
        answerer: &v1::Answerer,
        force: bool,
        now: Instant,
    ) -> bool {
        let mut hasher = DefaultHasher::new();
        let v1::Answerer {
            edge_provider,
            edge_pop,
            // Ignored, because it differs for every request.
            edge_id: _,
            instance,
            server_name,
            server_version,
            address,
            transport,
            certificate_ends_at,
            key_exchange,
            certificate_key,
            certificate_signature,
        } = answerer;
        let texts = [
            edge_provider,
            edge_pop,
            instance,
            server_name,
            server_version,
            address,
            transport,
            key_exchange,
            certificate_key,
            certificate_signature,
        ];
        (texts, certificate_ends_at).hash(&mut hasher);
        let hash = hasher.finish();
        let previous = self.0.get(monitor);
        let is_unchanged = previous.is_some_and(|last| {
            let is_fresh = now.saturating_duration_since(last.at) < REPEAT_INTERVAL;
            (last.generation, last.hash) == (generation, hash) && is_fresh
        });
        if is_unchanged && !force {
            return false;
        }
        let last = LastReport {
            generation,
            hash,
            at: now,
        };
        self.0.insert(monitor.to_owned(), last);
        true
    }

    /// Makes every responder due. A new stream may lead to a coordinator that has just started,
    /// and a large one replays only a few minutes.
    pub(crate) fn handle_opened(&mut self) {
        self.0.clear();
    }

    /// Discards the entry of a removed monitor.
    pub(crate) fn remove(&mut self, monitor: &str) {
        self.0.remove(monitor);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answerer(version: &str, edge_id: &str) -> v1::Answerer {
        v1::Answerer {
            server_version: version.to_owned(),
            edge_id: edge_id.to_owned(),
            ..Default::default()
        }
    }

    #[test]
    fn responder_is_reported_initially_on_change_and_hourly() {
        let mut responders = ResponderLog::default();
        let start = crate::clock::now();
        let mut report = |generation, version: &str, id: &str, force, at: u64| {
            let now = start + Duration::from_secs(at);
            responders.should_report("docs", generation, &answerer(version, id), force, now)
        };
        assert!(report(1, "1", "a", false, 0));
        assert!(
            !report(1, "1", "b", false, 60),
            "only the request ID differs"
        );
        assert!(report(1, "2", "c", false, 120));
        assert!(report(1, "2", "d", true, 180), "a failure");
        assert!(!report(1, "2", "e", false, 240));
        assert!(report(2, "2", "f", false, 300), "a new generation");
        assert!(report(2, "2", "g", false, 300 + 3600));
    }

    #[test]
    fn removed_monitors_are_pruned() {
        let mut responders = ResponderLog::default();
        for n in 0..100 {
            let monitor = n.to_string();
            responders.should_report(&monitor, 1, &answerer("1", ""), false, crate::clock::now());
            responders.remove(&(n - 1).to_string());
        }
        assert_eq!(responders.0.len(), 1);
    }
}
