//! Builds Prometheus remote write 1.0 requests from the series of `/metrics`.
//!
//! <https://prometheus.io/docs/specs/prw/remote_write_spec/>

mod messages;
mod series;

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use bytes::Bytes;
use prometheus_client::encoding::prometheus_protobuf::prometheus_data_model::MetricFamily;
use prost::Message as _;

use crate::Batch;
use crate::history::{Group, History};
pub use messages::{BucketSpan, Histogram, Label, Sample, TimeSeries, WriteRequest};
use series::Converter;

/// The maximum number of samples in a request. It is higher than the 2000 of Prometheus, because
/// only one request is in flight at a time.
const MAX_SAMPLES: usize = 5000;
/// A request is closed when it reaches this uncompressed size. Receivers accept 16 MB or more.
const MAX_REQUEST_BYTES: usize = 2 << 20;

/// The bit pattern of the NaN value that marks a series as stale ("Stale Markers").
pub(crate) const STALE: u64 = 0x7ff0_0000_0000_0002;

/// Converts successive collections to requests, and adds stale markers for series that disappear.
#[derive(Debug)]
pub struct Collector {
    converter: Converter,
    /// The series of the current collection that are not in a batch yet.
    batcher: Batcher,
    history: History,
}

impl Collector {
    /// Creates a collector. Each of `labels` is added to every series that has no label of that
    /// name. If `native_histograms` is `false`, native histograms are sent as classic ones.
    #[must_use]
    pub fn new(labels: Vec<(String, String)>, native_histograms: bool) -> Self {
        Self {
            converter: Converter {
                labels,
                native_histograms,
            },
            batcher: Batcher::default(),
            history: History::default(),
        }
    }

    /// Builds the batches of a collection. `at_ms` is its Unix time in milliseconds. Series that
    /// were in the previous collection and are missing from this one are marked as stale.
    pub fn collect(&mut self, families: &[MetricFamily], at_ms: u64) -> Vec<Batch> {
        self.add(families, at_ms);
        self.finish(at_ms)
    }

    /// Adds families, or pieces of a family, to the collection at `at_ms`. They are compressed as
    /// soon as they fill a batch.
    pub fn add(&mut self, families: &[MetricFamily], at_ms: u64) {
        let mut add = |series| {
            if self.batcher.add(series) {
                self.history.add(self.batcher.cut(at_ms));
            }
        };
        self.converter
            .for_each_series(families, timestamp(at_ms), &mut add);
    }

    /// Ends the collection that [`Self::add`] has built, with the same result as [`Self::collect`].
    pub fn finish(&mut self, at_ms: u64) -> Vec<Batch> {
        self.history.add(self.batcher.cut(at_ms));
        let mut markers = Vec::new();
        let mut batches = self.history.finish(|group, has_ended| {
            let requests = group.batches.iter().filter_map(|it| read(&it.body).ok());
            let previous = requests.flat_map(|request| request.timeseries);
            for (series, _) in previous
                .zip(&group.series)
                .filter(|(_, id)| has_ended(**id))
            {
                if self.batcher.add(stale_marker(series, timestamp(at_ms))) {
                    markers.extend(self.batcher.cut(at_ms).batches);
                }
            }
        });
        batches.extend(markers);
        batches.extend(self.batcher.cut(at_ms).batches);
        batches
    }

    /// Builds batches that mark every series as stale.
    pub fn end(&mut self, at_ms: u64) -> Vec<Batch> {
        self.collect(&[], at_ms)
    }
}

fn timestamp(at_ms: u64) -> i64 {
    i64::try_from(at_ms).unwrap_or(i64::MAX)
}

/// Returns the marker that ends a series. As in Prometheus, the marker of a native histogram is
/// stored in its sum.
fn stale_marker(mut series: TimeSeries, timestamp: i64) -> TimeSeries {
    let value = f64::from_bits(STALE);
    series.samples.fill(Sample { value, timestamp });
    series.histograms.fill(Histogram {
        count_int: Some(0),
        zero_count_int: Some(0),
        sum: value,
        timestamp,
        ..Histogram::default()
    });
    series
}

/// Groups series into batches within the sample and size limits.
#[derive(Debug, Default)]
struct Batcher {
    series: Vec<TimeSeries>,
    bytes: usize,
}

impl Batcher {
    /// Adds a series. Returns `true` if the batch is now full.
    fn add(&mut self, series: TimeSeries) -> bool {
        self.bytes += series.encoded_len();
        self.series.push(series);
        self.series.len() >= MAX_SAMPLES || self.bytes >= MAX_REQUEST_BYTES
    }

    /// Takes the series as one batch. Their identities are in the same order.
    fn cut(&mut self, at_ms: u64) -> Group {
        let timeseries = std::mem::take(self).series;
        Group {
            series: timeseries.iter().map(identity).collect(),
            batches: batch(at_ms, timeseries).into_iter().collect(),
        }
    }
}

fn identity(series: &TimeSeries) -> u64 {
    let mut hasher = DefaultHasher::new();
    for label in &series.labels {
        (&label.name, &label.value).hash(&mut hasher);
    }
    hasher.finish()
}

fn batch(at_ms: u64, timeseries: Vec<TimeSeries>) -> Option<Batch> {
    if timeseries.is_empty() {
        return None;
    }
    let samples = timeseries.len() as u64;
    let message = WriteRequest { timeseries }.encode_to_vec();
    // Compression fails only for messages of 4 GiB, which is far above the size limit.
    let body = snap::raw::Encoder::new().compress_vec(&message).ok()?;
    Some(Batch {
        at_ms,
        samples,
        body: Bytes::from(body),
    })
}

/// Decodes the body of a request.
///
/// # Errors
/// Fails if the body is not a Snappy-compressed `WriteRequest`.
pub fn read(body: &[u8]) -> Result<WriteRequest, String> {
    let message = snap::raw::Decoder::new().decompress_vec(body);
    let message = message.map_err(|error| error.to_string())?;
    WriteRequest::decode(&message[..]).map_err(|error| error.to_string())
}

/// Splits a batch in two. Returns `None` if it has only one series or cannot be decoded.
pub(crate) fn halves(whole: &Batch) -> Option<[Batch; 2]> {
    let mut first = read(&whole.body).ok()?.timeseries;
    let second = first.split_off(first.len().div_ceil(2));
    Some([batch(whole.at_ms, first)?, batch(whole.at_ms, second)?])
}

#[cfg(test)]
mod tests;
