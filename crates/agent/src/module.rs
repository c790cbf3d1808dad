//! Modules: named probe configurations that a `/probe` request can select, as in
//! `blackbox_exporter`.
//!
//! Each module is a table in the settings file. It accepts the monitor fields that apply to a
//! single probe.

mod read;

use std::collections::BTreeMap;
use std::path::PathBuf;

use mcp::Plan;
use model::{MonitorDefinition, TargetUrl, Usage};
use probe::{Template, TemplateError};

pub use read::ModuleError;

/// The module used when a request does not name one.
pub(crate) const DEFAULT_MODULE: &str = "mcp";

/// The HTTP modules of `blackbox_exporter`'s default configuration. Unless they are configured, they
/// stand for [`DEFAULT_MODULE`].
const ALIASES: [&str; 2] = ["http_2xx", "http_post_2xx"];

/// One probe configuration.
#[derive(Debug, Clone)]
pub(crate) struct Module {
    /// Its plan has a placeholder URL. [`Module::plan`] sets the right one.
    pub(crate) template: Template,
    /// The number of requests that one probe makes to a well-behaved server, and the module's own
    /// limit on requests per minute.
    pub(crate) cost: (u32, Option<u32>),
    /// The origins that the module may be used for. If empty, any origin is allowed.
    targets: Vec<String>,
    /// The files that the module refers to, such as CA files and header values.
    files: Vec<PathBuf>,
}

/// The agent's modules, by name. Always includes [`DEFAULT_MODULE`].
#[derive(Debug, Clone)]
pub struct Modules(BTreeMap<String, Module>);

impl Default for Modules {
    fn default() -> Self {
        let mut modules = BTreeMap::new();
        modules.insert(DEFAULT_MODULE.to_owned(), Module::default_module());
        Self(modules)
    }
}

impl Modules {
    /// Maximum number of configured modules.
    pub const MOST: usize = 64;

    /// Parses module tables, given as JSON. `variable` looks up the values for `{ env = … }`.
    ///
    /// # Errors
    /// Returns the first invalid module and field. The message explains how to fix it.
    pub fn read(
        tables: &serde_json::Map<String, serde_json::Value>,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, ModuleError> {
        let mut modules = Self::default();
        if tables.len() > Self::MOST {
            return Err(ModuleError::TooMany(tables.len()));
        }
        for (name, table) in tables {
            let module = read::module(name, table, variable)?;
            modules.0.insert(name.clone(), module);
        }
        Ok(modules)
    }

    /// Returns the module with the given name.
    pub(crate) fn get(&self, name: &str) -> Option<&Module> {
        let default = || {
            self.0
                .get(DEFAULT_MODULE)
                .filter(|_| ALIASES.contains(&name))
        };
        self.0.get(name).or_else(default)
    }

    /// Returns all files that the modules refer to.
    pub(crate) fn files(&self) -> impl Iterator<Item = &PathBuf> {
        self.0.values().flat_map(|module| &module.files)
    }

    /// Returns the module names in sorted order.
    pub(crate) fn names(&self) -> Vec<&str> {
        self.0.keys().map(String::as_str).collect()
    }
}

impl Module {
    /// Creates a module that may be used for any target.
    fn new(definition: &MonitorDefinition) -> Result<Self, TemplateError> {
        Ok(Self {
            template: Template::new(definition, Usage::Exporter)?,
            cost: (
                definition.requests_per_probe(),
                definition.max_requests_per_minute,
            ),
            targets: Vec::new(),
            files: Vec::new(),
        })
    }

    /// Returns the built-in module, which probes like `parallax probe URL`.
    fn default_module() -> Self {
        let module = Self::new(&MonitorDefinition::new(read::placeholder_url()));
        module.unwrap_or_else(|_| unreachable!("the defaults are valid"))
    }

    /// Returns `true` if the module may be used for `target`. This stops a client from sending the
    /// module's credentials to a server of its choice.
    pub(crate) fn allows(&self, target: &TargetUrl) -> bool {
        self.targets.is_empty() || self.targets.contains(&target.origin())
    }

    /// Returns the probe plan for `target`.
    pub(crate) fn plan(&self, target: TargetUrl) -> Plan {
        Plan {
            url: target,
            ..self.template.plan.clone()
        }
    }
}

#[cfg(test)]
mod tests;
