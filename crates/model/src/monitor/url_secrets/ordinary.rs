//! Recognises the ordinary parts of a URL that resemble a credential. Hiding them would break the
//! scripts that read the URL.

use crate::argument_secrets::{is_arn, is_credential_name};
use crate::header::is_credential;

/// Names that have a word such as `key` or `token`, but hold no credential. They are in lower case,
/// without separators and without a plural's `s`.
const ORDINARY_NAMES: [&str; 20] = [
    "author",
    "authmethod",
    "authmode",
    "authtype",
    "cachekey",
    "continuationtoken",
    "groupkey",
    "idempotencykey",
    "issuekey",
    "keyword",
    "maxtoken",
    "nextpagetoken",
    "nexttoken",
    "objectkey",
    "pagetoken",
    "partitionkey",
    "projectkey",
    "sortkey",
    "spacekey",
    "ticketkey",
];
/// A longer run of letters is probably generated.
const MAX_WORD_BYTES: usize = 14;

/// Returns whether a query parameter's name suggests that its value is a credential. Unlike that of
/// a tool argument, it only needs to contain a word such as `key` or `token`.
pub(super) fn names_credential(name: &str) -> bool {
    let letters = name.chars().filter(char::is_ascii_alphabetic);
    let name = String::from_iter(letters).to_ascii_lowercase();

    let is_ordinary = ORDINARY_NAMES.contains(&name.strip_suffix('s').unwrap_or(&name));
    is_credential_name(&name) || name == "pass" || is_credential(&name) && !is_ordinary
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
