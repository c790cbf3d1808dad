//! Encodes metrics as Prometheus protobuf messages. Unlike the text output, these include native
//! histograms and the start times of counters.
//!
//! Counters reset whenever the coordinator starts. Without the start time, Prometheus only detects
//! a reset if the next value is smaller, and it misses the first increment of a new series.

use std::time::{Duration, SystemTime};
use std::{fmt, io};

use prometheus_client::encoding::prometheus_protobuf::prometheus_data_model as data;
use prost::Message as _;
use verdict::Ms;
use window::{Buckets, Native};

use super::sink::{Bounds, Exemplar, Family, Kind, Labels, PROBE_AT, Sink, classic_buckets};
use super::{Histograms, Result};
use crate::base::clock::format_time;
use crate::status::monitor_states::{Exemplars, ProbeCounter};

/// Maximum number of metrics in one piece of a family. A decoded histogram takes up to 3 KB.
const PIECE_METRICS: usize = 1000;
/// A family continues in another message when its encoding reaches this size. A message starts with
/// its length, so it must be complete in memory before it is sent.
const MESSAGE_BYTES: usize = 4 << 20;

/// Passes families to a function. A large family is passed as consecutive pieces of the same name.
pub(super) struct Families<'a> {
    emit: &'a mut dyn FnMut(data::MetricFamily) -> Result,
    histograms: Histograms,
    /// The part of the current family that has not been passed on.
    piece: Option<data::MetricFamily>,
    started: Ms,
}

impl<'a> Families<'a> {
    pub(super) fn new(
        histograms: Histograms,
        emit: &'a mut dyn FnMut(data::MetricFamily) -> Result,
    ) -> Self {
        Self {
            emit,
            histograms,
            piece: None,
            started: 0,
        }
    }

    fn add(&mut self, labels: Labels<'_>, mut metric: data::Metric) -> Result {
        let piece = self.piece.as_mut().ok_or(fmt::Error)?;
        if piece.metric.len() >= PIECE_METRICS {
            let metric = std::mem::take(&mut piece.metric);
            (self.emit)(data::MetricFamily {
                metric,
                ..piece.clone()
            })?;
        }
        metric.label = labels.iter().map(data::LabelPair::from).collect();
        piece.metric.push(metric);
        Ok(())
    }
}

impl Sink for Families<'_> {
    fn set_start(&mut self, started: Ms) {
        self.started = started;
    }

    fn begin(&mut self, family: &Family) -> Result {
        self.finish()?;
        let kind = match family.kind {
            Kind::Counter => data::MetricType::Counter,
            Kind::Gauge | Kind::Info => data::MetricType::Gauge,
            Kind::Histogram => data::MetricType::Histogram,
        };
        self.piece = Some(data::MetricFamily {
            name: family.series_name(),
            help: family.help.to_owned(),
            r#type: kind.into(),
            ..data::MetricFamily::default()
        });
        Ok(())
    }

    #[expect(clippy::cast_precision_loss, reason = "a metric")]
    fn integer(&mut self, labels: Labels<'_>, value: i64) -> Result {
        self.float(labels, value as f64)
    }

    fn float(&mut self, labels: Labels<'_>, value: f64) -> Result {
        let (piece, mut metric) = (
            self.piece.as_ref().ok_or(fmt::Error)?,
            data::Metric::default(),
        );
        if piece.r#type() == data::MetricType::Counter {
            // Counters that agents maintain get no start time.
            let is_own = piece.name.starts_with("parallax_coordinator_");
            metric.counter = Some(data::Counter {
                value,
                exemplar: None,
                start_timestamp: is_own.then(|| system_time(self.started).into()),
            });
        } else {
            metric.gauge = Some(data::Gauge { value });
        }
        self.add(labels, metric)
    }

    #[expect(clippy::cast_precision_loss, reason = "a metric")]
    fn counter(&mut self, labels: Labels<'_>, counter: &ProbeCounter) -> Result {
        let counter = data::Counter {
            value: counter.count as f64,
            exemplar: Exemplar::of(counter).map(exemplar),
            start_timestamp: (counter.since > 0).then(|| system_time(counter.since).into()),
        };
        let metric = data::Metric {
            counter: Some(counter),
            ..data::Metric::default()
        };
        self.add(labels, metric)
    }

    fn histogram(
        &mut self,
        labels: Labels<'_>,
        latencies: &Buckets,
        bounds: Bounds,
        since: Ms,
        exemplars: Option<&Exemplars>,
    ) -> Result {
        let native = latencies.native();
        let span = |(offset, length)| data::BucketSpan { offset, length };
        let mut histogram = data::Histogram {
            sample_count: latencies.count(),
            sample_sum: latencies.sum_seconds(),
            start_timestamp: Some(system_time(since).into()),
            schema: native.schema(),
            zero_threshold: Native::ZERO_THRESHOLD,
            zero_count: native.zero_count(),
            positive_span: native.spans().into_iter().map(span).collect(),
            positive_delta: native.deltas(),
            ..data::Histogram::default()
        };
        if exemplars.is_some() || self.histograms == Histograms::Both {
            let buckets = classic_buckets(latencies, bounds, exemplars);
            let buckets = buckets.map(|(upper_bound, cumulative_count, probe)| data::Bucket {
                cumulative_count,
                upper_bound,
                exemplar: probe.map(exemplar),
                ..data::Bucket::default()
            });
            histogram.bucket = buckets.collect();
        }
        let metric = data::Metric {
            histogram: Some(histogram),
            ..data::Metric::default()
        };
        self.add(labels, metric)
    }

    fn classic(&mut self, labels: Labels<'_>, sum: f64, buckets: &[(f64, u64)]) -> Result {
        let bucket = |&(upper_bound, cumulative_count)| data::Bucket {
            cumulative_count,
            upper_bound,
            ..data::Bucket::default()
        };
        let histogram = Some(data::Histogram {
            sample_count: buckets.last().map_or(0, |it| it.1),
            sample_sum: sum,
            bucket: buckets.iter().map(bucket).collect(),
            ..data::Histogram::default()
        });
        self.add(
            labels,
            data::Metric {
                histogram,
                ..data::Metric::default()
            },
        )
    }

    fn finish(&mut self) -> Result {
        self.piece.take().map_or(Ok(()), &mut self.emit)
    }
}

/// Converts milliseconds on the coordinator's clock to a system time.
fn system_time(at: Ms) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(at)
}

fn exemplar(probe: Exemplar) -> data::Exemplar {
    data::Exemplar {
        label: vec![data::LabelPair {
            name: PROBE_AT.to_owned(),
            value: format_time(probe.began),
        }],
        value: probe.value,
        timestamp: Some(system_time(probe.began).into()),
    }
}

/// Joins the pieces of each family, and writes them as length-delimited messages.
pub(super) struct Delimited<'a> {
    out: &'a mut dyn io::Write,
    /// The name and the encoding of the message that is being assembled.
    name: String,
    message: Vec<u8>,
}

impl<'a> Delimited<'a> {
    pub(super) fn new(out: &'a mut dyn io::Write) -> Self {
        Self {
            out,
            name: String::new(),
            message: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, mut piece: data::MetricFamily) -> Result {
        if piece.name == self.name && self.message.len() < MESSAGE_BYTES {
            // In protobuf, appending an encoded message appends to its repeated fields.
            piece = data::MetricFamily {
                metric: piece.metric,
                ..data::MetricFamily::default()
            };
        } else {
            self.flush()?;
            self.name.clone_from(&piece.name);
        }
        piece.encode(&mut self.message).map_err(|_| fmt::Error)
    }

    /// Writes the message that is being assembled.
    pub(super) fn flush(&mut self) -> Result {
        if self.message.is_empty() {
            return Ok(());
        }
        let mut length = Vec::new();
        prost::encode_length_delimiter(self.message.len(), &mut length).map_err(|_| fmt::Error)?;
        for bytes in [&length, &self.message] {
            self.out.write_all(bytes).map_err(|_| fmt::Error)?;
        }
        self.message.clear();
        Ok(())
    }
}
