//! `parallax route`: adds, lists, shows, tests and deletes notification routes.

use api_types::deliveries::ChannelState;
use api_types::recipients::{NO_ROUTE_POINTER, Recipient, Recipients};
use api_types::resources::{APPLY_PATH, ResourceBatch, ResourceOutcome};
use clap::{Args, Subcommand};
use resource::Kind;
use serde_json::Value;

use crate::api::{Error, Options, Request, monitor_path};
use crate::data_format::DataFormat;
use crate::table::{join, optional, prose, seconds, table, text};
use crate::{exit, style};

/// Maximum number of monitors that a warning names.
const MAX_NAMED: usize = 8;

/// Arguments of `parallax route`.
#[derive(Debug, Args)]
pub(crate) struct RouteArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Add a route. Once there is one, a channel receives only what routes send to it
    Add(super::resource_add::AddRouteArgs),
    #[command(flatten)]
    Shared(super::resource::Command),
    /// Show which channels a monitor's outage and warnings would reach, without sending anything.
    /// Exits with 1 if an outage would reach no working channel
    Test(TestArgs),
}

#[derive(Debug, Args)]
struct TestArgs {
    /// Name of the monitor
    monitor: String,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

/// Runs the command and returns its exit status.
pub(crate) async fn run(args: RouteArgs) -> Result<u8, Error> {
    match args.command {
        Command::Add(args) => args.run().await,
        Command::Shared(command) => command.run(Kind::Route).await,
        Command::Test(args) => test(args).await,
    }
}

async fn test(args: TestArgs) -> Result<u8, Error> {
    let request = Request::get(&monitor_path(&args.monitor, "/recipients"));
    let response = args.api.send(&request).await?;
    let (report, raw): (Recipients, Value) = (response.parse()?, response.parse()?);
    args.output.print(&raw, &render(&report))?;
    Ok(if report.would_page {
        exit::HEALTHY
    } else {
        exit::UNHEALTHY
    })
}

/// Formats the answer, the channels, and then what the reader should do.
fn render(report: &Recipients) -> String {
    let summary = prose(&report.summary);
    if report.outage.is_empty() {
        return format!(
            "{summary}\nTo be alerted, add a channel and a route that matches the monitor to your \
             file, and run `parallax apply`.\n"
        );
    }
    let head = ["EVENT", "CHANNEL", "TYPE", "STATE", "ROUTE", "ESCALATION"];
    let mut rows = vec![head.map(str::to_owned)];
    rows.extend(report.outage.iter().map(|it| row("outage", it)));
    rows.extend(report.warning.iter().map(|it| row("warning", it)));
    // Every channel that receives warnings also receives outages.
    let mut notes: Vec<String> = report.outage.iter().filter_map(advice).collect();
    if report.warning.is_empty() {
        notes.push("A warning, such as a degraded target, would reach nobody.".to_owned());
    }
    if report.outage.iter().any(|it| it.channel.is_none()) {
        notes.push("This key may not see the names of channels and routes.".to_owned());
    }
    let notes = if notes.is_empty() {
        String::new()
    } else {
        format!("\n{}\n", notes.join("\n"))
    };
    crate::wrap::paragraphs(&format!("{summary}\n\n{}{notes}", table(&rows)))
}

fn row(event: &str, recipient: &Recipient) -> [String; 6] {
    let routes = recipient.routes.as_ref().map(|routes| match &routes[..] {
        [] => "(default)".to_owned(),
        routes => join(routes, ","),
    });
    let state = text(&recipient.state);
    let is_broken = recipient.failing_since.is_some();
    let after = recipient.after;
    [
        event.to_owned(),
        optional(recipient.channel.as_ref()),
        optional(recipient.channel_type.as_ref()),
        if is_broken {
            state.to_uppercase()
        } else {
            state
        },
        optional(routes),
        optional(after.map(|after| format!("if not acknowledged in {after}"))),
    ]
}

/// Returns the next step for a channel that is not known to work.
fn advice(recipient: &Recipient) -> Option<String> {
    let name = text(recipient.channel.as_ref()?);
    let test = format!("`parallax channel test {name}`");
    if recipient.state == ChannelState::Untested {
        return Some(format!("Nothing has been sent to {name} yet. Run {test}."));
    }
    let (state, since) = (text(&recipient.state), seconds(recipient.failing_since?));
    let error = recipient.error.as_deref().map(prose);
    let error = error.map_or_else(String::new, |error| format!(": {error}"));
    Some(format!(
        "{name} has been {state} since {since}{error}. Repair it, and then run {test}."
    ))
}

/// Returns whether a monitor's warning reports that no route covers it.
pub(crate) fn is_uncovered(warning: &api_types::FieldError) -> bool {
    warning.pointer == NO_ROUTE_POINTER
}

/// Returns one line about all monitors that no route covers, or nothing if there are none.
pub(crate) fn uncovered_warning(monitors: &[String]) -> String {
    let named = join(monitors.iter().take(MAX_NAMED), ", ");
    let subject = match monitors.len() {
        0 => return String::new(),
        1 => format!("monitor {named}"),
        2..=MAX_NAMED => format!("monitors {named}"),
        all => format!("monitors {named} and {} more", all - MAX_NAMED),
    };
    format!(
        "warning: an outage of {subject} would match no route, and reach at most the fallback \
         channels; correct the labels, or add a route without `match`\n"
    )
}

/// Prints a warning if the current routes leave monitors uncovered.
pub(crate) async fn warn_if_uncovered(api: &Options) {
    let mut batch = ResourceBatch::default();
    batch.dry_run = true;
    // The caller's change has succeeded, so a failure of this check must not fail it.
    let request = Request::post(APPLY_PATH).json(&batch);
    let outcome: ResourceOutcome = api.call(&request).await.unwrap_or_default();
    for warning in outcome.warnings {
        style::eprint(&format!("warning: {}\n", prose(&warning.detail)));
    }
}
