//! What only Linux offers. This is the crate's only module with `unsafe` code.

mod tcp_stats;
pub mod undelivered;

use std::path::Path;

use hickory_resolver::net::NetError;
use hickory_resolver::system_conf::parse_resolv_conf;

use crate::resolve::servers::NameServers;
use crate::resolve::sources::{Servers, Watched};
pub(crate) use tcp_stats::tcp_stats;

/// Returns the name servers of `resolv.conf`. Asking them directly bypasses caches, and shows TTLs.
pub(crate) fn default_servers(etc: &Path) -> Result<Servers, NetError> {
    Watched::open(etc.join("resolv.conf"), read_resolv_conf).map(Servers::Listed)
}

fn read_resolv_conf(path: &Path) -> Result<NameServers, NetError> {
    let (config, options) = parse_resolv_conf(std::fs::read(path)?)?;
    NameServers::new(config, options)
}
