//! `parallax maintenance`: suppresses a monitor's alerts during work on its target.

use api_types::maintenance::{Maintenance, MaintenanceRequest};
use clap::{ArgGroup, Args};
use model::Period;
use serde_json::Value;

use crate::api::{Error, Options, Request, monitor_path};
use crate::data_format::DataFormat;

/// Arguments of `parallax maintenance`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("when").required(true).args(["duration", "until", "end"])))]
pub(crate) struct MaintenanceArgs {
    /// Name of the monitor
    monitor: String,
    /// Duration of the maintenance window from now, such as 30m (at most 24h)
    #[arg(long = "for", value_name = "TIME", value_parser = length)]
    duration: Option<Period>,
    /// End of the maintenance window, as a date (00:00 UTC) or a timestamp such as
    /// 2026-12-24T22:00:00Z (at most 7 days from now)
    #[arg(long, value_name = "WHEN", value_parser = crate::time_arg::timestamp)]
    until: Option<String>,
    /// End the maintenance window now
    #[arg(long, conflicts_with = "reason")]
    end: bool,
    /// Reason to show in the monitor's status
    #[arg(long)]
    reason: Option<String>,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

/// Parses `--for`. The error for a window that is too long names the option that allows it.
fn length(text: &str) -> Result<Period, String> {
    text.parse::<Period>().map_err(|error| {
        if input::duration::parse(text).is_ok_and(|length| !length.is_zero()) {
            return format!("{error}; for up to 7 days, pass --until with the end of the window");
        }
        error.to_string()
    })
}

/// Starts or ends a maintenance window.
pub(crate) async fn maintenance(args: MaintenanceArgs) -> Result<(), Error> {
    let path = monitor_path(&args.monitor, "/maintenance");
    let monitor = model::text::line(&args.monitor, 64);
    if args.end {
        args.api.send(&Request::delete(&path)).await?;
        let text = format!("{monitor}: not in maintenance\n");
        return Ok(args.output.print(&Value::Null, &text)?);
    }
    let request = Request::put(&path).json(&MaintenanceRequest {
        until: args.until,
        duration: args.duration,
        reason: args.reason,
    });
    let response = args.api.send(&request).await?;
    let Maintenance { until, .. } = response.parse()?;
    let text = format!("{monitor}: maintenance until {until:.0}\n");
    Ok(args.output.print(&response.parse::<Value>()?, &text)?)
}
