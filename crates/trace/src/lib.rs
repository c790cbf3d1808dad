//! A traceroute that needs no privileges.
//!
//! When a packet's hop limit runs out, the router that drops it sends an ICMP message (RFC 792 and
//! RFC 4443). Linux delivers that message to the sending socket: always for UDP, and since version
//! 5.8 for a connecting TCP socket. No raw socket is needed.
//!
//! [`Tracer`] decides which packets to send and interprets the replies, without doing I/O.
//! [`run()`] does the I/O.
//!
//! Invariants:
//! - A traceroute goes only to an address that [`dial`] would connect to.
//! - It causes little load: one packet every 50 ms, at most 93 packets (most of them 60 bytes), and
//!   at most 10 s in total. It stops sending to the target once the target responds.

mod run;
mod tracer;

#[cfg(target_os = "linux")]
mod linux;
#[cfg(not(target_os = "linux"))]
mod portable;
#[cfg(target_os = "linux")]
use linux as os;
#[cfg(not(target_os = "linux"))]
use portable as os;

pub use run::{TraceError, run};
pub use tracer::{Asks, Next, PATIENCE, Packet, Reply, TIME, Tracer};

/// Whether this system can run traceroutes.
pub const IS_SUPPORTED: bool = cfg!(target_os = "linux");
