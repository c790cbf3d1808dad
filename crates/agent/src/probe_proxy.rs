//! The proxy for probes, and the hint for an agent that may need one.

use std::path::Path;

use dial::{Dialer, EgressProxy};
use model::Report;
use probe::ignored_proxy_variable;

/// An HTTP proxy for probes, canaries and requests to authorization servers.
#[derive(Debug, Clone)]
pub struct ProbeProxy(pub(crate) EgressProxy);

impl ProbeProxy {
    /// Reads the settings `probe-proxy`, which is a URL or `env`, and `probe-proxy-file`. Returns
    /// `None` if both are empty, or for the value `none`.
    ///
    /// # Errors
    /// Names the invalid setting and the fix. The message omits the URL, which may have a password.
    pub fn from_settings(url: Option<&str>, file: Option<&Path>) -> Result<Option<Self>, String> {
        let url = url.filter(|url| !matches!(url.trim(), "" | "none"));
        let file = file.filter(|file| !file.as_os_str().is_empty());
        let proxy = match (url, file) {
            (None, None) => return Ok(None),
            (Some(_), Some(_)) => Err(
                "probe-proxy: cannot be combined with probe-proxy-file; set only one".to_owned(),
            ),
            (Some(url), None) => {
                Self::parse(url).map_err(|problem| format!("probe-proxy: {problem}"))
            }
            (None, Some(file)) => input::file::secret(file)
                .map_err(|error| error.to_string())
                .and_then(|text| Self::parse(&text))
                .map_err(|problem| format!("probe-proxy-file: {}: {problem}", file.display())),
        };
        proxy.map(Some)
    }

    /// Parses a proxy's URL, or `env` for the usual variables.
    ///
    /// # Errors
    /// Returns the problem and its fix, without the URL.
    pub fn parse(text: &str) -> Result<Self, String> {
        EgressProxy::parse(text, |name| std::env::var(name).ok()).map(Self)
    }

    /// Returns a dialer whose probes and OAuth requests use this proxy.
    #[must_use]
    pub fn attach(&self, dialer: Dialer) -> Dialer {
        self.0.attach(dialer)
    }
}

/// Adds a hint to the report of a probe that may have failed because it did not use a proxy.
pub(crate) fn add_hint(report: &mut Report) {
    if let Some(variable) = ignored_proxy_variable(report) {
        let hint = format!("; the agent ignores {variable} without --probe-proxy env");
        report.summary += &hint;
        let failed = report.steps.iter_mut().filter(|step| step.reason.is_some());
        for detail in failed.filter_map(|step| step.detail.as_mut()) {
            detail.push_str(&hint);
        }
    }
}
