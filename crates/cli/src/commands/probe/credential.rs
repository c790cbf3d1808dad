//! OAuth client, token file and client certificate options. They take file or variable names
//! instead of secrets, because other users of the machine can read a command line.

use std::path::{Path, PathBuf};

use auth::{
    AssertionOptions, Authorizer, BadKey, Client, Credential, Home, KeyCertificate, Net, Proof,
    Refusal, Secret, SigningKey, Way, place,
};
use clap::ArgGroup;
use clap::builder::NonEmptyStringValueParser;
use dial::{ClientIdentity, Dialer, Origin, Proxy};
use http::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use model::TargetUrl;
use url::Url;

use crate::exit;
use crate::token_file::{self, TokenFileError};

/// The options that authenticate a client without an assertion.
const SECRET_OPTIONS: [&str; 2] = ["client_secret_file", "client_secret_env"];

/// Authorization options of `parallax probe`.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Authorization")]
#[group(id = "authorization")]
#[command(group = ArgGroup::new("token_server").args(["issuer", "token_url"]).multiple(true))]
pub(crate) struct Options {
    /// Probe with a token obtained for this client through the OAuth 2.1 client credentials grant
    #[arg(
        long,
        value_name = "ID",
        requires = "proof",
        conflicts_with = "bearer_file"
    )]
    client_id: Option<String>,
    /// File containing the client's secret
    #[arg(long, value_name = "FILE", group = "proof", requires = "client_id")]
    client_secret_file: Option<PathBuf>,
    /// Environment variable containing the client's secret
    #[arg(long, value_name = "VAR", group = "proof", requires = "client_id")]
    client_secret_env: Option<String>,
    /// PEM file with the client's private key (EC P-384, EC P-256 or RSA), for private_key_jwt authentication
    #[arg(long, value_name = "FILE", group = "proof", requires = "client_id")]
    private_key_file: Option<PathBuf>,
    /// ID under which the private key is registered, sent as the assertion's `kid` header
    #[arg(long, value_name = "ID", requires = "private_key_file")]
    #[arg(conflicts_with_all = SECRET_OPTIONS, value_parser = NonEmptyStringValueParser::new())]
    key_id: Option<String>,
    /// PEM file with the private key's certificate, whose thumbprint is sent as the assertion's
    /// `x5t#S256` header. Entra ID requires it
    #[arg(long, value_name = "FILE", requires = "private_key_file")]
    #[arg(conflicts_with_all = SECRET_OPTIONS)]
    key_certificate: Option<PathBuf>,
    /// Audience of the assertion, instead of the issuer. Okta and Entra ID expect the token
    /// endpoint's URL. Requires --issuer or --token-url
    #[arg(long, value_name = "URL", requires_all = ["private_key_file", "token_server"])]
    #[arg(conflicts_with_all = SECRET_OPTIONS, value_parser = NonEmptyStringValueParser::new())]
    assertion_audience: Option<String>,
    /// Only send the client's credentials to this issuer. By default they go to the authorization
    /// server that the MCP server advertises
    #[arg(long, value_name = "URL", requires = "client_id")]
    issuer: Option<String>,
    /// Use this token endpoint and skip discovery
    #[arg(long, value_name = "URL", requires = "client_id")]
    token_url: Option<String>,
    /// Request this scope instead of the one that the server advertises
    #[arg(long, value_name = "SCOPE", requires = "client_id")]
    scope: Option<String>,
    /// Use this OAuth `resource` parameter instead of the one that the server advertises. `none`
    /// omits it, for authorization servers that infer the resource from the scope
    #[arg(long, value_name = "URI|none", requires = "client_id")]
    resource: Option<String>,
    /// Token file written by `parallax auth login`. The tokens are refreshed when needed
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with_all = ["client_id", "bearer_file"]
    )]
    token_set: Option<PathBuf>,
    /// PEM file with a client certificate for mutual TLS
    #[arg(long, value_name = "FILE", requires = "client_key")]
    client_cert: Option<PathBuf>,
    /// PEM file with the private key for --client-cert
    #[arg(long, value_name = "FILE", requires = "client_cert")]
    client_key: Option<PathBuf>,
}

/// Error from loading a credential. The messages never include a secret.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CredentialError {
    /// A file is unreadable or invalid.
    #[error("{option} {}: {problem}", path.display())]
    File {
        option: &'static str,
        path: PathBuf,
        problem: String,
    },
    /// The environment variable is unset or empty.
    #[error("--client-secret-env {0}: the variable is not set, or is empty; export it first")]
    Variable(String),
    /// A URL is invalid or does not use HTTPS.
    #[error("{option}: {problem}")]
    Url {
        option: &'static str,
        problem: &'static str,
    },
    /// The token file cannot be read, locked or written.
    #[error("{0}")]
    TokenFile(#[from] TokenFileError),
    /// The tokens were issued for a different target.
    #[error(
        "--token-set {}: these tokens are for {url} and are never sent to another server; \
         log in to this target with parallax auth login", path.display()
    )]
    WrongTarget { path: PathBuf, url: String },
    /// Refreshing the tokens failed.
    #[error(
        "--token-set {}: {}: {}; log in again with parallax auth login", path.display(), refusal.reason, refusal.detail
    )]
    Refused { path: PathBuf, refusal: Refusal },
    /// Two options both set the `Authorization` header.
    #[error(
        "an Authorization header cannot be combined with --client-id or --token-set; \
         remove one of them"
    )]
    Conflict,
}

impl CredentialError {
    pub(crate) const fn exit_code(&self) -> u8 {
        match self {
            Self::File { .. } | Self::Variable(_) | Self::TokenFile(_) => exit::CONFIG,
            Self::Url { .. } | Self::Conflict | Self::WrongTarget { .. } => exit::USAGE,
            Self::Refused { .. } => exit::REFUSED,
        }
    }
}

impl Options {
    /// Returns whether the user has chosen the authorization server.
    pub(crate) const fn names_issuer(&self) -> bool {
        self.issuer.is_some() || self.token_url.is_some()
    }

    /// Returns whether the options name a client, a token file or a certificate.
    pub(crate) const fn is_given(&self) -> bool {
        self.client_id.is_some() || self.token_set.is_some() || self.client_cert.is_some()
    }

    /// Returns the token source for `--client-id`, if given. Fails if the user's `headers` already
    /// contain `Authorization`.
    pub(crate) fn authorizer(
        &self,
        headers: &HeaderMap,
    ) -> Result<Option<Authorizer>, CredentialError> {
        let brings_token = self.client_id.is_some() || self.token_set.is_some();
        if brings_token && headers.contains_key(AUTHORIZATION) {
            return Err(CredentialError::Conflict);
        }
        let Some(id) = &self.client_id else {
            return Ok(None);
        };
        let client = Client {
            id: id.clone(),
            proof: self.proof()?,
        };
        let assertion = self.assertion(&client.proof)?;
        let authorizer = Authorizer::new(Credential {
            client,
            issuer: url("--issuer", self.issuer.as_deref())?,
            token_url: url("--token-url", self.token_url.as_deref())?,
            scope: self.scope.clone(),
            resource: self.resource.clone(),
            method: None,
        });
        let authorizer = authorizer.with_issuer_as_typed(self.issuer.as_deref());
        Ok(Some(authorizer.with_assertion(assertion)))
    }

    fn assertion(&self, proof: &Proof) -> Result<AssertionOptions, CredentialError> {
        let mut assertion = AssertionOptions::default();
        assertion.key_id.clone_from(&self.key_id);
        assertion.audience.clone_from(&self.assertion_audience);
        if let (Some(path), Proof::Key(key)) = (&self.key_certificate, proof) {
            let option = "--key-certificate";
            let certificate = KeyCertificate::from_pem(&read(option, path)?, Some(key));
            assertion.certificate = Some(certificate.map_err(|error| CredentialError::File {
                option,
                path: path.clone(),
                problem: error.to_string(),
            })?);
        }
        Ok(assertion)
    }

    /// Returns `true` if `--client-id` was given.
    pub(crate) const fn has_client(&self) -> bool {
        self.client_id.is_some()
    }

    /// Returns `true` if the credential is refreshed automatically before it expires.
    pub(crate) const fn is_renewed(&self) -> bool {
        self.token_set.is_some()
    }

    /// Returns the access token from `--token-set`, refreshing it if it has expired. New tokens are
    /// saved before they are used.
    pub(crate) async fn token(
        &self,
        dialer: &Dialer,
        target: &TargetUrl,
        proxy: Option<Proxy>,
        way: Way,
        user_agent: HeaderValue,
    ) -> Result<Option<Secret>, CredentialError> {
        const OPTION: &str = "--token-set";
        let Some(path) = &self.token_set else {
            return Ok(None);
        };
        let read = || {
            let set = token_file::read(OPTION, path)?;
            if set.is_for(target.as_url()) {
                return Ok(set);
            }
            Err(CredentialError::WrongTarget {
                path: path.clone(),
                url: model::text::line(&set.url, 120),
            })
        };
        let mut set = read()?;
        let wall = || telemetry::clock::wall().as_second();
        if set.is_stale(wall()) {
            let lock = token_file::lock(OPTION, path).await?;
            // Another command may have refreshed the tokens while this one waited for the lock.
            set = read()?;
            if set.is_stale(wall()) {
                // Refreshing may invalidate the refresh token, so first check that its replacement
                // can be saved.
                token_file::write(OPTION, path, &set, &lock)?;
                let home = Home {
                    target: target.clone(),
                    origin: Origin::Operator,
                    proxy,
                    address: None,
                    // The endpoint comes from the user's own file, so it is trusted like a typed
                    // URL.
                    typed: vec![set.token_endpoint.clone()],
                    way,
                    user_agent,
                };
                let renewed = set.refresh(&mut Net::new(dialer, home), wall()).await;
                let is_unchanged = renewed
                    .as_ref()
                    .is_err_and(|refusal| refusal.refresh.is_none());
                if !is_unchanged {
                    token_file::write(OPTION, path, &set, &lock)?;
                }
                renewed.map_err(|refusal| CredentialError::Refused {
                    path: path.clone(),
                    refusal,
                })?;
            }
        }
        Ok(Some(set.access_token))
    }

    /// Returns the client certificate for mutual TLS, if given.
    pub(crate) fn identity(&self) -> Option<ClientIdentity> {
        Some(ClientIdentity {
            certificates: self.client_cert.clone()?,
            key: self.client_key.clone()?,
        })
    }

    fn proof(&self) -> Result<Proof, CredentialError> {
        if let Some(path) = &self.private_key_file {
            let option = "--private-key-file";
            let key = SigningKey::from_pem(&read(option, path)?);
            let key = key.map_err(|error: BadKey| CredentialError::File {
                option,
                path: path.clone(),
                problem: error.to_string(),
            })?;
            return Ok(Proof::Key(key));
        }
        if let Some(path) = &self.client_secret_file {
            let text = read("--client-secret-file", path)?;
            return Ok(Proof::Secret(Secret::new(text)));
        }
        let name = self.client_secret_env.as_deref().unwrap_or_default();
        let value = input::variable(name).filter(|value| !value.is_empty());
        let value = value.ok_or_else(|| CredentialError::Variable(model::text::line(name, 64)))?;
        Ok(Proof::Secret(Secret::new(value)))
    }
}

/// Parses a URL to which secrets will be sent, and rejects unencrypted ones.
pub(crate) fn url(
    option: &'static str,
    text: Option<&str>,
) -> Result<Option<Url>, CredentialError> {
    let Some(text) = text else {
        return Ok(None);
    };
    let bad = |problem| CredentialError::Url { option, problem };
    let url = Url::parse(text)
        .map_err(|_| bad("invalid URL; use a value such as https://auth.example.com"))?;
    if !place::is_secure_transport(&url) {
        return Err(bad("secrets are only sent over HTTPS; use an https:// URL"));
    }
    Ok(Some(url))
}

/// Reads a file with a secret, which must not be empty.
pub(crate) fn read(option: &'static str, path: &Path) -> Result<String, CredentialError> {
    let bad = |problem: String| CredentialError::File {
        option,
        path: path.to_owned(),
        problem,
    };
    let text = input::file::secret(path).map_err(|error| bad(error.to_string()))?;
    if text.is_empty() {
        return Err(bad("the file is empty".to_owned()));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;
    use dial::DialerOptions;

    use super::*;
    use crate::{Cli, Command};

    /// A refresh token may be single-use, so it must not be sent if its replacement cannot be
    /// saved.
    #[tokio::test]
    async fn does_not_refresh_when_the_token_file_is_unwritable() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("tokens.json");
        let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        server.set_nonblocking(true).unwrap();
        let target = "https://mcp.example.com/mcp";
        let set = serde_json::json!({
            "url": target, "resource": target, "issuer": "https://as.example.com",
            "token_endpoint": format!("http://{}/token", server.local_addr().unwrap()),
            "client_id": "c", "token_endpoint_auth_method": "none",
            "access_token": "old", "refresh_token": "once", "expires_at": 0,
        });
        std::fs::write(&path, set.to_string()).unwrap();
        // Block the temporary file's path with a directory.
        std::fs::create_dir(dir.path().join("tokens.json.new")).unwrap();
        let shown = path.to_str().unwrap();
        let cli = Cli::try_parse_from(["parallax", "probe", target, "--token-set", shown]);
        let Command::Probe(args) = cli.unwrap().command else {
            panic!("expected the probe command");
        };
        let dialer = Dialer::new(DialerOptions::default()).unwrap();
        let agent = HeaderValue::from_static("test");
        let (target, way) = (target.parse().unwrap(), Way::default());
        let request = args.credential.token(&dialer, &target, None, way, agent);
        let error = request.await.unwrap_err();
        assert!(matches!(error, CredentialError::TokenFile(_)), "{error}");
        let accept_error = server.accept().unwrap_err();
        assert_eq!(accept_error.kind(), std::io::ErrorKind::WouldBlock);
        let contents = std::fs::read_to_string(&path).unwrap();
        assert_eq!(contents, set.to_string());
    }
}
