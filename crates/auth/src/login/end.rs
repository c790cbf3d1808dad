//! The end of a login, as its authorization server states it.

use serde_json::{Value, json};

/// An end that moves by at most this many seconds has not moved. Renewals are further apart.
const TOLERANCE_SECONDS: i64 = 5;

/// When a refresh token expires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LoginEnd {
    /// Seconds since the Unix epoch.
    at: i64,
    /// Whether renewals do not postpone it. Any other end is an idle timeout, which a monitor never reaches.
    is_fixed: bool,
}

impl LoginEnd {
    /// Reads a token response that was requested at `now`.
    pub(crate) fn stated(body: &[u8], now: i64) -> Option<Self> {
        let json: Value = serde_json::from_slice(body).ok()?;
        // The second field is Keycloak's, and is usually an idle timeout.
        let fields = [
            ("refresh_token_expires_in", true),
            ("refresh_expires_in", false),
        ];
        fields.into_iter().find_map(|(name, is_fixed)| {
            let seconds = json[name]
                .as_i64()
                .or_else(|| json[name].as_str()?.parse().ok())?;
            let at = now.saturating_add(seconds);
            (seconds > 0).then_some(Self { at, is_fixed })
        })
    }

    /// Returns the end after a renewal at `now`, whose response stated `stated` and may have replaced
    /// the refresh token.
    #[must_use]
    pub fn after_renewal(
        before: Option<Self>,
        stated: Option<Self>,
        is_rotated: bool,
        now: i64,
    ) -> Option<Self> {
        let Some(Self { at, .. }) = stated else {
            return before.map(|end| Self {
                is_fixed: end.is_fixed && !is_rotated && end.at > now,
                ..end
            });
        };
        let is_fixed = before.is_some_and(|end| at <= end.at.saturating_add(TOLERANCE_SECONDS));
        Some(Self { at, is_fixed })
    }

    /// Returns the time at which the user must log in again, in seconds since the Unix epoch.
    #[must_use]
    pub fn deadline(self) -> Option<i64> {
        self.is_fixed.then_some(self.at)
    }

    /// Returns the stored form.
    #[must_use]
    pub fn to_json(self) -> Value {
        json!({ "at": self.at, "is_fixed": self.is_fixed })
    }

    /// Reads the stored form.
    #[must_use]
    pub fn from_json(json: &Value) -> Option<Self> {
        Some(Self {
            at: json["at"].as_i64()?,
            is_fixed: json["is_fixed"].as_bool()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_end_that_renewals_do_not_postpone_is_a_deadline() {
        let stated = |name: &str, seconds: i64, now| {
            LoginEnd::stated(json!({ name: seconds }).to_string().as_bytes(), now)
        };
        for (name, later, expected) in [
            ("refresh_token_expires_in", 900, [Some(1000), Some(1000)]),
            ("refresh_token_expires_in", 1000, [Some(1000), None]),
            ("refresh_token_expires_in", 0, [Some(1000), None]),
            ("refresh_expires_in", 1000, [None, None]),
            ("refresh_expires_in", 900, [None, Some(1000)]),
        ] {
            let first = stated(name, 1000, 0);
            let second = LoginEnd::after_renewal(first, stated(name, later, 100), true, 100);
            assert_eq!(
                [first, second].map(|end| end?.deadline()),
                expected,
                "{name} {later}"
            );
        }
    }
}
