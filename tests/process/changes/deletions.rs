//! The change that ends a deleted monitor's verdict.

use serde_json::{Value, json};
use support::http_client::send;
use support::rig::Rig;

#[tokio::test]
async fn deletion_is_the_last_change_of_a_monitor() {
    let rig = Rig::start(&["--allow", "127.0.0.1"]).await;
    rig.put(json!({})).await;
    let request = json!({ "name": "team", "scope": "read", "monitors": ["docs"] });
    let created = rig.call("POST", "keys", &request).await.json();
    let window = json!({ "for": "1h" });
    rig.call("PUT", "monitors/docs/maintenance", &window).await;
    let has_change = |page: &Value| page["changes"][0].is_object();
    let before = rig.until("changes?after=0", 30, has_change).await;

    let deleted = rig.call("DELETE", "monitors/docs", &json!({})).await;
    assert_eq!(deleted.status, 204);

    let cursor = before["next_cursor"].as_str().unwrap();
    let path = format!("/api/v1/changes?after={cursor}&wait=10s");
    let key = created["key"].as_str().unwrap();
    let page = send(rig.http, key, "GET", &path, "").await.json();
    let expected = json!([{
        "monitor": "docs", "seq": 2, "at": page["changes"][0]["at"], "verdict": "unknown",
        "previous": "maintenance", "scope": null, "place": null, "failing_regions": [], "reason": "deleted",
    }]);
    assert_eq!(page["changes"], expected);
}
