use std::collections::BTreeMap;

use prometheus_client::collector::Collector as Collects;
use prometheus_client::encoding::{
    DescriptorEncoder, EncodeMetric as _, NativeHistogram, NativeHistogramBuckets, NoLabelSet,
    prometheus_protobuf, text,
};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

use super::*;

/// Exposes each metric type that a coordinator has, with one empty label.
#[derive(Debug)]
struct Exposed {
    monitors: Vec<&'static str>,
    is_native: bool,
}

impl Collects for Exposed {
    fn encode(&self, mut out: DescriptorEncoder<'_>) -> Result<(), std::fmt::Error> {
        for monitor in &self.monitors {
            let labels = [("monitor", *monitor), ("reason", "")];
            let mut family = out.encode_descriptor("results", "Help", None, MetricType::Counter)?;
            ConstCounter::new(7_u64).encode(family.encode_family(&labels)?)?;
            let mut family = out.encode_descriptor("state", "Help", None, MetricType::Gauge)?;
            ConstGauge::new(-0.5).encode(family.encode_family(&labels)?)?;
            let mut family = out.encode_descriptor("known", "Help", None, MetricType::Info)?;
            family.encode_info(&labels)?;
            let buckets = [(0.005, 1), (1.0, 2), (f64::INFINITY, 1)];
            let mut family = out.encode_descriptor("took", "Help", None, MetricType::Histogram)?;
            let mut family = family.encode_family(&labels)?;
            if self.is_native {
                // The span example from the Prometheus docs: buckets 0, 1 and 4 hold 1, 2 and 1
                // values.
                let native = NativeHistogram {
                    schema: 0,
                    zero_threshold: 0.001,
                    zero_count: 1,
                    positive: NativeHistogramBuckets {
                        spans: &[(0, 2), (2, 1)],
                        deltas: &[1, 1, -1],
                    },
                    negative: NativeHistogramBuckets {
                        spans: &[],
                        deltas: &[],
                    },
                    created: None,
                };
                let classic = [(1.0, 2), (f64::INFINITY, 3)];
                family
                    .encode_histogram_with_native::<NoLabelSet>(12.5, 5, &classic, None, native)?;
            } else {
                family.encode_histogram::<NoLabelSet>(3.5, 4, &buckets, None)?;
            }
        }
        Ok(())
    }
}

fn registry(monitors: &[&'static str], is_native: bool) -> Registry {
    let mut registry = Registry::default();
    let monitors = monitors.to_vec();
    registry.register_collector(Box::new(Exposed {
        monitors,
        is_native,
    }));
    registry
}

fn families(monitors: &[&'static str], is_native: bool) -> Vec<MetricFamily> {
    prometheus_protobuf::encode(&registry(monitors, is_native)).unwrap()
}

/// Decodes all series in the batches.
fn series(batches: &[Batch]) -> Vec<TimeSeries> {
    let read = |batch: &Batch| {
        let series = read(&batch.body).unwrap().timeseries;
        assert_eq!(series.len() as u64, batch.samples);
        series
    };
    batches.iter().flat_map(read).collect()
}

/// Formats the name and labels of a series as `/metrics` does.
fn line(series: &TimeSeries) -> String {
    let name = series.labels.iter().find(|label| label.name == "__name__");
    let mut labels: Vec<String> = series
        .labels
        .iter()
        .filter(|label| label.name != "__name__")
        .map(|label| format!("{}=\"{}\"", label.name, label.value))
        .collect();
    labels.sort();
    format!("{}{{{}}}", name.unwrap().value, labels.join(","))
}

/// The text format has a separate encoder, so it is an independent reference.
#[test]
fn pushed_series_match_scraped_series() {
    let registry = registry(&["a", "b"], false);
    let mut written = String::new();
    text::encode(&mut written, &registry).unwrap();
    let mut scraped = BTreeMap::new();
    for row in written.lines().filter(|row| !row.starts_with('#')) {
        let (named, value) = row.rsplit_once(' ').unwrap();
        let (name, labels) = named.trim_end_matches('}').split_once('{').unwrap();
        // Prometheus and the remote write specification both treat an empty label as absent.
        let mut labels: Vec<&str> = labels
            .split(',')
            .filter(|l| !l.ends_with("=\"\""))
            .collect();
        labels.sort_unstable();
        let value: f64 = value.parse().unwrap();
        scraped.insert(format!("{name}{{{}}}", labels.join(",")), value);
    }
    let families = prometheus_protobuf::encode(&registry).unwrap();
    let pushed = Collector::new(Vec::new(), true).collect(&families, 1_700_000_000_123);
    let pushed: BTreeMap<String, f64> = series(&pushed)
        .iter()
        .map(|series| {
            assert!(series.labels.is_sorted(), "{series:?}");
            assert_eq!(series.samples[0].timestamp, 1_700_000_000_123);
            (line(series), series.samples[0].value)
        })
        .collect();
    assert_eq!(pushed.len(), 16);
    assert_eq!(pushed, scraped);
}

#[test]
fn extra_labels_do_not_override_series_labels() {
    let own = [("cluster", "eu"), ("monitor", "mine"), ("empty", "")];
    let own = own.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let batches = Collector::new(own.to_vec(), false).collect(&families(&["a"], false), 1);
    for series in series(&batches) {
        let line = line(&series);
        assert!(line.contains("{cluster=\"eu\""), "{line}");
        assert!(
            line.contains("monitor=\"a\"") && !line.contains("empty"),
            "{line}"
        );
    }
}

#[test]
fn a_removed_series_is_marked_stale_once() {
    let mut collector = Collector::new(Vec::new(), true);
    let stale = |batches: &[Batch]| -> Vec<String> {
        let all = series(batches);
        let marked = all.iter().filter(|series| {
            let value = match (&series.samples[..], &series.histograms[..]) {
                ([sample], []) => sample.value,
                ([], [histogram]) => histogram.sum,
                other => panic!("{other:?}"),
            };
            value.to_bits() == 0x7ff0_0000_0000_0002
        });
        let mut marked: Vec<String> = marked.map(line).collect();
        marked.sort();
        marked
    };
    assert_eq!(
        stale(&collector.collect(&families(&["a", "b"], true), 1)),
        [""; 0]
    );
    let gone = stale(&collector.collect(&families(&["a"], true), 2));
    let expected = ["known_info", "results_total", "state", "took"];
    assert_eq!(
        gone,
        expected.map(|name| format!("{name}{{monitor=\"b\"}}"))
    );
    assert_eq!(
        stale(&collector.collect(&families(&["a"], true), 3)),
        [""; 0]
    );
    assert_eq!(stale(&collector.end(4)).len(), 4);
    assert!(collector.end(5).is_empty());
}

#[test]
fn native_histograms_are_sent_as_native_or_classic() {
    let native = Collector::new(Vec::new(), true).collect(&families(&["a"], true), 1);
    let native = series(&native);
    let histograms: Vec<&Histogram> = native.iter().flat_map(|s| &s.histograms).collect();
    let [histogram] = histograms[..] else {
        panic!("{histograms:?}")
    };
    assert_eq!(
        (histogram.count_int, histogram.zero_count_int),
        (Some(5), Some(1))
    );
    assert_eq!(histogram.positive_deltas, [1, 1, -1]);
    let spans = [(0, 2), (2, 1)].map(|(offset, length)| BucketSpan { offset, length });
    assert_eq!(histogram.positive_spans, spans);
    let classic = Collector::new(Vec::new(), false).collect(&families(&["a"], true), 1);
    let classic: BTreeMap<String, f64> = series(&classic)
        .iter()
        .map(|series| (line(series), series.samples[0].value))
        .collect();
    assert_eq!(classic["took_bucket{le=\"1.0\",monitor=\"a\"}"], 2.0);
    assert_eq!(classic["took_bucket{le=\"+Inf\",monitor=\"a\"}"], 5.0);
    assert_eq!(classic["took_count{monitor=\"a\"}"], 5.0);
}

#[test]
fn splits_many_series_into_several_requests() {
    let names: Vec<&'static str> = (0..1500).map(|n| &*format!("m{n}").leak()).collect();
    let batches = Collector::new(Vec::new(), false).collect(&families(&names, false), 1);
    assert!(batches.iter().all(|batch| batch.samples <= 5000));
    let mut all: Vec<String> = series(&batches).iter().map(line).collect();
    assert_eq!(all.len(), 8 * 1500);
    all.sort();
    all.dedup();
    assert_eq!(all.len(), 8 * 1500);
}

#[test]
fn a_collection_in_pieces_marks_only_the_series_that_ended() {
    let names: Vec<String> = (0..2000).map(|number| format!("m{number}")).collect();
    let names: Vec<&str> = names.into_iter().map(|name| &*name.leak()).collect();
    let mut collector = Collector::new(Vec::new(), true);
    let first = collector.collect(&families(&names, true), 1);
    assert!(first.len() > 1);
    // Every series moves to another position, and many to another batch.
    for piece in names[..1999].rchunks(300) {
        collector.add(&families(piece, true), 2);
    }
    let second = series(&collector.finish(2));
    let is_stale = |series: &&TimeSeries| {
        let values = series.samples.iter().map(|sample| sample.value);
        let mut values = values.chain(series.histograms.iter().map(|it| it.sum));
        values.any(|value| value.to_bits() == STALE)
    };
    let stale: Vec<String> = second.iter().filter(is_stale).map(line).collect();
    assert_eq!(stale.len(), 4);
    assert!(stale.iter().all(|line| line.contains("m1999")), "{stale:?}");
    assert!(second.len() >= series(&first).len());
}
