//! Client for the coordinator's HTTP API. Large responses are handled by [`stream`].

pub(crate) mod aliases;
pub(crate) mod batch;
pub(crate) mod client;
mod credentials;
mod headers;
pub(crate) mod known_monitors;
pub(crate) mod monitors;
mod refusal;
mod request;
pub(crate) mod statuses;
mod stream;
mod unknown_monitor;

use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use fetch::{Client, ClientOptions, Fetch};
use http::{HeaderMap, HeaderValue, StatusCode, header};
use model::TargetUrl;
use serde::de::DeserializeOwned;
use url::Url;

pub(crate) use credentials::{checked_key, redact_keys};
pub(crate) use request::{Request, monitor_path, segment, with_query};
pub(crate) use unknown_monitor::NO_SUCH_MONITOR;

use crate::login::Login;
use crate::redacting_parser::redacted;
use crate::{exit, oidc};

/// The media type of requests and responses.
pub(crate) const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// The problem type for a request that concerns a monitor outside of the key's restriction.
pub(crate) const OTHER_MONITOR: &str = "urn:parallax:problem:other-monitor";

/// Maximum size of a buffered response body.
const MAX_BODY_BYTES: usize = 16 << 20;

/// Maximum number of retries after the API rate-limits a call.
const MAX_RATE_LIMIT_RETRIES: usize = 3;

/// The client from [`Options::share_client`].
static SHARED_CLIENT: OnceLock<Client> = OnceLock::new();

/// Address and credentials of the coordinator's API.
#[derive(Debug, Args)]
#[group(id = "coordinator")]
pub(crate) struct Options {
    /// The default is applied by [`Self::url`], after the stored login.
    #[arg(
        long,
        env = "PARALLAX_API",
        value_name = "URL",
        help = "URL of the coordinator's API. The one from `parallax login` replaces the default \
                [default: http://127.0.0.1:7080]",
        value_parser = redacted::<TargetUrl>()
    )]
    api: Option<TargetUrl>,
    /// File containing an API key [default: the key in `PARALLAX_API_KEY`, or the one from
    /// `parallax login`]
    #[arg(long, env = "PARALLAX_API_KEY_FILE", value_name = "FILE")]
    api_key_file: Option<PathBuf>,
    /// PEM file with CA certificates to trust in addition to the system's
    #[arg(long, env = "PARALLAX_API_CA_FILE", value_name = "FILE")]
    api_ca_file: Option<PathBuf>,
    /// File with a `Name: value` header on each line, for a sign-in proxy in front of the coordinator
    #[arg(long, env = "PARALLAX_API_HEADERS_FILE", value_name = "FILE")]
    api_headers_file: Option<PathBuf>,
    /// Built on first use, so that the thousands of requests of a large `apply` share a connection.
    #[arg(skip)]
    client: OnceLock<Client>,
    /// Whether `PARALLAX_API_KEY` and the stored login apply.
    #[arg(skip = true)]
    reads_environment: bool,
    #[arg(skip)]
    login: OnceLock<Result<Option<Login>, String>>,
}

/// Error from an API call.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The API key or a proxy's headers are unreadable or invalid.
    #[error("{origin}: {problem}")]
    Key { origin: String, problem: String },
    /// The stored login cannot be read, written or deleted.
    #[error("{0}")]
    Login(String),
    /// The CI platform did not provide an OIDC ID token.
    #[error(
        "no API key was given, and the CI pipeline's ID token could not be obtained: {0}; \
         pass a key with --api-key-file"
    )]
    IdToken(String),
    /// The CI platform's ID token service failed in a way that is likely to pass.
    #[error("GitHub's ID token service is unavailable: {0}; run the job again")]
    IdTokenService(String),
    /// The local DNS or TLS configuration is unusable.
    #[error(transparent)]
    Setup(#[from] dial::SetupError),
    /// The connection failed or timed out.
    #[error("{api}: {problem}; check that the coordinator is running and that --api is correct")]
    Unreachable { api: String, problem: String },
    /// The API returned an error status.
    #[error("{detail}")]
    Refused {
        status: StatusCode,
        /// The `type` of the problem document (RFC 9457), or empty if there is none.
        kind: String,
        /// The message to show to the user.
        detail: String,
        /// Value of the `Retry-After` header, in seconds.
        retry_after: Option<u64>,
    },
    /// The response lacks the named field or content.
    #[error("--api: the response has no {0}; check that the URL is the coordinator's API")]
    UnexpectedResponse(&'static str),
    /// The response is not JSON, or does not have the expected structure.
    #[error(
        "--api: unexpected response ({0}); a proxy in front of the coordinator may have answered, or the URL is not that of its API"
    )]
    InvalidResponse(String),
    /// A name in the request's path is `.` or `..`.
    #[error("`{0}` cannot be used as a name, because it has a special meaning in a URL path")]
    DotSegment(String),
    /// The API key would be sent unencrypted to a remote host.
    #[error(
        "--api {0}: refusing to send the API key unencrypted; use https:// or a loopback \
         address"
    )]
    Plaintext(String),
    /// Writing to stdout failed.
    #[error("stdout: {0}")]
    Stdout(#[from] std::io::Error),
}

impl Error {
    /// Returns whether the coordinator may have carried out the request.
    pub(crate) fn is_outcome_unknown(&self) -> bool {
        matches!(self, Self::Unreachable { .. })
            || matches!(self, Self::Refused { status, .. } if status.is_server_error())
    }

    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Key { .. } | Self::Login(_) | Self::IdToken(_) | Self::Setup(_) => exit::CONFIG,
            Self::Plaintext(_) | Self::DotSegment(_) => exit::USAGE,
            Self::UnexpectedResponse(_) | Self::InvalidResponse(_) => exit::UNHEALTHY,
            Self::Unreachable { .. } | Self::IdTokenService(_) => exit::UNREACHABLE,
            Self::Refused { status, .. } => match status.as_u16() {
                401 | 403 | 429 => exit::REFUSED,
                400 | 422 => exit::USAGE,
                _ => exit::UNHEALTHY,
            },
            Self::Stdout(_) => exit::INTERNAL,
        }
    }
}

/// A successful API response. The body may contain a secret, so it does not implement `Debug`.
pub(crate) struct Response {
    pub(crate) headers: HeaderMap,
    body: Bytes,
}

impl Response {
    /// Returns the body as text, which is not escaped.
    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Parses the JSON body.
    pub(crate) fn parse<T: DeserializeOwned>(&self) -> Result<T, Error> {
        // The error can quote the response, so it is escaped.
        serde_json::from_slice(&self.body)
            .map_err(|error| Error::InvalidResponse(model::text::line(&error.to_string(), 200)))
    }
}

impl Options {
    /// Builds the options for exactly this address and key file.
    pub(crate) const fn new(
        api: TargetUrl,
        api_key_file: Option<PathBuf>,
        api_ca_file: Option<PathBuf>,
    ) -> Self {
        Self {
            api: Some(api),
            api_key_file,
            api_ca_file,
            api_headers_file: None,
            client: OnceLock::new(),
            reads_environment: false,
            login: OnceLock::new(),
        }
    }

    /// Makes `PARALLAX_API_KEY` and the stored login apply.
    pub(crate) const fn with_environment(mut self) -> Self {
        self.reads_environment = true;
        self
    }

    /// Sets the file with the headers for a proxy.
    pub(crate) fn with_headers_file(mut self, path: Option<PathBuf>) -> Self {
        self.api_headers_file = path;
        self
    }

    /// Replaces `--api` with `url`, if there is one.
    pub(crate) fn with_url(mut self, url: Option<TargetUrl>) -> Self {
        self.api = url.or(self.api);
        self
    }

    /// Returns the origin of the API, which is the audience for OIDC ID tokens.
    pub(crate) fn origin(&self) -> String {
        self.url().as_url().origin().ascii_serialization()
    }

    /// Fails if a secret sent to the API would cross the network unencrypted.
    pub(crate) fn require_encryption(&self) -> Result<(), Error> {
        if self.is_secure_transport() {
            return Ok(());
        }
        Err(Error::Plaintext(self.url().to_string()))
    }

    /// Returns `true` if the API uses HTTPS or a loopback address.
    fn is_secure_transport(&self) -> bool {
        self.url().as_url().scheme() == "https" || client::is_loopback(self.url())
    }

    /// Calls the API and parses the response body.
    pub(crate) async fn call<T: DeserializeOwned>(&self, request: &Request) -> Result<T, Error> {
        self.send(request).await?.parse()
    }

    /// Calls the API. Without a key file, a CI pipeline first exchanges its OIDC ID token for a
    /// key.
    ///
    /// The request is repeated only if the coordinator rejected it without acting on it, because of
    /// an outdated pipeline key or the key's rate limit.
    pub(crate) async fn send(&self, request: &Request) -> Result<Response, Error> {
        let mut key = self.key_for(request).await?;
        let mut response = self.send_once(request, key.as_deref()).await;
        if is_unauthorized(&response) && oidc::invalidate(key.as_deref()).await {
            key = self.key_for(request).await?;
            response = self.send_once(request, key.as_deref()).await;
        }
        // Wait and retry if the key has used up its per-minute limit, as a large `apply` can.
        for _ in 0..MAX_RATE_LIMIT_RETRIES {
            match response {
                Err(Error::Refused {
                    kind,
                    retry_after: Some(seconds),
                    ..
                }) if kind == "urn:parallax:problem:rate-limit" && seconds <= 60 => {
                    tracing::warn!(
                        seconds,
                        "the API key has reached its rate limit; waiting before retrying"
                    );
                    tokio::time::sleep(Duration::from_secs(seconds)).await;
                }
                other => return other,
            }
            response = self.send_once(request, key.as_deref()).await;
        }
        response
    }

    /// Calls the API once with the given key, without retries.
    pub(crate) async fn send_once(
        &self,
        request: &Request,
        key: Option<&str>,
    ) -> Result<Response, Error> {
        let url = request.url(self.url().as_url())?;
        let prepared = self.prepare(request, &url, key)?;
        let response = self.client()?.fetch(prepared).await;
        let response = response.map_err(|error| unreachable(self.url(), error.problem))?;
        if !response.status.is_success() {
            return Err(self.refusal(&response, request, key));
        }
        refusal::reject_page(&response.headers)?;
        Ok(Response {
            headers: response.headers,
            body: response.body,
        })
    }

    /// Adds the headers and limits to a request. Fails if the key would be sent unencrypted.
    fn prepare<'a>(
        &self,
        request: &Request,
        url: &'a Url,
        key: Option<&str>,
    ) -> Result<Fetch<'a>, Error> {
        let mut headers = HeaderMap::new();
        if let Some(path) = self.headers_file() {
            self.require_encryption()?;
            headers = headers::read(path)?;
        }
        headers.insert(header::ACCEPT, JSON);
        if let Some(Ok(tag)) = request.generation.map(|it| format!("\"{it}\"").parse()) {
            headers.insert(header::IF_MATCH, tag);
        }
        if !request.body.is_empty() {
            headers.insert(header::CONTENT_TYPE, JSON);
        }
        if let Some(key) = key {
            self.require_encryption()?;
            let invalid =
                || unreachable(self.url(), "the API key is not a valid HTTP header value");
            headers.insert(header::AUTHORIZATION, bearer(key).ok_or_else(invalid)?);
        }
        Ok(Fetch {
            method: request.method.clone(),
            url,
            headers,
            body: request.body.clone(),
            most_bytes: MAX_BODY_BYTES,
            patience: request.timeout,
        })
    }

    /// Makes all later requests of the process use this client, if it was built. A second client
    /// could not read an `--api-ca-file` that is a pipe.
    pub(crate) fn share_client(self) {
        if let Some(client) = self.client.into_inner() {
            SHARED_CLIENT.get_or_init(|| client);
        }
    }

    fn client(&self) -> Result<&Client, Error> {
        if let Some(client) = self.client.get().or_else(|| SHARED_CLIENT.get()) {
            return Ok(client);
        }
        let client = self.build_client(&client::options(self.url())?)?;
        Ok(self.client.get_or_init(|| client))
    }

    fn build_client(&self, options: &ClientOptions) -> Result<Client, Error> {
        client::build(self.url(), self.ca_file().cloned().as_slice(), options)
    }
}

/// Returns the `Authorization` value for a token, or `None` if a header cannot contain the token.
pub(crate) fn bearer(token: &str) -> Option<HeaderValue> {
    let mut value = model::header::value(&format!("Bearer {token}")).ok()?;
    value.set_sensitive(true);
    Some(value)
}

/// Returns `true` if the API responded with 401.
fn is_unauthorized(response: &Result<Response, Error>) -> bool {
    matches!(response, Err(Error::Refused { status, .. }) if *status == StatusCode::UNAUTHORIZED)
}

pub(crate) fn unreachable(api: &TargetUrl, problem: impl std::fmt::Display) -> Error {
    Error::Unreachable {
        api: api.to_string(),
        problem: problem.to_string(),
    }
}

#[cfg(test)]
mod tests;
