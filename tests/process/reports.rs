//! The questions of the morning after: uptime, past states, past incidents and bug reports.

mod month;
mod past;

use serde_json::{Value, json};
use support::rig::{ALLOW, Canaries, Rig};

#[tokio::test]
async fn bundle_has_settings_and_health_but_no_secret() {
    let closed = testbed::free_address();
    let heartbeat = format!("--heartbeat-url=http://{closed}/s3cret");
    let prometheus = format!("--prometheus-url=http://{closed}/s3cret");
    let rig = Rig::start(&[
        ALLOW[0],
        ALLOW[1],
        &heartbeat,
        &prometheus,
        "--prometheus-header=X-Key:s3cret",
        "--retention-hours=77",
    ])
    .await;
    let canaries = Canaries::start(&rig).await;
    let _agent = rig.agent("fra-1", "eu/hetzner", &canaries.args()).await;
    rig.put(json!({ "headers": { "Authorization": "Bearer s3cret" } }))
        .await;
    let channel = json!({ "type": "slack", "url": format!("http://{closed}/s3cret") });
    assert_eq!(rig.call("PUT", "channels/chat", &channel).await.status, 201);
    rig.call("POST", "channels/chat/test", &Value::Null).await;

    let output = rig.command("doctor --bundle").output().await.unwrap();

    let bundle = std::fs::read_to_string(rig.path("parallax-bundle.txt")).unwrap();
    for part in [
        "id=fra-1 region=eu provider=hetzner version=",
        "channel=chat",
        "heartbeat-url",
        " 77 ",
    ] {
        assert!(bundle.contains(part), "{part}: {bundle} {output:?}");
    }
    assert!(
        !bundle.contains("s3cret") && !bundle.contains(&rig.key()),
        "{bundle}"
    );

    assert_eq!(
        rig.get("statuses?region=asia").await["hint"],
        "region: no agent is in `asia`; use eu"
    );
    assert_eq!(rig.get("statuses?region=EU").await.get("hint"), None);
}
