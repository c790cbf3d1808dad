//! Backups of a running coordinator to a directory or an S3 bucket, and restoring a mesh from them.

mod bucket;
mod seaweedfs;

use std::io::Write as _;
use std::path::Path;
use std::process::Output;
use std::time::Duration;

use bucket::{Bucket, KEY, SECRET};
use coordinator::{Durability, Storage};
use serde_json::{Value, json};
use store::{Kind, Store as _};
use store_rocksdb::RocksStore;
use support::eventually;
use support::mesh::{Agent, Coordinator};
use support::real::installed_for_long_tests;
use testbed::server::{Dialect, Options, Server};

async fn start(folder: &Path) -> Coordinator {
    let storage = Storage::Embedded {
        folder: folder.to_owned(),
        durability: Durability::Process,
    };
    Coordinator::start_with(storage).await
}

fn spec(url: &str) -> Value {
    json!({ "url": url, "interval": "10s", "headers": { "x-api-key": "s3cret" } })
}

/// Runs a binary with only the given environment variables.
async fn run(name: &str, args: &[&str], variables: &[(&str, &str)]) -> Output {
    let mut command = tokio::process::Command::from(support::process::command(name));
    command.args(args).env_clear();
    command.envs(variables.iter().copied());
    command.output().await.unwrap()
}

fn printed(output: &Output) -> String {
    let all = [&output.stdout[..], &output.stderr].concat();
    String::from_utf8_lossy(&all).into_owned()
}

/// Runs `parallax backup --to`.
async fn back_up(coordinator: &Coordinator, to: &str, variables: &[(&str, &str)]) -> Output {
    let mut key = tempfile::NamedTempFile::new().unwrap();
    key.write_all(coordinator.key.as_bytes()).unwrap();
    let api = format!("http://{}", coordinator.bound.http);
    let key = key.path().to_str().unwrap();
    let args = ["backup", "--to", to, "--api", &api, "--api-key-file", key];
    run("parallax", &args, variables).await
}

async fn restore(from: &str, data: &Path, variables: &[(&str, &str)]) -> Output {
    let args = ["restore", from, "--data-dir", data.to_str().unwrap()];
    run("parallax-coordinator", &args, variables).await
}

/// Enrols an agent whose `User-Agent` contains its name, so that the target can identify it.
async fn agent(coordinator: &Coordinator, name: &str, state_dir: &Path) -> Agent {
    let token = coordinator.token(name, name).await;
    Agent::start_by(agent::Config {
        token: Some(token.parse().unwrap()),
        ..enrolled_config(name, state_dir)
    })
}

/// Returns the configuration of an already enrolled agent.
fn enrolled_config(name: &str, state_dir: &Path) -> agent::Config {
    agent::Config {
        state_dir: Some(state_dir.join(name)),
        contact: format!("mailto:{name}@example.com").parse().unwrap(),
        ..support::mesh::config()
    }
}

/// Waits until both agents have probed a server.
async fn until_probed_by_both(server: &Server) {
    eventually("both agents have probed the server", || {
        let user_agents = server.log().user_agents();
        ["eu", "us"].iter().all(|name| {
            let contact = format!("{name}@example.com");
            user_agents.iter().any(|agent| agent.contains(&contact))
        })
    })
    .await;
}

/// Agents remember monitor generations from after the backup. The restored coordinator must not
/// reuse them, or the agents would ignore its changes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mesh_continues_after_the_coordinator_is_restored() {
    let folder = tempfile::tempdir().unwrap();
    let (data, backup) = (folder.path().join("data"), folder.path().join("backup"));
    let first = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let lost = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let next = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = start(&data).await;
    let running_agent = agent(&coordinator, "eu", folder.path()).await;
    let stopped_agent = agent(&coordinator, "us", folder.path()).await;
    coordinator.put("docs", &spec(&first.url())).await;
    until_probed_by_both(&first).await;
    let backed_up = back_up(&coordinator, backup.to_str().unwrap(), &[]).await;
    assert!(backed_up.status.success(), "{}", printed(&backed_up));

    // After the restore, only the agents know about this change.
    let after = coordinator.put("docs", &spec(&lost.url())).await.json();
    until_probed_by_both(&lost).await;
    stopped_agent.stop().await;
    let stopped = coordinator.stop().await;
    std::fs::remove_dir_all(data.join("db")).unwrap();

    let restore_output = restore(backup.to_str().unwrap(), &data, &[]).await;
    assert!(
        restore_output.status.success(),
        "{}",
        printed(&restore_output)
    );
    for warning in [
        "Agents revoked since then are enrolled again",
        "API keys revoked or rotated since then are valid again",
    ] {
        assert!(
            printed(&restore_output).contains(warning),
            "{}",
            printed(&restore_output)
        );
    }
    let coordinator = stopped.start().await;
    let restored = coordinator.call("GET", "/api/v1/monitors/docs", "").await;
    assert_eq!(restored.json()["spec"]["url"], first.url());
    let updated = coordinator.put("docs", &spec(&next.url())).await.json();
    let generation = |monitor: &Value| monitor["generation"].as_u64().unwrap();
    assert!(generation(&updated) > generation(&after));
    let stopped_agent = Agent::start_by(enrolled_config("us", folder.path()));
    until_probed_by_both(&next).await;
    for region in ["eu", "us"] {
        coordinator.until_state("docs", region, "ok").await;
    }
    running_agent.stop().await;
    stopped_agent.stop().await;
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_rejects_a_damaged_or_modified_backup() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let coordinator = start(&data).await;
    coordinator
        .put("docs", &spec("https://a.example/mcp"))
        .await;
    let location = folder.path().join("backup");
    let to = location.to_str().unwrap();
    let backed_up = back_up(&coordinator, to, &[]).await;
    assert!(backed_up.status.success(), "{}", printed(&backed_up));
    let twice = back_up(&coordinator, to, &[]).await;
    assert_eq!(twice.status.code(), Some(7), "{}", printed(&twice));
    assert!(printed(&twice).contains("a backup already exists there"));
    // Taking a backup requires an admin key.
    let reader = json!({ "name": "grafana", "scope": "read" }).to_string();
    let reader = coordinator.call("POST", "/api/v1/keys", &reader).await;
    let key = reader.json()["key"].as_str().unwrap().to_owned();
    let send = support::http_client::send;
    let refused = send(coordinator.bound.http, &key, "POST", "/api/v1/backup", "").await;
    assert_eq!(refused.status, 403);
    coordinator.stop().await;

    let new = folder.path().join("new");
    let keyless = restore(to, &new, &[]).await;
    assert!(!keyless.status.success());
    assert!(printed(&keyless).contains("copy the coordinator's secrets.key into"));
    std::fs::create_dir_all(&new).unwrap();
    std::fs::copy(data.join("secrets.key"), new.join("secrets.key")).unwrap();
    let table = std::fs::read_dir(&location)
        .unwrap()
        .map(|file| file.unwrap().path());
    let table = table.filter(|path| path.extension().is_some_and(|kind| kind == "sst"));
    let table = table.min().unwrap();
    let intact = std::fs::read(&table).unwrap();
    let mut damaged = intact.clone();
    damaged[intact.len() / 2] ^= 1;
    std::fs::write(&table, damaged).unwrap();
    let refused = restore(to, &new, &[]).await;
    assert!(!refused.status.success());
    assert!(
        printed(&refused).contains(": the file is corrupt"),
        "{}",
        printed(&refused)
    );
    assert!(!new.join("db").exists());
    std::fs::write(&table, intact).unwrap();
    assert_modified_manifest_is_rejected(&location, &new).await;
    let restore_output = restore(to, &new, &[]).await;
    assert!(
        restore_output.status.success(),
        "{}",
        printed(&restore_output)
    );
    let coordinator = start(&new).await;
    let docs = coordinator.call("GET", "/api/v1/monitors/docs", "").await;
    assert_eq!(docs.status, 200);
    coordinator.stop().await;
}

/// An attacker with write access to a backup can also update its checksums, so the manifest must be
/// authenticated.
async fn assert_modified_manifest_is_rejected(location: &Path, new: &Path) {
    let path = location.join("manifest.json");
    let text = std::fs::read(&path).unwrap();
    let manifest: Value = serde_json::from_slice(&text).unwrap();
    let (mut changed, mut unsealed) = (manifest.clone(), manifest);
    changed["files"].as_array_mut().unwrap().pop();
    unsealed.as_object_mut().unwrap().remove("seal");
    for (manifest, problem) in [
        (changed, "was modified after it was made"),
        (unsealed, "manifest is not authenticated"),
    ] {
        std::fs::write(&path, manifest.to_string()).unwrap();
        let refused = restore(location.to_str().unwrap(), new, &[]).await;
        assert!(!refused.status.success());
        assert!(printed(&refused).contains(problem), "{}", printed(&refused));
        assert!(!new.join("db").exists());
    }
    std::fs::write(&path, text).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn backs_up_to_and_restores_from_a_mock_bucket() {
    let bucket = Bucket::start().await;
    back_up_and_restore(&format!("http://{}", bucket.address)).await;
    let objects = bucket.objects();
    assert!(
        objects.contains(&"/backups/parallax/monday/manifest.json".to_owned()),
        "{objects:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn only_transient_bucket_errors_are_retried() {
    let folder = tempfile::tempdir().unwrap();
    let coordinator = start(&folder.path().join("data")).await;
    let bucket = Bucket::start().await;
    let endpoint = format!("http://{}", bucket.address);
    let variables = [
        ("AWS_ENDPOINT_URL", endpoint.as_str()),
        ("AWS_ACCESS_KEY_ID", KEY),
        ("AWS_SECRET_ACCESS_KEY", SECRET),
    ];
    bucket.fail_uploads(&[("403 Forbidden", "AccessDenied")]);
    let refused = printed(&back_up(&coordinator, "s3://backups/a", &variables).await);
    let message = "403 Forbidden (AccessDenied): About AccessDenied.";
    assert!(refused.contains(message), "{refused}");
    bucket.fail_uploads(&[
        ("429 Too Many Requests\r\nretry-after: 1", ""),
        ("408 Request Timeout", ""),
        ("400 Bad Request", "RequestTimeout"),
    ]);
    let backed_up = back_up(&coordinator, "s3://backups/a", &variables).await;
    assert!(backed_up.status.success(), "{}", printed(&backed_up));
    assert!(
        bucket
            .objects()
            .contains(&"/backups/a/manifest.json".to_owned())
    );
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backs_up_to_and_restores_from_seaweedfs() {
    let Some(real) = installed_for_long_tests().filter(|real| seaweedfs::is_installed(real)) else {
        return;
    };
    let folder = tempfile::tempdir().unwrap();
    let server = seaweedfs::start(&real, folder.path(), "backups");
    back_up_and_restore(&format!("http://{}", server.address())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bucket_is_reached_through_the_outbound_proxy() {
    let folder = tempfile::tempdir().unwrap();
    let coordinator = start(&folder.path().join("data")).await;
    let proxy = testbed::receivers::Receiver::start(testbed::receivers::Service::Webhook)
        .await
        .unwrap();
    let [endpoint, url] =
        [testbed::free_address(), proxy.address()].map(|address| format!("http://{address}"));
    let variables = [
        ("AWS_ENDPOINT_URL", &*endpoint),
        ("AWS_ACCESS_KEY_ID", KEY),
        ("AWS_SECRET_ACCESS_KEY", SECRET),
        ("PARALLAX_OUTBOUND_PROXY", &*url),
    ];

    let output = back_up(&coordinator, "s3://backups/a", &variables).await;
    assert!(!proxy.requests().is_empty(), "{}", printed(&output));
    coordinator.stop().await;
}

/// Backs up a coordinator to an S3 server and restores it from there.
async fn back_up_and_restore(endpoint: &str) {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let coordinator = start(&data).await;
    coordinator
        .put("docs", &spec("https://a.example/mcp"))
        .await;
    let mut variables = [
        ("AWS_ENDPOINT_URL", endpoint),
        ("AWS_ACCESS_KEY_ID", KEY),
        ("AWS_SECRET_ACCESS_KEY", "another secret"),
    ];
    let location = "s3://backups/parallax/monday";
    let refused = back_up(&coordinator, location, &variables).await;
    assert!(!refused.status.success());
    assert!(
        printed(&refused).contains("403 Forbidden (SignatureDoesNotMatch)"),
        "{}",
        printed(&refused)
    );
    assert!(!printed(&refused).contains("another secret"));
    variables[2].1 = SECRET;
    let backed_up = back_up(&coordinator, location, &variables).await;
    assert!(backed_up.status.success(), "{}", printed(&backed_up));
    let twice = back_up(&coordinator, location, &variables).await;
    assert!(printed(&twice).contains("a backup already exists there"));
    coordinator.stop().await;

    std::fs::remove_dir_all(data.join("db")).unwrap();
    let restore_output = restore(location, &data, &variables).await;
    assert!(
        restore_output.status.success(),
        "{}",
        printed(&restore_output)
    );
    let coordinator = start(&data).await;
    let docs = coordinator.call("GET", "/api/v1/monitors/docs", "").await;
    assert_eq!(docs.status, 200);
    coordinator.stop().await;
}

/// The coordinator disconnects a client that does not read for 30 s. A slow upload to the bucket
/// must not abort the backup that way.
#[tokio::test(flavor = "multi_thread")]
async fn backup_survives_a_slow_bucket() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    // Create two table files that are each larger than the socket buffers.
    for file in 0..2 {
        let options = store_rocksdb::Options {
            durability: store_rocksdb::Durability::Process,
            seed: 0,
            secrets_key: None,
        };
        let store = RocksStore::open(&data, &options).unwrap();
        for n in 0..48 {
            let (id, large) = (format!("docs {file}-{n}"), vec![0; 1 << 20]);
            let stored = store.replace(Kind::Surface, &id, None, Some(large)).await;
            assert!(stored.unwrap());
        }
    }
    let coordinator = start(&data).await;
    // This delay is the injected fault.
    let bucket = Bucket::with_first_upload_delay(Duration::from_secs(35)).await;
    let endpoint = format!("http://{}", bucket.address);
    let variables = [
        ("AWS_ENDPOINT_URL", &endpoint[..]),
        ("AWS_ACCESS_KEY_ID", KEY),
        ("AWS_SECRET_ACCESS_KEY", SECRET),
    ];
    let backed_up = back_up(&coordinator, "s3://backups/slow", &variables).await;
    assert!(backed_up.status.success(), "{}", printed(&backed_up));
    coordinator.stop().await;
}

/// `rotate-key` replaces the encryption key, and refuses to run while the coordinator is running.
#[tokio::test(flavor = "multi_thread")]
async fn rotate_key_replaces_the_encryption_key() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let coordinator = start(&data).await;
    coordinator
        .put("docs", &spec("https://a.example/mcp"))
        .await;
    let key = || std::fs::read(data.join("secrets.key")).unwrap();
    let old = key();
    let args = ["rotate-key", "--data-dir", data.to_str().unwrap()];
    let refused = run("parallax-coordinator", &args, &[]).await;
    assert!(!refused.status.success());
    assert!(printed(&refused).contains("is in use by another coordinator"));
    coordinator.stop().await;
    let rotated = run("parallax-coordinator", &args, &[]).await;
    assert!(rotated.status.success(), "{}", printed(&rotated));
    assert_ne!(key(), old);
    let coordinator = start(&data).await;
    let docs = coordinator.call("GET", "/api/v1/monitors/docs", "").await;
    assert_eq!(docs.status, 200);
    coordinator.stop().await;
    std::fs::write(data.join("secrets.key"), old).unwrap();
    let check = ["--in-memory", "rotate-key"];
    assert!(
        !run("parallax-coordinator", &check, &[])
            .await
            .status
            .success()
    );
    let args = [
        "--data-dir",
        data.to_str().unwrap(),
        "--grpc-listen",
        "127.0.0.1:0",
    ];
    let args = [&args[..], &["--http-listen", "127.0.0.1:0"]].concat();
    let refused = run("parallax-coordinator", &args, &[]).await;
    assert!(
        printed(&refused).contains("is encrypted with another key"),
        "{}",
        printed(&refused)
    );
}

/// No matter when a rotation is killed, the next process can read all data.
#[tokio::test(flavor = "multi_thread")]
async fn key_rotation_can_be_killed_at_any_time() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let coordinator = start(&data).await;
    for n in 0..200 {
        let name = format!("docs-{n}");
        let put = coordinator.put(&name, &spec("https://a.example/mcp")).await;
        assert_eq!(put.status, 201, "{put:?}");
    }
    let stopped = coordinator.stop().await;
    for ms in (0..200).step_by(10) {
        let mut rotation =
            tokio::process::Command::from(support::process::command("parallax-coordinator"))
                .args(["rotate-key", "--data-dir", data.to_str().unwrap()])
                .stdout(std::process::Stdio::null())
                .spawn()
                .unwrap();
        // This delay sets the moment of the kill.
        tokio::time::sleep(Duration::from_millis(ms)).await;
        rotation.kill().await.unwrap();
    }
    let coordinator = stopped.start().await;
    let stored = coordinator.call("GET", "/api/v1/monitors", "").await.json();
    assert_eq!(stored["monitors"].as_array().unwrap().len(), 200);
    coordinator.stop().await;
}
