//! Uses the public key of a certificate, whatever its version and extensions are.

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{DigitallySignedStruct, Error};

use crate::parts::bare;

/// Like [`CertifiedKey::from_der`], for a certificate of any version. The chain is sent unchanged.
///
/// # Errors
/// Fails if the key is unusable or does not match the first certificate.
pub fn certified_key(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    provider: &CryptoProvider,
) -> Result<CertifiedKey, Error> {
    let first = chain.first().map(bare).into_iter().collect();
    let checked = CertifiedKey::from_der(first, key, provider)?;
    Ok(CertifiedKey::new(chain, checked.key))
}

/// Like [`rustls::crypto::verify_tls12_signature`], for a certificate of any version.
///
/// # Errors
/// Fails unless the certificate's key made the signature.
pub fn verify_tls12_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signature: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    rustls::crypto::verify_tls12_signature(message, &bare(certificate), signature, algorithms)
}

/// Like [`rustls::crypto::verify_tls13_signature`], for a certificate of any version.
///
/// # Errors
/// Fails unless the certificate's key made the signature.
pub fn verify_tls13_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signature: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    rustls::crypto::verify_tls13_signature(message, &bare(certificate), signature, algorithms)
}
