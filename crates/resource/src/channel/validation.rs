//! Validation rules that channel types share. No message quotes a value, because most are secrets.

use model::monitor::{FieldError, Secret};
use model::placeholder::is_placeholder;
use url::Url;

use super::Channel;
use crate::checks::Checks;

const MAX_URL_BYTES: usize = 2048;
const MAX_TOKEN_BYTES: usize = 512;

impl Channel {
    /// Validates the field values and returns all errors. The marker `(hidden)` is a valid secret,
    /// which [`Self::keep_secrets`] replaces.
    #[must_use]
    pub fn problems(&self) -> Vec<FieldError> {
        let mut checks = Checks::default();
        self.settings().validate(&mut checks);
        // The base URL is not a secret, so it must not be able to hold one.
        let is_plain = |url: Url| {
            let has_login = !url.username().is_empty() || url.password().is_some();
            !has_login && url.query().is_none() && url.fragment().is_none()
        };
        let is_base = |base| parse(base, &["https", "http"]).is_some_and(is_plain);
        let detail = "must be an https or http URL without a user name, password or query";
        let base_url = self.settings().base_url();
        checks.require(base_url.is_none_or(is_base), "/base_url", detail);
        if let Some(Err(problem)) = self.time_zone().map(crate::time_zone) {
            checks.add("/time_zone", &problem);
        }
        checks.0
    }

    /// Returns an error if the channel uses an interface that its service has retired.
    pub(crate) fn retirement(&self) -> Option<FieldError> {
        self.settings().retirement()
    }
}

/// Parses a URL that has a host and one of `schemes`.
pub(super) fn parse(text: &str, schemes: &[&str]) -> Option<Url> {
    // The parser would silently drop tabs and newlines.
    let is_blank = |c: char| c.is_whitespace() || c.is_control();
    if text.len() > MAX_URL_BYTES || text.contains(is_blank) {
        return None;
    }
    let url = Url::parse(text).ok()?;
    let has_host = url.host_str().is_some_and(|host| !host.is_empty());
    (has_host && schemes.contains(&url.scheme())).then_some(url)
}

pub(super) fn http_url(pointer: &str, url: &Secret, checks: &mut Checks) {
    let is_valid = url.is_hidden() || parse(url.expose(), &["https", "http"]).is_some();
    let detail = "must be an https or http URL of at most 2,048 bytes, without spaces";
    checks.require(is_valid, pointer, detail);
}

pub(super) fn token(pointer: &str, token: &Secret, checks: &mut Checks) {
    let text = token.expose();
    if !(1..=MAX_TOKEN_BYTES).contains(&text.len()) || !text.bytes().all(|b| b.is_ascii_graphic()) {
        let detail = "must be 1 to 512 printable ASCII characters, without spaces";
        checks.add(pointer, detail);
    } else if is_placeholder(text) && text.contains(['<', '{', '_']) {
        let detail = "looks like a placeholder; replace it with the real value";
        checks.add(pointer, detail);
    }
}
