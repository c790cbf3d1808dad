use store::MemoryStore;

use super::*;
use crate::base::clock::MonotonicClock;
use crate::scheduling::request_budget::RequestBudgets;
use crate::status::monitor_states::MonitorStates;

fn registry() -> Registry {
    let started = tokio::time::Instant::now().into_std();
    let clock = MonotonicClock::new(started, telemetry::clock::wall());
    let states = Arc::new(MonitorStates::new(clock));
    let (store, writes) = (DynStore::new(MemoryStore::new(0)), WriteLock::default());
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
        store,
        credentials: Arc::default(),
        maintenance: Arc::new(maintenance),
        assigner: Arc::new(assigner),
        writes,
        has_directory: false,
    }
}

#[tokio::test]
async fn a_retry_applies_a_monitor_that_a_failed_write_has_stored() {
    let id: MonitorId = "docs".parse().unwrap();
    for is_file in [false, true] {
        let registry = registry();
        for url in ["https://created/mcp", "https://changed/mcp"] {
            let spec = MonitorSpec::new(url.parse().unwrap());
            let stored = registry.store.put_monitor(&id, spec.clone()).await.unwrap();
            if is_file {
                mark(&registry.store, &id).await.unwrap();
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
