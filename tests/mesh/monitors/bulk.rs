//! Commands on several monitors.

use serde_json::{Value, json};
use support::mesh::Coordinator;

use super::{URL, User, create_key, get, ids, stored_secret};

async fn start() -> (Coordinator, User) {
    let coordinator = Coordinator::start().await;
    for (name, env) in [("docs", "dev"), ("shop", "prod"), ("wiki", "dev")] {
        let spec =
            json!({ "url": URL, "headers": { "x-key": "s3cret" }, "labels": { "env": env } });
        assert_eq!(coordinator.put(name, &spec).await.status, 201);
    }
    let user = User::logged_in(&coordinator).await;
    (coordinator, user)
}

#[tokio::test]
async fn a_label_selects_the_monitors_of_each_command() {
    let (coordinator, user) = start().await;
    let paused = user.run("monitor pause --label env=dev").await.ok();
    assert_eq!(paused.stdout, "docs: paused\nwiki: paused\n");
    let resumed = user.run("monitor resume -l env -o json").await.json();
    assert_eq!(ids(&resumed), ["docs", "shop", "wiki"]);
    let typo = user.run("monitor pause --label env=deb").await;
    typo.fails(2, "no monitor");

    let edit = "monitor edit --with-label env=dev --interval 5m --label tier=2";
    user.run(edit).await.ok();
    let edited = user.run("monitor list --label tier=2 -o json").await.json();
    assert_eq!(ids(&edited["monitors"]), ["docs", "wiki"]);
    assert_eq!(stored_secret(&coordinator).await, "s3cret");
    let editor = user.run("monitor edit docs wiki").await;
    editor.fails(2, "the editor opens one monitor");

    user.run("maintenance --label env=dev --for 1h").await.ok();
    let ended = user.run("maintenance --label env=dev --end").await.ok();
    assert_eq!(
        ended.stdout,
        "docs: not in maintenance\nwiki: not in maintenance\n"
    );
    assert_eq!(get(&coordinator, "maintenance").await["periods"], json!([]));

    let delete = "monitor delete --label env=dev";
    user.run(delete)
        .await
        .fails(2, "--yes to delete docs, wiki");
    user.run(&format!("{delete} --yes")).await.ok();
    assert_eq!(
        ids(&get(&coordinator, "monitors").await["monitors"]),
        ["shop"]
    );
    coordinator.stop().await;
}

#[tokio::test]
async fn a_refused_monitor_is_named_and_does_not_stop_the_others() {
    let (coordinator, user) = start().await;
    let key = create_key(&coordinator, "write", &json!(["docs", "wiki"])).await;
    user.write("own.key", &key);
    let before = get(&coordinator, "monitors/shop").await;
    let run = async |command: &str| {
        let line = format!("monitor {command} --api-key-file own.key");
        user.run(&line).await
    };
    for command in ["pause", "edit --interval 5m", "resume", "delete"] {
        let ran = run(&format!("{command} docs shop wiki")).await;
        assert_ne!(ran.code, 0);
        assert!(ran.stderr.contains("failed for 1 of 3 monitors:\nshop: "));
        assert!(ran.stdout.contains("docs") && ran.stdout.contains("wiki"));
        run(&format!("{command} --with-label env=prod")).await;
        assert_eq!(get(&coordinator, "monitors/shop").await, before);
    }
    assert_eq!(get(&coordinator, "monitors/docs").await["id"], Value::Null);
    coordinator.stop().await;
}

#[tokio::test]
async fn an_export_restores_repeating_maintenance_once() {
    let (coordinator, user) = start().await;
    let from = jiff::Timestamp::now() + jiff::SignedDuration::from_hours(30);
    let plan = format!(
        "maintenance docs wiki --from {from:.0} --for 1h --repeat weekly --time-zone Asia/Tokyo --public Upgrade -o json"
    );
    let planned = user.run(&plan).await.json();
    let before = get(&coordinator, "maintenance").await;
    user.run("export > all.yaml").await.ok();
    user.run(&format!("maintenance --cancel {}", planned["id"]))
        .await
        .ok();
    for created in [1, 0] {
        assert_eq!(
            user.run("apply all.yaml -o json").await.json()["created"],
            created
        );
        assert_eq!(get(&coordinator, "maintenance").await, before);
    }
    coordinator.stop().await;
}
