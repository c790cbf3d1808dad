//! `parallax key`: manages API keys.

mod bootstrap;

use api_types::keys::{self, Key, KeyList, KeyRequest, KeyRotationRequest};
use api_types::sessions::Invitation;
use clap::{Args, Subcommand, ValueEnum};
use jiff::{SignedDuration, Timestamp};
use model::Period;
use serde_json::Value;

use super::token::print_secret;
use crate::api::{Error, Options, Request, segment};
use crate::data_format::DataFormat;
use crate::style;
use crate::table::{join, optional, table, text};

/// Arguments of `parallax key`.
#[derive(Debug, Args)]
pub(crate) struct KeyArgs {
    #[command(subcommand)]
    command: KeyCommand,
}

#[derive(Debug, Subcommand)]
enum KeyCommand {
    /// Create an API key. It is shown only once, as the only output on stdout
    Create(NewKey),
    /// Print a link that gives one person their own key and logs them in. It works once, within 7 days
    Invite(NewKey),
    /// Generate a new coordinator's keys and certificate as Kubernetes Secrets, unless they exist
    Bootstrap(bootstrap::BootstrapArgs),
    /// List the API keys without their secret values
    List {
        #[command(flatten)]
        output: DataFormat,
        #[command(flatten)]
        api: Options,
    },
    /// Replace a key's secret value. The new value is shown only once, as the only output on stdout
    Rotate {
        /// ID of the key
        id: String,
        /// How long the previous value stays valid, such as 24h [default: it stops working
        /// immediately]
        #[arg(long, value_name = "TIME")]
        overlap: Option<Period>,
        #[command(flatten)]
        expiry: Expiry,
        #[command(flatten)]
        output: DataFormat,
        #[command(flatten)]
        api: Options,
    },
    /// Revoke an API key
    Revoke {
        /// ID of the key
        id: String,
        #[command(flatten)]
        api: Options,
    },
}

// The options of `create` and `invite`.
#[derive(Debug, Args)]
struct NewKey {
    /// Name that describes the key's purpose or owner
    #[arg(long)]
    name: String,
    /// Permissions of the key, separated by commas. Every key can also read
    #[arg(long, value_delimiter = ',', default_value = "read")]
    scope: Vec<Scope>,
    /// Restrict the key to this monitor. Repeatable
    #[arg(long = "monitor", value_name = "NAME")]
    monitors: Vec<String>,
    #[command(flatten)]
    expiry: Expiry,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

impl NewKey {
    fn scopes(&self) -> impl Iterator<Item = keys::Scope> {
        self.scope.iter().copied().map(keys::Scope::from)
    }

    fn request(&self, path: &str) -> Request {
        Request::post(path).json(&KeyRequest {
            name: self.name.clone(),
            scope: None,
            scopes: self.scopes().collect(),
            monitors: (!self.monitors.is_empty()).then(|| self.monitors.iter().cloned().collect()),
            expires_at: self.expiry.expires_at(),
        })
    }
}

/// The expiry option shared by `create`, `invite` and `rotate`.
#[derive(Debug, Args)]
struct Expiry {
    /// Days until the key expires. By default, a new key never expires and a rotated key keeps its
    /// expiry
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=3660))]
    days: Option<u16>,
}

impl Expiry {
    fn expires_at(&self) -> Option<String> {
        self.expires_at_from(telemetry::clock::wall())
    }

    fn expires_at_from(&self, now: Timestamp) -> Option<String> {
        let hours = i64::from(self.days?) * 24;
        let expires_at = now.checked_add(SignedDuration::from_hours(hours)).ok()?;
        Some(expires_at.to_string())
    }
}

/// A permission of an API key.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Scope {
    /// Read everything except secrets and the audit log
    Read,
    /// Run on-demand probes from the mesh
    Probe,
    /// Create, change and delete monitors and SLOs
    Write,
    /// Enrol and revoke agents
    Agents,
    /// Full access
    Admin,
    /// Acknowledge, annotate, open and resolve incidents, and override gates
    Respond,
    /// Record deploys and run gates
    Deploy,
}

impl From<Scope> for keys::Scope {
    fn from(scope: Scope) -> Self {
        match scope {
            Scope::Read => Self::Read,
            Scope::Probe => Self::Probe,
            Scope::Write => Self::Write,
            Scope::Agents => Self::Agents,
            Scope::Admin => Self::Admin,
            Scope::Respond => Self::Respond,
            Scope::Deploy => Self::Deploy,
        }
    }
}

fn path(id: &str) -> String {
    format!("/api/v1/keys/{}", segment(id))
}

/// Runs `parallax key`.
pub(crate) async fn key(args: KeyArgs) -> Result<(), Error> {
    match args.command {
        KeyCommand::Bootstrap(args) => bootstrap::run(args).await,
        KeyCommand::Invite(new) => {
            let response = new.api.send(&new.request("/api/v1/invitations")).await?;
            let invitation: Invitation = response.parse()?;
            print_secret(new.output, &response, Some(&invitation.url), "url")?;
            let (id, until) = (text(&invitation.id), invitation.expires_at);
            style::eprint(&format!(
                "the link works once, until {until:.0}; withdraw it with `parallax key revoke {id}`\n"
            ));
            Ok(())
        }
        KeyCommand::Create(new) => {
            let response = new.api.send(&new.request("/api/v1/keys")).await?;
            let key: Key = response.parse()?;
            print_secret(new.output, &response, key.key.as_deref(), "key")?;
            let (id, scopes) = (
                text(&key.id),
                join(new.scopes().map(keys::Scope::as_str), ", "),
            );
            style::eprint(&format!("created key {id} with scopes: {scopes}\n"));
            Ok(())
        }
        KeyCommand::List { output, api } => {
            let response = api.send(&Request::get("/api/v1/keys")).await?;
            let list: KeyList = response.parse()?;
            output.print(&response.parse::<Value>()?, &render_list(&list))?;
            let hint = "there are no keys; create one with `parallax key create --name NAME`";
            output.explain_empty(list.keys.is_empty(), hint);
            Ok(())
        }
        KeyCommand::Rotate {
            id,
            overlap,
            expiry,
            output,
            api,
        } => {
            let body = KeyRotationRequest {
                overlap,
                expires_at: expiry.expires_at(),
            };
            rotate(&id, &body, output, &api).await
        }
        KeyCommand::Revoke { id, api } => {
            api.send(&Request::delete(&path(&id))).await?;
            style::eprint(&format!("revoked {}\n", model::text::line(&id, 64)));
            Ok(())
        }
    }
}

fn render_list(list: &KeyList) -> String {
    let head = [
        "ID",
        "NAME",
        "SCOPES",
        "MONITORS",
        "CREATED",
        "EXPIRES",
        "LAST USED",
    ];
    let mut rows = vec![head.map(str::to_owned)];
    for key in &list.keys {
        let monitors = key.monitors.as_ref();
        rows.push([
            text(&key.id),
            text(&key.name),
            join(&key.scopes, ","),
            monitors.map_or_else(|| "-".to_owned(), |monitors| join(monitors, ",")),
            text(key.created_at),
            optional(key.expires_at.map(crate::table::seconds)),
            optional(key.last_used_at),
        ]);
    }
    table(&rows)
}

async fn rotate(
    id: &str,
    body: &KeyRotationRequest,
    output: DataFormat,
    api: &Options,
) -> Result<(), Error> {
    let request = Request::post(&format!("{}/rotate", path(id))).json(body);
    let response = api.send(&request).await?;
    let key: Key = response.parse()?;
    print_secret(output, &response, key.key.as_deref(), "key")?;
    let id = text(&key.id);
    style::eprint(&match key.overlap_until {
        Some(until) => format!("key {id}: the previous value is valid until {until:.0}\n"),
        None => format!("key {id}: the previous value is no longer valid\n"),
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    #[test]
    fn lists_keys_with_unknown_scopes() {
        let mut list = sample::response("keys");
        list["keys"][0]["scopes"] = serde_json::json!(["read", "incidents"]);
        let shown = render_list(&sample::parse(&list));
        let row: Vec<&str> = shown.lines().nth(1).unwrap().split_whitespace().collect();
        assert_eq!(
            row.join(" "),
            "9e06117bebd2 grafana read,incidents - 2027-01-08T18:37:50.053Z - -"
        );
    }

    #[test]
    fn expiry_is_the_given_number_of_days_from_now() {
        let now: Timestamp = "2026-12-30T12:00:00Z".parse().unwrap();
        let expires_at = |days| Expiry { days }.expires_at_from(now);
        assert_eq!(expires_at(Some(3)).as_deref(), Some("2027-01-02T12:00:00Z"));
        assert_eq!(expires_at(None), None);
    }
}
