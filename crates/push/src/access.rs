//! The request headers, credentials and trusted CAs for one receiver, reloaded from files.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use dial::{Dialer, DialerOptions, TlsOptions};
use http::HeaderMap;
use http::header::{AUTHORIZATION, HeaderName, HeaderValue};
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use tokio::sync::Notify;
use url::Url;

use crate::settings::{Header, Settings};

/// The maximum size of a credential file.
const MAX_CREDENTIAL_BYTES: usize = 16 << 10;
/// Shorter secrets are not redacted from responses, because they would match ordinary text.
const MIN_SECRET_BYTES: usize = 4;
/// URL parts that are not redacted, because they are common in receiver URLs and error messages.
const COMMON_URL_PARTS: [&str; 6] = ["push", "write", "prom", "otlp", "metrics", "traces"];

/// The headers and dialer built from the current contents of the files.
pub(crate) struct Loaded {
    pub(crate) headers: HeaderMap,
    pub(crate) dialer: Dialer,
    secrets: Vec<String>,
}

/// Holds the current [`Loaded`] settings and replaces them on reload.
pub(crate) struct Access {
    settings: Settings,
    loaded: Mutex<Arc<Loaded>>,
    is_good: AtomicBool,
    /// Notified after each successful reload.
    pub(crate) reloaded: Notify,
}

impl Access {
    /// Reads the credential and CA files.
    ///
    /// # Errors
    /// The message names the setting, the file and the problem.
    pub(crate) fn new(settings: Settings) -> Result<Self, String> {
        let loaded = Loaded::read(&settings)?;
        Ok(Self {
            settings,
            loaded: Mutex::new(Arc::new(loaded)),
            is_good: AtomicBool::new(true),
            reloaded: Notify::new(),
        })
    }

    pub(crate) fn files(&self) -> Vec<PathBuf> {
        self.settings.files()
    }

    pub(crate) fn is_good(&self) -> bool {
        self.is_good.load(Ordering::Relaxed)
    }

    /// Reads the files again. On failure, the previous values stay in use.
    pub(crate) fn reload(&self) -> Result<(), String> {
        let read = Loaded::read(&self.settings);
        self.is_good.store(read.is_ok(), Ordering::Relaxed);
        let loaded = Arc::new(read?);
        *self.loaded.lock() = loaded;
        self.reloaded.notify_waiters();
        Ok(())
    }

    pub(crate) fn loaded(&self) -> Arc<Loaded> {
        Arc::clone(&self.loaded.lock())
    }
}

impl Loaded {
    fn read(settings: &Settings) -> Result<Self, String> {
        let mut headers = settings.protocol.headers();
        let mut secrets = url_parts(&settings.url);
        if let Some(path) = &settings.bearer_token_file {
            let token = read_credential("bearer_token_file", path)?;
            let value = sensitive_header("bearer_token_file", &format!("Bearer {token}"))?;
            headers.insert(AUTHORIZATION, value);
            secrets.push(token);
        }
        if let (Some(user), Some(path)) = (&settings.username, &settings.password_file) {
            let password = read_credential("password_file", path)?;
            let encoded = STANDARD.encode(format!("{user}:{password}"));
            headers.insert(
                AUTHORIZATION,
                sensitive_header("username", &format!("Basic {encoded}"))?,
            );
            secrets.extend([password, encoded]);
        }
        for (name, header) in &settings.headers {
            let field = format!("headers.{name}");
            let (prefix, value) = match header {
                Header::Text(text) => ("", text.clone()),
                Header::File { file, prefix } => (prefix.as_str(), read_credential(&field, file)?),
            };
            let header = HeaderName::from_bytes(name.as_bytes());
            let header = header.map_err(|_| format!("{field}: invalid header name"))?;
            headers.insert(
                header,
                sensitive_header(&field, &format!("{prefix}{value}"))?,
            );
            secrets.push(value);
        }
        secrets.retain(|secret| secret.len() >= MIN_SECRET_BYTES);
        // Redact the longest first, because one secret may contain another.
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

    /// Returns text from a receiver as one line, with our secrets replaced by `***`.
    pub(crate) fn redact(&self, text: &str) -> String {
        let redacted = self.secrets.iter().fold(text.to_owned(), |text, secret| {
            text.replace(secret.as_str(), "***")
        });
        model::text::line(redacted.trim(), 200)
    }
}

/// Returns the path segments and query values of a URL, both as written and percent-decoded.
fn url_parts(url: &Url) -> Vec<String> {
    let query = url.query().unwrap_or_default().split('&');
    let values = query.map(|pair| pair.split_once('=').map_or(pair, |(_, value)| value));
    let written = url.path().split('/').chain(values);
    let written = written.filter(|part| !COMMON_URL_PARTS.contains(part));
    let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    written
        .flat_map(|part| {
            [
                part.to_owned(),
                decode(part),
                decode(&part.replace('+', " ")),
            ]
        })
        .collect()
}

fn sensitive_header(field: &str, text: &str) -> Result<HeaderValue, String> {
    let value = model::header::value(text);
    let mut value = value.map_err(|_| {
        format!("{field}: contains characters that are not allowed in an HTTP header")
    })?;
    value.set_sensitive(true);
    Ok(value)
}

/// Reads a credential from a file and trims surrounding whitespace.
fn read_credential(field: &str, path: &Path) -> Result<String, String> {
    let with_context = |problem: String| format!("{field}: {}: {problem}", path.display());
    let text = input::file::text(path, MAX_CREDENTIAL_BYTES);
    let text = text.map_err(|error| with_context(error.to_string()))?;
    let credential = input::text::trim(&text);
    if credential.is_empty() {
        return Err(with_context("the file is empty".to_owned()));
    }
    if model::placeholder::is_placeholder(credential) {
        return Err(with_context(
            "the file contains a placeholder; replace it with the real credential".to_owned(),
        ));
    }
    Ok(credential.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn rejects_a_placeholder_credential() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "changeme\n").unwrap();
        let error = read_credential("password_file", file.path()).unwrap_err();
        assert!(
            error.starts_with("password_file: ") && error.contains("placeholder"),
            "{error}"
        );
    }

    #[test]
    fn redacts_secrets_that_a_receiver_echoes() {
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
        for (text, expected) in rows {
            assert_eq!(access.loaded().redact(text), expected);
        }
    }
}
