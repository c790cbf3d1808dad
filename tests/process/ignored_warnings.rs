//! A warning that is turned off from the command line.

use model::monitor::WarningKind;
use serde_json::json;
use support::rig::{ALLOW, Canaries, Rig};
use support::wait;
use testbed::receivers::{Receiver, Service};

#[tokio::test]
async fn an_ignored_warning_closes_and_an_outage_still_pages() {
    let mut rig = Rig::start(&ALLOW).await;
    let canaries = Canaries::start(&rig).await;
    let _agent = rig.agent("a", "eu/hetzner", &canaries.args()).await;
    let receiver = Receiver::start(Service::Slack).await.unwrap();
    for (route, spec) in [
        ("channels/chat", receiver.channel()),
        ("routes/all", json!({ "channels": ["chat"] })),
    ] {
        assert_eq!(rig.call("PUT", route, &spec).await.status, 201);
    }
    let until_sent = async |parts: &[&str]| {
        let read = async || {
            Vec::from_iter(
                receiver
                    .messages()
                    .iter()
                    .map(|message| message.json.to_string()),
            )
        };
        wait::value(90, parts[0], read, |all| {
            all.iter()
                .any(|text| parts.iter().all(|part| text.contains(part)))
        })
        .await;
    };

    let soon = jiff::Timestamp::now() + jiff::SignedDuration::from_hours(24);
    rig.put(json!({
        "interval": "10s", "step_timeout": "2s", "total_timeout": "5s",
        "headers": { "Authorization": "Bearer s3cret" }, "credential_expires_at": format!("{soon:.0}"),
    }))
    .await;
    until_sent(&["credential that expires"]).await;

    let refused = rig
        .command("monitor edit docs --set ignore_warnings=outage")
        .output()
        .await
        .unwrap();
    let error = String::from_utf8_lossy(&refused.stderr);
    assert!(error.contains("use one of: certificate"), "{error}");

    rig.parallax("monitor edit docs --set ignore_warnings=credential")
        .await;
    until_sent(&["CLOSED", "the warning was ignored by admin"]).await;
    assert!(
        rig.parallax("status docs")
            .await
            .contains("ignored warnings: credential")
    );

    rig.parallax("monitor edit docs --unset ignore_warnings")
        .await;
    rig.until("incidents/2", 30, |incident| incident["kind"] == "expiry")
        .await;

    rig.parallax(&format!(
        "monitor edit docs --set ignore_warnings={}",
        json!(WarningKind::ALL)
    ))
    .await;
    rig.server.kill();
    until_sent(&["docs is down"]).await;
}
