//! Metrics for the queue and delivery results of each push target.

use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

use super::Result;
use super::data_plane::DataValues;

impl DataValues {
    pub(super) fn targets(&self, out: &mut DescriptorEncoder<'_>) -> Result {
        if self.targets.is_empty() {
            return Ok(());
        }
        let name = "parallax_push_samples";
        let help = "Number of samples for the push target, by delivery result. Late samples were sent more than a minute after their timestamp.";
        let mut family = out.encode_descriptor(name, help, None, MetricType::Counter)?;
        for view in &self.targets {
            for (result, count) in view.samples {
                let labels = [("target", view.target.as_str()), ("result", result)];
                ConstCounter::new(count).encode(family.encode_family(&labels)?)?;
            }
        }
        let name = "parallax_push_queue_bytes";
        let help = "Size of the data that is queued for the push target.";
        let mut family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for view in &self.targets {
            let labels = [("target", view.target.as_str())];
            let bytes = i64::try_from(view.queue_bytes).unwrap_or(i64::MAX);
            ConstGauge::new(bytes).encode(family.encode_family(&labels)?)?;
        }
        let name = "parallax_push_oldest_timestamp_seconds";
        let help = "Time up to which all samples for the push target have been sent or dropped. If it falls behind, samples are arriving late.";
        let mut family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
        // The value is unknown until something has been sent to the target.
        for view in self.targets.iter().filter(|view| view.oldest_ms > 0) {
            let labels = [("target", view.target.as_str())];
            #[expect(clippy::cast_precision_loss, reason = "a metric")]
            let seconds = view.oldest_ms as f64 / 1000.0;
            ConstGauge::new(seconds).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }
}
