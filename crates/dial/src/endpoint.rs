//! The destination of a connection, with its proxy and overrides.

use std::net::{IpAddr, Ipv4Addr};

use model::{ConnectTo, Reason, TargetUrl};
use rustls::pki_types::ServerName;
use url::Host;

use crate::error::DialError;
use crate::proxy::Proxy;
use crate::resolve::is_localhost;
use crate::sni::Sni;

/// The destination of a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    host: Host<String>,
    port: u16,
    is_https: bool,
    proxy: Option<Proxy>,
    /// Whether `proxy` is the host's egress proxy.
    pub(crate) is_egress: bool,
    /// Overrides `host` and `port` as the destination of the connection.
    detour: Option<(Host<String>, u16)>,
    /// Whether `detour` was set by [`Self::pinned`] or [`Self::advertised`], and not by a rule.
    is_pinned: bool,
    sni: Option<Sni>,
}

impl Endpoint {
    /// Returns the endpoint of a URL, or `None` if the URL has no host.
    #[must_use]
    pub fn of(target: &TargetUrl) -> Option<Self> {
        Some(Self {
            host: target.as_url().host()?.to_owned(),
            port: target.port(),
            is_https: target.is_https(),
            proxy: None,
            is_egress: false,
            detour: None,
            is_pinned: false,
            sni: None,
        })
    }

    /// Returns the URL's `host:port`, whatever the destination of the connection.
    pub(crate) fn url_authority(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Sets the proxy to tunnel through. The proxy resolves the endpoint's name. The proxy itself
    /// may have any address, because the operator configured it.
    ///
    /// Targets of remote origin fail with a proxy, because their addresses could not be checked.
    #[must_use]
    pub fn through(self, proxy: Option<Proxy>) -> Self {
        Self {
            proxy,
            is_egress: false,
            ..self
        }
    }

    /// Applies the first matching `--connect-to` rule. The address policy also applies to the new
    /// destination.
    #[must_use]
    pub fn detoured(self, rules: &[ConnectTo]) -> Self {
        let detour = rules
            .iter()
            .find_map(|rule| rule.apply(&self.host, self.port));
        Self { detour, ..self }
    }

    /// Overrides the TLS server name, which the certificate must match.
    #[must_use]
    pub fn named(self, sni: Option<Sni>) -> Self {
        Self { sni, ..self }
    }

    /// Restricts the endpoint to one of the addresses that its name resolves to.
    #[must_use]
    pub fn pinned(self, ip: IpAddr) -> Self {
        let port = self.destination().1;
        let host = match ip {
            IpAddr::V4(ip) => Host::Ipv4(ip),
            IpAddr::V6(ip) => Host::Ipv6(ip),
        };
        Self {
            detour: Some((host, port)),
            is_pinned: true,
            ..self
        }
    }

    /// Switches to an alternative service that the endpoint advertised, on another port and
    /// optionally another host. The certificate must still match the original name (RFC 7838 §2.1).
    #[must_use]
    pub fn advertised(self, host: Option<Host<String>>, port: u16) -> Self {
        let host = host.unwrap_or_else(|| self.destination().0.clone());
        Self {
            detour: Some((host, port)),
            is_pinned: true,
            ..self
        }
    }

    /// Returns the proxy, if there is one.
    #[must_use]
    pub const fn proxy(&self) -> Option<&Proxy> {
        self.proxy.as_ref()
    }

    /// Returns the destination as `host:port`, if a `--connect-to` rule changed it.
    #[must_use]
    pub fn detour(&self) -> Option<String> {
        let detour = self.detour.as_ref().filter(|_| !self.is_pinned);
        detour.map(|(host, port)| format!("{host}:{port}"))
    }

    /// Returns the TLS server name override, if there is one.
    #[must_use]
    pub const fn sni(&self) -> Option<&Sni> {
        self.sni.as_ref()
    }

    pub(crate) const fn is_https(&self) -> bool {
        self.is_https
    }

    /// Returns the host and port of the server, after any override.
    pub(crate) fn destination(&self) -> (&Host<String>, u16) {
        match &self.detour {
            Some((host, port)) => (host, *port),
            None => (&self.host, self.port),
        }
    }

    /// Returns the server's address, if it is known without a DNS query.
    #[must_use]
    pub fn literal_address(&self) -> Option<IpAddr> {
        match self.destination().0 {
            Host::Ipv4(ip) => Some((*ip).into()),
            Host::Ipv6(ip) => Some((*ip).into()),
            Host::Domain(name) => is_localhost(name).then_some(Ipv4Addr::LOCALHOST.into()),
        }
    }

    /// Returns the host and port of the first hop, which is the proxy if there is one.
    pub(crate) fn hop(&self) -> (&Host<String>, u16) {
        match &self.proxy {
            Some(proxy) => (&proxy.host, proxy.port),
            None => self.destination(),
        }
    }

    /// Returns whether the first hop is the URL's own host.
    pub(crate) fn is_own_host(&self) -> bool {
        self.proxy.is_none() && *self.destination().0 == self.host
    }

    /// Returns `host:port` for a `CONNECT` request.
    pub(crate) fn authority(&self) -> String {
        let (host, port) = self.destination();
        format!("{host}:{port}")
    }

    pub(crate) fn server_name(&self) -> Result<ServerName<'static>, DialError> {
        if let Some(sni) = &self.sni {
            return Ok(sni.0.clone());
        }
        match &self.host {
            Host::Ipv4(ip) => Ok(ServerName::from(IpAddr::V4(*ip))),
            Host::Ipv6(ip) => Ok(ServerName::from(IpAddr::V6(*ip))),
            Host::Domain(name) => ServerName::try_from(name.clone()).map_err(|_| {
                let shown = model::text::line(name, 80);
                DialError::new(
                    Reason::TlsCertName,
                    format!("{shown} is not a valid TLS server name"),
                )
            }),
        }
    }
}
