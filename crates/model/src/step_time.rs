//! Divides a step's requests between the network and the server.

use crate::report::StepReport;
use crate::{Phase, Report, Step, Transport, round_trip_us};

/// What a server sends before it waits for an acknowledgement (RFC 6928). Each round trip doubles it.
const INITIAL_WINDOW_BYTES: u64 = 14_600;

/// The parts of a step's `send`, `wait` and `receive` phases, in microseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StepTime {
    /// One round trip for each request.
    pub network: u64,
    /// The rest of the wait, including the wait for a streamed result.
    pub server: u64,
    /// Sending the request and downloading the response.
    pub transfer: u64,
}

impl StepTime {
    /// Divides one of the steps of `report`. Returns `None` if the server's time cannot be measured.
    #[must_use]
    pub fn of(report: &Report, step: &StepReport) -> Option<Self> {
        // Tokens come from another server.
        if step.step == Step::Authorize {
            return None;
        }
        let round_trip = round_trip_us(report.connection.as_ref()?)?;
        let wait = *step.phases_us.get(&Phase::Wait)?;

        let awaited = step.exchanges.saturating_sub(step.untimed_exchanges).max(1);
        let network = wait.min(round_trip.saturating_mul(awaited.into()));
        let receive = duration(step, Phase::Receive);
        let download = if is_streamed(report, step) {
            receive.min(remaining_download(report, step, round_trip))
        } else {
            receive
        };

        Some(Self {
            network,
            server: (wait - network).saturating_add(receive - download),
            transfer: duration(step, Phase::Send).saturating_add(download),
        })
    }
}

fn duration(step: &StepReport, phase: Phase) -> u64 {
    step.phases_us.get(&phase).copied().unwrap_or(0)
}

fn is_streamed(report: &Report, step: &StepReport) -> bool {
    report.transport == Some(Transport::HttpSse)
        || step.content_type.as_deref() == Some("text/event-stream")
}

/// Returns the download time of the largest response that other steps do not account for.
fn remaining_download(report: &Report, step: &StepReport, round_trip: u64) -> u64 {
    let windows = report.largest_response_bytes.div_ceil(INITIAL_WINDOW_BYTES);
    let mut remaining = round_trip.saturating_mul(windows.max(1).ilog2().into());

    let mut is_earlier = true;
    for other in &report.steps {
        is_earlier &= !std::ptr::eq(other, step);
        if is_earlier || !is_streamed(report, other) {
            remaining = remaining.saturating_sub(duration(other, Phase::Receive));
        }
    }
    remaining
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn waiting_for_a_streamed_result_is_server_time_and_a_download_is_not() {
        for (media_type, bytes, server, transfer) in [
            ("application/json", 100, 10, 701),
            ("text/event-stream", 100, 710, 1),
            ("text/event-stream", 100_000, 670, 41),
        ] {
            let report = json!({
                "schema_version": 1, "url": "https://a.example/mcp", "started_at": "", "summary": "",
                "outcome": { "kind": "ok" }, "checks": [], "total_us": 0, "own_us": 0,
                "connection": { "address": "192.0.2.1:443", "resolved": [], "kernel_rtt_us": 20, "kernel_min_rtt_us": 20 },
                "largest_response_bytes": bytes,
                "steps": [{
                    "step": "tools_call", "exchanges": 1, "total_us": 731, "warm": true, "content_type": media_type,
                    "phases_us": { "send": 1, "wait": 30, "receive": 700 },
                }],
            });
            let report: Report = serde_json::from_value(report).unwrap();

            let expected = StepTime {
                network: 20,
                server,
                transfer,
            };
            assert_eq!(StepTime::of(&report, &report.steps[0]), Some(expected));
        }
    }
}
