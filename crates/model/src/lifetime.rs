//! The lifetime of a certificate, which decides how early its expiry matters.

use crate::report::Certificate;

/// Returns the lifetime in seconds of the certificate that expires at `end`. A root is usually not in
/// `chain`, and has existed at least since it issued the last one there.
#[must_use]
pub fn certificate_lifetime(chain: &[Certificate], end: i64) -> Option<i64> {
    let expiring = chain
        .iter()
        .find(|it| it.not_after == end)
        .or(chain.last())?;
    Some(expiring.not_after.saturating_sub(expiring.not_before))
}
