use store::{Collection, MemoryStore, Transaction};

use super::*;
use crate::base::clock::MonotonicClock;
use crate::scheduling::placement::Placement;
use crate::scheduling::request_budget::RequestBudgets;
use crate::status::monitor_states::MonitorStates;

fn registry() -> Registry {
    registry_on(MemoryStore::new(0))
}

fn registry_on(memory: MemoryStore) -> Registry {
    let started = tokio::time::Instant::now().into_std();
    let clock = MonotonicClock::new(started, telemetry::clock::wall());
    let states = Arc::new(MonitorStates::new(clock));
    let (store, writes) = (DynStore::new(memory), WriteLock::default());
    let assigner = Assigner {
        store: store.clone(),
        assignments: Arc::default(),
        budgets: Arc::new(RequestBudgets::new(600)),
        placement: Arc::new(Placement::new(Arc::clone(&states), Arc::default())),
        states,
        fleet: Arc::default(),
        writes: writes.clone(),
        roster_changes: Default::default(),
        started,
        applied: Default::default(),
    };
    let maintenance = Maintenance {
        store: store.clone(),
        schedule: Arc::default(),
        assignments: Arc::clone(&assigner.assignments),
        placement: Arc::clone(&assigner.placement),
        writes: writes.clone(),
    };
    Registry {
        file_edits: Arc::default(),
        store,
        credentials: Arc::default(),
        maintenance: Arc::new(maintenance),
        assigner: Arc::new(assigner),
        writes,
        has_directory: false,
        max_monitors: 3,
    }
}

#[tokio::test]
async fn a_retry_applies_a_monitor_that_a_failed_write_has_stored() {
    let id: MonitorId = "docs".parse().unwrap();
    for is_file in [false, true] {
        let registry = registry();
        for url in ["https://created/mcp", "https://changed/mcp"] {
            let spec = MonitorDefinition::new(url.parse().unwrap());
            let stored = registry.store.put_monitor(&id, spec.clone()).await.unwrap();
            if is_file {
                let mark = Transaction::new().put(Kind::Managed, "docs", FILE_MARKER.to_vec());
                assert!(registry.store.commit(mark).await.unwrap().is_committed());
                registry.sync_files(&[(id.clone(), spec)]).await.unwrap();
            } else {
                let options = PutOptions::default();
                registry.put(id.clone(), spec, options).await.unwrap();
            }
            assert!(registry.assigner.assignments.is_current(&stored.monitor));
            let row = registry.assigner.states.summaries().get("docs").unwrap();
            assert_eq!(&*row.monitor.url, url);
        }
    }
}

/// Every entry that a monitor can have, as its collection and the suffix of its ID.
const ENTRIES: [(Collection, &str); 10] = [
    (Collection::Builtin(Kind::Assignment), ""),
    (Collection::Builtin(Kind::Assignment), " interval"),
    (Collection::Builtin(Kind::Contract), ""),
    (Collection::Builtin(Kind::Surface), " sha256:00"),
    (Collection::Builtin(Kind::Credential), ""),
    (Collection::Builtin(Kind::Maintenance), ""),
    (Collection::Builtin(Kind::Managed), ""),
    (Collection::Builtin(Kind::Trace), ""),
    (Collection::Builtin(Kind::Wall), ""),
    (Collection::named("monitor-ownership"), ""),
];

async fn create(registry: &Registry, name: &str, has_oauth: bool) -> MonitorId {
    let mut spec = serde_json::json!({ "url": "https://a.example/mcp" });
    if has_oauth {
        spec["authorization"] = serde_json::json!({
            "grant": "client_credentials", "client_id": "probe", "client_secret": "s3cret",
        });
    }
    let (id, spec): (MonitorId, _) = (name.parse().unwrap(), serde_json::from_value(spec).unwrap());
    registry
        .put(id.clone(), spec, PutOptions::default())
        .await
        .unwrap();
    fill(registry, name).await;
    id
}

async fn fill(registry: &Registry, name: &str) {
    let mut all = Transaction::new();
    for (collection, suffix) in ENTRIES {
        all = all.put(collection, format!("{name}{suffix}"), b"{}".to_vec());
    }
    assert!(registry.store.commit(all).await.unwrap().is_committed());
}

async fn count_entries(registry: &Registry, name: &str) -> usize {
    let mut count = 0;
    for (collection, suffix) in ENTRIES {
        let id = format!("{name}{suffix}");
        count += usize::from(
            registry
                .store
                .read_entry(collection, &id)
                .await
                .unwrap()
                .is_some(),
        );
    }
    count
}

#[tokio::test]
async fn a_monitor_is_deleted_with_all_its_entries_or_not_at_all() {
    let memory = MemoryStore::new(0);
    let registry = registry_on(memory.clone());
    let docs = create(&registry, "docs", true).await;
    create(&registry, "docs-2", true).await;

    memory.set_full(true);
    registry.remove(&docs).await.unwrap_err();
    assert!(memory.monitor(&docs).await.unwrap().is_some());
    assert!(registry.assigner.assignments.contains(&docs));
    assert_eq!(count_entries(&registry, "docs").await, ENTRIES.len());

    memory.set_full(false);
    registry.remove(&docs).await.unwrap();
    assert_eq!(memory.monitor(&docs).await, Ok(None));
    assert_eq!(count_entries(&registry, "docs").await, 0);
    assert_eq!(count_entries(&registry, "docs-2").await, ENTRIES.len());
}

#[tokio::test]
async fn sweep_deletes_only_what_no_monitor_uses() {
    let registry = registry();
    create(&registry, "oauth", true).await;
    create(&registry, "plain", false).await;
    // These fill more than one page.
    let gone = Vec::from_iter((0..200).map(|n| format!("gone-{n}")));
    for name in &gone {
        fill(&registry, name).await;
    }
    registry.sweep().await.unwrap();
    for name in &gone {
        assert_eq!(count_entries(&registry, name).await, 0, "{name}");
    }
    assert_eq!(count_entries(&registry, "oauth").await, ENTRIES.len());
    assert_eq!(count_entries(&registry, "plain").await, ENTRIES.len() - 1);
    assert_eq!(
        registry.store.entry(Kind::Credential, "plain").await,
        Ok(None)
    );
}

/// Applies pairs of a name and a host for the source `git`.
async fn put_all(
    registry: &Registry,
    monitors: &[(&str, &str)],
) -> (Vec<Applied>, Result<(), RegistryError>) {
    let items = monitors.iter().map(|(name, host)| PutItem {
        id: name.parse().unwrap(),
        spec: MonitorDefinition::new(format!("https://{host}/").parse().unwrap()),
        if_generation: None,
    });
    let options = PutOptions {
        source: Some("git"),
        ..PutOptions::default()
    };
    let mut applied = Vec::new();
    let result = registry
        .put_all(items.collect(), options, &mut applied)
        .await;
    (applied, result)
}

#[tokio::test]
async fn a_batch_has_the_effect_of_its_items_in_order() {
    use api_types::monitors::PutChange::{Changed, Created, Unchanged};
    let registry = registry();
    let batch = [("a", "x"), ("b", "x"), ("a", "x"), ("b", "y"), ("c", "x")];
    let (applied, result) = put_all(&registry, &batch).await;
    result.unwrap();
    let changes = Vec::from_iter(applied.iter().map(|it| it.change));
    assert_eq!(changes, [Created, Created, Unchanged, Changed, Created]);
    assert_eq!(applied[0].monitor, applied[2].monitor);
    let last = Vec::from_iter(applied[2..].iter().map(|it| it.monitor.clone()));
    assert!(last.iter().all(|it| registry.is_applied(it)));
    assert_eq!(registry.store.monitors().await, Ok(last));
}

#[tokio::test]
async fn a_batch_stops_at_the_limit_and_a_full_registry_accepts_edits() {
    let registry = registry();
    let (applied, result) =
        put_all(&registry, &["a", "b", "c", "d", "e"].map(|it| (it, "x"))).await;
    assert_eq!(applied.len(), 3);
    assert!(
        result
            .unwrap_err()
            .to_string()
            .contains("limit of 3 monitors")
    );
    assert_eq!(registry.store.monitors().await.unwrap().len(), 3);
    assert_eq!(count_entries(&registry, "d").await, 0);
    put_all(&registry, &[("a", "y")]).await.1.unwrap();
    let refusal = RegistryError::Full(MAX_CLUSTER_MONITORS).to_string();
    assert!(refusal.contains("cluster's limit of 1000000 monitors"));
}

#[tokio::test]
async fn the_former_default_timeouts_are_unset_once() {
    let registry = registry();
    let store = async |name: &str, call: &str, total: &str| {
        let spec = serde_json::json!({
            "url": "https://h.example/mcp", "call_timeout": call, "total_timeout": total,
        });
        let (id, spec) = (name.parse().unwrap(), serde_json::from_value(spec).unwrap());
        registry.store.put_monitor(&id, spec).await.unwrap();
    };
    let seconds = async |name: &str| {
        let monitor = registry.store.monitor(&name.parse().unwrap()).await;
        let spec = monitor.unwrap().unwrap().spec;
        [spec.call_timeout, spec.total_timeout].map(|it| it.map(|it| it.duration().as_secs()))
    };
    store("defaults", "10s", "30s").await;
    store("own-total", "10s", "20s").await;
    store("own-call", "25s", "30s").await;

    registry.migrate().await.unwrap();
    assert_eq!(seconds("defaults").await, [None, None]);
    assert_eq!(seconds("own-total").await, [None, Some(20)]);
    assert_eq!(seconds("own-call").await, [Some(25), None]);

    store("defaults", "10s", "30s").await;
    registry.migrate().await.unwrap();
    assert_eq!(seconds("defaults").await, [Some(10), Some(30)]);
}
