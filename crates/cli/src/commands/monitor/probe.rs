//! `parallax monitor probe`: probes a monitor from its own agents. The coordinator supplies the
//! credential, which never reaches this host.

use std::time::Duration;

use api_types::probes::{MonitorProbe, RegionalProbe};
use clap::Args;
use serde::Serialize;

use super::Error;
use crate::api::{self, Options, Request, monitor_path, with_query};
use crate::commands::probe::Error::Api;
use crate::data_format::DataFormat;
use crate::human;
use crate::output::regional::{Evaluator, Regional, RegionalRun, render_with_waterfall};
use crate::style::{Canvas, Tone, When};

/// Longer than the coordinator's limit for this request.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(140);

/// Arguments of `parallax monitor probe`.
#[derive(Debug, Args)]
#[command(after_help = "\
The API key needs the probe scope. With the monitor's credential, tool calls that are not
idempotent also need the write scope. The results do not count towards the verdict.
The exit status is that of `parallax probe --regions`.")]
pub(super) struct ProbeArgs {
    /// Name of the monitor
    #[arg(value_name = "MONITOR")]
    monitor: String,
    /// Probe only from these regions [default: all that have an agent of the monitor]
    #[arg(long, value_name = "REGION,…", value_delimiter = ',')]
    regions: Vec<String>,
    /// When to use colour
    #[arg(long, value_name = "WHEN", default_value = "auto")]
    color: When,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

/// The JSON output: that of `parallax probe --regions`, and the notes.
#[derive(Serialize)]
struct Document<'a> {
    #[serde(flatten)]
    regional: &'a Regional,
    notes: &'a [String],
}

/// Prints the reports, and returns the exit status.
pub(super) async fn probe(args: &ProbeArgs) -> Result<u8, Error> {
    let MonitorProbe { probe, notes, .. } =
        request(args).await.map_err(|it| Error::Probe(Api(it)))?;
    let (run, text) = evaluate(probe, &notes, Canvas::for_stdout(args.color));
    let (regional, notes) = (&run.document, &notes[..]);
    args.output.print(&Document { regional, notes }, &text)?;
    Ok(run.code)
}

/// Judges the agents' reports, and renders them with the notes.
pub(super) fn evaluate(
    probe: RegionalProbe,
    notes: &[String],
    canvas: Canvas,
) -> (RegionalRun, String) {
    let evaluator = Evaluator::default();
    let (code, document) = evaluator.evaluate(probe);
    let run = RegionalRun {
        document,
        code,
        evaluator,
        location: None,
    };

    let mut text = render_with_waterfall(&run, canvas);
    for note in notes {
        text += &human::sentence(&model::text::line(note, 2000), Tone::Warn, canvas);
    }
    (run, text)
}

async fn request(args: &ProbeArgs) -> Result<MonitorProbe, api::Error> {
    let mut path = monitor_path(&args.monitor, "/reports");
    if !args.regions.is_empty() {
        path = with_query(&path, &[("regions", args.regions.join(","))]);
    }
    let request = Request::post(&path).timeout(REQUEST_TIMEOUT);
    args.api.call(&request).await
}
