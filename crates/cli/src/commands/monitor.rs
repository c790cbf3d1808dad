//! `parallax monitor`: manages monitors.

mod add;
pub(super) mod bulk;
mod edit;
mod erase;
pub(super) mod export;
mod list;
mod login;
mod probe;
mod probe_options;
pub(super) mod settings;
mod trial;

use clap::{Args, Subcommand};
use serde_json::Value;

use super::{delete, maintenance};
use crate::api::{self, Options, Request, monitor_path};
use crate::data_format::DataFormat;
use crate::table::text;
use crate::{exit, style};

/// Arguments of `parallax monitor`.
#[derive(Debug, Args)]
pub(crate) struct MonitorArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Probe a server from this host, add a monitor for it, and wait for the first verdict
    Add(Box<add::AddArgs>),
    /// List the monitors
    #[command(visible_alias = "ls")]
    List(list::ListArgs),
    /// Show a monitor's status and definition
    Show(list::ShowArgs),
    /// Probe a monitor now from its agents, with its credential, and show the waterfall
    Probe(probe::ProbeArgs),
    /// Change a monitor in your editor, or several with the given options. Stored secrets are kept
    Edit(Box<edit::EditArgs>),
    /// Stop probing monitors. A paused monitor raises no alerts, and `apply` does not resume it
    Pause(PauseArgs),
    /// Resume paused monitors
    Resume(PauseArgs),
    /// Plan, list or end maintenance, like `parallax maintenance`
    Maintenance(maintenance::MaintenanceArgs),
    /// Delete monitors. Reports keep their past for 400 days, unless you erase it
    Delete(delete::DeleteArgs),
    /// Erase the record of a deleted monitor, which reports and status pages read. Needs the admin scope
    Erase(erase::EraseArgs),
    /// Write monitors as a file for `apply`, with placeholders for their secrets
    Export(export::ExportArgs),
}

/// Arguments of `pause` and `resume`.
#[derive(Debug, Args)]
struct PauseArgs {
    /// Names of the monitors
    #[arg(required_unless_present = "label", value_name = "MONITOR")]
    monitors: Vec<String>,
    /// Select the monitors that have this label. NAME alone matches any value. Repeatable
    #[arg(long, short, value_name = "NAME=VALUE", conflicts_with = "monitors")]
    label: Vec<String>,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

/// Error from `parallax monitor`.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// A call to the coordinator's API failed.
    #[error(transparent)]
    Api(#[from] api::Error),
    /// The arguments are invalid.
    #[error("{0}")]
    Usage(String),
    /// The monitor cannot be created or changed in its current state.
    #[error("{0}")]
    Conflict(String),
    /// A file or the editor cannot be used, or the edited definition is invalid.
    #[error("{0}")]
    File(String),
    /// The login to the server failed.
    #[error(transparent)]
    Login(Box<super::auth::Error>),
    /// A probe returned no reports.
    #[error(transparent)]
    Probe(super::probe::Error),
    /// The command failed for some of several monitors.
    #[error("failed for {} of {total} monitors:\n{}", failures.len(), failures.join("\n"))]
    Several {
        code: u8,
        total: usize,
        failures: Vec<String>,
    },
    /// An edit failed, and the edited file was kept.
    #[error("{error}\nyour edits are saved in {path}; continue with `{command}`")]
    Unsaved {
        error: Box<Self>,
        path: String,
        command: String,
    },
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        api::Error::from(error).into()
    }
}

impl From<super::auth::Error> for Error {
    fn from(error: super::auth::Error) -> Self {
        Self::Login(Box::new(error))
    }
}

impl Error {
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Api(error) => error.exit_code(),
            Self::Probe(error) => error.exit_code(),
            Self::Login(error) => error.exit_code(),
            Self::Usage(_) => exit::USAGE,
            Self::Conflict(_) => exit::UNHEALTHY,
            Self::File(_) => exit::CONFIG,
            Self::Several { code, .. } => *code,
            Self::Unsaved { error, .. } => error.exit_code(),
        }
    }
}

/// Runs `parallax monitor`, and returns the exit status.
pub(crate) async fn run(args: MonitorArgs) -> Result<u8, Error> {
    match args.command {
        Command::Probe(args) => return probe::probe(&args).await,
        Command::Add(args) => add::add(*args).await,
        Command::List(args) => list::list(&args).await,
        Command::Show(args) => list::show(&args).await,
        Command::Edit(args) => edit::edit(&args).await,
        Command::Pause(args) => set_paused(&args, "/pause", "paused").await,
        Command::Resume(args) => set_paused(&args, "/resume", "resumed").await,
        Command::Delete(args) => delete::delete(args).await,
        Command::Erase(args) => erase::erase(&args).await,
        Command::Maintenance(args) => return Ok(maintenance::maintenance(args).await?),
        Command::Export(args) => export::export(&args).await,
    }?;
    Ok(exit::HEALTHY)
}

async fn set_paused(args: &PauseArgs, action: &str, result: &str) -> Result<(), Error> {
    let names = bulk::select(&args.api, &args.monitors, &args.label).await?;
    bulk::for_each(&names, args.output, async |name| {
        let request = Request::post(&monitor_path(name, action));
        let monitor: Value = args.api.call(&request).await?;
        if !args.output.is_json() {
            style::print(&format!("{}: {result}\n", text(name)))?;
        }
        Ok(monitor)
    })
    .await
}
