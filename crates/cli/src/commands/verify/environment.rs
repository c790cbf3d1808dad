//! Reads the options of `parallax verify` from `PARALLAX_VERIFY_*` variables, so that a wrapper
//! needs no shell and no quoting.
//!
//! The variables become arguments before clap parses them. clap's own support for variables cannot
//! split a list at line ends while leaving the flags' values whole.

use std::ffi::OsString;

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, Command};

const PREFIX: &str = "PARALLAX_VERIFY_";
const SUBCOMMAND: &str = "verify";

/// Returns the command line with an argument for each variable, if it runs `verify`. An option on
/// the command line overrides its variable.
///
/// Fails if a variable is unknown, because a misspelt one could skip a check.
pub(crate) fn expand(
    command: impl FnOnce() -> Command,
    mut words: Vec<OsString>,
    variables: impl Iterator<Item = (OsString, OsString)>,
) -> Result<Vec<OsString>, String> {
    // No option before the subcommand takes a value.
    let is_option = |word: &OsString| word.as_encoded_bytes().starts_with(b"-");
    let position = words.iter().skip(1).position(|word| !is_option(word));
    let Some(position) = position.filter(|at| words[at + 1] == SUBCOMMAND) else {
        return Ok(words);
    };
    let command = command();
    let lenient = command.clone().ignore_errors(true);
    let matches = lenient.try_get_matches_from(&words).ok();
    let given = matches
        .as_ref()
        .and_then(|all| all.subcommand_matches(SUBCOMMAND));
    let (Some(given), Some(verify)) = (given, command.find_subcommand(SUBCOMMAND)) else {
        return Ok(words);
    };
    let mut added = Vec::new();
    for (name, value) in variables {
        let Some(name) = name.to_str().filter(|name| name.starts_with(PREFIX)) else {
            continue;
        };
        let mut args = verify.get_arguments();
        let arg = args.find(|arg| variable_of(arg) == name).ok_or_else(|| {
            let name = crate::table::text(name);
            format!("{name}: there is no such option; see `parallax verify --help`")
        })?;
        if given.value_source(arg.get_id().as_str()) != Some(ValueSource::CommandLine) {
            let value = value.to_str().ok_or("the value is not valid UTF-8");
            let words = value.and_then(|value| arguments(arg, value));
            added.extend(words.map_err(|problem| format!("{name}: {problem}"))?);
        }
    }
    let after = position + 2;
    words.splice(after..after, added.into_iter().map(OsString::from));
    Ok(words)
}

fn variable_of(arg: &Arg) -> String {
    let name = arg.get_long().unwrap_or_else(|| arg.get_id().as_str());
    format!("{PREFIX}{}", name.to_ascii_uppercase().replace('-', "_"))
}

/// Returns the arguments for the value of a variable. An empty value gives none.
fn arguments(arg: &Arg, value: &str) -> Result<Vec<String>, &'static str> {
    let value = input::text::trim(value);
    if value.is_empty() {
        return Ok(Vec::new());
    }
    let Some(long) = arg.get_long() else {
        // clap would read such a value as an option.
        if value.starts_with('-') {
            return Err("use a URL such as https://mcp.example.com/mcp");
        }
        return Ok(vec![value.to_owned()]);
    };
    if !arg.get_action().takes_values() {
        let is_set = input::boolean(value).ok_or("use true, false, 1 or 0")?;
        return Ok(is_set.then(|| format!("--{long}")).into_iter().collect());
    }
    if !matches!(arg.get_action(), ArgAction::Append) {
        return Ok(vec![format!("--{long}={value}")]);
    }
    let lines = value.lines().map(input::text::trim);
    let lines = lines.filter(|line| !line.is_empty());
    Ok(lines.map(|line| format!("--{long}={line}")).collect())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    fn expanded(line: &str, variables: &[(&str, &str)]) -> Result<Vec<OsString>, String> {
        let variables = variables.iter();
        let variables =
            variables.map(|(name, value)| ((PREFIX.to_owned() + name).into(), value.into()));
        let words = line.split(' ').map(OsString::from).collect();
        expand(crate::Cli::command, words, variables)
    }

    #[test]
    fn variables_become_arguments_unless_the_option_is_given() {
        let variables = [
            ("URL", " http://a/mcp\n"),
            ("CALL", "one={\"a\":\"b, c\"}\r\n\n two \n"),
            ("GATE", "True"),
            ("DRY_RUN", "0"),
            ("VERSION", ""),
            ("GATE_FOR", "1m"),
            ("MONITOR", "ignored"),
        ];
        let expected = [
            "parallax",
            "-v",
            "verify",
            "http://a/mcp",
            "--call=one={\"a\":\"b, c\"}",
            "--call=two",
            "--gate",
            "--gate-for=1m",
            "--monitor=docs",
        ];
        let words = expanded("parallax -v verify --monitor=docs", &variables);
        assert_eq!(words.unwrap(), expected);
    }

    #[test]
    fn invalid_variables_are_errors_for_verify_only() {
        for (name, value) in [("GAET", "true"), ("GATE", "maybe"), ("URL", "--dry-run")] {
            let error = expanded("parallax verify", &[(name, value)]).unwrap_err();
            assert!(error.starts_with(&format!("{PREFIX}{name}: ")), "{error}");
            let words = expanded("parallax delete verify", &[(name, value)]);
            assert_eq!(words.unwrap(), ["parallax", "delete", "verify"]);
        }
    }
}
