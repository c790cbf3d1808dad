//! The timeouts that a monitor leaves unset, through the API and in exports.

use serde_json::{Value, json};
use support::mesh::Coordinator;

use super::{URL, User, get};

fn timeouts(monitor: &Value) -> [u64; 2] {
    ["call_timeout", "total_timeout"].map(|field| {
        let text = monitor["spec"][field].as_str().unwrap();
        text.parse::<model::Period>().unwrap().duration().as_secs()
    })
}

#[tokio::test]
async fn the_api_shows_the_defaults_and_an_export_omits_them() {
    let coordinator = Coordinator::start().await;
    let user = User::logged_in(&coordinator).await;
    let calls = json!([{ "name": "echo" }]);
    for (name, spec, expected) in [
        ("plain", json!({ "url": URL }), [60, 30]),
        ("calling", json!({ "url": URL, "calls": calls }), [60, 90]),
        (
            "impatient",
            json!({ "url": URL, "calls": calls, "call_timeout": "10s" }),
            [10, 90],
        ),
    ] {
        coordinator.put(name, &spec).await;
        let path = format!("monitors/{name}");
        let shown = get(&coordinator, &path).await;
        assert_eq!(timeouts(&shown), expected, "{name}");

        coordinator.put(name, &shown["spec"]).await;
        let again = get(&coordinator, &path).await;
        assert_eq!(again["generation"], shown["generation"], "{name}");

        let exported = user.run(&format!("monitor export {name}")).await.stdout;
        assert!(exported.contains(URL), "{exported}");
        assert!(!exported.contains("total_timeout"), "{exported}");
        assert_eq!(exported.contains("call_timeout"), name == "impatient");
    }

    // A script reads a monitor, adds its first call, and writes it back.
    let mut spec = get(&coordinator, "monitors/plain").await["spec"].take();
    spec["calls"] = calls;
    coordinator.put("plain", &spec).await;
    assert_eq!(
        timeouts(&get(&coordinator, "monitors/plain").await),
        [60, 90]
    );
}
