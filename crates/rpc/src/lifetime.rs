//! Carries the lifetime of a certificate.

use model::certificate_lifetime;

use crate::v1;

/// Releases up to 0.4.0 write and read the lifetime only in the field `credential`, after this text.
const KEY: &str = "certificate_lifetime=";
/// Those releases treat all longer lifetimes, in seconds, alike.
const MAX_LIFETIME: i64 = 28 * 86_400;

/// Adds the lifetime of the certificate whose expiry the record's responder states.
pub fn attach_lifetime(record: &mut v1::ProbeOutcome, report: &model::Report) {
    let tls = report.connection.as_ref().and_then(|it| it.tls.as_ref());
    if let Some((tls, responder)) = tls.zip(record.answerer.as_ref())
        && let Some(lifetime @ 0..) =
            certificate_lifetime(&tls.chain, responder.certificate_ends_at)
    {
        record.certificate_lifetime_seconds = lifetime.try_into().ok();
        if lifetime < MAX_LIFETIME {
            record.credential = format!("{KEY}{lifetime}");
        }
    }
}

/// Returns that lifetime in seconds.
#[must_use]
pub fn lifetime_of(record: &v1::ProbeOutcome) -> Option<u32> {
    let released = || record.credential.strip_prefix(KEY)?.parse().ok();
    record.certificate_lifetime_seconds.or_else(released)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_text_only_without_the_field() {
        let mut record = v1::ProbeOutcome::default();
        assert_eq!(lifetime_of(&record), None);
        record.credential = "certificate_lifetime=60".to_owned();
        assert_eq!(lifetime_of(&record), Some(60));
        record.certificate_lifetime_seconds = Some(90);
        assert_eq!(lifetime_of(&record), Some(90));
    }
}
