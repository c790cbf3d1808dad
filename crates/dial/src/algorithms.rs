//! Identifies the key and the signature of a certificate (RFC 4055, 5480, 5758, 8410 and 9881).

use model::report::{KeyType, SignatureType};
use x509_parser::prelude::X509Certificate;
use x509_parser::public_key::PublicKey;

pub(crate) fn key_type(certificate: &X509Certificate<'_>) -> KeyType {
    let key = certificate.public_key();
    if let Ok(PublicKey::RSA(rsa)) = key.parsed() {
        return match 8 * rsa.modulus.iter().skip_while(|byte| **byte == 0).count() {
            2048 => KeyType::Rsa2048,
            3072 => KeyType::Rsa3072,
            4096 => KeyType::Rsa4096,
            _ => KeyType::Rsa,
        };
    }

    let parameters = key.algorithm.parameters.as_ref();
    let curve = parameters.and_then(|parameters| parameters.as_oid().ok());
    let id = curve.as_ref().unwrap_or(&key.algorithm.algorithm);
    match id.to_id_string().as_str() {
        "1.2.840.10045.3.1.7" => KeyType::P256,
        "1.3.132.0.34" => KeyType::P384,
        "1.3.132.0.35" => KeyType::P521,
        "1.3.101.112" => KeyType::Ed25519,
        "2.16.840.1.101.3.4.3.17" => KeyType::MlDsa44,
        "2.16.840.1.101.3.4.3.18" => KeyType::MlDsa65,
        "2.16.840.1.101.3.4.3.19" => KeyType::MlDsa87,
        _ => KeyType::Other,
    }
}

pub(crate) fn signature_type(certificate: &X509Certificate<'_>) -> SignatureType {
    let id = certificate.signature_algorithm.algorithm.to_id_string();
    match id.as_str() {
        "1.2.840.10045.4.3.2" => SignatureType::EcdsaSha256,
        "1.2.840.10045.4.3.3" => SignatureType::EcdsaSha384,
        "1.2.840.10045.4.3.4" => SignatureType::EcdsaSha512,
        "1.3.101.112" => SignatureType::Ed25519,
        "1.2.840.113549.1.1.10" => SignatureType::RsaPss,
        "1.2.840.113549.1.1.11" => SignatureType::RsaSha256,
        "1.2.840.113549.1.1.12" => SignatureType::RsaSha384,
        "1.2.840.113549.1.1.13" => SignatureType::RsaSha512,
        "2.16.840.1.101.3.4.3.17" => SignatureType::MlDsa44,
        "2.16.840.1.101.3.4.3.18" => SignatureType::MlDsa65,
        "2.16.840.1.101.3.4.3.19" => SignatureType::MlDsa87,
        _ => SignatureType::Other,
    }
}
