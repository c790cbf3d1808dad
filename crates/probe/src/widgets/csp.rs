//! Matches URLs against the sources of a content security policy (CSP Level 3, §6.7.2).

use model::target::MAX_URL_BYTES;
use serde_json::Value;
use url::Url;

/// Maximum number of sources in a list that is evaluated.
const MAX_SOURCES: usize = 256;

/// A list of sources, such as `resourceDomains`. An empty list allows nothing.
#[derive(Debug)]
pub(super) struct Sources(Vec<String>);

impl Sources {
    /// Reads a JSON array. Returns `None` if it is too long to evaluate.
    pub(super) fn read(list: &Value) -> Option<Self> {
        let list = list.as_array().map_or(&[][..], Vec::as_slice);
        let sources = list
            .iter()
            .filter_map(Value::as_str)
            .filter(|source| source.len() <= MAX_URL_BYTES);
        (list.len() <= MAX_SOURCES).then(|| Self(sources.map(str::to_owned).collect()))
    }

    /// Returns whether a source matches. Paths do not count after a redirect.
    pub(super) fn allows(&self, url: &Url, is_redirect: bool) -> bool {
        self.0
            .iter()
            .any(|source| matches_source(source.trim(), url, is_redirect))
    }
}

/// Matches an `http` or `https` URL.
fn matches_source(source: &str, url: &Url, is_redirect: bool) -> bool {
    let matches_scheme = |scheme: &str| {
        scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case(url.scheme())
    };
    if source == "*" || source.strip_suffix(':').is_some_and(matches_scheme) {
        return true;
    }
    let (scheme, rest) = source.split_once("://").unwrap_or(("http", source));
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let (host, matches_port) = match authority.rsplit_once(':') {
        Some((host, "*")) => (host, true),
        Some((host, port)) => (
            host,
            port.parse::<u16>().ok() == url.port_or_known_default(),
        ),
        None => (authority, url.port().is_none()),
    };
    let host = host.to_ascii_lowercase();
    let actual = url.host_str().unwrap_or_default();
    let matches_host =
        host == "*" || host == actual || (host.starts_with("*.") && actual.ends_with(&host[1..]));
    let matches_path = || {
        if path.is_empty() || path.ends_with('/') {
            decoded(url.path()).starts_with(&decoded(path))
        } else {
            decoded(url.path()) == decoded(path)
        }
    };
    matches_scheme(scheme) && matches_host && matches_port && (is_redirect || matches_path())
}

fn decoded(path: &str) -> Vec<u8> {
    percent_encoding::percent_decode_str(path).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_sources_as_the_specification_defines() {
        let url = Url::parse("https://cdn.a.example/js/app.js?v=1").unwrap();
        for (source, directly, after_redirect) in [
            ("*", true, true),
            ("https:", true, true),
            ("CDN.a.example", true, true),
            ("http://cdn.a.example", true, true),
            ("https://*.example:*", true, true),
            ("https://cdn.a.example:443/js/", true, true),
            ("https://cdn.a.example/js/%61pp.js", true, true),
            ("https://cdn.a.example/js", false, true),
            ("https://cdn.a.example:8443", false, false),
            ("https://*.cdn.a.example", false, false),
            ("https://a.example", false, false),
            ("ftp://cdn.a.example", false, false),
            ("", false, false),
        ] {
            assert_eq!(matches_source(source, &url, false), directly, "{source}");
            assert_eq!(
                matches_source(source, &url, true),
                after_redirect,
                "{source}"
            );
        }
    }
}
