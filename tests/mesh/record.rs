//! The record of a name whose monitor is deleted and created again.

use api_types::Time;
use coordinator::Storage;
use model::verdict::Verdict::{Outage, Unknown, Up};
use serde_json::{Value, json};
use store::MemoryStore;
use support::mesh::Coordinator;
use support::wait;

use crate::routes::{call, call_as, parallax};
use crate::status_pages::store_monitor;

const HOUR_MS: u64 = 3_600_000;

async fn put_page(coordinator: &Coordinator, name: &str) {
    let components = json!([{ "name": "Docs", "monitors": ["docs"] }]);
    let page = json!({ "title": "Status", "components": components });
    call(coordinator, "PUT", &format!("status-pages/{name}"), &page).await;
}

async fn page_uptime(coordinator: &Coordinator, name: &str) -> Value {
    let path = format!("status-pages/{name}/status");
    call(coordinator, "GET", &path, &Value::Null).await["components"][0]["uptime"].take()
}

#[tokio::test]
async fn a_name_with_another_url_hides_its_past_from_restricted_keys_and_new_pages() {
    for (is_same_url, shown) in [(true, json!(90.0)), (false, Value::Null)] {
        let now = telemetry::clock::wall().as_millisecond().unsigned_abs();
        let (store, start) = (MemoryStore::new(1), now - 11 * HOUR_MS);
        let verdicts = [(0, Up), (2, Outage), (3, Up), (10, Unknown)];
        let verdicts = verdicts.map(|(hour, verdict)| (start + hour * HOUR_MS, verdict));
        store_monitor(&store, "docs", &verdicts).await;
        let coordinator = &Coordinator::start_with(Storage::Memory(store)).await;
        put_page(coordinator, "old").await;
        assert_eq!(page_uptime(coordinator, "old").await, 90.0);

        let mut monitor = call(coordinator, "GET", "monitors/docs", &Value::Null).await;
        let url = if is_same_url {
            monitor["spec"]["url"].take()
        } else {
            json!("http://127.0.0.1:9/other")
        };
        assert_eq!(parallax(coordinator, "monitor delete docs", "").await.0, 0);
        coordinator.put("docs", &json!({ "url": url })).await;
        put_page(coordinator, "new").await;

        let key = json!({ "name": "team", "scopes": ["read"], "monitors": ["docs"] });
        let key = call(coordinator, "POST", "keys", &key).await;
        let path = format!("report?monitor=docs&from={:.0}", Time::from_unix_ms(start));
        let uptime = |mut report: Value| report["monitors"][0]["uptime_percent"].take();
        let unrestricted = call(coordinator, "GET", &path, &Value::Null).await;
        let key = key["key"].as_str().unwrap();
        let read = async || {
            let restricted = call_as(coordinator, key, "GET", &path, &Value::Null).await;
            json!([
                uptime(restricted).is_null(),
                page_uptime(coordinator, "old").await,
                page_uptime(coordinator, "new").await,
            ])
        };

        assert_eq!(uptime(unrestricted).as_f64().map(f64::round), Some(90.0));
        let expected = json!([shown.is_null(), 90.0, shown]);
        wait::value(20, &expected.to_string(), read, |found| *found == expected).await;
    }
}
