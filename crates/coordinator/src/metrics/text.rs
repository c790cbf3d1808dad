//! Writes metrics as OpenMetrics text, a few kilobytes at a time.

use std::fmt::{self, Write as _};
use std::io;

use telemetry::label_value;
use verdict::Ms;
use window::Buckets;

use super::Result;
use super::sink::{Bounds, Exemplar, Family, Kind, Labels, PROBE_AT, Sink, classic_buckets};
use crate::base::clock::format_time;
use crate::status::monitor_states::{Exemplars, ProbeCounter};

/// The text is passed on when it reaches this size.
const BUFFER_BYTES: usize = 32 << 10;

pub(super) struct Text<'a> {
    out: &'a mut dyn io::Write,
    buffer: String,
    /// The series name of the current family.
    name: String,
}

impl<'a> Text<'a> {
    pub(super) fn new(out: &'a mut dyn io::Write) -> Self {
        Self {
            out,
            buffer: String::new(),
            name: String::new(),
        }
    }

    /// Writes a series up to its value. `bound` is the `le` label of a bucket.
    fn series(&mut self, suffix: &str, bound: Option<f64>, labels: Labels<'_>) -> Result {
        let text = &mut self.buffer;
        text.extend([&self.name, suffix]);
        if labels.is_empty() && bound.is_none() {
            return text.write_char(' ');
        }
        text.push('{');
        match bound {
            Some(bound) if bound.is_finite() => write!(text, "le=\"{bound:?}\",")?,
            Some(_) => text.push_str("le=\"+Inf\","),
            None => {}
        }
        for (at, (name, value)) in labels.iter().enumerate() {
            text.extend([if at == 0 { "" } else { "," }, name, "=\""]);
            text.extend([&label_value(value), "\""]);
        }
        text.push_str("} ");
        Ok(())
    }

    /// Writes the rest of a line.
    #[expect(clippy::cast_precision_loss, reason = "a metric")]
    fn value(&mut self, value: impl fmt::Debug, exemplar: Option<Exemplar>) -> Result {
        write!(self.buffer, "{value:?}")?;
        if let Some(Exemplar { value, began }) = exemplar {
            let (at, began) = (format_time(began), began as f64 / 1e3);
            write!(
                self.buffer,
                " # {{{PROBE_AT}=\"{at}\"}} {value:?} {began:?}"
            )?;
        }
        self.buffer.push('\n');
        if self.buffer.len() >= BUFFER_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result {
        let written = self.out.write_all(self.buffer.as_bytes());
        self.buffer.clear();
        written.map_err(|_| fmt::Error)
    }
}

impl Sink for Text<'_> {
    fn begin(&mut self, family: &Family) -> Result {
        self.name = family.series_name();
        let Family { name, help, .. } = family;
        let kind = match family.kind {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Histogram => "histogram",
            Kind::Info => "info",
        };
        writeln!(self.buffer, "# HELP {name} {help}\n# TYPE {name} {kind}")
    }

    fn integer(&mut self, labels: Labels<'_>, value: i64) -> Result {
        self.series("", None, labels)?;
        self.value(value, None)
    }

    fn float(&mut self, labels: Labels<'_>, value: f64) -> Result {
        self.series("", None, labels)?;
        self.value(value, None)
    }

    fn counter(&mut self, labels: Labels<'_>, counter: &ProbeCounter) -> Result {
        self.series("", None, labels)?;
        self.value(counter.count, Exemplar::of(counter))
    }

    fn histogram(
        &mut self,
        labels: Labels<'_>,
        latencies: &Buckets,
        bounds: Bounds,
        _since: Ms,
        exemplars: Option<&Exemplars>,
    ) -> Result {
        self.series("_sum", None, labels)?;
        self.value(latencies.sum_seconds(), None)?;
        self.series("_count", None, labels)?;
        self.value(latencies.count(), None)?;
        for (bound, below, exemplar) in classic_buckets(latencies, bounds, exemplars) {
            self.series("_bucket", Some(bound), labels)?;
            self.value(below, exemplar)?;
        }
        Ok(())
    }

    fn classic(&mut self, labels: Labels<'_>, sum: f64, buckets: &[(f64, u64)]) -> Result {
        self.series("_sum", None, labels)?;
        self.value(sum, None)?;
        self.series("_count", None, labels)?;
        self.value(buckets.last().map_or(0, |it| it.1), None)?;
        for (bound, below) in buckets {
            self.series("_bucket", Some(*bound), labels)?;
            self.value(below, None)?;
        }
        Ok(())
    }

    fn finish(&mut self) -> Result {
        self.buffer.push_str("# EOF\n");
        self.flush()
    }
}
