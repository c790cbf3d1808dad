//! Rate limits for log lines that agents and unauthenticated clients can trigger, so that a flood
//! cannot fill the disk or bury other lines.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Lines beyond this limit are suppressed and counted.
const MAX_LINES_PER_MINUTE: u32 = 20;
const MINUTE: Duration = Duration::from_secs(60);

/// The rate limit for one kind of log line.
#[derive(Debug, Default)]
pub(crate) struct LogCap(Mutex<Window>);

#[derive(Debug, Default)]
struct Window {
    started_at: Option<Instant>,
    lines: u32,
    suppressed: u64,
}

impl LogCap {
    /// Returns `None` if the line must be suppressed. Otherwise returns the number of lines that
    /// were suppressed since the previous one.
    pub(crate) fn take(&self, now: Instant) -> Option<u64> {
        let mut window = self.0.lock();
        let has_expired = |started_at: Instant| now.saturating_duration_since(started_at) >= MINUTE;
        if window.started_at.is_none_or(has_expired) {
            (window.started_at, window.lines) = (Some(now), 0);
        }
        if window.lines >= MAX_LINES_PER_MINUTE {
            window.suppressed += 1;
            return None;
        }
        window.lines += 1;
        Some(std::mem::take(&mut window.suppressed))
    }
}

/// A separate limit for each agent and message, so that one flood does not suppress other lines.
/// The map is bounded, because agent names come from certificates that the mesh's CA has signed.
/// Clones share the limits.
#[derive(Debug, Clone, Default)]
pub(crate) struct AgentLogCaps(Arc<Mutex<BTreeMap<(String, &'static str), LogCap>>>);

impl AgentLogCaps {
    /// Like [`LogCap::take`], for lines with this message about this agent.
    pub(crate) fn take(&self, agent: &str, message: &'static str, now: Instant) -> Option<u64> {
        let mut caps = self.0.lock();
        caps.entry((agent.to_owned(), message))
            .or_default()
            .take(now)
    }
}

/// Logs a rate-limited line about an agent. The arguments are the level, the [`AgentLogCaps`], the
/// agent, the message and further `tracing` fields. The `left_out` field reports suppressed lines.
macro_rules! capped {
    ($level:ident, $caps:expr, $agent:expr, $message:literal, $($field:tt)+) => {
        if let Some(left_out) = $caps.take(&$agent, $message, tokio::time::Instant::now()) {
            let left_out = (left_out > 0).then_some(left_out);
            tracing::$level!(agent = %$agent, $($field)+, left_out, $message);
        }
    };
}
pub(crate) use capped;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_each_agent_and_message_separately() {
        let (caps, now) = (AgentLogCaps::default(), Instant::now());
        let written = (0..100).filter_map(|_| caps.take("a", "refused", now));
        assert_eq!(written.count(), 20);
        assert_eq!(caps.take("b", "refused", now), Some(0));
        assert_eq!(caps.take("a", "renewed", now), Some(0));
    }

    #[test]
    fn suppresses_and_counts_lines_beyond_the_limit() {
        let (cap, now) = (LogCap::default(), Instant::now());
        let written = (0..100).filter(|_| cap.take(now).is_some()).count();
        assert_eq!(written, 20);
        assert_eq!(cap.take(now + MINUTE - Duration::from_millis(1)), None);
        assert_eq!(cap.take(now + MINUTE), Some(81));
        assert_eq!(cap.take(now + MINUTE), Some(0));
    }
}
