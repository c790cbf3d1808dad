//! Parses and validates the latency windows that agents upload, for all code that aggregates them.

use api_types::internal::ByPhase;
use model::{Outcome, Phase, Step};
use rpc::convert::{self, ConvertError};
use rpc::internal::v1;
use window::{Latencies, Samples};

/// A latency window whose count and sum are consistent with its samples.
#[derive(Debug)]
pub(crate) struct ParsedWindow {
    /// The step and phase that were measured. `None` for the duration of whole probes.
    pub(crate) series: Option<(Step, Phase)>,
    pub(crate) samples: Samples,
    pub(crate) sum_us: u64,
}

/// Parses and validates a window.
///
/// # Errors
/// Returns an error that names the invalid field. The window comes from an agent and is untrusted.
pub(crate) fn parse_window(record: v1::LatencyWindow) -> Result<ParsedWindow, ConvertError> {
    let series = if record.step() == v1::Step::Probe {
        None
    } else {
        Some((
            convert::step_from(record.step)?,
            convert::phase_from(record.phase)?,
        ))
    };
    let sum_us = record.sum_us;
    Ok(ParsedWindow {
        series,
        samples: samples(record)?,
        sum_us,
    })
}

/// Decodes and validates the samples of a window, ignoring its step and phase.
///
/// # Errors
/// See [`parse_window`].
pub(crate) fn samples(record: v1::LatencyWindow) -> Result<Samples, ConvertError> {
    let latencies = if record.hdr_v2.is_empty() {
        Latencies::Sparse(record.sparse_us)
    } else {
        Latencies::Hdr(record.hdr_v2)
    };
    let samples = Samples::read(&latencies)
        .map_err(|error| ConvertError::new("window", error.to_string()))?;
    let max_sum_us = samples.count().saturating_mul(window::HIGHEST_US);
    if samples.count() != record.count || record.sum_us > max_sum_us {
        return Err(ConvertError::new(
            "count",
            "the count or sum does not match the samples",
        ));
    }
    Ok(samples)
}

/// Returns whether the durations of a probe with this outcome count as latency.
pub(crate) const fn has_latency(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Ok | Outcome::Degraded { .. })
}

/// Returns a probe's time in each phase in microseconds, without values that exceed its total.
pub(crate) fn phase_times(probe: &v1::ProbeOutcome) -> ByPhase<u64> {
    let Some(it) = &probe.timing else {
        return ByPhase::default();
    };
    let all = [
        it.dns_us,
        it.connect_us,
        it.tls_us,
        it.network_us,
        it.server_us,
    ];
    all.map(|us| us.map(u64::from).filter(|us| *us <= probe.total_us))
}
