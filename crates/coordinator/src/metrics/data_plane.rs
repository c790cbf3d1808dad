//! The metrics that every coordinator exports about its process and the evidence that it handles.

use std::sync::Arc;
use std::time::{Duration, Instant};

use telemetry::process::Measure;

use super::sink::{Kind, Sink};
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

impl DataValues {
    pub(super) fn encode(&self, out: &mut dyn Sink) -> Result {
        self.evidence(out)?;
        self.disk_usage(out)?;
        self.targets(out)?;
        self.process(out)
    }

    fn evidence(&self, out: &mut dyn Sink) -> Result {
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
            out.family(Kind::Counter, name, help)?;
            out.count(&[], value)?;
        }
        if let Some(lag) = self.lag {
            let name = "parallax_coordinator_ingest_lag_seconds";
            let help = "Maximum time from the end of a probe until its result was evaluated, over the last minute.";
            out.family(Kind::Gauge, name, help)?;
            out.float(&[], lag.as_secs_f64())?;
        }
        let name = "parallax_coordinator_refused_records";
        let help = "Number of records from agents that were acknowledged but not stored or evaluated, by reason.";
        out.family(Kind::Counter, name, help)?;
        for (reason, count) in &self.refused {
            out.count(&[("reason", *reason)], *count)?;
        }
        let name = "parallax_coordinator_store_ok";
        let help = "1 while the store accepts probe results and changes of verdicts. While it is 0, agents buffer their results, or no incident opens.";
        out.family(Kind::Gauge, name, help)?;
        out.count(&[], self.store_ok)
    }

    fn process(&self, out: &mut dyn Sink) -> Result {
        let name = "parallax_coordinator_unexported_monitors";
        let help = "Number of monitors for which the series above the minimal level, or only those of the phases, are omitted to stay within --max-exported-series.";
        out.family(Kind::Gauge, name, help)?;
        for (series, count) in &self.unexported {
            let labels = [("series", *series)];
            out.count(&labels, *count)?;
        }
        for gauge in &self.gauges {
            out.family(Kind::Gauge, gauge.name, gauge.help)?;
            out.float(&[], gauge.value)?;
        }
        for measure in &self.process {
            let kind = if measure.is_counter {
                Kind::Counter
            } else {
                Kind::Gauge
            };
            out.family(kind, measure.name, measure.help)?;
            out.float(&[], measure.value)?;
        }
        let (name, help) = ("parallax_build", "Version of the coordinator.");
        out.family(Kind::Info, name, help)?;
        out.integer(&[("version", env!("CARGO_PKG_VERSION"))], 1)
    }
}
