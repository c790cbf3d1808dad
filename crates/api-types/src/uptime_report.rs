//! The uptime, outages and latency of monitors in a period.

use std::collections::BTreeSet;

use jiff::ZonedDateTime;
use jiff::tz::TimeZone;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Time;
use crate::csv::csv_text;
use crate::slos::SloResult;

const CSV_HEADER: &str = "monitor,from,to,uptime_percent,observed_percent,outages,outage_seconds,partial_outage_seconds,\
maintenance_seconds,unobserved_seconds,previous_uptime_percent,previous_observed_percent,\
region,p50_ms,p95_ms,previous_p50_ms,previous_p95_ms,note,\
probe_success_percent,degraded_seconds,region_availability_percent,region_probe_success_percent,\
partial_outage_regions,slos,corrections,time_zone\r\n";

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
    /// The time zone of the requested month or dates. Absent if none was requested, which means UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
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
    /// The availability, probe success and latency from each region.
    pub regions: Vec<RegionLatency>,
    /// What limits these figures, as sentences.
    pub notes: Vec<String>,
    /// The share of probes that succeeded, outside maintenance and false alarms. Unlike uptime, it
    /// loses rare errors that change no verdict. Null if no probe counts.
    #[serde(default)]
    pub probe_success_percent: Option<f64>,
    /// The SLOs that selected the monitor in the period, and that the key may read.
    #[serde(default)]
    pub slos: Vec<SloResult>,
    /// The corrections that overlap the period, oldest first. The figures include them.
    #[serde(default)]
    pub corrections: Vec<ReportCorrection>,
}

/// What a person has declared about a past time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ReportCorrection {
    /// Its ID.
    pub id: String,
    /// What the time counts as.
    pub kind: ReportCorrectionKind,
    /// Start of the corrected time, which can precede the period.
    pub from: Time,
    /// End of the corrected time.
    pub to: Time,
    /// Who declared it.
    pub author: String,
    /// Why it was declared.
    pub reason: String,
    /// When it was declared.
    pub declared_at: Time,
}

/// What a corrected time counts as.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReportCorrectionKind {
    /// The server was in maintenance.
    Maintenance,
    /// The server was down.
    Outage,
}

impl ReportCorrectionKind {
    /// Returns the name that JSON has.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Maintenance => "maintenance",
            Self::Outage => "outage",
        }
    }
}

/// How a monitor spent a period.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Availability {
    /// The share of time in which the server worked, as on a status page. It loses the whole of each full
    /// outage, and the failed share of a partial outage or of a time with errors. Maintenance and
    /// unobserved time are left out. Null if no time remains.
    pub uptime_percent: Option<f64>,
    /// The share of the period in which the state is known. This includes maintenance.
    pub observed_percent: f64,
    /// Time in which the server was down.
    pub outage_seconds: u64,
    /// Time in which it was down for only some users. Uptime loses the share of probes that failed in it,
    /// unless only the network path failed.
    pub partial_outage_seconds: u64,
    /// Time in maintenance.
    pub maintenance_seconds: u64,
    /// Time without data, such as before the monitor existed or while it was paused.
    pub unobserved_seconds: u64,
    /// Time in which the server was slow or had errors.
    #[serde(default)]
    pub degraded_seconds: u64,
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
    /// The regions of a partial outage. Empty for a full one, or if they are not known.
    #[serde(default)]
    pub regions: BTreeSet<String>,
}

/// The figures of one region. The latency of a period without a successful probe is null.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RegionLatency {
    /// Name of the region.
    pub region: String,
    /// The latency in the period.
    pub current: Option<ReportLatency>,
    /// The latency in the previous period.
    pub previous: Option<ReportLatency>,
    /// The uptime for the region's users in the period. It also loses the failures of their network
    /// path. Null if the region sent no result, or no time remains.
    #[serde(default)]
    pub availability_percent: Option<f64>,
    /// The region's probe success in the period. Null if no probe counts.
    #[serde(default)]
    pub probe_success_percent: Option<f64>,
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
    /// Returns the number of outages that affected all users.
    #[must_use]
    pub fn full_outages(&self) -> usize {
        self.outages
            .iter()
            .filter(|outage| !outage.is_partial)
            .count()
    }

    /// Returns the CSV cells with the regions of all partial outages, the SLOs and the corrections.
    fn csv_lists(&self) -> String {
        let regions = self.outages.iter().flat_map(|outage| &outage.regions);
        let regions = BTreeSet::from_iter(regions).into_iter().cloned();
        let slos = self
            .slos
            .iter()
            .map(|slo| format!("{}: {}% {}", slo.name, slo.objective, slo.outcome()));
        let corrections = self.corrections.iter().map(|correction| {
            let ReportCorrection {
                kind,
                from,
                to,
                author,
                reason,
                ..
            } = correction;
            format!(
                "{} from {from:.0} to {to:.0} by {author}: {reason}",
                kind.as_str()
            )
        });
        let lists: [Vec<String>; 3] = [regions.collect(), slos.collect(), corrections.collect()];
        lists.map(|list| csv_text(&list.join("; "))).join(",")
    }
}

impl SloResult {
    /// Returns `met`, `missed` or `no data`.
    #[must_use]
    pub const fn outcome(&self) -> &'static str {
        match self.met {
            Some(true) => "met",
            Some(false) => "missed",
            None => "no data",
        }
    }
}

impl UptimeReport {
    /// Returns the name of the report's time zone.
    #[must_use]
    pub fn zone_name(&self) -> &str {
        self.time_zone.as_deref().unwrap_or("UTC")
    }

    /// Converts a time to the report's time zone.
    #[must_use]
    pub fn local(&self, time: Time) -> ZonedDateTime {
        time.0
            .to_zoned_datetime(TimeZone::get(self.zone_name()).unwrap_or(TimeZone::UTC))
    }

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
                    number(monitor.probe_success_percent),
                    current.degraded_seconds.to_string(),
                    number(region.availability_percent),
                    number(region.probe_success_percent),
                    monitor.csv_lists(),
                    csv_text(self.zone_name()),
                ];
                csv += &(cells.join(",") + "\r\n");
            }
        }
        csv
    }
}
