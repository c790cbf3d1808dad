//! Finds the password in a URL or a connection string.

use std::ops::Range;

use super::{
    JUDGED_BYTES, Word, begins_with_ellipsis, is_placeholder, length_until, looks_generated,
    run_length,
};

/// Finds the password in `scheme://user:password@host`.
///
/// A password that should have been percent-encoded often causes the error that quotes it. It may
/// therefore hold `/`, `#` and `@`, and ends at the URL's last `@`.
pub(super) fn password(scheme: Word<'_>) -> Option<Range<usize>> {
    let authority = scheme.following().strip_prefix(b"://")?;
    let url = &authority[..length_until(authority, ends_url)];
    let user_length = run_length(url, |byte| !b":/?#[,;'".contains(&byte));
    let Some(rest) = url[user_length..].strip_prefix(b":") else {
        return key_as_user(scheme.end + "://".len(), &url[..user_length]);
    };

    let length = match rest.iter().position(|byte| *byte == b'@') {
        Some(first) => {
            // The URL can be one item of a list.
            let item = &rest[..first + run_length(&rest[first..], |byte| !b"',;".contains(&byte))];
            item.iter().rposition(|byte| *byte == b'@')?
        }
        None if begins_with_ellipsis(&authority[url.len()..]) => rest.len(),
        None => return None,
    };
    let start = scheme.end + "://".len() + user_length + ":".len();
    (!begins_with_port(rest) && !is_placeholder(&rest[..length])).then_some(start..start + length)
}

/// Finds the key in `KEY@host`, which begins at `start`.
fn key_as_user(start: usize, authority: &[u8]) -> Option<Range<usize>> {
    const MIN_KEY_BYTES: usize = 16;
    let length = memchr::memrchr(b'@', authority)?;
    (length >= MIN_KEY_BYTES && looks_generated(&authority[..length]))
        .then_some(start..start + length)
}

/// Finds the password in `user:password@tcp(host)`, the form of Go's MySQL driver.
pub(super) fn go_dsn_password(user: Word<'_>) -> Option<Range<usize>> {
    let rest = user.following().strip_prefix(b":")?;
    let rest = &rest[..rest.len().min(JUDGED_BYTES)];
    let dsn = &rest[..run_length(rest, |byte| !byte.is_ascii_whitespace() && byte != b'"')];
    let length = memchr::memrchr_iter(b'@', dsn).find(|at| {
        let address = &dsn[at + 1..];
        address.starts_with(b"tcp(") || address.starts_with(b"unix(")
    })?;
    let start = user.end + ":".len();
    (!is_placeholder(&dsn[..length])).then_some(start..start + length)
}

/// The next URL ends this one too, so that no byte is searched twice.
fn ends_url(rest: &[u8]) -> bool {
    rest[0].is_ascii_whitespace() || rest[0] == b'"' || rest.starts_with(b"://")
}

/// Returns whether the text after a colon is a port, so that the URL has no password.
fn begins_with_port(rest: &[u8]) -> bool {
    const MAX_DIGITS: usize = 5;
    let digits = run_length(rest, |byte| byte.is_ascii_digit());
    let ends_authority = |byte: &u8| b"/?,;')".contains(byte);
    (1..=MAX_DIGITS).contains(&digits) && rest.get(digits).is_none_or(ends_authority)
}
