//! The settings that a replica has in addition to those of a single coordinator.

use std::net::SocketAddr;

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
        }
    }

    /// Validates the settings together with the coordinator's.
    ///
    /// # Errors
    /// Returns a message that names the invalid setting and the fix.
    pub fn check(self, config: &Config) -> Result<Self, String> {
        if config.secrets_key_file.is_none() {
            return Err("secrets-key-file: is not set; a database requires it. Create a key with `openssl rand -hex 32`, and give every replica the same file".to_owned());
        }
        if config.admin_key_file.is_none() {
            return Err("admin-key-file: is not set; a database requires it. Give every replica the same file".to_owned());
        }
        match &self.advertise {
            Some(address) if !model::target::is_endpoint(address) => Err(format!(
                "cluster-advertise: `{}` is not a valid host and port; use a value such as 10.1.0.5:7445",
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
