//! Opens outgoing connections for all Parallax binaries, under an address policy.
//!
//! The address that is checked, the address that is connected to and the address that is timed must
//! be the same. This crate therefore resolves a name, checks **every** resulting address, connects
//! to exactly a checked socket address and reports the start of each phase. A library that opens
//! its own sockets gets the same addresses and TLS settings through [`Dialer::destinations`] and
//! [`External`].
//!
//! Invariants:
//! - No socket is opened to an address that [`AddressPolicy`] blocks, whichever name, URL spelling
//!   or redirect led to it.
//! - A proxy is used only if the caller passes one. It is never taken from the environment, because
//!   it would distort the measurements. Targets of [`Origin::Remote`] use only the egress proxy
//!   of the host's operator, which must then block private addresses itself.
//! - Only the module `linux` contains `unsafe` code.

mod address;
mod algorithms;
mod chain_cache;
mod client_certificate;
mod connect;
mod diagnose;
mod dialer;
mod endpoint;
mod error;
mod external;
mod fallback;
mod hello;
mod io;
mod legacy_tls;
mod options;
mod own;
mod proxy;
#[cfg(feature = "http3")]
mod quic;
mod rebinding;
mod renegotiation;
mod resolve;
mod resume;
mod roots;
mod route;
mod share;
mod sni;
mod system;
mod system_roots;
pub mod tcp_info;
mod tls;
mod trust;
mod tunnel;
mod verify;

#[cfg(target_os = "linux")]
mod linux;
#[cfg(any(test, not(target_os = "linux")))]
mod portable;
#[cfg(target_os = "linux")]
use linux as os;
#[cfg(not(target_os = "linux"))]
use portable as os;

pub use address::{AddressPolicy, Allow, AllowError, Origin};
pub use client_certificate::{Identity, IdentityError, alert_reason, late_alert};
pub use dialer::egress::EgressProxy;
pub use dialer::policy::{NOT_ON_ALLOW_LIST, PLAIN_HTTP_BLOCKED};
pub use dialer::{Connection, Dialer, Progress, Watch};
pub use endpoint::Endpoint;
pub use error::DialError;
pub use external::External;
pub use fallback::{AddressLog, Fallback};
pub use hello::Hello;
pub use io::{Io, TcpStats};
pub use options::{ClientIdentity, DialerOptions, Family, SetupError, TlsOptions};
pub use proxy::environment::{ignored_proxy_variable, proxy_variable};
pub use proxy::{Proxy, ProxyError, proxy_argument};
#[cfg(feature = "http3")]
pub use quic::{Intake, Quic};
pub use rebinding::RebindingGuard;
pub use renegotiation::{RENEGOTIATION_REFUSED, Renegotiation};
pub use resolve::facts::{DnsFacts, dns_facts};
pub use resolve::{Resolution, reverse_name};
pub use resume::Session;
pub use roots::{Roots, RootsError};
pub use route::{LocalFailure, LocalFailures, has_route, lacks_route};
pub use share::{ByteBudget, ByteShare};
pub use sni::{Sni, SniError};
pub use system::{SystemRoots, system_roots};
pub use tls::{Alpn, CHAIN_TOO_LARGE};
pub use verify::Deviation;
