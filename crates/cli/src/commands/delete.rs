//! `parallax delete`: deletes monitors.

use api_types::Dependents;
use clap::Args;
use serde_json::json;

use super::monitor::{self, bulk};
use crate::api::{Error, NO_SUCH_MONITOR, Options, Request, monitor_path};
use crate::data_format::DataFormat;
use crate::{prompt, style};

/// Arguments of `parallax delete`.
#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Names of the monitors. A monitor that does not exist is not an error
    #[arg(required_unless_present = "label", value_name = "MONITOR")]
    monitors: Vec<String>,
    /// Select the monitors that have this label. NAME alone matches any value. Repeatable
    #[arg(long, short, value_name = "NAME=VALUE", conflicts_with = "monitors")]
    label: Vec<String>,
    /// Delete without asking. Without a terminal, only --label needs this
    #[arg(long, short)]
    yes: bool,
    /// Only name the status pages, SLOs and routes that use the monitors
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

/// Reads a list, unless the key may not.
pub(super) async fn list<T: serde::de::DeserializeOwned>(
    api: &Options,
    kind: resource::Kind,
) -> Result<Option<T>, Error> {
    match api.send(&Request::get(kind.path())).await {
        Ok(response) => Ok(response.parse().ok()),
        Err(Error::Refused { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Prints what uses a monitor, and returns whether anything does. Fails if it cannot be read.
async fn warn(api: &Options, dependents: &Dependents, monitor: &str) -> Result<bool, Error> {
    let response = api.send(&Request::get(&monitor_path(monitor, ""))).await?;
    let warnings = response
        .parse()
        .map(|it| dependents.warnings(&it))
        .unwrap_or_default();
    for warning in &warnings {
        style::eprint(&format!("warning: {}\n", model::text::line(warning, 400)));
    }
    Ok(!warnings.is_empty())
}

/// Asks before deleting monitors that are in use, or that the user did not name.
async fn confirm(
    args: &DeleteArgs,
    dependents: &Dependents,
    names: &[String],
) -> Result<(), monitor::Error> {
    let mut needs_consent = !args.label.is_empty();
    for name in names {
        match warn(&args.api, dependents, name).await {
            Ok(is_used) => needs_consent |= is_used,
            // The deletion reports a monitor that is missing or forbidden.
            Err(Error::Refused { status, .. }) if status.is_client_error() => {}
            Err(error) => return Err(error.into()),
        }
    }
    let names = crate::table::join(names, ", ");
    if !needs_consent || prompt::confirm_even_in_script(&format!("Delete {names}?")) {
        return Ok(());
    }
    Err(monitor::Error::Usage(format!(
        "nothing was deleted; pass --yes to delete {names}"
    )))
}

/// Deletes the monitors in order.
pub(crate) async fn delete(args: DeleteArgs) -> Result<(), monitor::Error> {
    let names = bulk::select(&args.api, &args.monitors, &args.label).await?;
    let dependents = Dependents {
        pages: list(&args.api, resource::Kind::StatusPage).await?,
        slos: list(&args.api, resource::Kind::Slo).await?,
        routes: list(&args.api, resource::Kind::Route).await?,
    };
    let is_attended = prompt::is_person_typing() && !args.output.is_json();
    let asks = !(args.yes || args.dry_run) && (!args.label.is_empty() || is_attended);
    if asks {
        confirm(&args, &dependents, &names).await?;
    }
    bulk::for_each(&names, args.output, async |monitor| {
        let (path, shown) = (monitor_path(monitor, ""), model::text::line(monitor, 64));
        let mut result = if asks {
            Ok(())
        } else {
            warn(&args.api, &dependents, monitor).await.map(drop)
        };
        if !args.dry_run {
            result = args.api.send(&Request::delete(&path)).await.map(drop);
        }
        let (is_deleted, message) = match result {
            Ok(()) if args.dry_run => (false, format!("{shown}: would be deleted")),
            Ok(()) => (true, format!("{shown}: deleted")),
            // Match the problem type, because a proxy can also respond with 404.
            Err(Error::Refused { kind, detail, .. }) if kind == NO_SUCH_MONITOR => {
                (false, format!("{shown}: nothing to delete. {detail}"))
            }
            Err(error) => return Err(error.into()),
        };
        if !args.output.is_json() {
            style::print(&format!("{message}\n"))?;
        }
        Ok(json!({ "id": monitor, "deleted": is_deleted }))
    })
    .await
}
