//! `parallax page`: adds, lists, shows and deletes public status pages.

mod add;

pub(crate) use add::component;

use api_types::ObservedPage;
use clap::{Args, Subcommand};
use resource::Kind;
use serde_json::Value;

use super::resource::{DeleteArgs, ListArgs, ShowArgs};
use crate::api::{Error, Options, Request, segment};
use crate::data_format::DataFormat;
use crate::table::{join, optional, plural, prose, table, text};
use crate::{exit, style};

/// Arguments of `parallax page`.
#[derive(Debug, Args)]
pub(crate) struct PageArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Create a status page
    #[command(visible_alias = "create")]
    Add(add::AddArgs),
    /// List the status pages
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Show a page's URL and the states that its visitors see
    Show(ShowArgs),
    /// Change it in your editor, or with --set
    Edit(super::resource_edit::EditArgs),
    /// Remove the history of a monitor that was on a page by mistake
    ///
    /// A component keeps the outages and notes of a monitor that has left it. First remove the
    /// monitor with `parallax page edit`. Reports, SLOs and other pages do not change.
    RemoveHistory(RemoveHistoryArgs),
    /// Delete status pages
    #[command(visible_alias = "rm")]
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
struct RemoveHistoryArgs {
    /// Name of the page
    name: String,
    /// Name of the former monitor, as `show` lists it
    monitor: String,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

/// Runs the command and returns its exit status.
pub(crate) async fn run(args: PageArgs) -> Result<u8, Error> {
    match args.command {
        Command::List(args) => args.run(Kind::StatusPage).await,
        Command::Show(args) => show(args).await,
        Command::Add(args) => args.run().await,
        Command::Edit(args) => args.run(Kind::StatusPage).await,
        Command::RemoveHistory(args) => remove_history(args).await,
        Command::Delete(args) => args.run(Kind::StatusPage).await,
    }
}

fn page_path(name: &str, suffix: &str) -> String {
    format!("{}/{}{suffix}", Kind::StatusPage.path(), segment(name))
}

async fn remove_history(args: RemoveHistoryArgs) -> Result<u8, Error> {
    let suffix = format!("/former-monitors/{}", segment(&args.monitor));
    let request = Request::delete(&page_path(&args.name, &suffix));
    args.api.send(&request).await?;
    let (name, monitor) = (text(&args.name), text(&args.monitor));
    let line = format!("{name}: removed the history of {monitor}\n");
    args.output.print(&Value::Null, &line)?;
    Ok(exit::HEALTHY)
}

/// Returns the lines about the monitors that have left a page, if there are any.
fn former_monitors(page: &ObservedPage) -> Option<String> {
    let example = match &page.former_monitors[..] {
        [] => return None,
        [only] => text(only),
        _ => "MONITOR".to_owned(),
    };
    Some(format!(
        "The page keeps the history of its former monitors: {}\n\
         If one was there by mistake, run `parallax page remove-history {} {example}`.\n",
        join(&page.former_monitors, ", "),
        text(&page.status.name)
    ))
}

/// Prints the former monitors of a page that was edited. A failure is ignored, because the edit is saved.
pub(super) async fn mention_former_monitors(api: &Options, name: &str) {
    let page = api.call(&Request::get(&page_path(name, "/status"))).await;
    if let Some(lines) = page.ok().as_ref().and_then(former_monitors) {
        style::eprint(&lines);
    }
}

async fn show(args: ShowArgs) -> Result<u8, Error> {
    let request = Request::get(&page_path(&args.name, "/status"));
    let response = args.api.send(&request).await?;
    let (page, raw): (ObservedPage, Value) = (response.parse()?, response.parse()?);
    args.output.print(&raw, &render(&page))?;
    for warning in page
        .status
        .warnings
        .iter()
        .filter(|_| !args.output.is_json())
    {
        style::eprint(&format!("warning: {}\n", prose(warning)));
    }
    Ok(exit::HEALTHY)
}

fn render(page: &ObservedPage) -> String {
    let status = &page.status;
    let words = |state| text(state).replace('_', " ");
    let path = format!("/status/{}", status.name);
    let mut heading = format!(
        "{}  {}, {}",
        prose(status.url.as_ref().unwrap_or(&path)),
        plural(status.components.len() as u64, "component", "components"),
        words(&status.state),
    );
    if status.active_incidents > 0 {
        let incidents = plural(status.active_incidents, "incident", "incidents");
        heading = format!("{heading}, {incidents} open");
    }
    if let Some(domain) = &status.domain {
        heading = format!("{heading}\nDomain: {}", prose(domain));
    }
    let mut rows = vec![["COMPONENT", "STATE", "UPTIME", "BADGE", "OBSERVED"].map(str::to_owned)];
    rows.extend(status.components.iter().map(|component| {
        [
            text(&component.name),
            words(&component.state),
            optional(component.uptime.map(|uptime| format!("{uptime:.2}%"))),
            format!("badge/{}.svg", text(&component.id)),
            optional(
                page.observed_percent
                    .get(&component.id)
                    .map(|percent| format!("{percent:.2}%")),
            ),
        ]
    }));
    let former = former_monitors(page).map(|lines| format!("\n{lines}"));
    format!(
        "{heading}\n\n{}{}",
        table(&rows),
        former.unwrap_or_default()
    )
}
