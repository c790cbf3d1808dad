//! The well-known URLs of metadata, and the canonical URL of a target (RFC 9728 §3.1, RFC 8414
//! §3.1, OpenID Connect Discovery §4, RFC 8707 §2).

use url::{Host, Url};

/// Where a URL of protected resource metadata came from. This determines which `resource` values
/// are valid in the document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// The `resource_metadata` parameter of the challenge.
    Challenge,
    /// The well-known URL for the target's path.
    Path,
    /// The well-known URL for the target's host.
    Root,
}

/// Returns the canonical URI of an MCP server, for the `resource` parameter. The fragment and the
/// query are removed, because a query may contain secrets.
#[must_use]
pub fn canonical(target: &Url) -> String {
    let bare = without_query(target);
    match bare.path() {
        "/" => bare.as_str().trim_end_matches('/').to_owned(),
        _ => bare.into(),
    }
}

/// Returns the candidate URLs of a target's protected resource metadata, in order and without
/// duplicates: `named`, which is the URL from the challenge, and then the well-known URLs.
#[must_use]
pub fn of_resource(target: &Url, named: Option<&Url>) -> Vec<(Origin, Url)> {
    let mut candidates = Vec::with_capacity(3);
    candidates.extend(named.map(|url| (Origin::Challenge, url.clone())));
    let suffix = match target.path() {
        "/" => None,
        path => Some(path),
    };
    const WELL_KNOWN: &str = "/.well-known/oauth-protected-resource";
    if let Some(path) = suffix {
        let url = at(target, &format!("{WELL_KNOWN}{path}"));
        candidates.push((Origin::Path, url));
    }
    candidates.push((Origin::Root, at(target, WELL_KNOWN)));
    let mut seen: Vec<Url> = Vec::with_capacity(3);
    candidates.retain(|(_, url)| {
        let is_new = !seen.contains(url);
        seen.push(url.clone());
        is_new
    });
    candidates
}

/// Returns the candidate URLs of an issuer's metadata, in the order in which to try them.
#[must_use]
pub(crate) fn of_server(issuer: &Url) -> Vec<Url> {
    const OAUTH: &str = "/.well-known/oauth-authorization-server";
    const OPENID: &str = "/.well-known/openid-configuration";
    let path = issuer.path().trim_end_matches('/');
    if path.is_empty() {
        return vec![at(issuer, OAUTH), at(issuer, OPENID)];
    }
    vec![
        at(issuer, &format!("{OAUTH}{path}")),
        at(issuer, &format!("{OPENID}{path}")),
        at(issuer, &format!("{path}{OPENID}")),
    ]
}

/// Returns `true` if traffic to the URL cannot be read in transit: it uses https, or http to
/// loopback, which RFC 8252 §8.3 allows.
#[must_use]
pub fn is_secure_transport(url: &Url) -> bool {
    let is_loopback = match url.host() {
        Some(Host::Domain(name)) => name == "localhost" || name.ends_with(".localhost"),
        Some(Host::Ipv4(ip)) => ip.is_loopback(),
        Some(Host::Ipv6(ip)) => ip.is_loopback(),
        None => false,
    };
    match url.scheme() {
        "https" => true,
        "http" => is_loopback,
        _ => false,
    }
}

/// Formats a URL for display: without user info, query and fragment, and escaped and truncated.
#[must_use]
pub fn shown(url: &Url) -> String {
    let mut bare = without_query(url);
    // These calls fail only for a URL without a host, which has no credentials to remove.
    let _ = bare.set_username("");
    let _ = bare.set_password(None);
    model::text::line(bare.as_str(), 200)
}

pub(crate) fn without_query(url: &Url) -> Url {
    let mut bare = url.clone();
    bare.set_query(None);
    bare.set_fragment(None);
    bare
}

fn at(url: &Url, path: &str) -> Url {
    let mut there = without_query(url);
    there.set_path(path);
    there
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn urls(candidates: &[Url]) -> Vec<&str> {
        candidates.iter().map(Url::as_str).collect()
    }

    /// The examples of RFC 9728 §3.1 and of 2025-11-25 basic/authorization.
    #[test]
    fn lists_resource_metadata_urls_in_order() {
        let target = "https://example.com/public/mcp?key=x".parse().unwrap();
        let named = "https://meta.example.com/custom.json".parse().unwrap();
        let candidates = of_resource(&target, Some(&named));
        let kinds: Vec<Origin> = candidates.iter().map(|(origin, _)| *origin).collect();
        let found: Vec<Url> = candidates.into_iter().map(|(_, url)| url).collect();
        assert_eq!(
            urls(&found),
            [
                "https://meta.example.com/custom.json",
                "https://example.com/.well-known/oauth-protected-resource/public/mcp",
                "https://example.com/.well-known/oauth-protected-resource",
            ]
        );
        assert_eq!(kinds, [Origin::Challenge, Origin::Path, Origin::Root]);
        let root = "https://example.com/".parse().unwrap();
        assert_eq!(of_resource(&root, None).len(), 1);
        // A well-known URL is listed once even if the challenge names it too.
        let named = "https://example.com/.well-known/oauth-protected-resource".parse();
        assert_eq!(of_resource(&root, named.ok().as_ref()).len(), 1);
    }

    /// The lists of 2025-11-25 basic/authorization#authorization-server-metadata-discovery.
    #[test]
    fn lists_server_metadata_urls_in_order() {
        let tenant = "https://auth.example.com/tenant1".parse().unwrap();
        assert_eq!(
            urls(&of_server(&tenant)),
            [
                "https://auth.example.com/.well-known/oauth-authorization-server/tenant1",
                "https://auth.example.com/.well-known/openid-configuration/tenant1",
                "https://auth.example.com/tenant1/.well-known/openid-configuration",
            ]
        );
        for issuer in ["https://auth.example.com", "https://auth.example.com/"] {
            assert_eq!(
                urls(&of_server(&issuer.parse().unwrap())),
                [
                    "https://auth.example.com/.well-known/oauth-authorization-server",
                    "https://auth.example.com/.well-known/openid-configuration",
                ]
            );
        }
    }

    #[test]
    fn the_canonical_uri_has_neither_query_nor_fragment() {
        let table = [
            (
                "https://MCP.example.com/mcp?key=x#y",
                "https://mcp.example.com/mcp",
            ),
            ("https://mcp.example.com", "https://mcp.example.com"),
            (
                "https://mcp.example.com:8443",
                "https://mcp.example.com:8443",
            ),
            (
                "https://mcp.example.com/server/mcp",
                "https://mcp.example.com/server/mcp",
            ),
        ];
        for (given, canonical_uri) in table {
            assert_eq!(canonical(&given.parse().unwrap()), canonical_uri);
        }
    }

    #[test]
    fn only_https_and_loopback_are_secure() {
        for (url, is_secure) in [
            ("https://a/", true),
            ("http://a/", false),
            ("http://localhost:1/", true),
            ("http://127.9.9.9/", true),
            ("http://[::1]/", true),
            ("http://10.0.0.1/", false),
            ("http://localhost.example.com/", false),
            ("ftp://localhost/", false),
        ] {
            assert_eq!(
                is_secure_transport(&url.parse().unwrap()),
                is_secure,
                "{url}"
            );
        }
        let url = "https://u:p@h/a?key=x#f".parse().unwrap();
        assert_eq!(shown(&url), "https://h/a");
    }

    proptest! {
        #[test]
        fn well_known_urls_have_the_target_origin(path in "[ -~]{0,40}") {
            let mut target: Url = "https://example.com/".parse().unwrap();
            target.set_path(&path);
            for (_, url) in of_resource(&target, None) {
                prop_assert_eq!(url.origin(), target.origin());
                prop_assert!(url.query().is_none());
            }
            for url in of_server(&target) {
                prop_assert_eq!(url.origin(), target.origin());
            }
        }
    }
}
