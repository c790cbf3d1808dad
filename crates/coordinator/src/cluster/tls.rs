//! Mutual TLS between replicas.
//!
//! The replicas have a certificate authority (CA) of their own, so that no agent certificate is
//! valid here. Its key is stored encrypted. Joining a cluster therefore takes the secrets key as
//! well as access to the database.

use std::sync::Arc;

use anyhow::Context as _;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use serde::{Deserialize, Serialize};
use store::{Collection, DynStore, Store as _, Transaction};
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// The name in every replica's certificate.
pub(super) const REPLICA_NAME: &str = "replica.parallax.invalid";
const COLLECTION: Collection = Collection::named("cluster");
const ENTRY_ID: &str = "ca";

/// The stored form of the CA.
#[derive(Serialize, Deserialize)]
struct StoredCa {
    certificate_pem: String,
    key_pem: String,
}

/// Both ends of a connection between replicas.
#[derive(Clone)]
pub(crate) struct ReplicaTls {
    pub(super) acceptor: TlsAcceptor,
    pub(super) connector: TlsConnector,
}

impl ReplicaTls {
    /// Loads the CA, which the first replica creates, and issues a certificate for this process.
    pub(crate) async fn open(store: &DynStore) -> anyhow::Result<Self> {
        if store.read_entry(COLLECTION, ENTRY_ID).await?.is_none() {
            let row = serde_json::to_vec(&generate()?)?;
            let create = Transaction::new()
                .require(COLLECTION, ENTRY_ID, None)
                .put(COLLECTION, ENTRY_ID, row);
            // If another replica writes first, its CA is used.
            let _ = store.commit(create).await?;
        }
        let row = store.read_entry(COLLECTION, ENTRY_ID).await?;
        let ca: StoredCa = serde_json::from_slice(&row.context("the CA is missing")?)
            .context("the replicas' stored certificate authority is corrupt; restore a backup")?;
        let issuer =
            Issuer::from_ca_cert_pem(&ca.certificate_pem, KeyPair::from_pem(&ca.key_pem)?)?;
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384)?;
        let leaf = CertificateParams::new([REPLICA_NAME.to_owned()])?.signed_by(&key, &issuer)?;
        let chain = vec![leaf.der().clone()];
        let key = PrivateKeyDer::try_from(key.serialize_der()).map_err(anyhow::Error::msg)?;

        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(
            ca.certificate_pem.as_bytes(),
        )?)?;
        let roots = Arc::new(roots);
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
        let server = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_client_cert_verifier(clients.build()?)
            .with_single_cert(chain.clone(), key.clone_key())?;
        let client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, key)?;
        Ok(Self {
            acceptor: Arc::new(server).into(),
            connector: Arc::new(client).into(),
        })
    }
}

/// Generates a CA that does not expire. It is as secret as the secrets key that protects it.
fn generate() -> Result<StoredCa, rcgen::Error> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    let name = &mut params.distinguished_name;
    name.push(DnType::CommonName, "Parallax cluster");
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384)?;
    Ok(StoredCa {
        certificate_pem: params.self_signed(&key)?.pem(),
        key_pem: key.serialize_pem(),
    })
}
