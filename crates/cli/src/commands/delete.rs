//! `parallax delete`: deletes monitors.

use clap::Args;
use serde_json::json;

use crate::api::{Error, NO_SUCH_MONITOR, Options, Request, monitor_path};
use crate::data_format::DataFormat;
use crate::style;

/// Arguments of `parallax delete`.
#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Names of the monitors. A monitor that does not exist is not an error
    #[arg(required = true, value_name = "MONITOR")]
    monitors: Vec<String>,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

/// Deletes the monitors in order.
pub(crate) async fn delete(args: DeleteArgs) -> Result<(), Error> {
    let mut results = Vec::new();
    for monitor in &args.monitors {
        let request = Request::delete(&monitor_path(monitor, ""));
        let shown = model::text::line(monitor, 64);
        let (is_deleted, message) = match args.api.send(&request).await {
            Ok(_) => (true, format!("{shown}: deleted")),
            // Match the problem type, because a proxy can also respond with 404.
            Err(Error::Refused { kind, detail, .. }) if kind == NO_SUCH_MONITOR => {
                (false, format!("{shown}: nothing to delete. {detail}"))
            }
            Err(error) => return Err(error),
        };
        results.push(json!({ "id": monitor, "deleted": is_deleted }));
        if !args.output.is_json() {
            style::print(&format!("{message}\n"))?;
        }
    }
    Ok(args.output.print(&results, "")?)
}
