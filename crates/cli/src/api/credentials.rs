//! Finds the coordinator's address and the API key in the flags, the environment and the stored
//! login, in that order.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use model::TargetUrl;
use parking_lot::Mutex;

use super::{Error, Options, Request};
use crate::login::Login;
use crate::oidc;

/// Environment variable that contains an API key.
const KEY_VARIABLE: &str = "PARALLAX_API_KEY";
/// The first characters of every API key.
const KEY_PREFIX: &str = "plxk_";

static DEFAULT_API: LazyLock<TargetUrl> = LazyLock::new(|| {
    let url = "http://127.0.0.1:7080".parse();
    url.expect("the default address is a valid URL")
});

impl Options {
    /// Returns the URL of the API.
    pub(crate) fn url(&self) -> &TargetUrl {
        let stored = || Some(&self.stored_login().ok()??.api);
        self.api.as_ref().or_else(stored).unwrap_or(&DEFAULT_API)
    }

    /// Returns the file with additional CA certificates for the API.
    pub(crate) fn ca_file(&self) -> Option<&PathBuf> {
        let stored = || self.own_login().ok()??.ca_file.as_ref();
        self.api_ca_file.as_ref().or_else(stored)
    }

    /// Returns the file with the headers for a proxy. The stored one applies only to the stored address.
    pub(crate) fn headers_file(&self) -> Option<&PathBuf> {
        let stored = || self.own_login().ok()??.headers_file.as_ref();
        self.api_headers_file.as_ref().or_else(stored)
    }

    /// Returns the key from `--api-key-file` or `PARALLAX_API_KEY`.
    pub(crate) fn given_key(&self) -> Result<Option<String>, Error> {
        if let Some(path) = &self.api_key_file {
            return key_in(path).map(Some);
        }
        let variable = input::variable(KEY_VARIABLE);
        let key = variable.filter(|key| self.reads_environment && !key.trim().is_empty());
        key.map(|key| checked_key(KEY_VARIABLE, &key)).transpose()
    }

    /// Returns the given key, or else the one that is stored for the API's address.
    pub(crate) fn key(&self) -> Result<Option<String>, Error> {
        match self.given_key()? {
            Some(key) => Ok(Some(key)),
            None => Ok(self.own_login()?.map(|login| login.key.clone())),
        }
    }

    /// Returns the key for a request: the given one, a CI pipeline's, or the stored one.
    pub(super) async fn key_for(&self, request: &Request) -> Result<Option<String>, Error> {
        if self.api.is_none() {
            // A damaged login must not redirect the request to the default address.
            self.stored_login()?;
        }
        if let Some(key) = self.given_key()? {
            return Ok(Some(key));
        }
        // Paths outside `/api/` need no authentication.
        if !request.path.starts_with("/api/") {
            return Ok(None);
        }
        match oidc::key(self).await? {
            Some(key) => Ok(Some(key)),
            None => self.key(),
        }
    }

    /// Explains how to provide or replace the key after the API responded with 401.
    pub(super) fn explain_unauthorized(&self, detail: &str, key: Option<&str>) -> String {
        let login = self.stored_login().ok().flatten();
        match (key, login) {
            (Some(key), Some(login)) if login.key == key => {
                format!("{detail}; run `parallax login` to replace the stored key")
            }
            (Some(_), _) => detail.to_owned(),
            (None, _) => {
                let other = login.map(|login| format!(" (the stored one is for {})", login.api));
                format!(
                    "{} requires an API key{}; run `parallax login`, pass --api-key-file FILE, or \
                     set {KEY_VARIABLE}. The first key is in admin.key in the coordinator's data \
                     directory",
                    self.url(),
                    other.unwrap_or_default(),
                )
            }
        }
    }

    fn stored_login(&self) -> Result<Option<&Login>, Error> {
        if !self.reads_environment {
            return Ok(None);
        }
        let login = self.login.get_or_init(Login::read).as_ref();
        let login = login.map_err(|problem| Error::Login(problem.clone()))?;
        Ok(login.as_ref())
    }

    /// Returns the stored login if it is for the API's address.
    fn own_login(&self) -> Result<Option<&Login>, Error> {
        let login = self.stored_login()?;
        Ok(login.filter(|login| login.is_for(self.url())))
    }
}

/// Returns the key in a file. A regular file is read for each request, so that its key can be
/// rotated. A pipe can be read only once.
fn key_in(path: &Path) -> Result<String, Error> {
    static PIPED_KEYS: Mutex<BTreeMap<PathBuf, String>> = Mutex::new(BTreeMap::new());

    if let Some(key) = PIPED_KEYS.lock().get(path) {
        return Ok(key.clone());
    }

    let key = read_key_file(path)?;
    if !path.is_file() {
        PIPED_KEYS.lock().insert(path.to_owned(), key.clone());
    }
    Ok(key)
}

fn read_key_file(path: &Path) -> Result<String, Error> {
    let source = format!("--api-key-file {}", redact_keys(&path.to_string_lossy()));
    let problem = match input::file::secret(path) {
        Ok(text) if text.is_empty() => "the file is empty".to_owned(),
        Ok(text) => return checked_key(&source, &text),
        Err(_) if path.to_string_lossy().starts_with(KEY_PREFIX) => format!(
            "expected the name of a file, but this is a key; save it to a file, or set \
             {KEY_VARIABLE}"
        ),
        Err(error) => error.to_string(),
    };
    Err(Error::Key {
        origin: source,
        problem,
    })
}

/// Trims a key and checks that it can be sent. `origin` names where it came from.
pub(crate) fn checked_key(origin: &str, text: &str) -> Result<String, Error> {
    let key = input::text::trim(text);
    if model::header::value(key).is_ok() {
        return Ok(key.to_owned());
    }
    Err(Error::Key {
        origin: origin.to_owned(),
        problem: "invalid API key: it contains characters that are not allowed in an HTTP header"
            .to_owned(),
    })
}

/// Removes API keys from a message, which can quote a key that was typed in the wrong place.
pub(crate) fn redact_keys(text: &str) -> String {
    let is_key_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
    let mut parts = text.split(KEY_PREFIX);
    let mut redacted = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(is_key_char);
        let mark = if rest.len() < part.len() { "…" } else { "" };
        redacted.extend([KEY_PREFIX, mark, rest]);
    }
    redacted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redacts_every_key_in_a_message() {
        let text = "'plxk_file_s3-cr_et' and \"plxk_a_b\", as in `Bearer plxk_…`";
        let expected = "'plxk_…' and \"plxk_…\", as in `Bearer plxk_…`";
        assert_eq!(redact_keys(text), expected);
    }
}
