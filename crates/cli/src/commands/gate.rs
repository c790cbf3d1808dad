//! `parallax gate`: decides from probes whether a version is promoted or rolled back.

mod rules;
mod wait;

use api_types::gate_evidence::Decision;
use api_types::gates::Gate;
use api_types::gates::{GateList, GateOverrideRequest};
use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use model::MonitorId;
use serde_json::Value;

pub(super) use rules::RuleArgs;
pub(super) use wait::{WaitArgs, is_temporary};

use super::deploy::ListArgs;
use crate::api::{self, Error, Options, Request};
use crate::output::gate::{GateFormat, report};
use crate::table::{optional, seconds, table, text};
use crate::{exit, output, style};

/// Arguments of `parallax gate`.
#[derive(Debug, Args)]
pub(crate) struct GateArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start a gate and wait. Exits with 0 for promote, 1 for rollback and 8 for inconclusive
    Run(Box<RunArgs>),
    /// Show a gate and its evidence. Exits as `run` does, and with 8 while the gate is pending
    Show(ShowArgs),
    /// List the gates, newest first
    List(ListArgs),
    /// Set the decision of a gate. Exits as `run` does for that decision
    Override(OverrideArgs),
}

#[derive(Debug, Args)]
#[command(disable_version_flag = true)]
struct RunArgs {
    /// Name of the monitor
    monitor: MonitorId,
    /// Join the gate with this key if it is running or was decided in the last 5 minutes [default:
    /// start a new gate]
    #[arg(long)]
    key: Option<String>,
    /// ID of the deploy to judge [default: the monitor's latest of the last 30 minutes]
    #[arg(long, value_name = "ID")]
    deploy: Option<u64>,
    /// How long to wait for a running deploy before the gate is inconclusive [default: start to
    /// judge 10m after the deploy began]
    #[arg(long, value_name = "TIME")]
    deploy_timeout: Option<model::Period>,
    /// The version under test [default: that of the deploy]
    #[arg(long)]
    version: Option<String>,
    /// Output format
    #[arg(long, short, default_value = "text")]
    output: GateFormat,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    api: Options,
    #[command(flatten)]
    rules: RuleArgs,
}

#[derive(Debug, Args)]
struct ShowArgs {
    /// ID of the gate
    id: u64,
    /// Wait for the decision of a pending gate
    #[arg(long = "wait")]
    waits: bool,
    /// Output format
    #[arg(long, short, default_value = "text")]
    output: GateFormat,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    api: Options,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("choice").required(true).args(["decision", "flag"])))]
struct OverrideArgs {
    /// ID of the gate
    id: u64,
    /// The new decision
    decision: Option<Choice>,
    /// The new decision, as an option
    #[arg(long = "decision", value_name = "DECISION")]
    flag: Option<Choice>,
    /// Why the decision is overridden: one line of at most 200 characters
    #[arg(long)]
    reason: String,
    /// Output format
    #[arg(long, short, default_value = "text")]
    output: GateFormat,
    #[command(flatten)]
    api: Options,
}

/// A decision that a user can set.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Choice {
    Promote,
    Rollback,
    Inconclusive,
}

/// Runs the command and returns its exit status.
pub(crate) async fn run(args: GateArgs) -> Result<u8, Error> {
    let decided = match args.command {
        Command::Run(args) => start(*args).await,
        Command::Show(args) => show(args).await,
        Command::Override(args) => override_decision(args).await,
        Command::List(args) => return list(args).await.map(|()| exit::HEALTHY),
    };
    Ok(decided.unwrap_or_else(|error| fail(&error)))
}

/// Reports an error and returns its exit status.
pub(super) fn fail(error: &Error) -> u8 {
    let problem = api::redact_keys(&error.to_string());
    style::eprint(&output::escape_message(format!("parallax: {problem}\n")));
    error_code(error)
}

/// Returns the exit status of an error, which is never that of a decision. Other commands exit with
/// 1 after some API errors, and a pipeline would then roll back.
pub(super) fn error_code(error: &Error) -> u8 {
    match (error.exit_code(), error) {
        (exit::UNHEALTHY, Error::Refused { status, .. }) if status.is_client_error() => exit::USAGE,
        (exit::UNHEALTHY, _) => exit::UNREACHABLE,
        (code, _) => code,
    }
}

/// Returns a key that no other gate has, which makes it safe to repeat the request.
pub(super) fn unique_key() -> String {
    let nanos = telemetry::clock::wall().as_nanosecond();
    format!("run:{nanos}-{}", std::process::id())
}

async fn start(args: RunArgs) -> Result<u8, Error> {
    let mut request = args.rules.request(args.monitor);
    request.key = Some(args.key.unwrap_or_else(unique_key));
    (request.deploy, request.version) = (args.deploy, args.version);
    let gate = args
        .wait
        .start(&args.api, &request, args.deploy_timeout)
        .await?;
    let gates = args.wait.until_decided(&args.api, vec![gate]).await?;
    Ok(report(&gates, &gates.first(), args.output)?)
}

async fn show(args: ShowArgs) -> Result<u8, Error> {
    let request = Request::get(&format!("/api/v1/gates/{}", args.id));
    let mut gates: Vec<Gate> = vec![args.api.call(&request).await?];
    if args.waits {
        gates = args.wait.until_decided(&args.api, gates).await?;
    }
    Ok(report(&gates, &gates.first(), args.output)?)
}

async fn override_decision(args: OverrideArgs) -> Result<u8, Error> {
    let decision = match args.decision.or(args.flag) {
        Some(Choice::Promote) => Decision::Promote,
        Some(Choice::Rollback) => Decision::Rollback,
        Some(Choice::Inconclusive) | None => Decision::Inconclusive,
    };
    let body = GateOverrideRequest {
        decision,
        reason: args.reason,
    };
    let request = Request::post(&format!("/api/v1/gates/{}/override", args.id)).json(&body);
    let gate: Gate = args.api.call(&request).await?;
    Ok(report(std::slice::from_ref(&gate), &gate, args.output)?)
}

async fn list(args: ListArgs) -> Result<(), Error> {
    let response = args.api.send(&args.request("/api/v1/gates")).await?;
    let list: GateList = response.parse()?;
    let head = ["ID", "STARTED", "MONITOR", "VERSION", "DECISION", "DEPLOY"];
    let mut rows = vec![head.map(str::to_owned)];
    for gate in &list.gates {
        let note = match (&gate.overridden, gate.armed_until) {
            (Some(change), _) => format!(" (overridden from {})", text(change.replaced())),
            (None, Some(_)) => " (armed)".to_owned(),
            (None, None) => String::new(),
        };
        rows.push([
            text(gate.id),
            seconds(gate.started_at),
            text(&gate.monitor),
            optional(gate.version.as_ref()),
            text(&gate.decision) + &note,
            optional(gate.deploy),
        ]);
    }
    let hint = "no gate matches; start one with `parallax gate run MONITOR`";
    args.output.explain_empty(list.gates.is_empty(), hint);
    args.output
        .print(&response.parse::<Value>()?, &table(&rows))?;
    args.explain_more(list.next_after);
    Ok(())
}
