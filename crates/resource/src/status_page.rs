//! Public status pages.

use std::collections::BTreeMap;

use model::MonitorId;
use model::monitor::{FieldError, is_id};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::checks::{Checks, MAX_MONITORS};

const MAX_COMPONENTS: usize = 100;
const MAX_REGIONS: usize = 64;
const MAX_DAYS: u16 = 365;

/// A public page that shows the state and history of some monitors under public names.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = crate::options::page::describe)]
pub struct StatusPageSpec {
    /// Heading of the page, at most 128 characters.
    pub title: String,
    /// The parts of the service, in the order in which they are shown, 1 to 100. Together they can
    /// name at most 1,000 monitors.
    pub components: Vec<ComponentSpec>,
    /// Public names of regions by region ID, at most 64. Other regions are not shown.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub regions: BTreeMap<String, String>,
    /// Number of days of history to show, 1 to 365. Default: 90.
    #[serde(default = "default_days")]
    pub days: u16,
    /// Host name at whose root this page is published. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domain: Option<String>,
}

/// A part of a service on a status page. It shows the worst verdict of its monitors.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = crate::options::page::describe)]
pub struct ComponentSpec {
    /// Public name, at most 128 characters. It must be unique on the page.
    pub name: String,
    /// The monitors behind the component. Their names are never shown.
    pub monitors: Vec<MonitorId>,
}

const fn default_days() -> u16 {
    90
}

impl StatusPageSpec {
    /// Creates a page with default values for all other fields.
    #[must_use]
    pub fn new(title: impl Into<String>, components: Vec<ComponentSpec>) -> Self {
        Self {
            title: title.into(),
            components,
            regions: BTreeMap::new(),
            days: default_days(),
            domain: None,
        }
    }

    /// Validates the field values and returns all errors.
    #[must_use]
    pub fn problems(&self) -> Vec<FieldError> {
        let mut checks = Checks::default();
        checks.line("/title", &self.title, 128);
        self.check_components(&mut checks);
        checks.at_most("/regions", self.regions.len(), MAX_REGIONS);
        for (id, name) in self.regions.iter().take(MAX_REGIONS) {
            let pointer = format!("/regions/{}", model::text::line(id, 64));
            let detail = "the region ID must be 1 to 64 letters, digits, `-`, `_` or `.`";
            checks.require(is_id(id), &pointer, detail);
            checks.line(&pointer, name, 64);
        }
        if !(1..=MAX_DAYS).contains(&self.days) {
            let days = self.days;
            let detail = format!("{days} is out of range; it must be between 1 and {MAX_DAYS}");
            checks.add("/days", detail);
        }
        let detail = "must be a lower-case host name without a scheme, port or path, such as \
                      status.example.com";
        let is_valid = self.domain.as_deref().is_none_or(is_host_name);
        checks.require(is_valid, "/domain", detail);
        checks.0
    }

    fn check_components(&self, checks: &mut Checks) {
        let detail = "must list at least one component, such as {name: API, monitors: [docs]}";
        checks.require(!self.components.is_empty(), "/components", detail);
        checks.at_most("/components", self.components.len(), MAX_COMPONENTS);
        let mut names = Vec::new();
        for (n, component) in self.components.iter().enumerate().take(MAX_COMPONENTS) {
            let pointer = format!("/components/{n}/name");
            checks.line(&pointer, &component.name, 128);
            let name = component.name.trim().to_lowercase();
            let detail = "another component has this name; give each a unique name";
            checks.require(!names.contains(&name), &pointer, detail);
            names.push(name);
            let pointer = format!("/components/{n}/monitors");
            let detail = "must name at least one monitor";
            checks.require(!component.monitors.is_empty(), &pointer, detail);
            checks.distinct(&pointer, &component.monitors, MAX_MONITORS);
        }
        let total: usize = self.components.iter().map(|c| c.monitors.len()).sum();
        if total > MAX_MONITORS {
            let detail = format!("name {total} monitors in total; the limit is {MAX_MONITORS}");
            checks.add("/components", detail);
        }
    }
}

/// Returns whether `text` is a host name (RFC 1123, section 2.1) in lower case.
fn is_host_name(text: &str) -> bool {
    text.len() <= 253 && text.split('.').all(crate::checks::is_name)
}
