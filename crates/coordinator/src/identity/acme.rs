//! Obtains and renews one HTTPS certificate for each name with ACME (RFC 8555).
//!
//! The coordinator never waits for the CA. Until it has a certificate, it serves a self-signed one.

mod enrolment;
mod name;
mod order;
mod resolver;
mod schedule;
mod transport;

use std::sync::Arc;

use dial::Dialer;
use parking_lot::Mutex;

pub(crate) use enrolment::Enrolment;
use name::NameRenewer;
use resolver::Resolver;

/// The state of one name's renewals, for incidents.
#[derive(Debug, Clone, Default)]
pub(crate) enum Renewal {
    /// It is too early to report either of the other states.
    #[default]
    Undecided,
    Current,
    Failing {
        title: String,
        summary: String,
    },
}

/// Passes each name's state from the [`Renewer`] to incidents, in the order of `acme-domain`.
pub(crate) type AcmeHealth = Vec<(String, Arc<Mutex<Renewal>>)>;

/// The state that the renewers of all names share.
struct Shared {
    enrolment: Enrolment,
    dialer: Dialer,
    resolver: Arc<Resolver>,
    /// Prevents concurrent orders from each creating a key or an account.
    account_lock: tokio::sync::Mutex<()>,
}

/// The task that maintains the certificates.
pub(crate) struct Renewer {
    resolver: Arc<Resolver>,
    names: Vec<NameRenewer>,
}

impl Renewer {
    /// Loads the stored certificates that are usable.
    pub(crate) fn new(
        enrolment: Enrolment,
        dialer: Dialer,
        health: AcmeHealth,
    ) -> anyhow::Result<Self> {
        let resolver = Arc::new(Resolver::new(&enrolment.domains)?);
        let shared = Arc::new(Shared {
            enrolment,
            dialer,
            resolver: Arc::clone(&resolver),
            account_lock: tokio::sync::Mutex::default(),
        });
        let names = health
            .iter()
            .map(|(domain, health)| NameRenewer::new(domain, &shared, health))
            .collect();
        Ok(Self { resolver, names })
    }

    /// Returns a configuration that always has the current certificates, and answers challenges.
    pub(crate) fn server_config(
        &self,
        alpn: &[&str],
    ) -> Result<rustls::ServerConfig, rustls::Error> {
        Arc::clone(&self.resolver).server_config(alpn)
    }

    /// Renews the names concurrently, so that a slow validation does not delay the others.
    pub(crate) async fn run(self) {
        futures_util::future::join_all(self.names.into_iter().map(NameRenewer::run)).await;
    }
}
