//! A private certificate authority (CA) that issues valid or deliberately faulty certificates.

mod chain;
mod client;

pub use chain::{Chain, PUBLISHED};

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose};
use rustls::ServerConfig;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};

const DAY: Duration = Duration::from_secs(86_400);

/// A test CA that signs any request.
pub struct Ca {
    issuer: Issuer<'static, KeyPair>,
    /// The CA certificate's parameters and PKCS #8 key, which are needed to cross-sign it.
    params: CertificateParams,
    key: Vec<u8>,
    cert: CertificateDer<'static>,
    pem: String,
}

/// A fault in a certificate's validity period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flaw {
    /// The certificate is valid.
    None,
    /// The certificate expired yesterday.
    Expired,
    /// The certificate becomes valid tomorrow.
    NotYetValid,
    /// The certificate expires in three days.
    EndsSoon,
}

impl Ca {
    /// Creates a CA.
    ///
    /// # Errors
    /// Fails if key generation or signing fails.
    pub fn new() -> anyhow::Result<Self> {
        Self::expiring_at(None)
    }

    /// Creates a CA whose certificate expires in `days` days.
    ///
    /// # Errors
    /// Fails if key generation or signing fails.
    pub fn ending(days: u32) -> anyhow::Result<Self> {
        Self::expiring_at(Some(now()? + days * DAY))
    }

    fn expiring_at(end: Option<Duration>) -> anyhow::Result<Self> {
        let mut params = ca_params("Parallax testbed");
        if let Some(end) = end {
            params.not_after = rcgen::date_time_ymd(1970, 1, 1) + end;
        }
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
            .context("generating the CA key")?;
        let cert = params
            .self_signed(&key)
            .context("signing the CA certificate")?;
        Ok(Self {
            key: key.serialize_der(),
            cert: cert.der().clone(),
            pem: cert.pem(),
            issuer: Issuer::new(params.clone(), key),
            params,
        })
    }

    /// Returns the CA certificate as PEM.
    #[must_use]
    pub fn pem(&self) -> &str {
        &self.pem
    }

    /// Returns a server TLS configuration with a certificate for `names` (DNS names or IP
    /// addresses).
    ///
    /// # Errors
    /// Fails if a name is invalid or signing fails.
    pub fn server(&self, names: &[&str], flaw: Flaw) -> anyhow::Result<ServerConfig> {
        let owned: Vec<String> = names.iter().map(|&name| name.to_owned()).collect();
        let mut params = CertificateParams::new(owned).context("invalid certificate name")?;
        let now = now()?;
        params.use_authority_key_identifier_extension = true;
        let (from, to) = match flaw {
            Flaw::None => (now - DAY, now + 90 * DAY),
            Flaw::Expired => (now - 30 * DAY, now - DAY),
            Flaw::NotYetValid => (now + DAY, now + 30 * DAY),
            // A 90-day certificate that was not renewed.
            Flaw::EndsSoon => (now - 87 * DAY, now + 3 * DAY),
        };
        params.not_before = rcgen::date_time_ymd(1970, 1, 1) + from;
        params.not_after = rcgen::date_time_ymd(1970, 1, 1) + to;
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
            .context("generating the server's key")?;
        let cert = params
            .signed_by(&key, &self.issuer)
            .context("signing the server certificate")?;
        config(vec![cert.der().clone()], &key)
    }

    /// Returns a server TLS configuration for `localhost` and `127.0.0.1`.
    ///
    /// # Errors
    /// See [`Self::server`].
    pub fn loopback(&self, flaw: Flaw) -> anyhow::Result<ServerConfig> {
        let address: IpAddr = std::net::Ipv4Addr::LOCALHOST.into();
        self.server(&["localhost", &address.to_string()], flaw)
    }
}

/// Returns the parameters of a CA certificate.
fn ca_params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

/// Returns the time since the Unix epoch.
fn now() -> anyhow::Result<Duration> {
    let seconds = telemetry::clock::wall().as_second();
    let seconds = u64::try_from(seconds).context("the system clock is before 1970")?;
    Ok(Duration::from_secs(seconds))
}

fn config(certs: Vec<CertificateDer<'static>>, key: &KeyPair) -> anyhow::Result<ServerConfig> {
    let der = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.serialize_der()));
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(certs, der)?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(config)
}
