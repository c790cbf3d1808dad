//! Writes metrics in the Prometheus text, OpenMetrics or protobuf format.
//!
//! The client library that the coordinator uses has only OpenMetrics as a text format. Clients that
//! state no preference, such as curl and many collectors, must get text format 0.0.4.

use std::fmt::{Display, Write as _};

use http::HeaderMap;
use http::header::ACCEPT;
use prometheus_client::encoding::prometheus_protobuf::prometheus_data_model as data;
use prost::Message as _;
pub(crate) use telemetry::display_seconds as seconds;
pub(crate) use telemetry::exposition::Format;
use telemetry::label_value;

/// The initial capacity of a text page. It fits the metrics of a typical probe.
const USUAL_PAGE_BYTES: usize = 8 << 10;

/// Returns the format that the `Accept` header prefers. The default is the text format.
pub(crate) fn negotiate(headers: &HeaderMap) -> Format {
    let values = headers.get_all(ACCEPT).iter();
    let values = values.filter_map(|value| value.to_str().ok());
    let offered = [Format::Protobuf, Format::OpenMetrics, Format::Text];
    Format::asked(values, &offered)
}

/// The type of a metric family.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Gauge,
    /// Pass the name without `_total`.
    Counter,
    /// Pass the name without `_info`.
    Info,
}

/// A metrics page under construction. Call [`Page::family`], then [`Page::sample`] for each of the
/// family's samples.
pub(crate) struct Page {
    format: Format,
    text: String,
    /// The sample name of the current family.
    sample: String,
    /// The families written so far, if the format is protobuf.
    families: Vec<data::MetricFamily>,
}

impl Page {
    pub(crate) const fn new(format: Format) -> Self {
        Self {
            format,
            text: String::new(),
            sample: String::new(),
            families: Vec::new(),
        }
    }

    /// Starts a family. `help` must be a single line without double quotes or backslashes.
    pub(crate) fn family(&mut self, kind: Kind, name: &str, help: &str) {
        debug_assert!(!help.contains(['"', '\\', '\n']), "{help}");
        let (suffix, type_name) = match kind {
            Kind::Gauge => ("", "gauge"),
            Kind::Counter => ("_total", "counter"),
            Kind::Info => ("_info", "info"),
        };
        self.sample.clear();
        self.sample.extend([name, suffix]);
        // In the text format, a family has the same name as its samples and there is no info type.
        let (family, type_name) = match (self.format, kind) {
            (Format::OpenMetrics, _) => (name, type_name),
            (Format::Protobuf, _) => return self.begin_protobuf_family(kind, help),
            (Format::Text, Kind::Info) => (&*self.sample, "gauge"),
            (Format::Text, Kind::Gauge | Kind::Counter) => (&*self.sample, type_name),
        };
        if self.text.is_empty() {
            self.text.reserve(USUAL_PAGE_BYTES);
        }
        self.text.extend(["# HELP ", family, " ", help, "\n"]);
        self.text.extend(["# TYPE ", family, " ", type_name, "\n"]);
    }

    /// Starts a family in the protobuf format.
    fn begin_protobuf_family(&mut self, kind: Kind, help: &str) {
        let kind = match kind {
            Kind::Gauge | Kind::Info => data::MetricType::Gauge,
            Kind::Counter => data::MetricType::Counter,
        };
        self.families.push(data::MetricFamily {
            name: self.sample.clone(),
            help: help.to_owned(),
            r#type: kind.into(),
            ..Default::default()
        });
    }

    /// Adds a sample to the current family.
    pub(crate) fn sample(&mut self, labels: &[(&str, &str)], value: impl Display) {
        if let Some(family) = self.families.last_mut() {
            let metric = metric(family.r#type(), labels, &value.to_string());
            family.metric.push(metric);
            return;
        }
        self.text.push_str(&self.sample);
        for (n, (name, value)) in labels.iter().enumerate() {
            let separator = if n == 0 { "{" } else { "," };
            self.text
                .extend([separator, name, "=\"", &label_value(value), "\""]);
        }
        let end = if labels.is_empty() { "" } else { "}" };
        let _ = writeln!(self.text, "{end} {value}");
    }

    /// Writes a family that consists of one unlabelled gauge.
    pub(crate) fn gauge(&mut self, name: &str, help: &str, value: impl Display) {
        self.family(Kind::Gauge, name, help);
        self.sample(&[], value);
    }

    /// Returns the encoded page.
    pub(crate) fn into_bytes(self) -> Vec<u8> {
        if self.format != Format::Protobuf {
            return self.into_text().into_bytes();
        }
        let families = self.families.iter();
        families
            .flat_map(data::MetricFamily::encode_length_delimited_to_vec)
            .collect()
    }

    /// Returns the page as a string. Only valid for the text formats.
    pub(crate) fn into_text(mut self) -> String {
        if self.format == Format::OpenMetrics {
            self.text.push_str("# EOF\n");
        }
        self.text
    }
}

/// Builds a protobuf sample. `value` must be a number.
fn metric(kind: data::MetricType, labels: &[(&str, &str)], value: &str) -> data::Metric {
    let value = value.parse().unwrap_or(f64::NAN);
    let pair = |(name, value): &(&str, &str)| data::LabelPair {
        name: (*name).to_owned(),
        value: (*value).to_owned(),
    };
    let is_counter = kind == data::MetricType::Counter;
    data::Metric {
        label: labels.iter().map(pair).collect(),
        counter: is_counter.then(|| data::Counter {
            value,
            ..Default::default()
        }),
        gauge: (!is_counter).then_some(data::Gauge { value }),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(format: Format) -> Page {
        let mut page = Page::new(format);
        page.family(Kind::Counter, "a_done", "What is done");
        page.sample(&[("why", "x\"y\\z"), ("how", "1")], 3);
        page.family(Kind::Info, "a", "What it is");
        page.sample(&[("version", "1")], 1);
        page.gauge("a_seconds", "How long", seconds(1_000_042));
        page
    }

    /// The expected output follows Prometheus's exposition_formats.md and OpenMetrics 1.0.
    #[test]
    fn each_format_uses_its_own_naming_rules() {
        let text = "# HELP a_done_total What is done\n# TYPE a_done_total counter\n\
                    a_done_total{why=\"x\\\"y\\\\z\",how=\"1\"} 3\n\
                    # HELP a_info What it is\n# TYPE a_info gauge\na_info{version=\"1\"} 1\n\
                    # HELP a_seconds How long\n# TYPE a_seconds gauge\na_seconds 1.000042\n";
        assert_eq!(page(Format::Text).into_text(), text);
        let type_name = text
            .replace("HELP a_done_total", "HELP a_done")
            .replace("TYPE a_done_total", "TYPE a_done")
            .replace("HELP a_info", "HELP a")
            .replace("TYPE a_info gauge", "TYPE a info");
        let page = |format| page(format).into_bytes();
        assert_eq!(
            page(Format::OpenMetrics),
            format!("{type_name}# EOF\n").into_bytes()
        );
        let messages = page(Format::Protobuf);
        let mut left = &messages[..];
        let mut read = String::new();
        while !left.is_empty() {
            let family = data::MetricFamily::decode_length_delimited(&mut left).unwrap();
            let metric = &family.metric[0];
            let labels = metric.label.iter().map(|pair| (&*pair.name, &*pair.value));
            let labels: Vec<_> = labels.collect();
            let counted = metric.counter.as_ref().map(|counter| counter.value);
            let value = counted.or(metric.gauge.as_ref().map(|gauge| gauge.value));
            read += &format!(
                "{} {:?} {labels:?} {value:?}\n",
                family.name,
                family.r#type()
            );
        }
        assert_eq!(
            read,
            "a_done_total Counter [(\"why\", \"x\\\"y\\\\z\"), (\"how\", \"1\")] Some(3.0)\n\
             a_info Gauge [(\"version\", \"1\")] Some(1.0)\na_seconds Gauge [] Some(1.000042)\n"
        );
    }
}
