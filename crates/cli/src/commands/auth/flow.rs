//! The interactive login that `auth login` and `monitor add --login` share.

use std::path::PathBuf;

use api_types::{CLIENT_DOCUMENT_PATH, LOOPBACK_CALLBACK};
use auth::login::{self, Login, Request};
use auth::{
    Client, Home, LoginError, Net, Proof, Remedy, Secret, UserTokens, Way, begin_login,
    login_scopes, removable_scopes,
};
use clap::Args;
use dial::{Dialer, Origin};
use model::TargetUrl;
use serde_json::Value;
use url::Url;

use super::Error;
use super::browser::Browser;
use super::loopback::Loopback;
use crate::commands::probe::credential;
use crate::{api, proxy, shell, style};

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
    pub(super) consent: bool,
    /// Log in although the authorization server's metadata does not mention PKCE. Parallax still uses
    /// PKCE, but cannot know that the server checks it
    #[arg(long, help_heading = "OAuth")]
    assume_pkce: bool,
    /// Host name in the redirect URI, for authorization servers that allow only one [default: 127.0.0.1]
    #[arg(long, value_name = "HOST", value_parser = ["127.0.0.1", "localhost"])]
    callback_host: Option<String>,
    /// HTTP proxy for the login's requests: `env`, or a URL such as `http://host:port`
    #[arg(long, value_name = "PROXY")]
    proxy: Option<String>,
    /// Local port for the OAuth redirect [default: any free port]. Set it if the client's redirect
    /// URI is registered with a fixed port: `http://127.0.0.1:PORT/callback`
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    callback_port: Option<u16>,
    /// Command that opens the login URL, which is passed as its last argument
    #[arg(long, value_name = "COMMAND")]
    pub(super) browser: Option<PathBuf>,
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

    /// Returns whether an option is set that the coordinator cannot apply when it repeats a login.
    pub(super) const fn needs_this_host(&self) -> bool {
        self.client_metadata_url.is_some()
            || self.resource.is_some()
            || self.assume_pkce
            || self.proxy.is_some()
    }

    /// Prints where the tokens were saved, and whether they can be refreshed.
    pub(crate) fn report_saved(&self, issuer: &str, is_renewable: bool, destination: &str) {
        let refresh_note = if is_renewable {
            "will be refreshed automatically"
        } else if self.consent {
            "cannot be refreshed; log in again when they expire"
        } else {
            "cannot be refreshed; log in again when they expire, or retry now with \
             --consent, which some servers require before they issue refresh tokens"
        };
        style::eprint(&format!(
            "logged in at {}; the tokens were saved {destination} and {refresh_note}\n",
            model::text::line(issuer, 160),
        ));
    }

    /// Binds the listener that receives the OAuth redirect.
    pub(super) async fn loopback(&self) -> Result<Loopback, Error> {
        let host = self.callback_host.as_deref().unwrap_or("127.0.0.1");
        let bound = Loopback::bind(host, self.callback_port.unwrap_or_default()).await;
        bound.map_err(|source| match self.callback_port {
            Some(port) => Error::Port { port, source },
            None => source.into(),
        })
    }
}

/// One login to one server, whose requests come from this host.
pub(crate) struct Flow<'a> {
    pub(crate) browser: Browser<'a>,
    pub(crate) request: Request,
    pub(crate) target: TargetUrl,
    pub(crate) dialer: Dialer,
    pub(crate) way: Way,
    /// The coordinator that gets the tokens. Its client ID metadata document may be used.
    pub(crate) api: Option<&'a api::Options>,
}

impl Flow<'_> {
    /// Lets the person log in, and returns the tokens without saving them.
    pub(crate) async fn run(&self) -> Result<UserTokens, Error> {
        let setting = self.browser.options.proxy.as_deref().unwrap_or_default();
        let home = Home {
            target: self.target.clone(),
            origin: Origin::Operator,
            proxy: proxy::choose(setting, &self.target, |name| std::env::var(name).ok())?,
            address: None,
            typed: self.request.issuer.iter().cloned().collect(),
            way: self.way.clone(),
            user_agent: probe::Contact::default().user_agent(),
        };
        let mut net = Net::for_login(&self.dialer, home);
        let (login, loopback) = self.begin(&mut net).await?;

        self.describe(&login);
        let read = |query: &str| login::read_callback(&login, query);
        let code = self.browser.authorize(&login.url, loopback, read).await?;

        // Use a new client, because the first one's time budget ran out while the user logged in.
        let mut net = Net::for_login(&self.dialer, net.home().clone());
        let now = telemetry::clock::wall().as_second();
        let tokens = UserTokens::obtain(login, &mut net, &code, now).await;
        tokens.map_err(Error::Refused)
    }

    async fn begin(&self, net: &mut Net) -> Result<(Login, Loopback), Error> {
        let options = self.browser.options;
        let loopback = options.loopback().await?;
        let challenge = probe::challenge(net, &self.target).await;
        let challenge = challenge.map_err(|fault| Error::Target {
            url: self.target.clone(),
            fault,
        })?;

        let callback = loopback.uri();
        let error = match begin_login(
            net,
            &challenge,
            &self.request,
            &callback,
            options.assume_pkce,
        )
        .await
        {
            Ok(login) => return Ok((login, loopback)),
            Err(error) => error,
        };
        if error.remedy == Some(Remedy::NameDocument)
            && let Some(document) = self.coordinator_document().await
        {
            drop(loopback);
            let loopback = Loopback::at(LOOPBACK_CALLBACK).await?;
            let request = Request {
                metadata_document: Some(document),
                ..self.request.clone()
            };
            let begun = begin_login(
                net,
                &challenge,
                &request,
                LOOPBACK_CALLBACK,
                options.assume_pkce,
            )
            .await;
            return Ok((begun.map_err(with_remedy)?, loopback));
        }
        Err(with_remedy(error))
    }

    async fn coordinator_document(&self) -> Option<Url> {
        let document: Value = self
            .api?
            .call(&api::Request::get(CLIENT_DOCUMENT_PATH))
            .await
            .ok()?;
        document["client_id"].as_str()?.parse().ok()
    }

    /// Prints the rights that the login asks for, and what it assumes.
    fn describe(&self, login: &Login) {
        let scopes = login_scopes(login).join(" ");
        if !scopes.is_empty() {
            style::eprint(&format!(
                "the login requests these scopes: {}\n",
                model::text::line(&scopes, 1000)
            ));
        }
        if self.request.scope.is_none()
            && !removable_scopes(login).is_empty()
            && let Some(option) = shell::option("scope", &scopes)
        {
            style::eprint(&format!(
                "a monitor should have few rights; to remove some, stop now, and repeat the command with a part of {option}\n"
            ));
        }
        if !login.server.has_s256() {
            style::eprint("warning: the authorization server does not state that it checks PKCE\n");
        }
    }
}

/// Adds the option that may help to an error.
fn with_remedy(
    LoginError {
        mut refusal,
        remedy,
    }: LoginError,
) -> Error {
    refusal.detail += match remedy {
        None => "",
        Some(Remedy::NameIssuer) => {
            "; if you trust the authorization server, pass its URL with --issuer"
        }
        Some(Remedy::CheckIssuer) => "; check --issuer",
        Some(Remedy::NameClient) => "; register a client there and pass its ID with --client-id",
        Some(Remedy::NameDocument) => {
            "; pass the URL of a client ID metadata document with --client-metadata-url, or the ID of a \
             client that you registered with --client-id. A coordinator with a public HTTPS URL has such a document"
        }
        Some(Remedy::AssumePkce) => "; if it does support PKCE, pass --assume-pkce",
    };
    Error::Refused(refusal)
}
