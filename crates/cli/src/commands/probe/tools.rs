//! The options and the suggested command with which a user chooses a tool.

use clap::Arg;
use clap::parser::ValueSource;
use model::TargetUrl;
use model::internal::response::url_secrets;

use super::args::{Args, UsageError};
use crate::human::tools;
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

    let probe = own_command().unwrap_or_else(|| "parallax probe \"$MCP_URL\"".to_owned());
    let canvas = Canvas::for_stdout(args.color);
    crate::output::escape_message(tools::advice(&document.tools, &probe, None, canvas))
}

/// Returns this process's command line, with variables in place of possible secrets.
fn own_command() -> Option<String> {
    let mut root = crate::command();
    let matches = root.try_get_matches_from_mut(std::env::args_os()).ok()?;
    let matches = matches.subcommand_matches("probe")?;

    let mut words = vec!["parallax probe".to_owned()];
    for arg in root.find_subcommand("probe")?.get_arguments() {
        let id = arg.get_id().as_str();
        let is_omitted = arg.get_long().is_some_and(|flag| OMITTED.contains(&flag));
        if is_omitted || matches.value_source(id) != Some(ValueSource::CommandLine) {
            continue;
        }
        for value in matches.get_raw(id)? {
            words.push(without_secret(arg, value.to_str()?)?);
        }
    }
    Some(words.join(" "))
}

fn without_secret(arg: &Arg, value: &str) -> Option<String> {
    let is_private = value.contains(['@', '?'])
        || value
            .parse::<TargetUrl>()
            .is_ok_and(|url| !url_secrets(&url).is_empty());

    match arg.get_long() {
        None if is_private => Some("\"$MCP_URL\"".to_owned()),
        None => shell::quote(value),
        Some(flag) if !arg.get_action().takes_values() => Some(format!("--{flag}")),
        Some("header") => shell::option("header", &header(value)?),
        Some(flag) if is_private => Some(format!("--{flag} \"$MCP_{}\"", variable(flag))),
        Some(flag) => shell::option(flag, value),
    }
}

/// Replaces a header's value with a variable, unless it already is one.
fn header(line: &str) -> Option<String> {
    let (name, value) = line.split_once(':')?;
    let token = value.trim().trim_start_matches("Bearer ");
    let reference = token
        .strip_prefix("${")
        .and_then(|rest| rest.strip_suffix('}'));

    if reference.is_some_and(|name| variable(name).eq_ignore_ascii_case(name)) {
        return Some(line.to_owned());
    }
    Some(format!("{name}: ${{HEADER_{}}}", variable(name)))
}

fn variable(name: &str) -> String {
    name.replace(|c: char| !c.is_ascii_alphanumeric(), "_")
        .to_ascii_uppercase()
}
