//! Metrics for the queue and delivery results of each push target.

use super::Result;
use super::data_plane::DataValues;
use super::sink::{Kind, Sink};

impl DataValues {
    pub(super) fn targets(&self, out: &mut dyn Sink) -> Result {
        if self.targets.is_empty() {
            return Ok(());
        }
        let name = "parallax_push_samples";
        let help = "Number of samples for the push target, by delivery result. Late samples were sent more than a minute after their timestamp.";
        out.family(Kind::Counter, name, help)?;
        for view in &self.targets {
            for (result, count) in view.samples {
                let labels = [("target", view.target.as_str()), ("result", result)];
                out.count(&labels, count)?;
            }
        }
        let name = "parallax_push_queue_bytes";
        let help = "Size of the data that is queued for the push target.";
        out.family(Kind::Gauge, name, help)?;
        for view in &self.targets {
            let labels = [("target", view.target.as_str())];
            out.count(&labels, view.queue_bytes)?;
        }
        let name = "parallax_push_oldest_timestamp_seconds";
        let help = "Time up to which all samples for the push target have been sent or dropped. If it falls behind, samples are arriving late.";
        out.family(Kind::Gauge, name, help)?;
        // The value is unknown until something has been sent to the target.
        for view in self.targets.iter().filter(|view| view.oldest_ms > 0) {
            let labels = [("target", view.target.as_str())];
            #[expect(clippy::cast_precision_loss, reason = "a metric")]
            let seconds = view.oldest_ms as f64 / 1000.0;
            out.float(&labels, seconds)?;
        }
        Ok(())
    }
}
