//! Finds the value of a pair whose name is a credential's, as in `password=x` or `"token": "x"`.

use std::ops::Range;

use memchr::memmem;

use super::{
    Word, begins_with, is_ordinary_word, is_word_byte, keys, length_until, looks_generated,
    run_length, secret_at, trimmed_length,
};
use crate::argument_secrets::{is_arn, is_credential_name};

/// Endings of the names of passwords.
const PASSWORDS: [&str; 5] = ["password", "passwd", "pwd", "passphrase", "_pass"];
/// Endings of the names of keys that are found in settings, but not among a tool's arguments.
const KEYS: [&str; 8] = [
    "token",
    "accountkey",
    "encryptionkey",
    "masterkey",
    "signingkey",
    "servicekey",
    "secretkeybase",
    "xamzsignature",
];
/// Endings of the names of tokens that grant nothing.
const CURSORS: [&str; 8] = [
    "maxtoken",
    "pagetoken",
    "nexttoken",
    "continuationtoken",
    "paginationtoken",
    "progresstoken",
    "requesttoken",
    "idempotencytoken",
];
/// Values that describe a credential instead of being one.
const STATES: [&str; 20] = [
    "denied",
    "disabled",
    "empty",
    "enabled",
    "expired",
    "failed",
    "false",
    "incorrect",
    "invalid",
    "missing",
    "nil",
    "no",
    "none",
    "null",
    "required",
    "success",
    "true",
    "undefined",
    "unset",
    "yes",
];
/// Parts of the name of an environment variable that may hold a secret.
const VARIABLE_PARTS: [&str; 4] = ["KEY", "PASS", "SECRET", "TOKEN"];
const SCHEMES: [&str; 4] = ["basic ", "bearer ", "token ", "apikey "];

/// What a name says about its value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// A person may have chosen it, so it can be any text.
    Password,
    /// A program has generated it.
    Key,
    /// The name has other meanings too, so the value must look generated.
    Ambiguous,
}

/// What joins a name and its value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Joint {
    /// `name=value`, `name => value` or `"name": "value"`.
    Assignment,
    /// `name: 'value'`, which is JavaScript or a sentence.
    ColonAndQuote,
    /// `name: value`, which is usually a sentence.
    Colon,
}

pub(super) fn value(name: Word<'_>) -> Option<Range<usize>> {
    let (joint, start) = joint(name)?;
    let kind = kind(name)?;
    let (text, rest) = (name.text, &name.text[start..]);
    if name.bytes().ends_with(b"PWD") && rest.starts_with(b"/") {
        return None; // the working directory
    }
    if let Some(scheme) = SCHEMES.iter().find(|scheme| begins_with(rest, scheme)) {
        return keys::credentials(text, start + scheme.len());
    }

    // A list or an option holds the value, or a message about it.
    let wrappers = ["[\"", "['", "Some(\""];
    let wrapper = wrappers
        .into_iter()
        .find(|it| rest.starts_with(it.as_bytes()));
    let (kind, start) = wrapper.map_or((kind, start), |it| (Kind::Ambiguous, start + it.len() - 1));

    let closing = match text.get(start)? {
        quote @ (b'"' | b'\'' | b'`') => *quote,
        // ODBC quotes a value with braces.
        b'{' if text[start - 1] == b'=' => b'}',
        _ => {
            return secret_at(text, start, bare_length, |it| {
                is_secret(it.bytes, kind, joint)
            });
        }
    };
    let length_of = |bytes: &[u8]| quoted_length(bytes, closing);
    secret_at(text, start + 1, length_of, |it| {
        is_secret(it.bytes, kind, joint)
    })
}

/// Returns what follows a name, and where the value begins.
fn joint(name: Word<'_>) -> Option<(Joint, usize)> {
    let is_quote = |bytes: &[u8]| matches!(bytes.first(), Some(b'"' | b'\''));
    let spaces = |bytes: &[u8]| run_length(bytes, |byte| byte == b' ');
    let is_quoted = is_quote(name.following());
    let rest = &name.following()[usize::from(is_quoted)..];
    let indent = spaces(rest);

    let (joint, value) = match &rest[indent..] {
        [b'=', b'=', ..] => return None,
        [b'=', b'>', value @ ..] => (Joint::Assignment, &value[spaces(value)..]),
        // The password in `password= user=app` is empty.
        [b'=', value @ ..] if indent == 0 => (Joint::Assignment, value),
        [b'=', value @ ..] => (Joint::Assignment, &value[spaces(value)..]),
        // The name is a part of a path or an ARN.
        [b':', ..] if matches!(name.preceding_byte(), Some(b'/' | b':')) => return None,
        [b':', value @ ..] => {
            let value = &value[spaces(value)..];
            match (is_quoted, is_quote(value)) {
                (true, true) => (Joint::Assignment, value),
                (false, true) => (Joint::ColonAndQuote, value),
                (_, false) => (Joint::Colon, value),
            }
        }
        _ => return None,
    };
    Some((joint, name.text.len() - value.len()))
}

fn kind(word: Word<'_>) -> Option<Kind> {
    let name = str::from_utf8(word.bytes()).ok()?.to_ascii_lowercase();
    if PASSWORDS.iter().any(|ending| name.ends_with(ending)) {
        return Some(Kind::Password);
    }

    let letters = name.replace(['_', '-'], "");
    let ends_with = |endings: &[&str]| endings.iter().any(|ending| letters.ends_with(ending));
    let is_in_query = matches!(word.preceding_byte(), Some(b'?' | b'&'));
    let is_key = is_credential_name(&name)
        || ends_with(&KEYS) && !ends_with(&CURSORS)
        || is_in_query && ["key", "pass", "sig", "signature"].contains(&name.as_str());
    let lead = &word.text[word.start.saturating_sub("API ".len())..word.start];
    if is_key || name == "key" && lead.eq_ignore_ascii_case(b"API ") {
        return Some(Kind::Key);
    }

    let has_part = |part: &&str| memmem::find(word.bytes(), part.as_bytes()).is_some();
    (name.ends_with("pass") || VARIABLE_PARTS.iter().any(has_part)).then_some(Kind::Ambiguous)
}

fn is_secret(value: &[u8], kind: Kind, joint: Joint) -> bool {
    const MIN_KEY_BYTES: usize = 4;
    const MIN_BARE_PASSWORD_BYTES: usize = 6;

    let text = String::from_utf8_lossy(value);
    let is_prose = value.split(|byte| *byte == b' ').all(is_ordinary_word);
    let is_state = |word: &str| STATES.iter().any(|state| word.eq_ignore_ascii_case(state));
    // A space shows that the quote before the value closes a quotation, as in `no "password=" in it`.
    if is_prose && text.split(' ').any(is_state) || text.starts_with(' ') || is_arn(&text) {
        return false;
    }

    let is_long_enough = value.len() >= MIN_KEY_BYTES;
    match (kind, joint) {
        (Kind::Password, Joint::Assignment | Joint::ColonAndQuote) => true,
        (Kind::Key, Joint::Assignment) => is_long_enough && !(text.contains(' ') && is_prose),
        (Kind::Key, Joint::ColonAndQuote) => is_long_enough && !text.contains(' ') && !is_prose,
        // A sentence may continue with a path, a URL or an exception.
        (_, Joint::Colon)
            if text.starts_with('/') || text.contains("://") || text.contains('(') =>
        {
            false
        }
        (Kind::Password, Joint::Colon) => {
            value.len() >= MIN_BARE_PASSWORD_BYTES
                && !is_prose
                && !value.iter().all(u8::is_ascii_alphabetic)
        }
        (Kind::Key, Joint::Colon) | (Kind::Ambiguous, _) => looks_generated(value),
    }
}

/// Measures a value up to its `closing` quote, or to the end of the line if it has none.
fn quoted_length(bytes: &[u8], closing: u8) -> usize {
    let mut at = 0;
    loop {
        at += length_until(&bytes[at..], |rest| {
            [closing, b'\\', b'\n'].contains(&rest[0])
        });
        if bytes.get(at) != Some(&b'\\') {
            return at;
        }
        at = bytes.len().min(at + 2);
    }
}

/// Measures a value without quotes. A password can hold a separator, so one ends the value only
/// before another pair.
fn bare_length(bytes: &[u8]) -> usize {
    let length = length_until(bytes, |rest| match rest {
        [b'"', ..] | [b'<', b'/', ..] | [b'\\', b'"' | b'n' | b'r' | b't', ..] => true,
        [b'&' | b';' | b',', next @ ..] => begins_with_pair(next),
        [byte, ..] => byte.is_ascii_whitespace() || rest.starts_with(b"<br"),
        [] => true,
    });
    trimmed_length(&bytes[..length], b".,;:&')]}`\\")
}

fn begins_with_pair(bytes: &[u8]) -> bool {
    const MAX_NAME_BYTES: usize = 40;
    let head = &bytes[..bytes.len().min(MAX_NAME_BYTES)];
    let length = run_length(head, |byte| is_word_byte(byte) || b". ".contains(&byte));
    length > 0 && head.get(length) == Some(&b'=')
}
