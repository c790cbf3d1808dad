//! The stored form of resources. The store encrypts every entry of a named collection.

use resource::{Action, Effect, Kind, Resource, ResourceSet, RouteEvent, Spec, StoredSpec};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use store::{Collection, DynStore, Store as _, StoreError, Transaction};

use crate::access::audit::journal;
use crate::base::table::{Entries, OnCorrupt, Table};

/// All resources, with IDs in the form `kind/name`.
pub(crate) const COLLECTION: Collection = Collection::named("resources");
const RESOURCES: Table<Record> = Table::new(COLLECTION, OnCorrupt::Skip).with_secrets();

/// A stored resource. The spec contains secrets, so this type does not implement `Debug`.
#[derive(Serialize, Deserialize)]
struct Record {
    generation: u64,
    created_at_ms: u64,
    is_in_file: bool,
    source: Option<String>,
    #[serde(flatten)]
    fields: StoredSpec,
}

/// Returns the resources, and the names of those that cannot be decoded.
pub(super) async fn load(
    store: &DynStore,
) -> Result<(ResourceSet, Vec<(Kind, String)>), StoreError> {
    let mut unreadable = Vec::new();
    let mut set = ResourceSet::default();
    for &kind in Kind::ALL {
        let prefix = format!("{kind}/");
        let mut rows = Entries::new(store, COLLECTION, &prefix);
        while let Some((id, row)) = rows.next().await? {
            let name = id.strip_prefix(&prefix).unwrap_or(&id);
            if let Some(record) = RESOURCES.decode(&id, &row) {
                match decode(kind, name, record) {
                    Ok(resource) => {
                        set.insert(&resource);
                        continue;
                    }
                    Err(error) => tracing::error!(id, error, "skipping an unreadable resource"),
                }
            }
            unreadable.push((kind, name.to_owned()));
        }
    }
    Ok((set, unreadable))
}

/// Returns only the status pages. It skips unreadable ones silently, because [`load`] reports them.
pub(crate) async fn status_pages(store: &DynStore) -> Result<ResourceSet, StoreError> {
    let mut set = ResourceSet::default();
    let prefix = format!("{}/", Kind::StatusPage);
    let mut rows = Entries::new(store, COLLECTION, &prefix);
    while let Some((id, row)) = rows.next().await? {
        let name = id.strip_prefix(&prefix).unwrap_or(&id);
        if let Ok(record) = serde_json::from_slice(&row)
            && let Ok(page) = decode(Kind::StatusPage, name, record)
        {
            set.insert(&page);
        }
    }
    Ok(set)
}

/// Returns whether [`load`] can use a stored row.
pub(crate) fn is_readable(kind: Kind, bytes: &[u8]) -> bool {
    serde_json::from_slice(bytes).is_ok_and(|record: Record| record.fields.decode(kind).is_ok())
}

/// Decodes a record without validating it, so that a stricter rule cannot prevent startup.
fn decode(kind: Kind, name: &str, record: Record) -> Result<Resource<Spec>, String> {
    let mut spec = record.fields.decode(kind);
    if let Ok(Spec::Route(route)) = &mut spec
        && route.is_silent()
    {
        route.events.insert(RouteEvent::Incident);
    }
    Ok(Resource {
        name: name.to_owned(),
        generation: record.generation,
        created_at_ms: record.created_at_ms,
        is_in_file: record.is_in_file,
        source: record.source,
        spec: spec.map_err(|error| format!("{}: {}", error.pointer, error.detail))?,
    })
}

/// Returns the stored form of a spec. A route without channels is stored without events, because
/// release 0.10.0 would otherwise take it for the end of the default route, and alert nobody.
fn encode(spec: &Spec) -> StoredSpec {
    let mut stored = StoredSpec::new(spec);
    if matches!(spec, Spec::Route(route) if route.is_silent()) {
        stored.spec["events"] = Value::Array(Vec::new());
    }
    stored
}

/// Stores the effects of a batch in one transaction.
pub(super) async fn save(store: &DynStore, effects: &[Effect]) -> Result<(), StoreError> {
    let calls = effects.iter().filter_map(super::audit::call);
    let mut transaction = journal::add(Transaction::new(), calls.collect())?;
    for Effect {
        resource, action, ..
    } in effects
    {
        let record = match action {
            Action::Unchanged => continue,
            Action::Deleted => None,
            Action::Created | Action::Changed => Some(Record {
                generation: resource.generation,
                created_at_ms: resource.created_at_ms,
                is_in_file: resource.is_in_file,
                source: resource.source.clone(),
                fields: encode(&resource.spec),
            }),
        };
        let id = format!("{}/{}", resource.spec.kind(), resource.name);
        transaction = RESOURCES.write(transaction, id, record.as_ref())?;
    }
    // A transaction without preconditions cannot conflict.
    store.commit(transaction).await.map(drop)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_route_without_channels_is_stored_as_one_that_sends_no_incidents() {
        let route = json!({ "match": { "monitors": ["staging"] }, "channels": [] });
        let spec = Spec::decode(Kind::Route, route).unwrap();
        assert_eq!(spec.problems(), []);

        let record = Record {
            generation: 1,
            created_at_ms: 0,
            is_in_file: false,
            source: None,
            fields: encode(&spec),
        };
        assert_eq!(record.fields.spec["events"], json!([]));
        assert_eq!(decode(Kind::Route, "quiet", record).unwrap().spec, spec);
    }
}
