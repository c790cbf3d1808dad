//! `parallax token`: creates enrolment tokens for new agents.

use std::path::{Path, PathBuf};
use std::time::Duration;

use api_types::agents::{Token, TokenRequest};
use api_types::{AgentNetwork, Installer, PEER_HINT};
use clap::{Args, Subcommand};
use model::{Period, agent_command};
use serde_json::Value;
use tokio::time::Instant;

use crate::api::{Error, Options, Request, Response};
use crate::data_format::DataFormat;
use crate::table::text;
use crate::{style, token_file};

/// The file that an agent creates in its state directory when it enrols.
const IDENTITY_FILE: &str = "identity.json";
/// The time between attempts with `--retry-for`.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Arguments of `parallax token`.
#[derive(Debug, Args)]
pub(crate) struct TokenArgs {
    #[command(subcommand)]
    command: TokenCommand,
}

#[derive(Debug, Subcommand)]
enum TokenCommand {
    /// Create a single-use enrolment token. It is shown only once, as the only output on stdout
    Create(CreateArgs),
}

/// Arguments of `parallax token create`.
#[derive(Debug, Args)]
pub(super) struct CreateArgs {
    /// Region (metropolitan area) that the agent probes from
    #[arg(long)]
    region: String,
    /// Hosting provider or network that the agent runs on
    #[arg(long)]
    provider: String,
    /// Name of the agent [default: generated]
    #[arg(long)]
    agent: Option<String>,
    /// Latitude of the agent in degrees north
    #[arg(
        long,
        requires = "longitude",
        allow_negative_numbers = true,
        help_heading = "Placement"
    )]
    latitude: Option<f64>,
    /// Longitude of the agent in degrees east
    #[arg(
        long,
        requires = "latitude",
        allow_negative_numbers = true,
        help_heading = "Placement"
    )]
    longitude: Option<f64>,
    /// Only assign the agent to monitors that select its region or labels
    #[arg(long, help_heading = "Placement")]
    private: bool,
    /// Label that monitors can use to select the agent. Repeatable
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = label, help_heading = "Placement")]
    labels: Vec<(String, String)>,
    /// How long the token stays valid
    #[arg(long, default_value = "10m", help_heading = "Token")]
    ttl: Period,
    /// Address (host:port) at which the agent will reach the coordinator
    #[arg(long, help_heading = "Token")]
    endpoint: Option<String>,
    /// Allow the new agent to replace an existing agent with the same name
    #[arg(long)]
    replace: bool,
    /// Write the token to this file, with mode 0600, instead of printing it
    #[arg(long, value_name = "FILE", help_heading = "Token")]
    save: Option<PathBuf>,
    /// Do nothing if this state directory of an agent already holds an identity
    #[arg(long, value_name = "DIR", help_heading = "Token")]
    unless_enrolled: Option<PathBuf>,
    /// Keep trying for this long while the coordinator is unavailable
    #[arg(long, value_name = "TIME", help_heading = "Token")]
    retry_for: Option<Period>,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

pub(super) fn label(text: &str) -> Result<(String, String), String> {
    let (name, value) = text
        .split_once('=')
        .filter(|(name, _)| !name.is_empty())
        .ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// Runs `parallax token create`.
pub(crate) async fn token(args: TokenArgs) -> Result<(), Error> {
    let TokenCommand::Create(create) = args.command;
    create_token(create, &AgentNetwork::default(), Form::Token).await
}

/// The form in which a token is printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Token,
    /// A command that starts an installed agent in the foreground.
    Command,
    /// A line that installs the agent as a service.
    Install,
}

pub(super) async fn installer(
    api: &Options,
    retry_for: Option<Period>,
) -> Result<Installer, Error> {
    send(api, &Request::get("/api/v1/installer"), retry_for)
        .await?
        .parse()
}

/// Creates a token, and prints it alone or as part of the command that starts its agent.
pub(super) async fn create_token(
    create: CreateArgs,
    network: &AgentNetwork,
    form: Form,
) -> Result<(), Error> {
    if let Some(folder) = &create.unless_enrolled {
        // An unreadable directory must not count as empty: a new token would replace the identity.
        let is_enrolled = folder.join(IDENTITY_FILE).try_exists();
        if is_enrolled.map_err(|error| file_error("--unless-enrolled", folder, &error))? {
            style::eprint("the agent is already enrolled; no token was created\n");
            return Ok(());
        }
    }
    let installer = match form {
        Form::Install => Some(installer(&create.api, create.retry_for).await?),
        Form::Token | Form::Command => None,
    };
    let request = Request::post("/api/v1/tokens").json(&TokenRequest {
        agent: create.agent,
        region: create.region,
        provider: create.provider,
        latitude: create.latitude,
        longitude: create.longitude,
        private: create.private,
        labels: create.labels.into_iter().collect(),
        ttl: create.ttl,
        endpoint: create.endpoint,
        replace: create.replace,
    });
    let response = send(&create.api, &request, create.retry_for).await?;
    let token: Token = response.parse()?;
    let line = installer.map(|it| it.install_line(&token.token, create.replace, network));
    match &create.save {
        None if line.is_some() && create.output.is_json() => {
            let mut json: serde_json::Map<String, Value> = response.parse()?;
            json.insert("command".to_owned(), line.into());
            style::print(&format!("{:#}\n", Value::from(json)))?;
            return Ok(());
        }
        Some(path) => token_file::replace(path, format!("{}\n", token.token).as_bytes())
            .map_err(|error| file_error("--save", path, &error))?,
        None if form != Form::Token && !create.output.is_json() => {
            let command = line
                .unwrap_or_else(|| agent_command(&token.agent, &token.token) + &network.flags());
            style::print(&format!("{}\n", model::text::line(&command, 4096)))?;
            style::eprint(&format!(
                "run this on the agent's machine before {:.0}; `parallax agents` then lists it\n",
                token.expires_at
            ));
            if form == Form::Install {
                style::eprint(&format!("{PEER_HINT}\n"));
            }
            return Ok(());
        }
        None => print_secret(create.output, &response, Some(&token.token), "token")?,
    }
    style::eprint(&format!(
        "start agent {} with this token (--token-file) before it expires at {:.0}\n",
        text(&token.agent),
        token.expires_at
    ));
    Ok(())
}

/// Sends a request, and repeats it for `retry_for` while the coordinator is unavailable.
async fn send(
    api: &Options,
    request: &Request,
    retry_for: Option<Period>,
) -> Result<Response, Error> {
    let limit = retry_for.map_or(Duration::ZERO, |period| period.duration());
    let started = Instant::now();
    loop {
        match api.send(request).await {
            Err(error) if is_unavailable(&error) && started.elapsed() < limit => {
                tracing::warn!(%error, "the coordinator is unavailable; retrying");
                tokio::time::sleep(RETRY_DELAY).await;
            }
            result => return result,
        }
    }
}

fn is_unavailable(error: &Error) -> bool {
    matches!(error, Error::Unreachable { .. } | Error::IdTokenService(_))
        || matches!(error, Error::Refused { status, .. } if matches!(status.as_u16(), 502..=504))
}

fn file_error(option: &str, path: &Path, error: &std::io::Error) -> Error {
    Error::Key {
        origin: format!("{option} {}", path.display()),
        problem: error.to_string(),
    }
}

/// Prints a secret as one untruncated line, or the whole response as JSON. Fails if the secret is
/// missing or is not printable ASCII.
pub(crate) fn print_secret(
    format: DataFormat,
    response: &Response,
    secret: Option<&str>,
    name: &'static str,
) -> Result<(), Error> {
    let secret = secret.filter(|text| text.bytes().all(|b| b.is_ascii_graphic()));
    let secret = secret.ok_or(Error::UnexpectedResponse(name))?;
    Ok(format.print(&response.parse::<Value>()?, &format!("{secret}\n"))?)
}
