//! Reads a daemon's settings and records where each value came from. The order of precedence is
//! command line, environment, TOML file, default.
//!
//! The file's keys are the flag names, so each setting is defined, documented and validated in one
//! place. Constraints between settings must be checked after reading, because one may come from the
//! file and the other from a flag.

mod effective;
mod file;
pub mod flags;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod help;
mod pages;
pub mod reference;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command, Parser};

pub use effective::{Origin, Setting};
pub use pages::pages;

/// The flag that names the settings file.
const CONFIG: &str = "config";
/// The subcommands that use the settings without starting the daemon.
const SUBCOMMANDS: [(&str, Asked); 2] = [
    ("check-config", Asked::Settings),
    ("healthcheck", Asked::Health),
];

/// The action that the command line requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Asked {
    /// Run the daemon.
    Run,
    /// Print and validate the settings (`check-config`).
    Settings,
    /// Check the health of the running daemon that uses these settings (`healthcheck`).
    Health,
}

/// A daemon's parsed settings.
#[derive(Debug)]
pub struct Settings<C> {
    /// The parsed values.
    pub cli: C,
    /// Every setting with its effective value and origin.
    pub effective: Vec<Setting>,
    /// The extra tables in the file that the daemon accepts. See [`read_with`].
    pub tables: BTreeMap<&'static str, toml::Table>,
    /// The path of the settings file, if there is one.
    pub file: Option<PathBuf>,
    /// The requested action.
    pub asked: Asked,
}

/// The reason why the settings could not be read.
#[derive(Debug, thiserror::Error)]
pub enum Problem {
    /// The command line is invalid, or requests help or the version.
    #[error("{0}")]
    CommandLine(#[from] clap::Error),
    /// The settings file cannot be used. The message names the file, the setting and the fix.
    #[error("config: {0}")]
    File(String),
}

/// Reads the settings of a daemon.
///
/// # Errors
/// Fails if the command line or the settings file is invalid.
pub fn read<C: Parser>(args: impl IntoIterator<Item = OsString>) -> Result<Settings<C>, Problem> {
    read_with(args, &[])
}

/// Like [`read`], but also accepts the named extra `tables` in the settings file.
///
/// # Errors
/// Fails if the command line or the settings file is invalid.
pub fn read_with<C: Parser>(
    args: impl IntoIterator<Item = OsString>,
    tables: &[&'static str],
) -> Result<Settings<C>, Problem> {
    let mut args: Vec<OsString> = args.into_iter().collect();
    let first = args.get(1);
    let subcommand = SUBCOMMANDS
        .iter()
        .find(|(subcommand, _)| first.is_some_and(|first| first == subcommand));
    let asked = subcommand.map_or(Asked::Run, |(_, asked)| *asked);
    if asked != Asked::Run {
        args.remove(1);
    }
    let command = command::<C>();
    let cleaned = cleaned_variables::<C>();
    let parsed_args = command.clone().try_get_matches_from(&args)?;
    let path = parsed_args.get_one::<OsString>(CONFIG);
    let path = path.filter(|path| !path.is_empty());
    let file = path.map(PathBuf::from);
    let mut from_file = Vec::new();
    let mut extra_tables = BTreeMap::new();
    let matches = match path {
        None => parsed_args,
        Some(path) => {
            let file_settings = file::read(path, &command, tables, |id| {
                is_set(&parsed_args, id) || cleaned.iter().any(|other| other == id)
            })?;
            (from_file, extra_tables) = (file_settings.ids, file_settings.tables);
            args.extend(file_settings.args);
            let parsed = command.clone().try_get_matches_from(&args);
            parsed.map_err(|error| file::problem(path, &error))?
        }
    };
    let mut effective = effective::all(&command, &matches, &from_file, &cleaned);
    effective.extend(
        extra_tables
            .iter()
            .map(|(name, table)| Setting::from_table(name, table)),
    );
    Ok(Settings {
        cli: C::from_arg_matches(&matches)?,
        effective,
        tables: extra_tables,
        file,
        asked,
    })
}

fn command<C: Parser>() -> Command {
    let file = Arg::new(CONFIG)
        .long(CONFIG)
        .env("PARALLAX_CONFIG")
        .value_name("FILE")
        .value_parser(clap::value_parser!(OsString))
        .help("TOML settings file whose keys are the names of these flags");
    let command = C::command().arg(file);
    let name = command.get_name().to_owned();
    let command = command.after_help(format!(
        "`{name} check-config …` validates the settings and prints each with its origin.\n\
         `{name} healthcheck …` checks the running daemon that uses the same settings, and exits \
         with 0 if it is healthy or 1 if not.\n\
         `{name} man` and `{name} completion SHELL` print the man page and shell completions."
    ));
    let mut command = flags::adapt(command);
    command.build();
    command
}

/// Returns the IDs of the arguments that are set by a variable whose value had to be cleaned. clap
/// reports such a value as a default.
fn cleaned_variables<C: Parser>() -> Vec<String> {
    let command = C::command();
    let is_cleaned =
        |arg: &&Arg| flags::cleaned_variable(arg).is_some_and(|value| !value.is_empty());
    let cleaned = command.get_arguments().filter(is_cleaned);
    cleaned.map(|arg| arg.get_id().to_string()).collect()
}

/// Returns `true` if a flag or a non-empty environment variable sets the argument.
fn is_set(matches: &ArgMatches, id: &str) -> bool {
    match matches.value_source(id) {
        Some(ValueSource::CommandLine) => true,
        Some(ValueSource::EnvVariable) => matches
            .get_raw(id)
            .is_some_and(|mut values| values.any(|value| !value.is_empty())),
        _ => false,
    }
}

/// Exit code for invalid configuration (`EX_CONFIG` in sysexits.h).
const EX_CONFIG: u8 = 78;

impl Problem {
    /// Prints the error, or the requested help, and returns the exit code.
    #[expect(clippy::print_stderr, reason = "logs have not started")]
    pub fn tell(&self, name: &str) -> ExitCode {
        match self {
            Self::CommandLine(error) => {
                // A failure to print cannot be reported anywhere.
                let _ = error.print();
                ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2))
            }
            Self::File(_) => {
                eprintln!("{name}: {self}");
                ExitCode::from(EX_CONFIG)
            }
        }
    }
}

/// Prints the problem to stderr if the health check failed, and returns the exit code.
#[expect(clippy::print_stderr, reason = "this is the command's output")]
pub fn tell_health(name: &str, health: Result<(), String>) -> ExitCode {
    match health {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => {
            eprintln!("{name}: {problem}");
            ExitCode::FAILURE
        }
    }
}

impl<C> Settings<C> {
    /// Prints every setting to stdout and any validation error to stderr. Returns the exit code.
    #[expect(clippy::print_stderr, reason = "this is the command's output")]
    pub fn show(&self, name: &str, checked: Result<(), String>) -> ExitCode {
        let mut out = std::io::stdout().lock();
        let mut lines = self
            .effective
            .iter()
            .map(|setting| writeln!(out, "{setting}"));
        // Ignore write errors, such as a pipe that the reader has closed.
        let _ = lines.try_for_each(|written| written);
        match checked {
            Ok(()) => ExitCode::SUCCESS,
            Err(problem) => {
                eprintln!("{name}: {problem}");
                ExitCode::from(EX_CONFIG)
            }
        }
    }
}
