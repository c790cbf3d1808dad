//! Validation of HTTP header names and values (RFC 9110 §5.1 and §5.5).

use http::header::{HeaderValue, InvalidHeaderValue};

/// Maximum length of a header name.
const MAX_NAME_BYTES: usize = 128;

/// Returns whether `text` is a valid header name: an HTTP token of at most 128 bytes.
#[must_use]
pub fn is_name(text: &str) -> bool {
    let is_valid = |b: u8| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b);
    (1..=MAX_NAME_BYTES).contains(&text.len()) && text.bytes().all(is_valid)
}

/// Converts text to a header value in UTF-8. The conversions of `http` reject text that is not ASCII.
///
/// # Errors
/// Returns an error if `text` has a control character other than tab.
pub fn value(text: &str) -> Result<HeaderValue, InvalidHeaderValue> {
    HeaderValue::from_bytes(text.as_bytes())
}

/// Returns whether `text` is a valid header [`value`].
#[must_use]
pub fn is_value(text: &str) -> bool {
    value(text).is_ok()
}

/// Returns whether a header's name suggests that its value is a credential.
#[must_use]
pub fn is_credential(name: &str) -> bool {
    const KEYWORDS: [&str; 6] = ["auth", "key", "token", "secret", "cookie", "password"];
    let name = name.to_ascii_lowercase();
    KEYWORDS.iter().any(|word| name.contains(word))
}

/// Returns whether a header has the name of a credential, and a secret in its value. An unset
/// variable leaves an empty value, or only a scheme such as `Bearer`.
#[must_use]
pub fn holds_credential(name: &str, value: &[u8]) -> bool {
    const WITHOUT_SECRET: [&[u8]; 4] = [b"", b"bearer", b"basic", b"token"];
    let value = value.trim_ascii();
    is_credential(name)
        && !WITHOUT_SECRET
            .iter()
            .any(|word| value.eq_ignore_ascii_case(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_without_a_secret_is_no_credential() {
        for (name, value, expected) in [
            ("X-Api-Key", "", false),
            ("Authorization", "Bearer ", false),
            ("Authorization", " bearer", false),
            ("Authorization", "Bearer a", true),
            ("X-Api-Key", "a", true),
            ("X-Team", "a", false),
        ] {
            assert_eq!(
                holds_credential(name, value.as_bytes()),
                expected,
                "{name}: {value}"
            );
        }
    }

    #[test]
    fn validates_header_names_and_values() {
        for good in ["authorization", "X-Api-Key", "a"] {
            assert!(is_name(good), "{good}");
        }
        for bad in ["", "a b", "a:", "é", "a\n", &"a".repeat(129)] {
            assert!(!is_name(bad), "{bad}");
        }
        for (value, is_valid) in [
            ("", true),
            ("a\tb é", true),
            ("a\nb", false),
            ("\u{7f}", false),
        ] {
            assert_eq!(is_value(value), is_valid, "{value:?}");
        }
    }
}
