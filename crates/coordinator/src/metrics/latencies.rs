//! The latency histograms of whole probes and of their phases, and the phase gauges of regions.

use api_types::REGION_PHASES;
use window::Buckets;

use super::MetricsDetail::{Full, Standard};
use super::Result;
use super::page::{Page, region_labels};
use super::sink::{Bounds, Family, Kind, Sink};
use crate::status::monitor_rows::Part;
use crate::status::monitor_states::PhaseStatistic;

const DURATION: Family = Family {
    level: Standard,
    kind: Kind::Histogram,
    name: "parallax_probe_duration_seconds",
    help: "Duration of probes that ended as ok or degraded, counting only the time spent in the network and the target.",
};
const PHASES: Family = Family {
    level: Full,
    kind: Kind::Histogram,
    name: "parallax_probe_phase_duration_seconds",
    help: "Duration of one phase, such as dns or tls, of one probe step. A probe that did not succeed counts only with the dns, connect and tls phases that it completed.",
};
const MEDIANS: Family = Family {
    level: Standard,
    kind: Kind::Gauge,
    name: "parallax_region_phase_duration_seconds",
    help: "Median duration of a phase in the region's scheduled probes of the last five minutes, or in the latest one. The phases dns, connect and tls are those of a probe's first connection, and count if they completed, even if the probe failed later. The phases network (one round trip per request) and server (the remaining wait) are sums over a successful probe. A phase that was not measured has no series.",
};

const TAILS: Family = Family {
    level: Standard,
    kind: Kind::Gauge,
    name: "parallax_region_phase_duration_p95_seconds",
    help: "95th percentile of a phase in the region's scheduled probes of the last hour. The phases and probes are those of parallax_region_phase_duration_seconds.",
};

impl Page<'_> {
    #[expect(clippy::cast_precision_loss, reason = "a metric")]
    pub(super) fn phase_gauges(&self, out: &mut dyn Sink, statistic: PhaseStatistic) -> Result {
        let (family, budget) = match statistic {
            PhaseStatistic::Median => (&MEDIANS, &self.median_budget),
            PhaseStatistic::P95 => (&TAILS, &self.p95_budget),
        };
        self.each_region(
            out,
            family,
            Part::RecentPhases(statistic),
            |out, labels, row| {
                let [monitor, region] = labels;
                if !budget.has(monitor.1) {
                    return Ok(());
                }
                for (phase, duration) in REGION_PHASES.into_iter().zip(row.recent_phases) {
                    if let Some(us) = duration {
                        out.float(&[monitor, region, ("phase", phase)], us as f64 / 1e6)?;
                    }
                }
                Ok(())
            },
        )
    }

    pub(super) fn latencies(&self, out: &mut dyn Sink) -> Result {
        self.each_region(out, &DURATION, Part::Duration, |out, labels, row| {
            // An exemplar arrives before its probe's window. The histogram then starts at 0, so
            // that `rate()` includes the first window.
            let mut buckets = 0..=Buckets::BOUNDS_SECONDS.len();
            let has_exemplar = buckets.any(|at| row.exemplars.for_bucket(at).is_some());
            if row.duration.count() == 0 && !has_exemplar {
                return Ok(());
            }
            let exemplars = Some(&row.exemplars);
            out.histogram(&labels, &row.duration, self.bounds, row.since, exemplars)
        })?;
        self.family(out, &PHASES, |out| {
            let monitors = self.active_rows(Part::Phases, PHASES.level);
            for monitor in monitors.take_while(|row| self.phase_budget.has(&row.name)) {
                for row in &monitor.regions {
                    let [monitor, region] = region_labels(&monitor, row);
                    for ((step, phase), latencies) in &row.phases {
                        let (step, phase) = (("step", step.as_str()), ("phase", phase.as_str()));
                        let labels = [monitor, region, step, phase];
                        out.histogram(&labels, latencies, Bounds::Coarse, row.since, None)?;
                    }
                }
            }
            Ok(())
        })
    }
}
