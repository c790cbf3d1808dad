//! Collects network information for the report while a probe runs.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use dial::tcp_info::TcpInfo;
use dial::{AddressLog, DialError, Endpoint, Resolution, Session};
use http::{HeaderMap, HeaderName};
use model::instance;
use model::report::{
    Alternative, ClientCertificate, Connection, Edge, Overrides, Resumption, Socket,
};

use crate::network::Network;
use crate::timestamps::TcpInfoHandle;
use crate::{alt_svc, edge, h3};

/// Maximum number of connections that are reported in addition to the first.
const MAX_SOCKETS: usize = 8;

/// The network information for the report.
#[derive(Debug, Default)]
pub(crate) struct Facts {
    pub(crate) connection: Option<Connection>,
    pub(crate) more_connections: Vec<Socket>,
    pub(crate) edge: Option<Edge>,
    pub(crate) instances: Vec<String>,
    pub(crate) alt_svc: Vec<Alternative>,
    /// What strict clients reject about a certificate that was verified by the rules of OpenSSL.
    pub(crate) deviation: Option<(model::Severity, String)>,
    /// The addresses that failed before another one accepted a connection.
    pub(crate) fallback: Option<String>,
    pub(crate) addresses: AddressLog,
    /// The number of packets that arrived after a gap, on all direct TCP connections.
    pub(crate) out_of_order: Option<u32>,
    /// The sum of their retransmissions that no loss has caused.
    pub(crate) needless_retransmits: u32,
}

/// Accumulates [`Facts`] from connection events and response headers.
#[derive(Debug, Default)]
pub(crate) struct NetworkObserver {
    /// The details of the first connection, filled in as they become known.
    first: Connection,
    has_details: bool,
    /// Whether the first connection attempt has succeeded or failed.
    is_settled: bool,
    known: Vec<IpAddr>,
    /// Whether any request received a response.
    is_answered: bool,
    session: Option<Session>,
    resumed: Option<(bool, Option<Duration>)>,
    sockets: Vec<ObservedSocket>,
    /// The QUIC statistics of the first connection, if it uses HTTP/3.
    quic: Option<h3::StatsHandle>,
    instance_header: Option<HeaderName>,
    edge: Option<Edge>,
    instances: Vec<String>,
    alt_svc: Vec<Alternative>,
}

/// A connection whose kernel statistics become available when it closes.
#[derive(Debug)]
struct ObservedSocket {
    socket: Socket,
    stats: TcpInfoHandle,
    /// Whether the connection uses TCP without a proxy, so that `stats` covers the whole path.
    is_direct_tcp: bool,
}

impl ObservedSocket {
    /// Returns the socket for the report, with the statistics of a direct TCP connection.
    fn into_report(self) -> Socket {
        let mut socket = self.socket;
        if self.is_direct_tcp
            && let Some(stats) = self.stats.read()
        {
            socket.kernel_min_rtt_us = min_rtt(stats.info);
            socket.retransmits = Some(stats.info.retransmits);
        }
        socket
    }
}

impl Facts {
    /// Returns `true` if a client certificate was sent to the server.
    pub(crate) fn has_sent_certificate(&self) -> bool {
        let connection = self.connection.as_ref();
        let tls = connection.and_then(|connection| connection.tls.as_ref());
        tls.is_some_and(|tls| tls.client_certificate == Some(ClientCertificate::Sent))
    }
}

impl NetworkObserver {
    pub(crate) fn new(endpoint: &Endpoint, network: &Network) -> Self {
        let overrides = Overrides {
            connect_to: endpoint.detour(),
            sni: endpoint.sni().map(ToString::to_string),
            host: network.host.as_ref().map(ToString::to_string),
        };
        let proxy = endpoint.proxy().map(ToString::to_string);
        Self {
            // Report a proxy or override even if no connection is ever made.
            has_details: proxy.is_some() || !overrides.is_empty(),
            first: Connection {
                overrides,
                proxy,
                ..Connection::default()
            },
            instance_header: network.instance_header.clone(),
            ..Self::default()
        }
    }

    /// Returns the resolved addresses, so that later connections do not repeat the DNS lookup.
    pub(crate) fn known(&self) -> Vec<IpAddr> {
        self.known.clone()
    }

    /// Returns `true` if the server requested a client certificate, got none, and has shown no sign
    /// of accepting the client.
    ///
    /// If the certificate is optional, the server responds to a request, completes the handshake in
    /// TLS 1.2 (RFC 5246 §7.4.6), or usually issues session tickets in TLS 1.3 (RFC 8446 §4.6.1).
    pub(crate) fn lacks_certificate(&self) -> bool {
        let Some(tls) = &self.first.tls else {
            return false;
        };
        let is_missing = tls.client_certificate == Some(ClientCertificate::Missing);
        let tickets = self.session.as_ref().map_or(0, Session::tickets);
        let is_accepted = tls.version.as_deref() == Some("1.2") || tickets > 0;
        is_missing && !is_accepted && !self.is_answered
    }

    pub(crate) fn session(&self) -> Option<Session> {
        self.session.clone()
    }

    pub(crate) fn resolved(&mut self, resolution: &Resolution) {
        if self.is_settled {
            return;
        }
        self.has_details = true;
        let addresses = resolution.addresses.iter().map(IpAddr::to_string);
        self.first.resolved = addresses.collect();
        self.first.resolver.clone_from(&resolution.resolver);
        self.first.ttl_seconds = resolution.ttl;
    }

    pub(crate) fn connected(&mut self, address: SocketAddr) {
        if !self.is_settled {
            self.has_details = true;
            self.first.address = address.to_string();
        }
    }

    /// Records the addresses and TLS details of a failed first connection attempt.
    pub(crate) fn dial_failed(&mut self, error: DialError) {
        if self.is_settled {
            return;
        }
        self.is_settled = true;
        self.has_details = true;
        if let Some(resolution) = &error.resolution {
            self.first.resolved = resolution.addresses.iter().map(IpAddr::to_string).collect();
        }
        self.first.tls = error.tls.map(|tls| *tls);
    }

    /// Records a new TCP connection. Returns the handle in which it stores its kernel statistics
    /// when it closes.
    pub(crate) fn opened(
        &mut self,
        connection: &mut dial::Connection,
        is_h2: bool,
    ) -> TcpInfoHandle {
        let stats = TcpInfoHandle::default();
        // Through a proxy, the kernel's statistics only cover the path to the proxy.
        let is_direct_tcp = self.first.proxy.is_none();
        if self.sockets.len() <= MAX_SOCKETS {
            let socket = Socket {
                address: connection.address.to_string(),
                kernel_rtt_us: connection.kernel_rtt_us,
                kernel_min_rtt_us: None,
                retransmits: None,
            };
            self.sockets.push(ObservedSocket {
                socket,
                stats: stats.clone(),
                is_direct_tcp,
            });
        }

        if !self.is_settled {
            self.is_settled = true;
            self.has_details = true;
            if let Some(resolution) = &connection.resolution {
                self.known.clone_from(&resolution.addresses);
            }
            self.first.kernel_rtt_us = connection.kernel_rtt_us;
            self.first.http_version = Some(if is_h2 { "2" } else { "1.1" }.to_owned());
            self.first.tls = connection.tls.take();
            self.session.clone_from(&connection.session);
        }
        stats
    }

    /// Records a new HTTP/3 connection. Its statistics come from QUIC rather than the kernel.
    #[cfg(feature = "http3")]
    pub(crate) fn opened_quic(&mut self, quic: &dial::Quic, stats: h3::StatsHandle) {
        if self.sockets.len() <= MAX_SOCKETS {
            let socket = Socket {
                address: quic.address.to_string(),
                kernel_rtt_us: None,
                kernel_min_rtt_us: None,
                retransmits: None,
            };
            self.sockets.push(ObservedSocket {
                socket,
                stats: TcpInfoHandle::default(),
                is_direct_tcp: false,
            });
        }

        if !self.is_settled {
            self.is_settled = true;
            self.has_details = true;
            if let Some(resolution) = &quic.resolution {
                self.known.clone_from(&resolution.addresses);
            }
            self.first.http_version = Some("3".to_owned());
            self.first.tls = Some(quic.tls.clone());
            self.quic = Some(stats);
        }
    }

    pub(crate) fn resumed(&mut self, is_resumed: bool, took: Option<Duration>) {
        self.resumed = Some((is_resumed, took));
    }

    /// Records the CDN edge, `Alt-Svc` and instance name from a response's headers.
    pub(crate) fn observe(&mut self, headers: &HeaderMap) {
        // A response proves that the server accepted the TLS client.
        self.is_answered = true;
        if self.edge.is_none() {
            self.edge = edge::detect(headers);
        }
        if self.alt_svc.is_empty() {
            self.alt_svc = alt_svc::parse(headers);
        }
        let header_name = self.instance_header.as_ref();
        let Some(value) = header_name.and_then(|name| headers.get(name)) else {
            return;
        };
        let name = model::text::line_of_bytes(value.as_bytes(), instance::MAX_NAME);
        if !name.is_empty() {
            instance::add(&mut self.instances, name);
        }
    }

    /// Returns the collected information. Call it after the connections are closed.
    pub(crate) fn facts(&mut self) -> Facts {
        let direct = self.sockets.iter().filter(|socket| socket.is_direct_tcp);
        let stats = Vec::from_iter(direct.filter_map(|socket| socket.stats.read()));
        let out_of_order = stats
            .iter()
            .filter_map(|stats| stats.out_of_order)
            .reduce(u32::saturating_add);
        let needless_retransmits = stats.iter().map(|stats| stats.needless_retransmits).sum();

        let observed = std::mem::take(&mut self.sockets);
        let mut sockets = observed.into_iter().map(ObservedSocket::into_report);
        let mut first = std::mem::take(&mut self.first);
        // If the first connection failed, every recorded socket is an additional connection.
        let is_open = first.http_version.is_some();
        if is_open && let Some(socket) = sockets.next() {
            first.kernel_min_rtt_us = socket.kernel_min_rtt_us;
            first.retransmits = socket.retransmits;
        }

        first.quic = self.quic.take().map(|stats| stats.read());
        if let (Some(tls), Some(session)) = (&mut first.tls, &self.session) {
            tls.resumption = Some(Resumption {
                tickets: session.tickets(),
                resumed: self.resumed.map(|(is_resumed, _)| is_resumed),
                handshake_us: self.resumed.and_then(|(_, took)| micros(took?)),
            });
        }

        Facts {
            more_connections: sockets.collect(),
            connection: self.has_details.then_some(first),
            edge: self.edge.take(),
            instances: std::mem::take(&mut self.instances),
            alt_svc: std::mem::take(&mut self.alt_svc),
            deviation: None,
            fallback: None,
            addresses: AddressLog::default(),
            out_of_order,
            needless_retransmits,
        }
    }
}

fn min_rtt(info: TcpInfo) -> Option<u64> {
    micros(info.min_rtt?)
}

fn micros(duration: Duration) -> Option<u64> {
    u64::try_from(duration.as_micros()).ok()
}
