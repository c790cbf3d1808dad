//! Selects the certificate for a handshake: the requested name's, or that of a TLS-ALPN-01 challenge (RFC 8737).

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use anyhow::Context as _;
use instant_acme::CertificateIdentifier;
use parking_lot::RwLock;
use rcgen::{CertificateParams, CustomExtension, DnType, KeyPair};
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs::{default_provider, sign};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use x509_parser::extensions::GeneralName;

const CHALLENGE_PROTOCOL: &str = "acme-tls/1";

/// A certificate from the CA, with its key.
pub(super) struct Issued {
    key: CertifiedKey,
    names: Vec<String>,
    /// In Unix seconds.
    pub(super) validity: Range<i64>,
}

impl Issued {
    pub(super) fn parse(pem: &[u8]) -> anyhow::Result<Self> {
        let chain = CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>()?;
        let key = CertifiedKey::from_der(
            chain,
            PrivateKeyDer::from_pem_slice(pem)?,
            &default_provider(),
        )?;
        let (_, leaf) = x509_parser::parse_x509_certificate(key.end_entity_cert()?)?;
        let mut names = Vec::new();
        for name in &leaf
            .subject_alternative_name()?
            .context("it has no names")?
            .value
            .general_names
        {
            if let GeneralName::DNSName(name) = name {
                names.push((*name).to_owned());
            }
        }
        let validity =
            leaf.validity().not_before.timestamp()..leaf.validity().not_after.timestamp();
        Ok(Self {
            key,
            names,
            validity,
        })
    }

    /// Returns the identifier for renewal information, or `None` without an authority key identifier.
    pub(super) fn id(&self) -> Option<CertificateIdentifier<'static>> {
        CertificateIdentifier::try_from(self.key.cert.first()?).ok()
    }

    pub(super) fn covers(&self, domain: &str) -> bool {
        self.names.iter().any(|it| it.eq_ignore_ascii_case(domain))
    }
}

#[derive(Debug)]
pub(super) struct Resolver {
    /// The name whose certificate is served if the client requests no name or an unknown one.
    default: String,
    current: RwLock<BTreeMap<String, Arc<CertifiedKey>>>,
    challenges: RwLock<BTreeMap<String, Arc<CertifiedKey>>>,
}

impl Resolver {
    /// Starts with self-signed certificates, so that the local health check does not depend on the CA.
    pub(super) fn new(domains: &[String]) -> anyhow::Result<Self> {
        let mut current = BTreeMap::new();
        for domain in domains {
            current.insert(domain.clone(), self_signed(domain, None)?);
        }
        Ok(Self {
            default: domains.first().context("acme-domain: is not set")?.clone(),
            current: RwLock::new(current),
            challenges: RwLock::default(),
        })
    }

    pub(super) fn server_config(
        self: Arc<Self>,
        alpn: &[&str],
    ) -> Result<ServerConfig, rustls::Error> {
        let builder = ServerConfig::builder_with_provider(Arc::new(default_provider()));
        let mut config = builder
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_cert_resolver(self);
        config.alpn_protocols = alpn
            .iter()
            .chain([&CHALLENGE_PROTOCOL])
            .map(|it| it.as_bytes().to_vec())
            .collect();
        Ok(config)
    }

    pub(super) fn serve(&self, domain: &str, issued: Issued) {
        self.current
            .write()
            .insert(domain.to_owned(), Arc::new(issued.key));
    }

    /// `digest` is the SHA-256 of the key authorization.
    pub(super) fn start_challenge(&self, domain: String, digest: &[u8]) -> anyhow::Result<()> {
        let key = self_signed(&domain, Some(CustomExtension::new_acme_identifier(digest)))?;
        self.challenges.write().insert(domain, key);
        Ok(())
    }

    pub(super) fn end_challenge(&self, domain: &str) {
        self.challenges.write().remove(domain);
    }
}

impl ResolvesServerCert for Resolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        if hello
            .alpn()
            .is_some_and(|offered| offered.eq([CHALLENGE_PROTOCOL.as_bytes()]))
        {
            return self.challenges.read().get(hello.server_name()?).cloned();
        }
        let current = self.current.read();
        let requested = hello
            .server_name()
            .and_then(|name| current.get(name.trim_end_matches('.')));
        requested.or_else(|| current.get(&self.default)).cloned()
    }
}

fn self_signed(
    domain: &str,
    extension: Option<CustomExtension>,
) -> anyhow::Result<Arc<CertifiedKey>> {
    let (key, mut params) = (
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384)?,
        CertificateParams::new([domain.to_owned()])?,
    );
    params.distinguished_name.push(
        DnType::CommonName,
        "Parallax has no certificate yet, see its log",
    );
    params.custom_extensions.extend(extension);
    let chain = vec![params.self_signed(&key)?.der().clone()];
    // `CertifiedKey::from_der` would reject the challenge's critical extension.
    let key = sign::any_ecdsa_type(&PrivateKeyDer::Pkcs8(key.serialize_der().into()))?;
    Ok(Arc::new(CertifiedKey::new(chain, key)))
}
