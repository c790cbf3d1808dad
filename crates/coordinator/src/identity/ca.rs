//! The mesh's certificate authority (CA), which signs the certificates of the agents and the
//! coordinator. It is created on first start, stored encrypted, and trusted only within this mesh.
//! [`roots`] holds the current root, and the next one during a rotation.

mod roots;

use std::time::{Duration, SystemTime};

use model::report::KeyType;
use peer::key_of;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, SanType, SerialNumber,
};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, CertificateSigningRequestDer, PrivateKeyDer};
use serde::{Deserialize, Serialize};
use store::StoreError;
use x509_parser::prelude::{FromDer as _, GeneralName, X509Certificate};

pub(crate) use roots::{CaManager, Roots};

/// How long a root certificate is valid.
const CA_LIFETIME: Duration = Duration::from_secs(10 * 365 * 24 * 3600);
/// How long the coordinator's own certificate is valid. It is replaced halfway through.
pub(crate) const SERVER_LIFETIME: Duration = Duration::from_secs(30 * 24 * 3600);
/// The length of an agent certificate's serial number, the maximum that RFC 5280 §4.1.2.2 allows.
/// The last eight bytes hold the generation, which counts the agent's certificates. The serial
/// number is signed, so an agent cannot claim a newer generation.
const SERIAL_BYTES: usize = 20;
/// The prefix of the agent's name in the URI of its certificate.
const AGENT_URI_PREFIX: &str = "parallax://agent/";

/// An error while loading or rotating the CA, or signing a certificate.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CaError {
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The stored CA cannot be decoded.
    #[error("the stored certificate authority is corrupt: {0}")]
    Corrupt(String),
    /// Another request or coordinator changed the CA concurrently.
    #[error("the certificate authority was changed concurrently; try again")]
    Contended,
    /// Signing failed.
    #[error("certificate: {0}")]
    Sign(#[from] rcgen::Error),
}

/// The stored form of a root certificate and its private key.
#[derive(Clone, Serialize, Deserialize)]
struct Root {
    certificate_pem: String,
    key_pem: String,
}

/// A root certificate with the key to sign other certificates.
#[derive(Debug)]
pub(crate) struct CertificateAuthority {
    issuer: Issuer<'static, KeyPair>,
    certificate: CertificateDer<'static>,
}

/// A certificate chain with its private key.
pub(crate) struct Leaf {
    pub(crate) chain: Vec<CertificateDer<'static>>,
    pub(crate) key: PrivateKeyDer<'static>,
}

/// An agent's certificate chain, and the hash of the public key that it certifies.
pub(crate) struct IssuedCertificate {
    pub(crate) chain: Vec<CertificateDer<'static>>,
    pub(crate) key_sha256: [u8; 32],
}

impl Root {
    /// Generates a self-signed root certificate.
    fn generate(now: SystemTime) -> Result<Self, CaError> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params
            .distinguished_name
            .push(DnType::CommonName, "Parallax mesh");
        set_validity(&mut params, now, CA_LIFETIME);
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384)?;
        Ok(Self {
            certificate_pem: params.self_signed(&key)?.pem(),
            key_pem: key.serialize_pem(),
        })
    }
}

impl CertificateAuthority {
    fn from_root(root: &Root) -> Result<Self, CaError> {
        let key = KeyPair::from_pem(&root.key_pem)?;
        let issuer = Issuer::from_ca_cert_pem(&root.certificate_pem, key)?;
        let certificate = CertificateDer::from_pem_slice(root.certificate_pem.as_bytes());
        let certificate = certificate.map_err(|e| CaError::Corrupt(e.to_string()))?;
        Ok(Self {
            issuer,
            certificate,
        })
    }

    /// Returns the root certificate.
    pub(crate) const fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// Returns the type of the root's key, if it is one that a release generates.
    pub(crate) fn key(&self) -> Option<KeyType> {
        let algorithm = self.issuer.key().algorithm();
        if algorithm == &rcgen::PKCS_ECDSA_P256_SHA256 {
            return Some(KeyType::P256);
        }
        (algorithm == &rcgen::PKCS_ECDSA_P384_SHA384).then_some(KeyType::P384)
    }

    /// Returns the SHA-256 hash of the root's public key, which enrolment tokens pin.
    pub(crate) fn pin(&self) -> [u8; 32] {
        key_of(&self.certificate).unwrap_or_default()
    }

    /// Issues a certificate for the listener that agents connect to.
    pub(crate) fn issue_server(&self, now: SystemTime) -> Result<Leaf, CaError> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384)?;
        // Every coordinator in the mesh uses the same name. This CA signs no other servers, so the
        // certificate need not contain the address that agents connect to.
        let mut params = CertificateParams::new(vec![rpc::COORDINATOR_NAME.to_owned()])?;
        params
            .distinguished_name
            .push(DnType::CommonName, "Parallax coordinator");
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        set_validity(&mut params, now, SERVER_LIFETIME);
        let leaf = params.signed_by(&key, &self.issuer)?;
        let key = PrivateKeyDer::try_from(key.serialize_der());
        Ok(Leaf {
            chain: vec![leaf.der().clone(), self.certificate.clone()],
            key: key.map_err(|e| CaError::Corrupt(e.to_owned()))?,
        })
    }

    /// Issues an agent certificate with the number `generation`, valid from `now` for `lifetime`.
    /// Only the public key is taken from the signing request, whose signature proves that the
    /// sender holds the private key.
    pub(crate) fn issue_agent(
        &self,
        agent: &str,
        generation: u64,
        request: &[u8],
        now: SystemTime,
        lifetime: Duration,
    ) -> Result<IssuedCertificate, CaError> {
        let request = CertificateSigningRequestDer::from(request.to_vec());
        let mut request = CertificateSigningRequestParams::from_der(&request)?;
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, agent);
        let uri = format!("{AGENT_URI_PREFIX}{agent}").try_into()?;
        params.subject_alt_names = vec![SanType::URI(uri)];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        params.serial_number = Some(serial(generation)?);
        set_validity(&mut params, now, lifetime);
        request.params = params;
        let leaf = request.signed_by(&self.issuer)?.der().clone();
        let key_sha256 = key_of(&leaf).ok_or_else(|| {
            CaError::Corrupt("a newly issued certificate has no public key".to_owned())
        })?;
        Ok(IssuedCertificate {
            chain: vec![leaf, self.certificate.clone()],
            key_sha256,
        })
    }
}

fn set_validity(params: &mut CertificateParams, now: SystemTime, lifetime: Duration) {
    params.not_before = (now - rpc::limits::BACKDATED).into();
    params.not_after = (now + lifetime).into();
}

fn serial(generation: u64) -> Result<SerialNumber, CaError> {
    let mut serial = [0; SERIAL_BYTES];
    let random = &mut serial[..SERIAL_BYTES - 8];
    aws_lc_rs::rand::fill(random)
        .map_err(|_| CaError::Corrupt("the system's random number generator failed".to_owned()))?;
    // Keep the number positive and its encoded length constant.
    random[0] = (random[0] & 0x3f) | 0x40;
    serial[SERIAL_BYTES - 8..].copy_from_slice(&generation.to_be_bytes());
    Ok(SerialNumber::from_slice(&serial))
}

/// Returns the generation of an agent certificate. Returns 0 for certificates from older releases,
/// which had no generation.
pub(crate) fn generation_of(certificate: &CertificateDer<'_>) -> u64 {
    let parsed = X509Certificate::from_der(certificate);
    let serial = parsed.map(|(_, certificate)| certificate.tbs_certificate.raw_serial());
    let with_generation = serial.ok().filter(|serial| serial.len() == SERIAL_BYTES);
    let last = with_generation.and_then(|serial| serial.last_chunk().copied());
    last.map_or(0, u64::from_be_bytes)
}

/// Returns when a certificate expires.
pub(crate) fn expires_at(certificate: &CertificateDer<'_>) -> Option<jiff::Timestamp> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    jiff::Timestamp::from_second(certificate.validity().not_after.timestamp()).ok()
}

/// Returns the agent that a verified client certificate belongs to. The certificate must have
/// exactly one subject alternative name, which must be an agent URI.
pub(crate) fn agent_of(certificate: &CertificateDer<'_>) -> Option<String> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let names = certificate.subject_alternative_name().ok()??;
    let [GeneralName::URI(uri)] = names.value.general_names[..] else {
        return None;
    };
    let agent = uri.strip_prefix(AGENT_URI_PREFIX)?;
    model::monitor::is_id(agent).then(|| agent.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use store::{DynStore, MemoryStore};

    const DAY: Duration = Duration::from_secs(24 * 3600);

    fn request() -> Vec<u8> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        // The CA must ignore everything in the request except the key.
        let params = CertificateParams::new(vec!["coordinator.example".to_owned()]).unwrap();
        params.serialize_request(&key).unwrap().der().to_vec()
    }

    fn curve(certificate: &CertificateDer<'_>) -> String {
        let (_, parsed) = X509Certificate::from_der(certificate).unwrap();
        let parameters = parsed.public_key().algorithm.parameters.as_ref().unwrap();
        parameters.as_oid().unwrap().to_id_string()
    }

    /// The identifiers of the curves are from RFC 5480 §2.1.1.1.
    #[test]
    fn new_keys_are_p384_and_a_p256_root_still_signs() {
        let (p256, p384) = ("1.2.840.10045.3.1.7", "1.3.132.0.34");
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_800_000_000);
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        let stored = Root {
            certificate_pem: params.self_signed(&key).unwrap().pem(),
            key_pem: key.serialize_pem(),
        };

        for (root, expected, name) in [
            (Root::generate(now).unwrap(), p384, KeyType::P384),
            (stored, p256, KeyType::P256),
        ] {
            let authority = CertificateAuthority::from_root(&root).unwrap();
            assert_eq!(curve(authority.certificate()), expected);
            assert_eq!(authority.key(), Some(name));
            assert_eq!(curve(&authority.issue_server(now).unwrap().chain[0]), p384);
            let agent = authority.issue_agent("eu-1", 1, &request(), now, DAY);
            assert_eq!(curve(&agent.unwrap().chain[0]), p256);
        }
    }

    #[tokio::test]
    async fn ca_is_persistent_and_certificates_identify_agents() {
        let store = DynStore::new(MemoryStore::new(0));
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_800_000_000);
        let open = async |store: &DynStore| CaManager::open(store, now).await.unwrap().roots();
        let (first, again) = (open(&store).await, open(&store).await);
        let (authority, again) = (first.current(), again.current());
        assert_eq!(authority.pin(), again.pin());
        let issued = again
            .issue_agent("eu-1", 258, &request(), now, DAY)
            .unwrap();
        assert_eq!(agent_of(&issued.chain[0]).as_deref(), Some("eu-1"));
        assert_eq!(generation_of(&issued.chain[0]), 258);
        let expiry = expires_at(&issued.chain[0]).unwrap().as_second();
        assert_eq!(expiry, 1_800_000_000 + 86_400);
        assert_eq!(agent_of(authority.certificate()), None);
        let server = authority.issue_server(now).unwrap();
        assert_eq!(agent_of(&server.chain[0]), None, "not an agent certificate");
        let other = open(&DynStore::new(MemoryStore::new(0))).await;
        assert_ne!(authority.pin(), other.current().pin());
        let error = authority
            .issue_agent("eu-1", 0, b"nonsense", now, DAY)
            .map(|_| ())
            .unwrap_err();
        assert!(error.to_string().starts_with("certificate: "), "{error}");
    }
}
