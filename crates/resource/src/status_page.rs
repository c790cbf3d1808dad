//! Public status pages.

use std::collections::BTreeMap;

use model::MonitorId;
use model::monitor::{FieldError, is_id};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use url::Url;

use crate::Logo;
use crate::checks::{Checks, MAX_MONITORS};

const MAX_COMPONENTS: usize = 100;
const MAX_REGIONS: usize = 64;
const MAX_DAYS: u16 = 365;
/// Keeps the response header within the 4 KiB that proxies commonly allow.
const MAX_ANCESTORS: usize = 16;
const MAX_ORIGIN_BYTES: usize = 128;

/// A public page that shows the state and history of some monitors under public names.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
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
    /// Text below the title: one line of at most 500 characters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The `http` or `https` URL of your website.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<String>,
    /// A PNG, JPEG or WebP image of at most 32 KiB, as a base64 `data:` URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logo: Option<String>,
    /// The origins that may embed the page, such as `https://www.example.com`. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub frame_ancestors: Vec<String>,
}

/// A part of a service on a status page. It shows the worst verdict of its monitors.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ComponentSpec {
    /// Public name, at most 128 characters. It must be unique on the page.
    pub name: String,
    /// The monitors behind the component. Their names are never shown.
    pub monitors: Vec<MonitorId>,
    /// Text below the name: one line of at most 200 characters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The heading under which the component is listed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
}

impl ComponentSpec {
    /// Creates a component without a description or a group.
    #[must_use]
    pub const fn new(name: String, monitors: Vec<MonitorId>) -> Self {
        Self {
            name,
            monitors,
            description: None,
            group: None,
        }
    }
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
            description: None,
            link: None,
            logo: None,
            frame_ancestors: Vec::new(),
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
        self.check_appearance(&mut checks);
        self.check_ancestors(&mut checks);
        checks.0
    }

    fn check_appearance(&self, checks: &mut Checks) {
        let mut line = |pointer: &str, text: &Option<String>, max| {
            if let Some(text) = text {
                checks.line(pointer, text, max);
            }
        };
        line("/description", &self.description, 500);
        line("/link", &self.link, 500);
        for (n, component) in self.components.iter().enumerate() {
            line(
                &format!("/components/{n}/description"),
                &component.description,
                200,
            );
            line(&format!("/components/{n}/group"), &component.group, 128);
        }
        let is_website =
            |url: Url| matches!(url.scheme(), "http" | "https") && !url.authority().contains('@');
        let is_valid = self
            .link
            .as_ref()
            .is_none_or(|it| Url::parse(it).is_ok_and(is_website));
        checks.require(
            is_valid,
            "/link",
            "must be an http or https URL without a login, such as https://example.com",
        );
        if let Some(Err(problem)) = self.logo.as_deref().map(Logo::from_url) {
            checks.add("/logo", problem);
        }
    }

    fn check_ancestors(&self, checks: &mut Checks) {
        let detail = format!(
            "has more than {MAX_ANCESTORS} origins; use a wildcard such as https://*.example.com"
        );
        checks.require(
            self.frame_ancestors.len() <= MAX_ANCESTORS,
            "/frame_ancestors",
            &detail,
        );
        for (n, origin) in self.frame_ancestors.iter().enumerate() {
            let detail = "must be an origin without a path, such as https://www.example.com or https://*.example.com";
            checks.require(is_origin(origin), &format!("/frame_ancestors/{n}"), detail);
        }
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

/// Accepts only a `host-source` of Content Security Policy, so that a value cannot add a directive.
fn is_origin(text: &str) -> bool {
    let Some(("http" | "https", rest)) = text.split_once("://") else {
        return false;
    };
    let rest = rest.strip_suffix('/').unwrap_or(rest);
    let rest = rest.strip_prefix("*.").unwrap_or(rest);
    text.len() <= MAX_ORIGIN_BYTES
        && rest
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || ".-:".contains(c))
        && Url::parse(&format!("https://{rest}")).is_ok()
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use serde_json::json;

    use super::*;
    use crate::{Kind, Spec};

    #[test]
    fn rejects_what_could_run_a_script_or_is_too_large() {
        let as_png = |bytes: &[u8]| format!("data:image/png;base64,{}", STANDARD.encode(bytes));
        for (field, value) in [
            ("logo", as_png(b"<svg onload='alert(1)'/>")),
            ("logo", as_png(&b"\x89PNG\r\n\x1a\n".repeat(4097))),
            ("logo", "https://example.com/logo.png".to_owned()),
            ("link", "javascript:alert(1)".to_owned()),
            ("link", "https://user:secret@example.com".to_owned()),
        ] {
            let page = json!({ "title": "Status", "components": [{ "name": "API", "monitors": ["docs"] }], field: value });
            assert_eq!(
                Spec::read(Kind::StatusPage, page).unwrap_err()[0].pointer,
                format!("/{field}")
            );
        }
    }

    #[test]
    fn an_ancestor_is_exactly_one_origin() {
        for good in [
            "https://a.example",
            "https://*.a.example/",
            "http://localhost:3000",
        ] {
            assert!(is_origin(good), "{good}");
        }
        for bad in [
            "*",
            "https://*",
            "https://",
            "a.example",
            "https://a.example/x",
            "https://a.example;sandbox",
            "https://a.example *",
            "https://a.example\n",
            "https://a:b",
        ] {
            assert!(!is_origin(bad), "{bad}");
        }
    }
}
