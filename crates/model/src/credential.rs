//! The state of a monitor's credential and of its target's authentication.

crate::closed_words! {
    /// The state of a monitor's credential.
    pub enum CredentialState ("credential state") {
        /// The credential has no known problem.
        Ok = "ok",
        /// The credential expires within 14 days, or its token cannot currently be renewed.
        Expiring = "expiring",
        /// The credential has expired.
        Expired = "expired",
        /// The authorization server rejects the credential.
        Refused = "refused",
        /// No token has been obtained yet.
        NotYet = "not_yet",
    }
}

crate::closed_words! {
    /// How soon a credential expires, using the thresholds of the `auth.expiry` check.
    pub enum ExpiryWarning ("expiry warning") {
        /// The credential expires in less than 14 days.
        Note = "note",
        /// The credential expires in less than 72 hours or has already expired.
        Degrade = "degrade",
    }
}

/// Remaining validity, in seconds, below which a credential causes a note (14 days).
pub(crate) const NOTE_SECONDS: i64 = 14 * 24 * 3600;
/// Remaining validity, in seconds, below which a credential degrades the outcome (72 hours).
pub(crate) const DEGRADE_SECONDS: i64 = 72 * 3600;

impl ExpiryWarning {
    /// Returns the warning, if any, for a credential that expires at `ends_at`. Both arguments are
    /// seconds since the Unix epoch.
    #[must_use]
    pub const fn about(ends_at: i64, now: i64) -> Option<Self> {
        match ends_at.saturating_sub(now) {
            ..DEGRADE_SECONDS => Some(Self::Degrade),
            DEGRADE_SECONDS..NOTE_SECONDS => Some(Self::Note),
            _ => None,
        }
    }
}

crate::closed_words! {
    /// How a target responds to unauthenticated clients.
    pub enum WallState ("authentication state") {
        /// The target requires authentication, and its challenge and metadata are valid.
        Healthy = "healthy",
        /// The target requires authentication, but its challenge or metadata is missing or invalid.
        Malformed = "malformed",
        /// The target serves unauthenticated clients.
        Open = "open",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_fourteen_days_and_seventy_two_hours_before_expiry() {
        let day = 24 * 3600;
        for (remaining, warning) in [
            (14 * day, None),
            (14 * day - 1, Some(ExpiryWarning::Note)),
            (3 * day, Some(ExpiryWarning::Note)),
            (3 * day - 1, Some(ExpiryWarning::Degrade)),
            (0, Some(ExpiryWarning::Degrade)),
            (-day, Some(ExpiryWarning::Degrade)),
        ] {
            assert_eq!(
                ExpiryWarning::about(1_000_000 + remaining, 1_000_000),
                warning
            );
        }
    }
}
