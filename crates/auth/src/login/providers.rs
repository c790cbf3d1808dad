//! The parameters with which some providers replace the scope `offline_access`.
//!
//! Only the provider gets them, because other servers reject parameters that they do not know.

use url::Url;

pub(super) const CONSENT: (&str, &str) = ("prompt", "consent");
const OFFLINE: (&str, &str) = ("access_type", "offline");

/// Returns what a login at this authorization endpoint must add to get a refresh token.
pub(super) fn parameters(issuer: &str, endpoint: &Url) -> &'static [(&'static str, &'static str)] {
    let host = endpoint.host_str().unwrap_or_default();
    if host == "accounts.google.com" || issuer == "https://accounts.google.com" {
        // Google issues one only when the user gives consent, which it otherwise asks for once.
        &[OFFLINE, CONSENT]
    } else if host == "dropbox.com" || host.ends_with(".dropbox.com") {
        &[("token_access_type", "offline")]
    } else if host.starts_with("accounts.zoho.") {
        &[OFFLINE]
    } else {
        &[]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_its_provider_gets_a_parameter() {
        for (endpoint, expected) in [
            (
                "https://accounts.google.com/o/oauth2/v2/auth",
                &["access_type", "prompt"][..],
            ),
            (
                "https://www.dropbox.com/oauth2/authorize",
                &["token_access_type"],
            ),
            ("https://accounts.zoho.eu/oauth/v2/auth", &["access_type"]),
            ("https://api.supabase.com/v1/oauth/authorize", &[]),
            ("https://notdropbox.com/oauth2/authorize", &[]),
        ] {
            let endpoint: Url = endpoint.parse().unwrap();
            let added = parameters(&endpoint.origin().ascii_serialization(), &endpoint);
            assert_eq!(
                Vec::from_iter(added.iter().map(|(name, _)| *name)),
                expected
            );
        }
    }
}
