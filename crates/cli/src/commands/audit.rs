//! `parallax audit`: shows the log of API changes and rejected requests.

use api_types::audit::AuditLog;
use clap::{Args, ValueEnum};
use serde::Deserialize;
use serde_json::Value;

use crate::api::{Error, Options, Request, with_query};
use crate::style;
use crate::table::{optional, table, text};
use crate::time_arg::TimeArg;

/// Arguments of `parallax audit`.
#[derive(Debug, Args)]
pub(crate) struct AuditArgs {
    /// Only show entries since this time: an age (30m, 12h, 7d), a date (2026-12-24, in UTC) or a
    /// timestamp (2026-12-24T22:00:00Z)
    #[arg(long, value_name = "WHEN")]
    since: Option<TimeArg>,
    /// Only show entries for this API key (name or ID)
    #[arg(long)]
    actor: Option<String>,
    /// Only show this action, such as putMonitor or login
    #[arg(long)]
    action: Option<String>,
    /// Only show actions on this monitor, agent or key
    #[arg(long)]
    target: Option<String>,
    /// Maximum number of entries. The most recent are shown
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    limit: u16,
    /// Output format
    #[arg(long, short, default_value = "text")]
    output: Output,
    #[command(flatten)]
    api: Options,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Output {
    /// A table
    Text,
    /// One JSON document
    Json,
    /// One JSON object per line
    Ndjson,
}

/// The entries of an [`AuditLog`] as they were received, including unknown fields.
#[derive(Deserialize)]
struct RawLog {
    entries: Vec<Value>,
}

/// Prints the matching entries, oldest first.
pub(crate) async fn audit(args: AuditArgs) -> Result<(), Error> {
    let now = telemetry::clock::wall();
    let params = [
        ("limit", Some(args.limit.to_string())),
        (
            "since",
            args.since.map(|since| since.resolve(now).to_string()),
        ),
        ("actor", args.actor),
        ("action", args.action),
        ("target", args.target),
    ];
    let params = params.into_iter();
    let params: Vec<_> = params
        .filter_map(|(name, value)| Some((name, value?)))
        .collect();
    let request = Request::get(&with_query("/api/v1/audit", &params));
    let response = args.api.send(&request).await?;
    let output = match args.output {
        Output::Ndjson => {
            let RawLog { entries } = response.parse()?;
            entries.iter().map(crate::output::line).collect()
        }
        Output::Json => crate::output::pretty(&response.parse::<Value>()?),
        Output::Text => {
            let log: AuditLog = response.parse()?;
            if log.entries.is_empty() {
                style::eprint("no entry matches; the log records changes and rejected requests\n");
            }
            render(&log)
        }
    };
    Ok(style::print(&output)?)
}

fn render(log: &AuditLog) -> String {
    let head = [
        "AT", "ACTOR", "KEY", "ADDRESS", "ACTION", "TARGET", "OUTCOME", "COUNT",
    ];
    let mut rows = vec![head.map(str::to_owned)];
    for entry in &log.entries {
        rows.push([
            text(entry.at),
            optional(entry.actor.as_ref()),
            optional(entry.key.as_ref()),
            optional(entry.address.as_ref()),
            text(&entry.action),
            optional(entry.target.as_ref()),
            text(&entry.outcome),
            text(entry.count),
        ]);
    }
    table(&rows)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    #[test]
    fn renders_a_row_per_entry() {
        let shown = render(&sample::parse(&sample::response("audit")));
        let row: Vec<&str> = shown.lines().nth(1).unwrap().split_whitespace().collect();
        assert_eq!(
            row.join(" "),
            "2027-01-08T18:37:46.733Z admin-key-file file 127.0.0.1 createToken eu-1 ok 1"
        );
    }

    #[test]
    fn since_accepts_timestamps_and_ages() {
        let now: jiff::Timestamp = "2026-12-24T12:00:00Z".parse().unwrap();
        let at = |text: &str| {
            text.parse()
                .map(|since: TimeArg| since.resolve(now).to_string())
        };
        assert_eq!(at("30m").as_deref(), Ok("2026-12-24T11:30:00Z"));
        assert_eq!(at("7d").as_deref(), Ok("2026-12-17T12:00:00Z"));
        assert_eq!(
            at("2026-01-01T00:00:00Z").as_deref(),
            Ok("2026-01-01T00:00:00Z")
        );
        for wrong in ["", "yesterday", "d", "-1d", "7"] {
            assert!(at(wrong).is_err(), "{wrong}");
        }
    }
}
