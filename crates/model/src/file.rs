//! Parser for monitor files.
//!
//! The top-level key selects one of two layouts:
//!
//! - `monitors`: a list of specs that each have a `name`, or a map from names to specs.
//!   [`parse_definitions`] accepts more keys beside it or in its place.
//! - Any key under which an MCP client lists its servers, such as `mcpServers`. Entries that start
//!   a local program are skipped, because they cannot be probed over the network. So are entries
//!   with a problem, unless no monitor remains.
//!
//! Strings may contain placeholders. `${NAME}` expands to the value of a variable.
//! `${NAME:-default}` expands to the default if the variable is unset or empty. `$${` produces a
//! literal `${`. It is an error if a variable has neither a value nor a default.
//!
//! This module does no IO: the caller passes in the file contents.

mod client_config;
mod entry;
pub(crate) mod json;
mod layout;
mod native;
mod problem;
mod sections;
mod toml;
pub(crate) mod tree;
mod variables;
mod yaml;

use std::collections::BTreeMap;
use std::str::FromStr;

use crate::fields::Map;
use crate::monitor::FieldError;
use crate::{MonitorDefinition, MonitorId};

use client_config::{Import, Skip};
pub use problem::{MAX_PROBLEMS, Position, Problem, Problems};
pub use sections::{ReadEntry, SectionEntry};
use variables::Variables;

/// Maximum size of a monitor file, in bytes. Claude Code's prompt history does not count.
pub const MAX_FILE_BYTES: usize = 4 << 20;
/// Maximum total number of monitors in the files that are parsed together.
pub const MAX_MONITORS: usize = 10_000;
/// Maximum size of one monitor as JSON after variable expansion, in bytes. The API has the same
/// limit.
pub const MAX_MONITOR_BYTES: usize = 64 << 10;
/// Maximum nesting depth of a file. Tool arguments are the most deeply nested part.
pub(crate) const MAX_DEPTH: usize = 32;
/// The start of [`Skipped::why`] for an entry that the user must fix.
const PROBLEM_PREFIX: &str = "cannot be imported: ";

crate::closed_words! {
    /// The syntax of a monitor file.
    pub enum Format ("file format") {
        /// TOML.
        Toml = "toml",
        /// JSON, with optional comments and trailing commas.
        Json = "json",
        /// YAML 1.2.
        Yaml = "yaml",
    }
}

impl Format {
    /// Returns the format that the extension of a file name indicates.
    #[must_use]
    pub fn of_name(name: &str) -> Option<Self> {
        let (_, extension) = name.rsplit_once('.')?;
        match extension.to_ascii_lowercase().as_str() {
            "yml" => Some(Self::Yaml),
            "jsonc" | "code-workspace" => Some(Self::Json),
            extension => Self::from_str(extension).ok(),
        }
    }
}

/// The contents of a monitor file.
#[derive(Debug, Clone, Copy)]
pub struct Source<'a> {
    /// The file name to show in error messages.
    pub name: &'a str,
    /// The text of the file.
    pub text: &'a str,
    /// The syntax of the text.
    pub format: Format,
}

/// An entry of an MCP client configuration that cannot be monitored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Skipped {
    /// The name of the entry in the file.
    pub name: String,
    /// The reason why the entry was skipped.
    pub why: String,
}

impl Skipped {
    /// Returns whether the entry should have become a monitor but has a problem. It is `false` for
    /// an entry that is disabled or runs a local program.
    #[must_use]
    pub fn is_problem(&self) -> bool {
        self.why.starts_with(PROBLEM_PREFIX)
    }

    /// Returns the name that the entry's monitor would have, if one can be derived.
    #[must_use]
    pub fn monitor_id(&self) -> Option<MonitorId> {
        client_config::monitor_id(&self.name)
    }
}

/// The result of parsing one or more monitor files.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DefinitionFile {
    /// The monitors in file order, with those of clients' files last. Names are unique.
    pub monitors: Vec<(MonitorId, MonitorDefinition)>,
    /// The entries that cannot be monitored.
    pub skipped: Vec<Skipped>,
}

impl DefinitionFile {
    /// Returns whether an entry was skipped because of a problem. A monitor that is missing from
    /// the result may then still be wanted, and must not be deleted.
    #[must_use]
    pub fn has_problems(&self) -> bool {
        self.skipped.iter().any(Skipped::is_problem)
    }
}

/// A monitor entry that has not been validated yet.
struct Entry {
    /// Identifies the entry in error messages.
    label: String,
    name: Option<String>,
    fields: Map,
}

/// The entries found in one file.
enum FileEntries {
    Native(Vec<Entry>),
    Client(Vec<Import>),
}

/// Parses one file. `variable` looks up the value of a variable by name.
///
/// # Errors
/// Returns all problems found in the file.
pub fn parse(
    source: Source<'_>,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<DefinitionFile, Problems> {
    parse_all(&[source], variable)
}

/// Parses several files as one set. Monitor names must be unique across the files.
///
/// # Errors
/// Returns all problems found in any of the files.
pub(crate) fn parse_all(
    sources: &[Source<'_>],
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<DefinitionFile, Problems> {
    parse_definitions(sources, variable, &[], &mut |_| Ok(()))
}

/// Parses several files as one set. Monitor names must be unique across the files.
///
/// Also accepts the top-level keys in `sections`, each with a list or map of named entries, and passes
/// those entries to `read`. A file with a section needs no `monitors`.
///
/// # Errors
/// Returns all problems found in any of the files, including those that `read` returns.
pub fn parse_definitions(
    sources: &[Source<'_>],
    variable: &dyn Fn(&str) -> Option<String>,
    sections: &[&str],
    read: &mut ReadEntry<'_>,
) -> Result<DefinitionFile, Problems> {
    let mut collector = Collector {
        variables: Variables::new(variable),
        parsed: DefinitionFile::default(),
        problems: Problems::default(),
        import_problems: Problems::default(),
        defined_in: BTreeMap::new(),
        count: 0,
    };
    // A monitor file gets a name before a client's entry does, whatever the order of the files.
    let mut clients = Vec::new();
    for source in sources {
        match layout::read_entries(source, variable, sections, &mut collector.problems) {
            Ok((contents @ FileEntries::Client(_), others)) => {
                // A client may have settings of its own under the same keys.
                for key in others.keys() {
                    let why =
                        "is ignored in a client's configuration; move it to a file of its own";
                    collector.skip(source.name, key, Skip::Expected(why.to_owned()));
                }
                clients.push((source.name, contents));
            }
            Ok((contents, others)) => {
                collector.add_file(source.name, contents);
                let (variables, problems) = (&mut collector.variables, &mut collector.problems);
                for section in others {
                    sections::read(source.name, section, variables, read, problems);
                }
            }
            Err(problems) => collector.problems.extend(problems),
        }
    }
    for (name, contents) in clients {
        collector.add_file(name, contents);
    }
    if collector.parsed.monitors.is_empty() {
        collector.problems.extend(collector.import_problems);
    }
    if collector.problems.is_empty() {
        Ok(collector.parsed)
    } else {
        Err(collector.problems)
    }
}

/// Accumulates the monitors and problems of a set of files.
struct Collector<'a> {
    variables: Variables<'a>,
    parsed: DefinitionFile,
    problems: Problems,
    /// The problems of the skipped entries. They become errors if no monitor remains.
    import_problems: Problems,
    /// For each monitor name, the file that first defined it and its index in `parsed`.
    defined_in: BTreeMap<MonitorId, (String, usize)>,
    count: usize,
}

impl Collector<'_> {
    fn add_file(&mut self, file: &str, contents: FileEntries) {
        self.count += match &contents {
            FileEntries::Native(entries) => entries.len(),
            FileEntries::Client(imports) => imports.len(),
        };
        match contents {
            _ if self.count > MAX_MONITORS => {
                let detail = format!("defines more than the limit of {MAX_MONITORS} monitors");
                self.problems.extend(Problems::of_file(file, None, detail));
            }
            FileEntries::Native(entries) => {
                for entry in entries {
                    let monitor = entry::parse(entry.name, entry.fields, &mut self.variables);
                    if let Err(errors) = monitor.and_then(|monitor| self.define(file, monitor)) {
                        self.problems.add_monitor_errors(file, &entry.label, errors);
                    }
                }
            }
            FileEntries::Client(imports) => {
                for (name, entry) in imports {
                    if let Err(skip) = entry.and_then(|entry| self.import(file, entry)) {
                        self.skip(file, &name, skip);
                    }
                }
            }
        }
    }

    /// Adds a monitor, unless its name is taken.
    fn define(
        &mut self,
        file: &str,
        (id, spec): (MonitorId, MonitorDefinition),
    ) -> Result<(), Vec<FieldError>> {
        let file = crate::text::line(file, 200);
        if let Some((other, _)) = self.defined_in.get(&id) {
            let detail = if *other == file {
                format!("duplicate name {id} in this file; give each monitor a unique name")
            } else {
                format!("{id} is also defined in {other}; names must be unique across files")
            };
            return Err(vec![FieldError::new("/name", detail)]);
        }
        self.defined_in
            .insert(id.clone(), (file, self.parsed.monitors.len()));
        self.parsed.monitors.push((id, spec));
        Ok(())
    }

    /// Adds the monitor of a client's entry. Users often configure one server in several clients.
    fn import(&mut self, file: &str, entry: Entry) -> Result<(), Skip> {
        let problem = |errors: Vec<FieldError>| {
            let describe = |error: &FieldError| match error.pointer.as_str() {
                "" => error.detail.clone(),
                pointer => format!("{pointer}: {}", error.detail),
            };
            let errors: Vec<String> = errors.iter().take(3).map(describe).collect();
            Skip::Problem(errors.join("; "))
        };
        let monitor =
            entry::parse(entry.name, entry.fields, &mut self.variables).map_err(problem)?;
        match self.defined_in.get(&monitor.0) {
            Some((other, at)) if self.parsed.monitors.get(*at) == Some(&monitor) => Err(
                Skip::Expected(format!("the same server is already defined in {other}")),
            ),
            Some(_) | None => self.define(file, monitor).map_err(problem),
        }
    }

    fn skip(&mut self, file: &str, name: &str, skip: Skip) {
        let why = match skip {
            Skip::Expected(why) => why,
            Skip::Problem(why) => {
                let why = crate::text::line(&why, 600);
                let error = FieldError::new("", why.clone());
                self.import_problems
                    .add_monitor_errors(file, name, vec![error]);
                format!("{PROBLEM_PREFIX}{why}")
            }
        };
        let name = crate::text::line(name, 64);
        self.parsed.skipped.push(Skipped { name, why });
    }
}

/// Hides the part of a field's name after `:` or `=`. A missing space or a misplaced quote, as in
/// `{client_secret:abc}`, makes a value part of the name.
pub(crate) fn without_value(name: &str) -> String {
    match name.find([':', '=']) {
        Some(at) if at + 1 < name.len() => format!("{}…", &name[..=at]),
        Some(_) | None => name.to_owned(),
    }
}

/// Returns a JSON Pointer (RFC 6901) to a field, escaped and truncated for display.
pub(crate) fn pointer_to(name: &str) -> String {
    let escaped = without_value(name).replace('~', "~0").replace('/', "~1");
    format!("/{}", crate::text::line(&escaped, 64))
}

#[cfg(test)]
mod tests;
