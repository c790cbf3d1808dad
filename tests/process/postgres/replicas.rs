//! Running replicas while the database fails in part, and while its key is rotated.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::{Value, json};
use store_postgres::testing::{self, PASSWORD};
use support::cluster::{Binaries, Cluster, REPLICAS, try_fetch, until, until_found};
use support::http_client::{Response, client};
use support::process::Daemon;
use support::receiver::Receiver;
use testbed::free_address;
use testbed::server::{Dialect, Options, Server};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::coordinator;

/// The schema as release 0.2.0 created it, in a database that publishes all of its tables.
const PUBLISHED_SCHEMA_1: [&str; 3] = [
    "SET ROLE parallax; CREATE SCHEMA parallax;",
    include_str!("../../../crates/store-postgres/migrations/1.sql"),
    "UPDATE parallax.schema_info SET version = 1, oldest_program = 1;
     RESET ROLE; CREATE PUBLICATION everything FOR ALL TABLES",
];
/// The shortest interval that the coordinator accepts, and a margin.
const HEARTBEAT_WAIT: Duration = Duration::from_secs(11);

pub(super) async fn start(folder: &Path, postgres: &testing::Server, args: &[&str]) -> Cluster {
    let (urls, key_file) = (std::array::from_fn(|_| postgres.url()), postgres.key_file());
    Cluster::start(folder, &Binaries::default(), urls, &key_file, args).await
}

async fn get(address: SocketAddr, path: &str) -> Option<Response> {
    try_fetch(client().get(format!("http://{address}{path}"))).await
}

/// Waits until a replica is unready, and returns its index.
async fn unready_replica(cluster: &Cluster) -> usize {
    until_found("a replica is unready", async || {
        for (index, replica) in cluster.replicas.iter().enumerate() {
            if get(replica.http, "/readyz").await?.status == 503 {
                return Some(index);
            }
        }
        None
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejected_transitions_and_incidents_are_reported_and_a_publication_rejects_none() {
    let Some(postgres) = testing::Server::start_or_skip() else {
        return;
    };
    let sql = |text: &str| postgres.sql("parallax", text).unwrap();
    sql(&PUBLISHED_SCHEMA_1.concat());
    sql("CREATE FUNCTION reject() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''rejected''; END';
         CREATE TRIGGER reject BEFORE INSERT ON parallax.feed FOR EACH ROW EXECUTE FUNCTION reject();
         CREATE TRIGGER reject BEFORE UPDATE ON parallax.consumers FOR EACH ROW
             WHEN (NEW.position > OLD.position) EXECUTE FUNCTION reject()");
    let (folder, heartbeats) = (tempfile::tempdir().unwrap(), Receiver::start().await);
    let url = format!("http://{}/ping", heartbeats.address);
    let args = ["--heartbeat-url", &url, "--heartbeat-interval", "10"];
    let mut cluster = start(folder.path(), &postgres, &args).await;
    let target = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    target.script(|script| script.status = Some(502));
    let spec = json!({ "url": target.url(), "interval": "10s", "step_timeout": "5s", "total_timeout": "8s" });
    cluster.call(0, "PUT", "monitors/docs", &spec).await;
    cluster.add_agent("eu", 0).await;
    let count = || heartbeats.requests().len();
    let assert_no_heartbeat = async |wait: Duration| {
        let before = count();
        tokio::time::sleep(wait).await;
        assert_eq!(count(), before, "a heartbeat was sent");
    };

    let owner = unready_replica(&cluster).await;
    let role = cluster.role(owner).await;
    assert!(role["problem"].as_str().unwrap().contains("cannot store"));
    let metrics = cluster.request(owner, "GET", "/metrics");
    let metrics = Response::fetch(metrics.bearer_auth(cluster.key())).await;
    assert!(metrics.body.contains("\nparallax_coordinator_store_ok 0"));
    let until_health = async |status: &str| {
        let address = cluster.replicas[(owner + 1) % REPLICAS].http;
        let read = async || get(address, "/health").await.map(|it| it.json());
        let is_expected = async || read().await.is_some_and(|it| it["status"] == status);
        until(&format!("/health is {status}"), is_expected).await;
    };
    until_health("degraded").await;
    assert_no_heartbeat(HEARTBEAT_WAIT).await;

    sql("DROP TRIGGER reject ON parallax.feed");
    until_health("ok").await;
    let ready = get(cluster.replicas[owner].http, "/readyz").await;
    assert_eq!(ready.unwrap().status, 200);
    assert_no_heartbeat(HEARTBEAT_WAIT).await;

    let before = count();
    sql("DROP TRIGGER reject ON parallax.consumers");
    let has_incident = async || cluster.get(0, "incidents").await["incidents"][0].is_object();
    until("an incident opens", has_incident).await;
    until("heartbeats resume", async || count() > before).await;
}

/// Starts a proxy that, while the flag is set, answers each start-up message with SQLSTATE XX000.
async fn start_proxy(target: u16) -> (u16, Arc<AtomicBool>) {
    const ERROR: &[u8] = b"E\0\0\0\x23SFATAL\0CXX000\0Mcompute is off\0\0";
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let flag = Arc::new(AtomicBool::new(false));
    let is_failing = Arc::clone(&flag);
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let is_failing = is_failing.load(Ordering::Relaxed);
            tokio::spawn(async move {
                if is_failing {
                    let length = client.read_u32().await? as usize;
                    client.read_exact(&mut vec![0; length - 4]).await?;
                    return client.write_all(ERROR).await;
                }
                let mut server = TcpStream::connect(("127.0.0.1", target)).await?;
                let copied = tokio::io::copy_bidirectional(&mut client, &mut server);
                copied.await.map(drop)
            });
        }
    });
    (port, flag)
}

/// Starts one replica. It reaches itself as a Pod on an IPv6 network does, if the host has IPv6.
fn start_alone(folder: &Path, url: &str, key: &Path) -> (SocketAddr, Daemon) {
    let (http, port) = (free_address(), free_address().port());
    let (listen, advertise) = match std::net::TcpListener::bind("[::1]:0") {
        Ok(_) => (format!("[::1]:{port}"), format!("::1:{port}")),
        Err(_) => (format!("127.0.0.1:{port}"), format!("127.0.0.1:{port}")),
    };
    let args = [
        format!("--database-url={url}"),
        format!("--secrets-key-file={}", key.display()),
        format!("--admin-key-file={}", folder.join("admin.key").display()),
        format!("--http-listen={http}"),
        format!("--grpc-listen={}", free_address()),
        format!("--cluster-listen={listen}"),
        format!("--cluster-advertise={advertise}"),
    ];
    let args = args.each_ref().map(String::as_str);
    let log = folder.join(format!("alone-{port}.log"));
    (http, Daemon::start("parallax-coordinator", &args, &log))
}

async fn until_serving(http: SocketAddr, replica: &Daemon) {
    until("the replica serves all shards", async || {
        let log = replica.log();
        let role = get(http, "/health/replica").await.map(|it| it.json());
        assert!(role.is_some() || !log.contains("database-url:"), "{log}");
        role.is_some_and(|role| role["shards"] == 256 && role["is_leader"] == true)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn started_replica_outlasts_a_proxy_fault_and_a_changed_password() {
    let Some(postgres) = testing::Server::start_or_skip() else {
        return;
    };
    let (port, is_failing) = start_proxy(postgres.port()).await;
    let url = format!("{}?sslmode=disable", testing::url(&[port], "parallax"));
    let folder = tempfile::tempdir().unwrap();
    let (http, replica) = start_alone(folder.path(), &url, &postgres.key_file());
    until_serving(http, &replica).await;

    is_failing.store(true, Ordering::Relaxed);
    let sql = |text: &str| postgres.sql("postgres", text).unwrap();
    sql("ALTER ROLE parallax PASSWORD 'other'");
    sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'parallax'");
    let has_stopped = async || replica.log().contains("has stopped evaluating");
    until("the replica gives up its leases", has_stopped).await;
    // The replica tries to connect twice a second.
    tokio::time::sleep(Duration::from_secs(2)).await;
    is_failing.store(false, Ordering::Relaxed);
    tokio::time::sleep(Duration::from_secs(2)).await;
    sql(&format!("ALTER ROLE parallax PASSWORD '{PASSWORD}'"));
    until_serving(http, &replica).await;
    assert!(replica.log().contains("compute is off"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn key_is_rotated_in_a_running_cluster_across_a_crash() {
    let Some(postgres) = testing::Server::start_or_skip() else {
        return;
    };
    let folder = tempfile::tempdir().unwrap();
    let [new, unknown] = ["new.key", "unknown.key"].map(|name| {
        let mut random = [0_u8; 32];
        aws_lc_rs::rand::fill(&mut random).unwrap();
        let digits = random.map(|byte| format!("{byte:02x}")).concat();
        let path = postgres.write_file(name, &digits).unwrap();
        path.display().to_string()
    });
    let (url, old) = (postgres.url(), postgres.key_file().display().to_string());
    let mut cluster = start(folder.path(), &postgres, &["--next-secrets-key-file", &new]).await;
    let spec = json!({ "url": "http://127.0.0.1:9/mcp", "headers": { "x-key": "s3cret" } });
    cluster.call(0, "PUT", "monitors/before", &spec).await;
    let command = [
        "rotate-key",
        "--database-url",
        &url,
        "--secrets-key-file",
        &old,
    ];
    let refused = coordinator(&[&command[..], &["--new-key-file", &unknown]].concat());
    assert!(refused.unwrap_err().contains("do not have the new key"));

    let command = [&command[..], &["--new-key-file", &new]].concat();
    let log = folder.path().join("rotation.log");
    // The command keeps retrying this error, so it is killed before it has finished.
    let stall = "CREATE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN RAISE lock_not_available; END';
        CREATE TRIGGER stall BEFORE UPDATE ON parallax.monitors FOR EACH ROW EXECUTE FUNCTION stall()";
    postgres.sql("parallax", stall).unwrap();
    let rotation = Daemon::start("parallax-coordinator", &command, &log);
    let state = || postgres.sql("parallax", "SELECT key_id FROM parallax.schema_info");
    until("the rotation starts", async || {
        state().unwrap().contains(' ')
    })
    .await;
    drop(rotation);
    postgres
        .sql("parallax", "DROP FUNCTION stall CASCADE")
        .unwrap();
    cluster.call(1, "PUT", "monitors/during", &spec).await;
    cluster.stop_replica(0).await;
    cluster.start_replica(0);
    cluster.until_balanced().await;
    assert!(coordinator(&command).unwrap().contains("is now encrypted"));
    cluster.call(2, "PUT", "monitors/after", &spec).await;
    let names = |list: &Value| list["monitors"].as_array().map(Vec::len);
    assert_eq!(names(&cluster.get(0, "monitors").await), Some(3));
    for index in 0..REPLICAS {
        let log = cluster.log(&format!("replica-{index}"));
        assert!(!log.contains("has stopped evaluating"), "{log}");
        cluster.stop_replica(index).await;
    }

    let (_, stale) = start_alone(folder.path(), &url, Path::new(&old));
    let is_refused = async || stale.log().contains("are encrypted with key");
    until("the old key is refused", is_refused).await;
    let (http, replica) = start_alone(folder.path(), &url, Path::new(&new));
    until_serving(http, &replica).await;
    let request = client().get(format!("http://{http}/api/v1/monitors"));
    let list = Response::fetch(request.bearer_auth(cluster.key())).await;
    assert_eq!(names(&list.json()), Some(3), "{list:?}");
}
