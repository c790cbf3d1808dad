//! Three coordinators on a real PostgreSQL server.

use std::time::Duration;

use serde_json::{Value, json};
use store_postgres::testing::{self, PASSWORD};
use support::cluster::faults::{self, Fault};
use support::cluster::{Binaries, Cluster, REPLICAS, STALE_HEADER, try_fetch, until, until_found};
use support::http_client::{Response, client};
use support::receiver::Receiver;
use testbed::receivers::{self, Service};
use testbed::server::{Dialect, Options, Server};

/// Number of monitors. It is large enough that the other replicas own two that the leader does not.
const MONITORS: usize = 16;
const AGENTS: [&str; REPLICAS] = ["ap", "eu", "us"];
/// The shortest interval that the coordinator accepts.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killing_the_leader_loses_no_result_and_no_page() {
    let Some(postgres) = testing::Server::start_or_skip() else {
        return;
    };
    let (folder, binaries) = (tempfile::tempdir().unwrap(), Binaries::default());
    let measured = faults::run(folder.path(), &binaries, postgres, Fault::Kill, true).await;
    println!("{measured:?}");
    assert!(measured.window_parts > 0, "a new cluster accepts parts");
}

fn set_tool(server: &Server, name: &str) {
    let tool = json!({ "name": name, "inputSchema": { "type": "object" } });
    server.script(|script| script.tools = Some(vec![tool]));
}

/// Reads a route until `condition` holds, and returns the response.
async fn until_read(
    cluster: &Cluster,
    replica: usize,
    route: &str,
    condition: impl Fn(&Value) -> bool,
) -> Value {
    let what = format!("{route} is as expected on replica {replica}");
    let read = async || Some(cluster.get(replica, route).await).filter(&condition);
    until_found(&what, read).await
}

async fn statuses_are_the_same_everywhere(cluster: &Cluster, names: &[String]) {
    for name in names {
        let route = format!("monitors/{name}/status");
        let first = until_read(cluster, 0, &route, |status| status["verdict"] == "up").await;
        for replica in 1..REPLICAS {
            let other = cluster.get(replica, &route).await;
            for field in ["verdict", "since", "generation", "url"] {
                assert_eq!(first[field], other[field], "{first:#}\n{other:#}");
            }
        }
    }
    for replica in 0..REPLICAS {
        let route = "statuses?verdict=up&region=eu&detail=true";
        until_read(cluster, replica, route, |page| {
            let statuses = page["statuses"].as_array().into_iter().flatten();
            let healthy = statuses.filter(|it| it["regions"][0]["state"] == "ok");
            healthy.map(|it| &it["detail"]["monitor"]).eq(names)
        })
        .await;
        let call = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": { "name": "list_statuses" } });
        let request = client()
            .post(format!("http://{}/mcp", cluster.replicas[replica].http))
            .bearer_auth(cluster.key())
            .header("content-type", "application/json")
            .header("accept", "application/json, text/event-stream");
        let reply = Response::fetch(request.body(call.to_string())).await.json();
        assert_eq!(
            reply["result"]["structuredContent"]["statuses"][0]["monitor"],
            names[0]
        );
    }
}

/// Returns the monitors of each replica.
async fn metrics_have_each_monitor_once(cluster: &Cluster, names: &[String]) -> Vec<Vec<String>> {
    let mut owned = Vec::new();
    for replica in 0..REPLICAS {
        owned.push(cluster.exported_monitors(replica).await);
    }
    let mut exported = owned.concat();
    exported.sort();
    assert_eq!(exported, names, "{owned:?}");
    owned
}

async fn status_page(cluster: &Cluster, replica: usize) -> Option<Response> {
    let url = format!("http://{}/status/main", cluster.replicas[replica].public);
    let response = try_fetch(client().get(url)).await;
    response.filter(|page| page.status == 200 && page.body.contains("Example status"))
}

async fn session_and_status_page_work_everywhere(cluster: &Cluster, monitor: &str) {
    let components = json!([{ "name": "Docs", "monitors": [monitor] }]);
    let page =
        json!({ "title": "Example status", "components": components, "domain": "status.test" });
    cluster.call(1, "PUT", "status-pages/main", &page).await;
    let login = cluster.request(2, "POST", "/ui/login");
    let login = login.header("content-type", "application/x-www-form-urlencoded");
    let login = Response::fetch(login.body(format!("key={}", cluster.key()))).await;
    assert_eq!(login.status, 303, "{login:?}");
    let cookie = login.header("set-cookie").unwrap().split(';').next();
    for replica in 0..REPLICAS {
        let request = || {
            cluster.request(
                replica,
                "GET",
                &format!("/ui/monitors/{monitor}?tab=probes"),
            )
        };
        assert_eq!(Response::fetch(request()).await.status, 303);
        let page = Response::fetch(request().header("cookie", cookie.unwrap())).await;
        assert!(
            page.status == 200 && page.body.contains(r#"class="result probe""#),
            "{page:?}"
        );
        let route = format!("monitors/{monitor}/reports?regions=eu");
        let probe = cluster.call(replica, "POST", &route, &Value::Null).await;
        assert_eq!(probe["results"][0]["report"]["outcome"]["kind"], "ok");
        let read = async || status_page(cluster, replica).await;
        let page = until_found("the status page is served", read).await;
        assert_eq!(page.header(STALE_HEADER), None);
        let visit = |path| {
            Response::fetch(
                cluster
                    .request(replica, "GET", path)
                    .header("host", "status.test"),
            )
        };
        assert!(visit("/").await.body.contains("Example status"));
        assert_eq!(visit("/api/v1/monitors").await.status, 404);
        until("the replica knows the domain", async || {
            visit("/livez").await.status == 404
        })
        .await;
    }
}

async fn changed_contract_is_approved(cluster: &Cluster, monitor: &str, server: &Server) {
    let route = format!("monitors/{monitor}/contract");
    until_read(cluster, 0, &route, |contract| !contract["pin"].is_null()).await;
    set_tool(server, "renamed");
    let changed = |contract: &Value| {
        let mut seen = contract["seen"].as_array()?.iter();
        let other = seen.find(|seen| seen["pinned"] == false)?;
        Some(other["fingerprint"].clone())
    };
    let contract = until_read(cluster, 1, &route, |contract| changed(contract).is_some()).await;
    let approval = json!({ "fingerprint": changed(&contract) });
    let approve = format!("{route}/approve");
    cluster.call(2, "POST", &approve, &approval).await;
    for replica in 0..REPLICAS {
        let pin = &cluster.get(replica, &route).await["pin"];
        assert_eq!(pin["fingerprint"], approval["fingerprint"], "{pin:#}");
    }
}

async fn gate_promotes(cluster: &Cluster, monitor: &str) {
    let request = json!({
        "monitor": monitor, "interval": "1s", "warmup": "1s", "for": "10s", "timeout": "100s",
        "max_p95": "5s",
    });
    let gate = cluster.call(0, "POST", "gates", &request).await;
    let route = format!("gates/{}", gate["id"]);
    for replica in 0..REPLICAS {
        let gate = until_read(cluster, replica, &route, |it| it["decision"] != "pending").await;
        assert_eq!(gate["decision"], "promote", "{gate:#}");
    }
}

async fn revoked_key_is_rejected_everywhere(cluster: &Cluster) {
    let request = json!({ "name": "reader", "scope": "read" });
    let created = cluster.call(0, "POST", "keys", &request).await;
    let expect = async |status: u16| {
        for replica in 0..REPLICAS {
            for path in ["/api/v1/monitors", "/metrics"] {
                let request = cluster.request(replica, "GET", path);
                let request = request.bearer_auth(created["key"].as_str().unwrap());
                let response = Response::fetch(request).await;
                assert_eq!(response.status, status, "{path} on replica {replica}");
            }
        }
    };
    expect(200).await;
    let route = format!("keys/{}", created["id"].as_str().unwrap());
    cluster.call(1, "DELETE", &route, &Value::Null).await;
    expect(401).await;
}

/// A replica that joins receives the quarantines that began before it started.
async fn quarantine_applies_on_a_restarted_replica(cluster: &mut Cluster, replica: usize) {
    let agent = AGENTS[1];
    let route = format!("agents/{agent}/quarantine");
    cluster.call(replica, "POST", &route, &Value::Null).await;
    cluster.stop_replica(replica).await;
    cluster.start_replica(replica);
    cluster.until_balanced().await;
    let owned = async || cluster.exported_monitors(replica).await.pop();
    let monitor = until_found("the restarted replica has a monitor", owned).await;
    let has_no_vote =
        |region: &Value| region["region"] == agent && region["reason"] == "agent_fault";
    let route = format!("monitors/{monitor}/status");
    until_read(cluster, replica, &route, |status| {
        status["regions"]
            .as_array()
            .unwrap()
            .iter()
            .any(has_no_vote)
    })
    .await;
}

async fn revoked_agent_is_rejected_everywhere(cluster: &mut Cluster, agent: &str) {
    let (route, mut logged) = (format!("agents/{agent}/revoke"), cluster.log(agent).len());
    cluster.call(1, "POST", &route, &Value::Null).await;
    let is_rejected = async || cluster.log(agent)[logged..].contains("revoked");
    until("the running agent is rejected", is_rejected).await;
    for replica in 0..REPLICAS {
        cluster.kill_agent(agent);
        logged = cluster.log(agent).len();
        cluster.start_agent(agent, replica, true);
        let is_rejected = async || cluster.log(agent)[logged..].contains("revoked");
        until("the restarted agent is rejected", is_rejected).await;
        assert!(!cluster.log(agent)[logged..].contains("link up"));
    }
}

async fn start(folder: &std::path::Path, postgres: &testing::Server, args: &[&str]) -> Cluster {
    let (urls, key_file) = (std::array::from_fn(|_| postgres.url()), postgres.key_file());
    Cluster::start(folder, &Binaries::default(), urls, &key_file, args).await
}

async fn add_monitor(cluster: &Cluster, replica: usize, name: &str) -> Server {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    set_tool(&server, "search");
    let spec = json!({
        "url": server.url(), "interval": "10s", "step_timeout": "5s", "total_timeout": "8s",
    });
    let route = format!("monitors/{name}");
    cluster.call(replica, "PUT", &route, &spec).await;
    server
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_replica_serves_the_same_product() {
    let Some(postgres) = testing::Server::start_or_skip() else {
        return;
    };
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = start(
        folder.path(),
        &postgres,
        &[
            "--pages-on-http-listen",
            "--external-url",
            "http://mesh.test",
        ],
    )
    .await;
    let leader = cluster.until_balanced().await;
    let names: Vec<String> = (0..MONITORS).map(|n| format!("m-{n:02}")).collect();
    let mut servers = Vec::new();
    for (number, name) in names.iter().enumerate() {
        servers.push(add_monitor(&cluster, number % REPLICAS, name).await);
    }
    for (replica, name) in AGENTS.into_iter().enumerate() {
        cluster.add_agent(name, replica).await;
    }
    statuses_are_the_same_everywhere(&cluster, &names).await;
    let mut owned = metrics_have_each_monitor_once(&cluster, &names).await;
    owned.remove(leader);
    let remote = owned.concat();
    let server = &servers[names.binary_search(&remote[0]).unwrap()];
    session_and_status_page_work_everywhere(&cluster, &remote[0]).await;
    revoked_key_is_rejected_everywhere(&cluster).await;
    tokio::join!(
        changed_contract_is_approved(&cluster, &remote[0], server),
        gate_promotes(&cluster, &remote[1]),
    );
    quarantine_applies_on_a_restarted_replica(&mut cluster, (leader + 1) % REPLICAS).await;
    revoked_agent_is_rejected_everywhere(&mut cluster, AGENTS[0]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_the_database_pages_are_stale_and_heartbeats_stop_until_it_returns() {
    let Some(mut postgres) = testing::Server::start_or_skip() else {
        return;
    };
    let (folder, heartbeats) = (tempfile::tempdir().unwrap(), Receiver::start().await);
    let url = format!("http://{}/ping", heartbeats.address);
    let interval = HEARTBEAT_INTERVAL.as_secs().to_string();
    let args = [
        "--pages-on-http-listen",
        "--external-url",
        "http://mesh.test",
        "--heartbeat-url",
        &url,
        "--heartbeat-interval",
        &interval,
    ];
    let mut cluster = start(folder.path(), &postgres, &args).await;
    let _server = add_monitor(&cluster, 0, "docs").await;
    cluster.add_agent("eu", 1).await;
    cluster.add_agent("us", 2).await;
    statuses_are_the_same_everywhere(&cluster, &["docs".to_owned()]).await;
    session_and_status_page_work_everywhere(&cluster, "docs").await;
    let count = || heartbeats.requests().len();
    until("a heartbeat arrives", async || count() > 0).await;
    let until_pages = async |is_stale: bool| {
        for replica in 0..REPLICAS {
            let what = format!("replica {replica} serves the page with is_stale = {is_stale}");
            until(&what, async || {
                let page = status_page(&cluster, replica).await;
                page.is_some_and(|page| page.header(STALE_HEADER).is_some() == is_stale)
            })
            .await;
        }
    };

    let components = json!([{ "name": "Docs", "monitors": ["docs"] }]);
    let page = json!({ "title": "Never opened", "components": components });
    cluster.call(0, "PUT", "status-pages/cold", &page).await;

    postgres.stop().unwrap();
    until_pages(true).await;
    let before = count();
    tokio::time::sleep(HEARTBEAT_INTERVAL + Duration::from_secs(1)).await;
    assert_eq!(count(), before, "a heartbeat was sent without the database");
    until_pages(true).await;
    let until_status = async |page: &str, description: &str| {
        let what = format!("the status page {page} shows `{description}`");
        until(&what, async || {
            let public = cluster.replicas[0].public;
            let url = format!("http://{public}/status/{page}/api/v2/status.json");
            let response = try_fetch(client().get(url)).await;
            response.is_some_and(|response| response.body.contains(description))
        })
        .await;
    };
    until_status("main", "No Data").await;
    until_status("cold", "No Data").await;

    let restarted = telemetry::clock::wall();
    postgres.restart().unwrap();
    until_pages(false).await;
    until_status("main", "All Systems Operational").await;
    until("heartbeats resume", async || count() > before).await;
    let is_new = |region: &Value| {
        let at = region["last_probe_at"].as_str();
        at.is_some_and(|at| at.parse::<jiff::Timestamp>().unwrap() > restarted)
    };
    until_read(&cluster, 0, "monitors/docs/status", |status| {
        let mut regions = status["regions"].as_array().unwrap().iter();
        status["verdict"] == "up" && regions.all(is_new)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_the_database_one_replica_pages_from_memory() {
    let Some(mut postgres) = testing::Server::start_or_skip() else {
        return;
    };
    let folder = tempfile::tempdir().unwrap();
    let cluster = start(folder.path(), &postgres, &[]).await;
    let pager = receivers::Receiver::start(Service::PagerDuty)
        .await
        .unwrap();
    cluster
        .call(0, "PUT", "channels/pager", &pager.channel())
        .await;
    let until_actions = async |expected: &[&str]| {
        for _ in 0..120 {
            if pager.messages().len() < expected.len() {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        }
        let actions = pager
            .messages()
            .into_iter()
            .map(|it| it.json["event_action"].clone());
        assert_eq!(Vec::from_iter(actions), expected);
    };
    postgres.stop().unwrap();
    until_actions(&["trigger"]).await;
    postgres.restart().unwrap();
    until_actions(&["trigger", "resolve"]).await;
    let events = pager.messages();
    assert!(events[0].headline().contains("cannot page"));
    assert_eq!(events[0].json["dedup_key"], events[1].json["dedup_key"]);
}

#[tokio::test]
async fn wrong_database_settings_give_clear_errors() {
    let Some(postgres) = testing::Server::start_or_skip() else {
        return;
    };
    let (url, key, folder) = (
        postgres.url(),
        postgres.key_file(),
        tempfile::tempdir().unwrap(),
    );
    let options = store_postgres::Options::default();
    let parsed = url.parse().unwrap();
    let store = store_postgres::PostgresStore::connect(&parsed, &key, options).await;
    drop(store.unwrap());
    let other_key = folder.path().join("other.key");
    let mut random = [0_u8; 32];
    aws_lc_rs::rand::fill(&mut random).unwrap();
    std::fs::write(&other_key, random).unwrap();
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o600);
    std::fs::set_permissions(&other_key, private).unwrap();
    let absent_key = folder.path().join("absent.key");
    let wrong_password = url.replace(PASSWORD, "wrong");
    let cases = [
        (
            "mysql://127.0.0.1/parallax",
            Some(&key),
            "invalid PostgreSQL URL",
        ),
        (&wrong_password, Some(&key), "password"),
        (&format!("{url}_absent"), Some(&key), "parallax_absent"),
        (
            &url,
            Some(&other_key),
            "the key file that the database was set up with",
        ),
        (&url, Some(&absent_key), "secrets-key-file: "),
        (&url, None, "secrets-key-file: is not set"),
    ];
    for (url, key, expected) in cases {
        let mut command =
            tokio::process::Command::from(support::process::command("parallax-coordinator"));
        command.current_dir(folder.path()).kill_on_drop(true);
        command.args(["--database-url", url, "--admin-key-file", "admin.key"]);
        for listener in ["--http-listen", "--grpc-listen", "--cluster-listen"] {
            command.args([listener, "127.0.0.1:0"]);
        }
        if let Some(key) = key {
            command.arg("--secrets-key-file").arg(key);
        }
        let output = tokio::time::timeout(Duration::from_secs(60), command.output()).await;
        let output = output.expect(expected).unwrap();
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success(), "{message}");
        assert!(message.contains(expected), "{expected}: {message}");
        assert!(!message.contains(PASSWORD), "{message}");
    }
    let replicas = postgres.sql("parallax", "SELECT count(*) FROM parallax.replicas");
    assert_eq!(replicas.unwrap(), "0");
}
