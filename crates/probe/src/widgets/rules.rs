//! The rules that decide the state of a widget. This module performs no I/O.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use mcp::{JsonText, WidgetNaming, WidgetResource};
use model::Widget;
use model::target::MAX_URL_BYTES;
use serde_json::Value;
use url::{Origin, Url};

use super::csp::Sources;
use super::document;
use super::exposure::Exposure;
use super::finding::{Finding, PRIVATE};
use super::html::{self, Loading, Reference};
use super::responses::CLAUDE_SANDBOXES;

/// Maximum number of URLs that are examined in one widget.
const MAX_REFERENCES: usize = 256;

/// A script or style sheet, and how the widget loads it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Asset {
    pub(super) url: Url,
    pub(super) loading: Loading,
}

/// The result of requesting an asset.
#[derive(Debug)]
pub(super) struct Fetched {
    /// The target of each redirect, including one that was not followed.
    pub(super) redirects: Vec<Url>,
    pub(super) finding: Option<Finding>,
}

/// Decides which URLs a widget can load.
#[derive(Debug)]
pub(super) struct Policy {
    /// `None` if `resourceDomains` is unknown.
    sources: Option<Sources>,
    /// The URLs that `<base>` may have. `None` allows any.
    bases: Option<Sources>,
    /// Whether the policy is that of `openai/widgetCSP`.
    is_openai: bool,
    exposure: Exposure,
}

impl Policy {
    /// Chooses the policy that the widget's hosts apply. `ui` is `None` if it could not be read.
    fn new(
        ui: Option<&Value>,
        openai_csp: Option<&Value>,
        has_openai_type: bool,
        exposure: Exposure,
    ) -> Self {
        let csp = ui.map(|ui| &ui["csp"]);
        let is_declared = csp.is_some_and(Value::is_object);
        let openai = |sources| Self {
            sources,
            bases: None,
            is_openai: true,
            exposure,
        };

        match openai_csp {
            Some(csp) if has_openai_type || !is_declared => {
                openai(Sources::read(&csp["resource_domains"]))
            }
            // The default policy for this type is not published.
            None if has_openai_type && !is_declared => openai(Sources::read(&Value::from(["*"]))),
            Some(_) | None => Self {
                sources: csp.and_then(|csp| Sources::read(&csp["resourceDomains"])),
                bases: csp.and_then(|csp| Sources::read(&csp["baseUriDomains"])),
                is_openai: false,
                exposure,
            },
        }
    }

    /// Returns the reason why `url` must not be requested, if there is one.
    pub(super) fn rejection(&self, url: &Url, is_redirect: bool) -> Option<Finding> {
        if self.exposure.excludes(url) {
            return Some(Finding::broken(PRIVATE));
        }
        if url.scheme() != "https" && (self.exposure == Exposure::Public || url.scheme() != "http")
        {
            return Some(Finding::broken(
                "browsers block an asset that does not use https; use an https URL",
            ));
        }
        let Some(sources) = &self.sources else {
            return Some(Finding::unchecked(
                "the widget's policy could not be read; return _meta.ui.csp with the content, with at most 256 domains",
            ));
        };
        let key = if self.is_openai {
            "resource_domains in openai/widgetCSP"
        } else {
            "_meta.ui.csp.resourceDomains"
        };
        (!sources.allows(url, is_redirect)).then(|| {
            Finding::broken(format!(
                "the widget's policy blocks the asset; add its origin to {key}"
            ))
        })
    }
}

/// A widget whose assets have yet to be requested.
#[derive(Debug)]
pub(super) struct Inspection {
    widget: Widget,
    pub(super) policy: Arc<Policy>,
    /// The assets that the policy allows, with preloaded modules last.
    pub(super) assets: Vec<Asset>,
}

impl Inspection {
    /// Applies the rules that need no request.
    pub(super) fn new(resource: WidgetResource, exposure: Exposure) -> Self {
        let naming = resource.naming;
        let ui = resource.ui.as_ref().map(JsonText::parse);
        let openai_csp = resource.openai_csp.as_ref().map(JsonText::parse);
        let has_openai_type = document::has_openai_type(&resource.read);
        let mut inspection = Self {
            widget: Widget {
                tool: resource.tool,
                uri: resource.uri,
                is_previous: naming == WidgetNaming::Previous,
                ..Widget::default()
            },
            policy: Arc::new(Policy::new(
                ui.as_ref(),
                openai_csp.as_ref(),
                has_openai_type,
                exposure,
            )),
            assets: Vec::new(),
        };

        match document::html(resource.read, naming) {
            Ok(html) => inspection.add_assets(&html),
            Err(finding) => inspection.record(finding, None),
        }

        let needs_openai_policy =
            inspection.policy.is_openai && ui.is_some() && !inspection.assets.is_empty();
        inspection.widget.is_chatgpt_only = match naming {
            WidgetNaming::Standard => has_openai_type || needs_openai_policy,
            WidgetNaming::OpenAi => true,
            WidgetNaming::OpenAiVariant | WidgetNaming::Previous => false,
        };

        // Some servers send Claude another domain, so this is not a fault.
        let domain = ui.as_ref().and_then(|ui| ui["domain"].as_str());
        if naming == WidgetNaming::Standard
            && domain.is_some_and(|domain| !domain.ends_with(CLAUDE_SANDBOXES))
        {
            let note = format!(
                "Claude rejects this _meta.ui.domain; check that the server sends Claude a name that ends in {CLAUDE_SANDBOXES}, or none"
            );
            inspection.record(Finding::note(note), None);
        }
        inspection
    }

    pub(super) const fn is_previous(&self) -> bool {
        self.widget.is_previous
    }

    fn add_assets(&mut self, html: &str) {
        let policy = Arc::clone(&self.policy);
        let references = html::references(html, MAX_REFERENCES + 1);
        if references.len() > MAX_REFERENCES {
            self.record(Finding::over_limit(), None);
        }
        let is_usable = |url: &Url| {
            url.as_str().len() <= MAX_URL_BYTES
                && policy
                    .bases
                    .as_ref()
                    .is_none_or(|bases| bases.allows(url, false))
        };
        let mut base = None;
        let mut preloads = Vec::new();
        for reference in references.into_iter().take(MAX_REFERENCES) {
            match reference {
                Reference::Base(text) => base = resolve(&text, None).filter(is_usable),
                Reference::Asset(text, _) | Reference::Preload(text) if text.is_empty() => {}
                Reference::Preload(text) => preloads.push((text, base.clone())),
                Reference::Asset(text, loading) => self.add_asset(&text, loading, base.as_ref()),
            }
        }
        for (text, base) in preloads {
            self.add_asset(&text, Loading::MODULE, base.as_ref());
        }
    }

    fn add_asset(&mut self, text: &str, loading: Loading, base: Option<&Url>) {
        let Some(url) = resolve(text, base) else {
            let problem = "the asset's URL is relative or invalid, and a widget has no origin; use an absolute URL, or inline the asset";
            let text = text.split(['?', '#']).next().unwrap_or_default();
            // An invalid URL may still have user information.
            let location = if text.contains("//") {
                text.rsplit('@').next()
            } else {
                Some(text)
            };
            return self.record(Finding::broken(problem), location);
        };
        if matches!(url.scheme(), "data" | "blob") {
            return;
        }
        if url.as_str().len() > MAX_URL_BYTES {
            return self.record(Finding::over_limit(), None);
        }
        match self.policy.rejection(&url, false) {
            Some(finding) => self.record(finding, Some(url.as_str())),
            None => self.assets.push(Asset { url, loading }),
        }
    }

    /// Records a finding if it is the worst so far. A lasting fault is worse than a transient one.
    fn record(&mut self, finding: Finding, url: Option<&str>) {
        let widget = &mut self.widget;
        if widget.problem.is_empty()
            || (finding.state, !finding.is_transient) > (widget.state, !widget.is_transient)
        {
            widget.state = finding.state;
            widget.problem = finding.problem;
            widget.is_transient = finding.is_transient;
            widget.is_external = finding.is_external;
            widget.url = url
                .and_then(|url| url.split(['?', '#']).next())
                .map(str::to_owned);
        }
    }

    /// Adds the results of the requests, and returns the widget.
    pub(super) fn finish(mut self, fetched: &BTreeMap<Asset, Fetched>, server: &Origin) -> Widget {
        let external = Vec::from_iter(
            self.assets
                .iter()
                .filter(|asset| asset.url.origin() != *server),
        );
        if !external.is_empty() {
            let mut hasher = DefaultHasher::new();
            external.hash(&mut hasher);
            self.widget.external_assets = Some(format!("{:016x}", hasher.finish()));
        }

        let mut results = self.assets.iter().filter_map(|asset| fetched.get(asset));
        let is_over_limit = |result: &Fetched| result.finding == Some(Finding::over_limit());
        if !self.assets.is_empty() && results.all(is_over_limit) {
            self.record(Finding::unchecked(Finding::over_limit().problem), None);
        }
        for asset in std::mem::take(&mut self.assets) {
            let Some(result) = fetched.get(&asset) else {
                self.record(Finding::over_limit(), None);
                continue;
            };
            let rejected = result
                .redirects
                .iter()
                .find_map(|to| Some((self.policy.rejection(to, true)?, to)));
            if let Some((mut finding, to)) = rejected {
                finding.problem.insert_str(0, "after a redirect, ");
                self.record(finding, Some(to.as_str()));
            } else if let Some(finding) = &result.finding {
                let is_external = asset.url.origin() != *server;
                self.record(
                    Finding {
                        is_external,
                        ..finding.clone()
                    },
                    Some(asset.url.as_str()),
                );
            }
        }
        self.widget
    }
}

/// Returns the absolute URL, without user information and fragment.
pub(super) fn resolve(text: &str, base: Option<&Url>) -> Option<Url> {
    let mut url = match base {
        Some(base) => base.join(text).ok()?,
        None if text.starts_with("//") => Url::parse(&format!("https:{text}")).ok()?,
        None => Url::parse(text).ok()?,
    };
    // These fail only for a URL that cannot have user information.
    let _ = url.set_password(None);
    let _ = url.set_username("");
    url.set_fragment(None);
    Some(url)
}

#[cfg(test)]
mod tests {
    use mcp::{WidgetBody, WidgetRead};
    use model::WidgetState;
    use serde_json::json;

    use super::*;

    fn inspect(html: &str) -> Inspection {
        let resource = WidgetResource {
            tool: "map".to_owned(),
            uri: "ui://map".to_owned(),
            read: WidgetRead::Content(
                "Text/HTML; profile=mcp-app".to_owned(),
                WidgetBody::Text(html.to_owned()),
            ),
            naming: WidgetNaming::Standard,
            openai_csp: None,
            ui: Some(JsonText::new(
                &json!({ "csp": { "resourceDomains": ["*"], "baseUriDomains": ["a.example"] } }),
            )),
        };
        Inspection::new(resource, Exposure::Public)
    }

    #[test]
    fn public_server_needs_public_https_assets() {
        for origin in [
            "https://localhost:5173",
            "//app.localhost.",
            "https://10.0.0.1",
            "https://[::1]",
            "http://a.example",
            "file://",
        ] {
            let found = inspect(&format!("<script src='{origin}/a.js'></script>"));
            assert_eq!(found.widget.state, WidgetState::Broken, "{origin}");
            assert!(found.assets.is_empty());
        }
    }

    #[test]
    fn relative_url_needs_an_allowed_base() {
        let with_base = |host| {
            inspect(&format!(
                "<base href='//{host}/v1/'><link rel=stylesheet href=a.css>"
            ))
        };
        assert_eq!(
            with_base("a.example").assets[0].url.as_str(),
            "https://a.example/v1/a.css"
        );
        assert_eq!(with_base("b.example").widget.state, WidgetState::Broken);
    }
}
