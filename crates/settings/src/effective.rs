//! The effective value and origin of every setting, as printed by `check-config`.

use std::fmt;

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command};

use crate::flags::Unit;

/// Where a setting came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A command-line flag.
    CommandLine,
    /// An environment variable.
    Environment,
    /// The settings file.
    File,
    /// The built-in default.
    Default,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::CommandLine => "command line",
            Self::Environment => "environment",
            Self::File => "file",
            Self::Default => "default",
        })
    }
}

/// A setting with its effective value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// The name of the flag without `--`, which is also its key in the settings file.
    pub name: String,
    /// The values, with credentials redacted. Empty if the setting is unset and has no default.
    pub values: Vec<String>,
    /// Where the values came from.
    pub origin: Origin,
}

impl Setting {
    /// Describes a table by its keys only, because its values may be secret.
    pub(crate) fn from_table(name: &str, table: &toml::Table) -> Self {
        Self {
            name: name.to_owned(),
            values: table.keys().cloned().collect(),
            origin: Origin::File,
        }
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let values = match self.origin {
            _ if !self.values.is_empty() => self.values.join(", "),
            Origin::Default => "(not set)".to_owned(),
            // Explicitly set to an empty value, for example to disable a default.
            Origin::CommandLine | Origin::Environment | Origin::File => "(none)".to_owned(),
        };
        write!(f, "{:<16} {values:<32} {}", self.name, self.origin)
    }
}

/// Returns the effective settings of a command. `from_file` and `from_variables` have the IDs of
/// the settings whose origin clap does not know.
pub(crate) fn all(
    command: &Command,
    matches: &ArgMatches,
    from_file: &[String],
    from_variables: &[String],
) -> Vec<Setting> {
    let settings = command.get_arguments().filter_map(|arg| {
        let id = arg.get_id().as_str();
        let name = arg
            .get_long()
            .filter(|_| !matches!(id, "help" | "version"))?;
        let origin = if from_file.iter().any(|known| known == id) {
            Origin::File
        } else {
            match matches.value_source(id) {
                Some(ValueSource::CommandLine) => Origin::CommandLine,
                Some(ValueSource::EnvVariable) => Origin::Environment,
                _ if from_variables.iter().any(|known| known == id) => Origin::Environment,
                _ => Origin::Default,
            }
        };
        let raw = matches.get_raw(id).into_iter().flatten();
        let raw = raw.filter(|value| !value.is_empty());
        Some(Setting {
            name: name.to_owned(),
            values: raw
                .map(|value| value.to_string_lossy())
                .map(|value| plain(arg, &value).unwrap_or_else(|| redact(arg, &value)))
                .collect(),
            origin,
        })
    });
    settings.collect()
}

/// Returns the number or boolean that a value such as `256MiB` or `1` stands for.
fn plain(arg: &Arg, value: &str) -> Option<String> {
    if matches!(arg.get_action(), ArgAction::SetTrue) {
        return Some(input::boolean(value)?.to_string());
    }
    Some(Unit::of(arg)?.parse(value).ok()?.to_string())
}

/// Redacts a value for display. Settings marked `hide_env_values` are URLs that may contain
/// credentials before the last `@` or a secret in the path, so both are hidden.
fn redact(arg: &Arg, value: &str) -> String {
    // A database URL can also be given by mistake where the path of its file belongs.
    let is_database_url = value.starts_with("postgres://") || value.starts_with("postgresql://");
    if !arg.is_hide_env_values_set() && !is_database_url {
        return value.to_owned();
    }
    // If the scheme is misplaced, the text before `://` may contain a password.
    let is_scheme = |text: &str| text.bytes().all(|b| b.is_ascii_alphanumeric());
    let (scheme, rest) = match value.split_once("://") {
        Some((scheme, rest)) if is_scheme(scheme) => (format!("{scheme}://"), rest),
        Some(_) | None => (String::new(), value),
    };
    let (user, location) = match rest.rsplit_once('@') {
        // The `@` could belong to a password, a path or a parameter, so the host cannot be identified.
        Some((before, _))
            if before.contains(['/', '?'])
                || before.contains("password") && before.contains('=') =>
        {
            return format!("{scheme}***");
        }
        Some((_, location)) => ("***@", location),
        None => ("", rest),
    };
    let path = location.find(['/', '?', '#']);
    let host = &location[..path.unwrap_or(location.len())];
    let last_host = host.rsplit([',', ']']).next().unwrap_or_default();
    let port = last_host.split_once(':').map_or("", |(_, port)| port);
    // This is not a host, but possibly `host=a password=b`, or `user:password` without a host.
    if host.contains(['=', ' ']) || !port.bytes().all(|byte| byte.is_ascii_digit()) {
        return format!("{scheme}***");
    }
    let path = path.filter(|at| location.len() > at + 1);
    let location = path.map_or_else(
        || location.to_owned(),
        |at| format!("{}/***", &location[..at]),
    );
    format!("{scheme}{user}{location}")
}
