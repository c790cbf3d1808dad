//! The system's CAs. They are loaded again when their files change, because a process can run for years.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use tokio::time::Instant;
use x509::Trusted;

use crate::chain_cache::Digest;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// This covers a store in another place, such as the keychain of macOS.
const MAX_AGE: Duration = Duration::from_secs(24 * 3600);
const USUAL_PATHS: [&str; 5] = [
    "/etc/ssl/certs",
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/ssl/cert.pem",
    "/etc/ssl/ca-bundle.pem",
    "/etc/pki/tls/certs/ca-bundle.crt",
];

/// The system's CAs at one time.
#[derive(Debug)]
pub(crate) struct Snapshot {
    pub(crate) certificates: Trusted,
    /// Mozilla's CAs, for a minimal container image that has no store. They are only names and keys,
    /// which AWS-LC cannot use.
    pub(crate) built_in: Option<RootCertStore>,
    pub(crate) digest: Digest,
}

impl Snapshot {
    pub(crate) fn new(found: Vec<CertificateDer<'static>>) -> Self {
        let digest = Digest::EMPTY.with(found.iter().map(AsRef::as_ref));
        let certificates = Trusted::default().with(found);
        let built_in = || webpki_roots::TLS_SERVER_ROOTS.iter().cloned().collect();
        Self {
            built_in: certificates.is_empty().then(built_in),
            certificates,
            digest,
        }
    }

    fn load() -> Self {
        Self::new(rustls_native_certs::load_native_certs().certs)
    }
}

#[derive(Debug)]
struct Loaded {
    snapshot: Arc<Snapshot>,
    stamps: Vec<(SystemTime, u64)>,
    loaded_at: Instant,
    checked_at: Instant,
    /// Whether the last read was not used.
    has_failed: bool,
}

#[derive(Debug)]
pub(crate) struct SystemRoots(Mutex<Loaded>);

impl SystemRoots {
    pub(crate) fn load() -> Self {
        Self::starting_with(Snapshot::load)
    }

    pub(crate) fn starting_with(load: impl FnOnce() -> Snapshot) -> Self {
        let now = Instant::now();
        // The stamps come first, so that a change during the read is noticed.
        Self(Mutex::new(Loaded {
            stamps: stamps(),
            snapshot: Arc::new(load()),
            loaded_at: now,
            checked_at: now,
            has_failed: false,
        }))
    }

    pub(crate) fn current(&self) -> Arc<Snapshot> {
        let mut loaded = self.0.lock();
        if loaded.checked_at.elapsed() >= CHECK_INTERVAL {
            loaded.refresh();
        }
        Arc::clone(&loaded.snapshot)
    }
}

impl Loaded {
    fn refresh(&mut self) {
        self.checked_at = Instant::now();
        let stamps = stamps();
        let max_age = if self.has_failed {
            RETRY_INTERVAL
        } else {
            MAX_AGE
        };
        if stamps == self.stamps && self.loaded_at.elapsed() < max_age {
            return;
        }

        self.stamps = stamps;
        self.loaded_at = self.checked_at;
        let found = rustls_native_certs::load_native_certs();
        let snapshot = Snapshot::new(found.certs);

        // A file that is being rewritten can be empty or cut. An error that lasts concerns a stray file.
        let is_empty = snapshot.certificates.is_empty();
        let is_doubtful = !found.errors.is_empty() && !self.has_failed;
        self.has_failed = is_empty || is_doubtful;
        if !self.has_failed {
            self.snapshot = Arc::new(snapshot);
        }
    }
}

/// Returns the time and size of each place that can hold the CAs.
fn stamps() -> Vec<(SystemTime, u64)> {
    let variables = ["SSL_CERT_FILE", "SSL_CERT_DIR"].map(std::env::var_os);
    let paths = variables
        .iter()
        .flatten()
        .flat_map(std::env::split_paths)
        .chain(USUAL_PATHS.map(PathBuf::from));
    paths
        .filter_map(|path| {
            let metadata = path.metadata().ok()?;
            Some((metadata.modified().ok()?, metadata.len()))
        })
        .collect()
}
