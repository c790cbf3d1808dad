//! `parallax page`: adds, lists, shows and deletes public status pages.

mod add;

pub(crate) use add::component;

use api_types::internal::ObservedPage;
use clap::{Args, Subcommand};
use resource::Kind;
use serde_json::Value;

use super::resource::{DeleteArgs, ListArgs, ShowArgs};
use crate::api::{Error, Request, segment};
use crate::table::{optional, plural, prose, table, text};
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
    /// Delete status pages
    #[command(visible_alias = "rm")]
    Delete(DeleteArgs),
}

/// Runs the command and returns its exit status.
pub(crate) async fn run(args: PageArgs) -> Result<u8, Error> {
    match args.command {
        Command::List(args) => args.run(Kind::StatusPage).await,
        Command::Show(args) => show(args).await,
        Command::Add(args) => args.run().await,
        Command::Edit(args) => args.run(Kind::StatusPage).await,
        Command::Delete(args) => args.run(Kind::StatusPage).await,
    }
}

async fn show(args: ShowArgs) -> Result<u8, Error> {
    let path = format!("{}/{}/status", Kind::StatusPage.path(), segment(&args.name));
    let response = args.api.send(&Request::get(&path)).await?;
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
    format!("{heading}\n\n{}", table(&rows))
}
