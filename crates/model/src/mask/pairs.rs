//! Finds the value of a pair whose name is a credential's, as in `password=x` or `"token": "x"`.

use std::ops::Range;

use super::{
    Word, begins_with, is_ordinary_word, is_word_byte, keys, length_until, run_length, secret_at,
    trimmed_length,
};
use crate::argument_secrets::{is_arn, is_credential_name};
use crate::response::is_random;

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
const CURSORS: [&str; 7] = [
    "pagetoken",
    "nexttoken",
    "continuationtoken",
    "paginationtoken",
    "progresstoken",
    "requesttoken",
    "idempotencytoken",
];
/// Values that describe a credential instead of being one.
const STATES: [&str; 14] = [
    "empty",
    "expired",
    "false",
    "invalid",
    "missing",
    "nil",
    "no",
    "none",
    "null",
    "required",
    "true",
    "undefined",
    "unset",
    "yes",
];
const SCHEMES: [&str; 4] = ["basic ", "bearer ", "token ", "apikey "];

/// What a name says about its value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// A person may have chosen it, so it can be any text.
    Password,
    /// A program has generated it.
    Key,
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

    let closing = match rest.first()? {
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
    is_key.then_some(Kind::Key)
}

fn is_secret(value: &[u8], kind: Kind, joint: Joint) -> bool {
    const MIN_KEY_BYTES: usize = 4;
    const MIN_BARE_PASSWORD_BYTES: usize = 6;

    let text = String::from_utf8_lossy(value);
    let is_state = STATES.iter().any(|state| text.eq_ignore_ascii_case(state));
    // A space shows that the quote before the value closes a quotation, as in `no "password=" in it`.
    if is_state || text.starts_with(' ') || is_arn(&text) {
        return false;
    }

    let is_prose = || value.split(|byte| *byte == b' ').all(is_ordinary_word);
    match (kind, joint) {
        (Kind::Password, Joint::Assignment | Joint::ColonAndQuote) => true,
        (Kind::Password, Joint::Colon) => value.len() >= MIN_BARE_PASSWORD_BYTES && !is_prose(),
        (Kind::Key, Joint::Assignment) => {
            value.len() >= MIN_KEY_BYTES && !(text.contains(' ') && is_prose())
        }
        (Kind::Key, Joint::ColonAndQuote) => value.len() >= MIN_KEY_BYTES && !is_prose(),
        (Kind::Key, Joint::Colon) => is_random(&text) && !text.contains("://"),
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
