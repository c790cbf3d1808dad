//! The rules that decide the state of a widget. This module performs no I/O.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use mcp::Head;
use mcp::internal::{JsonText, WIDGET_TYPE, WidgetBody, WidgetRead, WidgetResource};
use model::internal::{Widget, WidgetState, phrase};
use model::target::MAX_URL_BYTES;
use model::{Class, Reason};
use url::Url;

use super::csp::Sources;
use super::exposure::Exposure;
use super::html::{self, Reference};

/// Maximum number of URLs that are examined in one widget.
const MAX_REFERENCES: usize = 256;
const PRIVATE: &str =
    "users cannot reach the asset's address; build the widget with its public https URL";

/// A fault, or the reason why something was not checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Finding {
    state: WidgetState,
    problem: String,
    is_transient: bool,
}

impl Finding {
    pub(super) fn broken(problem: impl Into<String>) -> Self {
        Self {
            state: WidgetState::Broken,
            problem: problem.into(),
            is_transient: false,
        }
    }

    fn transient(problem: String) -> Self {
        Self {
            is_transient: true,
            ..Self::broken(problem)
        }
    }

    pub(super) fn unchecked(problem: impl Into<String>) -> Self {
        Self {
            state: WidgetState::Unchecked,
            ..Self::broken(problem)
        }
    }

    pub(super) fn over_limit() -> Self {
        let problem =
            "assets beyond the check's limits were not requested; bundle them into fewer files";
        Self {
            state: WidgetState::Ok,
            ..Self::broken(problem)
        }
    }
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
    exposure: Exposure,
}

impl Policy {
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
        let problem =
            "the widget's policy blocks the asset; add its origin to _meta.ui.csp.resourceDomains";
        (!sources.allows(url, is_redirect)).then(|| Finding::broken(problem))
    }
}

/// A widget whose assets have yet to be requested.
#[derive(Debug)]
pub(super) struct Inspection {
    widget: Widget,
    pub(super) policy: Arc<Policy>,
    /// The assets that the policy allows, with preloaded modules last.
    pub(super) assets: Vec<Url>,
}

impl Inspection {
    /// Applies the rules that need no request.
    pub(super) fn new(resource: WidgetResource, exposure: Exposure) -> Self {
        let WidgetResource {
            tool,
            uri,
            read,
            csp,
        } = resource;
        let csp = csp.as_ref().map(JsonText::parse);
        let sources = |name: &str| Sources::read(&csp.as_ref()?[name]);
        let mut inspection = Self {
            widget: Widget {
                tool,
                uri,
                state: WidgetState::Ok,
                url: None,
                problem: String::new(),
                is_transient: false,
            },
            policy: Arc::new(Policy {
                sources: sources("resourceDomains"),
                exposure,
            }),
            assets: Vec::new(),
        };
        match document(read) {
            Ok(html) => inspection.add_assets(&html, sources("baseUriDomains").as_ref()),
            Err(finding) => inspection.record(finding, None),
        }
        inspection
    }

    fn add_assets(&mut self, html: &str, bases: Option<&Sources>) {
        let references = html::references(html, MAX_REFERENCES + 1);
        if references.len() > MAX_REFERENCES {
            self.record(Finding::over_limit(), None);
        }
        let is_usable = |url: &Url| {
            url.as_str().len() <= MAX_URL_BYTES
                && bases.is_none_or(|bases| bases.allows(url, false))
        };
        let mut base = None;
        let mut preloads = Vec::new();
        for reference in references.into_iter().take(MAX_REFERENCES) {
            match reference {
                Reference::Base(text) => base = resolve(&text, None).filter(is_usable),
                Reference::Asset(text) | Reference::Preload(text) if text.is_empty() => {}
                Reference::Preload(text) => preloads.push((text, base.clone())),
                Reference::Asset(text) => self.add_asset(&text, base.as_ref()),
            }
        }
        for (text, base) in preloads {
            self.add_asset(&text, base.as_ref());
        }
    }

    fn add_asset(&mut self, text: &str, base: Option<&Url>) {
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
            None => self.assets.push(url),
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
            widget.url = url
                .and_then(|url| url.split(['?', '#']).next())
                .map(str::to_owned);
        }
    }

    /// Adds the results of the requests, and returns the widget.
    pub(super) fn finish(mut self, fetched: &BTreeMap<Url, Fetched>) -> Widget {
        let mut results = self.assets.iter().filter_map(|url| fetched.get(url));
        let is_over_limit = |result: &Fetched| result.finding == Some(Finding::over_limit());
        if !self.assets.is_empty() && results.all(is_over_limit) {
            self.record(Finding::unchecked(Finding::over_limit().problem), None);
        }
        for url in std::mem::take(&mut self.assets) {
            let Some(result) = fetched.get(&url) else {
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
                self.record(finding.clone(), Some(url.as_str()));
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

/// Returns the HTML of a widget.
fn document(read: WidgetRead) -> Result<String, Finding> {
    let (media_type, body) = match read {
        WidgetRead::Content(media_type, body) => (media_type, body),
        WidgetRead::Failed(reason, status) => return Err(failed_read(reason, status)),
        WidgetRead::WrongScheme => {
            return Err(Finding::broken(
                "the URI does not start with ui://; correct the tool's _meta.ui.resourceUri",
            ));
        }
        WidgetRead::Unread => {
            return Err(Finding::unchecked(
                "the session ended or reached a limit before the widget was read; check the other widgets and the total timeout",
            ));
        }
    };
    if !media_type
        .replace(' ', "")
        .eq_ignore_ascii_case(WIDGET_TYPE)
    {
        return Err(Finding::broken(format!(
            "the resource has the wrong type; set its mimeType to {WIDGET_TYPE}"
        )));
    }
    let html = match body {
        WidgetBody::Text(text) => text,
        WidgetBody::Blob(mut blob) => {
            // Browsers decode Base64 with white space, and without padding.
            blob.retain(|character| !character.is_ascii_whitespace());
            let Ok(bytes) = STANDARD_NO_PAD.decode(blob.trim_end_matches('=')) else {
                return Err(Finding::broken(
                    "the resource's blob is not Base64; return the HTML as text",
                ));
            };
            String::from_utf8_lossy(&bytes).into_owned()
        }
    };
    if html.trim().is_empty() {
        return Err(Finding::broken(
            "the resource is empty; include the built HTML in the deploy",
        ));
    }
    Ok(html)
}

fn failed_read(reason: Reason, status: Option<u16>) -> Finding {
    let cause = phrase(reason, status);
    let is_transient = reason.is_timeout()
        || reason.class() == Class::Network
        || matches!(status, Some(408 | 500..))
        || matches!(
            reason,
            Reason::HttpConnClosed | Reason::HttpProtocol | Reason::McpSseNoResponse
        );
    if matches!(reason.class(), Class::Ours | Class::Refused)
        || matches!(reason, Reason::HttpBodyTooLarge | Reason::McpSessionLost)
    {
        Finding::unchecked(format!(
            "the resource was not read: {cause}; check the probe's access and size limits"
        ))
    } else if is_transient {
        Finding::transient(format!(
            "reading the resource failed: {cause}; check the server's log"
        ))
    } else {
        Finding::broken(format!(
            "reading the resource failed: {cause}; register it under this URI and deploy its HTML"
        ))
    }
}

/// Evaluates the final response for an asset.
pub(super) fn asset_response(head: &Head) -> Option<Finding> {
    let status = head.status.as_u16();
    let problem = |fix: &str| format!("the asset returns HTTP {status}; {fix}");
    if status == 429 || head.headers.contains_key("cf-mitigated") {
        return Some(Finding::unchecked(problem(
            "exempt the probe from the rate limit or bot filter",
        )));
    }
    match status {
        200..300 if head.media_type().as_deref() == Some("text/html") => Some(Finding::broken(
            "the asset returns an HTML page; deploy the file, or correct its URL",
        )),
        200..300 => None,
        408 | 500.. => Some(Finding::transient(problem(
            "check the server or CDN that hosts it",
        ))),
        _ => Some(Finding::broken(problem(
            "deploy the file and make it public, or correct its URL",
        ))),
    }
}

/// Evaluates a request for an asset that got no response.
pub(super) fn asset_failure(reason: Reason, exposure: Exposure) -> Finding {
    let cause = phrase(reason, None);
    let problem = |fix: &str| format!("the asset does not load: {cause}; {fix}");
    if reason == Reason::DnsBlockedAddr && exposure == Exposure::Public {
        Finding::broken(PRIVATE)
    } else if reason == Reason::DnsNoData {
        Finding::unchecked(
            "the asset's host has no address of the probe's family; probe over both IPv4 and IPv6",
        )
    } else if matches!(reason.class(), Class::Ours | Class::Refused) {
        Finding::unchecked(format!(
            "the asset was not checked: {cause}; probe from a host that may reach it"
        ))
    } else if reason == Reason::DnsNxdomain {
        Finding::broken(problem("correct its URL or its DNS record"))
    } else if matches!(
        reason,
        Reason::TlsCertExpired
            | Reason::TlsCertNotYetValid
            | Reason::TlsCertName
            | Reason::TlsCertUntrusted
    ) {
        Finding::broken(problem("replace the certificate of its host"))
    } else {
        Finding::transient(problem("check the server or CDN that hosts it"))
    }
}

#[cfg(test)]
mod tests {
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
            csp: Some(JsonText::new(
                &json!({ "resourceDomains": ["*"], "baseUriDomains": ["a.example"] }),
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
            with_base("a.example").assets[0].as_str(),
            "https://a.example/v1/a.css"
        );
        assert_eq!(with_base("b.example").widget.state, WidgetState::Broken);
    }

    #[test]
    fn network_failures_are_lasting_transient_or_unchecked() {
        for (reason, state, is_transient) in [
            (Reason::DnsBlockedAddr, WidgetState::Broken, false),
            (Reason::DnsNxdomain, WidgetState::Broken, false),
            (Reason::TlsCertName, WidgetState::Broken, false),
            (Reason::HttpTimeoutHeaders, WidgetState::Broken, true),
            (Reason::ProxyFailed, WidgetState::Unchecked, false),
        ] {
            let found = asset_failure(reason, Exposure::Public);
            assert_eq!(
                (found.state, found.is_transient),
                (state, is_transient),
                "{reason}"
            );
        }
    }
}
