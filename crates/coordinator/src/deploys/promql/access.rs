//! The credentials and headers of queries to Prometheus.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, HeaderName, header};

/// The headers that describe the connection or the body, which the HTTP client sets.
const RESERVED: [HeaderName; 5] = [
    header::ACCEPT_ENCODING,
    header::CONNECTION,
    header::CONTENT_LENGTH,
    header::HOST,
    header::TRANSFER_ENCODING,
];

/// How a coordinator authenticates to the server in [`Config::prometheus_url`](crate::Config),
/// other than with a bearer token. Files are read for each query, so secrets can be rotated.
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct PrometheusAccess {
    headers: Vec<Header>,
}

#[derive(Debug, Clone)]
struct Header {
    name: String,
    source: Source,
}

#[derive(Debug, Clone)]
enum Source {
    Text(String),
    File(PathBuf),
    Bearer(PathBuf),
    Basic(String, PathBuf),
}

/// The headers of one query, and the secrets in them.
#[derive(Default)]
pub(super) struct Loaded {
    pub(super) headers: HeaderMap,
    pub(super) secrets: Vec<String>,
}

impl PrometheusAccess {
    /// Uses Basic authentication (RFC 7617).
    pub fn with_basic(self, username: &str, password_file: PathBuf) -> Self {
        let source = Source::Basic(username.to_owned(), password_file);
        self.with("authorization", source)
    }

    /// Adds a header whose value is not secret, such as `X-Scope-OrgID`.
    pub fn with_header(self, name: &str, value: &str) -> Self {
        self.with(name, Source::Text(value.to_owned()))
    }

    /// Adds a header whose value is a secret in a file.
    pub fn with_header_file(self, name: &str, file: PathBuf) -> Self {
        self.with(name, Source::File(file))
    }

    /// Adds the bearer token in `file`, if there is one.
    pub(crate) fn with_token(self, file: Option<PathBuf>) -> Self {
        match file {
            Some(file) => self.with("authorization", Source::Bearer(file)),
            None => self,
        }
    }

    fn with(mut self, name: &str, source: Source) -> Self {
        let name = name.to_owned();
        self.headers.push(Header { name, source });
        self
    }

    /// Validates the settings together with the bearer token, and reads their files.
    pub(crate) fn check(&self, has_url: bool, token_file: Option<PathBuf>) -> Result<(), String> {
        match self.headers.first() {
            None => Ok(()),
            Some(first) if !has_url => Err(format!(
                "{}: has no effect; set --prometheus-url",
                first.source.setting()
            )),
            Some(_) => self.clone().with_token(token_file).load().map(drop),
        }
    }

    /// Reads the files and builds the headers. It blocks.
    pub(super) fn load(&self) -> Result<Loaded, String> {
        let mut loaded = Loaded::default();
        for header in &self.headers {
            let added = header.add_to(&mut loaded);
            added.map_err(|problem| format!("{}: {problem}", header.source.setting()))?;
        }
        Ok(loaded)
    }
}

impl Header {
    fn add_to(&self, loaded: &mut Loaded) -> Result<(), String> {
        // An invalid name is not repeated, because it could be a misplaced secret.
        let name = HeaderName::try_from(&self.name);
        let name = name.map_err(|_| "the text before the colon is not a valid header name")?;
        if RESERVED.contains(&name) {
            return Err(format!("the header {name} is set by Parallax; remove it"));
        }
        let mut read = |path: &Path| {
            let secret = input::file::secret(path);
            let secret = secret.map_err(|error| format!("{}: {error}", path.display()))?;
            loaded.secrets.push(secret.clone());
            Ok::<_, String>(secret)
        };
        let text = match &self.source {
            Source::Text(text) => text.clone(),
            Source::File(path) => read(path)?,
            Source::Bearer(path) => format!("Bearer {}", read(path)?),
            Source::Basic(user, _) if user.contains(':') => {
                return Err("the user name must not contain a colon".to_owned());
            }
            Source::Basic(user, path) => {
                let encoded = STANDARD.encode(format!("{user}:{}", read(path)?));
                loaded.secrets.push(encoded.clone());
                format!("Basic {encoded}")
            }
        };
        let value = model::header::value(&text);
        let mut value =
            value.map_err(|_| "contains characters that are not allowed in an HTTP header")?;
        value.set_sensitive(true);
        match loaded.headers.insert(&name, value) {
            Some(_) => Err(format!(
                "another setting also sets the header {name}; remove one"
            )),
            None => Ok(()),
        }
    }
}

impl Source {
    const fn setting(&self) -> &'static str {
        match self {
            Self::Text(_) => "prometheus-header",
            Self::File(_) => "prometheus-header-file",
            Self::Bearer(_) => "prometheus-token-file",
            Self::Basic(..) => "prometheus-username and prometheus-password-file",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_or_conflicting_settings_are_named() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "open sesame\n").unwrap();
        let (path, new) = (|| file.path().to_owned(), PrometheusAccess::default);
        // The example in section 2 of RFC 7617.
        let basic = new().with_basic("Aladdin", path());
        let sent = &basic.load().unwrap().headers["authorization"];
        assert_eq!(sent, "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==");
        assert!(
            basic
                .check(false, None)
                .unwrap_err()
                .contains("set --prometheus-url")
        );
        for (access, expected) in [
            (basic, "prometheus-token-file: another setting"),
            (new().with_basic("a:b", path()), "must not contain a colon"),
            (new().with_header("Host", "a"), "is set by Parallax"),
            (new().with_header("a b", "a"), "not a valid header name"),
            (
                new().with_header("a", "b\nc"),
                "prometheus-header: contains",
            ),
            (
                new().with_header_file("a", path().join("none")),
                "prometheus-header-file: /",
            ),
        ] {
            let error = access.check(true, Some(path())).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
