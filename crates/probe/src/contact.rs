//! The operator's contact address, which every request includes in its `User-Agent`.

use std::fmt;
use std::str::FromStr;

use http::HeaderValue;

/// Maximum length of a contact, in bytes.
const MAX_BYTES: usize = 200;

/// A web page or email address at which a target's owner can reach the operator of the probes.
///
/// It is sent as `parallax/<version> (+https://…)`, the format that is familiar from web crawlers
/// in access logs.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Contact(String);

/// The error for text that is not a valid [`Contact`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "contact: `{0}` is not a valid web or mailto: URL; use a value such as \
     https://example.com/monitoring or mailto:ops@example.com, or `none`"
)]
pub struct ContactError(String);

impl Contact {
    /// The default value, which sends no contact. Operators of a mesh should set one.
    pub const DEFAULT: &str = "none";

    /// Returns the `User-Agent` for all requests of a probe (RFC 9110 §10.1.5).
    #[must_use]
    pub fn user_agent(&self) -> HeaderValue {
        let version = env!("CARGO_PKG_VERSION");
        let text = match self.0.as_str() {
            Self::DEFAULT => format!("parallax/{version} (MCP monitor)"),
            contact => format!("parallax/{version} (+{contact})"),
        };
        // This cannot fail, because a contact is validated as printable ASCII.
        model::header::value(&text).unwrap_or(HeaderValue::from_static("parallax"))
    }
}

impl Default for Contact {
    fn default() -> Self {
        Self(Self::DEFAULT.to_owned())
    }
}

impl FromStr for Contact {
    type Err = ContactError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let error = || ContactError(model::text::line(text, 64));
        // Parentheses and backslashes would break the comment syntax of the header.
        let is_plain = |b: u8| b.is_ascii_graphic() && !matches!(b, b'(' | b')' | b'\\');
        if text.len() > MAX_BYTES || !text.bytes().all(is_plain) {
            return Err(error());
        }
        let is_page = text.parse::<model::TargetUrl>().is_ok();
        let mail = text
            .strip_prefix("mailto:")
            .and_then(|mail| mail.split_once('@'));
        let is_mail = mail.is_some_and(|(user, host)| {
            !user.is_empty()
                && format!("https://{host}/")
                    .parse::<model::TargetUrl>()
                    .is_ok()
        });
        (is_page || is_mail || text == Self::DEFAULT)
            .then(|| Self(text.to_owned()))
            .ok_or_else(error)
    }
}

impl fmt::Display for Contact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_web_and_mailto_urls() {
        for good in [
            "https://example.com/monitoring",
            "http://status.example.com",
            "mailto:ops@example.com",
        ] {
            let contact: Contact = good.parse().unwrap();
            let agent = contact.user_agent();
            let agent = agent.to_str().unwrap();
            let version = env!("CARGO_PKG_VERSION");
            assert_eq!(agent, format!("parallax/{version} (+{good})"));
        }
        let long = format!("https://example.com/{}", "a".repeat(200));
        for bad in [
            "",
            "ops@example.com",
            "example.com",
            "mailto:example.com",
            "mailto:@example.com",
            "mailto:ops@",
            "ftp://example.com",
            "https://example.com/a b",
            "https://example.com/)",
            "https://example.com/\r\nx-evil: 1",
            "https://user:secret@example.com/",
            &long,
        ] {
            let error = bad.parse::<Contact>().unwrap_err().to_string();
            assert!(error.starts_with("contact: `"), "{error}");
        }
        assert_eq!(Contact::DEFAULT.parse(), Ok(Contact::default()));
        let anonymous = Contact::default().user_agent();
        assert!(anonymous.to_str().unwrap().ends_with(" (MCP monitor)"));
    }
}
