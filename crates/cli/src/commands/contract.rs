//! `parallax contract`: compares the tool lists that agents observe with a monitor's pinned tool
//! list. The API calls a tool list a "surface".

mod render;

use std::path::PathBuf;

use api_types::contract::{AgentGroup, ApprovalRequest, Contract};
use api_types::{Lenient, ReviewedContract, version_change};
use clap::{Args, Subcommand, ValueEnum};
use contract::{Lock, LockError};
use model::HIDDEN;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::api::{self, Options, Request, Response, monitor_path, segment};
use crate::commands::probe;
use crate::data_format::AlwaysJson;
use crate::style::{Canvas, When};
use crate::table::{optional, text};
use crate::{exit, human, output, style};

/// Arguments of `parallax contract`.
#[derive(Debug, Args)]
pub(crate) struct ContractArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show the contract, the tool list that each agent sees, and past approvals
    Show(MonitorArgs),
    /// Show how the observed tools differ from the contract. Exits with 1 if they differ
    Diff(MonitorArgs),
    /// Approve an observed tool list, making it the contract
    Approve(Approve),
    /// Save a monitor's approved tools to a file, against which `probe --baseline` checks a server
    Export(Export),
}

/// Arguments shared by `show`, `diff` and `approve`.
#[derive(Debug, Args)]
struct MonitorArgs {
    /// Name of the monitor
    monitor: String,
    /// Output format
    #[arg(long, short, default_value = "text")]
    output: Output,
    #[command(flatten)]
    api: Options,
}

#[derive(Debug, Args)]
struct Approve {
    #[command(flatten)]
    common: MonitorArgs,
    /// Fingerprint of the tool list to approve. Optional if exactly one differs from the contract
    fingerprint: Option<String>,
    /// Comment to record in the approval history
    #[arg(long)]
    comment: Option<String>,
    /// Also approve the identical change for every other monitor that the API key may edit
    #[arg(long)]
    all: bool,
}

#[derive(Debug, Args)]
struct Export {
    /// Name of the monitor
    monitor: String,
    /// Fingerprint of the tool list to export [default: the pinned one]
    #[arg(long)]
    fingerprint: Option<String>,
    /// Write to this file atomically [default: stdout]
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    #[command(flatten)]
    output: AlwaysJson,
    #[command(flatten)]
    api: Options,
}

/// Output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Output {
    Text,
    Json,
}

/// Error from `parallax contract`.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// A call to the coordinator's API failed.
    #[error(transparent)]
    Api(#[from] api::Error),
    /// No fingerprint was given, and it cannot be inferred.
    #[error("{0}; pass a fingerprint from `parallax contract show {1}`")]
    Ambiguous(&'static str, String),
    /// The monitor has no contract yet.
    #[error("there is no contract yet, because no agent has listed the tools of {0}")]
    NotPinned(String),
    /// The API's response is not a valid contract file.
    #[error(
        "--api: the response is not a valid contract file ({0}); check that the URL is the \
         coordinator's API"
    )]
    Damaged(#[from] LockError),
    /// A file with a hidden part would never match the server.
    #[error(
        "the tool list quotes a secret of the monitor's URL, which is hidden from this key; use a \
         key with the scope write"
    )]
    Redacted,
    /// The file cannot be written.
    #[error("--file {0}: {1}; choose a file in a writable directory")]
    Write(String, std::io::Error),
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        api::Error::from(error).into()
    }
}

impl Error {
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Api(error) => error.exit_code(),
            Self::Ambiguous(..) => exit::USAGE,
            Self::NotPinned(_) | Self::Damaged(_) | Self::Redacted => exit::UNHEALTHY,
            Self::Write(..) => exit::CONFIG,
        }
    }
}

/// Runs `parallax contract` and returns the exit status.
pub(crate) async fn run(args: ContractArgs) -> Result<u8, Error> {
    match args.command {
        Command::Show(common) => show(&common).await,
        Command::Diff(common) => diff(&common).await,
        Command::Approve(approve) => self::approve(&approve).await,
        Command::Export(export) => self::export(&export).await,
    }
}

async fn fetch(api: &Options, monitor: &str) -> Result<Response, api::Error> {
    api.send(&Request::get(&monitor_path(monitor, "/contract")))
        .await
}

/// Prints a response that contains a [`Contract`].
fn print_contract(response: &Response, format: Output) -> Result<u8, Error> {
    style::print(&match format {
        Output::Text => describe(&response.parse()?),
        Output::Json => output::pretty(&response.parse::<Value>()?),
    })?;
    Ok(exit::HEALTHY)
}

fn describe(reviewed: &ReviewedContract) -> String {
    let reviews = reviewed
        .reviews
        .iter()
        .filter_map(Lenient::known)
        .map(|it| {
            let findings = human::tool_review(it, Canvas::for_stdout(When::Auto));
            format!(
                "\n{}\n{}",
                text(&it.fingerprint),
                output::escape_message(findings)
            )
        });
    let mut out = render::contract(&reviewed.contract) + &String::from_iter(reviews);
    if !reviewed.also_approved.is_empty() {
        out += &format!(
            "\nAlso approved for {}\n",
            render::list(&reviewed.also_approved)
        );
    }
    for (monitor, reason) in &reviewed.not_approved {
        out += &format!("Not approved for {}: {}\n", text(monitor), text(reason));
    }
    out
}

async fn show(common: &MonitorArgs) -> Result<u8, Error> {
    print_contract(&fetch(&common.api, &common.monitor).await?, common.output)
}

/// The JSON output of `diff`: parts of a [`Contract`] as they were received, including unknown
/// fields.
#[derive(Serialize, Deserialize)]
struct RawDiff {
    drift: Option<Value>,
    monitor: String,
    pin: Option<Value>,
    seen: Vec<Value>,
}

async fn diff(common: &MonitorArgs) -> Result<u8, Error> {
    let response = fetch(&common.api, &common.monitor).await?;
    let contract: Contract = response.parse()?;
    style::print(&match common.output {
        Output::Json => {
            let mut raw: RawDiff = response.parse()?;
            let groups = raw.seen.into_iter().zip(&contract.seen);
            let groups = groups.filter(|(_, group)| !group.tool_list.pinned);
            raw.seen = groups.map(|(raw, _)| raw).collect();
            output::pretty(&raw)
        }
        Output::Text if drifting(&contract).next().is_none() => {
            format!("{}: no drift\n", text(&contract.monitor))
        }
        Output::Text => drifting(&contract)
            .map(|group| describe_changes(&contract, group))
            .collect(),
    })?;
    Ok(if contract.drift.is_some() {
        exit::UNHEALTHY
    } else {
        exit::HEALTHY
    })
}

/// Returns the groups of agents that see a tool list other than the contract.
fn drifting(contract: &Contract) -> impl Iterator<Item = &AgentGroup> {
    contract.seen.iter().filter(|group| !group.tool_list.pinned)
}

/// Describes how the server's version differs between the contract and that of `group`.
fn versions(contract: &Contract, group: &AgentGroup) -> Option<String> {
    let server = |fingerprint: &str| {
        let mut lists = contract.surfaces.iter();
        lists
            .find(|list| list.fingerprint == fingerprint)?
            .server
            .as_ref()
    };
    version_change(
        server(&contract.pin.as_ref()?.fingerprint),
        server(group.tool_list.fingerprint.as_deref()?),
    )
}

fn describe_changes(contract: &Contract, group: &AgentGroup) -> String {
    let fingerprint = optional(group.tool_list.fingerprint.as_ref());
    let regions = render::list(&group.tool_list.regions);
    let changes = match &group.changes {
        Some(Lenient::Known(drift)) => &human::changes(drift, Canvas::for_stdout(When::Auto)),
        Some(Lenient::Unknown(_)) => {
            " this version of the CLI cannot display these changes; use --output json\n"
        }
        None => " cannot compare: the coordinator has no copy of one of the two tool lists\n",
    };
    let versions = versions(contract, group).map_or_else(String::new, |line| format!(" {line}\n"));
    format!("{fingerprint} in {regions}\n{versions}{changes}")
}

async fn approve(args: &Approve) -> Result<u8, Error> {
    let MonitorArgs {
        monitor,
        output,
        api,
    } = &args.common;
    let fingerprint = match &args.fingerprint {
        Some(fingerprint) => fingerprint.clone(),
        None => only_drifting(&fetch(api, monitor).await?.parse()?, monitor)?,
    };
    let query = if args.all { "?all=true" } else { "" };
    let path = monitor_path(monitor, "/contract/approve") + query;
    let request = Request::post(&path).json(&ApprovalRequest {
        fingerprint,
        comment: args.comment.clone(),
    });
    print_contract(&api.send(&request).await?, *output)
}

/// Returns the fingerprint of the only observed tool list that differs from the contract.
fn only_drifting(contract: &Contract, monitor: &str) -> Result<String, Error> {
    let drifting: Vec<&str> = drifting(contract)
        .filter_map(|group| group.tool_list.fingerprint.as_deref())
        .collect();
    match drifting[..] {
        [one] => Ok(one.to_owned()),
        [] => Err(Error::Ambiguous(
            "no tool list differs from the contract",
            monitor.to_owned(),
        )),
        _ => Err(Error::Ambiguous(
            "several tool lists differ from the contract",
            monitor.to_owned(),
        )),
    }
}

async fn export(args: &Export) -> Result<u8, Error> {
    let fingerprint = match &args.fingerprint {
        Some(fingerprint) => fingerprint.clone(),
        None => {
            let contract: Contract = fetch(&args.api, &args.monitor).await?.parse()?;
            let not_pinned = || Error::NotPinned(model::text::line(&args.monitor, 64));
            contract.pin.ok_or_else(not_pinned)?.fingerprint
        }
    };
    let suffix = format!("/contract/surfaces/{}", segment(&fingerprint));
    let request = Request::get(&monitor_path(&args.monitor, &suffix));
    let lock: Value = args.api.call(&request).await?;
    // Parse and serialize again, so that the output is always a valid contract file.
    let lock = lock.to_string();
    let lock = match Lock::read(&lock) {
        Err(LockError::Fingerprint(_)) if lock.contains(HIDDEN) => return Err(Error::Redacted),
        read => read?.write()?,
    };
    match &args.file {
        None => style::print(&lock)?,
        Some(file) => {
            let shown = model::text::line(&file.to_string_lossy(), 200);
            probe::replace(file, &lock).map_err(|error| Error::Write(shown, error))?;
        }
    }
    Ok(exit::HEALTHY)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::sample;

    #[test]
    fn infers_the_fingerprint_only_when_one_tool_list_drifts() {
        let group = |fingerprint: &str, pinned| json!({ "fingerprint": fingerprint, "pinned": pinned, "regions": [], "agents": [] });
        let contract = |groups: &[Value]| {
            let mut contract = sample::response("monitors/docs/contract");
            contract["seen"] = json!(groups);
            sample::parse(&contract)
        };
        let (a, b, c) = (group("a", true), group("b", false), group("c", false));
        let only = |groups: &[Value]| only_drifting(&contract(groups), "docs");
        assert_eq!(only(&[a.clone(), b.clone()]).unwrap(), "b");
        assert!(
            only(&[a])
                .unwrap_err()
                .to_string()
                .starts_with("no tool list differs from the contract; pass a fingerprint")
        );
        assert_eq!(only(&[b, c]).unwrap_err().exit_code(), exit::USAGE);
    }
}
