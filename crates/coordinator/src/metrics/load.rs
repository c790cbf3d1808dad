//! Metrics for the load that monitors put on their targets.

use std::time::Duration;

use model::MonitorId;

use super::MetricsDetail::Full;
use super::Result;
use super::page::Page;
use super::sink::{Family, Kind, Sink};

/// A monitor's requests per minute, its probe interval and whether it is throttled.
pub(super) type Load = (MonitorId, f64, Duration, bool);
type Gauge = (&'static str, &'static str, fn(&Load) -> f64);

const GAUGES: [Gauge; 3] = [
    (
        "parallax_monitor_scheduled_requests_per_minute",
        "Estimated requests per minute that all of the monitor's agents send to the target, excluding confirmation probes.",
        |(_, load, _, _)| *load,
    ),
    (
        "parallax_monitor_interval_seconds",
        "Effective time between two scheduled probes of the monitor by the same agent.",
        |(_, _, interval, _)| interval.as_secs_f64(),
    ),
    (
        "parallax_monitor_thinned",
        "1 while the monitor is throttled, which means it is probed less often than configured to stay within a request limit.",
        |(_, _, _, is_thinned)| f64::from(u8::from(*is_thinned)),
    ),
];

impl Page<'_> {
    pub(super) fn loads(&self, out: &mut dyn Sink, loads: &[Load]) -> Result {
        let monitor: fn(&Load) -> &str = |load| load.0.as_str();
        for (name, help, value) in GAUGES {
            let family = Family {
                level: Full,
                kind: Kind::Gauge,
                name,
                help,
            };
            self.each_value(out, &family, loads, monitor, |out, monitor, load| {
                out.float(&[monitor], value(load))
            })?;
        }
        Ok(())
    }
}
