//! Metrics for the disk space that raw evidence uses.

use super::Result;
use super::data_plane::DataValues;
use super::sink::{Kind, Sink};

impl DataValues {
    pub(super) fn disk_usage(&self, out: &mut dyn Sink) -> Result {
        let (bytes, evicted_hours) = self.disk_usage;
        let name = "parallax_coordinator_evidence_bytes";
        let help = "Approximate size of the raw probe results (evidence) on disk.";
        out.family(Kind::Gauge, name, help)?;
        out.count(&[], bytes)?;
        let name = "parallax_coordinator_evicted_evidence_hours";
        let help = "Hours of raw probe results (evidence) that were deleted early to stay within --max-disk-bytes.";
        out.family(Kind::Counter, name, help)?;
        out.count(&[], evicted_hours)
    }
}
