//! Reads `resolv.conf` and the hosts file, and reloads them when they change, as glibc does.

use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use hickory_resolver::Hosts;
use hickory_resolver::net::NetError;
use parking_lot::Mutex;

use super::servers::NameServers;

/// The hosts file and the name servers.
pub(super) struct Sources {
    hosts: Watched<Hosts>,
    servers: Servers,
}

#[allow(dead_code, reason = "a system uses only one of `Listed` and `System`")]
pub(crate) enum Servers {
    Configured(Arc<NameServers>),
    /// The servers in `resolv.conf`.
    Listed(Watched<NameServers>),
    /// The system's resolver chooses the servers.
    System,
}

impl Sources {
    /// Reads the files in `etc`. The system's name servers are used only if `servers` is empty.
    pub(super) fn open(etc: &Path, servers: &[SocketAddr]) -> Result<Self, NetError> {
        let servers = if servers.is_empty() {
            crate::os::default_servers(etc)?
        } else {
            Servers::Configured(Arc::new(NameServers::at(servers)?))
        };
        Self::with(etc, servers)
    }

    pub(super) fn with(etc: &Path, servers: Servers) -> Result<Self, NetError> {
        let hosts = Watched::open(etc.join("hosts"), |path| Ok(read_hosts(path)))?;
        Ok(Self { hosts, servers })
    }

    pub(super) fn hosts(&self) -> Arc<Hosts> {
        self.hosts.current()
    }

    /// Returns `None` if the system's resolver chooses the servers.
    pub(super) fn servers(&self) -> Option<Arc<NameServers>> {
        match &self.servers {
            Servers::Configured(servers) => Some(Arc::clone(servers)),
            Servers::Listed(file) => Some(file.current()),
            Servers::System => None,
        }
    }

    /// Returns the known name servers as `ip:port`.
    pub(super) fn server_addresses(&self) -> Vec<String> {
        self.servers()
            .map_or_else(Vec::new, |servers| servers.addresses.clone())
    }
}

/// Reads a hosts file. If it is missing or unreadable, all names go to DNS.
fn read_hosts(path: &Path) -> Hosts {
    let bytes = std::fs::read(path).unwrap_or_default();
    let mut hosts = Hosts::default();
    // Valid UTF-8 in memory cannot fail to be read.
    let _ = hosts.read_hosts_conf(String::from_utf8_lossy(&bytes).as_bytes());
    hosts
}

/// The parsed contents of a file.
pub(crate) struct Watched<T> {
    path: PathBuf,
    read: fn(&Path) -> Result<T, NetError>,
    loaded: Mutex<(Option<Stamp>, Arc<T>)>,
}

/// The inode, size and change time of a file.
type Stamp = (u64, u64, i64, i64);

fn stamp(path: &Path) -> Option<Stamp> {
    let file = std::fs::metadata(path).ok()?;
    Some((file.ino(), file.size(), file.ctime(), file.ctime_nsec()))
}

impl<T> Watched<T> {
    pub(crate) fn open(
        path: PathBuf,
        read: fn(&Path) -> Result<T, NetError>,
    ) -> Result<Self, NetError> {
        // The stamp comes first, so that a change during the read causes another read.
        let loaded = Mutex::new((stamp(&path), Arc::new(read(&path)?)));
        Ok(Self { path, read, loaded })
    }

    /// Returns the contents, after reloading them if the file has changed. The previous contents
    /// stay in use while the file is invalid, as it is while a DHCP client rewrites it.
    fn current(&self) -> Arc<T> {
        let stamp = stamp(&self.path);
        let mut loaded = self.loaded.lock();
        if loaded.0 != stamp
            && let Ok(contents) = (self.read)(&self.path)
        {
            *loaded = (stamp, Arc::new(contents));
        }
        Arc::clone(&loaded.1)
    }
}
