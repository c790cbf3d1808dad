//! Reserves loopback ports for tests.
//!
//! The kernel can give a port from `bind(0)` to any process as soon as it is closed. A test needs a
//! reserved port if a server binds it later or restarts on it, or if it must stay closed.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use socket2::{Domain, Socket, Type};

/// The first port of the range used here.
const FIRST_PORT: u16 = 12_000;
/// Number of ports in a block. A process reserves a block by listening on its first port.
const BLOCK_SIZE: u16 = 16;
/// Number of blocks. All ports are below 32768, where the kernel's ephemeral range starts (ip(7),
/// `ip_local_port_range`).
const BLOCK_COUNT: u16 = 1250;

/// Returns an unused loopback address, and a different one for each call. Neither the kernel nor
/// another test process allocates it while this process runs.
///
/// # Panics
/// Panics if all blocks are reserved.
#[must_use]
pub fn free_address() -> SocketAddr {
    static UNUSED: Mutex<Range<u16>> = Mutex::new(0..0);
    let mut unused = UNUSED.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        if let Some(port) = unused.find(|port| is_free(*port)) {
            return loopback(port);
        }
        *unused = reserve_block();
    }
}

/// Reserves a block until the process exits, and returns its usable ports.
fn reserve_block() -> Range<u16> {
    let start = u16::try_from(std::process::id() % u32::from(BLOCK_COUNT)).unwrap_or_default();
    for next in 0..BLOCK_COUNT {
        let first = FIRST_PORT + (start + next) % BLOCK_COUNT * BLOCK_SIZE;
        if let Ok(reservation) = TcpListener::bind(loopback(first)) {
            std::mem::forget(reservation);
            return first + 1..first + BLOCK_SIZE;
        }
    }
    panic!("all port blocks from {FIRST_PORT} are in use");
}

/// Binds without listening. If another thread forks, the child holds the socket until its `exec`,
/// and a listening socket would block the caller's own `bind`.
fn is_free(port: u16) -> bool {
    let bound = Socket::new(Domain::IPV4, Type::STREAM, None).and_then(|socket| {
        socket.set_reuse_address(true)?;
        socket.bind(&loopback(port).into())
    });
    bound.is_ok()
}

fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_address_is_returned_twice() {
        let addresses: BTreeSet<_> = (0..100).map(|_| free_address()).collect();
        assert_eq!(addresses.len(), 100);
        for address in addresses {
            assert!(address.port() < 32_768, "{address}");
            let _listener = TcpListener::bind(address).unwrap();
            assert!(!is_free(address.port()));
        }
    }
}
