//! The uptime, outages and latency of monitors in a period.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Time;
use crate::csv::csv_text;

const CSV_HEADER: &str = "monitor,from,to,uptime_percent,observed_percent,outages,outage_seconds,partial_outage_seconds,\
maintenance_seconds,unobserved_seconds,previous_uptime_percent,previous_observed_percent,\
region,p50_ms,p95_ms,previous_p50_ms,previous_p95_ms,note\r\n";

/// The uptime, outages and latency of monitors in a period.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct UptimeReport {
    /// Start of the period.
    pub from: Time,
    /// End of the period, which is never in the future.
    pub to: Time,
    /// Start of the previous period, which ends at `from`.
    pub previous_from: Time,
    /// The monitors, sorted by name.
    pub monitors: Vec<MonitorReport>,
    /// The `cursor` of the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

/// One monitor in a report.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct MonitorReport {
    /// Name of the monitor.
    pub monitor: String,
    /// The figures of the period.
    #[serde(flatten)]
    pub current: Availability,
    /// The figures of the previous period.
    pub previous: Availability,
    /// The full and partial outages, oldest first. Each is cut to the period.
    pub outages: Vec<Outage>,
    /// The latency from each region.
    pub regions: Vec<RegionLatency>,
    /// What limits these figures, as sentences.
    pub notes: Vec<String>,
}

/// How a monitor spent a period.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Availability {
    /// The share of time without a full outage, as on a status page. Maintenance and unobserved time
    /// are left out. Null if no time remains.
    pub uptime_percent: Option<f64>,
    /// The share of the period in which the state is known. This includes maintenance.
    pub observed_percent: f64,
    /// Time in which the server was down.
    pub outage_seconds: u64,
    /// Time in which it was down for only some users. It counts as uptime.
    pub partial_outage_seconds: u64,
    /// Time in maintenance.
    pub maintenance_seconds: u64,
    /// Time without data, such as before the monitor existed or while it was paused.
    pub unobserved_seconds: u64,
}

/// A time in which a server was down.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Outage {
    /// Its start.
    pub from: Time,
    /// Its end.
    pub to: Time,
    /// Whether only some users were affected.
    pub is_partial: bool,
}

/// The latency from one region. A period without a successful probe is null.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RegionLatency {
    /// Name of the region.
    pub region: String,
    /// In the period.
    pub current: Option<ReportLatency>,
    /// In the previous period.
    pub previous: Option<ReportLatency>,
}

/// The durations of successful probes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ReportLatency {
    /// The median.
    pub p50_ms: f64,
    /// The 95th percentile.
    pub p95_ms: f64,
    /// The number of probes.
    pub samples: u64,
}

impl RegionLatency {
    /// Returns p50 and p95 of the period, and then of the previous period.
    #[must_use]
    pub fn percentiles(&self) -> [Option<f64>; 4] {
        let pair = |latency: &ReportLatency| (latency.p50_ms, latency.p95_ms);
        let (p50, p95) = self.current.as_ref().map(pair).unzip();
        let (previous_p50, previous_p95) = self.previous.as_ref().map(pair).unzip();
        [p50, p95, previous_p50, previous_p95]
    }
}

impl MonitorReport {
    /// Returns the number of outages that count against uptime.
    #[must_use]
    pub fn full_outages(&self) -> usize {
        self.outages
            .iter()
            .filter(|outage| !outage.is_partial)
            .count()
    }
}

impl UptimeReport {
    /// Returns one row for each monitor and region. A monitor without latencies has one row.
    #[must_use]
    pub fn to_csv(&self) -> String {
        let number = |value: Option<f64>| value.map(|value| value.to_string()).unwrap_or_default();
        let no_region = [RegionLatency::default()];

        let mut csv = CSV_HEADER.to_owned();
        for monitor in &self.monitors {
            let (current, previous) = (&monitor.current, &monitor.previous);
            let regions = if monitor.regions.is_empty() {
                &no_region[..]
            } else {
                &monitor.regions
            };
            for region in regions {
                let cells = [
                    csv_text(&monitor.monitor),
                    format!("{:.0},{:.0}", self.from, self.to),
                    number(current.uptime_percent),
                    current.observed_percent.to_string(),
                    monitor.full_outages().to_string(),
                    current.outage_seconds.to_string(),
                    current.partial_outage_seconds.to_string(),
                    current.maintenance_seconds.to_string(),
                    current.unobserved_seconds.to_string(),
                    number(previous.uptime_percent),
                    previous.observed_percent.to_string(),
                    csv_text(&region.region),
                    region.percentiles().map(number).join(","),
                    csv_text(&monitor.notes.join(" ")),
                ];
                csv += &(cells.join(",") + "\r\n");
            }
        }
        csv
    }
}
