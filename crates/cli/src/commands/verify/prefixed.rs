//! Offers the options of another command under a prefix, such as `--gate-timeout` for `--timeout`.

use std::ffi::{OsStr, OsString};

use clap::builder::Resettable;
use clap::{Arg, ArgMatches, Args, Command, Error, FromArgMatches};
use model::MonitorId;

/// A set of options that all take a value.
pub(super) trait Prefix: Args {
    /// The prefix, which is also the ID of the option that each prefixed option requires.
    const PREFIX: &'static str;
    /// The heading in the help text.
    const HEADING: &'static str;
}

/// The options of `T`, each with its prefix and without its short name and aliases.
#[derive(Debug)]
pub(super) struct Prefixed<T>(pub(super) T);

fn original<T: Args>() -> Command {
    T::augment_args(Command::new("verify").no_binary_name(true))
}

fn prefixed<T: Prefix>(arg: &Arg) -> String {
    format!("{}-{}", T::PREFIX, arg.get_long().unwrap_or_default())
}

impl<T: Prefix> Args for Prefixed<T> {
    fn augment_args(command: Command) -> Command {
        let original = original::<T>();
        let renamed = original.get_arguments().map(|arg| {
            // clap needs static names.
            let name: &'static str = prefixed::<T>(arg).leak();
            let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
            (arg.clone().id(name).long(name))
                .short(Resettable::Reset)
                .alias(Resettable::Reset)
                // The original options check their conflicts when they are parsed.
                .conflicts_with(Resettable::Reset)
                .requires(T::PREFIX)
                .display_order(Resettable::Reset)
                .help(help.replace(" --", &format!(" --{}-", T::PREFIX)))
                .help_heading(T::HEADING)
        });
        command.args(renamed)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl<T: Prefix> FromArgMatches for Prefixed<T> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let (original, mut words) = (original::<T>(), Vec::new());
        for arg in original.get_arguments() {
            let id = prefixed::<T>(arg);
            // The raw name of a monitor may be an alias.
            let values: Vec<&OsStr> = match matches.try_get_many::<MonitorId>(&id) {
                Ok(Some(names)) => names.map(|name| OsStr::new(name.as_str())).collect(),
                Ok(None) | Err(_) => matches.get_raw(&id).into_iter().flatten().collect(),
            };
            for value in values {
                let mut word = OsString::from(format!("--{}=", arg.get_long().unwrap_or_default()));
                word.push(value);
                words.push(word);
            }
        }
        T::from_arg_matches(&original.try_get_matches_from(words)?).map(Self)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
