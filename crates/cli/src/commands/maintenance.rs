//! `parallax maintenance`: suppresses the alerts of monitors during work on their targets.

use api_types::maintenance::{
    MaintenanceList, MaintenancePeriod, MaintenanceRequest, StartedMaintenance,
};
use api_types::{local_end, local_time, time_zone};
use clap::{ArgGroup, Args};
use jiff::tz::TimeZone;
use model::Period;
use serde_json::{Value, json};

use super::correction;
use crate::api::monitors::{self, Filter};
use crate::api::{Error, Options, Request, monitor_path, segment, with_query};
use crate::data_format::DataFormat;
use crate::maintenance_series::PATH;
use crate::table::{optional, prose, seconds, table, text};
use crate::{exit, style};

/// Arguments of `parallax maintenance`. `list` is not a subcommand, because a monitor can have that name.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("when").args(["duration", "until", "end", "cancel"])))]
#[command(group(ArgGroup::new("details").multiple(true).args(["from", "time_zone", "reason", "public", "repeat", "replace"]).requires("when").conflicts_with_all(["end", "cancel"])))]
pub(crate) struct MaintenanceArgs {
    /// Names of the monitors, or `list` to show active and planned maintenance
    #[arg(value_name = "MONITOR", value_delimiter = ',', required_unless_present_any = ["label", "cancel"], conflicts_with_all = ["label", "cancel"])]
    monitors: Vec<String>,
    /// Select the monitors that have this label now. Repeatable
    #[arg(long, short, value_name = "NAME=VALUE", value_parser = super::token::label)]
    label: Vec<(String, String)>,
    /// Start of the window, such as 2026-12-24T22:00Z [default: now]
    #[arg(long, visible_alias = "start", value_name = "WHEN")]
    from: Option<String>,
    /// Duration of the window, such as 30m (at most 24h)
    #[arg(long = "for", value_name = "TIME", value_parser = length)]
    duration: Option<Period>,
    /// End of the window, as a date (00:00) or a timestamp, at most 7 days after its start
    #[arg(long, value_name = "WHEN")]
    until: Option<String>,
    /// Zone of the times that have no offset, such as Europe/Berlin. A date is otherwise in UTC
    #[arg(long, value_name = "ZONE", value_parser = time_zone)]
    time_zone: Option<TimeZone>,
    /// Repeat the window at the same time of day in --time-zone, or else in UTC
    #[arg(long, value_name = "HOW_OFTEN", value_parser = ["daily", "weekly"])]
    repeat: Option<String>,
    /// Replace the maintenance with this ID. Its times and texts are not carried over
    #[arg(long, value_name = "ID")]
    replace: Option<String>,
    /// Correct the past: declare maintenance that has ended, at most 400 days ago. Needs --from and
    /// --reason. With `list` or --cancel, it lists or withdraws corrections
    #[arg(long, conflicts_with_all = ["end", "repeat", "replace", "public"])]
    past: bool,
    /// End the active maintenance of the monitors now
    #[arg(long)]
    end: bool,
    /// Cancel the maintenance with this ID
    #[arg(long, value_name = "ID", conflicts_with = "label")]
    cancel: Option<String>,
    /// Reason to show in the monitor's status
    #[arg(long)]
    reason: Option<String>,
    /// Text to show on status pages
    #[arg(long, value_name = "TEXT")]
    public: Option<String>,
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

fn usage(problem: &str) -> u8 {
    style::eprint(&format!("error: {problem}\n"));
    exit::USAGE
}

/// Runs the command and returns its exit status.
pub(crate) async fn maintenance(mut args: MaintenanceArgs) -> Result<u8, Error> {
    if args.past {
        return correct(&args).await;
    }
    let zone = args.time_zone.as_ref();
    let typed_from = args.from.as_deref().map(input::text::trim);
    let typed_until = args.until.as_deref().map(input::text::trim);
    let from = typed_from.map(|text| local_time(text, zone));
    let until = typed_until.map(|text| local_end(text, typed_from, zone));
    for (flag, time, parsed) in [
        ("--from", &mut args.from, from),
        ("--until", &mut args.until, until),
    ] {
        match parsed.transpose() {
            Ok(exact) => *time = exact.map(|it| it.to_string()),
            Err(problem) => {
                return Ok(usage(&format!(
                    "{flag}: {}",
                    problem.replace("set the time zone", "pass --time-zone")
                )));
            }
        }
    }
    if args.end && !args.label.is_empty() {
        let labels = args.label.iter();
        let labels = Vec::from_iter(labels.map(|(name, value)| format!("{name}={value}")));
        let found = monitors::list(&args.api, &Filter::of_labels(&labels)).await?;
        args.monitors = found.iter().map(|it| it.monitor.id.to_string()).collect();
    }
    let has_end = args.duration.is_some() || args.until.is_some();
    let is_plan = [&args.from, &args.public, &args.repeat, &args.replace]
        .iter()
        .any(|it| it.is_some());
    match (&args.cancel, &args.monitors[..]) {
        (Some(id), _) => {
            args.api
                .send(&Request::delete(&format!("{PATH}/{}", segment(id))))
                .await?;
            args.output
                .print(&Value::Null, &format!("cancelled {}\n", text(id)))?;
        }
        (_, []) if args.end => {
            return Ok(usage(
                "--label: no monitor matches; to end a whole plan, pass --cancel with its ID from `parallax maintenance list`",
            ));
        }
        _ if args.end => end(&args).await?,
        (_, [monitor]) if has_end && !is_plan => start(&args, monitor).await?,
        _ if has_end => plan(&args).await?,
        (_, [word]) if word == "list" || word == "ls" => list(&args).await?,
        _ => {
            return Ok(usage(
                "pass --for or --until to declare maintenance, --end to end it, or --cancel ID; `parallax maintenance list` shows it",
            ));
        }
    }
    Ok(exit::HEALTHY)
}

/// Declares, lists or withdraws a correction of the past.
async fn correct(args: &MaintenanceArgs) -> Result<u8, Error> {
    let (api, output) = (&args.api, args.output);
    match (&args.cancel, &args.from, &args.reason, &args.monitors[..]) {
        (Some(id), ..) => correction::withdraw(api, output, id).await?,
        (_, Some(from), Some(reason), monitors) => {
            let request = json!({
                "kind": "maintenance", "reason": reason,
                "monitors": monitors, "labels": Value::from_iter(args.label.clone()),
                "from": from, "until": args.until, "for": args.duration,
                "time_zone": args.time_zone.as_ref().and_then(TimeZone::iana_name),
            });
            correction::declare(api, output, &request).await?;
        }
        (_, None, None, [word]) if word == "list" || word == "ls" => {
            correction::list(api, output, None).await?;
        }
        _ => return Ok(usage("--past needs --from, --reason, and --for or --until")),
    }
    Ok(exit::HEALTHY)
}

async fn start(args: &MaintenanceArgs, monitor: &str) -> Result<(), Error> {
    let request = Request::put(&monitor_path(monitor, "/maintenance")).json(&MaintenanceRequest {
        until: args.until.clone(),
        duration: args.duration,
        reason: args.reason.clone(),
    });
    let response = args.api.send(&request).await?;
    let started: StartedMaintenance = response.parse()?;
    let until = started.maintenance.until;
    let line = format!("{}: maintenance until {until:.0}\n", text(monitor));
    args.output.print(&response.parse::<Value>()?, &line)?;
    warn(&started.warnings);
    Ok(())
}

async fn plan(args: &MaintenanceArgs) -> Result<(), Error> {
    let request = json!({
        "monitors": args.monitors, "labels": Value::from_iter(args.label.clone()),
        "from": args.from, "until": args.until, "for": args.duration,
        "reason": args.reason, "public_text": args.public,
        "repeat": args.repeat, "replaces": args.replace,
        "time_zone": args.time_zone.as_ref().and_then(TimeZone::iana_name),
    });
    let response = args.api.send(&Request::post(PATH).json(&request)).await?;
    let period: MaintenancePeriod = response.parse()?;
    args.output
        .print(&response.parse::<Value>()?, &describe(&period))?;
    warn(&period.warnings);
    Ok(())
}

fn warn(warnings: &[api_types::FieldError]) {
    for warning in warnings {
        style::eprint(&format!("warning: {}\n", prose(&warning.detail)));
    }
}

/// Returns the local times and the recurrence of a period, if it has either.
fn schedule(period: &MaintenancePeriod) -> Option<String> {
    let parts = Vec::from_iter(period.as_entered().into_iter().chain(period.repeat.clone()));
    (!parts.is_empty()).then(|| text(parts.join(", ")))
}

fn describe(period: &MaintenancePeriod) -> String {
    let undo = period.id.as_ref().map_or_else(
        || "edit the monitor".to_owned(),
        |id| format!("parallax maintenance --cancel {}", text(id)),
    );
    let monitors = Vec::from_iter(period.monitors.iter().map(text)).join(", ");
    let schedule = schedule(period).map(|it| it + "; ").unwrap_or_default();
    format!(
        "{monitors}: maintenance from {:.0} until {:.0} ({schedule}to cancel: {undo})\n",
        period.from, period.until
    )
}

async fn end(args: &MaintenanceArgs) -> Result<(), Error> {
    let (mut lines, mut result) = (String::new(), Ok(()));
    for monitor in &args.monitors {
        // One failure must not leave the other monitors silenced.
        if let Err(error) = args
            .api
            .send(&Request::delete(&monitor_path(monitor, "/maintenance")))
            .await
        {
            if args.monitors.len() > 1 {
                let line = format!("{}: not changed: {error}\n", text(monitor));
                style::eprint(&crate::api::redact_keys(&line));
            }
            result = result.and(Err(error));
            continue;
        }
        lines += &format!("{}: not in maintenance\n", text(monitor));
        // The maintenance has ended, even if this hint cannot be read.
        if let Ok(response) = args
            .api
            .send(&Request::get(&with_query(
                PATH,
                &[("monitor", monitor.clone())],
            )))
            .await
        {
            let list: MaintenanceList = response.parse().unwrap_or_default();
            for period in &list.periods {
                style::eprint(&format!("still planned for {}", describe(period)));
            }
        }
    }
    if !lines.is_empty() {
        args.output.print(&Value::Null, &lines)?;
    }
    result
}

async fn list(args: &MaintenanceArgs) -> Result<(), Error> {
    let response = args.api.send(&Request::get(PATH)).await?;
    let (MaintenanceList { periods, .. }, now) = (response.parse()?, telemetry::clock::wall());
    let mut rows = vec![
        [
            "ID",
            "STATE",
            "FROM",
            "UNTIL",
            "MONITORS",
            "REASON",
            "PUBLIC TEXT",
            "SCHEDULE",
        ]
        .map(str::to_owned),
    ];
    rows.extend(periods.iter().map(|it| {
        [
            text(it.id.as_deref().unwrap_or("(monitor)")),
            text(if it.from.0 <= now {
                "active"
            } else {
                "planned"
            }),
            seconds(it.from),
            seconds(it.until),
            text(it.monitors.join(", ")),
            optional(it.reason.as_ref()),
            optional(it.public_text.as_ref()),
            optional(schedule(it).as_ref()),
        ]
    }));
    args.output
        .print(&response.parse::<Value>()?, &table(&rows))?;
    args.output
        .explain_empty(periods.is_empty(), "no maintenance is active or planned");
    Ok(())
}
