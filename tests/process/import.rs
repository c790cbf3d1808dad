//! The `migrate` and `import` commands, and the move from the embedded store to PostgreSQL.

mod contents;

use serde_json::{Value, json};
use store_postgres::testing::Server;
use support::rig::{ALLOW, Rig};
use testbed::free_address;

/// Runs `parallax-coordinator`, and returns its exit status and all of its output.
fn coordinator(args: &[&str]) -> (i32, String) {
    let mut command = support::process::command("parallax-coordinator");
    let output = command.args(args).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

#[track_caller]
fn assert_exits(args: &[&str], status: i32, message: &str) {
    let (found, text) = coordinator(args);
    assert!(found == status && text.contains(message), "{found}: {text}");
}

/// Removes the time of the request from a response.
fn undated(mut response: Value) -> Value {
    response.as_object_mut().unwrap().remove("as_of");
    response
}

/// Returns the slots that the monitor `docs` has results for, in ascending order.
fn slots(evidence: &Value) -> Vec<u64> {
    let records = evidence["records"].as_array().unwrap().iter();
    let mut slots: Vec<u64> = records.filter_map(|it| it["slot"].as_u64()).collect();
    slots.sort_unstable();
    slots
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn api_answers_remain_and_an_enrolled_agent_carries_on() {
    let Some(database) = Server::start_or_skip() else {
        return;
    };
    let mut rig = Rig::start(&[]).await;
    let agent = rig.agent("eu-1", "eu/a", &ALLOW).await;
    rig.put(json!({ "interval": "10s", "headers": { "x-key": "s3cret" } }))
        .await;
    let slo = json!({ "monitors": ["docs"] });
    assert_eq!(rig.call("PUT", "slos/docs", &slo).await.status, 201);
    rig.until_up().await;
    assert!(agent.terminate().await.success());
    let (url, data) = (database.url(), rig.path("data"));
    let import = ["import", "--data-dir", &data, "--database-url", &url];
    assert_exits(&import, 1, "stop the coordinator first");

    let routes = [
        "monitors",
        "slos",
        "audit",
        "incidents",
        "monitors/docs/evidence",
        "monitors/docs/transitions",
    ];
    let mut before = Vec::new();
    for route in routes {
        let response = rig.call("GET", route, &Value::Null).await;
        assert_eq!(response.status, 200, "{route}: {}", response.body);
        before.push(undated(response.json()));
    }
    assert!(rig.coordinator.take().unwrap().terminate().await.success());
    assert_exits(&import, 0, "monitors: 1,");

    let (secrets, admin) = (rig.path("data/secrets.key"), rig.path("data/admin.key"));
    let peers = free_address().to_string();
    let args = [
        ["--database-url", &url],
        ["--secrets-key-file", &secrets],
        ["--admin-key-file", &admin],
        ["--cluster-listen", &peers],
    ];
    rig.start_coordinator(args.as_flattened()).await;
    rig.until_status(|status| status["verdict"].is_string())
        .await;
    for (route, before) in routes.into_iter().zip(&before) {
        let mut after = undated(rig.get(route).await);
        // The verdict can change to `unknown` while the agent is stopped.
        if let Some(Value::Array(all)) = after.get_mut("transitions") {
            all.retain(|it| before["transitions"].as_array().unwrap().contains(it));
        }
        assert_eq!(after, *before, "{route}");
    }

    let earlier = slots(&before[4]);
    let _agent = rig.start_agent("eu-1", &ALLOW).await;
    let has_new_result = |evidence: &Value| slots(evidence).last() > earlier.last();
    let all = slots(&rig.until(routes[4], 40, has_new_result).await);
    assert!(!earlier.is_empty() && all.starts_with(&earlier), "{all:?}");
    assert!(all.is_sorted_by(|a, b| a < b), "duplicates: {all:?}");

    let backup = rig.call("POST", "backup", &Value::Null).await;
    assert_eq!(backup.status, 409);
    assert!(backup.body.contains("pg_dump"), "{}", backup.body);
    assert_exits(&import, 1, "is not empty");
}

#[test]
fn migrate_creates_the_schema_once() {
    let Some(database) = Server::start_or_skip() else {
        return;
    };
    let migrate = ["migrate", "--database-url", &database.url()];
    assert_exits(&migrate, 0, "Created schema version 2");
    assert_exits(&migrate, 0, "nothing was changed");
    assert_exits(&["migrate"], 1, "database-url: is not set");
}

#[test]
fn commands_for_a_data_directory_explain_what_applies_to_a_database() {
    let url = "--database-url=postgres://u@127.0.0.1:9/d";
    assert_exits(&["restore", "backup", url], 1, "pg_restore");
    assert_exits(&["rotate-key", url], 1, "secrets-key-file: is not set");
}

#[test]
fn no_output_contains_the_database_password() {
    let closed = free_address();
    for url in [
        format!("postgres://u:hunter2@{closed}/d"),
        format!("postgres://u@{closed}?password=hunter2"),
        format!("postgres://u@{closed}?password=x@hunter2"),
        format!("postgres://u:hunter2/x@{closed}/d"),
        "postgres://u:hunter2/d".to_owned(),
        "host=127.0.0.1 password=hunter2".to_owned(),
    ] {
        for args in [
            &["check-config", "--database-url", &url][..],
            &["check-config", "--database-url-file", &url],
            &["migrate", "--database-url", &url],
            &["migrate", &url],
        ] {
            let (_, text) = coordinator(args);
            assert!(text.contains("database-url"), "{args:?}: {text}");
            assert!(!text.contains("hunter2"), "{args:?}: {text}");
        }
    }
}
