//! The interactive login that `auth login` and `monitor add --login` share.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use auth::login::{self, Login, Request};
use auth::{Client, Home, Net, Proof, Secret, TokenSet, Way};
use clap::Args;
use dial::{Dialer, Origin};
use model::{Period, TargetUrl};

use super::Error;
use super::loopback::Loopback;
use super::paste::Paste;
use crate::commands::probe::credential;
use crate::style;

/// The options that apply only to an interactive login.
#[derive(Debug, Args)]
#[group(id = "login_flow")]
pub(crate) struct FlowOptions {
    /// URL of a client ID metadata document, for authorization servers that support them
    #[arg(
        long,
        value_name = "URL",
        conflicts_with = "client_id",
        help_heading = "OAuth"
    )]
    client_metadata_url: Option<String>,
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
}

/// The values of the options that `monitor add` also uses for the client credentials grant.
pub(crate) struct ClientOptions {
    pub(crate) id: Option<String>,
    pub(crate) secret: Option<String>,
    pub(crate) issuer: Option<String>,
    pub(crate) scope: Option<String>,
}

impl FlowOptions {
    /// Validates the options that the authorization server will see.
    pub(crate) fn request(&self, client: ClientOptions) -> Result<Request, Error> {
        let secret = client.secret.map(|secret| Secret::new(secret.trim()));
        let proof = secret.map_or(Proof::Nothing, Proof::Secret);
        let document = self.client_metadata_url.as_deref();

        Ok(Request {
            client: client.id.map(|id| Client { id, proof }),
            metadata_document: credential::url("--client-metadata-url", document)?,
            issuer: credential::url("--issuer", client.issuer.as_deref())?,
            scope: client.scope,
            resource: self.resource.clone(),
            asks_consent: self.consent,
        })
    }

    /// Prints where the tokens were saved, and whether they can be refreshed.
    pub(crate) fn report_saved(&self, tokens: &TokenSet, destination: &str) {
        let refresh_note = match tokens.refresh_token {
            Some(_) => "will be refreshed automatically",
            None if self.consent => "cannot be refreshed; log in again when they expire",
            None => {
                "cannot be refreshed; log in again when they expire, or retry now with \
                 --consent, which some servers require before they issue refresh tokens"
            }
        };
        style::eprint(&format!(
            "logged in at {}; the tokens were saved {destination} and {refresh_note}\n",
            model::text::line(&tokens.issuer, 160),
        ));
    }

    /// Binds the listener that receives the OAuth redirect.
    async fn loopback(&self) -> Result<Loopback, Error> {
        let bound = Loopback::bind(self.callback_port.unwrap_or_default()).await;
        bound.map_err(|source| match self.callback_port {
            Some(port) => Error::Port { port, source },
            None => source.into(),
        })
    }
}

/// One login to one server.
pub(crate) struct Flow<'a> {
    pub(crate) options: &'a FlowOptions,
    pub(crate) request: Request,
    pub(crate) target: TargetUrl,
    pub(crate) dialer: Dialer,
    pub(crate) way: Way,
    /// How long the person may take.
    pub(crate) timeout: Period,
    pub(crate) timeout_flag: &'static str,
    /// Whether stdout is reserved for JSON. The login URL then goes to stderr.
    pub(crate) is_stdout_reserved: bool,
}

impl Flow<'_> {
    /// Lets the person log in, and returns the tokens without saving them.
    pub(crate) async fn run(&self) -> Result<TokenSet, Error> {
        let loopback = self.options.loopback().await?;
        let home = Home {
            target: self.target.clone(),
            origin: Origin::Operator,
            proxy: None,
            address: None,
            typed: self.request.issuer.iter().cloned().collect(),
            way: self.way.clone(),
            user_agent: probe::Contact::default().user_agent(),
        };

        let mut net = Net::new(&self.dialer, home);
        let challenge = probe::challenge(&mut net, &self.target).await;
        let challenge = challenge.map_err(|fault| Error::Target {
            url: self.target.clone(),
            fault,
        })?;
        let home = net.home().clone();
        let login = login::begin(&mut net, &challenge, &self.request, &loopback.uri()).await;
        let login = login.map_err(Error::Refused)?;

        let code = self.authorize(&login, loopback).await?;

        // Use a new client, because the first one's time budget ran out while the user logged in.
        let mut net = Net::new(&self.dialer, home);
        let now = telemetry::clock::wall().as_second();
        login
            .finish(&mut net, &code, now)
            .await
            .map_err(Error::Refused)
    }

    /// Shows the login URL, and returns the code from the redirect or from a pasted URL.
    async fn authorize(&self, login: &Login, mut loopback: Loopback) -> Result<Secret, Error> {
        let callback = loopback.uri();
        let paste = Paste::open(self.options.browser.is_some());
        self.open_login_url(login)?;

        let pasted = async {
            match paste {
                Some(paste) => paste.wait(login, &callback).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            code = pasted => Ok(code?),
            code = loopback.wait(|query| login::read_callback(login, query)) => Ok(code?),
            () = tokio::time::sleep(self.timeout.duration()) => {
                Err(Error::Timeout { limit: self.timeout, flag: self.timeout_flag })
            }
        }
    }

    /// Prints the login URL, and opens it if `--browser` was given.
    fn open_login_url(&self, login: &Login) -> Result<(), Error> {
        style::eprint("open this URL in a browser to log in:\n");
        let line = format!("{}\n", login.url);
        if self.is_stdout_reserved {
            style::eprint(&line);
        } else {
            style::print(&line)?;
        }

        let Some(command) = &self.options.browser else {
            return Ok(());
        };
        let started = Command::new(command)
            .arg(login.url.as_str())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn();
        started.map(drop).map_err(|source| Error::Browser {
            command: command.clone(),
            source,
        })
    }
}
