//! Removes a channel's secrets from text that a receiver returned.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use resource::Channel;
use url::Url;

/// The maximum length of a receiver's text in an error, in characters.
const MAX_QUOTE: usize = 200;
/// Shorter parts of a URL or token are common words, such as `api`.
const MIN_PART_BYTES: usize = 8;

/// Every spelling of a channel's secrets, longest first.
#[derive(Clone)]
pub(crate) struct Redactor(Vec<String>);

impl Redactor {
    pub(crate) fn of(spec: &Channel) -> Self {
        let mut secrets = Vec::new();
        for secret in spec.secrets().values() {
            let secret = secret.expose();
            secrets.push(secret.to_owned());
            match Url::parse(secret).ok().filter(Url::has_host) {
                Some(url) => secrets.extend(url_secrets(&url)),
                None => secrets.extend(parts(secret, &[':', '_'])),
            }
        }
        let mut redactor = Self(Vec::new());
        redactor.hide(secrets);
        redactor
    }

    /// Adds further secrets.
    pub(crate) fn hide(&mut self, secrets: impl IntoIterator<Item = String>) {
        let spellings = &mut self.0;
        for secret in secrets.into_iter().filter(|secret| !secret.is_empty()) {
            spellings.extend([
                decode(&secret).into_owned(),
                utf8_percent_encode(&secret, NON_ALPHANUMERIC).to_string(),
                secret.replace('/', "\\/"),
                secret,
            ]);
        }
        spellings.sort_by_key(|spelling| std::cmp::Reverse(spelling.len()));
    }

    /// Returns `text` as one short line without secrets. It redacts before it truncates, so that no
    /// prefix of a secret remains.
    pub(crate) fn quote(&self, text: &str) -> String {
        // A placeholder of one character cannot itself contain a short secret.
        let spellings = self.0.iter();
        let marked = spellings.fold(text.to_owned(), |text, it| text.replace(it, "\u{fffc}"));
        model::text::line(marked.trim(), MAX_QUOTE).replace('\u{fffc}', "(hidden)")
    }
}

/// Returns the decoded user name and password of `url`, if it has any.
pub(crate) fn login(url: &Url) -> Option<(String, String)> {
    let (user, password) = (url.username(), url.password().unwrap_or_default());
    let is_present = !user.is_empty() || !password.is_empty();
    is_present.then(|| (decode(user).into_owned(), decode(password).into_owned()))
}

fn decode(text: &str) -> Cow<'_, str> {
    percent_decode_str(text).decode_utf8_lossy()
}

fn parts(text: &str, separators: &[char]) -> Vec<String> {
    let parts = text.split(separators);
    let long = parts.filter(|part| part.len() >= MIN_PART_BYTES);
    long.map(str::to_owned).collect()
}

fn url_secrets(url: &Url) -> Vec<String> {
    let query = url.query().unwrap_or_default();
    let mut secrets = vec![url.to_string(), query.to_owned()];
    secrets.extend(parts(url.path(), &['/']));
    for pair in query.split('&') {
        match pair.split_once('=') {
            Some(("client_secret", value)) => secrets.push(value.to_owned()),
            _ => secrets.extend(parts(pair, &['='])),
        }
    }
    if url.path().len() > 1 {
        secrets.push(url.path().to_owned());
    }
    if let Some((user, password)) = login(url) {
        // These are the forms in HTTP Basic authentication, and in SMTP's PLAIN and LOGIN.
        let sent = [
            format!("{user}:{password}"),
            format!("\0{user}\0{password}"),
        ];
        secrets.extend(sent.iter().chain([&password]).map(|it| STANDARD.encode(it)));
        secrets.extend(url.password().map(str::to_owned));
        // Some services take a token as the user name.
        if password.is_empty() || user.len() >= MIN_PART_BYTES {
            secrets.extend([STANDARD.encode(&user), user]);
        }
        secrets.push(password);
    }
    secrets
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn redactor(url: &str) -> Redactor {
        let spec = json!({ "type": "webhook", "url": url, "secrets": ["tk_t0kent0ken"] });
        let spec: Channel = serde_json::from_value(spec).unwrap();
        Redactor::of(&spec)
    }

    #[test]
    fn hides_each_spelling_of_a_secret() {
        let redactor = redactor("https://bob:p%40ss@a.example/T1/t0pict0pic?sig=s1gn%2Fature");
        for echo in [
            "https://bob:p%40ss@a.example/T1/t0pict0pic?sig=s1gn%2Fature",
            "/T1/t0pict0pic",
            "\\/T1\\/t0pict0pic",
            "%2FT1%2Ft0pict0pic",
            "t0pict0pic",
            "s1gn/ature",
            "p@ss",
            "Ym9iOnBAc3M=",
            "tk_t0kent0ken",
        ] {
            assert_eq!(redactor.quote(&format!("no {echo}!")), "no (hidden)!");
        }
    }

    #[test]
    fn truncation_leaves_no_prefix_of_a_secret() {
        let text = format!("{}tk_t0kent0ken and more", "x".repeat(MAX_QUOTE - 6));
        let quoted = redactor("https://a.example/topic").quote(&text);
        assert!(quoted.ends_with("x(hidden) and …"), "{quoted}");
    }
}
