//! `--bundle`: one text file for a bug report.
//!
//! It has only the fields that are listed here. Free text from other systems, such as a receiver's
//! error, is left out, because it can quote a secret.

use std::path::Path;

use serde_json::Value;

use super::CheckResult;
use crate::api::{Options, Request};
use crate::style;
use crate::table::prose;

/// Each section's title, its route, the JSON pointer of its items, and their fields.
const SECTIONS: [(&str, &str, &str, &[&str]); 4] = [
    (
        "Coordinator",
        "/health",
        "",
        &[
            "version",
            "revision",
            "status",
            "monitors",
            "agents_connected",
            "monitors_withheld",
            "last_evidence_at",
        ],
    ),
    (
        "Agents",
        "/api/v1/agents",
        "/agents",
        &[
            "id",
            "region",
            "provider",
            "version",
            "connected",
            "state",
            "fault",
            "state_since",
            "revoked_at",
            "locked_at",
            "quarantined_at",
            "clock_offset_seconds",
            "scheduler_lag_seconds",
            "spool_records",
            "dropped_records",
        ],
    ),
    (
        "Channels",
        "/api/v1/deliveries?limit=1",
        "/channels",
        &[
            "channel",
            "state",
            "pending",
            "dead",
            "last_success_at",
            "failing_since",
        ],
    ),
    ("Settings", "/api/v1/settings", "/settings", &[]),
];

/// Writes the bundle and reports that on stderr. Returns `false` if the file cannot be written.
pub(super) async fn write(path: &Path, checks: &[CheckResult], api: Option<&Options>) -> bool {
    let version =
        telemetry::build::version(env!("CARGO_PKG_VERSION"), telemetry::build::revision());
    let mut lines = vec![
        format!("# Parallax bundle, {:.0}", telemetry::clock::wall()),
        format!(
            "CLI {version} on {} {}",
            std::env::consts::OS,
            std::env::consts::ARCH
        ),
        "\n## Checks".to_owned(),
    ];
    // A detail can quote a flag, where a key may have been given by mistake.
    lines.extend(
        checks
            .iter()
            .map(|check| format!("{}: {}", check.check, check.result)),
    );

    for (title, route, pointer, fields) in SECTIONS {
        lines.push(format!("\n## {title}"));
        match read(api, route, pointer).await {
            Ok(Value::Array(items)) if items.is_empty() => lines.push("None.".to_owned()),
            Ok(Value::Array(items)) => {
                lines.extend(items.iter().map(|item| describe(item, fields)))
            }
            Ok(item) => lines.push(describe(&item, fields)),
            Err(problem) => {
                style::eprint(&format!(
                    "warning: the bundle lacks the section {title}: {problem}\n"
                ));
                lines.push("Could not be read.".to_owned());
            }
        }
    }

    let written = std::fs::write(path, lines.join("\n") + "\n");
    style::eprint(&match &written {
        Ok(()) => format!(
            "Wrote {}. It has no secret, but it names your hosts, agents and channels.\n",
            path.display()
        ),
        Err(error) => format!(
            "error: --bundle {}: {error}; choose a file that you can write\n",
            path.display()
        ),
    });
    written.is_ok()
}

async fn read(api: Option<&Options>, route: &str, pointer: &str) -> Result<Value, String> {
    let api = api.ok_or("run `parallax login` with an admin key")?;
    let body: Value = api
        .call(&Request::get(route))
        .await
        .map_err(|error| error.to_string())?;
    Ok(body.pointer(pointer).cloned().unwrap_or_default())
}

/// Returns a line of text as it is, and an object as its `fields`.
fn describe(item: &Value, fields: &[&str]) -> String {
    if let Some(line) = item.as_str() {
        return prose(line);
    }

    let present = fields.iter().filter(|field| !item[**field].is_null());
    Vec::from_iter(present.map(|field| {
        format!(
            "{field}={}",
            prose(item[*field].to_string().trim_matches('"'))
        )
    }))
    .join(" ")
}
