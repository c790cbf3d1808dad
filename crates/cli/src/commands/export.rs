//! `parallax export`: exports a monitor's stored history as NDJSON, JSON, CSV or Parquet.

#[cfg(feature = "parquet")]
mod columns;
mod csv;
mod sink;

use std::ops::Range;
use std::path::{Path, PathBuf};

use api_types::history::History;
use api_types::{RetainedEvidence, Time};
use clap::{Args, ValueEnum as _};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::monitor;
use crate::api::{self, Options, Request, monitor_path, with_query};
use crate::time_arg::TimeArg;
use crate::{exit, style};
use sink::Sink;

/// Number of time steps per request, which is the API's maximum.
const STEPS_PER_PAGE: i64 = 1000;

/// Arguments of `parallax export`.
#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    /// The monitor whose history to export. Without it, all monitors, channels, routes, SLOs and status
    /// pages are written for `apply`, as YAML unless --format or --output selects JSON or TOML
    monitor: Option<String>,
    /// Data to export
    #[arg(long, default_value = "hours", requires = "monitor")]
    of: Dataset,
    /// Start of the time range: an age such as 24h or 7d, a date (in UTC) or a timestamp
    #[arg(long, value_name = "WHEN", default_value = "24h", requires = "monitor")]
    since: TimeArg,
    /// End of the time range [default: now]
    #[arg(long, value_name = "WHEN", requires = "monitor")]
    until: Option<TimeArg>,
    /// Output file [default: stdout]. An existing file is replaced only when the export is complete
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Output format. The extension .csv or .parquet of --output replaces the default [default:
    /// ndjson]
    #[arg(long, short = 'o')]
    format: Option<Format>,
    #[command(flatten)]
    api: Options,
}

impl ExportArgs {
    fn monitor(&self) -> &str {
        self.monitor.as_deref().unwrap_or_default()
    }
}

/// Output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Format {
    /// One JSON object per line
    Ndjson,
    /// One JSON array
    Json,
    /// Comma-separated values, for spreadsheets
    Csv,
    /// Apache Parquet. Requires --output
    #[cfg(feature = "parquet")]
    Parquet,
}

impl Format {
    /// Returns the format that a file's extension selects.
    fn of_file(path: &Path) -> Result<Self, Error> {
        let extension = path.extension().unwrap_or_default().to_string_lossy();
        match &*extension.to_ascii_lowercase() {
            "csv" => Ok(Self::Csv),
            "parquet" => Self::from_str("parquet", false).map_err(|_| Error::NoParquet),
            // That includes `.json`, because scripts already read NDJSON from such files.
            _ => Ok(Self::Ndjson),
        }
    }
}

/// The kind of data to export.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Dataset {
    /// Results and latencies per minute and region
    Minutes,
    /// Results and latencies per hour and region, with phase timings for each probe step
    Hours,
    /// Results and latencies per day and region, with phase timings for each probe step
    Days,
    /// Individual probe results that are still within their retention period
    Evidence,
}

impl Dataset {
    /// Returns the API's `step` parameter and its length in seconds, or `None` for individual
    /// results.
    const fn step(self) -> Option<(&'static str, i64)> {
        match self {
            Self::Minutes => Some(("1m", 60)),
            Self::Hours => Some(("1h", 3600)),
            Self::Days => Some(("1d", 86_400)),
            Self::Evidence => None,
        }
    }
}

/// Error from `parallax export`.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// A call to the coordinator's API failed.
    #[error(transparent)]
    Api(#[from] api::Error),
    /// The definitions cannot be exported.
    #[error(transparent)]
    Definitions(#[from] monitor::Error),
    /// Parquet cannot be written to stdout.
    #[error("--format parquet: cannot be written to stdout; pass --output FILE")]
    NoFile,
    /// The file's extension selects Parquet, but the `parquet` feature is disabled.
    #[error("--output: this build does not support Parquet; choose a .csv or .ndjson file")]
    NoParquet,
    /// The whole period is older than the retention of single results.
    #[error(
        "--since: the results before {0:.0} have expired; use a later period, or --of hours or --of days"
    )]
    Expired(Time),
    /// The file cannot be written.
    #[error("--output {}: {error}; choose a file in an existing, writable directory", path.display())]
    File {
        path: PathBuf,
        error: std::io::Error,
    },
}

impl Error {
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Api(error) => error.exit_code(),
            Self::Definitions(error) => error.exit_code(),
            Self::NoFile | Self::NoParquet | Self::Expired(_) | Self::File { .. } => exit::CONFIG,
        }
    }
}

/// The points of a [`History`] as they were received, including unknown fields.
#[derive(Deserialize)]
struct RawHistory {
    points: Vec<Map<String, Value>>,
}

/// The records of a [`RetainedEvidence`] as they were received, including unknown fields.
#[derive(Deserialize)]
struct RawEvidence {
    records: Vec<Value>,
}

/// Runs `parallax export`.
pub(crate) async fn export(args: ExportArgs) -> Result<(), Error> {
    if args.monitor.is_none() {
        if args.format.is_some_and(|it| it != Format::Json) {
            return Err(monitor::Error::Usage(
                "--format: is for a monitor's history; name the monitor, or use json".to_owned(),
            )
            .into());
        }
        let format = args.format.map(|_| model::file::Format::Json);
        return Ok(monitor::export::export_all(&args.api, args.output.as_deref(), format).await?);
    }
    let now = telemetry::clock::wall();
    let (from, to) = TimeArg::period(Some(args.since), args.until, now, &TimeZone::UTC);
    let range = from.unwrap_or(now)..to.unwrap_or(now);
    let is_evidence = args.of.step().is_none();
    let path = args.output.as_deref();
    let format = match (args.format, path) {
        (Some(format), _) => format,
        (None, Some(path)) => Format::of_file(path)?,
        (None, None) => Format::Ndjson,
    };
    let name = path.and_then(Path::to_str).unwrap_or_default();
    if Format::from_str(name, true).is_ok() {
        style::eprint(&format!(
            "warning: --output names a file, so this writes a file called `{name}`; to choose the \
             format, use --format {}\n",
            name.to_ascii_lowercase()
        ));
    }
    let mut sink = Sink::open(path, format, is_evidence)?;
    match args.of.step() {
        Some((step, seconds)) => rollups(&args, range, step, seconds, &mut sink).await?,
        None => evidence(&args, range, &mut sink).await?,
    }
    sink.finish()
}

/// Exports the aggregated history of each region, one page at a time.
async fn rollups(
    args: &ExportArgs,
    range: Range<Timestamp>,
    step: &str,
    seconds: i64,
    sink: &mut Sink,
) -> Result<(), Error> {
    let (from, to) = (range.start, range.end);
    // Align pages to step boundaries so that they do not overlap.
    let mut begin = from.as_second() - from.as_second().rem_euclid(seconds);
    while begin < to.as_second() {
        let end = (begin + STEPS_PER_PAGE * seconds).min(to.as_second());
        let time = |at: i64| Timestamp::from_second(at).unwrap_or(to).to_string();
        let mut query = vec![
            ("from", time(begin)),
            ("to", time(end)),
            ("step", step.to_owned()),
            ("phases", "true".to_owned()),
        ];
        let all: History = fetch(args, "/history", &query).await?.parse()?;
        for region in all.regions {
            query.truncate(4);
            query.push(("region", region.clone()));
            let page: RawHistory = fetch(args, "/history", &query).await?.parse()?;
            for mut row in page.points {
                row.insert("monitor".to_owned(), args.monitor().into());
                row.insert("region".to_owned(), region.as_str().into());
                row.insert("step_seconds".to_owned(), seconds.into());
                sink.write(&row.into())?;
            }
        }
        begin += STEPS_PER_PAGE * seconds;
    }
    Ok(())
}

/// Exports individual results, one page at a time.
async fn evidence(
    args: &ExportArgs,
    range: Range<Timestamp>,
    sink: &mut Sink,
) -> Result<(), Error> {
    let mut query = vec![
        ("from", range.start.to_string()),
        ("to", range.end.to_string()),
    ];
    let mut has_records = false;
    let expired_before = loop {
        let response = fetch(args, "/evidence", &query).await?;
        let retained: RetainedEvidence = response.parse()?;
        for record in response.parse::<RawEvidence>()?.records {
            sink.write(&record)?;
            has_records = true;
        }
        let Some(next) = retained.page.next else {
            break retained.expired_before;
        };
        query.truncate(2);
        query.push(("after", next));
    };

    if let Some(oldest) = expired_before {
        if !has_records && range.end <= oldest.0 {
            return Err(Error::Expired(oldest));
        }
        style::eprint(&format!(
            "warning: the results before {oldest:.0} have expired\n"
        ));
    }
    Ok(())
}

async fn fetch(
    args: &ExportArgs,
    resource: &str,
    query: &[(&str, String)],
) -> Result<api::Response, api::Error> {
    let path = with_query(&monitor_path(args.monitor(), resource), query);
    args.api.send(&Request::get(&path)).await
}
