//! Metrics for the disk space that raw evidence uses.

use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

use super::Result;
use super::data_plane::DataValues;

impl DataValues {
    pub(super) fn disk_usage(&self, out: &mut DescriptorEncoder<'_>) -> Result {
        let (bytes, evicted_hours) = self.disk_usage;
        let name = "parallax_coordinator_evidence_bytes";
        let help = "Approximate size of the raw probe results (evidence) on disk.";
        let family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
        // No disk holds more than `i64::MAX` bytes.
        ConstGauge::new(i64::try_from(bytes).unwrap_or(i64::MAX)).encode(family)?;
        let name = "parallax_coordinator_evicted_evidence_hours";
        let help = "Hours of raw probe results (evidence) that were deleted early to stay within --max-disk-bytes.";
        let family = out.encode_descriptor(name, help, None, MetricType::Counter)?;
        ConstCounter::new(evicted_hours).encode(family)
    }
}
