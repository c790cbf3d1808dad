//! Correct and incorrect certificate chains.

use anyhow::Context as _;
use rcgen::{CertificateParams, CustomExtension, Issuer, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::PrivatePkcs8KeyDer;

use super::{Ca, DAY, ca_params, config, now};

/// The certificates that a server sends with its own, which is signed by an intermediate CA.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Chain {
    /// A valid intermediate certificate. It expires in 60 days, and the server's certificate in 90.
    Whole,
    /// An intermediate certificate that expired yesterday.
    IntermediateExpired,
    /// An intermediate certificate that becomes valid tomorrow.
    IntermediateNotYetValid,
    /// No intermediate certificate. The server's certificate contains a URL for downloading it.
    IntermediateMissing,
    /// The intermediate certificate and the root certificate.
    WithRoot,
    /// The intermediate certificate and an expired copy of the root, cross-signed by an unknown CA.
    /// Many public servers sent such a chain in 2021.
    CrossSignedExpired,
    /// Only a self-signed certificate.
    SelfSigned,
}

/// The issuer URL in the server certificate's Authority Information Access extension.
pub const PUBLISHED: &str = "http://ca.testbed.example/intermediate.der";

impl Ca {
    /// Returns a server TLS configuration for `names` that sends `chain`.
    ///
    /// # Errors
    /// Fails if a name is invalid or signing fails.
    pub fn chained(&self, names: &[&str], chain: Chain) -> anyhow::Result<ServerConfig> {
        let epoch = rcgen::date_time_ymd(1970, 1, 1);
        let now = now()?;
        let owned: Vec<String> = names.iter().map(|&name| name.to_owned()).collect();
        let mut params = CertificateParams::new(owned).context("invalid certificate name")?;
        params.not_before = epoch + (now - 30 * DAY);
        params.not_after = epoch + (now + 90 * DAY);
        params.custom_extensions = vec![published_at(PUBLISHED)];
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
            .context("generating the server's key")?;
        if chain == Chain::SelfSigned {
            let cert = params
                .self_signed(&key)
                .context("signing the server certificate")?;
            return config(vec![cert.der().clone()], &key);
        }

        let mut intermediate = ca_params("Parallax testbed intermediate");
        let (from, to) = match chain {
            Chain::IntermediateExpired => (now - 60 * DAY, now - DAY),
            Chain::IntermediateNotYetValid => (now + DAY, now + 60 * DAY),
            Chain::Whole
            | Chain::IntermediateMissing
            | Chain::WithRoot
            | Chain::CrossSignedExpired
            | Chain::SelfSigned => (now - 60 * DAY, now + 60 * DAY),
        };
        intermediate.use_authority_key_identifier_extension = true;
        params.use_authority_key_identifier_extension = true;
        intermediate.not_before = epoch + from;
        intermediate.not_after = epoch + to;
        let intermediate_key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
            .context("generating the intermediate's key")?;
        let intermediate_cert = intermediate
            .signed_by(&intermediate_key, &self.issuer)
            .context("signing the intermediate")?;
        let issuer = Issuer::new(intermediate, intermediate_key);
        let cert = params
            .signed_by(&key, &issuer)
            .context("signing the server certificate")?;

        let mut certs = vec![cert.der().clone()];
        if chain != Chain::IntermediateMissing {
            certs.push(intermediate_cert.der().clone());
        }
        if chain == Chain::WithRoot {
            certs.push(self.cert.clone());
        }
        if chain == Chain::CrossSignedExpired {
            let mut cross_signed = self.params.clone();
            cross_signed.not_before = epoch + (now - 300 * DAY);
            cross_signed.not_after = epoch + (now - DAY);
            let root_key = KeyPair::try_from(&PrivatePkcs8KeyDer::from(self.key.clone()))
                .context("reading the CA key")?;
            let old = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
                .context("generating the old CA key")?;
            let old = Issuer::new(ca_params("Parallax testbed old root"), old);
            let cross_signed = cross_signed
                .signed_by(&root_key, &old)
                .context("cross-signing the root")?;
            certs.push(cross_signed.der().clone());
        }
        config(certs, &key)
    }
}

/// Encodes an Authority Information Access extension with a CA issuer URL (RFC 5280 §4.2.2.1).
fn published_at(url: &str) -> CustomExtension {
    let length = |content: &[u8]| u8::try_from(content.len()).unwrap_or(u8::MAX);
    let tagged = |tag: u8, content: &[u8]| [&[tag, length(content)], content].concat();
    let ca_issuers = [0x2b, 6, 1, 5, 5, 7, 0x30, 2];
    let entry = [tagged(6, &ca_issuers), tagged(0x86, url.as_bytes())].concat();
    let access = tagged(0x30, &tagged(0x30, &entry));
    CustomExtension::from_oid_content(&[1, 3, 6, 1, 5, 5, 7, 1, 1], access)
}
