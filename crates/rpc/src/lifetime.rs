//! Carries the lifetime of a short-lived certificate. The released messages cannot gain a field, so it
//! uses one that no release has set or read.

use crate::internal::v1;

const KEY: &str = "certificate_lifetime=";
/// Longer lifetimes, in seconds, all get the same notice of their expiry.
const MAX_LIFETIME: i64 = 28 * 86_400;

/// Adds the lifetime of the certificate whose expiry the record's responder states.
pub fn attach_lifetime(record: &mut v1::ProbeOutcome, report: &model::Report) {
    let tls = report.connection.as_ref().and_then(|it| it.tls.as_ref());
    if let Some((tls, responder)) = tls.zip(record.answerer.as_ref())
        && let Some(lifetime @ 0..MAX_LIFETIME) =
            model::internal::certificate_lifetime(&tls.chain, responder.certificate_ends_at)
    {
        record.credential = format!("{KEY}{lifetime}");
    }
}

/// Returns that lifetime in seconds.
#[must_use]
pub fn lifetime_of(record: &v1::ProbeOutcome) -> Option<u32> {
    record.credential.strip_prefix(KEY)?.parse().ok()
}
