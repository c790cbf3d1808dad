//! JSON output, empty lists and the formats of `parallax export`.

use serde_json::json;
use support::mesh::Coordinator;

use super::{URL, User};

#[tokio::test]
async fn every_command_that_prints_data_prints_json() {
    let coordinator = Coordinator::start().await;
    let user = User::logged_in(&coordinator).await;
    coordinator.put("docs", &json!({ "url": URL })).await;
    let key = user.run("key create --name ci -o json").await.json();
    let rotate = format!("key rotate {}", key["id"].as_str().unwrap());
    for (command, pointer) in [
        ("status", "/0/url"),
        ("status docs", "/verdict"),
        ("monitor list", "/monitors/0/id"),
        ("monitor show docs", "/status/verdict"),
        ("monitor pause docs", "/0/paused"),
        ("monitor resume docs", "/0/id"),
        ("monitor edit docs --interval 2m", "/changes/0/pointer"),
        ("monitor export", "/monitors/docs/url"),
        ("history docs", "/points"),
        ("export docs", ""),
        ("contract show docs", "/monitor"),
        ("maintenance docs --for 1h", "/until"),
        ("maintenance docs --end", ""),
        ("token create --region eu --provider a --agent x", "/token"),
        ("agents", "/agents"),
        ("agents list", "/agents"),
        ("agents upgrades", "/now"),
        ("agents rotate-ca --status", "/phase"),
        ("agents revoke x", "/secrets"),
        ("key list", "/keys/0/id"),
        (&rotate, "/key"),
        ("audit", "/entries/0/action"),
        ("checks", "/0/id"),
        ("schema", "/$schema"),
        ("delete docs", "/0/deleted"),
    ] {
        let json = user.run(&format!("{command} -o json")).await.json();
        assert!(json.pointer(pointer).is_some(), "{command}: {json}");
    }
    coordinator.stop().await;
}

#[tokio::test]
async fn empty_lists_explain_how_to_add_the_first_item() {
    let coordinator = Coordinator::start().await;
    let user = User::logged_in(&coordinator).await;
    for (command, hint) in [
        ("status", "parallax monitor add URL"),
        ("monitor list", "parallax monitor add URL"),
        ("monitor list --label team=a", "no monitor matches"),
        ("agents", "parallax agents add"),
    ] {
        user.run(command).await.fails(0, hint);
        assert_eq!(user.run(&format!("{command} -o json")).await.stderr, "");
    }
    coordinator.stop().await;
}

#[tokio::test]
async fn export_takes_its_format_from_the_file_name() {
    let coordinator = Coordinator::start().await;
    let user = User::logged_in(&coordinator).await;
    coordinator.put("docs", &json!({ "url": URL })).await;
    for (options, file, start) in [
        ("", "a.CSV", "monitor,region,at,"),
        ("--of evidence", "b.csv", "at,received_at,agent,"),
        ("", "c.parquet", "PAR1"),
        ("--format json", "d.csv", "[]"),
    ] {
        let line = format!("export docs {options} --output {file}");
        assert_eq!(user.run(&line).await.ok().stderr, "");
        let written = std::fs::read(user.path(file)).unwrap();
        assert!(written.starts_with(start.as_bytes()), "{file}");
    }
    let warned = user.run("export docs --output json").await;
    warned.fails(0, "--output names a file");
    assert!(user.path("json").exists());
    coordinator.stop().await;
}
