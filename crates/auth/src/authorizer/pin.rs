//! Pins the issuer of a client, so that the target cannot choose another recipient for its credential.

use std::fmt::Write as _;

use model::Reason;
use url::Url;

use super::Authorizer;
use crate::discovery::Discovered;
use crate::token::Refusal;

/// Maximum length of an issuer in a message. It exceeds the longest host name.
const MAX_SHOWN_BYTES: usize = 300;

/// The issuer that a client's credential belongs to. A configured issuer or token endpoint overrides it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssuerPin {
    /// The first issuer that issued a token.
    pub issuer: String,
    /// The issuer that the target names instead. It lasts while the target's metadata is unavailable.
    pub other: Option<String>,
}

/// Returns whether two issuers are the same URL, apart from a trailing slash.
#[must_use]
pub fn is_same_issuer(one: &str, other: &str) -> bool {
    let normal = |text| {
        Some(
            Url::parse(text)
                .ok()?
                .as_str()
                .trim_end_matches('/')
                .to_owned(),
        )
    };
    normal(one).is_some_and(|one| Some(one) == normal(other))
}

/// Returns an issuer as a single word that no shell or markup interprets. Other characters are
/// percent-encoded. User information is removed, because it can imitate a host.
#[must_use]
pub fn shown_issuer(issuer: &str) -> String {
    let normal = Url::parse(issuer).map(|url| url.origin().ascii_serialization() + url.path());
    let text = normal.as_deref().unwrap_or(issuer).trim_end_matches('/');

    let mut shown = String::new();
    for byte in text.bytes() {
        if shown.len() >= MAX_SHOWN_BYTES {
            break;
        }
        if byte.is_ascii_alphanumeric() || b":/._-%".contains(&byte) {
            shown.push(char::from(byte));
        } else {
            let _ = write!(shown, "%{byte:02X}");
        }
    }
    shown
}

impl Authorizer {
    /// Returns the pin, if an issuer has issued a token or [`Self::set_pin`] has set one.
    #[must_use]
    pub fn pin(&self) -> Option<IssuerPin> {
        self.pin.lock().clone()
    }

    /// Restores or replaces the pin, and discards the discovery result.
    pub fn set_pin(&self, mut pin: IssuerPin) {
        if self.is_server_configured() {
            pin.other = None;
        }
        *self.pin.lock() = Some(pin);
        self.discovery.lock().clear();
    }

    pub(super) const fn is_server_configured(&self) -> bool {
        self.issuer.is_some() || self.credential.token_url.is_some()
    }

    /// Records whether the target still names the pinned issuer, if discovery has shown that.
    pub(super) fn record_named_issuer(&self, found: &Discovered) {
        if let Some(pin) = &mut *self.pin.lock()
            && (found.other_issuer.is_some() || found.resource.is_some() || found.server.is_some())
        {
            pin.other.clone_from(&found.other_issuer);
        }
    }

    /// Pins the issuer that has just issued a token.
    pub(super) fn record_token_issuer(&self, found: &Discovered) {
        if let Some((_, server)) = &found.server {
            *self.pin.lock() = Some(IssuerPin {
                issuer: server.issuer.clone(),
                other: None,
            });
        }
    }

    /// Fails if the target names another issuer than the pinned one.
    pub(super) fn check_pin(&self, found: &Discovered) -> Result<(), Refusal> {
        let Some((pin, other)) = self.pin().zip(found.other_issuer.as_deref()) else {
            return Ok(());
        };
        let (pinned, other) = (shown_issuer(&pin.issuer), shown_issuer(other));
        Err(Refusal {
            reason: Reason::AuthMalformed,
            detail: format!(
                "no token was requested, because the server now names the issuer {other} instead of \
                 {pinned}; if you trust it with the credential, pass --issuer {other}"
            ),
            is_final: false,
            refresh: None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shown_issuer_is_one_plain_word() {
        for (issuer, expected) in [
            ("https://AS.example.com:443/", "https://as.example.com"),
            ("https://as.example.com@b.example/t", "https://b.example/t"),
            (
                "https://b.example/$(id);'a b'\n|<",
                "https://b.example/%24%28id%29%3B%27a%20b%27%7C%3C",
            ),
        ] {
            assert_eq!(shown_issuer(issuer), expected);
        }
        let long = format!("https://b.example/{}", "a".repeat(60_000));
        assert_eq!(shown_issuer(&long).len(), MAX_SHOWN_BYTES);
    }

    #[test]
    fn another_tenant_is_another_issuer() {
        assert!(is_same_issuer(
            "https://a.example/t",
            "https://A.example/t/"
        ));
        assert!(!is_same_issuer(
            "https://a.example/t",
            "https://a.example/u"
        ));
        assert!(!is_same_issuer("", ""));
    }
}
