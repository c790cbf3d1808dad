//! The validated URL of an MCP endpoint.

mod redirect;

use std::fmt;
use std::str::FromStr;

use url::Url;

/// Maximum length of a URL, in bytes. Common servers accept a request line of this length.
pub const MAX_URL_BYTES: usize = 2048;

/// An absolute `http` or `https` URL with a host and without user info or fragment.
///
/// Parsing follows the WHATWG URL standard. `http://2130706433/` and `http://0x7f.1/` are therefore
/// parsed as IP addresses, not as host names that could bypass the address policy.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TargetUrl(Url);

/// Advises a scheme only if that is all that `text` lacks.
fn without_scheme(text: &str, shown: String) -> TargetUrlError {
    let is_host = |host: &str| {
        host.chars()
            .all(|letter| letter.is_ascii_alphanumeric() || "-._[:]".contains(letter))
    };
    let is_fix = |url: Url| {
        url.host_str().is_some_and(is_host)
            && url.username().is_empty()
            && !url.path().starts_with("//")
    };

    if !text.starts_with('/') && Url::parse(&format!("https://{text}")).is_ok_and(is_fix) {
        TargetUrlError::NoScheme(shown)
    } else {
        TargetUrlError::Malformed(format!("`{shown}` does not start with https://"))
    }
}

/// The error for an invalid target URL.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TargetUrlError {
    /// The scheme is not `http` or `https`.
    #[error("url: scheme `{0}` is not supported; use https:// (or http:// for a private server)")]
    Scheme(String),
    /// The URL has no scheme.
    #[error("url: `{0}` has no scheme; use https://{0}")]
    NoScheme(String),
    /// The URL cannot be parsed.
    #[error("url: {0}; use a URL such as https://mcp.example.com/mcp")]
    Malformed(String),
    /// The URL contains a user name or password, which would end up in logs.
    #[error("url: remove the user name and password; send the credential in a header instead")]
    UserInfo,
    /// The URL is longer than [`MAX_URL_BYTES`].
    #[error("url: {0} bytes is too long; the limit is {MAX_URL_BYTES}")]
    TooLong(usize),
}

impl TargetUrl {
    /// Returns the parsed URL.
    #[must_use]
    pub const fn as_url(&self) -> &Url {
        &self.0
    }

    /// Returns whether the URL uses TLS.
    #[must_use]
    pub fn is_https(&self) -> bool {
        self.0.scheme() == "https"
    }

    /// Returns the origin, `scheme://host[:port]`. Request load is counted per origin.
    #[must_use]
    pub fn origin(&self) -> String {
        self.0.origin().ascii_serialization()
    }

    /// Returns the explicit port, or the scheme's default port.
    #[must_use]
    pub fn port(&self) -> u16 {
        // `http` and `https` always have a known port.
        self.0.port_or_known_default().unwrap_or(443)
    }
}

impl FromStr for TargetUrl {
    type Err = TargetUrlError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = input::text::trim(text);
        if text.len() > MAX_URL_BYTES {
            return Err(TargetUrlError::TooLong(text.len()));
        }
        // A zero-width joiner or non-joiner is part of the spelling in some scripts.
        let is_stray =
            |c: &char| input::text::is_invisible(*c) && !matches!(c, '\u{200c}' | '\u{200d}');
        if let Some(name) = text
            .chars()
            .find(is_stray)
            .and_then(input::text::describe_lookalike)
        {
            return Err(TargetUrlError::Malformed(format!("contains {name}")));
        }
        let shown = || crate::text::line(&masked(text), 120);
        let mut url = match Url::parse(text) {
            Ok(url) => url,
            Err(url::ParseError::RelativeUrlWithoutBase) => {
                return Err(without_scheme(text, shown()));
            }
            Err(error) => {
                return Err(TargetUrlError::Malformed(format!("`{}`: {error}", shown())));
            }
        };
        if !matches!(url.scheme(), "http" | "https") {
            // `mcp.example.com:443/mcp` parses as scheme `mcp.example.com`.
            return Err(
                if url.scheme().contains('.') || url.scheme() == "localhost" {
                    without_scheme(text, shown())
                } else {
                    TargetUrlError::Scheme(url.scheme().to_owned())
                },
            );
        }
        if !url.username().is_empty() || url.password().is_some() {
            return Err(TargetUrlError::UserInfo);
        }
        url.set_fragment(None);
        // Normalisation can lengthen a Unicode host name, and the stored URL must parse again
        // later.
        if url.as_str().len() > MAX_URL_BYTES {
            return Err(TargetUrlError::TooLong(url.as_str().len()));
        }
        Ok(Self(url))
    }
}

/// Masks the user info and the query string, which may contain credentials.
fn masked(text: &str) -> String {
    let text = mask_user_info(text);
    match text.split_once('?') {
        Some((base, query)) if !query.is_empty() => format!("{base}?…"),
        Some(_) | None => text,
    }
}

fn mask_user_info(text: &str) -> String {
    let authority = text
        .split(['/', '?', '#'])
        .rev()
        .find(|part| part.contains('@'));
    match authority.and_then(|part| part.rsplit_once('@').map(|(user, _)| (part, user))) {
        Some((part, user)) if !user.is_empty() => {
            text.replacen(part, &part.replacen(user, "***", 1), 1)
        }
        _ => text.to_owned(),
    }
}

impl fmt::Display for TargetUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.as_str())
    }
}

impl fmt::Debug for TargetUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TargetUrl({self})")
    }
}

impl serde::Serialize for TargetUrl {
    fn serialize<S: serde::Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_str(self.0.as_str())
    }
}

impl<'de> serde::Deserialize<'de> for TargetUrl {
    fn deserialize<D: serde::Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let text = std::borrow::Cow::<'de, str>::deserialize(input)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

impl schemars::JsonSchema for TargetUrl {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "TargetUrl".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({ "type": "string", "format": "uri", "maxLength": MAX_URL_BYTES })
    }
}

/// Returns whether `text` is exactly `host:port`.
#[must_use]
pub fn is_endpoint(text: &str) -> bool {
    let url: Result<TargetUrl, _> = format!("https://{text}/").parse();
    let has_port = text
        .rsplit_once(':')
        .is_some_and(|(_, port)| port.parse::<u16>().is_ok_and(|port| port > 0));
    has_port && url.is_ok() && !text.contains(['/', '@', '#', '?'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_normalised() {
        let table = [
            (
                "https://Mcp.Example.com/mcp#top",
                "https://mcp.example.com/mcp",
            ),
            ("http://2130706433/", "http://127.0.0.1/"),
            ("http://0x7f.1:80/x", "http://127.0.0.1/x"),
            ("https://[::1]:8443", "https://[::1]:8443/"),
            (
                "https://bücher.example/mcp",
                "https://xn--bcher-kva.example/mcp",
            ),
        ];
        for (given, parsed) in table {
            assert_eq!(given.parse::<TargetUrl>().unwrap().to_string(), parsed);
        }
    }

    #[test]
    fn errors_explain_how_to_fix_the_url() {
        let table = [
            (
                "ftp://x/",
                "url: scheme `ftp` is not supported; use https:// (or http:// for a private server)",
            ),
            (
                "stdio:server",
                "url: scheme `stdio` is not supported; use https:// (or http:// for a private server)",
            ),
            (
                "example.com/mcp",
                "url: `example.com/mcp` has no scheme; use https://example.com/mcp",
            ),
            (
                "mcp.example.com:443/mcp",
                "url: `mcp.example.com:443/mcp` has no scheme; use https://mcp.example.com:443/mcp",
            ),
            (
                "localhost:3000/mcp",
                "url: `localhost:3000/mcp` has no scheme; use https://localhost:3000/mcp",
            ),
            (
                "example.com/mcp?api_key=s3cret",
                "url: `example.com/mcp?…` has no scheme; use https://example.com/mcp?…",
            ),
            (
                "https//u:hunter2@x/",
                "url: `https//***@x/` does not start with https://; use a URL such as https://mcp.example.com/mcp",
            ),
            (
                "docs=https://x/",
                "url: `docs=https://x/` does not start with https://; use a URL such as https://mcp.example.com/mcp",
            ),
            (
                "u:hunter2@x",
                "url: scheme `u` is not supported; use https:// (or http:// for a private server)",
            ),
            (
                "https://u:hunter2@x:99999/",
                "url: `https://***@x:99999/`: invalid port number; use a URL such as https://mcp.example.com/mcp",
            ),
            (
                "https://u:p@x/",
                "url: remove the user name and password; send the credential in a header instead",
            ),
            (
                "https://",
                "url: `https://`: empty host; use a URL such as https://mcp.example.com/mcp",
            ),
            (
                "https://x:99999/",
                "url: `https://x:99999/`: invalid port number; use a URL such as https://mcp.example.com/mcp",
            ),
        ];
        for (given, message) in table {
            assert_eq!(
                given.parse::<TargetUrl>().unwrap_err().to_string(),
                message,
                "{given}"
            );
        }
        let long = format!("https://x/{}", "a".repeat(MAX_URL_BYTES));
        assert_eq!(
            long.parse::<TargetUrl>().unwrap_err().to_string(),
            "url: 2058 bytes is too long; the limit is 2048"
        );
    }

    #[test]
    fn endpoint_requires_exactly_host_and_port() {
        for good in ["127.0.0.1:7443", "[::1]:1", "mesh.example.com:443"] {
            assert!(is_endpoint(good), "{good}");
        }
        for bad in [
            "",
            "a",
            "a:",
            "a:0",
            "a:99999",
            "u@a:1",
            "a:1/x",
            "http://a:1",
        ] {
            assert!(!is_endpoint(bad), "{bad}");
        }
    }
}
