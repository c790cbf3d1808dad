//! Allocates loopback ports that stay free until a test binds them.

use std::net::SocketAddr;

use ports::free_address as reserve_address;

/// Returns an unused loopback address. Neither the kernel nor another test process allocates it, so
/// a server can bind it later or restart on it.
///
/// # Panics
/// Panics if all ports are reserved.
#[must_use]
pub fn free_address() -> SocketAddr {
    reserve_address()
}

/// Replaces port 0 of a loopback address with a reserved port. Tests stop a server to cause an
/// outage, and its port must not go to another test in the meantime.
pub(crate) fn reserved(mut bind: SocketAddr) -> SocketAddr {
    if bind.port() == 0 && bind.ip().is_loopback() {
        bind.set_port(free_address().port());
    }
    bind
}
