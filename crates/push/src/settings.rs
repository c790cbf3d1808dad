//! The settings of one receiver: its URL, protocol and credentials.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use http::header::HeaderName;
use serde::{Deserialize, Deserializer, de};
use url::{Host, Url};

use crate::Protocol;

/// The maximum number of headers, and of labels, for one receiver.
const MAX_ENTRIES: usize = 32;

/// A receiver, as configured in the settings file.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// The protocol that the receiver accepts.
    pub protocol: Protocol,
    /// The full URL. Its path and query are treated as secret.
    #[serde(deserialize_with = "url")]
    pub url: Url,
    /// A file with the token for `Authorization: Bearer`.
    #[serde(default)]
    pub bearer_token_file: Option<PathBuf>,
    /// The user name for `Authorization: Basic`.
    #[serde(default)]
    pub username: Option<String>,
    /// A file with the password for `Authorization: Basic`.
    #[serde(default)]
    pub password_file: Option<PathBuf>,
    /// Additional request headers.
    #[serde(default)]
    pub headers: BTreeMap<String, Header>,
    /// A PEM file with CA certificates to trust in addition to the system's.
    #[serde(default)]
    pub ca_file: Option<PathBuf>,
    /// Labels to add to every series that has no label of the same name. Remote write only.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Whether remote write sends native histograms in place of classic ones. OTLP always does.
    #[serde(default)]
    pub native_histograms: bool,
    /// Whether credentials may be sent over unencrypted HTTP.
    #[serde(default)]
    pub insecure: bool,
}

/// Deserializes a URL. The default error message would repeat an invalid URL, including secrets.
fn url<'de, D: Deserializer<'de>>(from: D) -> Result<Url, D::Error> {
    let text = String::deserialize(from)?;
    let parsed = Url::parse(&text);
    parsed.map_err(|error| de::Error::custom(format!("url: {error}")))
}

/// The value of a header.
#[derive(Clone, Deserialize)]
#[serde(
    untagged,
    expecting = "expected a string, or { file = \"…\", prefix = \"…\" }"
)]
pub enum Header {
    /// A literal value.
    Text(String),
    /// A value that is read from a file.
    File {
        /// The path of the file.
        file: PathBuf,
        /// Text to put before the file's contents.
        #[serde(default)]
        prefix: String,
    },
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} to {}", self.protocol, self.place())
    }
}

impl Settings {
    /// Returns the scheme, host and port of the URL, which are safe to display.
    #[must_use]
    pub fn place(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    /// Validates the settings without reading any file.
    ///
    /// # Errors
    /// The message names the setting, the problem and the fix.
    pub fn check(&self) -> Result<(), String> {
        if !matches!(self.url.scheme(), "http" | "https") || !self.url.has_host() {
            let example = "https://mimir.example.com/api/v1/push";
            return Err(format!(
                "url: must be an http or https URL, such as {example}"
            ));
        }
        if !self.url.username().is_empty() || self.url.password().is_some() {
            return Err(
                "url: must not contain credentials; use username and password_file".to_owned(),
            );
        }
        match (&self.username, &self.password_file) {
            (Some(_), None) => return Err("password_file: required when username is set".into()),
            (None, Some(_)) => return Err("username: required when password_file is set".into()),
            (Some(user), Some(_)) if user.contains(':') => {
                return Err("username: must not contain a colon (RFC 7617)".into());
            }
            (Some(_), Some(_)) if self.bearer_token_file.is_some() => {
                return Err(
                    "username: conflicts with bearer_token_file; set only one of them".into(),
                );
            }
            (Some(_), Some(_)) | (None, None) => {}
        }
        self.check_headers()?;
        self.check_labels()?;
        if self.url.scheme() == "http"
            && self.has_credential()
            && !self.insecure
            && !self.is_local()
        {
            let fix = "use https, or set insecure = true if the network is trusted";
            return Err(format!("url: credentials would be sent unencrypted; {fix}"));
        }
        Ok(())
    }

    fn check_headers(&self) -> Result<(), String> {
        if self.headers.len() > MAX_ENTRIES {
            return Err(format!(
                "headers: at most {MAX_ENTRIES} headers are allowed"
            ));
        }
        for (name, header) in &self.headers {
            let shown = model::text::line(name, 64);
            let parsed = HeaderName::from_bytes(name.as_bytes());
            let parsed =
                parsed.map_err(|_| format!("headers: `{shown}` is not a valid header name"))?;
            if Protocol::is_reserved(&parsed) {
                return Err(format!(
                    "headers.{shown}: this header is reserved by the protocol; remove it"
                ));
            }
            if parsed == http::header::AUTHORIZATION
                && (self.username.is_some() || self.bearer_token_file.is_some())
            {
                return Err(format!(
                    "headers.{shown}: conflicts with username or bearer_token_file; set only one of them"
                ));
            }
            if let Header::Text(text) = header
                && model::header::value(text).is_err()
            {
                return Err(format!(
                    "headers.{shown}: the value contains characters that are not allowed in an HTTP header"
                ));
            }
        }
        Ok(())
    }

    fn check_labels(&self) -> Result<(), String> {
        if self.protocol != Protocol::RemoteWrite && !self.labels.is_empty() {
            return Err("labels: only the remote-write protocol supports labels".into());
        }
        if self.labels.len() > MAX_ENTRIES {
            return Err(format!("labels: at most {MAX_ENTRIES} labels are allowed"));
        }
        let reserved = ["le", "quantile"];
        if let Some(name) = reserved
            .iter()
            .find(|name| self.labels.contains_key(**name))
        {
            let detail = "this name is reserved for histograms and summaries; use another name";
            return Err(format!("labels.{name}: {detail}"));
        }
        let is_name = |name: &str| {
            let mut chars = name.chars();
            let is_first = |c: char| c.is_ascii_alphabetic() || c == '_';
            chars.next().is_some_and(is_first)
                && chars.all(|c| c.is_ascii_alphanumeric() || c == '_')
                && !name.starts_with("__")
        };
        let wrong = self.labels.keys().find(|name| !is_name(name));
        wrong.map_or(Ok(()), |name| {
            let shown = model::text::line(name, 64);
            let fix = "use letters, digits and _, and do not start with a digit or __";
            Err(format!(
                "labels: `{shown}` is not a valid label name; {fix}"
            ))
        })
    }

    /// Returns `true` if requests carry a credential in a header.
    fn has_credential(&self) -> bool {
        let of_file = |header: &Header| matches!(header, Header::File { .. });
        self.bearer_token_file.is_some()
            || self.password_file.is_some()
            || self.headers.values().any(of_file)
            || self
                .headers
                .keys()
                .any(|name| name.eq_ignore_ascii_case("authorization"))
    }

    fn is_local(&self) -> bool {
        match self.url.host() {
            Some(Host::Domain(name)) => name == "localhost",
            Some(Host::Ipv4(address)) => address.is_loopback(),
            Some(Host::Ipv6(address)) => address.is_loopback(),
            None => false,
        }
    }

    /// Returns the credential and CA files that the settings refer to.
    pub(crate) fn files(&self) -> Vec<PathBuf> {
        let of_headers = self.headers.values().filter_map(|header| match header {
            Header::File { file, .. } => Some(file),
            Header::Text(_) => None,
        });
        let own = [&self.bearer_token_file, &self.password_file, &self.ca_file];
        let own = own.into_iter().flatten();
        own.chain(of_headers).cloned().collect()
    }
}

#[cfg(test)]
mod tests;
