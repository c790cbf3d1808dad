//! Marks series that have ended, with the data point flag `NoRecordedValue`. Prometheus turns such
//! a point into a stale marker.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use opentelemetry_proto::tonic::metrics::v1::{
    DataPointFlags, ExponentialHistogramDataPoint, HistogramDataPoint, NumberDataPoint,
};
use prometheus_client::encoding::prometheus_protobuf::prometheus_data_model::MetricFamily;
use prost::Message as _;

use super::{ExportMetricsServiceRequest, MAX_POINTS, Source, batches, cut, read};
use crate::history::{Group, History};
use crate::{Batch, Operations};

const NO_RECORDED_VALUE: u32 = DataPointFlags::NoRecordedValueMask as u32;

/// Converts successive collections to requests, and marks the series that disappear.
#[derive(Debug)]
pub struct Collector {
    source: Source,
    /// The families of the current collection that are not in a batch yet.
    pending: Vec<MetricFamily>,
    history: History,
}

impl Collector {
    /// Creates a collector that has seen no series yet.
    #[must_use]
    pub fn new(source: Source) -> Self {
        Self {
            source,
            pending: Vec::new(),
            history: History::default(),
        }
    }

    /// Like [`Source::collect`], but also marks the series that were in the previous collection and
    /// are missing from this one.
    pub fn collect(
        &mut self,
        families: &[MetricFamily],
        operations: &Operations,
        at_ms: u64,
    ) -> Vec<Batch> {
        self.add(families, at_ms);
        self.finish(operations, at_ms)
    }

    /// Adds families, or pieces of a family, to the collection at `at_ms`. They are compressed as
    /// soon as they fill a batch.
    pub fn add(&mut self, families: &[MetricFamily], at_ms: u64) {
        for family in families {
            let all = self.pending.iter().chain([family]);
            if all.map(|family| family.metric.len()).sum::<usize>() > MAX_POINTS {
                self.flush(&Operations::default(), at_ms);
            }
            match self.pending.last_mut() {
                Some(last) if last.name == family.name => {
                    last.metric.extend_from_slice(&family.metric)
                }
                Some(_) | None => self.pending.push(family.clone()),
            }
        }
    }

    /// Ends the collection that [`Self::add`] has built, with the same result as [`Self::collect`].
    pub fn finish(&mut self, operations: &Operations, at_ms: u64) -> Vec<Batch> {
        self.flush(operations, at_ms);
        let (mut ended, mut markers) = (ExportMetricsServiceRequest::default(), Vec::new());
        let mut all = self.history.finish(|group, has_ended| {
            for mut request in group.batches.iter().filter_map(|it| read(&it.body).ok()) {
                retain(&mut request, &mut |id, point| {
                    point.end(at_ms.saturating_mul(1_000_000));
                    has_ended(id)
                });
                ended.resource_metrics.extend(request.resource_metrics);
                if cut::points(&ended) >= MAX_POINTS {
                    markers.extend(batches(std::mem::take(&mut ended), at_ms));
                }
            }
        });
        all.extend(markers);
        all.extend(batches(ended, at_ms));
        all
    }

    fn flush(&mut self, operations: &Operations, at_ms: u64) {
        let families = std::mem::take(&mut self.pending);
        let mut request = self.source.request(&families, operations, at_ms);
        let mut series = Vec::new();
        retain(&mut request, &mut |id, _| {
            series.push(id);
            true
        });
        let batches = batches(request, at_ms);
        self.history.add(Group { batches, series });
    }
}

trait Point {
    fn attributes(&self) -> &[KeyValue];

    /// Turns the point into the marker that ends its series, at `at` in Unix nanoseconds.
    fn end(&mut self, at: u64);
}

impl Point for NumberDataPoint {
    fn attributes(&self) -> &[KeyValue] {
        &self.attributes
    }

    fn end(&mut self, at: u64) {
        (self.flags, self.time_unix_nano, self.value) = (NO_RECORDED_VALUE, at, None);
    }
}

impl Point for HistogramDataPoint {
    fn attributes(&self) -> &[KeyValue] {
        &self.attributes
    }

    /// Keeps the buckets and the sum, because Prometheus marks only the series that they imply.
    fn end(&mut self, at: u64) {
        (self.flags, self.time_unix_nano) = (NO_RECORDED_VALUE, at);
    }
}

impl Point for ExponentialHistogramDataPoint {
    fn attributes(&self) -> &[KeyValue] {
        &self.attributes
    }

    fn end(&mut self, at: u64) {
        (self.flags, self.time_unix_nano) = (NO_RECORDED_VALUE, at);
    }
}

/// Receives the identity of a point's series and the point, and returns whether to keep it.
type Keep<'a> = &'a mut dyn FnMut(u64, &mut dyn Point) -> bool;

fn retain(request: &mut ExportMetricsServiceRequest, keep: Keep<'_>) {
    for of_resource in &mut request.resource_metrics {
        let resource = of_resource.resource.as_ref().map(|it| it.encode_to_vec());
        let scopes = of_resource.scope_metrics.iter_mut();
        for metric in scopes.flat_map(|scope| &mut scope.metrics) {
            let mut hasher = DefaultHasher::new();
            let kind = metric.data.as_ref().map(std::mem::discriminant);
            (&resource, &metric.name, kind).hash(&mut hasher);
            match &mut metric.data {
                Some(Data::Gauge(data)) => retain_points(&mut data.data_points, &hasher, keep),
                Some(Data::Sum(data)) => retain_points(&mut data.data_points, &hasher, keep),
                Some(Data::Histogram(data)) => retain_points(&mut data.data_points, &hasher, keep),
                Some(Data::ExponentialHistogram(data)) => {
                    retain_points(&mut data.data_points, &hasher, keep);
                }
                // No summaries are built.
                Some(Data::Summary(_)) | None => {}
            }
        }
    }
}

fn retain_points(points: &mut Vec<impl Point>, metric: &DefaultHasher, keep: Keep<'_>) {
    points.retain_mut(|point| {
        let mut hasher = metric.clone();
        for attribute in point.attributes() {
            attribute.encode_to_vec().hash(&mut hasher);
        }
        keep(hasher.finish(), point)
    });
    points.shrink_to_fit();
}
