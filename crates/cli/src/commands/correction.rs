//! `parallax correction`: lists and withdraws corrections of the past. `maintenance --past` and
//! `incident create --past` declare them.

use api_types::{DeclaredCorrection, DeclaredCorrections};
use clap::{Args, Subcommand};
use serde_json::Value;

use crate::api::{Error, Options, Request, segment, with_query};
use crate::data_format::DataFormat;
use crate::exit;
use crate::table::{join, prose, seconds, table, text};

const PATH: &str = "/api/v1/corrections";

/// Arguments of `parallax correction`.
#[derive(Debug, Args)]
#[command(
    after_help = "To declare a correction, use `parallax maintenance --past` or `parallax incident create --past`."
)]
pub(crate) struct CorrectionArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List the maintenance and outages that were declared with --past, newest first
    #[command(visible_alias = "ls")]
    List {
        /// Only corrections of this monitor
        #[arg(long)]
        monitor: Option<String>,
        #[command(flatten)]
        output: DataFormat,
        #[command(flatten)]
        api: Options,
    },
    /// Withdraw a correction, which restores the earlier figures
    #[command(visible_alias = "rm")]
    Withdraw {
        /// Its ID, as `list` shows it
        id: String,
        #[command(flatten)]
        output: DataFormat,
        #[command(flatten)]
        api: Options,
    },
}

/// Runs the command and returns its exit status.
pub(crate) async fn run(args: CorrectionArgs) -> Result<u8, Error> {
    match args.command {
        Command::List {
            monitor,
            output,
            api,
        } => list(&api, output, monitor).await?,
        Command::Withdraw { id, output, api } => withdraw(&api, output, &id).await?,
    }
    Ok(exit::HEALTHY)
}

/// Declares a correction, and prints how to withdraw it.
pub(super) async fn declare(api: &Options, output: DataFormat, body: &Value) -> Result<(), Error> {
    let response = api.send(&Request::post(PATH).json(body)).await?;
    let correction: DeclaredCorrection = response.parse()?;
    let line = format!(
        "{}: {} from {} until {} (to withdraw: parallax correction withdraw {})\n",
        join(&correction.monitors, ", "),
        text(&correction.kind),
        seconds(correction.from),
        seconds(correction.until),
        text(&correction.id)
    );
    Ok(output.print(&response.parse::<Value>()?, &line)?)
}

pub(super) async fn withdraw(api: &Options, output: DataFormat, id: &str) -> Result<(), Error> {
    api.send(&Request::delete(&format!("{PATH}/{}", segment(id))))
        .await?;
    Ok(output.print(&Value::Null, &format!("withdrew {}\n", text(id)))?)
}

pub(super) async fn list(
    api: &Options,
    output: DataFormat,
    monitor: Option<String>,
) -> Result<(), Error> {
    let query = Vec::from_iter(monitor.map(|name| ("monitor", name)));
    let response = api.send(&Request::get(&with_query(PATH, &query))).await?;
    let DeclaredCorrections { corrections } = response.parse()?;

    let head = [
        "ID", "KIND", "FROM", "UNTIL", "MONITORS", "AUTHOR", "REASON",
    ];
    let mut rows = vec![head.map(str::to_owned)];
    rows.extend(corrections.iter().map(|correction| {
        [
            text(&correction.id),
            text(&correction.kind),
            seconds(correction.from),
            seconds(correction.until),
            text(correction.monitors.join(", ")),
            text(&correction.author),
            prose(&correction.reason),
        ]
    }));
    output.print(&response.parse::<Value>()?, &table(&rows))?;
    let hint = "no corrections exist; declare one with `parallax maintenance --past` or `parallax incident create --past`";
    output.explain_empty(corrections.is_empty(), hint);
    Ok(())
}
