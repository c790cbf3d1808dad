//! `parallax auth`: runs the interactive OAuth login, and accepts the new issuer of a monitor.

mod accept_issuer;
mod again;
pub(super) mod browser;
pub(super) mod flow;
mod loopback;
mod paste;
pub(super) mod recipient;

use std::path::{Path, PathBuf};

use auth::login::{BadCallback, Request};
use auth::{Fault, Refusal, TokenSet, UserTokens, Way};
use clap::{Args, Subcommand};
use dial::{ClientIdentity, Dialer, DialerOptions, SetupError, TlsOptions};
use model::target::TargetUrlError;
use model::{Class, Period, TargetUrl};

use crate::commands::probe::credential::{self, CredentialError};
use crate::token_file::{self, TokenFileError};
use crate::{api, exit};
use browser::Browser;
use flow::{ClientOptions, Flow, FlowOptions};
use recipient::Recipient;

/// Arguments of `parallax auth`.
#[derive(Debug, Args)]
pub(crate) struct AuthArgs {
    #[command(subcommand)]
    command: AuthCommand,
}

#[derive(Debug, Subcommand)]
enum AuthCommand {
    /// Log in with a browser, and save the tokens to a file for `probe --token-set` or as a
    /// monitor's credential
    Login(Box<LoginArgs>),
    /// Allow a monitor to send its stored client secret or assertions to the issuer that its server
    /// now names
    AcceptIssuer(Box<accept_issuer::AcceptIssuerArgs>),
}

/// Arguments of `parallax auth login`.
#[derive(Debug, Args)]
struct LoginArgs {
    /// URL of the MCP endpoint. Without it, the coordinator repeats the login of --monitor, with that
    /// monitor's certificates, client and scope
    #[arg(value_name = "URL", required_unless_present = "monitor")]
    url: Option<String>,
    /// Save the tokens to this file (mode 0600), replacing its contents
    #[arg(long, value_name = "FILE", required_unless_present = "monitor")]
    out: Option<PathBuf>,
    /// Store the tokens as this monitor's credential. The monitor's `authorization.grant` must be
    /// token_set, unless you pass --replace-credential
    #[arg(long, value_name = "NAME", conflicts_with = "out")]
    monitor: Option<String>,
    /// Switch the monitor to this login, and remove its OAuth client or `Authorization` header
    #[arg(long, requires = "monitor", conflicts_with = "out")]
    replace_credential: bool,
    #[command(flatten)]
    api: api::Options,
    /// ID of a pre-registered OAuth client, to use instead of dynamic client registration
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// File containing the client's secret, if it has one
    #[arg(
        long,
        value_name = "FILE",
        requires = "client_id",
        help_heading = "OAuth"
    )]
    client_secret_file: Option<PathBuf>,
    /// Log in only at this issuer, instead of the one that the server advertises
    #[arg(long, value_name = "URL", help_heading = "OAuth")]
    issuer: Option<String>,
    /// Request this scope instead of the one that the server advertises
    #[arg(long, value_name = "SCOPE")]
    scope: Option<String>,
    #[command(flatten)]
    flow: FlowOptions,
    /// How long to wait for the login to complete
    #[arg(long, value_name = "TIME", default_value = "5m")]
    timeout: Period,
    /// PEM file with CA certificates to trust in addition to the system's. Repeatable
    #[arg(long, value_name = "FILE")]
    ca_file: Vec<PathBuf>,
    /// PEM file with a client certificate for mutual TLS
    #[arg(long, value_name = "FILE", requires = "client_key")]
    client_cert: Option<PathBuf>,
    /// PEM file with the private key for --client-cert
    #[arg(long, value_name = "FILE", requires = "client_cert")]
    client_key: Option<PathBuf>,
}

/// Error from `parallax auth`.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The target URL is invalid.
    #[error("{0}")]
    Url(#[from] TargetUrlError),
    /// The OAuth client options are invalid.
    #[error("{0}")]
    Credential(#[from] CredentialError),
    /// The token file cannot be locked or written.
    #[error("{0}")]
    File(#[from] TokenFileError),
    /// The local DNS or TLS configuration is unusable.
    #[error("{0}")]
    Setup(#[from] SetupError),
    /// The request to the target failed.
    #[error("cannot reach {url}: {}: {}", fault.reason, fault.detail)]
    Target { url: TargetUrl, fault: Fault },
    /// Discovery, client registration or the token request failed.
    #[error("{}: {}", .0.reason, .0.detail)]
    Refused(Refusal),
    /// The redirect from the browser was invalid or reported an error.
    #[error("{0}")]
    Callback(#[from] BadCallback),
    /// The user did not complete the login in time.
    #[error("the login was not completed within {limit}; try again, or increase {flag}")]
    Timeout { limit: Period, flag: &'static str },
    /// The callback port cannot be bound.
    #[error(
        "--callback-port {port}: {source}; stop the process that uses this port, or \
         register a different port"
    )]
    Port { port: u16, source: std::io::Error },
    /// The browser cannot be started.
    #[error("--browser {}: {source}", command.display())]
    Browser {
        command: PathBuf,
        source: std::io::Error,
    },
    /// A call to the coordinator's API failed.
    #[error("{0}")]
    Api(#[from] api::Error),
    /// The coordinator cannot begin to repeat a login.
    #[error("{0}; to log in from this host instead, also pass the monitor's URL")]
    Repeat(api::Error),
    /// The proxy's URL is invalid.
    #[error("{0}")]
    Proxy(#[from] crate::proxy::ProxySettingError),
    /// The monitor's name is invalid, or it cannot use tokens for this target.
    #[error("--monitor {name}: {problem}")]
    Monitor { name: String, problem: String },
    /// Binding the callback listener or writing to stdout failed.
    #[error("{0}")]
    Io(#[from] std::io::Error),
}

impl Error {
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Url(_) | Self::Monitor { .. } | Self::Proxy(_) => exit::USAGE,
            Self::Api(error) | Self::Repeat(error) => error.exit_code(),
            Self::Credential(error) => error.exit_code(),
            Self::File(_) | Self::Setup(_) | Self::Port { .. } | Self::Browser { .. } => {
                exit::CONFIG
            }
            Self::Target { fault, .. } => match fault.reason.class() {
                _ if fault.reason.is_timeout() => exit::TIMEOUT,
                Class::Network | Class::Ours => exit::UNREACHABLE,
                Class::Http | Class::Protocol | Class::Tool | Class::Contract | Class::Refused => {
                    exit::UNHEALTHY
                }
            },
            Self::Refused(_) | Self::Callback(_) => exit::REFUSED,
            Self::Timeout { .. } => exit::TIMEOUT,
            Self::Io(_) => exit::INTERNAL,
        }
    }
}

/// Runs `parallax auth`.
pub(crate) async fn run(args: AuthArgs) -> Result<(), Error> {
    match args.command {
        AuthCommand::Login(args) => log_in(&args).await,
        AuthCommand::AcceptIssuer(args) => accept_issuer::run(&args).await,
    }
}

async fn log_in(args: &LoginArgs) -> Result<(), Error> {
    let named: Option<TargetUrl> = args.url.as_deref().map(str::parse).transpose()?;
    let request = args.request()?;

    // Check the destination first, so that the user does not log in for nothing.
    let recipient = match &args.monitor {
        Some(name) => {
            Some(Recipient::check(&args.api, name, named.as_ref(), args.replace_credential).await?)
        }
        None => None,
    };
    if let Some(out) = &args.out {
        drop(token_file::lock("--out", out).await?);
    }

    let browser = Browser {
        options: &args.flow,
        timeout: args.timeout,
        timeout_flag: "--timeout",
        is_stdout_reserved: false,
    };
    if let Some(recipient) = recipient
        .as_ref()
        .filter(|known| known.has_login() && named.is_none())
    {
        if args.needs_this_host() {
            return Err(Error::Monitor {
                name: recipient.id().to_string(),
                problem: "these options begin a new login, which does not keep the previous client and scope; also pass the monitor's URL, or omit them".to_owned(),
            });
        }
        let saved = again::log_in(&args.api, recipient.id(), &browser, args.scope.clone()).await?;
        args.flow
            .report_saved(&saved.issuer, saved.is_renewable, &recipient.destination());
        return Ok(());
    }

    let tokens = args
        .log_in_from_this_host(browser, request, named, recipient.as_ref())
        .await?;
    let destination = match recipient {
        Some(recipient) => recipient.save(&args.api, &tokens).await?,
        None => args.save_to_file(&tokens).await?,
    };
    args.flow
        .report_saved(&tokens.issuer, tokens.refresh_token.is_some(), &destination);
    Ok(())
}

impl LoginArgs {
    /// Returns whether the arguments describe another login than the monitor's previous one.
    const fn needs_this_host(&self) -> bool {
        self.client_id.is_some()
            || self.issuer.is_some()
            || !self.ca_file.is_empty()
            || self.client_cert.is_some()
            || self.flow.needs_this_host()
    }

    async fn log_in_from_this_host(
        &self,
        browser: Browser<'_>,
        request: Request,
        named: Option<TargetUrl>,
        recipient: Option<&Recipient>,
    ) -> Result<UserTokens, Error> {
        let target = match named {
            Some(target) => target,
            None => recipient.map(Recipient::url).unwrap_or_default().parse()?,
        };
        let files = self.client_cert.clone().zip(self.client_key.clone());
        let mut dialer = Dialer::new(DialerOptions {
            tls: TlsOptions {
                extra_roots: self.ca_file.clone(),
                client: files.map(|(certificates, key)| ClientIdentity { certificates, key }),
            },
            ..DialerOptions::default()
        })?;
        if let Some(roots) = recipient.and_then(Recipient::roots) {
            dialer = dialer.clone().trusting(&roots).unwrap_or(dialer);
        }

        let flow = Flow {
            browser,
            request,
            target,
            dialer,
            way: Way::default(),
            api: recipient.map(|_| &self.api),
        };
        flow.run().await
    }

    /// Saves the tokens to `--out`. Returns a phrase that describes the destination.
    async fn save_to_file(&self, tokens: &TokenSet) -> Result<String, Error> {
        let out = self.out.as_deref().unwrap_or_else(|| Path::new(""));
        let lock = token_file::lock("--out", out).await?;
        token_file::write("--out", out, tokens, &lock)?;
        Ok(format!("to {}", out.display()))
    }

    fn request(&self) -> Result<Request, Error> {
        let read = |path| credential::read("--client-secret-file", path);
        self.flow.request(ClientOptions {
            id: self.client_id.clone(),
            secret: self.client_secret_file.as_deref().map(read).transpose()?,
            issuer: self.issuer.clone(),
            scope: self.scope.clone(),
        })
    }
}
