//! Parses and validates the latency windows that agents upload, for all code that aggregates them.

use std::collections::BTreeMap;

use api_types::ByPhase;
use model::{Outcome, Phase, Reason, Step};
use rpc::convert::{self, ConvertError};
use rpc::v1;
use window::{Latencies, Rollup, Samples};

/// What a latency window measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Measured {
    /// The duration of whole probes.
    Probe,
    /// A step's request and response, without the time to connect.
    Operation(Step),
    /// One phase of a step.
    Phase(Step, Phase),
}

/// One series of a window record. Its sum is consistent with its samples.
#[derive(Debug)]
pub(crate) struct ParsedWindow {
    pub(crate) measured: Measured,
    pub(crate) samples: Samples,
    pub(crate) sum_us: u64,
}

/// The series of one window record, which comes from an agent and is untrusted.
#[derive(Debug)]
pub(crate) struct ParsedWindows {
    pub(crate) monitor: String,
    /// The valid series. An invalid one does not affect the others, as if each had its own record.
    pub(crate) series: Vec<ParsedWindow>,
    /// Why each of the other series is invalid.
    pub(crate) errors: Vec<ConvertError>,
}

impl ParsedWindows {
    /// Parses and validates a window and its parts.
    pub(crate) fn parse(record: v1::LatencyWindow) -> Self {
        let mut parsed = Self {
            monitor: record.monitor_id,
            series: Vec::with_capacity(1 + record.parts.len()),
            errors: Vec::new(),
        };
        let own = v1::WindowPart {
            step: record.step,
            phase: record.phase,
            warm: record.warm,
            sum_us: record.sum_us,
            sparse_us: record.sparse_us,
            hdr_v2: record.hdr_v2,
        };
        match parse_series(own) {
            Ok(own) if own.samples.count() != record.count => parsed.errors.push(wrong_count()),
            own => parsed.add(own),
        }
        for part in record.parts {
            // Admission limits the samples of whole probes by `count`, which parts do not have.
            if part.step() == v1::Step::Probe {
                let problem = "a part cannot hold the duration of whole probes";
                parsed.errors.push(ConvertError::new("parts", problem));
            } else {
                parsed.add(parse_series(part));
            }
        }
        parsed
    }

    fn add(&mut self, series: Result<ParsedWindow, ConvertError>) {
        match series {
            Ok(series) => self.series.push(series),
            Err(error) => self.errors.push(error),
        }
    }

    /// Adds the series of single phases to a rollup. Its total durations come from outcomes instead.
    pub(crate) fn add_phases_to(&self, rollup: &mut Rollup) {
        for window in &self.series {
            if let Measured::Phase(step, phase) = window.measured {
                let latencies = rollup.phases.entry((step, phase)).or_default();
                latencies.add_all(window.samples.values(), window.sum_us);
            }
        }
    }

    /// Returns whether [`Self::add_phases_to`] would add anything.
    pub(crate) fn has_phases(&self) -> bool {
        let mut series = self.series.iter();
        series.any(|window| matches!(window.measured, Measured::Phase(..)))
    }
}

fn parse_series(part: v1::WindowPart) -> Result<ParsedWindow, ConvertError> {
    let measured = if part.step() == v1::Step::Probe {
        Measured::Probe
    } else if part.phase == i32::from(v1::Phase::Unspecified) {
        Measured::Operation(convert::step_from(part.step)?)
    } else {
        Measured::Phase(
            convert::step_from(part.step)?,
            convert::phase_from(part.phase)?,
        )
    };
    let latencies = if part.hdr_v2.is_empty() {
        Latencies::Sparse(part.sparse_us)
    } else {
        Latencies::Hdr(part.hdr_v2)
    };
    let samples = Samples::read(&latencies)
        .map_err(|error| ConvertError::new("window", error.to_string()))?;
    if part.sum_us > samples.count().saturating_mul(window::HIGHEST_US) {
        return Err(wrong_count());
    }
    Ok(ParsedWindow {
        measured,
        samples,
        sum_us: part.sum_us,
    })
}

fn wrong_count() -> ConvertError {
    ConvertError::new("count", "the count or sum does not match the samples")
}

/// Returns whether the durations of a probe with this outcome count as latency.
pub(crate) const fn has_latency(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Ok | Outcome::Degraded { .. })
}

/// Returns whether only the completed lookups, connections and handshakes of a probe with this
/// outcome are timed. An internal error has none, because a stall of the agent may be in its times.
pub(crate) const fn has_only_connection_times(outcome: &Outcome) -> bool {
    !has_latency(outcome) && !matches!(outcome.reason(), Some(Reason::ProberInternal))
}

/// Returns the lookups, connections and handshakes that a probe without latency completed, in
/// microseconds. Agents leave such a probe out of their windows, so nothing counts twice.
pub(crate) fn connection_times(
    probe: &v1::ProbeOutcome,
    outcome: &Outcome,
) -> impl Iterator<Item = ((Step, Phase), u64)> {
    let detail = probe.detail.as_ref();
    let timings = match detail {
        Some(detail) if has_only_connection_times(outcome) => &detail.steps[..],
        _ => &[],
    };
    // After a redirect, the failed phase can also include an earlier, completed connection.
    let failed = if let Outcome::Failed(failure) = outcome {
        Some((failure.step, failure.phase))
    } else {
        None
    };

    let pairs = timings.iter().zip(timings.iter().skip(1));
    pairs.filter_map(move |(timing, next)| {
        let step = convert::step_from(timing.step).ok()?;
        let phase = convert::phase_from(timing.phase).ok()?;
        let has_next_phase = next.step == timing.step && next.phase > timing.phase;
        let is_complete = has_next_phase && failed != Some((step, phase));
        let is_timed = is_complete && phase <= Phase::Tls && timing.us <= probe.total_us;
        is_timed.then_some(((step, phase), timing.us))
    })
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

/// Maximum number of tools that are timed for a monitor. Their names come from the agents.
pub(crate) const MAX_TIMED_TOOLS: usize = 64;

/// Returns the time that a probe spent in each tool, in microseconds. Several calls of a tool are added.
pub(crate) fn tool_times(timing: &v1::ProbeTiming) -> BTreeMap<String, u32> {
    let mut times = BTreeMap::<String, u32>::new();
    for call in timing.calls.iter().take(MAX_TIMED_TOOLS) {
        let sum = times.entry(model::text::line(&call.tool, 128)).or_default();
        *sum = sum.saturating_add(call.us);
    }
    times
}
