//! The latency histograms of whole probes and of their phases.

use super::MetricsDetail::{Full, Standard};
use super::Result;
use super::page::{Page, region_labels};
use super::sink::{Family, Kind, Sink};
use crate::status::monitor_rows::Part;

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
    help: "Duration of one phase, such as dns or tls, of one probe step.",
};

impl Page<'_> {
    pub(super) fn latencies(&self, out: &mut dyn Sink) -> Result {
        self.each_region(out, &DURATION, Part::Duration, |out, labels, row| {
            if row.duration.count() == 0 {
                return Ok(());
            }
            out.histogram(&labels, &row.duration, row.since, Some(&row.exemplars))
        })?;
        self.family(out, &PHASES, |out| {
            let monitors = self.active_rows(Part::Phases, PHASES.level);
            for monitor in monitors.take_while(|row| self.phase_budget.has(&row.name)) {
                for row in &monitor.regions {
                    let [monitor, region] = region_labels(&monitor, row);
                    for ((step, phase), latencies) in &row.phases {
                        let (step, phase) = (("step", step.as_str()), ("phase", phase.as_str()));
                        out.histogram(&[monitor, region, step, phase], latencies, row.since, None)?;
                    }
                }
            }
            Ok(())
        })
    }
}
