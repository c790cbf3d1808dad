//! Decides when a monitor's certificate is close enough to its expiry for a warning.

use model::{CheckId, MonitorSpec, Severity};

const DAY: i64 = 86_400;
/// The notice that applies whatever the monitor's settings, in seconds.
const MIN_NOTICE: i64 = 7 * DAY;
/// The probe's default threshold for `net.cert_expiry`, in seconds.
const DEFAULT_THRESHOLD: i64 = 14 * DAY;
/// How long the check may fail without a warning, in seconds. Many ACME clients renew exactly at the
/// default threshold. This must be less than the 10 minutes after which a `degraded` verdict warns.
const RENEWAL_GRACE: i64 = 9 * 60;

/// A monitor's settings for the check `net.cert_expiry`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ExpiryCheck {
    /// A violation does not change the outcome.
    Note,
    /// The threshold depends on the certificate's lifetime.
    Default,
    /// The monitor sets `expect.certificate_days`.
    Days(u32),
}

impl ExpiryCheck {
    pub(super) fn of(spec: &MonitorSpec) -> Self {
        if spec.severities.get(&CheckId::NetCertExpiry) == Some(&Severity::Note) {
            return Self::Note;
        }
        spec.expect
            .certificate_days
            .map_or(Self::Default, Self::Days)
    }

    /// Returns how long before its expiry a certificate opens an incident. Both the result and
    /// `lifetime` are in seconds.
    pub(super) fn notice(self, lifetime: Option<u32>) -> i64 {
        let threshold = match self {
            Self::Note => 0,
            Self::Default => DEFAULT_THRESHOLD.min(lifetime.map_or(i64::MAX, i64::from) / 3),
            Self::Days(days) => i64::from(days) * DAY,
        };
        min_notice(lifetime).max(threshold - RENEWAL_GRACE)
    }
}

/// Returns how long before its expiry a certificate's renewal is overdue, in seconds. Clients renew
/// when a half or a third of the lifetime is left.
pub(super) fn min_notice(lifetime: Option<u32>) -> i64 {
    MIN_NOTICE.min(lifetime.map_or(i64::MAX, i64::from) / 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notice_follows_the_check_but_has_a_minimum() {
        for (threshold, severity, lifetime_days, expected) in [
            (None, None, Some(90), 14 * DAY - 540),
            (None, None, None, 14 * DAY - 540),
            (None, None, Some(6), 2 * DAY - 540),
            (Some(30), None, Some(90), 30 * DAY - 540),
            (Some(2), None, Some(90), 7 * DAY),
            (Some(30), Some(Severity::Note), Some(90), 7 * DAY),
            (None, Some(Severity::Note), Some(8), 2 * DAY),
        ] {
            let mut spec = MonitorSpec::new("https://mcp.example.com/".parse().unwrap());
            spec.expect.certificate_days = threshold;
            spec.severities
                .extend(severity.map(|severity| (CheckId::NetCertExpiry, severity)));
            let check = ExpiryCheck::of(&spec);
            let lifetime = lifetime_days.map(|days: u32| days * 86_400);
            assert_eq!(
                check.notice(lifetime),
                expected,
                "{check:?} {lifetime_days:?}"
            );
        }
    }
}
