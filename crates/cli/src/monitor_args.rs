//! Replaces the [`aliases`] on a command line, so that every command sees the stored names.

use std::any::TypeId;
use std::collections::{BTreeMap, BTreeSet};

use api_types::AliasKind;
use clap::{Arg, ArgMatches, Command, FromArgMatches as _};
use model::MonitorId;

use crate::api::{Options, aliases};
use crate::commands::page::component;
use crate::style;

/// The IDs of the arguments that name monitors as strings. Others have the type [`MonitorId`].
const NAME_ARGS: [&str; 2] = ["monitor", "monitors"];
/// The ID of the argument whose values are `NAME=MONITOR,…`.
const COMPONENT_ARG: &str = "component";
/// The ID of the switch that stops a command from creating its monitor.
const NO_REGISTER_ARG: &str = "no_register";

/// The stored name for each alias.
type StoredNames = BTreeMap<String, String>;

/// Looks up the aliases among the arguments that `command` has parsed.
pub(crate) async fn find_aliases(mut command: &Command, mut matches: &ArgMatches) -> StoredNames {
    while let Some((name, inner)) = matches.subcommand()
        && let Some(subcommand) = command.find_subcommand(name)
    {
        command = subcommand;
        matches = inner;
    }

    let mut names = monitor_names(command, matches);
    if may_register(matches) {
        // Only a hashed name identifies a URL. Any other is the name of the new monitor.
        names.retain(|name| AliasKind::of(name) == AliasKind::Hashed);
    }
    if names.is_empty() {
        return StoredNames::new();
    }
    let Ok(api) = Options::from_arg_matches(matches) else {
        return StoredNames::new();
    };

    let mut stored = StoredNames::new();
    for (alias, monitor) in aliases::find(&api, names).await {
        style::eprint(&format!("note: {alias} is the monitor {}\n", monitor.id));
        stored.insert(alias.to_string(), monitor.id.to_string());
    }

    api.share_client();
    stored
}

/// Returns whether the command creates the monitor that it names, as `verify` does.
fn may_register(matches: &ArgMatches) -> bool {
    matches!(matches.try_get_one(NO_REGISTER_ARG), Ok(Some(&false)))
}

fn monitor_names(command: &Command, matches: &ArgMatches) -> BTreeSet<MonitorId> {
    command
        .get_arguments()
        .filter(|arg| names_monitors(arg))
        .filter_map(|arg| matches.get_raw(arg.get_id().as_str()))
        .flatten()
        .filter_map(|value| value.to_str())
        .flat_map(|value| split(value).1.split(','))
        .filter_map(|name| name.trim().parse().ok())
        .collect()
}

fn names_monitors(arg: &Arg) -> bool {
    has_type::<MonitorId>(arg)
        || has_type::<String>(arg) && NAME_ARGS.contains(&arg.get_id().as_str())
        || arg.get_id() == COMPONENT_ARG
}

fn has_type<T: 'static>(arg: &Arg) -> bool {
    arg.get_value_parser().type_id() == TypeId::of::<T>()
}

/// Splits a value into its `NAME=` prefix, which may be empty, and its list of monitors.
fn split(value: &str) -> (&str, &str) {
    value.split_at(value.rfind('=').map_or(0, |index| index + 1))
}

/// Makes a command and its subcommands parse each alias as the stored name.
pub(crate) fn with_stored_names(command: Command, stored: &StoredNames) -> Command {
    let command = command.mut_subcommands(|subcommand| with_stored_names(subcommand, stored));
    command.mut_args(|arg| {
        if !names_monitors(&arg) {
            return arg;
        }

        let stored = stored.clone();
        if has_type::<MonitorId>(&arg) {
            arg.value_parser(move |value: &str| replace(value, &stored).parse::<MonitorId>())
        } else if has_type::<String>(&arg) {
            arg.value_parser(move |value: &str| replace(value, &stored).parse::<String>())
        } else {
            arg.value_parser(move |value: &str| component(&replace(value, &stored)))
        }
    })
}

fn replace(value: &str, stored: &StoredNames) -> String {
    let (prefix, names) = split(value);
    let names = names
        .split(',')
        .map(|name| stored.get(name.trim()).map_or(name, String::as_str));
    format!("{prefix}{}", Vec::from_iter(names).join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognises_every_monitor_argument() {
        let mut root = crate::command();
        root.build();

        let mut commands = vec![&root];
        while let Some(command) = commands.pop() {
            let has_api = command
                .get_arguments()
                .any(|arg| arg.get_id() == "api_key_file");
            for arg in command.get_arguments() {
                if names_monitors(arg) {
                    assert!(has_api, "{command} {arg}");
                } else {
                    let usage = arg.to_string();
                    assert!(
                        !usage.contains("MONITOR") && !usage.contains("--monitor "),
                        "{command} {arg}"
                    );
                }
            }
            commands.extend(command.get_subcommands());
        }
    }
}
