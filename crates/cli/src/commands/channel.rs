//! `parallax channel`: adds, lists, tests and deletes channels, and inspects their deliveries.

use api_types::deliveries::{ChannelHealth, ChannelTest, Delivery, DeliveryList, DeliveryState};
use api_types::resources::Resource;
use clap::{Args, Subcommand};
use resource::Kind;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::resource::{DeleteArgs, ListArgs, ShowArgs, definition};
use crate::api::{Error, Options, Request, segment, with_query};
use crate::data_format::DataFormat;
use crate::table::{optional, prose, seconds, table, text};
use crate::{exit, style};

const DELIVERIES: &str = "/api/v1/deliveries";
/// The largest page that the API returns.
const MAX_PAGE: u16 = 1000;

/// Arguments of `parallax channel`.
#[derive(Debug, Args)]
pub(crate) struct ChannelArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Add a channel
    Add(super::resource_add::AddChannelArgs),
    /// List the channels and their health
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Show one channel and its health, with secrets hidden
    Show(ShowArgs),
    /// Change it in your editor, or with --set. Stored secrets are kept
    Edit(super::resource_edit::EditArgs),
    /// Delete channels and cancel their pending deliveries
    #[command(visible_alias = "rm")]
    Delete(DeleteArgs),
    /// Send a test message now. Exits with 1 if the service does not accept it
    Test(ShowArgs),
    /// List deliveries of notifications, newest first
    Deliveries(DeliveriesArgs),
    /// Send dead letters again
    Retry(RetryArgs),
}

#[derive(Debug, Args)]
struct DeliveriesArgs {
    /// Only show deliveries to this channel
    #[arg(value_name = "CHANNEL")]
    name: Option<String>,
    /// The same as CHANNEL
    #[arg(long, conflicts_with = "name")]
    channel: Option<String>,
    /// Only show deliveries about this incident
    #[arg(long, value_name = "ID")]
    incident: Option<u64>,
    /// Only show deliveries in this state
    #[arg(long, value_parser = ["pending", "delivered", "dead", "superseded", "cancelled"])]
    state: Option<String>,
    /// Maximum number of deliveries
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u16).range(1..=i64::from(MAX_PAGE)))]
    limit: u16,
    /// Continue after the delivery with this ID
    #[arg(long, value_name = "ID")]
    cursor: Option<String>,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

#[derive(Debug, Args)]
struct RetryArgs {
    /// IDs of the deliveries, as `parallax channel deliveries` shows them
    #[arg(value_name = "ID", required_unless_present = "channel")]
    ids: Vec<String>,
    /// Retry all dead letters of this channel
    #[arg(long, conflicts_with = "ids")]
    channel: Option<String>,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

/// Runs the command and returns its exit status.
pub(crate) async fn run(args: ChannelArgs) -> Result<u8, Error> {
    match args.command {
        Command::Add(args) => return args.run().await,
        Command::List(args) => list(args).await?,
        Command::Show(args) => show(args).await?,
        Command::Edit(args) => return args.run(Kind::Channel).await,
        Command::Delete(args) => return args.run(Kind::Channel).await,
        Command::Test(args) => return test(args).await,
        Command::Deliveries(args) => deliveries(args).await?,
        Command::Retry(args) => retry(args).await?,
    }
    Ok(exit::HEALTHY)
}

fn channel_path(name: &str) -> String {
    format!("{}/{}", Kind::Channel.path(), segment(name))
}

/// Returns the health of all channels, or nothing if the key may not read deliveries.
async fn health(api: &Options) -> Result<Vec<ChannelHealth>, Error> {
    let request = Request::get(&format!("{DELIVERIES}?limit=1"));
    match api.call::<DeliveryList>(&request).await {
        Err(Error::Refused { .. }) => Ok(Vec::new()),
        result => Ok(result?.channels),
    }
}

async fn list(args: ListArgs) -> Result<(), Error> {
    let mut raw: Value = args.api.call(&Request::get(Kind::Channel.path())).await?;
    let channels = Vec::<Resource>::deserialize(&raw["channels"]);
    let channels = channels.map_err(|_| Error::UnexpectedResponse("channels"))?;
    let all = health(&args.api).await?;
    let head = [
        "NAME",
        "TYPE",
        "STATE",
        "PENDING",
        "DEAD",
        "LAST SUCCESS",
        "ERROR",
    ];
    let mut rows = vec![head.map(str::to_owned)];
    for (index, channel) in channels.iter().enumerate() {
        let health = all.iter().find(|health| health.channel == channel.id);
        raw["channels"][index]["health"] = json!(health);
        rows.push([
            text(&channel.id),
            optional(channel.spec["type"].as_str()),
            optional(health.map(|it| &it.state)),
            optional(health.map(|it| it.pending)),
            optional(health.map(|it| it.dead)),
            optional(
                health
                    .and_then(|it| it.last_success_at)
                    .map(crate::table::when),
            ),
            optional(health.and_then(|it| it.error.as_ref())),
        ]);
    }
    args.output.print(&raw, &table(&rows))?;
    let hint = "There are no channels. Add one with `parallax channel add` or `parallax apply`.";
    args.output.explain_empty(channels.is_empty(), hint);
    if !args.output.is_json() {
        print_warnings(&channels);
    }
    Ok(())
}

fn print_warnings(channels: &[Resource]) {
    for channel in channels {
        for warning in &channel.warnings {
            let (name, detail) = (text(&channel.id), prose(&warning.detail));
            style::eprint(&format!("warning: channel {name}: {detail}\n"));
        }
    }
}

/// Prints a warning for each channel that no route uses.
pub(super) async fn warn_if_unused(api: &Options) {
    // The caller's change has succeeded, so a failure of this check must not fail it.
    if let Ok((channels, _)) = super::resource::list(api, Kind::Channel).await {
        print_warnings(&channels);
    }
}

async fn show(args: ShowArgs) -> Result<(), Error> {
    let response = args
        .api
        .send(&Request::get(&channel_path(&args.name)))
        .await?;
    let (channel, mut raw): (Resource, Value) = (response.parse()?, response.parse()?);
    let all = health(&args.api).await?;
    let health = all.iter().find(|health| health.channel == channel.id);
    raw["health"] = json!(health);
    let shown = definition(Kind::Channel, &channel) + &health.map(describe).unwrap_or_default();
    args.output.print(&raw, &shown)?;
    for warning in channel.warnings.iter().filter(|_| !args.output.is_json()) {
        style::eprint(&format!("warning: {}\n", prose(&warning.detail)));
    }
    Ok(())
}

fn describe(health: &ChannelHealth) -> String {
    let since = health
        .failing_since
        .map(|at| format!(" since {}", seconds(at)));
    let mut rows = vec![
        ("state", text(&health.state) + &since.unwrap_or_default()),
        (
            "last success",
            optional(health.last_success_at.map(seconds)),
        ),
        (
            "deliveries",
            format!("{} pending, {} dead", health.pending, health.dead),
        ),
    ];
    rows.extend(health.error.as_deref().map(|error| ("error", prose(error))));
    let rows = rows
        .into_iter()
        .map(|(name, value)| [name.to_owned(), value]);
    format!("\n{}", crate::table::columns(&rows.collect::<Vec<_>>()))
}

async fn test(args: ShowArgs) -> Result<u8, Error> {
    let request = Request::post(&format!("{}/test", channel_path(&args.name)));
    let response = args.api.send(&request).await?;
    let (result, raw): (ChannelTest, Value) = (response.parse()?, response.parse()?);
    let (name, detail, ms) = (
        text(&result.channel),
        prose(&result.detail),
        result.duration_ms,
    );
    let (line, status) = if result.ok {
        (format!("{name}: {detail} ({ms} ms)\n"), exit::HEALTHY)
    } else {
        (format!("{name}: failed: {detail}\n"), exit::UNHEALTHY)
    };
    args.output.print(&raw, &line)?;
    Ok(status)
}

async fn deliveries(args: DeliveriesArgs) -> Result<(), Error> {
    let params = [
        ("channel", args.name.or(args.channel)),
        ("incident", args.incident.map(|id| id.to_string())),
        ("state", args.state),
        ("limit", Some(args.limit.to_string())),
        ("cursor", args.cursor),
    ];
    let params = params
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)));
    let request = Request::get(&with_query(DELIVERIES, &params.collect::<Vec<_>>()));
    let response = args.api.send(&request).await?;
    let (page, raw): (DeliveryList, Value) = (response.parse()?, response.parse()?);
    args.output.print(&raw, &render(&page.deliveries))?;
    args.output
        .explain_empty(page.deliveries.is_empty(), "No delivery matches.");
    if let Some(cursor) = page.next_cursor.filter(|_| !args.output.is_json()) {
        style::eprint(&format!(
            "There are more. Add `--cursor {}`.\n",
            text(cursor)
        ));
    }
    Ok(())
}

async fn retry(mut args: RetryArgs) -> Result<(), Error> {
    if let Some(name) = args.channel {
        // Reading the channel reports a misspelt name, which would otherwise match nothing.
        args.api.send(&Request::get(&channel_path(&name))).await?;
        let params = [
            ("channel", name),
            ("state", "dead".to_owned()),
            ("limit", MAX_PAGE.to_string()),
        ];
        let request = Request::get(&with_query(DELIVERIES, &params));
        let page: DeliveryList = args.api.call(&request).await?;
        args.ids = page.deliveries.into_iter().rev().map(|it| it.id).collect();
    }
    let mut retried: Vec<Delivery> = Vec::new();
    for id in &args.ids {
        let request = Request::post(&format!("{DELIVERIES}/{}/retry", segment(id)));
        retried.push(args.api.call(&request).await?);
    }
    args.output
        .print(&json!({ "deliveries": retried }), &render(&retried))?;
    args.output
        .explain_empty(retried.is_empty(), "The channel has no dead letters.");
    Ok(())
}

fn render(deliveries: &[Delivery]) -> String {
    let head = [
        "ID", "QUEUED", "CHANNEL", "EVENT", "INCIDENT", "STATE", "ATTEMPTS", "DETAIL",
    ];
    let mut rows = vec![head.map(str::to_owned)];
    for delivery in deliveries {
        let has_problem = delivery.state != DeliveryState::Delivered;
        let detail = delivery.detail.as_ref().filter(|_| has_problem);
        rows.push([
            text(&delivery.id),
            seconds(delivery.created_at),
            text(&delivery.channel),
            text(&delivery.event),
            optional(delivery.incident),
            text(&delivery.state),
            text(delivery.attempts),
            prose(detail.unwrap_or(&delivery.summary)),
        ]);
    }
    table(&rows)
}
