//! A monitor's options are stored beside its spec. These tests check that both stores preserve them.

use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use store_postgres::testing::Server;
use support::http_client::{Response, client};
use support::rig::Rig;
use testbed::free_address;

const MONITOR: &str = "monitors/docs";

fn both_options() -> Value {
    json!({ "login_check": true, "page_on_refusal": true })
}

fn generation(monitor: &Value) -> u64 {
    monitor["generation"].as_u64().unwrap()
}

/// Asserts the values of `login_check` and `page_on_refusal`, in that order.
#[track_caller]
fn assert_options(monitor: &Value, expected: [bool; 2]) {
    assert!(monitor["spec"].is_object(), "{monitor:#}");
    let found = ["login_check", "page_on_refusal"].map(|name| monitor["spec"][name] == true);
    assert_eq!(found, expected, "{monitor:#}");
}

/// Runs a command that must succeed, and returns its standard output.
#[track_caller]
fn run(mut command: Command, args: &[&str]) -> String {
    let output = command.args(args).output().unwrap();
    assert!(output.status.success(), "{args:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Runs `parallax` against the rig's coordinator, and returns its standard output.
#[track_caller]
fn cli(rig: &Rig, args: &[&str]) -> String {
    run(rig.cli().command(args).into_std(), &[])
}

/// Stops the coordinator, and runs one of its commands on the data directory.
pub(crate) async fn run_offline(rig: &mut Rig, args: &[&str]) {
    stop(rig).await;
    let mut command = support::process::command("parallax-coordinator");
    command.args(args);
    run(command, &["--data-dir", &rig.path("data")]);
}

pub(crate) async fn stop(rig: &mut Rig) {
    if let Some(running) = rig.coordinator.take() {
        assert!(running.terminate().await.success());
    }
}

/// Restarts the coordinator on a database or on the embedded store, and waits until it is ready.
pub(crate) async fn restart(rig: &mut Rig, database_url: Option<&str>) {
    let (secrets, admin) = (rig.path("data/secrets.key"), rig.path("data/admin.key"));
    let peers = free_address().to_string();
    let mut args: Vec<&str> = Vec::new();
    if let Some(url) = database_url {
        args.extend(["--database-url", url, "--cluster-listen", peers.as_str()]);
        args.extend(["--secrets-key-file", secrets.as_str()]);
        args.extend(["--admin-key-file", admin.as_str()]);
    }
    rig.start_coordinator(&args).await;
    for _ in 0..600 {
        let request = client().get(format!("http://{}/readyz", rig.http));
        if Response::fetch(request).await.status == 200 {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("the coordinator did not become ready: {}", rig.log());
}

async fn delete(rig: &Rig) {
    let response = rig.call("DELETE", MONITOR, &Value::Null).await;
    assert!(response.status < 300, "{}", response.body);
}

/// Edits, exports and recreates the monitor, which has both options before and afterwards.
async fn check_lifecycle(rig: &mut Rig, database_url: Option<&str>) {
    let first = rig.get(MONITOR).await;
    assert_options(&first, [true, true]);
    let disabled = rig.put(json!({ "page_on_refusal": true })).await;
    assert_options(&disabled, [false, true]);
    assert!(generation(&disabled) > generation(&first));
    let enabled = rig.put(both_options()).await;
    assert!(generation(&enabled) > generation(&disabled));

    restart(rig, database_url).await;
    assert_options(&rig.get(MONITOR).await, [true, true]);
    let file = rig.path("monitors.yaml");
    cli(rig, &["monitor", "export", "-f", &file]);
    assert_eq!(cli(rig, &["apply", &file]), "unchanged  docs\n");
    assert_eq!(generation(&rig.get(MONITOR).await), generation(&enabled));

    delete(rig).await;
    assert_options(&rig.put(json!({})).await, [false, false]);
    // Options that were left in the store would reappear only after a restart.
    restart(rig, database_url).await;
    assert_options(&rig.get(MONITOR).await, [false, false]);

    delete(rig).await;
    cli(rig, &["apply", &file]);
    assert_options(&rig.get(MONITOR).await, [true, true]);
}

/// Dumps the database and restores it into a new one, as `docs/operations/cluster.md` describes.
/// Returns the new database's URL.
fn dump_and_restore(server: &Server) -> String {
    let (old, new) = (server.url(), server.create_database("restored").unwrap());
    let mut dump = server.command("pg_dump");
    dump.args(["--format=custom", "--schema=parallax", "--no-publications"]);
    run(dump, &["--file=parallax.dump", &old]);
    let create = "--command=CREATE SCHEMA parallax";
    run(server.command("psql"), &[create, &new]);
    let mut restore = server.command("pg_restore");
    restore.args(["--schema=parallax", "--no-owner", "--no-privileges"]);
    restore.arg("--single-transaction");
    run(restore, &["--dbname", &new, "parallax.dump"]);
    new
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn options_survive_restart_export_and_backup_on_the_embedded_store() {
    let mut rig = Rig::start(&[]).await;
    rig.put(both_options()).await;
    check_lifecycle(&mut rig, None).await;

    let backup = rig.path("backup");
    cli(&rig, &["backup", "--to", &backup]);
    stop(&mut rig).await;
    std::fs::remove_dir_all(rig.path("data/db")).unwrap();
    run_offline(&mut rig, &["restore", &backup]).await;
    restart(&mut rig, None).await;
    assert_options(&rig.get(MONITOR).await, [true, true]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn options_survive_import_restart_export_and_dump_on_postgresql() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let url = server.url();
    let mut rig = Rig::start(&[]).await;
    rig.put(both_options()).await;
    run_offline(&mut rig, &["import", "--database-url", &url]).await;
    restart(&mut rig, Some(&url)).await;
    check_lifecycle(&mut rig, Some(&url)).await;

    // A dump of a running replica contains its lease, which would delay the next start by 10 s.
    stop(&mut rig).await;
    let restored = dump_and_restore(&server);
    restart(&mut rig, Some(&restored)).await;
    assert_options(&rig.get(MONITOR).await, [true, true]);
}
