//! Opens a connection to an endpoint: name resolution, address policy, TCP, proxy tunnel and TLS.

pub(crate) mod egress;
pub(crate) mod handshake;
pub(crate) mod policy;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsFd as _;

use model::report::{Certificate, Tls};
use model::{Class, Phase, Reason};
use url::Host;

use crate::address::{AddressPolicy, Origin};
use crate::client_certificate::Identity;
use crate::endpoint::Endpoint;
use crate::error::DialError;
use crate::fallback::Fallback;
use crate::io::Io;
use crate::options::{DialerOptions, Family, SetupError};
use crate::rebinding::RebindingGuard;
use crate::resolve::{NameResolver, Resolution, Wait, is_localhost};
use crate::resume::Session;
use crate::roots::Roots;
use crate::route::LocalFailures;
use crate::share::{ByteBudget, ByteShare};
use crate::tls::{Alpn, HandshakeMode, TlsClient};
use crate::{connect, tcp_info, tunnel};

/// An open connection, with details of how it was established.
#[derive(Debug)]
pub struct Connection {
    /// The byte stream.
    pub io: Io,
    /// The address of the peer, which is the proxy if one is used.
    pub address: SocketAddr,
    /// The DNS result for the peer. `None` for an IP literal, or if the caller supplied the
    /// addresses.
    pub resolution: Option<Resolution>,
    /// The kernel's round-trip time after the TCP handshake, in microseconds. `None` through a
    /// proxy, because it would cover only the path to the proxy.
    pub kernel_rtt_us: Option<u64>,
    /// The negotiated TLS parameters, for https.
    pub tls: Option<Tls>,
    /// The TLS session, for https. Pass it to [`Dialer::resume`] to test resumption.
    pub session: Option<Session>,
}

/// An event while a connection is being opened. Events are reported immediately, so that a caller
/// that times out knows how far the attempt got.
#[derive(Debug, Clone, Copy)]
pub enum Progress<'a> {
    /// A phase begins.
    Phase(Phase),
    /// A name was resolved. The result contains only the allowed addresses.
    Resolved(&'a Resolution),
    /// TCP connected to this address, or the first QUIC datagram arrived from it.
    Connected(SocketAddr),
}

/// A callback for [`Progress`] events.
pub type Watch<'a> = &'a (dyn Fn(Progress<'_>) + Send + Sync);

/// Opens connections with a given resolver, TLS configuration and address policy.
#[derive(Clone)]
pub struct Dialer {
    pub(crate) names: NameResolver,
    pub(crate) tls: TlsClient,
    pub(crate) policy: AddressPolicy,
    budget: Option<ByteBudget>,
    egress: Option<egress::EgressProxy>,
    pub(crate) fallback: Option<Fallback>,
    pub(crate) local_failures: Option<LocalFailures>,
    pub(crate) rebinding: Option<RebindingGuard>,
}

impl Dialer {
    /// Creates a dialer, and loads the resolver configuration and the trusted CAs.
    ///
    /// # Errors
    /// Names the setting that is invalid.
    pub fn new(options: DialerOptions) -> Result<Self, SetupError> {
        Ok(Self {
            names: NameResolver::new(&options.name_servers, options.family)?,
            tls: TlsClient::new(&options.tls)?,
            policy: options.policy,
            budget: None,
            egress: None,
            fallback: None,
            local_failures: None,
            rebinding: None,
        })
    }

    /// Attaches a memory budget, which all users of this dialer share for the data they receive.
    #[must_use]
    pub fn within(self, budget: ByteBudget) -> Self {
        Self {
            budget: Some(budget),
            ..self
        }
    }

    /// Returns a new share of the memory budget, if there is a budget.
    #[must_use]
    pub fn share(&self) -> Option<ByteShare> {
        self.budget.as_ref().map(ByteBudget::share)
    }

    /// Returns the name servers that were in use when the dialer was created, as `ip:port`.
    #[must_use]
    pub fn name_servers(&self) -> &[String] {
        self.names.initial_servers()
    }

    /// Returns the name servers in use, as `ip:port`. They change with the system's `resolv.conf`.
    #[must_use]
    pub fn current_name_servers(&self) -> Vec<String> {
        self.names.current_servers()
    }

    /// Restricts name resolution to one address family.
    #[must_use]
    pub fn of(self, family: Family) -> Self {
        Self {
            names: self.names.of(family),
            ..self
        }
    }

    /// Adds trusted CAs. This copies the whole trust store.
    ///
    /// # Errors
    /// Fails if a CA certificate is unusable.
    pub fn trusting(self, roots: &Roots) -> Result<Self, SetupError> {
        Ok(Self {
            tls: self.tls.trusting(roots),
            ..self
        })
    }

    /// Sets the client certificate for servers that request one.
    #[must_use]
    pub fn presenting(self, identity: Identity) -> Self {
        Self {
            tls: self.tls.presenting(Some(identity)),
            ..self
        }
    }

    /// Returns the client certificate, if there is one.
    #[must_use]
    pub fn certificate(&self) -> Option<&Certificate> {
        self.tls.identity().map(Identity::certificate)
    }

    /// Returns a dialer for URLs that a target supplies, such as those in a challenge or in
    /// metadata. Use it with [`Origin::Remote`].
    ///
    /// It allows public addresses, and addresses that are no more private than `target`, the
    /// address at which the target was reached. `origin` is the origin of the target itself.
    #[must_use]
    pub fn led_by(&self, target: Option<IpAddr>, origin: Origin) -> Self {
        Self {
            policy: self.policy.led_by(target, origin),
            // The client certificate identifies us, so show it only to the target and to configured
            // servers.
            tls: self.tls.presenting(None),
            ..self.clone()
        }
    }

    /// Opens a connection and reports its progress to `watch`. If `known` is not empty, those
    /// addresses are used in place of a DNS lookup, so that a probe resolves each name only once.
    ///
    /// Through a proxy, the `dns` phase resolves the proxy's name. The `connect` phase covers TCP
    /// to the proxy and the `CONNECT` exchange, and the `tls` phase is the handshake with the
    /// target.
    ///
    /// # Errors
    /// The error is a finding about the target, unless its reason has the class `ours`. There is no
    /// timeout: the caller drops the future, and knows the current phase from `watch`.
    pub async fn dial(
        &self,
        endpoint: &Endpoint,
        origin: Origin,
        alpn: Alpn,
        known: &[IpAddr],
        watch: Watch<'_>,
    ) -> Result<Connection, DialError> {
        let mode = HandshakeMode::New(alpn);
        self.connect(endpoint, origin, mode, known, watch).await
    }

    /// Opens a connection that offers to resume `session`. Returns `true` if the server resumed it.
    ///
    /// # Errors
    /// See [`Self::dial`].
    pub async fn resume(
        &self,
        endpoint: &Endpoint,
        origin: Origin,
        session: &Session,
        known: &[IpAddr],
        watch: Watch<'_>,
    ) -> Result<bool, DialError> {
        let mode = HandshakeMode::Resume(session);
        let connection = self.connect(endpoint, origin, mode, known, watch).await?;
        Ok(connection.io.is_resumed())
    }

    /// Returns all allowed addresses of the endpoint, after waiting for both address families. For
    /// an IP literal, that is the address itself.
    ///
    /// # Errors
    /// See [`Self::dial`].
    pub async fn addresses(
        &self,
        endpoint: &Endpoint,
        origin: Origin,
    ) -> Result<Resolution, DialError> {
        let (addresses, resolution) = self.resolve(endpoint, origin, &[], Wait::Both).await?;
        Ok(resolution.unwrap_or(Resolution {
            addresses,
            ttl: None,
            resolver: Vec::new(),
        }))
    }

    /// Returns the allowed socket addresses of the first hop, in order of preference. It is for
    /// callers that open their own sockets, such as traceroute and HTTP libraries.
    ///
    /// # Errors
    /// See [`Self::dial`].
    pub async fn destinations(
        &self,
        endpoint: &Endpoint,
        origin: Origin,
    ) -> Result<Vec<SocketAddr>, DialError> {
        let (allowed, _) = self.resolve(endpoint, origin, &[], Wait::First).await?;
        let (_, port) = endpoint.hop();
        let with_port = |ip| SocketAddr::new(ip, port);
        Ok(allowed.into_iter().map(with_port).collect())
    }

    async fn connect(
        &self,
        endpoint: &Endpoint,
        origin: Origin,
        mode: HandshakeMode<'_>,
        known: &[IpAddr],
        watch: Watch<'_>,
    ) -> Result<Connection, DialError> {
        if endpoint.is_https() {
            self.tls.seed();
        }
        watch(Progress::Phase(Phase::Dns));
        if endpoint.is_egress {
            return Box::pin(self.connect_through_egress(endpoint, origin, mode, watch)).await;
        }
        let (allowed, resolution) = self.resolve(endpoint, origin, known, Wait::First).await?;
        if let Some(resolution) = &resolution {
            watch(Progress::Resolved(resolution));
        }
        watch(Progress::Phase(Phase::Connect));
        match self.open(&allowed, endpoint, mode, watch).await {
            Ok(connection) => Ok(Connection {
                resolution,
                ..connection
            }),
            Err(error) => Err(DialError {
                resolution: resolution.map(Box::new),
                ..error
            }),
        }
    }

    /// Returns the allowed addresses of the first hop, and the DNS result if a name was resolved.
    pub(crate) async fn resolve(
        &self,
        endpoint: &Endpoint,
        origin: Origin,
        known: &[IpAddr],
        wait: Wait,
    ) -> Result<(Vec<IpAddr>, Option<Resolution>), DialError> {
        if origin == Origin::Remote && endpoint.proxy().is_some() {
            // Only the proxy would see the target's address, so the policy could not check it.
            let detail = "a URL from the API or from a server cannot be reached through a proxy";
            return Err(DialError::new(Reason::DnsBlockedAddr, detail));
        }
        let (host, _) = endpoint.hop();
        let (candidates, resolution) = match host {
            Host::Ipv4(ip) => (vec![IpAddr::V4(*ip)], None),
            Host::Ipv6(ip) => (vec![IpAddr::V6(*ip)], None),
            Host::Domain(_) if !known.is_empty() => (known.to_vec(), None),
            Host::Domain(name) => {
                let recorder = if endpoint.is_own_host() {
                    self.recorder(endpoint)
                } else {
                    None
                };
                let found = self.names.resolve(name, wait, recorder).await;
                let found = found.map_err(|error| attribute_to_hop(endpoint, error))?;
                (found.addresses.clone(), Some(found))
            }
        };
        let candidates: Vec<IpAddr> = candidates.into_iter().map(specified).collect();
        let mut allowed = self.filter_allowed(&candidates, endpoint, origin)?;
        if let Some(guard) = &self.rebinding {
            guard.filter(endpoint, &mut allowed)?;
        }
        let resolution = resolution.map(|found| Resolution {
            addresses: allowed.clone(),
            ..found
        });
        Ok((allowed, resolution))
    }

    /// Returns `None` for a proxy and for `localhost`, which have no DNS records of the target.
    fn recorder(&self, endpoint: &Endpoint) -> Option<&Fallback> {
        let is_local = matches!(endpoint.hop().0, Host::Domain(name) if is_localhost(name));
        if is_local || endpoint.proxy().is_some() {
            return None;
        }
        self.fallback.as_ref()
    }

    async fn open(
        &self,
        allowed: &[IpAddr],
        endpoint: &Endpoint,
        mode: HandshakeMode<'_>,
        watch: Watch<'_>,
    ) -> Result<Connection, DialError> {
        let (_, port) = endpoint.hop();
        let connected = match self.recorder(endpoint) {
            Some(fallback) => Box::pin(fallback.race(allowed, port)).await,
            None => connect::race(allowed, port).await,
        };
        let mut stream = connected
            .map_err(|failures| attribute_to_hop(endpoint, self.blame(endpoint, &failures)))?;
        let address = stream.peer_addr().map_err(|error| {
            attribute_to_hop(
                endpoint,
                DialError::new(Reason::TcpReset, error.to_string()),
            )
        })?;
        RebindingGuard::record(self, endpoint, address.ip());
        watch(Progress::Connected(address));
        let to = |error: DialError| DialError {
            address: Some(address),
            ..error
        };
        let mut rtt = tcp_info::read(stream.as_fd()).map(|info| info.rtt.as_micros());
        if let Some(proxy) = endpoint.proxy() {
            rtt = None;
            let opened = tunnel::open(&mut stream, proxy, &endpoint.authority()).await;
            opened.map_err(to)?;
        }
        let connection = self.secure(stream, address, endpoint, mode, watch).await;
        Ok(Connection {
            kernel_rtt_us: rtt.and_then(|micros| u64::try_from(micros).ok()),
            ..connection.map_err(to)?
        })
    }
}

/// Attributes a failure on the first hop to the proxy, if there is one, and not to the target.
fn attribute_to_hop(endpoint: &Endpoint, error: DialError) -> DialError {
    match endpoint.proxy() {
        Some(proxy) if error.reason.class() != Class::Ours => DialError {
            address: error.address,
            resolution: error.resolution,
            ..tunnel::failed(proxy, &error.detail)
        },
        Some(_) | None => error,
    }
}

/// Replaces the unspecified address with loopback, which is where Linux would connect.
fn specified(ip: IpAddr) -> IpAddr {
    match ip {
        IpAddr::V4(v4) if v4.is_unspecified() => IpAddr::V4(Ipv4Addr::LOCALHOST),
        IpAddr::V6(v6) if v6.is_unspecified() => IpAddr::V6(Ipv6Addr::LOCALHOST),
        IpAddr::V4(_) | IpAddr::V6(_) => ip,
    }
}
