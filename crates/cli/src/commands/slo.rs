//! `parallax slo`: error budgets and monthly reports.

mod add;
mod text;

use api_types::slos::{CheckedSlo, CheckedSloList};
use clap::{Args, Subcommand, ValueEnum};
use resource::Kind;
use serde_json::Value;

use super::resource::DeleteArgs;
use crate::api::{Error, Options, Request, segment, with_query};
use crate::data_format::DataFormat;
use crate::{exit, output, style};
pub(super) use text::indicator_text;

/// Arguments of `parallax slo`.
#[derive(Debug, Args)]
pub(crate) struct SloArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Create an SLO
    #[command(visible_alias = "create")]
    Add(add::AddArgs),
    /// List the SLOs with their error budgets
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Show an SLO's indicator, error budget, burn rates and exclusions
    Show(ShowArgs),
    /// Exit with 1 if an SLO's error budget is spent, and with 8 if no probes are being counted
    Check(ShowArgs),
    /// Print the report for a month, by day
    Report(ReportArgs),
    /// Change it in your editor, or with --set
    Edit(super::resource_edit::EditArgs),
    /// Delete SLOs with their counts and reports
    #[command(visible_alias = "rm")]
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
struct ListArgs {
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

#[derive(Debug, Args)]
struct ShowArgs {
    /// Name of the SLO
    name: String,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

#[derive(Debug, Args)]
struct ReportArgs {
    /// Name of the SLO
    name: String,
    /// The month in UTC, such as 2026-11 (default: the current month)
    #[arg(long, value_name = "YYYY-MM")]
    month: Option<String>,
    /// Output format
    #[arg(long, visible_alias = "output", short = 'o', default_value = "text")]
    format: ReportFormat,
    #[command(flatten)]
    api: Options,
}

/// Format of a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum ReportFormat {
    Text,
    Json,
    Csv,
}

/// Runs the command and returns its exit status.
pub(crate) async fn run(args: SloArgs) -> Result<u8, Error> {
    match args.command {
        Command::List(args) => list(&args).await?,
        Command::Show(args) => {
            print_status(&args, text::status).await?;
        }
        Command::Check(args) => {
            let slo = print_status(&args, text::check).await?;
            if slo.status.figures.is_exhausted() {
                return Ok(exit::UNHEALTHY);
            } else if slo.status.figures.total == 0 || slo.stale_reason.is_some() {
                return Ok(exit::INCONCLUSIVE);
            }
        }
        Command::Report(args) => report(&args).await?,
        Command::Add(args) => return args.run().await,
        Command::Edit(args) => return args.run(Kind::Slo).await,
        Command::Delete(args) => return args.run(Kind::Slo).await,
    }
    Ok(exit::HEALTHY)
}

fn status_path(name: &str) -> String {
    format!("/api/v1/slos/{}/status", segment(name))
}

async fn list(args: &ListArgs) -> Result<(), Error> {
    let response = args.api.send(&Request::get("/api/v1/slo-statuses")).await?;
    let CheckedSloList { slos, .. } = response.parse()?;
    let slos: Vec<_> = slos.into_iter().map(CheckedSlo::into_current).collect();
    let hint = "No SLOs. Add one under `slos` in a file, and run `parallax apply -f FILE`.";
    args.output.explain_empty(slos.is_empty(), hint);
    Ok(args
        .output
        .print(&response.parse::<Value>()?, &text::list(&slos))?)
}

async fn print_status(
    args: &ShowArgs,
    render: fn(&CheckedSlo) -> String,
) -> Result<CheckedSlo, Error> {
    let response = args
        .api
        .send(&Request::get(&status_path(&args.name)))
        .await?;
    let status = response.parse()?;
    args.output
        .print(&response.parse::<Value>()?, &render(&status))?;
    Ok(status)
}

async fn report(args: &ReportArgs) -> Result<(), Error> {
    let mut params = Vec::from_iter(args.month.clone().map(|month| ("month", month)));
    if args.format == ReportFormat::Csv {
        params.push(("format", "csv".to_owned()));
    }
    let path = with_query(&status_path(&args.name), &params);
    let response = args.api.send(&Request::get(&path)).await?;
    let printed = match args.format {
        ReportFormat::Text => text::report(&response.parse()?),
        ReportFormat::Json => output::pretty(&response.parse::<Value>()?),
        ReportFormat::Csv => {
            let csv = response.text();
            let lines = csv.lines().map(|line| crate::table::prose(line) + "\n");
            lines.collect()
        }
    };
    Ok(style::print(&printed)?)
}
