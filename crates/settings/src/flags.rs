//! The rules that the flags and environment variables of every program share.
//!
//! - A switch in a variable accepts `1` and `0` as well as `true` and `false`.
//! - A flag whose value is named `BYTES`, `SECONDS`, `HOURS` or `DAYS` also accepts a unit.
//! - The letter case of a value from a fixed list is ignored.
//! - White space and invisible characters around the value of a variable are removed, and an empty
//!   variable counts as unset.

use std::any::TypeId;
use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use clap::builder::Resettable;
use clap::{Arg, ArgAction, Command, Parser};

/// Parses the command line of a program that has no settings file.
///
/// # Errors
/// Fails if the command line is invalid, or requests help or the version.
pub fn parse<C: Parser>(args: impl IntoIterator<Item = OsString>) -> Result<C, clap::Error> {
    let mut command = adapt(C::command());
    let mut matches = command.try_get_matches_from_mut(args)?;
    C::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut command))
}

/// Applies the rules to a command and its subcommands.
#[must_use]
pub fn adapt(command: Command) -> Command {
    let command = command.mut_args(|arg| with_clean_variable(with_parser(arg)));
    crate::help::arrange(command).mut_subcommands(adapt)
}

fn with_parser(arg: Arg) -> Arg {
    if matches!(arg.get_action(), ArgAction::SetTrue) {
        let parse = |text: &str| input::boolean(text).ok_or("use true, false, 1 or 0");
        return arg.value_parser(parse);
    }
    if !arg.get_action().takes_values() {
        return arg;
    }
    let kind = arg.get_value_parser().type_id();
    match Unit::of(&arg) {
        Some(unit) if kind == TypeId::of::<u64>() => {
            arg.value_parser(move |text: &str| unit.parse(text))
        }
        Some(unit) => arg.value_parser(move |text: &str| {
            let number = u32::try_from(unit.parse(text)?);
            number.map_err(|_| "the value is too large".to_owned())
        }),
        // A string would keep the letter case in which it was given.
        None if kind == TypeId::of::<String>() || arg.get_possible_values().is_empty() => arg,
        None => arg.ignore_case(true),
    }
}

/// The unit of a flag that is stored as a plain number.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Unit {
    Bytes,
    /// A length in seconds, and its name in the plural.
    Time(u64, &'static str),
}

impl Unit {
    pub(crate) fn of(arg: &Arg) -> Option<Self> {
        let unit = match arg.get_value_names()?.first()?.as_str() {
            "BYTES" => Self::Bytes,
            "SECONDS" => Self::Time(1, "seconds"),
            "HOURS" => Self::Time(3600, "hours"),
            "DAYS" => Self::Time(86_400, "days"),
            _ => return None,
        };
        let kind = arg.get_value_parser().type_id();
        let is_number = kind == TypeId::of::<u64>() || kind == TypeId::of::<u32>();
        is_number.then_some(unit)
    }

    pub(crate) fn parse(self, text: &str) -> Result<u64, String> {
        match self {
            Self::Bytes => input::size::parse(text),
            Self::Time(seconds, name) => {
                input::duration::count(text, Duration::from_secs(seconds), name)
            }
        }
    }
}

/// Removes white space and invisible characters around a value, unless it names an existing file.
pub(crate) fn clean(value: &str) -> &str {
    let trimmed = input::text::trim(value);
    if trimmed != value && Path::new(value).exists() {
        return value;
    }
    trimmed
}

/// Returns the cleaned value of an argument's variable, if cleaning changes it. Each item of a list
/// is cleaned.
pub(crate) fn cleaned_variable(arg: &Arg) -> Option<String> {
    let value = std::env::var(arg.get_env()?).ok()?;
    let cleaned = match arg.get_value_delimiter() {
        Some(comma) => {
            let items: Vec<&str> = value.split(comma).map(clean).collect();
            items.join(&comma.to_string())
        }
        None => clean(&value).to_owned(),
    };
    (cleaned != value).then_some(cleaned)
}

/// Treats an empty variable as unset, because Compose files and systemd units often pass variables
/// that have no value. For a list, an empty variable clears the default instead.
fn with_clean_variable(arg: Arg) -> Arg {
    let is_list = matches!(arg.get_action(), ArgAction::Append);
    let is_empty = arg
        .get_env()
        .and_then(std::env::var_os)
        .is_some_and(|v| v.is_empty());
    match cleaned_variable(&arg) {
        // clap reads the variable itself, so the cleaned value can be passed only as a default,
        // which must be static.
        Some(value) if is_list || !value.is_empty() => {
            let takes_values = arg.get_action().takes_values();
            let arg = arg.env(Resettable::Reset).hide_default_value(takes_values);
            arg.default_value(&*value.leak())
        }
        Some(_) => arg.env(Resettable::Reset),
        None if is_empty && !is_list => arg.env(Resettable::Reset),
        None => arg,
    }
}
