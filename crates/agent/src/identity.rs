//! The agent's identity: the private key that it generated and the certificate that the mesh CA
//! issued for it.

mod advertised;

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use peer::Credentials;
use rcgen::{CertificateParams, KeyPair};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::token::Token;

/// Name of the identity file in the state directory.
const FILE_NAME: &str = "identity.json";
/// File name prefix of a key whose enrolment has not completed yet.
const PENDING_KEY_PREFIX: &str = "enrolling-";

/// An error in creating, loading, storing or using an identity.
#[derive(Debug, thiserror::Error)]
pub(crate) enum IdentityError {
    /// A file cannot be read or written.
    #[error("state-dir: {}: {error}", path.display())]
    Io {
        /// The affected file.
        path: PathBuf,
        /// The underlying error.
        error: io::Error,
    },
    /// The file cannot be parsed.
    #[error("state-dir: {}: the file is corrupt; remove it and enrol with a new token", .0.display())]
    Damaged(PathBuf),
    /// Generating a key or a certificate request failed.
    #[error("key: {0}")]
    Key(#[from] rcgen::Error),
    /// The TLS library rejected the certificates that the coordinator issued.
    #[error("certificate: {0}")]
    Tls(String),
}

/// The contents of the identity file, which has mode 0600. Certificates are base64-encoded DER.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredIdentity {
    /// The ID of the token that the agent enrolled with.
    token: String,
    agent: String,
    region: String,
    provider: String,
    coordinators: Vec<String>,
    key_pem: String,
    chain: Vec<String>,
    authorities: Vec<String>,
    generation: u64,
}

/// The agent's name, location, key and certificates.
#[derive(Clone)]
pub(crate) struct Identity {
    stored: StoredIdentity,
    /// When this process received the certificate, or `None` if it was loaded from disk.
    received_at: Option<Instant>,
    advertised: Vec<String>,
}

/// A certificate chain and the CA certificates, as returned by the coordinator.
pub(crate) struct IssuedCertificate {
    pub(crate) chain: Vec<Vec<u8>>,
    pub(crate) authorities: Vec<Vec<u8>>,
    pub(crate) generation: u64,
}

/// A key that has not been enrolled yet.
pub(crate) struct NewKey {
    key: KeyPair,
    token: String,
}

impl NewKey {
    /// Loads the key of an unfinished enrolment with this token, or generates a new one.
    ///
    /// A new key is stored before it is used. If the coordinator's response is lost, the agent can
    /// then retry with the same key instead of wasting the single-use token.
    pub(crate) fn open(folder: Option<&Path>, token: &Token) -> Result<Self, IdentityError> {
        let token = token.id();
        let Some(folder) = folder else {
            let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384)?;
            return Ok(Self { key, token });
        };
        let name = format!("{PENDING_KEY_PREFIX}{token}.pem");
        let path = folder.join(&name);
        match std::fs::read_to_string(&path) {
            Ok(pem) => KeyPair::from_pem(&pem)
                .map(|key| Self { key, token })
                .map_err(|_| IdentityError::Damaged(path)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384)?;
                let written = write_private_file(folder, &name, key.serialize_pem().as_bytes());
                written.map_err(|error| IdentityError::Io { path, error })?;
                Ok(Self { key, token })
            }
            Err(error) => Err(IdentityError::Io { path, error }),
        }
    }

    /// Returns a DER-encoded PKCS #10 certificate request, which proves possession of the key.
    pub(crate) fn request(&self) -> Result<Vec<u8>, IdentityError> {
        request(&self.key)
    }

    /// Combines the key with the coordinator's enrolment response.
    pub(crate) fn into_identity(
        self,
        agent: String,
        region: String,
        provider: String,
        coordinators: Vec<String>,
        issued: &IssuedCertificate,
    ) -> Identity {
        let mut identity = Identity {
            stored: StoredIdentity {
                token: self.token,
                agent,
                region,
                provider,
                coordinators,
                key_pem: self.key.serialize_pem(),
                chain: Vec::new(),
                authorities: Vec::new(),
                generation: 0,
            },
            received_at: None,
            advertised: Vec::new(),
        };
        identity.set_certificate(issued);
        identity
    }
}

fn request(key: &KeyPair) -> Result<Vec<u8>, IdentityError> {
    let params = CertificateParams::default();
    Ok(params.serialize_request(key)?.der().to_vec())
}

impl Identity {
    /// Loads the identity from the state directory. Returns `None` if there is none.
    pub(crate) fn load(folder: &Path) -> Result<Option<Self>, IdentityError> {
        let path = folder.join(FILE_NAME);
        let bytes = match std::fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(IdentityError::Io { path, error }),
        };
        let stored = serde_json::from_slice(&bytes);
        let stored: StoredIdentity = stored.map_err(|_| IdentityError::Damaged(path))?;
        Ok(Some(Self {
            advertised: advertised::load(folder, &stored.token),
            stored,
            received_at: None,
        }))
    }

    /// Stores the identity atomically.
    pub(crate) fn save(&self, folder: &Path) -> Result<(), IdentityError> {
        let io = |error| IdentityError::Io {
            path: folder.join(FILE_NAME),
            error,
        };
        let bytes = serde_json::to_vec_pretty(&self.stored);
        write_private_file(folder, FILE_NAME, &bytes.map_err(|error| io(error.into()))?)
            .map_err(io)?;
        // Delete the keys of unfinished enrolments, which are now obsolete.
        for entry in std::fs::read_dir(folder).map_err(io)? {
            let entry = entry.map_err(io)?;
            if entry
                .file_name()
                .to_string_lossy()
                .starts_with(PENDING_KEY_PREFIX)
            {
                std::fs::remove_file(entry.path()).map_err(io)?;
            }
        }
        Ok(())
    }

    /// Returns `true` if the agent enrolled with this token.
    pub(crate) fn was_enrolled_with(&self, token: &Token) -> bool {
        self.stored.token == token.id()
    }

    /// Returns `true` if the state directory contains an identity.
    pub(crate) fn exists_in(folder: &Path) -> bool {
        folder.join(FILE_NAME).exists()
    }

    pub(crate) fn agent(&self) -> &str {
        &self.stored.agent
    }

    pub(crate) fn region(&self) -> &str {
        &self.stored.region
    }

    pub(crate) fn coordinators(&self) -> &[String] {
        &self.stored.coordinators
    }

    pub(crate) const fn generation(&self) -> u64 {
        self.stored.generation
    }

    /// Returns the SHA-256 hash of the public key, by which the coordinator knows this identity.
    pub(crate) fn key_sha256(&self) -> Option<[u8; 32]> {
        let leaf = self.certificates(self.stored.chain.get(..1)?).ok()?;
        peer::key_of(leaf.first()?)
    }

    /// Returns a certificate request for renewal with the same key.
    pub(crate) fn request(&self) -> Result<Vec<u8>, IdentityError> {
        request(&KeyPair::from_pem(&self.stored.key_pem)?)
    }

    /// Replaces the certificates with newly issued ones.
    pub(crate) fn set_certificate(&mut self, issued: &IssuedCertificate) {
        let text = |der: &Vec<u8>| STANDARD.encode(der);
        self.stored.chain = issued.chain.iter().map(text).collect();
        self.stored.authorities = issued.authorities.iter().map(text).collect();
        self.stored.generation = issued.generation;
        self.received_at = Some(Instant::now());
    }

    /// Returns when this process received the certificate, or `None` if it was loaded from disk.
    pub(crate) const fn received_at(&self) -> Option<Instant> {
        self.received_at
    }

    fn certificates(
        &self,
        texts: &[String],
    ) -> Result<Vec<CertificateDer<'static>>, IdentityError> {
        let der = |text: &String| {
            let der = STANDARD.decode(text);
            let der = der.map_err(|error| IdentityError::Tls(error.to_string()))?;
            Ok(CertificateDer::from(der))
        };
        texts.iter().map(der).collect()
    }

    /// Returns the mutual TLS configuration for connecting to a coordinator. It trusts only the
    /// mesh CA.
    pub(crate) fn tls(&self) -> Result<ClientConfig, IdentityError> {
        let tls = |error: rustls::Error| IdentityError::Tls(error.to_string());
        let mut roots = RootCertStore::empty();
        for ca in self.certificates(&self.stored.authorities)? {
            roots.add(ca).map_err(tls)?;
        }
        let Credentials { chain, key } = self.credentials()?;
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(tls)?
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, key);
        let mut config = config.map_err(tls)?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(config)
    }

    /// Returns the certificate chain and key that the agent presents to coordinators and peers.
    pub(crate) fn credentials(&self) -> Result<Credentials, IdentityError> {
        let key = KeyPair::from_pem(&self.stored.key_pem)?;
        let key = PrivateKeyDer::try_from(key.serialize_der());
        Ok(Credentials {
            chain: self.certificates(&self.stored.chain)?,
            key: key.map_err(|error| IdentityError::Tls(error.to_owned()))?,
        })
    }

    /// Returns the age at which to renew the certificate: between 45% and 55% of its lifetime, so
    /// that agents that enrolled together do not renew together.
    pub(crate) fn renew_at(&self, random: f64) -> Duration {
        let lifetime = self.lifetime();
        let lifetime = lifetime.map_or(Duration::ZERO, |(issued, expires)| {
            expires.saturating_sub(issued)
        });
        lifetime.mul_f64(0.45 + 0.1 * random.clamp(0.0, 1.0))
    }

    /// Returns the time until renewal is due. `now` is the wall-clock time since the Unix epoch.
    pub(crate) fn renew_in(&self, now: Duration, random: f64) -> Duration {
        let issued = self.lifetime().map_or(Duration::ZERO, |(issued, _)| issued);
        (issued + self.renew_at(random)).saturating_sub(now)
    }

    /// Returns the time until the certificate expires. `now` is the wall-clock time since the Unix
    /// epoch.
    pub(crate) fn remaining_validity(&self, now: Duration) -> Duration {
        let expires = self
            .lifetime()
            .map_or(Duration::ZERO, |(_, expires)| expires);
        expires.saturating_sub(now)
    }

    /// Returns the certificate's issue and expiry times, measured from the Unix epoch.
    fn lifetime(&self) -> Option<(Duration, Duration)> {
        let leaf = self.certificates(self.stored.chain.get(..1)?).ok()?;
        let (_, leaf) = X509Certificate::from_der(leaf.first()?).ok()?;
        let seconds = |time: i64| u64::try_from(time).ok().map(Duration::from_secs);
        let validity = leaf.validity();
        Some((
            seconds(validity.not_before.timestamp())? + rpc::limits::BACKDATED,
            seconds(validity.not_after.timestamp())?,
        ))
    }
}

/// Writes a file with mode 0600, atomically and durably.
fn write_private_file(folder: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let new = folder.join(format!("{name}.new"));
    // A temporary file left by a crash may have different permissions.
    match std::fs::remove_file(&new) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => {}
    }
    let mut options = OpenOptions::new();
    let mut file = options
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&new)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    std::fs::rename(&new, folder.join(name))?;
    File::open(folder)?.sync_all()
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Returns an identity whose certificate was issued on day 1, is backdated to day 0 and lasts
    /// for `days`.
    pub(crate) fn identity(days: u64) -> Identity {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let mut params = CertificateParams::default();
        let day = |n: u64| std::time::SystemTime::UNIX_EPOCH + Duration::from_secs(n * 86_400);
        (params.not_before, params.not_after) = (day(0).into(), day(1 + days).into());
        let certificate = params.self_signed(&key).unwrap().der().to_vec();
        let token = format!("plxj_{}@h:1#sha256:{}", "s".repeat(43), "0".repeat(64));
        let token: Token = token.parse().unwrap();
        let issued = IssuedCertificate {
            chain: vec![certificate.clone()],
            authorities: vec![certificate],
            generation: 3,
        };
        let new = NewKey {
            key,
            token: token.id(),
        };
        let (region, provider) = ("eu".to_owned(), "p".to_owned());
        new.into_identity(
            "eu-1".to_owned(),
            region,
            provider,
            vec!["h:1".to_owned()],
            &issued,
        )
    }

    #[test]
    fn certificate_is_renewed_at_about_half_its_lifetime() {
        let days = |n: f64| Duration::from_secs_f64(n * 86_400.0);
        let identity = identity(10);
        assert_eq!(identity.renew_in(days(1.0), 0.0), days(4.5));
        assert_eq!(identity.renew_in(days(1.0), 1.0), days(5.5));
        assert_eq!(identity.renew_in(days(5.0), 0.5), days(1.0));
        assert_eq!(identity.renew_in(days(9.0), 0.5), Duration::ZERO);
        assert_eq!(identity.renew_in(days(99.0), 0.5), Duration::ZERO);
        assert_eq!(identity.remaining_validity(days(10.0)), days(1.0));
        assert_eq!(identity.remaining_validity(days(12.0)), Duration::ZERO);
    }

    /// Certificates are backdated by a day, so half the validity period of a one-day certificate
    /// has already passed when it is issued.
    #[test]
    fn one_day_certificate_is_not_renewed_immediately() {
        let days = |n: f64| Duration::from_secs_f64(n * 86_400.0);
        assert_eq!(identity(1).renew_in(days(1.0), 0.5), days(0.5));
    }

    #[test]
    fn identity_round_trips_through_a_private_file() {
        use std::os::unix::fs::MetadataExt as _;
        let folder = tempfile::tempdir().unwrap();
        assert!(Identity::load(folder.path()).unwrap().is_none());
        let stale = folder.path().join("enrolling-0123.pem");
        std::fs::write(&stale, b"key").unwrap();
        identity(10).save(folder.path()).unwrap();
        let loaded = Identity::load(folder.path()).unwrap().unwrap();
        assert_eq!(
            (loaded.agent(), loaded.region(), loaded.generation()),
            ("eu-1", "eu", 3)
        );
        assert!(!stale.exists(), "pending keys are deleted");
        let file = folder.path().join(FILE_NAME);
        assert_eq!(file.metadata().unwrap().mode() & 0o777, 0o600);
        std::fs::write(&file, b"{}").unwrap();
        let error = Identity::load(folder.path()).map(|_| ()).unwrap_err();
        assert!(
            error
                .to_string()
                .contains("identity.json: the file is corrupt"),
            "{error}"
        );
    }
}
