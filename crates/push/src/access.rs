//! As whom we come: headers with credentials, and whom we trust; made of files that may change.

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use dial::{Dialer, DialerOptions, TlsOptions};
use http::HeaderMap;
use http::header::{AUTHORIZATION, HeaderName, HeaderValue};
use percent_encoding::percent_decode_str;
use tokio::sync::Notify;
use url::Url;

use crate::settings::{Header, Settings};

/// The longest credential.
const MOST_BYTES: u64 = 16 << 10;
/// Shorter ones are not looked for in what a receiver says: they stand in any text.
const SHORTEST: usize = 4;
/// Nor are these: URLs of receivers have them, and so have many errors.
const KNOWN: [&str; 6] = ["push", "write", "prom", "otlp", "metrics", "traces"];

/// What is in force.
pub(crate) struct Ready {
    pub(crate) headers: HeaderMap,
    pub(crate) dialer: Dialer,
    secrets: Vec<String>,
}

/// The same while its files change.
pub(crate) struct Access {
    settings: Settings,
    ready: Mutex<Arc<Ready>>,
    is_good: AtomicBool,
    /// Rings when something else is in force.
    pub(crate) news: Notify,
}

impl Access {
    /// Reads everything.
    ///
    /// # Errors
    /// Names the field, the file and the problem.
    pub(crate) fn new(settings: Settings) -> Result<Self, String> {
        let ready = Ready::read(&settings)?;
        Ok(Self {
            settings,
            ready: Mutex::new(Arc::new(ready)),
            is_good: AtomicBool::new(true),
            news: Notify::new(),
        })
    }

    pub(crate) fn files(&self) -> Vec<PathBuf> {
        self.settings.files()
    }

    pub(crate) fn is_good(&self) -> bool {
        self.is_good.load(Ordering::Relaxed)
    }

    /// Reads everything anew; what was in force stays so where that cannot be used.
    pub(crate) fn read(&self) -> Result<(), String> {
        let read = Ready::read(&self.settings);
        self.is_good.store(read.is_ok(), Ordering::Relaxed);
        let ready = Arc::new(read?);
        *self.ready.lock().unwrap_or_else(PoisonError::into_inner) = ready;
        self.news.notify_waiters();
        Ok(())
    }

    pub(crate) fn ready(&self) -> Arc<Ready> {
        Arc::clone(&self.ready.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Ready {
    fn read(settings: &Settings) -> Result<Self, String> {
        let mut headers = settings.protocol.headers();
        let mut secrets = parts(&settings.url);
        if let Some(path) = &settings.bearer_token_file {
            let token = word("bearer_token_file", path)?;
            let value = secret("bearer_token_file", &format!("Bearer {token}"))?;
            headers.insert(AUTHORIZATION, value);
            secrets.push(token);
        }
        if let (Some(user), Some(path)) = (&settings.username, &settings.password_file) {
            let password = word("password_file", path)?;
            let both = STANDARD.encode(format!("{user}:{password}"));
            headers.insert(AUTHORIZATION, secret("username", &format!("Basic {both}"))?);
            secrets.extend([password, both]);
        }
        for (name, header) in &settings.headers {
            let field = format!("headers.{name}");
            let (prefix, value) = match header {
                Header::Text(text) => ("", text.clone()),
                Header::File { file, prefix } => (prefix.as_str(), word(&field, file)?),
            };
            let header = HeaderName::from_bytes(name.as_bytes());
            let header = header.map_err(|_| format!("{field}: is no name of a header"))?;
            headers.insert(header, secret(&field, &format!("{prefix}{value}"))?);
            secrets.push(value);
        }
        secrets.retain(|secret| secret.len() >= SHORTEST);
        // The longest first: one may be a part of another.
        secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        let dialer = Dialer::new(DialerOptions {
            tls: TlsOptions {
                extra_roots: settings.ca_file.iter().cloned().collect(),
                ..TlsOptions::default()
            },
            ..DialerOptions::default()
        });
        Ok(Self {
            headers,
            dialer: dialer.map_err(|error| format!("ca_file: {error}"))?,
            secrets,
        })
    }

    /// What a receiver said, on one line, without what it knows from us.
    pub(crate) fn told(&self, text: &str) -> String {
        let hidden = self.secrets.iter().fold(text.to_owned(), |text, secret| {
            text.replace(secret.as_str(), "***")
        });
        model::text::line(hidden.trim(), 200)
    }
}

/// What stands in the path and the query of a URL, as it is written and as it is meant.
fn parts(url: &Url) -> Vec<String> {
    let query = url.query().unwrap_or_default().split('&');
    let values = query.map(|pair| pair.split_once('=').map_or(pair, |(_, value)| value));
    let written = url.path().split('/').chain(values);
    let written = written.filter(|part| !KNOWN.contains(part));
    let meant = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    written
        .flat_map(|part| [part.to_owned(), meant(part), meant(&part.replace('+', " "))])
        .collect()
}

fn secret(field: &str, text: &str) -> Result<HeaderValue, String> {
    let value = HeaderValue::from_str(text);
    let mut value =
        value.map_err(|_| format!("{field}: has characters that no header may have"))?;
    value.set_sensitive(true);
    Ok(value)
}

/// What a file holds, without the line break at its end.
fn word(field: &str, path: &Path) -> Result<String, String> {
    let named = |problem: String| format!("{field}: {}: {problem}", path.display());
    let mut text = String::new();
    let file = std::fs::File::open(path).map_err(|error| named(error.to_string()))?;
    let read = file.take(MOST_BYTES + 1).read_to_string(&mut text);
    read.map_err(|error| named(error.to_string()))?;
    if text.len() as u64 > MOST_BYTES {
        return Err(named("is too long for a credential".to_owned()));
    }
    let word = text.trim();
    if word.is_empty() {
        return Err(named("is empty".to_owned()));
    }
    if model::placeholder::is_placeholder(word) {
        return Err(named(
            "has a placeholder; put the real credential there".to_owned(),
        ));
    }
    Ok(word.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_placeholder_is_no_credential() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "changeme\n").unwrap();
        let told = word("password_file", file.path()).unwrap_err();
        assert!(
            told.starts_with("password_file: ") && told.contains("placeholder"),
            "{told}"
        );
    }

    #[test]
    fn what_a_receiver_repeats_is_hidden() {
        let folder = tempfile::tempdir().unwrap();
        let token = folder.path().join("token");
        std::fs::write(&token, "t0ken\n").unwrap();
        let table = json!({
            "protocol": "remote-write",
            "url": "https://example.com/hooks%2Fab/push?key=s3cret%21+x&plain",
            "bearer_token_file": token,
            "headers": { "x-key": "h3ader" },
        });
        let access = Access::new(serde_json::from_value(table).unwrap()).unwrap();
        let rows = [
            (
                "Cannot POST /hooks%2Fab/push?key=s3cret%21+x&plain",
                "Cannot POST /***/push?key=***&***",
            ),
            ("no hooks/ab, no s3cret! x", "no ***, no ***"),
            ("t0ken, h3ader\u{1b}[31m", r"***, ***\u{1b}[31m"),
        ];
        for (said, expected) in rows {
            assert_eq!(access.ready().told(said), expected);
        }
    }
}
