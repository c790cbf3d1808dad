//! Estimates the number of requests that a monitor sends to its target.

use super::MonitorDefinition;
use crate::{EraPolicy, Period, Profile};

/// Requests in a modern probe: `discover` and `tools_list`.
const MODERN_REQUESTS: u32 = 2;
/// Deliberately invalid requests that the strict profile adds in revision 2026-07-28.
const MODERN_STRICT_REQUESTS: u32 = 10;
/// Requests in a legacy probe: `initialize`, `initialized`, the `GET` stream, `ping`,
/// `tools_list` and `close`.
const LEGACY_REQUESTS: u32 = 6;
/// Deliberately invalid requests that the strict profile adds in revision 2025-11-25 with a
/// session, plus the request that closes the session that they open.
const LEGACY_STRICT_REQUESTS: u32 = 11;

/// Returns the interval of a monitor that sets none.
#[must_use]
pub const fn default_interval() -> Period {
    Period::seconds(60)
}

/// Returns how often one agent probes in a day.
#[must_use]
pub fn probes_per_day(interval: Period) -> u64 {
    86_400 / interval.duration().as_secs().max(1)
}

impl MonitorDefinition {
    /// Estimates the number of requests that one probe sends to a well-behaved server.
    ///
    /// The estimate uses the longest sequence among the allowed eras. It counts one page per list,
    /// one request per call (two if the call has `answers`), and all optional requests as if the
    /// server supported them. With `era: auto`, it always includes the initial attempt in the
    /// modern era.
    ///
    /// A server receives more requests if it paginates, redirects or interrupts streams, or if it
    /// uses revision 2024-11-05 and that has not been detected yet.
    #[must_use]
    pub fn requests_per_probe(&self) -> u32 {
        let calls = self.calls.iter();
        let calls: u32 = calls
            .map(|call| 1 + u32::from(!call.answers.is_empty()))
            .sum();
        let idle = u32::from(self.idle_stream.is_some());
        let main_run = self.requests_without_calls(idle) + calls + u32::from(self.health.is_some());
        // The HTTP/3 run omits tool calls, the health endpoint and the idle stream.
        let http3_run = u32::from(self.alt_svc) * self.requests_without_calls(0);
        let unauthenticated = u32::from(self.always_checks_login() && !self.checks_only_login());
        let reads = self.read_resources.len() + self.get_prompts.len();
        (main_run + http3_run + unauthenticated)
            .saturating_add(u32::try_from(reads).unwrap_or(u32::MAX))
    }

    fn requests_without_calls(&self, idle: u32) -> u32 {
        let is_strict = u32::from(self.profile == Profile::Strict);
        // The subscription and the idle check share one stream.
        let subscribe = idle.max(u32::from(self.subscribe));
        let modern = MODERN_REQUESTS + is_strict * MODERN_STRICT_REQUESTS + subscribe;
        let legacy = LEGACY_REQUESTS + is_strict * LEGACY_STRICT_REQUESTS + idle;
        let sequence = match self.era {
            EraPolicy::Modern => modern,
            EraPolicy::Legacy => legacy,
            EraPolicy::Auto => modern.max(1 + legacy),
        };
        // Both counts are small, so the conversions do not saturate.
        let lists = u32::try_from(self.lists.len()).unwrap_or(u32::MAX);
        let origins = u32::try_from(self.expect.origin.requests()).unwrap_or(u32::MAX);
        sequence + lists + origins
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_requests_for_each_probe_option() {
        let table = [
            (r#"{"url":"https://x/mcp"}"#, 7),
            (r#"{"url":"https://x/mcp","era":"legacy"}"#, 6),
            (r#"{"url":"https://x/mcp","era":"modern"}"#, 2),
            (
                r#"{"url":"https://x/mcp","era":"modern","profile":"strict","subscribe":true}"#,
                13,
            ),
            (r#"{"url":"https://x/mcp","profile":"strict"}"#, 18),
            (
                r#"{"url":"https://x/mcp","expect":{"origin":{"refused":["https://evil.example"]}}}"#,
                8,
            ),
            (
                r#"{"url":"https://x/mcp","lists":["resources","prompts"],
                    "calls":[{"name":"a"},{"name":"b","answers":{"q":{"action":"accept"}}}]}"#,
                12,
            ),
            (
                r#"{"url":"https://x/mcp","health":{"url":"https://x/health"}}"#,
                8,
            ),
            (r#"{"url":"https://x/mcp","idle_stream":"30s"}"#, 8),
            // The idle check uses the subscription's stream.
            (
                r#"{"url":"https://x/mcp","era":"modern","subscribe":true,"idle_stream":"30s"}"#,
                3,
            ),
            // Two runs of seven requests, plus one each for the call, health check and idle stream.
            (
                r#"{"url":"https://x/mcp","alt_svc":true,"calls":[{"name":"a"}],
                    "health":{"url":"https://x/health"},"idle_stream":"30s"}"#,
                17,
            ),
            (
                r#"{"url":"https://x/mcp","era":"modern","alt_svc":true,"lists":["prompts"]}"#,
                6,
            ),
        ];
        for (text, requests) in table {
            let spec: MonitorDefinition = serde_json::from_str(text).unwrap();
            assert_eq!(spec.requests_per_probe(), requests, "{text}");
        }
    }
}
