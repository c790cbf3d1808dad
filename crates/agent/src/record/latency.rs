//! Takes the latencies from a probe's report, and builds the records of their closed windows.

use model::{Outcome, Phase, Report, Step};
use rpc::{combine_windows, convert, v1};
use window::{Closed, Latencies, Recorder, Series};

/// Returns a probe's latencies by series. Only `ok` and `degraded` probes have any, so that the
/// totals match the outcome counts.
///
/// A series with a step but no phase is that step's exchange, from the first byte of the request to
/// the end of the response.
pub(crate) fn latencies(monitor: &str, report: &Report) -> Vec<(Series, u64)> {
    if !matches!(report.outcome, Outcome::Ok | Outcome::Degraded { .. }) {
        return Vec::new();
    }
    let series = |step: Option<Step>, phase, warm| Series {
        monitor: monitor.to_owned(),
        step,
        phase,
        warm,
    };
    let mut all = vec![(series(None, None, false), report.total_us)];
    for step in &report.steps {
        for (phase, us) in &step.phases_us {
            all.push((series(Some(step.step), Some(*phase), step.warm), *us));
        }
        // The series is labelled with the step's own method, which a read does not use.
        let is_read = step.tool.is_some() && step.step != Step::ToolsCall;
        if step.step.method().is_some() && !is_read {
            let exchange = [Phase::Send, Phase::Wait, Phase::Receive];
            let phases = exchange
                .iter()
                .filter_map(|phase| step.phases_us.get(phase));
            all.push((series(Some(step.step), None, false), phases.sum()));
        }
    }
    all
}

/// Removes the closed windows, and returns their records, each with its lane.
pub(crate) fn take_records(recorder: &mut Recorder) -> Vec<(u16, v1::Record)> {
    records(std::iter::from_fn(|| recorder.poll_closed()))
}

/// Like [`take_records`], but closes all windows first and clears their sequence numbers.
pub(crate) fn take_unnumbered_records(recorder: &mut Recorder) -> Vec<(u16, v1::Record)> {
    recorder.close_all();
    let closed = std::iter::from_fn(|| recorder.poll_closed());
    records(closed.map(|window| Closed {
        first_seq: 0,
        end_seq: 0,
        ..window
    }))
}

/// Builds the records of closed windows. Those of one monitor share a record.
fn records(closed: impl Iterator<Item = Closed>) -> Vec<(u16, v1::Record)> {
    let windows = combine_windows(closed.map(window));
    let records = windows.into_iter().filter_map(|window| {
        // The lane is derived from the monitor ID, so this also works for a removed monitor.
        let monitor: model::MonitorId = window.monitor_id.parse().ok()?;
        let record = v1::Record {
            kind: Some(v1::record::Kind::Window(window)),
            ..Default::default()
        };
        Some((monitor.lane(), record))
    });
    records.collect()
}

fn window(closed: Closed) -> v1::LatencyWindow {
    let (sparse_us, hdr_v2) = match closed.latencies {
        Latencies::Sparse(values) => (values, Vec::new()),
        Latencies::Hdr(bytes) => (Vec::new(), bytes),
    };
    v1::LatencyWindow {
        monitor_id: closed.series.monitor,
        step: closed
            .series
            .step
            .map_or(v1::Step::Probe, convert::step)
            .into(),
        phase: closed
            .series
            .phase
            .map_or(v1::Phase::Unspecified, convert::phase)
            .into(),
        warm: closed.series.warm,
        first_seq: closed.first_seq,
        end_seq: closed.end_seq,
        sum_us: closed.sum_us,
        count: closed.count,
        sparse_us,
        hdr_v2,
        parts: Vec::new(),
    }
}
