//! The options and the suggested command with which a user chooses a tool.

use std::collections::BTreeMap;

use clap::Arg;
use clap::parser::ValueSource;
use model::TargetUrl;
use model::argument_secrets::argument_secrets;
use model::response::url_secrets;
use serde_json::{Map, Value};

use super::args::{Args, UsageError};
use crate::human::next_command::after_probe;
use crate::human::tools::paragraph;
use crate::output::{Document, Format};
use crate::results::Shown;
use crate::shell;
use crate::style::Canvas;

/// The options that a suggested command does not repeat.
const OMITTED: [&str; 5] = [
    "answer",
    "call-read-only",
    "list-tools",
    "save",
    "write-baseline",
];

/// The options that the command for a monitor does not repeat either.
const OMITTED_FROM_MONITOR: [&str; 3] = ["color", "output", "show-result"];

/// The variables in a suggested command, each with a description of its value.
type Variables = BTreeMap<String, String>;

/// The command that is suggested.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Next {
    Probe,
    AddMonitor,
}

/// Validates `--list-tools` and `--show-result`.
pub(super) fn shown(args: &Args, has_calls: bool) -> Result<Shown, UsageError> {
    let has_room = matches!(args.output, Format::Human | Format::Json | Format::Ndjson);
    if args.list_tools && !has_room {
        return Err(UsageError::Format("--list-tools"));
    }
    if args.show_result && !has_room {
        return Err(UsageError::Format("--show-result"));
    }
    if args.show_result && !has_calls && !args.call_read_only {
        return Err(UsageError::ResultWithoutCall);
    }

    Ok(Shown {
        tools: args.list_tools,
        results: args.show_result,
    })
}

/// Returns the advice that follows a single probe in the human format.
pub(super) fn advice(args: &Args, document: &Document) -> String {
    let is_series = document.wait.is_some() || document.repeat.is_some() || document.load.is_some();
    if args.output != Format::Human || is_series || document.report.outcome.reason().is_some() {
        return String::new();
    }

    let mut variables = Variables::new();
    let probe = own_command(Next::Probe, &mut variables)
        .unwrap_or_else(|| format!("parallax probe {}", url_variable(&mut variables)));
    // The command does not keep the order that assigns assertions to several calls.
    let has_one_call = args.calls().is_ok_and(|calls| calls.len() == 1) && !args.call_read_only;
    let add = has_one_call
        .then(|| own_command(Next::AddMonitor, &mut variables))
        .flatten();

    let canvas = Canvas::for_stdout(args.color);
    let mut advice = after_probe(&document.tools, &probe, add.as_deref(), canvas);
    variables.retain(|name, _| advice.contains(name));
    if !variables.is_empty() {
        let settings = variables
            .iter()
            .map(|(name, value)| format!("{name} to {value}"));
        let settings = crate::table::join(settings, ", ");
        let note = format!("The command shows no secrets, so first set and export {settings}.");
        advice += &paragraph(&note, canvas);
    }
    crate::output::escape_message(advice)
}

/// Returns the word that stands for the URL.
fn url_variable(variables: &mut Variables) -> &'static str {
    variables.insert("MCP_URL".to_owned(), "the URL".to_owned());
    "\"$MCP_URL\""
}

/// Returns a command with this process's options, and with variables in place of possible secrets.
/// Returns `None` if the command lacks one of the options.
fn own_command(next: Next, variables: &mut Variables) -> Option<String> {
    let mut root = crate::command();
    let matches = root.try_get_matches_from_mut(std::env::args_os()).ok()?;
    let matches = matches.subcommand_matches("probe")?;
    let probe = root.find_subcommand("probe")?;
    let (name, command) = match next {
        Next::Probe => ("parallax probe", probe),
        Next::AddMonitor => (
            "parallax monitor add",
            root.find_subcommand("monitor")?.find_subcommand("add")?,
        ),
    };

    let mut words = vec![name.to_owned()];
    for arg in probe.get_arguments() {
        let (id, flag) = (arg.get_id().as_str(), arg.get_long().unwrap_or_default());
        let is_omitted = OMITTED.contains(&flag)
            || (next == Next::AddMonitor && OMITTED_FROM_MONITOR.contains(&flag));
        if is_omitted || matches.value_source(id) != Some(ValueSource::CommandLine) {
            continue;
        }
        // A monitor needs a login of its own, because a refresh token cannot be shared.
        if next == Next::AddMonitor && flag == "token-set" {
            words.push("--login".to_owned());
            continue;
        }

        // In `monitor add`, these options apply only to a login.
        let is_for_login = next == Next::AddMonitor && matches!(flag, "proxy" | "resource");
        command
            .get_arguments()
            .find(|other| other.get_long() == arg.get_long() && !is_for_login)?;
        for value in matches.get_raw(id)? {
            words.push(without_secret(arg, value.to_str()?, variables)?);
        }
    }
    Some(words.join(" "))
}

fn without_secret(arg: &Arg, value: &str, variables: &mut Variables) -> Option<String> {
    let is_private = value.contains(['@', '?'])
        || value
            .parse::<TargetUrl>()
            .is_ok_and(|url| !url_secrets(&url).is_empty());

    match arg.get_long() {
        None if is_private => Some(url_variable(variables).to_owned()),
        None => shell::quote(value),
        Some(flag) if !arg.get_action().takes_values() => Some(format!("--{flag}")),
        Some(flag) if arg.is_require_equals_set() => shell::quote(&format!("--{flag}={value}")),
        Some("header") => shell::option("header", &header(value, variables)?),
        Some(flag @ ("call" | "arg")) => arguments(flag, value, variables),
        Some("assert") => shell::option("assert", value),
        Some(flag) if is_private => {
            let name = format!("MCP_{}", variable(flag));
            let option = format!("--{flag} \"${name}\"");
            variables.insert(name, format!("the value of --{flag}"));
            Some(option)
        }
        Some(flag) => shell::option(flag, value),
    }
}

/// Returns `--arg NAME=VALUE` or `--call NAME=JSON`, with a variable if the value has a credential.
fn arguments(flag: &str, text: &str, variables: &mut Variables) -> Option<String> {
    let Some((name, value)) = text.split_once('=') else {
        return shell::option(flag, text);
    };
    let value = serde_json::from_str(value).unwrap_or_else(|_| Value::from(value));
    if argument_secrets(&Map::from_iter([(name.to_owned(), value)])).is_empty() {
        return shell::option(flag, text);
    }

    let start = shell::option(flag, &format!("{name}="))?;
    let variable = format!("{}_{}", variable(flag), variable(name));
    let option = format!("{start}\"${variable}\"");
    variables.insert(variable, format!("the value after `{name}=`"));
    Some(option)
}

/// Replaces a header's value with a variable, unless it already is one.
fn header(line: &str, variables: &mut Variables) -> Option<String> {
    let (name, value) = line.split_once(':')?;
    let token = value.trim().trim_start_matches("Bearer ");
    let reference = token
        .strip_prefix("${")
        .and_then(|rest| rest.strip_suffix('}'));

    if reference.is_some_and(|name| variable(name).eq_ignore_ascii_case(name)) {
        return Some(line.to_owned());
    }
    let variable = format!("HEADER_{}", variable(name));
    let line = format!("{name}: ${{{variable}}}");
    variables.insert(variable, format!("the value of the header {name}"));
    Some(line)
}

fn variable(name: &str) -> String {
    name.replace(|c: char| !c.is_ascii_alphanumeric(), "_")
        .to_ascii_uppercase()
}
