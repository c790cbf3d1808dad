//! Modules: named probe configurations that a `/probe` request can select, as in
//! `blackbox_exporter`.
//!
//! Each module is a table in the settings file. It accepts the monitor fields that apply to a
//! single probe.

mod read;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use http::HeaderMap;
use mcp::{ClientInfo, Plan, ToolCall};
use model::expect::HealthSpec;
use model::{MonitorSpec, TargetUrl};

use crate::item::ConnectOptions;
pub use read::ModuleError;

/// The module used when a request does not name one.
pub const DEFAULT_MODULE: &str = "mcp";

/// One probe configuration.
#[derive(Debug, Clone)]
pub(crate) struct Module {
    spec: Arc<MonitorSpec>,
    headers: HeaderMap,
    connect: ConnectOptions,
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
        self.0.get(name)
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
    /// Returns the built-in module, which probes like `parallax probe URL`.
    fn default_module() -> Self {
        Self {
            spec: MonitorSpec::new(read::placeholder_url()).into(),
            headers: HeaderMap::new(),
            connect: ConnectOptions::default(),
            targets: Vec::new(),
            files: Vec::new(),
        }
    }

    /// Returns `true` if the module may be used for `target`. This stops a client from sending the
    /// module's credentials to a server of its choice.
    pub(crate) fn allows(&self, target: &TargetUrl) -> bool {
        self.targets.is_empty() || self.targets.contains(&target.origin())
    }

    /// Returns the headers to send with every request.
    pub(crate) const fn headers(&self) -> &HeaderMap {
        &self.headers
    }

    /// Returns the options for connecting to targets.
    pub(crate) const fn connect(&self) -> &ConnectOptions {
        &self.connect
    }

    /// Returns the network overrides, which a request may add to.
    pub(crate) const fn network_mut(&mut self) -> &mut probe::Network {
        &mut self.connect.network
    }

    /// Returns the health page to fetch in addition to the MCP steps.
    pub(crate) fn health(&self) -> Option<&HealthSpec> {
        self.spec.health.as_ref()
    }

    /// Returns the number of requests that one probe makes to a well-behaved server, and the
    /// module's own limit on requests per minute, if it has one.
    pub(crate) fn cost(&self) -> (u32, Option<u32>) {
        let spec = &self.spec;
        (spec.requests_per_probe(), spec.max_requests_per_minute)
    }

    /// Returns the probe plan for `target`.
    pub(crate) fn plan(&self, target: TargetUrl) -> Plan {
        let spec = &self.spec;
        let mut plan = Plan::new(target, ClientInfo::parallax());
        plan.era = spec.era;
        plan.has_credential = probe::has_credential(&self.headers);
        plan.calls = spec.calls.iter().map(ToolCall::from).collect();
        plan.lists.clone_from(&spec.lists);
        plan.subscribe = spec.subscribe;
        plan.profile = spec.profile;
        plan.expect = spec.expect.clone();
        plan.step_timeout = spec.step_timeout.duration();
        plan.call_timeout = spec.call_timeout.duration();
        plan.total_timeout = spec.total_timeout.duration();
        plan.severities.clone_from(&spec.severities);
        plan
    }
}

#[cfg(test)]
mod tests;
