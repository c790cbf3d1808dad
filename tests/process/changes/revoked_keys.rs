//! A request that waits gets no answer once its key has stopped being valid.

use serde_json::{Value, json};
use support::http_client::send;
use support::rig::Rig;

use super::shares::pending_gate;

/// Sends a request that waits for `event`, and changes its key meanwhile. Returns the response's status.
async fn status_after(
    rig: &Rig,
    route: &str,
    (method, suffix, body): (&str, &str, Value),
    event: impl Future<Output = ()>,
) -> u16 {
    let request = json!({ "name": "team", "scope": "read" });
    let created = rig.call("POST", "keys", &request).await.json();
    let id = created["id"].as_str().unwrap();
    let is_used = |list: &Value| {
        let mut keys = list["keys"].as_array().unwrap().iter();
        keys.any(|key| key["id"] == id && key["last_used_at"].is_string())
    };

    let path = format!("/api/v1/{route}");
    let waiting = send(rig.http, created["key"].as_str().unwrap(), "GET", &path, "");
    let (response, ()) = tokio::join!(waiting, async {
        rig.until("keys", 30, is_used).await;
        let changed = rig.call(method, &format!("keys/{id}{suffix}"), &body).await;
        assert!(changed.status < 300, "{changed:?}");
        event.await;
    });
    response.status
}

#[tokio::test]
async fn reader_gets_no_change_after_its_key_is_revoked() {
    let rig = Rig::start(&["--allow", "127.0.0.1"]).await;
    rig.put(json!({})).await;
    let change = async {
        let window = json!({ "for": "1h" });
        rig.call("PUT", "monitors/docs/maintenance", &window).await;
    };

    let revoke = ("DELETE", "", json!({}));
    let status = status_after(&rig, "changes?after=0&wait=55s", revoke, change).await;
    assert_eq!(status, 401);
}

#[tokio::test]
async fn gate_is_not_returned_after_the_key_is_rotated() {
    let rig = Rig::start(&["--allow", "127.0.0.1"]).await;
    let (route, _canaries, _agent) = pending_gate(&rig).await;
    let decision = async {
        let request = json!({ "decision": "promote", "reason": "checked by hand" });
        let decided = rig
            .call("POST", &format!("{route}/override"), &request)
            .await;
        assert_eq!(decided.status, 200, "{decided:?}");
    };

    let rotate = ("POST", "/rotate", json!({}));
    let status = status_after(&rig, &format!("{route}?wait=25s"), rotate, decision).await;
    assert_eq!(status, 401);
}
