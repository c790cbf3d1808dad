//! Replaces the hashed names in files with the names of the monitors whose [`aliases`] they are.

use std::collections::{BTreeMap, BTreeSet};

use api_types::monitors::{ManagedBy, Monitor};
use model::MonitorId;
use resource::Spec;

use super::ApplyArgs;
use super::files::Contents;
use crate::api::aliases;

/// Renames the monitors in `contents`, and the references to monitors.
pub(super) async fn resolve(args: &ApplyArgs, contents: &mut Contents) {
    let defined = BTreeSet::from_iter(contents.file.monitors.iter().map(|(id, _)| id.clone()));
    let mut names = &defined | &contents.kept;
    for definition in &contents.definitions {
        for (_, id) in definition.spec.monitor_references() {
            names.insert(id.clone());
        }
    }
    for (_, series) in &contents.series {
        names.extend(series.monitors().iter().cloned());
    }
    names.retain(aliases::is_hashed);

    // An entry must not replace a monitor that belongs to another entry or to other files.
    let is_replaceable = |monitor: &Monitor| {
        !defined.contains(&monitor.id)
            && !contents.kept.contains(&monitor.id)
            && monitor.managed_by != ManagedBy::File
            && (monitor.source.is_none() || monitor.source == args.source)
    };
    let mut found = aliases::find(&args.api, names).await;
    found.retain(|alias, monitor| !defined.contains(alias) || is_replaceable(monitor));

    let rename = |id: &MonitorId| found.get(id).map_or(id, |monitor| &monitor.id).clone();
    contents.kept = contents.kept.iter().map(rename).collect();
    for (id, definition) in &mut contents.file.monitors {
        if found.contains_key(id) {
            definition
                .labels
                .insert(aliases::LABEL.to_owned(), id.to_string());
        }
        *id = rename(id);
    }
    for (_, series) in &mut contents.series {
        series.rename_monitors(rename);
    }
    for definition in &mut contents.definitions {
        if let Some(renamed) = with_stored_names(&definition.spec, &found) {
            definition.spec = renamed;
        }
    }
}

/// Returns `None` if the spec has no alias.
fn with_stored_names(spec: &Spec, found: &BTreeMap<MonitorId, Monitor>) -> Option<Spec> {
    let mut renamed = None;
    for (pointer, id) in spec.monitor_references() {
        if let Some(monitor) = found.get(id) {
            let fields = renamed.get_or_insert_with(|| spec.to_json_with_secrets());
            *fields.pointer_mut(&pointer)? = monitor.id.as_str().into();
        }
    }
    Spec::decode(spec.kind(), renamed?).ok()
}
