//! Carries the lifetime of a certificate.

use model::certificate_lifetime;

use crate::v1;

/// Adds the lifetime of the certificate whose expiry the record's responder states.
pub fn attach_lifetime(record: &mut v1::ProbeOutcome, report: &model::Report) {
    let tls = report.connection.as_ref().and_then(|it| it.tls.as_ref());
    if let Some((tls, responder)) = tls.zip(record.answerer.as_ref()) {
        let lifetime = certificate_lifetime(tls.expiring_chain(), responder.certificate_ends_at);
        record.certificate_lifetime_seconds = lifetime.and_then(|seconds| seconds.try_into().ok());
    }
}
