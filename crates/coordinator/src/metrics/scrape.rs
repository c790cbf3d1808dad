//! One scrape or push: combines the values of both planes with the series of the monitors.

use std::io;
use std::sync::Arc;

use telemetry::exposition::Format;
use verdict::Ms;

use super::control_plane::{ControlValues, MonitorValues};
use super::data_plane::DataValues;
use super::families::{Delimited, Families};
use super::page::{Page, Source};
use super::series_limits::OmissionLog;
use super::sink::Sink;
use super::text::Text;
use super::{Histograms, LatencyBuckets, MetricsDetail, Result};

/// A copy of all values except the monitor states, which are read while the output is written.
#[derive(Debug)]
pub(super) struct Scrape {
    pub(super) detail: MetricsDetail,
    pub(super) max_series: u64,
    pub(super) buckets: LatencyBuckets,
    pub(super) omissions: Arc<OmissionLog>,
    /// When the coordinator started, in milliseconds on its clock.
    pub(super) started: Ms,
    pub(super) data: DataValues,
    pub(super) control: Option<(ControlValues, MonitorValues)>,
}

impl Scrape {
    /// Writes the body of `/metrics`. Fails if `out` does.
    pub(super) fn encode(
        self,
        source: Source<'_>,
        format: Format,
        out: &mut dyn io::Write,
    ) -> Result {
        if format != Format::Protobuf {
            return self.write(source, Histograms::Classic, &mut Text::new(out));
        }
        let mut messages = Delimited::new(out);
        let mut add = |piece| messages.add(piece);
        let histograms = Histograms::Native;
        self.write(source, histograms, &mut Families::new(histograms, &mut add))?;
        messages.flush()
    }

    pub(super) fn write(
        mut self,
        source: Source<'_>,
        histograms: Histograms,
        out: &mut dyn Sink,
    ) -> Result {
        let page = Page::new(
            source,
            self.detail,
            histograms,
            self.max_series,
            self.buckets,
        );
        self.data.unexported = page.unexported();
        self.omissions.record(self.detail, &self.data.unexported);
        out.set_start(self.started);
        self.data.encode(out)?;
        if let Some((values, monitors)) = self.control {
            out.set_start(values.started);
            values.encode(out)?;
            page.write_control(out, &monitors)?;
        }
        page.write(out)?;
        out.finish()
    }
}
