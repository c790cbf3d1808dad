//! `parallax auth login URL`: runs the interactive OAuth login on a workstation.

mod loopback;

use std::path::{Path, PathBuf};

use api_types::credential::CredentialRequest;
use api_types::monitors::Monitor;
use auth::login::{self, BadCallback, Login, Request};
use auth::{Fault, Home, Net, Proof, Refusal, Way};
use clap::{Args, Subcommand};
use dial::{Dialer, DialerOptions, Origin, SetupError, TlsOptions};
use model::monitor::{Grant, Secret};
use model::target::TargetUrlError;
use model::{Class, MonitorId, Period, TargetUrl};

use crate::api;
use crate::commands::probe::credential::{self, CredentialError};
use crate::token_file::{self, TokenFileError};
use crate::{exit, style};
use loopback::Loopback;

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
    Login(LoginArgs),
}

/// Arguments of `parallax auth login`.
#[derive(Debug, Args)]
struct LoginArgs {
    /// URL of the MCP endpoint
    #[arg(value_name = "URL")]
    url: String,
    /// Save the tokens to this file (mode 0600), replacing its contents
    #[arg(long, value_name = "FILE", required_unless_present = "monitor")]
    out: Option<PathBuf>,
    /// Store the tokens as this monitor's credential. The monitor's `authorization.grant` must be
    /// token_set
    #[arg(long, value_name = "NAME", conflicts_with = "out")]
    monitor: Option<String>,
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
    /// URL of a client ID metadata document, for authorization servers that support them
    #[arg(
        long,
        value_name = "URL",
        conflicts_with = "client_id",
        help_heading = "OAuth"
    )]
    client_metadata_url: Option<String>,
    /// Log in only at this issuer, instead of the one that the server advertises
    #[arg(long, value_name = "URL", help_heading = "OAuth")]
    issuer: Option<String>,
    /// Request this scope instead of the one that the server advertises
    #[arg(long, value_name = "SCOPE")]
    scope: Option<String>,
    /// Use this OAuth `resource` parameter instead of the one that the server advertises. `none`
    /// omits it, for authorization servers that infer the resource from the scope
    #[arg(long, value_name = "URI|none", help_heading = "OAuth")]
    resource: Option<String>,
    /// Force the consent prompt. Some authorization servers only issue refresh tokens after it
    #[arg(long, help_heading = "OAuth")]
    consent: bool,
    /// Local port for the OAuth redirect [default: any free port]. Set it if the client's redirect
    /// URI is registered with a fixed port: `http://127.0.0.1:PORT/callback`
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    callback_port: Option<u16>,
    /// Command that opens the login URL, which is passed as its last argument
    #[arg(long, value_name = "COMMAND")]
    browser: Option<PathBuf>,
    /// How long to wait for the login to complete
    #[arg(long, value_name = "TIME", default_value = "5m")]
    timeout: Period,
    /// PEM file with CA certificates to trust in addition to the system's. Repeatable
    #[arg(long, value_name = "FILE")]
    ca_file: Vec<PathBuf>,
}

/// Error from `parallax auth login`.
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
    #[error("the login was not completed within {0}; try again, or increase --timeout")]
    Timeout(Period),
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
            Self::Url(_) | Self::Monitor { .. } => exit::USAGE,
            Self::Api(error) => error.exit_code(),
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
            Self::Timeout(_) => exit::TIMEOUT,
            Self::Io(_) => exit::INTERNAL,
        }
    }
}

/// Returns the API path of a monitor, followed by `part`.
fn path(name: &str, part: &str) -> Result<String, Error> {
    let id: Result<MonitorId, _> = name.parse();
    let id = id.map_err(|error: model::monitor::MonitorIdError| Error::Monitor {
        name: model::text::line(name, 64),
        problem: error.to_string(),
    })?;
    Ok(format!("/api/v1/monitors/{id}{part}"))
}

/// Runs `parallax auth`.
pub(crate) async fn run(args: AuthArgs) -> Result<(), Error> {
    match args.command {
        AuthCommand::Login(args) => log_in(&args).await,
    }
}

async fn log_in(args: &LoginArgs) -> Result<(), Error> {
    let target: TargetUrl = args.url.parse()?;
    let request = args.request()?;
    if let Some(name) = &args.monitor {
        // Check the monitor first, so that the user does not log in for nothing.
        args.check_monitor(name, &target).await?;
    }
    if let Some(out) = &args.out {
        drop(token_file::lock("--out", out).await?);
    }
    let mut loopback = args.loopback().await?;
    let dialer = Dialer::new(DialerOptions {
        tls: TlsOptions {
            extra_roots: args.ca_file.clone(),
            client: None,
        },
        ..DialerOptions::default()
    })?;
    let mut home = Home {
        target: target.clone(),
        origin: Origin::Operator,
        proxy: None,
        address: None,
        typed: request.issuer.iter().cloned().collect(),
        way: Way::default(),
        user_agent: probe::Contact::default().user_agent(),
    };
    let mut net = Net::new(&dialer, home.clone());
    let challenge = probe::challenge(&mut net, &target).await;
    let challenge = challenge.map_err(|fault| Error::Target { url: target, fault })?;
    home.address = net.home().address;
    let login = login::begin(&mut net, &challenge, &request, &loopback.uri()).await;
    let login = login.map_err(Error::Refused)?;
    args.open_login_url(&login)?;
    let callback = loopback.wait(|query| login::read_callback(&login, query));
    let code = tokio::time::timeout(args.timeout.duration(), callback).await;
    let code = code.map_err(|_| Error::Timeout(args.timeout))??;
    // Use a new client, because the first one's time budget ran out while the user logged in.
    let mut net = Net::new(&dialer, home);
    let now = telemetry::clock::wall().as_second();
    let set = login.finish(&mut net, &code, now).await;
    let set = set.map_err(Error::Refused)?;
    let destination = args.save_tokens(&set).await?;
    let refresh_note = match set.refresh_token {
        Some(_) => "will be refreshed automatically",
        None if args.consent => "cannot be refreshed; log in again when they expire",
        None => {
            "cannot be refreshed; log in again when they expire, or retry now with \
             --consent, which some servers require before they issue refresh tokens"
        }
    };
    style::eprint(&format!(
        "logged in at {}; the tokens were saved {destination} and {refresh_note}\n",
        model::text::line(&set.issuer, 160),
    ));
    Ok(())
}

impl LoginArgs {
    /// Binds the listener that receives the OAuth redirect.
    async fn loopback(&self) -> Result<Loopback, Error> {
        let port = self.callback_port;
        let bound = Loopback::bind(port.unwrap_or_default()).await;
        bound.map_err(|source| match port {
            Some(port) => Error::Port { port, source },
            None => source.into(),
        })
    }

    /// Checks that the monitor uses the `token_set` grant and probes this target.
    async fn check_monitor(&self, name: &str, target: &TargetUrl) -> Result<(), Error> {
        let refused = |problem: String| Error::Monitor {
            name: model::text::line(name, 64),
            problem,
        };
        let monitor: Monitor = self.api.call(&api::Request::get(&path(name, "")?)).await?;
        if monitor.grant() != Some(Grant::TokenSet.into()) {
            let hint = "set \"authorization\": {\"grant\": \"token_set\"} on it first";
            return Err(refused(format!(
                "the monitor does not use user tokens; {hint}"
            )));
        }
        let url = monitor.url().unwrap_or_default();
        let is_same_target = url.parse::<TargetUrl>().is_ok_and(|url| {
            auth::place::canonical(url.as_url()) == auth::place::canonical(target.as_url())
        });
        if !is_same_target {
            let url = model::text::line(&url, 120);
            return Err(refused(format!(
                "the monitor's target is {url}; log in to that URL instead"
            )));
        }
        Ok(())
    }

    /// Saves the tokens to the monitor or the file. Returns a phrase that describes the
    /// destination.
    async fn save_tokens(&self, set: &auth::TokenSet) -> Result<String, Error> {
        if let Some(name) = &self.monitor {
            let body = CredentialRequest {
                tokens: Some(Secret::new(set.write().expose())),
                ..CredentialRequest::default()
            };
            let path = path(name, "/credential")?;
            self.api.send(&api::Request::put(&path).json(&body)).await?;
            return Ok(format!("as the credential of monitor {name}"));
        }
        let out = self.out.as_deref().unwrap_or_else(|| Path::new(""));
        let lock = token_file::lock("--out", out).await?;
        token_file::write("--out", out, set, &lock)?;
        drop(lock);
        Ok(format!("to {}", out.display()))
    }

    fn request(&self) -> Result<Request, Error> {
        let client = match &self.client_id {
            Some(id) => Some(auth::Client {
                id: id.clone(),
                proof: match &self.client_secret_file {
                    Some(path) => {
                        let text = credential::read("--client-secret-file", path)?;
                        Proof::Secret(auth::Secret::new(text.trim()))
                    }
                    None => Proof::Nothing,
                },
            }),
            None => None,
        };
        let document = self.client_metadata_url.as_deref();
        Ok(Request {
            client,
            metadata_document: credential::url("--client-metadata-url", document)?,
            issuer: credential::url("--issuer", self.issuer.as_deref())?,
            scope: self.scope.clone(),
            resource: self.resource.clone(),
            asks_consent: self.consent,
        })
    }

    /// Prints the login URL on stdout, and opens it if `--browser` was given.
    fn open_login_url(&self, login: &Login) -> Result<(), Error> {
        style::eprint("open this URL in a browser to log in:\n");
        style::print(&format!("{}\n", login.url))?;
        let Some(command) = &self.browser else {
            return Ok(());
        };
        let started = std::process::Command::new(command)
            .arg(login.url.as_str())
            .stdin(std::process::Stdio::null())
            .stdout(std::process::Stdio::null())
            .spawn();
        started.map(drop).map_err(|source| Error::Browser {
            command: command.clone(),
            source,
        })
    }
}
