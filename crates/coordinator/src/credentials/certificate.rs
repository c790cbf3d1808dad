//! The client certificate of a monitor.

use dial::{Identity, IdentityError};
use model::MonitorDefinition;
use model::monitor::FieldError;

/// Parses a monitor's client certificate and key. Returns `None` if either is missing or the key is
/// the redaction marker; [`MonitorDefinition::problems`] reports those cases.
pub(super) fn identity(spec: &MonitorDefinition) -> Result<Option<Identity>, IdentityError> {
    let (Some(certificate), Some(key)) = (&spec.client_cert, &spec.client_key) else {
        return Ok(None);
    };
    if key.is_hidden() {
        return Ok(None);
    }
    Identity::read(certificate.as_bytes(), key.expose().as_bytes()).map(Some)
}

/// Returns a field error if the client certificate or its key is unusable.
pub(super) fn problems(spec: &MonitorDefinition) -> Vec<FieldError> {
    let Err(error) = identity(spec) else {
        return Vec::new();
    };
    let field = match &error {
        IdentityError::Certificate(_) => "/client_cert",
        IdentityError::Key(_) => "/client_key",
    };
    vec![FieldError::new(field, error.to_string())]
}

#[cfg(test)]
mod tests {
    use super::super::view::expiries;
    use super::*;
    use crate::credentials::view::ExpirySource;
    use rcgen::{CertificateParams, KeyPair};
    use serde_json::json;

    /// Returns a certificate that expires on 2030-01-02, and its key.
    fn pair() -> (String, String) {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let mut params = CertificateParams::new(["client.example.com".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(2030, 1, 2);
        (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
    }

    fn spec(certificate: &str, key: &str) -> MonitorDefinition {
        let spec = json!({ "url": "https://x/", "client_cert": certificate, "client_key": key });
        serde_json::from_value(spec).unwrap()
    }

    #[test]
    fn errors_name_the_unusable_field() {
        let ((cert, key), (_, other)) = (pair(), pair());
        let [cert, key, other] = [&cert[..], &key, &other];
        for (certificate, key, expected) in [
            (cert, key, None),
            (cert, "(hidden)", None),
            ("PEM", key, Some("/client_cert: no PEM certificate found")),
            (
                cert,
                "s3cret",
                Some("/client_key: no PEM private key found"),
            ),
            (
                cert,
                other,
                Some("/client_key: the key does not match the first certificate"),
            ),
        ] {
            let found = problems(&spec(certificate, key)).pop();
            let found = found.map(|problem| format!("{}: {}", problem.pointer, problem.detail));
            assert_eq!(found.as_deref(), expected);
        }
    }

    #[test]
    fn certificate_expiry_counts_as_credential_expiry() {
        let (cert, key) = pair();
        let expiries = expiries(&spec(&cert, &key));
        let found: Vec<_> = expiries.iter().map(|end| (end.at, end.of)).collect();
        // 2030-01-02T00:00:00Z
        assert_eq!(found, [(1_893_542_400, ExpirySource::ClientCertificate)]);
    }
}
