//! The tables of the settings file, which have no equivalent flags.

use std::time::Duration;

use parallax_coordinator::{Pipelines, Pushing, SingleSignOn};
use serde_json::{Map, Value};
use settings::Settings;

use super::Cli;

/// The tables that define which CI pipelines can obtain an API key.
const PIPELINES: &str = "pipelines";
/// The tables that define where metrics are pushed.
const PUSH: &str = "push";
/// The table that configures single sign-on.
const SSO: &str = "sso";
/// All table names that the settings file accepts.
pub(super) const TABLES: [&str; 3] = [PIPELINES, PUSH, SSO];

/// Returns the `[kind.NAME]` tables by name. The map is empty if the file has none.
fn tables(settings: &Settings<Cli>, kind: &str) -> Map<String, Value> {
    let found = settings.tables.get(kind).map(serde_json::to_value);
    if let Some(Ok(Value::Object(tables))) = found {
        return tables;
    }
    Map::new()
}

pub(super) fn pipelines(settings: &Settings<Cli>) -> Result<Pipelines, String> {
    Pipelines::read(tables(settings, PIPELINES))
}

pub(super) fn single_sign_on(settings: &Settings<Cli>) -> Result<Option<SingleSignOn>, String> {
    settings
        .tables
        .contains_key(SSO)
        .then(|| SingleSignOn::read(tables(settings, SSO)))
        .transpose()
}

pub(super) fn pushing(settings: &Settings<Cli>) -> Result<Pushing, String> {
    let cli = &settings.cli;
    Ok(Pushing {
        interval: Duration::from_secs(cli.push_interval),
        limits: push::Limits {
            bytes: cli.push_max_disk_bytes,
            age: Duration::from_secs(cli.push_max_hours.saturating_mul(3600)),
        },
        targets: Pushing::read(tables(settings, PUSH))?,
    })
}
