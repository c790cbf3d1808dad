//! Recognises the ordinary parts of a URL that resemble a credential. Hiding them would break the
//! scripts that read the URL.

use crate::argument_secrets::{is_arn, is_credential_name};
use crate::header::is_credential;

/// The words before `key` or `token` in the name of an identifier.
const IDENTIFIED: [&str; 15] = [
    "cache",
    "continuation",
    "group",
    "idempotency",
    "issue",
    "max",
    "next",
    "object",
    "page",
    "partition",
    "primary",
    "project",
    "sort",
    "space",
    "ticket",
];
/// A longer run of letters is probably generated.
const MAX_WORD_BYTES: usize = 14;

/// Returns whether a query parameter's name suggests that its value is a credential. Unlike that of
/// a tool argument, it may be any `key` or `token` that is not known to be an identifier.
pub(super) fn names_credential(name: &str) -> bool {
    let letters = name.chars().filter(char::is_ascii_alphabetic);
    let name = String::from_iter(letters).to_ascii_lowercase();

    let endings = ["key", "token", "auth", "cookie"].into_iter();
    let mut owners = endings.filter_map(|ending| name.strip_suffix(ending));
    is_credential_name(&name) || owners.any(|owner| !IDENTIFIED.contains(&owner))
}

/// Returns whether `text` is an ARN, or the segment that follows one in `path`, as in
/// `arn:…:runtime/NAME`.
pub(super) fn is_part_of_arn(text: &str, path: &str) -> bool {
    let is_encoded_arn = |text: &str| is_arn(&text.to_ascii_lowercase().replace("%3a", ":"));
    let mut pairs = path.split('/').zip(path.split('/').skip(1));
    is_encoded_arn(text) || pairs.any(|(parent, segment)| segment == text && is_arn(parent))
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
