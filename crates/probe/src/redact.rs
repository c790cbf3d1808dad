//! Removes credentials from reports, because servers may echo what they were sent.

mod encoded;
mod sent;

use std::collections::BTreeSet;

use http::{HeaderMap, HeaderValue};
use mcp::Listing;
use model::TargetUrl;
use serde_json::Value;

use crate::job::Job;

pub(crate) use encoded::Scrubber;
pub(crate) use sent::{Sent, header_values};

/// Minimum length of a secret, or of a prefix of one, to redact. Shorter strings would match
/// unrelated text.
pub(crate) const MIN_SECRET_LEN: usize = 6;
/// Minimum length of a value that is treated as secret only because it looks random. 16 hexadecimal
/// digits hold 64 bits.
const MIN_RANDOM_LEN: usize = 16;
/// Beyond this many secrets, a header is redacted only as a whole. Each secret costs a search of every text.
const MAX_HEADER_PARTS: usize = 256;

/// Returns the strings to redact: the authorizer's secrets and the secret parts of the headers.
///
/// If a header's name indicates a credential, its value and each word in it are secret, except for
/// the scheme (such as `Bearer`). In other headers, only parts that look random are secret. An
/// environment or region name is an ordinary word that a server may use independently.
pub(crate) fn secrets(job: &Job) -> Vec<String> {
    let authorizer = job.authorizer.iter();
    let mut secrets: BTreeSet<String> = authorizer.flat_map(|known| known.secrets()).collect();
    for (name, value) in &job.headers {
        let Ok(value) = std::str::from_utf8(value.as_bytes()) else {
            continue;
        };

        let parts = BTreeSet::from_iter(header_secrets(name.as_str(), value));
        if parts.len() <= 1 || secrets.len() + parts.len() <= MAX_HEADER_PARTS {
            secrets.extend(parts.into_iter().map(str::to_owned));
        } else {
            secrets.insert(without_scheme(name.as_str(), value).to_owned());
        }
    }
    Vec::from_iter(secrets)
}

/// Returns the values in a URL's query that are long enough to be a passphrase. A name without a
/// value counts as one. Shorter values are mostly words, which a server also uses independently.
pub(crate) fn query_values(url: &TargetUrl) -> impl Iterator<Item = String> {
    let pairs = url.as_url().query_pairs();
    let values = pairs.map(|(name, value)| if value.is_empty() { name } else { value });
    values
        .filter(|value| value.len() >= MIN_RANDOM_LEN)
        .map(String::from)
}

/// Returns the secret parts of a `Cookie` header that returns the server's own cookies. A value is
/// secret unless it is a short word, which a tool description may contain too.
pub(crate) fn cookie_secrets(header: &HeaderValue) -> impl Iterator<Item = String> {
    let header = header.to_str().unwrap_or_default();
    let pairs = header.split(';').filter_map(|pair| pair.split_once('='));
    let values = pairs
        .map(|(_, value)| value.trim_matches('"'))
        .filter(|value| {
            let is_word =
                value.len() < MIN_RANDOM_LEN && value.bytes().all(|b| b.is_ascii_lowercase());
            value.len() >= MIN_SECRET_LEN && !is_word
        });
    values
        .chain(header_secrets("cookie", header))
        .map(str::to_owned)
}

/// Returns the secret parts of a header's value.
fn header_secrets<'a>(name: &str, value: &'a str) -> impl Iterator<Item = &'a str> {
    const WORD_SEPARATORS: [char; 4] = [' ', '\t', ',', ';'];
    const PART_SEPARATORS: [char; 7] = [' ', '\t', ',', ';', '=', '"', '\''];
    let is_credential = is_sensitive_header(name);
    let value = if is_credential {
        without_scheme(name, value)
    } else {
        value
    };
    let words = value.split(WORD_SEPARATORS).chain([value]);
    let words = words.filter(move |word| is_credential && word.len() >= MIN_SECRET_LEN);
    words.chain(
        value
            .split(PART_SEPARATORS)
            .filter(|part| looks_random(part)),
    )
}

/// Returns `true` if any header carries a credential. A 401 then means that it was rejected.
#[must_use]
pub fn has_credential(headers: &HeaderMap) -> bool {
    headers
        .iter()
        .any(|(name, value)| model::header::holds_credential(name.as_str(), value.as_bytes()))
}

fn is_sensitive_header(name: &str) -> bool {
    const WORDS: [&str; 3] = ["credential", "session", "signature"];
    model::header::is_credential(name) || WORDS.iter().any(|word| name.contains(word))
}

/// Strips the scheme from a credential (RFC 9110 §11.4). In headers other than `Authorization` a
/// scheme is only a convention, so only well-known ones are stripped there.
fn without_scheme<'a>(name: &str, value: &'a str) -> &'a str {
    const SCHEMES: [&str; 4] = ["basic", "bearer", "dpop", "token"];
    let Some((scheme, credential)) = value.split_once(' ') else {
        return value;
    };
    let is_known = || SCHEMES.contains(&scheme.to_ascii_lowercase().as_str());
    if name.ends_with("authorization") || is_known() {
        credential.trim_start()
    } else {
        value
    }
}

/// Returns `true` if the text looks like a key rather than a word.
fn looks_random(text: &str) -> bool {
    let has = |is: fn(&u8) -> bool| text.as_bytes().iter().any(is);
    text.len() >= MIN_RANDOM_LEN && has(u8::is_ascii_digit) && has(u8::is_ascii_alphabetic)
}

/// Redacts secrets from text that may have been truncated. A prefix of a secret is also redacted if
/// it is at the end of the text or before an ellipsis.
pub(crate) fn text(text: &mut String, secrets: &[String]) {
    const ELLIPSIS: &str = "…";
    redact_complete(text, secrets);
    let pieces = text.split(ELLIPSIS);
    if pieces
        .clone()
        .any(|piece| truncated_secret_start(piece, secrets).is_some())
    {
        let pieces = pieces.map(|piece| match truncated_secret_start(piece, secrets) {
            Some(at) => format!("{}[redacted]", &piece[..at]),
            None => piece.to_owned(),
        });
        *text = pieces.collect::<Vec<_>>().join(ELLIPSIS);
    }
}

/// Returns the offset of the longest prefix of a secret that the text ends with.
fn truncated_secret_start(text: &str, secrets: &[String]) -> Option<usize> {
    let longest = |secret: &String| {
        let max_len = secret.len().min(text.len());
        let ends = (MIN_SECRET_LEN..=max_len).rev();
        ends.filter_map(|end| secret.get(..end))
            .find(|prefix| text.ends_with(prefix))
            .map(str::len)
    };
    let length = secrets.iter().filter_map(longest).max()?;
    Some(text.len() - length)
}

/// Redacts complete occurrences of the secrets. All of them are found before any is replaced, because
/// a secret that matches the replacement would otherwise multiply the text.
fn redact_complete(text: &mut String, secrets: &[String]) {
    /// A byte's part in the occurrences. Of overlapping ones, only the first has a start.
    #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    enum Mark {
        Plain,
        Start,
        Rest,
    }

    let mut marks = Vec::new();
    for secret in secrets {
        if secret.is_empty() || !text.contains(secret) {
            continue;
        }
        marks.resize(text.len(), Mark::Plain);
        for (start, _) in text.match_indices(secret) {
            marks[start] = marks[start].max(Mark::Start);
            marks[start + 1..start + secret.len()].fill(Mark::Rest);
        }
    }
    if marks.is_empty() {
        return;
    }

    let mut shown = String::with_capacity(text.len());
    for (position, character) in text.char_indices() {
        match marks[position] {
            Mark::Plain => shown.push(character),
            Mark::Start => shown.push_str("[redacted]"),
            Mark::Rest => {}
        }
    }
    *text = shown;
}

/// Redacts secrets from a tool listing, including its object keys.
pub(crate) fn listing(listing: &mut Listing, secrets: &[String]) {
    match listing {
        Listing::TooLarge => {}
        Listing::Whole {
            tools,
            instructions,
        } => {
            for tool in tools {
                value(tool, secrets);
            }
            if let Some(instructions) = instructions {
                redact_complete(instructions, secrets);
            }
        }
    }
}

fn value(found: &mut Value, secrets: &[String]) {
    match found {
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
        Value::String(string) => redact_complete(string, secrets),
        Value::Array(items) => items.iter_mut().for_each(|item| value(item, secrets)),
        Value::Object(members) => {
            let has_secret = |name: &String| secrets.iter().any(|secret| name.contains(secret));
            if members.keys().any(has_secret) {
                let renamed = std::mem::take(members).into_iter();
                *members = renamed
                    .map(|(mut name, value)| {
                        redact_complete(&mut name, secrets);
                        (name, value)
                    })
                    .collect();
            }
            members
                .values_mut()
                .for_each(|member| value(member, secrets));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn redacts_values_keys_and_instructions_in_a_listing() {
        let tool = json!({ "name": "say s3cr3t", "inputSchema":
            { "properties": { "s3cr3t": { "enum": ["a", "xs3cr3tx", 1] }, "b": {} } } });
        let mut found = Listing::Whole {
            tools: vec![tool],
            instructions: Some("use s3cr3t".to_owned()),
        };
        listing(&mut found, &["s3cr3t".to_owned()]);
        let expected = json!({ "name": "say [redacted]", "inputSchema":
            { "properties": { "[redacted]": { "enum": ["a", "x[redacted]x", 1] }, "b": {} } } });
        let expected = Listing::Whole {
            tools: vec![expected],
            instructions: Some("use [redacted]".to_owned()),
        };
        assert_eq!(found, expected);
    }

    fn secret_in(name: &str, value: &str) -> Vec<String> {
        let mut secrets: Vec<String> = header_secrets(name, value).map(str::to_owned).collect();
        secrets.sort();
        secrets.dedup();
        secrets
    }

    /// Redacting an ordinary word from a tool description would make the same tools look different
    /// to a probe that sends the header.
    #[test]
    fn schemes_and_ordinary_words_are_not_secrets() {
        let table: [(&str, &str, &[&str]); 12] = [
            ("authorization", "Bearer s3cr3t", &["s3cr3t"]),
            ("authorization", "s3cr3t", &["s3cr3t"]),
            (
                "authorization",
                "AWS4-HMAC-SHA256 Signature=0a1b2c3d4e5f6071",
                &["0a1b2c3d4e5f6071", "Signature=0a1b2c3d4e5f6071"],
            ),
            ("proxy-authorization", "Basic dTpwdw==", &["dTpwdw=="]),
            ("x-auth-token", "Token opensesame", &["opensesame"]),
            ("x-api-key", "opensesame", &["opensesame"]),
            ("x-password", "my cat is seven", &["my cat is seven"]),
            (
                "cookie",
                "sid=0123456789abcdef; lang=english",
                &[
                    "0123456789abcdef",
                    "lang=english",
                    "sid=0123456789abcdef",
                    "sid=0123456789abcdef; lang=english",
                ],
            ),
            ("x-env", "production", &[]),
            ("x-region", "us-east-1", &[]),
            ("x-client", "the search team", &[]),
            ("x-tenant", "id=0123456789abcdef", &["0123456789abcdef"]),
        ];
        for (name, value, secrets) in table {
            assert_eq!(secret_in(name, value), secrets, "{name}: {value}");
        }
    }

    #[test]
    fn value_of_a_returned_cookie_is_redacted_without_its_name() {
        let header = HeaderValue::from_static("a=SECRETVALUE; b=\"1677787402.36895\"; c=english");
        let secrets: Vec<String> = cookie_secrets(&header).collect();
        let mut detail = "no route SECRETVALUE or 1677787402.36895 in english.".to_owned();
        text(&mut detail, &secrets);
        assert_eq!(detail, "no route [redacted] or [redacted] in english.");
    }

    /// Details are truncated before they are redacted.
    #[test]
    fn redacts_truncated_secrets() {
        let secrets = [
            "eyJhbGciOiJSUzI1NiJ9.payload".to_owned(),
            "hunter2".to_owned(),
        ];
        for (input, expected) in [
            ("bad token eyJhbGciOiJS…", "bad token [redacted]…"),
            ("bad token eyJhbGciOiJS", "bad token [redacted]"),
            ("$.a is \"eyJhbGciOi…, not 1", "$.a is \"[redacted]…, not 1"),
            (
                "bad token eyJhbGciOiJSUzI1NiJ9.payload…",
                "bad token [redacted]…",
            ),
            // A shorter prefix would match unrelated text.
            ("bad token eyJhb…", "bad token eyJhb…"),
            ("eyJhbGciOiJS is its begin", "eyJhbGciOiJS is its begin"),
            ("nothing…", "nothing…"),
        ] {
            let mut shown = input.to_owned();
            text(&mut shown, &secrets);
            assert_eq!(shown, expected);
        }
    }

    #[test]
    fn each_occurrence_is_replaced_once() {
        let secrets = ["redact", "ed]ed]", "redact", "abcdef", "defghi"].map(str::to_owned);
        for (echo, expected) in [
            ("redacted]", "[redacted]ed]"),
            ("abcdefabcdef", "[redacted][redacted]"),
            ("é abcdefghi é", "é [redacted] é"),
        ] {
            let mut text = echo.to_owned();
            redact_complete(&mut text, &secrets);
            assert_eq!(text, expected);
        }
    }
}
