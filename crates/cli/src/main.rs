//! The `parallax` command.
//!
//! Data goes to stdout and diagnostics go to stderr. The exit statuses are defined in [`exit`] and
//! never change.

mod api;
mod commands;
mod data_format;
mod exit;
mod help;
mod human;
mod login;
mod maintenance_series;
mod monitor_args;
mod monitor_file;
mod oidc;
mod output;
mod plural;
mod prompt;
mod proxy;
mod redacting_parser;
#[cfg(test)]
mod reference;
mod results;
#[cfg(test)]
mod sample;
mod shell;
mod style;
mod table;
mod time_arg;
mod token_file;
mod url_secrets;
mod wrap;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{ArgMatches, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

use commands::{
    agents, apply, audit, auth, backup, checks, contract, delete, doctor, export, generate,
    healthcheck, history, key, maintenance, monitor, probe, report, status, token, trace, verify,
};

/// Probe and monitor remote MCP servers.
#[derive(Debug, Parser)]
#[command(
    name = "parallax",
    version = telemetry::build::version(env!("CARGO_PKG_VERSION"), option_env!("PARALLAX_REVISION")),
    propagate_version = true,
    disable_help_subcommand = true,
    defer(help::arrange)
)]
struct Cli {
    /// Increase log verbosity: -v for debug, -vv for trace. Set `PARALLAX_LOG` to filter by module
    #[arg(short, long, action = clap::ArgAction::Count, global = true)]
    verbose: u8,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show which monitors have problems, or the details of one
    Status(status::StatusArgs),
    /// Add, list, edit, pause or delete monitors
    #[command(visible_alias = "monitors")]
    Monitor(Box<monitor::MonitorArgs>),
    /// List, acknowledge or resolve incidents, or run a drill
    #[command(visible_alias = "incidents")]
    Incident(Box<commands::incident::IncidentArgs>),
    /// Add, list, test or delete the places where alerts arrive
    #[command(visible_alias = "channels")]
    Channel(Box<commands::channel::ChannelArgs>),
    /// Add, list, test or delete the rules that choose channels
    #[command(visible_alias = "routes")]
    Route(Box<commands::route::RouteArgs>),
    /// Add, list, upgrade or revoke agents
    Agents(Box<agents::AgentsArgs>),
    /// Plan, list or end maintenance, which mutes alerts
    Maintenance(maintenance::MaintenanceArgs),
    /// Probe an MCP server, once or until it is healthy
    Probe(Box<probe::Args>),
    /// Probe, record and optionally gate a deploy in a pipeline
    Verify(Box<verify::VerifyArgs>),
    /// Create or update monitors and alerts from files
    Apply(apply::ApplyArgs),
    /// Print a single-use link that logs in to the web UI
    Ui(Box<commands::ui::UiArgs>),
    /// Store the coordinator's address and an API key
    Login(commands::login::LoginArgs),
    /// Delete the stored address and API key
    Logout,
    /// Log in to an MCP server with OAuth, as a user
    Auth(auth::AuthArgs),
    /// Delete monitors, like `monitor delete`
    Delete(delete::DeleteArgs),
    /// Show a monitor's results and latencies over time
    History(history::HistoryArgs),
    /// Show uptime, outages and latency for a month
    Report(report::ReportArgs),
    /// List or withdraw corrections of the past
    Correction(Box<commands::correction::CorrectionArgs>),
    /// Export all definitions, or the history of one monitor
    Export(export::ExportArgs),
    /// Show, compare or approve a monitored server's tool list
    Contract(contract::ContractArgs),
    /// Add or list SLOs, and show their error budgets
    #[command(visible_alias = "slos")]
    Slo(Box<commands::slo::SloArgs>),
    /// Add, list, edit or delete public status pages
    #[command(visible_alias = "pages")]
    Page(Box<commands::page::PageArgs>),
    /// Record or list deploys, and gate a new version
    #[command(visible_alias = "deploys")]
    Deploy(Box<commands::deploy::DeployArgs>),
    /// Run, show or override a deploy gate
    #[command(visible_alias = "gates")]
    Gate(Box<commands::gate::GateArgs>),
    /// Create enrolment tokens for scripts that install agents
    Token(token::TokenArgs),
    /// Manage keys for the coordinator's API
    #[command(visible_alias = "keys")]
    Key(key::KeyArgs),
    /// Show the audit log of API changes and rejected requests
    Audit(audit::AuditArgs),
    /// Back up a running coordinator to a directory or to S3
    Backup(backup::BackupArgs),
    /// List what a probe checks, with the names for --severity
    Checks(checks::ChecksArgs),
    /// Check this host's clock, DNS, network, TLS roots and disk
    Doctor(doctor::DoctorArgs),
    /// Exit with 0 if a coordinator is ready
    Healthcheck(healthcheck::HealthcheckArgs),
    /// Find where packets to a server are lost, without root
    Trace(trace::TraceArgs),
    /// Write the man pages to a directory
    Man(generate::ManArgs),
    /// Print a shell completion script
    Completion(generate::CompletionArgs),
    /// Print the JSON Schema of `probe --output json`
    Schema {
        /// Print the schema of `probe --regions … --output json` instead
        #[arg(long)]
        regions: bool,
        #[command(flatten)]
        output: data_format::AlwaysJson,
    },
}

fn command() -> clap::Command {
    settings::flags::adapt(Cli::command())
}

fn parse(
    command: &mut clap::Command,
    words: &[OsString],
) -> Result<(Cli, ArgMatches), clap::Error> {
    let matches = command.try_get_matches_from_mut(words)?;
    let cli = Cli::from_arg_matches(&matches).map_err(|error| error.format(command))?;
    Ok((cli, matches))
}

/// Prints a command-line error, or the requested help text.
fn report_parse_error(error: &clap::Error) -> ExitCode {
    let args: Vec<String> = std::env::args_os()
        .map(|arg| arg.to_string_lossy().into_owned())
        .collect();
    let joined = ["--output=nagios", "-o=nagios", "-onagios"];
    let is_separate =
        |pair: &[String]| matches!(&pair[0][..], "--output" | "-o") && pair[1] == "nagios";
    let is_nagios =
        args.iter().any(|arg| joined.contains(&&arg[..])) || args.windows(2).any(is_separate);
    let text = api::redact_keys(&error.to_string());
    if error.use_stderr() && !is_nagios && text != error.to_string() {
        style::eprint(&text);
        return ExitCode::from(exit::USAGE);
    }
    if !error.use_stderr() || !is_nagios {
        error.exit();
    }
    // clap exits with 2, which Nagios reads as CRITICAL. Report UNKNOWN instead, on one line
    // because Nagios shows only the first.
    let (line, code) = output::nagios_unknown(text.lines().next().unwrap_or_default());
    match style::print(&line) {
        Ok(()) => ExitCode::from(code),
        Err(_) => ExitCode::from(exit::INTERNAL),
    }
}

fn main() -> ExitCode {
    telemetry::panics::to_log();
    let words = plural::expand(std::env::args_os().collect());
    let words = match verify::environment::expand(Cli::command, words, std::env::vars_os()) {
        Ok(words) => words,
        Err(problem) => return fail(exit::USAGE, &problem),
    };
    let mut parser = command();
    let (cli, matches) = match parse(&mut parser, &words) {
        Ok(parsed) => parsed,
        Err(error) => return report_parse_error(&error),
    };
    let level = match cli.verbose {
        0 => "warn",
        1 => "debug",
        _ => "trace",
    };
    if let Err(problem) = telemetry::logs::init(telemetry::logs::Format::Text, level) {
        return fail(exit::CONFIG, &problem);
    }
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => {
            return fail(
                exit::INTERNAL,
                &format!("cannot start the async runtime: {error}"),
            );
        }
    };

    let stored = runtime.block_on(monitor_args::find_aliases(&parser, &matches));
    if stored.is_empty() {
        return run(cli.command, &runtime);
    }

    let mut parser = monitor_args::with_stored_names(command(), &stored);
    match parse(&mut parser, &words) {
        Ok((cli, _)) => run(cli.command, &runtime),
        Err(error) => report_parse_error(&error),
    }
}

#[expect(clippy::too_many_lines, reason = "one match arm per command")]
fn run(command: Command, runtime: &tokio::runtime::Runtime) -> ExitCode {
    match command {
        Command::Probe(args) => match runtime.block_on(probe::run(*args)) {
            Ok(code) => ExitCode::from(code),
            Err(error) => fail(error.exit_code(), &error.to_string()),
        },
        Command::Verify(args) => match runtime.block_on(verify::run(&args)) {
            Ok(code) => ExitCode::from(code),
            Err(error) => fail(error.exit_code(), &error.to_string()),
        },
        Command::Login(args) => finish(runtime.block_on(commands::login::login(args))),
        Command::Logout => finish(commands::login::logout()),
        Command::Monitor(args) => match runtime.block_on(monitor::run(*args)) {
            Ok(code) => ExitCode::from(code),
            Err(error) => fail(error.exit_code(), &error.to_string()),
        },
        Command::Auth(args) => match runtime.block_on(auth::run(args)) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => fail(error.exit_code(), &error.to_string()),
        },
        Command::Apply(args) => match runtime.block_on(apply::apply(args)) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => fail(error.exit_code(), &error.to_string()),
        },
        Command::Delete(args) => match runtime.block_on(delete::delete(args)) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => fail(error.exit_code(), &error.to_string()),
        },
        Command::Status(args) => finish(runtime.block_on(status::status(args))),
        Command::Report(args) => finish(runtime.block_on(report::report(args))),
        Command::History(args) => finish(runtime.block_on(history::history(args))),
        Command::Export(args) => match runtime.block_on(export::export(args)) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => fail(error.exit_code(), &error.to_string()),
        },
        Command::Maintenance(args) => exit_with(runtime.block_on(maintenance::maintenance(args))),
        Command::Contract(args) => match runtime.block_on(contract::run(args)) {
            Ok(code) => ExitCode::from(code),
            Err(error) => fail(error.exit_code(), &error.to_string()),
        },
        Command::Incident(args) => exit_with(runtime.block_on(commands::incident::run(*args))),
        Command::Correction(args) => exit_with(runtime.block_on(commands::correction::run(*args))),
        Command::Channel(args) => exit_with(runtime.block_on(commands::channel::run(*args))),
        Command::Route(args) => exit_with(runtime.block_on(commands::route::run(*args))),
        Command::Slo(args) => exit_with(runtime.block_on(commands::slo::run(*args))),
        Command::Page(args) => exit_with(runtime.block_on(commands::page::run(*args))),
        Command::Deploy(args) => exit_with(runtime.block_on(commands::deploy::run(*args))),
        Command::Gate(args) => exit_with(runtime.block_on(commands::gate::run(*args))),
        Command::Ui(args) => exit_with(runtime.block_on(commands::ui::run(*args))),
        Command::Token(args) => finish(runtime.block_on(token::token(args))),
        Command::Agents(args) => finish(runtime.block_on(agents::agents(*args))),
        Command::Key(args) => finish(runtime.block_on(key::key(args))),
        Command::Audit(args) => finish(runtime.block_on(audit::audit(args))),
        Command::Backup(args) => match runtime.block_on(backup::backup(args)) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => fail(error.exit_code(), &error.to_string()),
        },
        Command::Checks(args) => printed(&checks::list(&args)),
        Command::Doctor(args) => match runtime.block_on(doctor::doctor(args)) {
            Ok(code) => ExitCode::from(code),
            Err(error) => fail(exit::INTERNAL, &format!("stdout: {error}")),
        },
        Command::Healthcheck(args) => match runtime.block_on(healthcheck::healthcheck(&args)) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => fail(exit::UNHEALTHY, &error.to_string()),
        },
        Command::Man(args) => generate::man(&args),
        Command::Completion(args) => generate::completion(&args),
        Command::Trace(args) => match runtime.block_on(trace::trace(&args)) {
            Ok(code) => ExitCode::from(code),
            Err((code, problem)) => fail(code, &problem),
        },
        Command::Schema { regions, .. } => generate::schema(regions),
    }
}

fn printed(text: &str) -> ExitCode {
    match style::print(text) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(exit::INTERNAL, &format!("stdout: {error}")),
    }
}

fn finish(result: Result<(), api::Error>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(error.exit_code(), &error.to_string()),
    }
}

fn exit_with(result: Result<u8, api::Error>) -> ExitCode {
    match result {
        Ok(code) => ExitCode::from(code),
        Err(error) => fail(error.exit_code(), &error.to_string()),
    }
}

fn fail(code: u8, problem: &str) -> ExitCode {
    let problem = api::redact_keys(problem);
    style::eprint(&output::escape_message(format!("parallax: {problem}\n")));
    ExitCode::from(code)
}
