//! Takes typed secrets out of a monitor's YAML text, also if that text cannot be parsed.

use std::collections::{BTreeMap, BTreeSet};

use model::header::is_credential;
use model::monitor::Secret;
use serde::{Deserialize, Serialize};
use url::Url;

/// The start of a marker such as `(typed-1)`, which stands for a part of the text.
const MARKER: &str = "(typed-";
/// Replaces a marker whose part is no longer carried.
pub(super) const LOST: &str = "(enter-again)";
/// A shorter word of a secret could also be a word of an error message.
const MIN_WORD_BYTES: usize = 6;

/// What the form carries, encrypted, until it is sent again.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct TypedSecrets {
    /// The servers for which the secrets were typed.
    origins: BTreeSet<String>,
    /// The secrets of a text that was parsed, by JSON Pointer.
    pub(super) fields: BTreeMap<String, String>,
    /// The parts of a text that was not parsed, by marker.
    parts: BTreeMap<String, String>,
}

impl TypedSecrets {
    pub(super) fn new(text: &str, fields: BTreeMap<String, String>) -> Self {
        Self {
            origins: origins(text),
            fields,
            parts: BTreeMap::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.fields.is_empty() && self.parts.is_empty()
    }

    /// Returns whether `text` names the servers for which the secrets were typed.
    pub(super) fn are_for(&self, text: &str) -> bool {
        self.origins.is_empty() || self.origins == origins(text)
    }

    /// Returns `text` with the carried parts in place of their markers. Each is inserted once.
    pub(super) fn restore(&self, text: &str) -> String {
        let mut unused = self.parts.clone();
        let mut pieces = text.split(MARKER);
        let mut restored = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let (number, after) = piece.split_once(')').unwrap_or(("", piece));
            let part = unused.remove(&format!("{MARKER}{number})"));
            restored += part.as_deref().unwrap_or(LOST);
            restored += after;
        }
        restored
    }

    /// Returns `text` with a marker for each part that may be a secret. The lines of `shown` stay.
    pub(super) fn take_from(&mut self, text: &str, shown: &str) -> String {
        let shown = BTreeSet::from_iter(shown.lines());
        // The indentation of the name whose value continues on the following lines.
        let mut block = None;

        let mut safe = String::new();
        for line in text.lines() {
            let indent = line.len() - line.trim_start().len();
            if !line.trim().is_empty() {
                block = block.filter(|parent| indent > *parent);
            }
            let named = secret_start(line);
            let start = match block {
                Some(_) => Some(value_start(line).unwrap_or(indent)),
                None => named,
            };
            // The settings of `authorization` have their own names.
            if block.is_none() && named.is_some() && line.trim_end() != "authorization:" {
                block = Some(indent);
            }

            let (before, part) = line.split_at(start.unwrap_or(line.len()));
            let value = part.trim();
            let is_marker = value == Secret::hidden().expose() || value == LOST;
            if value.is_empty() || is_marker || shown.contains(line) {
                safe += line;
            } else {
                let marker = format!("{MARKER}{})", self.parts.len() + 1);
                safe += before;
                safe += &marker;
                self.parts.insert(marker, part.to_owned());
            }
            safe.push('\n');
        }
        safe
    }

    /// Removes the words of the carried parts from an error message, except for names.
    pub(super) fn hide_in(&self, message: &str) -> String {
        let all = self.parts.values().flat_map(|part| words(part));
        let secret = all.filter(|word| word.len() >= MIN_WORD_BYTES && !word.ends_with(':'));
        let secret = BTreeSet::from_iter(secret);

        let hidden = Secret::hidden();
        let pieces = message.split_inclusive(is_separator).map(|piece| {
            let word = piece.trim_end_matches(is_separator);
            // A message shortens a long value.
            let start = word.trim_end_matches(['…', '.', ';']);
            let next = secret.range(start..).next();
            if start.len() >= MIN_WORD_BYTES && next.is_some_and(|next| next.starts_with(start)) {
                piece.replacen(start, hidden.expose(), 1)
            } else {
                piece.to_owned()
            }
        });
        pieces.collect()
    }
}

fn is_separator(c: char) -> bool {
    c.is_whitespace() || "\"'`,{}[]".contains(c)
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(is_separator).filter(|word| !word.is_empty())
}

/// Returns the origins of the URLs that can receive a secret.
fn origins(text: &str) -> BTreeSet<String> {
    let mut origins = BTreeSet::new();
    let mut follows_name = false;
    for word in words(text) {
        if matches!(word.trim_end_matches(':'), "url" | "issuer" | "token_url") {
            follows_name = true;
        } else if follows_name
            && let Ok(url) = Url::parse(word)
            && url.has_host()
        {
            origins.insert(url.origin().ascii_serialization());
            follows_name = false;
        }
    }
    origins
}

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '_')
}

/// Returns where the value starts in a line of the form `name: value`.
fn value_start(line: &str) -> Option<usize> {
    let (name, value) = line.split_once(": ")?;
    let name = name.trim().trim_matches(['"', '\'']);
    name.chars()
        .all(is_name_char)
        .then(|| line.len() - value.trim_start().len())
}

/// Returns the position after the first name in `line` that a secret can follow.
fn secret_start(line: &str) -> Option<usize> {
    let mut end = 0;
    for piece in line.split_inclusive(|c| !is_name_char(c)) {
        end += piece.len();
        let name = piece.trim_end_matches(|c| !is_name_char(c));
        let lower = name.to_ascii_lowercase();
        let is_secret =
            lower.starts_with("header") || lower.starts_with("x-") || is_credential(name);
        // A URL has words such as `auth` too, but no colon or space after them.
        let is_name = piece.ends_with([':', ' ', '"', '\'']);
        if is_secret && is_name && lower != "token_url" || lower == "bearer" {
            return Some(line.len() - line[end..].trim_start_matches([':', ' ']).len());
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broken_text_loses_its_secrets_and_gets_them_back() {
        for secret in [
            "headers:\n  Tenant: s3cret-1\n",
            "headers:\n  Tenant s3cret-1\n",
            "headers:\nX-New: s3cret-1\n",
            "header: {A: (hidden), B: 's3cret-1}\n",
            "{\"headers\":{\"a\":\"s3cret-1\"}\n",
            "Authorization Bearer s3cret-1\n",
            "authorization:\n  client_secret: s3cret-1\n",
            "client_key: |\n  a\n\n  s3cret-1\n",
        ] {
            let text = format!("url: https://a.test/auth/mcp\n{secret}interval: soon\n");
            let mut typed = TypedSecrets::new(&text, BTreeMap::new());
            let safe = typed.take_from(&text, "");

            assert!(!safe.contains("s3cret"), "{safe}");
            assert!(safe.starts_with("url: https://a.test/auth/mcp\n"), "{safe}");
            assert!(safe.ends_with("interval: soon\n"), "{safe}");
            assert_eq!(typed.restore(&safe), text);
            assert_eq!(typed.hide_in("found `s3cret…`"), "found `(hidden)…`");
            assert!(TypedSecrets::default().restore(&safe).contains(LOST));
        }
    }

    #[test]
    fn secrets_are_for_the_origins_of_their_text() {
        let typed = TypedSecrets::new("url: https://a.test/mcp", BTreeMap::new());

        assert!(typed.are_for("runbook: https://b.test/\nurl: \"https://A.test/v2\""));
        assert!(!typed.are_for("url: http://a.test/mcp"));
        assert!(!typed.are_for("url: https://a.test/\nauthorization: {issuer: https://b.test}"));
    }
}
