//! Setting up monitors, channels, routes and agents without a file.

use serde_json::json;
use support::mesh::Coordinator;

use super::{URL, User, get};

const HOOK: &str = "http://127.0.0.1:9/hook";

#[tokio::test]
async fn edit_takes_the_answer_that_a_warning_suggests() {
    let coordinator = Coordinator::start().await;
    let user = User::logged_in(&coordinator).await;
    let answer = r#"--answer 'confirm={"action":"accept"}'"#;
    coordinator.put("plain", &json!({ "url": URL })).await;
    let refused = user.run(&format!("monitor edit plain {answer}")).await;
    refused.fails(2, "add --call");

    let spec = json!({ "url": URL, "calls": [{ "name": "echo" }] });
    coordinator.put("docs", &spec).await;
    user.run(&format!("monitor edit docs {answer}")).await.ok();
    let monitor = get(&coordinator, "monitors/docs").await;
    let expected = json!({ "confirm": { "action": "accept" } });
    assert_eq!(monitor["spec"]["calls"][0]["answers"], expected);
}

#[tokio::test]
async fn add_takes_the_options_of_probe_and_apply_keeps_the_token() {
    let coordinator = Coordinator::start().await;
    let user = User::logged_in(&coordinator).await;
    user.write("token", "a${B}c\n");
    let options =
        "--call echo --arg text=hi --bearer-file token --timeout 20s --no-probe --no-wait";
    user.run(&format!("monitor add {URL} --name docs {options}"))
        .await
        .ok();
    let spec = json!({
        "url": URL, "total_timeout": "20s", "headers": { "Authorization": "Bearer a${B}c" },
        "calls": [{ "name": "echo", "arguments": { "text": "hi" } }],
    });
    let same = coordinator
        .call(
            "PUT",
            "/api/v1/monitors/docs?dry_run=true",
            &spec.to_string(),
        )
        .await;
    assert_eq!(same.json()["dry_run"], "unchanged");

    // The source differs from the monitor's, which must not hide the loss.
    let file = format!("monitors: {{another: {{url: '{URL}'}}, docs: {{url: '{URL}'}}}}");
    user.write("m.yaml", &file);
    for options in ["", "--source git --adopt"] {
        let refused = user.run(&format!("apply m.yaml {options}")).await;
        let stderr = &refused.stderr;
        assert!(
            stderr.contains("/headers/Authorization") && stderr.contains("--allow-secret-removal"),
            "{stderr}"
        );
        assert_eq!(refused.code, 7, "{stderr}");
        let monitors = &get(&coordinator, "monitors").await["monitors"];
        assert_eq!(monitors.as_array().unwrap().len(), 1);
        assert_eq!(monitors[0]["spec"]["headers"]["Authorization"], "(hidden)");
    }
    let blank =
        format!("monitors: {{docs: {{url: '{URL}', headers: {{Authorization: 'Bearer '}}}}}}");
    user.write("blank.yaml", &blank);
    user.run("apply blank.yaml")
        .await
        .fails(7, "/headers/Authorization");

    for (options, is_lost) in [
        ("--dry-run", true),
        ("--allow-secret-removal", true),
        ("", false),
    ] {
        let stderr = user
            .run(&format!("apply m.yaml {options}"))
            .await
            .ok()
            .stderr;
        assert_eq!(
            stderr.contains("deletes the stored secret"),
            is_lost,
            "{stderr}"
        );
    }

    for (token, status) in [(", token: tk_first", 0), (", token: tk_second", 0), ("", 7)] {
        let file = format!("channels: {{phone: {{type: ntfy, url: '{HOOK}'{token}}}}}");
        user.write("c.yaml", &file);
        let run = user.run("apply c.yaml").await;
        assert_eq!(run.code, status, "{}", run.stderr);
    }
    coordinator.stop().await;
}

#[tokio::test]
async fn channels_routes_and_agents_are_added_but_not_replaced() {
    let coordinator = Coordinator::start().await;
    let user = User::logged_in(&coordinator).await;
    user.run(&format!("channel add chat --type slack --url {HOOK}"))
        .await
        .ok();
    let again = user
        .run(&format!("channel add chat --type webhook --url {HOOK}"))
        .await;
    assert!(again.stderr.contains("already exists"), "{}", again.stderr);
    assert_eq!(
        get(&coordinator, "channels/chat").await["spec"]["type"],
        "slack"
    );

    user.run("route add docs --channel chat --label team=docs")
        .await
        .ok();
    let route = &get(&coordinator, "routes/docs").await["spec"];
    assert_eq!(
        (&route["channels"], &route["match"]["labels"]),
        (&json!(["chat"]), &json!({ "team": "docs" }))
    );

    let command = user
        .run("agents add --region eu --provider alpha")
        .await
        .ok()
        .stdout;
    assert!(
        command.starts_with("PARALLAX_TOKEN=") && command.contains(" parallax-agent "),
        "{command}"
    );
    coordinator.stop().await;
}

#[tokio::test]
async fn tests_and_alerts_use_the_time_zone_of_their_channel() {
    let coordinator = Coordinator::start().await;
    let user = User::logged_in(&coordinator).await;
    let slack = testbed::receivers::Receiver::start(testbed::receivers::Service::Slack)
        .await
        .unwrap();
    let add = format!(
        "channel add ops --type slack --url {} --time-zone",
        slack.channel()["url"]
    );
    user.run(&format!("{add} Tokyo"))
        .await
        .fails(2, "such as Europe/Berlin");
    user.run(&format!("{add} Asia/Tokyo")).await.ok();
    user.run("channel test ops").await.ok();
    user.run("incident create --title Slow").await.ok();
    support::cluster::until_found("the alert", async || slack.messages().into_iter().nth(1)).await;
    for text in slack.messages().iter().map(|it| it.json.to_string()) {
        assert!(text.contains(" JST") && !text.contains(" UTC"), "{text}");
    }
    coordinator.stop().await;
}
