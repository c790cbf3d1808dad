//! Prints what happened to each monitor and other resource.

use std::collections::BTreeMap;
use std::io;

use api_types::apply::AppliedMonitor;
use api_types::monitors::PutChange;
use api_types::resources::{AppliedResource, ResourceOutcome};
use model::MonitorId;
use model::file::Skipped;
use model::monitor::{FieldChange, Secret};
use serde_json::{Value, json};

use super::load;
use crate::api::batch::Applied;
use crate::commands::route::{is_uncovered, uncovered_warning};
use crate::data_format::DataFormat;
use crate::table::{prose, text};
use crate::{output, style};

/// Maximum number of monitors that a shared warning names.
const MAX_NAMED: usize = 30;

/// Each distinct warning, with the rank of its first occurrence and the monitors that have it.
#[derive(Default)]
pub(crate) struct Warnings(BTreeMap<String, (usize, Vec<String>)>);

impl Warnings {
    fn add(&mut self, id: &MonitorId, warning: String) {
        let rank = self.0.len();
        let (_, names) = self.0.entry(warning).or_insert((rank, Vec::new()));
        names.push(id.to_string());
    }

    /// Prints each warning once, to stderr.
    pub(crate) fn print(&self) {
        let mut warnings = Vec::from_iter(&self.0);
        warnings.sort_by_key(|(_, (rank, _))| *rank);

        for (warning, (_, names)) in warnings {
            let names = match names.split_at(names.len().min(MAX_NAMED)) {
                (named, []) => named.join(", "),
                (named, more) => format!("{} and {} more", named.join(", "), more.len()),
            };
            style::eprint(&format!("warning: {names}: {warning}\n"));
        }
    }
}

/// The results so far. In a dry run, these are the predicted results.
#[derive(Default)]
pub(super) struct Report {
    /// Results in file order.
    pub(super) applied: Vec<Applied>,
    /// The deleted monitors, or `None` without `--prune`.
    pub(super) pruned: Option<Vec<MonitorId>>,
    /// The results for channels, routes, SLOs and status pages, if there are any.
    pub(super) resources: Option<ResourceOutcome>,
    /// The monitors that no route covers. They share one warning.
    pub(super) uncovered: Vec<String>,
    /// The other warnings about monitors.
    pub(super) warnings: Warnings,
}

impl Report {
    /// Prints the JSON document, or else the remaining lines to stdout and the totals to stderr.
    pub(super) fn finish(
        &self,
        format: DataFormat,
        skipped: &[Skipped],
        dry_run: bool,
    ) -> io::Result<()> {
        let others = self.resources.clone().unwrap_or_default();
        let [created, changed, unchanged] =
            [PutChange::Created, PutChange::Changed, PutChange::Unchanged].map(|change| {
                let all = self.applied.iter().map(|one| &one.monitor.result);
                let all = all.chain(others.resources.iter().map(|one| &one.result));
                all.filter(|result| **result == change).count()
            });
        let pruned = self.pruned.iter().flatten().map(MonitorId::to_string);
        let pruned: Vec<String> = others.pruned.iter().map(text).chain(pruned).collect();
        if format.is_json() {
            let skipped = skipped.iter();
            let skipped = skipped.map(|entry| json!({ "name": entry.name, "why": entry.why }));
            let mut document = json!({
                "dry_run": dry_run,
                "monitors": self.applied.iter().map(as_json).collect::<Vec<_>>(),
                "skipped": skipped.collect::<Vec<_>>(),
                "pruned": pruned,
                "created": created,
                "changed": changed,
                "unchanged": unchanged,
            });
            if self.resources.is_some() {
                document["resources"] = json!(others.resources);
            }
            if !others.warnings.is_empty() {
                document["warnings"] = json!(others.warnings);
            }
            return style::print(&output::pretty(&document));
        }
        for id in &pruned {
            style::print(&format!("{:<9}  {id}\n", "deleted"))?;
        }
        for entry in skipped {
            let name = text(&entry.name);
            style::print(&format!("{:<9}  {name}: {}\n", "skipped", entry.why))?;
        }
        self.warnings.print();
        style::eprint(&uncovered_warning(&self.uncovered));
        for warning in &others.warnings {
            style::eprint(&format!("warning: {}\n", prose(&warning.detail)));
        }
        let dry_run = if dry_run { "dry run: " } else { "" };
        let deleted = self.pruned.as_ref();
        let deleted = deleted.map_or_else(String::new, |_| format!(", {} deleted", pruned.len()));
        style::eprint(&format!(
            "{dry_run}{created} created, {changed} changed, {unchanged} unchanged, {} \
             skipped{deleted}\n",
            skipped.len()
        ));
        Ok(())
    }
}

/// Returns the JSON output for one monitor.
pub(crate) fn as_json(applied: &Applied) -> Value {
    let monitor = &applied.monitor;
    let mut json = json!({ "id": monitor.id, "result": monitor.result });
    if monitor.load.is_some() {
        json["load"] = applied.raw["load"].clone();
    }
    if !monitor.warnings.is_empty() {
        json["warnings"] = json!(monitor.warnings);
    }
    if monitor.result == PutChange::Changed {
        json["changes"] = json!(monitor.changes);
    }
    json
}

/// Prints the result for one monitor, with its request load and the fields that changed. Warnings
/// about throttling and unmet requirements go to stderr.
pub(crate) fn print(monitor: &AppliedMonitor, is_paused: bool) -> io::Result<()> {
    let mut warnings = Warnings::default();
    print_result(monitor, is_paused, &mut warnings)?;
    warnings.print();
    Ok(())
}

/// Like [`print()`], but collects the warnings, because other monitors may have the same ones.
pub(crate) fn print_result(
    monitor: &AppliedMonitor,
    is_paused: bool,
    warnings: &mut Warnings,
) -> io::Result<()> {
    let id = &monitor.id;
    let load = monitor.load.as_ref();
    let load = load.filter(|_| monitor.result != PutChange::Unchanged);
    let stays_paused = monitor.warnings.iter().any(|one| one.pointer == "/paused");
    let note = match load {
        _ if is_paused || stays_paused => "  paused".to_owned(),
        Some(load) => format!("  {}", load::describe(load)),
        None => String::new(),
    };
    let mut lines = format!("{:<9}  {id}{note}\n", text(&monitor.result));
    lines.extend(monitor.changes.iter().map(describe));
    if monitor.result == PutChange::Changed && monitor.changes.is_empty() {
        lines.push_str("           the coordinator does not report which field or secret\n");
    }
    style::print(&lines)?;
    if let Some(warning) = load.and_then(load::throttle_warning) {
        warnings.add(id, warning);
    }
    for warning in &monitor.warnings {
        warnings.add(id, prose(&warning.detail));
    }
    Ok(())
}

/// Prints the result for one channel, route, SLO or status page, with the fields that changed.
pub(super) fn print_resource(applied: &AppliedResource) -> io::Result<()> {
    let name = text(format!("{}/{}", applied.kind, applied.id));
    let mut lines = format!("{:<9}  {name}\n", text(&applied.result));
    lines.extend(applied.changes.iter().map(describe));
    style::print(&lines)?;
    for warning in &applied.warnings {
        // That warning is about all routes together.
        let about = if is_uncovered(warning) {
            String::new()
        } else {
            format!("{name}: ")
        };
        style::eprint(&format!("warning: {about}{}\n", prose(&warning.detail)));
    }
    Ok(())
}

/// Formats a change as one line, such as `interval: "1m" -> "30s"`.
fn describe(change: &FieldChange) -> String {
    let names = change.pointer.split('/').skip(1);
    let names = names.map(|name| name.replace("~1", "/").replace("~0", "~"));
    let field = text(names.collect::<Vec<_>>().join("."));
    let [before, after] = [&change.before, &change.after].map(|value| match value.as_str() {
        _ if value.is_null() => "(not set)".to_owned(),
        Some(marker) if Secret::new(marker).is_hidden() => marker.to_owned(),
        Some(_) | None => text(value),
    });
    format!("           {field}: {before} -> {after}\n")
}
