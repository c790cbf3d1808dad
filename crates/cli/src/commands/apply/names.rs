//! Replaces the [`aliases`] in files with the names of their monitors.

use std::collections::{BTreeMap, BTreeSet};

use api_types::AliasKind;
use api_types::monitors::{ManagedBy, Monitor};
use model::MonitorId;
use resource::{Definition, Spec};

use super::ApplyArgs;
use super::files::Contents;
use crate::api::batch::Change;
use crate::api::{Options, aliases};
use crate::maintenance_series::Series;

/// The monitor's name for each alias.
type Names = BTreeMap<MonitorId, MonitorId>;

/// Renames the entries that have a hashed name. Any other name does not identify a URL, so its
/// entry defines a monitor of that name.
pub(super) async fn resolve_entries(args: &ApplyArgs, contents: &mut Contents) {
    let defined = BTreeSet::from_iter(contents.file.monitors.iter().map(|(id, _)| id.clone()));
    let mut hashed = defined.clone();
    hashed.retain(|name| AliasKind::of(name) == AliasKind::Hashed);

    // An entry must not replace a monitor that belongs to another entry or to other files.
    let is_replaceable = |monitor: &Monitor| {
        !defined.contains(&monitor.id)
            && !contents.kept.contains(&monitor.id)
            && monitor.managed_by != ManagedBy::File
            && (monitor.source.is_none() || monitor.source == args.source)
    };
    let mut found = aliases::find(&args.api, hashed).await;
    found.retain(|_, monitor| is_replaceable(monitor));

    for (id, definition) in &mut contents.file.monitors {
        if let Some(monitor) = found.remove(id) {
            AliasKind::Hashed.write(definition, id);
            *id = monitor.id;
        }
    }
}

/// Renames the references to monitors, which may be stored or among `changes`.
pub(super) async fn resolve_references(
    api: &Options,
    changes: &[Change],
    definitions: &mut [Definition],
    series: &mut [(String, Series)],
    kept: &mut BTreeSet<MonitorId>,
) {
    let mut referenced = kept.clone();
    for definition in definitions.iter() {
        for (_, id) in definition.spec.monitor_references() {
            referenced.insert(id.clone());
        }
    }
    for (_, series) in series.iter() {
        referenced.extend(series.monitors().iter().cloned());
    }

    let names = find(api, changes, referenced).await;
    let rename = |id: &MonitorId| names.get(id).unwrap_or(id).clone();
    *kept = kept.iter().map(rename).collect();
    for (_, series) in series {
        series.rename_monitors(rename);
    }
    for definition in definitions {
        if let Some(renamed) = with_stored_names(&definition.spec, &names) {
            definition.spec = renamed;
        }
    }
}

/// Returns the aliases among `referenced`, as they will be once `changes` are applied.
async fn find(api: &Options, changes: &[Change], mut referenced: BTreeSet<MonitorId>) -> Names {
    for change in changes {
        referenced.remove(&change.id);
    }

    let mut names = Names::new();
    for change in changes {
        for kind in AliasKind::ALL {
            if let Some(alias) = kind.read(&change.id, &change.spec)
                && referenced.remove(&alias)
                && aliases::is_any_missing(api, [&alias]).await
            {
                names.insert(alias, change.id.clone());
            }
        }
    }

    let stored = aliases::find(api, referenced).await;
    names.extend(
        stored
            .into_iter()
            .map(|(alias, monitor)| (alias, monitor.id)),
    );
    names
}

/// Returns `None` if the spec has no alias.
fn with_stored_names(spec: &Spec, names: &Names) -> Option<Spec> {
    let mut renamed = None;
    for (pointer, id) in spec.monitor_references() {
        if let Some(name) = names.get(id) {
            let fields = renamed.get_or_insert_with(|| spec.to_json_with_secrets());
            *fields.pointer_mut(&pointer)? = name.as_str().into();
        }
    }
    Spec::decode(spec.kind(), renamed?).ok()
}
