//! Parses a table of the settings file into a module.

use std::path::{Path, PathBuf};

use model::{MonitorDefinition, TargetUrl, Usage};
use serde_json::{Map, Value};

use super::{Module, Modules};

/// Fields that exist only in modules.
const MODULE_ONLY_FIELDS: [&str; 2] = ["targets", "ca_file"];
/// Maximum size of a file that a module refers to.
const MAX_FILE_BYTES: usize = 64 << 10;
/// Maximum number of origins in a module's `targets`.
const MAX_TARGETS: usize = 256;

/// An invalid module configuration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ModuleError {
    /// There are more than [`Modules::MOST`] modules.
    #[error("modules: {0} are configured, but the maximum is {max}", max = Modules::MOST)]
    TooMany(usize),
    /// A field is invalid.
    #[error("modules.{field}: {problem}")]
    Field {
        /// The path of the field, starting with the module's name.
        field: String,
        /// What is wrong and how to fix it.
        problem: String,
    },
}

/// The state for parsing one module.
struct ModuleParser<'a> {
    name: String,
    variable: &'a dyn Fn(&str) -> Option<String>,
    /// The files read so far.
    files: Vec<PathBuf>,
}

/// Returns a placeholder URL for a module's spec. Each request supplies the real target.
pub(super) fn placeholder_url() -> TargetUrl {
    let url = "https://target.invalid/".parse();
    url.unwrap_or_else(|_| unreachable!("a constant URL"))
}

/// Parses one module.
pub(super) fn module(
    name: &str,
    table: &Value,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<Module, ModuleError> {
    let mut parser = ModuleParser {
        name: model::text::line(name, 64),
        variable,
        files: Vec::new(),
    };
    if !model::monitor::is_id(name) {
        let problem = "invalid name; use 1 to 64 letters, digits, `-`, `_` and `.`";
        return Err(parser.error_at("", problem));
    }
    let Value::Object(table) = table else {
        return Err(parser.error_at("", "must be a table, such as [modules.NAME]"));
    };
    parser.module(table.clone())
}

impl ModuleParser<'_> {
    fn error_at(&self, field: &str, problem: impl Into<String>) -> ModuleError {
        let dot = if field.is_empty() { "" } else { "." };
        ModuleError::Field {
            field: format!("{}{dot}{field}", self.name),
            problem: problem.into(),
        }
    }

    fn module(&mut self, mut table: Map<String, Value>) -> Result<Module, ModuleError> {
        let known = Usage::Exporter.fields().chain(MODULE_ONLY_FIELDS);
        let known: Vec<&str> = known.collect();
        if let Some(key) = table.keys().find(|key| !known.contains(&key.as_str())) {
            let problem = if Usage::Schedule.accepts(key) {
                let known = known.join(", ");
                format!("does not apply to a module; the valid fields are {known}")
            } else {
                format!(
                    "unknown field; {}",
                    input::suggest::hint(key, &known, "fields")
                )
            };
            return Err(self.error_at(&model::text::line(key, 40), problem));
        }
        let targets = self.targets(table.remove("targets"))?;
        if let Some(path) = table.remove("ca_file") {
            let pem = self.text("ca_file", &path)?;
            self.files.push(pem.into());
            let pem = file(Path::new(pem)).map_err(|problem| self.error_at("ca_file", problem))?;
            if table.insert("ca".to_owned(), pem.into()).is_some() {
                return Err(self.error_at("ca_file", "cannot be combined with ca; set only one"));
            }
        }
        if let Some(headers) = table.get_mut("headers") {
            self.resolve_header_values(headers)?;
        }
        let definition = self.definition(table)?;
        if !definition.headers.is_empty() && targets.is_empty() {
            let problem = "is not set; a module with headers must list the origins that may \
                           receive them, because a request can name any URL; add, for example, \
                           targets = [\"https://mcp.example.com\"]";
            return Err(self.error_at("targets", problem));
        }
        let module = Module::new(&definition);
        Ok(Module {
            targets,
            files: std::mem::take(&mut self.files),
            ..module.map_err(|error| self.error_at(error.field, error.problem))?
        })
    }

    /// Parses and validates the monitor fields with the same rules as a monitor.
    fn definition(&self, mut table: Map<String, Value>) -> Result<MonitorDefinition, ModuleError> {
        table.insert("url".to_owned(), placeholder_url().to_string().into());
        let definition: MonitorDefinition = model::fields::read(Value::Object(table))
            .map_err(|error| self.error_at(&error.dotted_path(), error.detail()))?;
        match definition.problems().into_iter().next() {
            None => Ok(definition),
            Some(problem) => {
                let field = problem.pointer.trim_start_matches('/').replace('/', ".");
                Err(self.error_at(&field, problem.detail))
            }
        }
    }

    fn targets(&self, value: Option<Value>) -> Result<Vec<String>, ModuleError> {
        let Some(value) = value else {
            return Ok(Vec::new());
        };
        let hint = "use a list of origins, such as [\"https://mcp.example.com\"]";
        let Value::Array(value) = value else {
            return Err(self.error_at("targets", hint));
        };
        if value.is_empty() || value.len() > MAX_TARGETS {
            return Err(self.error_at("targets", format!("must list 1 to {MAX_TARGETS} origins")));
        }
        let mut targets = Vec::new();
        for target in value {
            let url = target
                .as_str()
                .ok_or_else(|| self.error_at("targets", hint))?;
            let url: Result<TargetUrl, _> = url.parse();
            let url = url.map_err(|error| self.error_at("targets", error.to_string()))?;
            if url.as_url().path() != "/" || url.as_url().query().is_some() {
                let problem = format!("`{url}` has a path; {hint}");
                return Err(self.error_at("targets", problem));
            }
            targets.push(url.origin());
        }
        Ok(targets)
    }

    /// Replaces `{ env = … }` and `{ file = … }` header values with their contents.
    fn resolve_header_values(&mut self, headers: &mut Value) -> Result<(), ModuleError> {
        let Value::Object(headers) = headers else {
            return Err(self.error_at("headers", "must be a table, such as [modules.NAME.headers]"));
        };
        for (name, value) in headers {
            let field = format!("headers.{}", model::text::line(name, 40));
            let hint = "must be a string, { env = \"NAME\" } or { file = \"PATH\" }, optionally \
                        with prefix = \"Bearer \"";
            let Value::Object(source) = &*value else {
                if value.is_string() {
                    continue;
                }
                return Err(self.error_at(&field, hint));
            };
            let field_value = |key: &str| source.get(key).map(Value::as_str);
            let keys_are_known = source
                .keys()
                .all(|key| matches!(key.as_str(), "env" | "file" | "prefix"));
            let resolved = match (field_value("env"), field_value("file")) {
                (Some(Some(env)), None) => (self.variable)(env).ok_or_else(|| {
                    let excerpt = model::text::line(env, 64);
                    format!("the environment variable {excerpt} is not set; set it or use another")
                }),
                (None, Some(Some(path))) => {
                    self.files.push(path.into());
                    file(Path::new(path))
                }
                _ => Err(hint.to_owned()),
            };
            let resolved = resolved.map_err(|problem| self.error_at(&field, problem))?;
            let prefix = field_value("prefix").unwrap_or(Some(""));
            let (Some(prefix), true) = (prefix, keys_are_known) else {
                return Err(self.error_at(&field, hint));
            };
            let resolved = input::text::trim(&resolved);
            if resolved.is_empty() {
                return Err(self.error_at(&field, "the variable or file is empty"));
            }
            *value = format!("{prefix}{resolved}").into();
        }
        Ok(())
    }

    fn text<'a>(&self, field: &str, value: &'a Value) -> Result<&'a str, ModuleError> {
        value
            .as_str()
            .ok_or_else(|| self.error_at(field, "must be a string"))
    }
}

/// Reads a text file of at most [`MAX_FILE_BYTES`].
fn file(path: &Path) -> Result<String, String> {
    let excerpt = model::text::line(&path.display().to_string(), 120);
    input::file::text(path, MAX_FILE_BYTES).map_err(|error| format!("{excerpt}: {error}"))
}
