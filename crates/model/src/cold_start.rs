//! The timeouts for a server that scales to zero.

use std::time::Duration;

use crate::monitor::Timeout;
use crate::{MonitorDefinition, Period, Phase, Report, Step};

/// The TypeScript SDK waits this long for a response.
const STEP_TIMEOUT: Period = Period::seconds(60);
/// This leaves the usual 30 s for the steps after the server has woken.
const TOTAL_TIMEOUT: Period = Period::seconds(90);

/// The flags that set these timeouts.
pub const FLAGS: &str = "--step-timeout 60s --timeout 90s";
/// Why longer timeouts are offered, and what they cost.
pub const OFFER: &str = "The server needed all of the step timeout. If it scales to zero, each cold \
    start will count as downtime, although MCP clients wait 60 s. With longer timeouts, a server \
    that hangs still pages, but a few minutes later.";

/// Returns whether a trial waited for the server until a timeout that [`lengthen`] would raise. The
/// trial may still have succeeded, because its first request has a fallback.
#[must_use]
pub fn needs_longer_timeouts(report: &Report, spec: &MonitorDefinition) -> bool {
    let limit = spec
        .step_timeout
        .duration()
        .min(spec.timeout(Timeout::Total).duration());
    limit < STEP_TIMEOUT.duration()
        && report.steps.iter().any(|step| {
            matches!(
                step.step,
                Step::Discover | Step::Initialize | Step::ToolsList
            ) && step.phases_us.contains_key(&Phase::Wait)
                && Duration::from_micros(step.total_us) >= limit.mul_f64(0.9)
        })
}

/// Lets a monitor wait as long as a client does.
pub fn lengthen(spec: &mut MonitorDefinition) {
    spec.step_timeout = STEP_TIMEOUT;
    if spec.timeout(Timeout::Total).duration() < TOTAL_TIMEOUT.duration() {
        spec.total_timeout = Some(TOTAL_TIMEOUT);
    }
}
