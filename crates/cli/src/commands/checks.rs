//! `parallax checks`: lists the checks that a probe performs.

use clap::ValueEnum;
use model::CheckId;
use serde_json::json;

/// Arguments of `parallax checks`.
#[derive(Debug, clap::Args)]
pub(crate) struct ChecksArgs {
    /// Output format
    #[arg(long, short, value_name = "FORMAT", default_value = "table")]
    output: Format,
}

/// Output format.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Format {
    /// One row per check.
    Table,
    /// A JSON array.
    Json,
}

/// Renders the list of checks.
pub(crate) fn list(args: &ChecksArgs) -> String {
    match args.output {
        Format::Table => table(),
        Format::Json => {
            let rows = CheckId::ALL.iter().map(|id| {
                let rule = id.rule();
                json!({
                    "id": id, "severity": rule.severity, "profile": rule.profile,
                    "demand": rule.demand, "source": rule.source,
                })
            });
            let rows: Vec<_> = rows.collect();
            format!(
                "{}\n",
                serde_json::to_string_pretty(&rows).unwrap_or_default()
            )
        }
    }
}

fn table() -> String {
    let mut rows =
        vec![["CHECK", "SEVERITY", "PROFILE", "REQUIREMENT", "SOURCE"].map(str::to_owned)];
    for id in CheckId::ALL {
        let rule = id.rule();
        rows.push([
            id.to_string(),
            rule.severity.to_string(),
            rule.profile.to_string(),
            rule.demand.to_owned(),
            rule.source.to_owned(),
        ]);
    }
    crate::table::table(&rows)
}
