//! Parses the address and credentials of an HTTP proxy.

pub(crate) mod environment;

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use url::{Host, Url};

/// The maximum length of a proxy URL.
const MAX_BYTES: usize = 2048;

/// An HTTP proxy that opens tunnels (`CONNECT`, RFC 9110 §9.3.6).
///
/// The format is `http://[user:password@]host[:port]`. The scheme is optional, and the default port
/// is 80. Special characters in the credentials must be percent-encoded. `Display` and `Debug` omit
/// the credentials.
#[derive(Clone, PartialEq, Eq)]
pub struct Proxy {
    pub(crate) host: Host<String>,
    pub(crate) port: u16,
    /// The value of `Proxy-Authorization`.
    pub(crate) authorization: Option<String>,
}

/// A string that is not a valid [`Proxy`]. The message omits the input, which may contain a
/// password. The caller should prefix it with the name of the setting.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProxyError {
    /// The proxy URL uses `https://`.
    #[error(
        "https:// proxies are not supported; use the proxy's http:// port (https requests stay encrypted inside the tunnel)"
    )]
    Https,
    /// The proxy URL uses SOCKS.
    #[error("SOCKS proxies are not supported; use an HTTP proxy, such as http://host:port")]
    Socks,
    /// The string is not a proxy URL.
    #[error("invalid proxy URL: {0}; use the form http://proxy.example.com:3128")]
    Malformed(&'static str),
    /// The credentials contain a character that RFC 7617 §2 forbids.
    #[error(
        "the user name or password contains a character that Basic authentication does not allow; use other proxy credentials"
    )]
    Credentials,
}

impl FromStr for Proxy {
    type Err = ProxyError;

    fn from_str(text: &str) -> Result<Self, ProxyError> {
        let text = text.trim();
        if text.len() > MAX_BYTES {
            return Err(ProxyError::Malformed("it is longer than 2048 bytes"));
        }
        let (scheme, rest) = text.split_once("://").unwrap_or(("http", text));
        match scheme.to_ascii_lowercase().as_str() {
            "http" => {}
            "https" => return Err(ProxyError::Https),
            socks if socks.starts_with("socks") => return Err(ProxyError::Socks),
            _ => return Err(ProxyError::Malformed("its scheme is not http")),
        }
        let url = Url::parse(&format!("http://{rest}"))
            .map_err(|_| ProxyError::Malformed("the host or port is invalid"))?;
        if !matches!(url.path(), "" | "/") || url.query().is_some() || url.fragment().is_some() {
            return Err(ProxyError::Malformed("it has a path, query or fragment"));
        }
        let host = url.host().ok_or(ProxyError::Malformed("it has no host"))?;
        let port = url.port_or_known_default().unwrap_or(80);
        if port == 0 {
            return Err(ProxyError::Malformed("port 0 is not allowed"));
        }
        Ok(Self {
            host: host.to_owned(),
            port,
            authorization: authorization(&url)?,
        })
    }
}

/// Returns the Basic authentication header value (RFC 7617), if the URL has credentials.
fn authorization(url: &Url) -> Result<Option<String>, ProxyError> {
    if url.username().is_empty() && url.password().is_none() {
        return Ok(None);
    }
    let user: Vec<u8> = percent_decode_str(url.username()).collect();
    let password: Vec<u8> = percent_decode_str(url.password().unwrap_or_default()).collect();
    let is_control = |byte: &u8| byte.is_ascii_control();
    if user.contains(&b':') || user.iter().chain(&password).any(is_control) {
        return Err(ProxyError::Credentials);
    }
    let pair = [&user[..], b":", &password[..]].concat();
    Ok(Some(format!("Basic {}", STANDARD.encode(pair))))
}

impl Proxy {
    /// Returns `true` if the proxy URL has credentials.
    #[must_use]
    pub(crate) const fn has_credentials(&self) -> bool {
        self.authorization.is_some()
    }

    /// Returns the value of the `Proxy-Authorization` header. It is a secret: do not log it.
    #[must_use]
    pub fn authorization(&self) -> Option<&str> {
        self.authorization.as_deref()
    }
}

/// Returns a proxy's URL in its usual form, for a command line.
///
/// # Errors
/// Fails if the URL is invalid or has a password, which other users of the host could read.
pub fn proxy_argument(text: &str) -> Result<String, String> {
    let proxy = text
        .parse::<Proxy>()
        .map_err(|problem| problem.to_string())?;
    if text.trim() == "env" {
        return Err(
            "a service does not have your shell's variables; give the proxy's URL".to_owned(),
        );
    }
    if proxy.has_credentials() {
        return Err("a command line must not contain a password; put the URL into a file on the agent's host, and add --proxy-file FILE to the install line".to_owned());
    }
    Ok(format!("http://{proxy}"))
}

/// Host and port, without credentials.
impl fmt::Display for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proxy({self})")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_common_proxy_formats() {
        let table = [
            ("http://proxy.example.com:3128", "proxy.example.com:3128"),
            ("HTTP://Proxy.Example.com:3128/", "proxy.example.com:3128"),
            ("proxy:3128", "proxy:3128"),
            ("http://proxy", "proxy:80"),
            (" 10.0.0.1:8080\n", "10.0.0.1:8080"),
            ("http://[fd00::1]:3128", "[fd00::1]:3128"),
            ("http://u:p@proxy:3128", "proxy:3128"),
            ("u:p@proxy:3128", "proxy:3128"),
        ];
        for (text, shown) in table {
            let proxy: Proxy = text.parse().unwrap();
            assert_eq!(proxy.to_string(), shown, "{text}");
            assert_eq!(proxy.has_credentials(), text.contains('@'), "{text}");
        }
    }

    /// The first case is the example from RFC 7617 §2. The second needs percent-encoding.
    #[test]
    fn credentials_are_sent_as_basic_and_never_shown() {
        let table = [
            (
                "http://Aladdin:open%20sesame@proxy:1",
                "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==",
            ),
            ("http://a%40b:c%3Ad%2F@proxy:1", "Basic YUBiOmM6ZC8="),
            ("http://user@proxy:1", "Basic dXNlcjo="),
        ];
        for (text, value) in table {
            let proxy: Proxy = text.parse().unwrap();
            assert_eq!(proxy.authorization.as_deref(), Some(value));
            assert_eq!(format!("{proxy:?}"), "Proxy(proxy:1)");
        }
    }

    #[test]
    fn errors_suggest_a_fix_and_omit_the_password() {
        let table = [
            ("https://u:hunter2@proxy:3128", "use the proxy's http://"),
            ("socks5h://u:hunter2@proxy:1080", "use an HTTP proxy"),
            ("SOCKS4://proxy:1080", "use an HTTP proxy"),
            ("ftp://u:hunter2@proxy:21", "its scheme is not http"),
            ("http://u:hunter2@proxy:99999", "host or port"),
            ("http://u:hunter2/@proxy:1", "host or port"),
            ("", "host or port"),
            ("http://proxy:0", "port 0"),
            ("http://u:hunter2@proxy:1/path", "path, query or fragment"),
            ("http://proxy:1?x", "path, query or fragment"),
            ("http://u%3A:hunter2@proxy:1", "does not allow"),
            ("http://u:hunter2%0D%0AX-A:%20b@proxy:1", "does not allow"),
        ];
        for (text, message) in table {
            let error = text.parse::<Proxy>().unwrap_err();
            let shown = error.to_string();
            assert!(shown.contains(message), "{text}: {shown}");
            assert!(!format!("{shown}{error:?}").contains("hunter2"), "{shown}");
        }
    }
}
