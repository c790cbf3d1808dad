//! Connection settings that the target's URL does not express.

use std::str::FromStr;

use dial::Sni;
use http::HeaderName;
use http::uri::Authority;
use model::ConnectTo;

/// Connection overrides and optional network checks.
#[derive(Debug, Clone, Default)]
pub struct Network {
    /// Rules that redirect connections to another host and port. The first matching rule applies.
    pub connect_to: Vec<ConnectTo>,
    /// The TLS server name to use instead of the URL's host.
    pub sni: Option<Sni>,
    /// The `Host` header (`:authority` in HTTP/2) to send instead of the URL's host and port.
    pub host: Option<HostHeader>,
    /// The response header that names the server instance.
    pub instance_header: Option<HeaderName>,
    /// Whether to test TLS session resumption with a second handshake after the probe.
    pub tls_resumption: bool,
    /// Whether to also probe each of the host's IP addresses separately.
    pub all_addresses: bool,
    /// Whether to also probe over HTTP/3 if the target advertises it in `Alt-Svc`.
    pub alt_svc: bool,
}

impl Network {
    /// Returns the overrides that also apply to authorization requests.
    #[must_use]
    pub fn way(&self) -> auth::Way {
        let host = self.host.as_ref().map(ToString::to_string);
        auth::Way {
            connect_to: self.connect_to.clone(),
            sni: self.sni.clone(),
            // This cannot fail, because an authority is visible ASCII.
            host: host.and_then(|host| model::header::value(&host).ok()),
        }
    }
}

/// A valid value for the `Host` header (RFC 9110 §7.2).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostHeader(pub(crate) Authority);

/// The error for text that is not a valid [`HostHeader`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a valid host; use a value such as mcp.example.com or mcp.example.com:8443")]
pub struct HostHeaderError(String);

impl FromStr for HostHeader {
    type Err = HostHeaderError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bad = || HostHeaderError(model::text::line(text, 80));
        let authority: Authority = text.parse().map_err(|_| bad())?;
        // `Host` holds only a host and port, never user information (RFC 9110 §7.2).
        if text.contains('@') || authority.host().is_empty() {
            return Err(bad());
        }
        Ok(Self(authority))
    }
}

impl std::fmt::Display for HostHeader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.0.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_host_with_optional_port() {
        for good in ["mcp.example.com", "mcp.example.com:8443", "[2001:db8::7]:1"] {
            assert_eq!(good.parse::<HostHeader>().unwrap().to_string(), good);
        }
        for bad in [
            "",
            "a b",
            "user@mcp.example.com",
            "https://x",
            "a/b",
            "a\r\nX: y",
        ] {
            let error = bad.parse::<HostHeader>().unwrap_err().to_string();
            assert!(error.contains("use a value such as"), "{error}");
        }
    }
}
