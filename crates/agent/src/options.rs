//! Parses the settings that are given as strings or in separate files.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use dial::{Proxy, ProxyError};
use parallax_agent::{LinkProxy, Peering, ProbeProxy, Token, TokenError};

#[derive(Debug, Clone, clap::Args)]
pub(super) struct ProbeProxyArgs {
    /// HTTP proxy for probes, canaries and authorization servers, such as `http://host:3128`. `env`
    /// uses `https_proxy`, `http_proxy` and `no_proxy`
    #[arg(
        long,
        env = "PARALLAX_PROBE_PROXY",
        value_name = "URL",
        hide_env_values = true
    )]
    #[arg(help_heading = "Network")]
    probe_proxy: Option<String>,
    /// File containing the proxy URL. Use this instead of --probe-proxy if the URL has a password
    #[arg(long, env = "PARALLAX_PROBE_PROXY_FILE", value_name = "FILE")]
    #[arg(help_heading = "Network")]
    probe_proxy_file: Option<OsString>,
}

impl ProbeProxyArgs {
    pub(super) fn probe_proxy(&self) -> Result<Option<ProbeProxy>, String> {
        let file = self.probe_proxy_file.as_deref().map(Path::new);
        ProbeProxy::from_settings(self.probe_proxy.as_deref(), file)
    }
}

/// Combines `peer-listen` and `no-peers` into a peering mode.
pub(super) fn peering(listen: Option<&str>, is_off: bool) -> Result<Peering, String> {
    match listen.filter(|text| !text.is_empty()) {
        None if is_off => Ok(Peering::Off),
        None => Ok(Peering::Watch),
        Some(_) if is_off => {
            Err("no-peers: cannot be combined with peer-listen; set only one".to_owned())
        }
        Some(text) => text.parse().map(Peering::Listen).map_err(|_| {
            let excerpt = model::text::line(text, 64);
            format!(
                "peer-listen: `{excerpt}` is not a valid address; use IP:port, such as \
                 0.0.0.0:7444"
            )
        }),
    }
}

/// Reads the enrolment token from a file or from `PARALLAX_TOKEN`. It is never accepted on the
/// command line, which other users can read. The file may be missing once the agent is enrolled.
pub(super) fn token(file: Option<OsString>, is_enrolled: bool) -> Result<Option<Token>, String> {
    let text = match file.filter(|file| !file.is_empty()).map(PathBuf::from) {
        Some(file) => match input::file::secret(&file) {
            Err(error) if is_enrolled && error.kind() == ErrorKind::NotFound => String::new(),
            text => text.map_err(|error| format!("token-file: {}: {error}", file.display()))?,
        },
        None => std::env::var("PARALLAX_TOKEN").unwrap_or_default(),
    };
    let text = input::text::trim(&text);
    if text.is_empty() {
        return Ok(None);
    }
    let token: Result<Token, TokenError> = text.parse();
    token.map(Some).map_err(|error| error.to_string())
}

/// Reads the proxy for the link to the coordinator. Errors never include the URL, because it may
/// contain a password.
pub(super) fn link_proxy(
    url: Option<String>,
    file: Option<OsString>,
) -> Result<Option<LinkProxy>, String> {
    let url = url.filter(|url| !url.trim().is_empty());
    let file = file.filter(|file| !file.is_empty()).map(PathBuf::from);
    match (url, file) {
        (None, None) => Ok(None),
        (Some(_), Some(_)) => {
            Err("link-proxy: cannot be combined with link-proxy-file; set only one".to_owned())
        }
        (Some(url), None) => {
            let proxy: Result<Proxy, ProxyError> = url.parse();
            let proxy = proxy.map_err(|problem| format!("link-proxy: {problem}"))?;
            Ok(Some(LinkProxy::new(proxy)))
        }
        (None, Some(file)) => LinkProxy::open(file).map(Some),
    }
}

/// Parses the contact address. An empty value selects the default, as for every variable.
pub(super) fn contact(text: &str) -> Result<probe::Contact, String> {
    if text.is_empty() {
        return Ok(probe::Contact::default());
    }
    let contact: Result<_, probe::ContactError> = text.parse();
    contact.map_err(|error| error.to_string())
}

/// Parses a duration such as `36h` or `7d`.
pub(super) fn spool_age(text: &str) -> Result<Duration, String> {
    input::duration::parse(text).map_err(|error| format!("spool-age: {error}"))
}

/// Removes empty values, because an empty environment variable counts as unset.
pub(super) fn non_empty(texts: Vec<String>) -> Vec<String> {
    texts.into_iter().filter(|text| !text.is_empty()).collect()
}

pub(super) fn parse<T: FromStr>(
    texts: Vec<String>,
    problem: impl Fn(&str, T::Err) -> String,
) -> Result<Vec<T>, String> {
    let excerpt = |text: &str| model::text::line(text, 64);
    let parsed = non_empty(texts).into_iter();
    parsed
        .map(|text| {
            text.parse()
                .map_err(|error| problem(&excerpt(&text), error))
        })
        .collect()
}
