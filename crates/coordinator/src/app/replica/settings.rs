//! The settings that a replica has in addition to those of a single coordinator.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use store_postgres::DatabaseUrl;

use crate::app::config::Config;

/// The settings that make a coordinator one replica of a cluster.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Cluster {
    /// The database that all replicas share.
    pub database: DatabaseUrl,
    /// Listen address for the other replicas.
    pub listen: SocketAddr,
    /// The `host:port` at which the other replicas reach this one. Defaults to `listen`.
    pub advertise: Option<String>,
    /// Whether the schema is created or upgraded at start-up.
    pub migrate: bool,
    /// A second secrets key, which `rotate-key` can make the database's key while the replica runs.
    pub next_secrets_key_file: Option<PathBuf>,
}

impl Cluster {
    /// Creates the settings, with defaults for those that are not given.
    #[must_use]
    pub const fn new(database: DatabaseUrl, listen: SocketAddr) -> Self {
        Self {
            database,
            listen,
            advertise: None,
            migrate: true,
            next_secrets_key_file: None,
        }
    }

    /// Validates the settings together with the coordinator's.
    ///
    /// # Errors
    /// Returns a message that names the invalid setting and the fix.
    pub fn check(mut self, config: &Config) -> Result<Self, String> {
        if config.secrets_key_file.is_none() {
            return Err("secrets-key-file: is not set; a database requires it. Create a key with `openssl rand -hex 32`, and give every replica the same file".to_owned());
        }
        if config.admin_key_file.is_none() {
            return Err("admin-key-file: is not set; a database requires it. Give every replica the same file".to_owned());
        }
        let port = self.listen.port();
        self.advertise = self.advertise.map(|text| with_brackets(text, port));
        match &self.advertise {
            Some(address) if !model::target::is_endpoint(address) => Err(format!(
                "cluster-advertise: `{}` is not a valid host and port; use a value such as 10.1.0.5:7445 or [fd00::5]:7445",
                model::text::line(address, 80)
            )),
            None if self.listen.ip().is_unspecified() => Err(format!(
                "cluster-advertise: is not set; it is required because other replicas cannot connect to the wildcard address {}",
                self.listen
            )),
            Some(_) | None => Ok(self),
        }
    }
}

/// Rewrites an IPv6 address that is followed by the listen port, but has no brackets. Kubernetes
/// produces that from `$(POD_IP):7445`. Any other number could also be the address's last group.
fn with_brackets(text: String, port: u16) -> String {
    let host = text.strip_suffix(&format!(":{port}"));
    let address = host.and_then(|host| host.parse::<IpAddr>().ok());
    address.map_or(text, |address| SocketAddr::new(address, port).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pods_address_needs_no_brackets() {
        for (given, expected) in [
            ("fd00::5:7445", "[fd00::5]:7445"),
            ("2001:db8:1:2:3:4:5:6:7445", "[2001:db8:1:2:3:4:5:6]:7445"),
            ("[fd00::5]:7445", "[fd00::5]:7445"),
            ("10.1.0.5:7445", "10.1.0.5:7445"),
            ("fd00::1:5", "fd00::1:5"),
            ("fd00::7445", "fd00::7445"),
        ] {
            assert_eq!(with_brackets(given.to_owned(), 7445), expected);
        }
    }
}
