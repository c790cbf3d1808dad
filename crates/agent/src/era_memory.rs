//! Remembers each endpoint's protocol era, and decides when a probe detects it again.
//!
//! Detection sends a request of the wrong era, which many servers log as an error. An era is
//! therefore remembered through an outage too.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use mcp::EraRecord;
use model::{Class, Era, EraPolicy, Reason, Report, Revision, Unusual, is_old_revision};

/// How often a server is asked for an era that it does not have.
pub(crate) const DETECTION_INTERVAL: Duration = Unusual::AbsentEra.period();
/// The shortest time between two detections that failures cause. A detection is a second attempt, so
/// frequent ones would understate the share of probes that fail.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(30);
/// How long a failure that is probably not about the era must last before the other era is tried. The
/// failures are reported meanwhile, and the clients of the remembered era have them too.
const LONG_RETRY_DELAY: Duration = Duration::from_secs(600);

/// The eras by endpoint. The key includes the path, because `/mcp` and `/sse` can differ.
#[derive(Debug)]
pub(crate) struct EraMemory {
    entries: BTreeMap<String, Entry>,
    /// At this size, the entry with the oldest detection is evicted.
    capacity: usize,
}

#[derive(Debug)]
struct Entry {
    record: EraRecord,
    detected_at: Instant,
    /// Since when the handshake has failed in a way that a change of era can cause.
    failing_since: Option<Instant>,
    /// The earliest time at which such failures cause another detection.
    retry_at: Instant,
}

impl Entry {
    /// Returns whether a detection is due, and if so counts it as done.
    fn take_detection(&mut self, now: Instant) -> bool {
        let is_due = if self.failing_since.is_some() {
            now >= self.retry_at
        } else {
            // The response to each `initialize` shows whether an old server is still old.
            !is_old_revision(self.record.revision) && now >= self.detected_at + DETECTION_INTERVAL
        };
        if is_due {
            let failed_for = now.saturating_duration_since(self.failing_since.unwrap_or(now));
            self.detected_at = now;
            self.retry_at = now + failed_for.clamp(MIN_RETRY_DELAY, DETECTION_INTERVAL);
        }
        is_due
    }

    fn handle_failed_handshake(&mut self, report: &Report, now: Instant) {
        let Some(delay) = retry_delay(self.record.revision, report) else {
            self.failing_since = None;
            return;
        };
        if self.failing_since.is_none() {
            self.failing_since = Some(now);
            self.retry_at = self.retry_at.max(now + delay);
        }
    }
}

impl EraMemory {
    pub(crate) const fn new(capacity: usize) -> Self {
        Self {
            entries: BTreeMap::new(),
            capacity,
        }
    }

    pub(crate) fn lookup(&self, endpoint: &str) -> Option<EraRecord> {
        Some(self.entries.get(endpoint)?.record)
    }

    /// Returns the era for a probe that is starting, or `None` if the probe must detect it.
    pub(crate) fn start_probe(
        &mut self,
        endpoint: &str,
        policy: EraPolicy,
        now: Instant,
    ) -> Option<EraRecord> {
        let entry = self.entries.get_mut(endpoint)?;
        let detects = policy == EraPolicy::Auto && entry.take_detection(now);
        (!detects).then_some(entry.record)
    }

    /// Records what a probe negotiated, or how its handshake failed.
    pub(crate) fn finish_probe(
        &mut self,
        endpoint: &str,
        policy: EraPolicy,
        report: &Report,
        negotiated: Option<EraRecord>,
        now: Instant,
    ) {
        // A server with both eras accepts a forced one, which says nothing about the other.
        if policy != EraPolicy::Auto {
            return;
        }

        if let Some(record) = negotiated {
            self.record(endpoint, record, now);
        } else if report.era.is_some() {
            // The probe found a fault that only a detection can see again.
            self.forget(endpoint);
        } else if let Some(entry) = self.entries.get_mut(endpoint) {
            entry.handle_failed_handshake(report, now);
        }
    }

    /// Makes the next probe detect the era.
    pub(crate) fn forget(&mut self, endpoint: &str) {
        self.entries.remove(endpoint);
    }

    pub(crate) fn clear(&mut self) {
        self.entries.clear();
    }

    fn record(&mut self, endpoint: &str, record: EraRecord, now: Instant) {
        if let Some(entry) = self.entries.get_mut(endpoint) {
            entry.record = record;
            entry.failing_since = None;
            entry.retry_at = entry.retry_at.min(now + MIN_RETRY_DELAY);
            return;
        }

        if self.entries.len() >= self.capacity {
            let oldest = self
                .entries
                .iter()
                .min_by_key(|(_, entry)| entry.detected_at);
            if let Some(oldest) = oldest.map(|(endpoint, _)| endpoint.clone()) {
                self.entries.remove(&oldest);
            }
        }
        let entry = Entry {
            record,
            detected_at: now,
            failing_since: None,
            retry_at: now,
        };
        self.entries.insert(endpoint.to_owned(), entry);
    }
}

/// Returns how long a handshake must fail in this way before the era is detected again, or `None` if
/// this failure does not trigger a detection. Some servers hang or crash on a request of the other era.
fn retry_delay(remembered: Revision, report: &Report) -> Option<Duration> {
    let reason = report.outcome.reason()?;
    let status = report.failed_step().and_then(|step| step.http_status);

    let is_from_server = matches!(reason.class(), Class::Http | Class::Protocol)
        || matches!(reason, Reason::TcpReset | Reason::Forbidden);
    // A frozen server would read the modern request when it resumes.
    let could_harm = is_old_revision(remembered) && (reason.is_timeout() || status == Some(504));
    if !is_from_server || could_harm {
        return None;
    }

    let may_be_rollback = remembered.era() == Era::Modern && status != Some(503);
    Some(if may_be_rollback {
        Duration::ZERO
    } else {
        LONG_RETRY_DELAY
    })
}

#[cfg(test)]
mod tests;
