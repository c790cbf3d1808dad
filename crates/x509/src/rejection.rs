//! The faults of a chain for which rustls has no error that would name the certificate.

use std::sync::Arc;

use rustls::{CertificateError, Error, OtherError};

use crate::parts::Parts;

/// What is wrong with a chain that names a trusted CA.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RejectionKind {
    /// The trusted CA has expired.
    RootExpired,
    /// The trusted CA is not valid yet.
    RootNotYetValid,
    /// The issuer only has the name of a known CA.
    Namesake,
    /// A certificate breaks a rule or a constraint.
    Invalid,
}

/// A fault of one certificate. The text contains its subject, which is not escaped.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{text}")]
pub struct Rejection {
    /// The kind of fault.
    pub kind: RejectionKind,
    text: String,
}

impl RejectionKind {
    /// `problem` is a phrase that follows the certificate's name.
    pub(crate) fn of(self, certificate: &Parts<'_>, problem: &str) -> Error {
        let subject = certificate.parsed.subject().to_string();
        let text = format!("the certificate {subject:.60} {problem}");
        CertificateError::Other(OtherError(Arc::new(Rejection { kind: self, text }))).into()
    }
}

impl Rejection {
    /// Returns the fault that `error` stands for, if any.
    #[must_use]
    pub fn of(error: &Error) -> Option<&Self> {
        let Error::InvalidCertificate(CertificateError::Other(other)) = error else {
            return None;
        };
        other.0.downcast_ref()
    }
}
