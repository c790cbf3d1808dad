//! The coordinator's Prometheus metrics, which are served at `/metrics` and pushed.
//!
//! `docs/reference/metrics.md` lists them. A test compares that page with the `example` module.

mod access;
mod agents;
mod contract;
mod control_plane;
mod credential;
mod data_plane;
mod deploys;
mod detail;
mod disagreement;
mod disk_usage;
mod evidence;
#[cfg(any(test, feature = "simulation"))]
pub(crate) mod example;
mod families;
mod incidents;
mod latencies;
mod latency_buckets;
mod load;
mod monitors;
mod notifications;
mod page;
mod peers;
mod protocols;
pub(crate) mod push;
mod push_targets;
pub(crate) mod replica;
mod requests;
mod scrape;
mod series_limits;
mod sink;
mod slos;
mod stream;
mod text;
mod verdicts;
mod warnings;

use std::sync::Arc;
use std::time::Instant;
use std::{fmt, io};

use bytes::Bytes;
use futures_util::Stream;
use parking_lot::Mutex;
use prometheus_client::encoding::prometheus_protobuf::prometheus_data_model::MetricFamily;
use telemetry::exposition::Format;
use tokio_util::sync::CancellationToken;

use crate::access::callers::ShedReason;
use crate::metrics::push::PushTargets;
use families::Families;
use scrape::Scrape;
use series_limits::{AgentVersions, OmissionLog};
use stream::Slots;

pub(crate) use control_plane::ControlPlane;
pub(crate) use data_plane::DataPlane;
pub use detail::MetricsDetail;
pub use latency_buckets::LatencyBuckets;

/// The formats of `/metrics`, in order of preference. The last one is the fallback.
pub(crate) const FORMATS: [Format; 2] = [Format::Protobuf, Format::OpenMetrics];

type Result<T = ()> = std::result::Result<T, fmt::Error>;

/// The histogram types in which latencies are exported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Histograms {
    /// Only classic histograms.
    Classic,
    /// Native histograms. The duration of whole probes also has classic buckets.
    Native,
    /// Both types for all latencies, so that each push target can choose.
    Both,
}

/// A gauge without labels that a component in a higher layer reports.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Gauge {
    pub(crate) name: &'static str,
    pub(crate) help: &'static str,
    pub(crate) value: f64,
}

type Gauges = Arc<dyn Fn() -> Vec<Gauge> + Send + Sync>;

/// Collects metrics from the components that report them. It does not change their state.
pub(crate) struct Exporter {
    data: DataPlane,
    control: Mutex<Option<Arc<ControlPlane>>>,
    gauges: Mutex<Gauges>,
    push_targets: Arc<PushTargets>,
    max_series: u64,
    buckets: LatencyBuckets,
    omissions: Arc<OmissionLog>,
    /// When the coordinator started.
    started: Instant,
    versions: AgentVersions,
    slots: Slots,
}

impl fmt::Debug for Exporter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Exporter").finish_non_exhaustive()
    }
}

impl Exporter {
    /// Creates an exporter without a control plane. `max_series` limits the series of monitors.
    pub(crate) fn new(
        data: DataPlane,
        push_targets: Arc<PushTargets>,
        max_series: u64,
        buckets: LatencyBuckets,
        started: Instant,
    ) -> Self {
        Self {
            data,
            control: Mutex::default(),
            gauges: Mutex::new(Arc::new(Vec::new)),
            push_targets,
            max_series,
            buckets,
            omissions: Arc::default(),
            started,
            versions: AgentVersions::default(),
            slots: Slots::default(),
        }
    }

    /// Exports the metrics of a control plane, from the next scrape on.
    pub(crate) fn attach(&self, control: ControlPlane) {
        *self.control.lock() = Some(Arc::new(control));
    }

    /// Stops exporting the metrics of the control plane, and releases its components.
    pub(crate) fn detach(&self) {
        *self.control.lock() = None;
    }

    /// Exports the result of `gauges` at every level. It is called on a thread that may block.
    pub(crate) fn set_gauges(&self, gauges: impl Fn() -> Vec<Gauge> + Send + Sync + 'static) {
        *self.gauges.lock() = Arc::new(gauges);
    }

    /// Returns the body of `/metrics` in one of [`FORMATS`], or `None` if too many scrapes are in
    /// progress. Cancels `disconnect` if the body is read too slowly.
    pub(crate) async fn stream(
        self: Arc<Self>,
        format: Format,
        detail: MetricsDetail,
        is_compressed: bool,
        disconnect: CancellationToken,
    ) -> Option<impl Stream<Item = io::Result<Bytes>>> {
        let exporter = Arc::clone(&self);
        let encode = move |out: &mut dyn io::Write| {
            let (scrape, states) = (exporter.scrape(detail), Arc::clone(&exporter.data.states));
            // The exporter keeps the store open, and a slow scraper must not delay closing it.
            drop(exporter);
            scrape.encode(&|part| states.rows(part, now()), format, out)
        };
        let body = self.slots.stream(is_compressed, disconnect, encode).await;
        if let (None, Some(control)) = (&body, &*self.control.lock()) {
            control.access.record_shed(ShedReason::Overload);
        }
        body
    }

    /// Passes all families to `emit`, large ones in several pieces. This call blocks.
    fn collect(
        &self,
        detail: MetricsDetail,
        emit: &mut dyn FnMut(MetricFamily) -> Result,
    ) -> Result {
        let mut out = Families::new(Histograms::Both, emit);
        let source = |part| self.data.states.rows(part, now());
        self.scrape(detail)
            .write(&source, Histograms::Both, &mut out)
    }

    fn scrape(&self, detail: MetricsDetail) -> Scrape {
        let control = self.control.lock().clone();
        let gauges = Arc::clone(&self.gauges.lock());
        let mut data = self.data.values(now());
        data.targets = self.push_targets.views();
        data.gauges = gauges();
        Scrape {
            detail,
            max_series: self.max_series,
            buckets: self.buckets,
            omissions: Arc::clone(&self.omissions),
            started: self.data.states.clock.ms(self.started),
            data,
            control: control.map(|control| control.values(detail, &self.versions, now())),
        }
    }
}

fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

#[cfg(test)]
mod tests;
