//! The metrics that every coordinator exports about its process and the evidence that it handles.

use std::sync::Arc;
use std::time::{Duration, Instant};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use telemetry::process::Measure;

use super::{Gauge, Result};
use crate::fleet::connections::Fleet;
use crate::history::rollups::Rollups;
use crate::ingest::admission::Admission;
use crate::ingest::ledger::Ledger;
use crate::status::monitor_states::MonitorStates;

/// The components that every coordinator runs for the monitors that it holds.
#[derive(Debug)]
pub(crate) struct DataPlane {
    pub(crate) states: Arc<MonitorStates>,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) admission: Arc<Admission>,
    pub(crate) rollups: Arc<Rollups>,
    /// Determines the agents whose MCP operations are still pushed.
    pub(crate) fleet: Arc<Fleet>,
}

/// The values for one scrape that do not belong to a monitor.
#[derive(Debug, Default)]
pub(super) struct DataValues {
    /// The status of each push target.
    pub(super) targets: Vec<::push::View>,
    pub(super) gauges: Vec<Gauge>,
    /// Numbers of monitors that lack series because of the series limit, by what they lack.
    pub(super) unexported: Vec<(&'static str, usize)>,
    /// Bytes of raw evidence on disk, and hours of it that were evicted early.
    pub(super) disk_usage: (u64, u64),
    pub(super) rejected: u64,
    pub(super) gaps: u64,
    /// The maximum ingest lag in the last minute.
    pub(super) lag: Option<Duration>,
    pub(super) process: Vec<Measure>,
    /// Numbers of records that admission control rejected, by reason.
    pub(super) refused: Vec<(&'static str, u64)>,
    /// Whether the store accepts evidence and transitions.
    pub(super) store_ok: bool,
}

impl DataPlane {
    pub(super) fn values(&self, now: Instant) -> DataValues {
        let (rejected, gaps) = self.states.losses();
        DataValues {
            disk_usage: self.rollups.disk_usage(),
            rejected,
            gaps,
            lag: self.states.ingest_lag(now),
            process: telemetry::process::measures(),
            refused: self.admission.rejection_counts(),
            store_ok: !self.states.is_backlog_stalled(now) && !*self.ledger.stalled().borrow(),
            ..DataValues::default()
        }
    }
}

impl Collector for DataValues {
    fn encode(&self, mut out: DescriptorEncoder<'_>) -> Result {
        self.evidence(&mut out)?;
        self.disk_usage(&mut out)?;
        self.targets(&mut out)?;
        self.process(&mut out)
    }
}

impl DataValues {
    fn evidence(&self, out: &mut DescriptorEncoder<'_>) -> Result {
        let counters = [
            (
                "parallax_coordinator_rejected_records",
                "Number of records from agents that were ignored because they contained invalid fields.",
                self.rejected,
            ),
            (
                "parallax_coordinator_gap_records",
                "Number of records that agents dropped before they could upload them.",
                self.gaps,
            ),
        ];
        for (name, help, value) in counters {
            let family = out.encode_descriptor(name, help, None, MetricType::Counter)?;
            ConstCounter::new(value).encode(family)?;
        }
        if let Some(lag) = self.lag {
            let name = "parallax_coordinator_ingest_lag_seconds";
            let help = "Maximum time from the end of a probe until its result was evaluated, over the last minute.";
            let family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
            ConstGauge::new(lag.as_secs_f64()).encode(family)?;
        }
        let name = "parallax_coordinator_refused_records";
        let help = "Number of records from agents that were acknowledged but not stored or evaluated, by reason.";
        let mut family = out.encode_descriptor(name, help, None, MetricType::Counter)?;
        for (reason, count) in &self.refused {
            ConstCounter::new(*count).encode(family.encode_family(&[("reason", *reason)])?)?;
        }
        let name = "parallax_coordinator_store_ok";
        let help = "1 while the store accepts probe results and changes of verdicts. While it is 0, agents buffer their results, or no incident opens.";
        let family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
        ConstGauge::new(i64::from(self.store_ok)).encode(family)
    }

    fn process(&self, out: &mut DescriptorEncoder<'_>) -> Result {
        let name = "parallax_coordinator_unexported_monitors";
        let help = "Number of monitors for which the series above the minimal level, or only those of the phases, are omitted to stay within --max-exported-series.";
        let mut family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (series, count) in &self.unexported {
            let labels = [("series", *series)];
            let value = i64::try_from(*count).unwrap_or(i64::MAX);
            ConstGauge::new(value).encode(family.encode_family(&labels)?)?;
        }
        for gauge in &self.gauges {
            let family = out.encode_descriptor(gauge.name, gauge.help, None, MetricType::Gauge)?;
            ConstGauge::new(gauge.value).encode(family)?;
        }
        for measure in &self.process {
            let (name, help) = (measure.name, measure.help);
            if measure.is_counter {
                let family = out.encode_descriptor(name, help, None, MetricType::Counter)?;
                ConstCounter::new(measure.value).encode(family)?;
            } else {
                let family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
                ConstGauge::new(measure.value).encode(family)?;
            }
        }
        let (name, help) = ("parallax_build", "Version of the coordinator.");
        let mut family = out.encode_descriptor(name, help, None, MetricType::Info)?;
        family.encode_info(&[("version", env!("CARGO_PKG_VERSION"))])
    }
}
