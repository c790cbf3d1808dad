//! The coordinator's server certificates. They are replaced at run time without closing any stream.
//! The certificate for agents is renewed before it expires. The certificate for the API and metrics
//! is reloaded when its files change, or renewed with ACME.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

use listen::tls::{self, BadTls, InForce};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use telemetry::reread::{self, OfFiles};
use telemetry::signal::Hangup;
use tokio_util::sync::CancellationToken;

use crate::base::tasks::TaskGroup;
use crate::base::upkeep::Upkeep;
use crate::identity::acme::Renewer;
use crate::identity::ca::CaManager;
use crate::identity::tls::AgentTls;

/// The ALPN protocols that the API offers.
const ALPN: [&str; 2] = ["h2", "http/1.1"];

/// The source of the API's certificate.
pub(crate) enum ApiCertificate {
    /// The files with the chain and the key.
    Files((PathBuf, PathBuf), Arc<Upkeep>),
    Acme(Box<Renewer>),
}

/// The TLS configurations of the agent listener and the API listener.
pub(crate) struct Certificates {
    pub(crate) agents: InForce,
    /// `None` if the API is served without TLS.
    pub(crate) api: Option<InForce>,
}

impl Certificates {
    /// Loads the certificates, and starts the tasks in `tasks` that renew and reload them.
    pub(crate) fn start(
        ca: &Arc<CaManager>,
        api: Option<ApiCertificate>,
        now: SystemTime,
        stopping: &CancellationToken,
        tasks: &mut TaskGroup,
    ) -> anyhow::Result<Self> {
        let agents = AgentTls::new(ca.roots(), now)?;
        let api = match api {
            None => None,
            Some(ApiCertificate::Files(files, upkeep)) => {
                let api = HttpTls::new(files, upkeep)?;
                api.publish_validity();
                let config = api.config.clone();
                tasks.spawn("http-certificate-reload", api.watch(stopping.clone()));
                Some(config)
            }
            Some(ApiCertificate::Acme(renewer)) => {
                let config = InForce::new(renewer.server_config(&ALPN)?);
                tasks.spawn("http-certificate-renewal", renewer.run());
                Some(config)
            }
        };
        let certificates = Self {
            agents: agents.config.clone(),
            api,
        };
        let ca = Arc::clone(ca);
        tasks.spawn("server-certificate-renewal", async move {
            agents.run(ca.subscribe()).await;
        });

        Ok(certificates)
    }
}

/// The API's certificate files and the TLS configuration loaded from them.
#[derive(Debug)]
struct HttpTls {
    certificate: PathBuf,
    key: PathBuf,
    config: InForce,
    is_good: AtomicBool,
    upkeep: Arc<Upkeep>,
}

impl HttpTls {
    fn new((certificate, key): (PathBuf, PathBuf), upkeep: Arc<Upkeep>) -> Result<Self, BadTls> {
        Ok(Self {
            config: InForce::new(tls::from_files(&certificate, &key, &ALPN)?),
            certificate,
            key,
            is_good: AtomicBool::new(true),
            upkeep,
        })
    }

    fn publish_validity(&self) {
        *self.upkeep.certificate.lock() = self.read_validity();
    }

    fn read_validity(&self) -> Option<std::ops::Range<u64>> {
        let leaf =
            CertificateDer::from_pem_slice(&input::file::pem(&self.certificate).ok()?).ok()?;
        let (_, parsed) = x509_parser::parse_x509_certificate(&leaf).ok()?;
        let [start, end] = [parsed.validity.not_before, parsed.validity.not_after]
            .map(|time| time.timestamp().max(0).unsigned_abs() * 1000);
        Some(start..end)
    }

    /// Reloads the files when they change or on SIGHUP, until `stopping` is cancelled.
    async fn watch(self, stopping: CancellationToken) {
        match Hangup::listen() {
            Ok(hangup) => reread::follow(Arc::new(self), hangup, || {}, stopping).await,
            Err(error) => {
                tracing::error!(%error, "cannot listen for SIGHUP; the API's TLS certificate will not be reloaded");
                // The coordinator can run without reloading. Returning early would stop it.
                stopping.cancelled().await;
            }
        }
    }
}

impl OfFiles for HttpTls {
    const NAME: &'static str = "the API's TLS certificate and key";

    fn files(&self) -> Vec<PathBuf> {
        vec![self.certificate.clone(), self.key.clone()]
    }

    fn is_good(&self) -> bool {
        self.is_good.load(Ordering::Relaxed)
    }

    fn read(&self) -> Result<(), String> {
        let loaded = tls::from_files(&self.certificate, &self.key, &ALPN);
        self.is_good.store(loaded.is_ok(), Ordering::Relaxed);
        self.config.set(loaded.map_err(|error| error.to_string())?);
        self.publish_validity();
        Ok(())
    }
}
