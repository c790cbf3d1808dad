//! `parallax channel add` and `parallax route add`.

use api_types::resources::Resource;
use clap::Args;
use clap::builder::PossibleValuesParser;
use resource::{Kind, Service};
use serde_json::{Map, Value, json};

use super::resource::{NO_SUCH_RESOURCE, path};
use crate::api::{Error, Options, Request};
use crate::data_format::DataFormat;
use crate::table::{prose, text};
use crate::{exit, style};

/// Arguments of `parallax channel add`.
#[derive(Debug, Args)]
pub(crate) struct AddChannelArgs {
    /// Name of the channel
    name: String,
    /// The service
    #[arg(long = "type", value_name = "TYPE", value_parser = channel_types())]
    kind: String,
    /// URL of the webhook, topic, mail server or Alertmanager
    #[arg(long, env = "PARALLAX_CHANNEL_URL", hide_env_values = true)]
    url: Option<String>,
    /// PagerDuty's routing key, or the token for Telegram, ntfy or a Slack app
    #[arg(
        long,
        visible_alias = "routing-key",
        env = "PARALLAX_CHANNEL_TOKEN",
        hide_env_values = true
    )]
    token: Option<String>,
    /// The sender of mail
    #[arg(long, value_name = "ADDRESS")]
    from: Option<String>,
    /// The recipients of mail, Telegram's chat ID, or the channel for a Slack app
    #[arg(long, value_name = "NAME,…", allow_hyphen_values = true)]
    to: Option<String>,
    /// Put a link into each alert with which any reader can acknowledge it, without a login
    #[arg(long)]
    ack_links: bool,
    /// Zone of the times in messages, such as Europe/Berlin [default: UTC]
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

fn channel_types() -> PossibleValuesParser {
    PossibleValuesParser::new(Service::ALL.iter().map(|service| service.as_str()))
}

/// Arguments of `parallax route add`.
#[derive(Debug, Args)]
pub(crate) struct AddRouteArgs {
    /// Name of the route
    name: String,
    /// Send to these channels
    #[arg(long, required = true, value_name = "NAME,…", value_delimiter = ',')]
    channel: Vec<String>,
    /// Only for these monitors
    #[arg(long, value_name = "NAME,…", value_delimiter = ',')]
    monitor: Vec<String>,
    /// Only for monitors with this label. Repeatable
    #[arg(long, short, value_name = "NAME=VALUE", value_parser = super::token::label)]
    label: Vec<(String, String)>,
    /// The least severe incidents to send
    #[arg(long, value_name = "SEVERITY", default_value = "warning", value_parser = ["warning", "critical"])]
    min_severity: String,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

impl AddChannelArgs {
    pub(crate) async fn run(self) -> Result<u8, Error> {
        self.api.require_encryption()?;
        let mut spec = json!({ "type": self.kind });
        if let Some(zone) = self.time_zone {
            spec["time_zone"] = zone.into();
        }
        if self.ack_links {
            spec["ack_links"] = true.into();
        }
        let given = [
            ("url", self.url),
            ("token", self.token),
            ("from", self.from),
            ("to", self.to),
        ];
        for (option, value) in given.into_iter().filter_map(|it| Some((it.0, it.1?))) {
            let list = || value.split(',').map(str::trim).collect();
            let (field, value): (_, Value) = match (&*self.kind, option) {
                ("alertmanager", "url") => ("urls", list()),
                ("email", "to") => ("to", list()),
                ("pagerduty", "token") => ("routing_key", json!(value)),
                ("telegram", "to") => ("chat_id", json!(value)),
                ("slack", "to") => ("channel", json!(value)),
                _ => (option, json!(value)),
            };
            spec[field] = value;
        }
        let status = create(Kind::Channel, &self.name, &spec, self.output, &self.api).await?;
        if status == exit::HEALTHY {
            style::eprint(&format!(
                "try it with `parallax channel test {}`\n",
                text(&self.name)
            ));
        }
        Ok(status)
    }
}

impl AddRouteArgs {
    pub(crate) async fn run(self) -> Result<u8, Error> {
        let labels = Map::from_iter(
            self.label
                .into_iter()
                .map(|(name, value)| (name, value.into())),
        );
        let selection = json!({ "monitors": self.monitor, "labels": labels, "min_severity": self.min_severity });
        let spec = json!({ "channels": self.channel, "match": selection });
        create(Kind::Route, &self.name, &spec, self.output, &self.api).await
    }
}

pub(super) async fn create(
    kind: Kind,
    name: &str,
    spec: &Value,
    output: DataFormat,
    api: &Options,
) -> Result<u8, Error> {
    let (path, name) = (path(kind, name), text(name));
    match api.send(&Request::get(&path)).await {
        Err(Error::Refused { kind, .. }) if kind == NO_SUCH_RESOURCE => {}
        Err(error) => return Err(error),
        Ok(_) => {
            style::eprint(&format!(
                "error: {kind} {name} already exists; choose another name, or change it with `edit` or `parallax apply`\n"
            ));
            return Ok(exit::USAGE);
        }
    }
    let response = api.send(&Request::put(&path).json(spec)).await?;
    let (created, raw): (Resource, Value) = (response.parse()?, response.parse()?);
    output.print(&raw, &format!("created    {kind}/{name}\n"))?;
    for warning in created
        .warnings
        .iter()
        .filter(|it| !super::route::is_uncovered(it))
    {
        style::eprint(&format!("warning: {}\n", prose(&warning.detail)));
    }
    if matches!(kind, Kind::Channel | Kind::Route) {
        super::route::warn_if_uncovered(api).await;
    }
    if kind == Kind::Route {
        super::channel::warn_if_unused(api).await;
    }
    Ok(exit::HEALTHY)
}
