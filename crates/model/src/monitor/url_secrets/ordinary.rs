//! Recognises the ordinary parts of a URL that resemble a credential. Hiding them would break the
//! scripts that read the URL.

use crate::header::is_credential;

/// The names that contain `auth` or `key` only by chance.
const ORDINARY_NAMES: [&str; 4] = ["author", "authors", "keyword", "keywords"];
/// A longer run of letters is probably generated.
const MAX_WORD_BYTES: usize = 14;

/// Returns whether a query parameter's name suggests that its value is a credential.
pub(super) fn names_credential(name: &str) -> bool {
    let is_ordinary = |ordinary: &&str| ordinary.eq_ignore_ascii_case(name);
    is_credential(name) && !ORDINARY_NAMES.iter().any(is_ordinary)
}

/// Returns whether `text` is a name with a version, such as `customer-support-v2`, or a dated
/// version, such as `2025-01-01-preview`.
pub(super) fn is_versioned_name(text: &str) -> bool {
    let is_number = |part: &str, max_digits: usize| {
        (1..=max_digits).contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_digit())
    };
    let is_version = |part: &str| {
        part.strip_prefix('v')
            .is_some_and(|number| is_number(number, 2))
    };

    let parts = Vec::from_iter(text.split(['-', '_']));
    let words = match parts.as_slice() {
        [words @ .., version] if is_version(version) => words,
        [year, month, day, word]
            if is_number(year, 4) && is_number(month, 2) && is_number(day, 2) =>
        {
            std::slice::from_ref(word)
        }
        _ => return false,
    };
    words.iter().all(|word| is_word(word))
}

fn is_word(part: &str) -> bool {
    let is_lowercase = part.bytes().all(|byte| byte.is_ascii_lowercase());
    is_lowercase && part.len() <= MAX_WORD_BYTES && !is_credential(part)
}
