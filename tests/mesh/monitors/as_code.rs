//! `parallax apply` with directories, diffs, pruning and many monitors.

use serde_json::{Map, Value, json};
use support::mesh::Coordinator;

use super::{URL, User, create_key, get, ids};

fn file(names: &[&str]) -> String {
    let monitors = names.iter().map(|name| json!({ "name": name, "url": URL }));
    json!({ "monitors": monitors.collect::<Vec<_>>() }).to_string()
}

#[tokio::test]
async fn diff_names_each_field_and_hides_secrets_and_variables() {
    let coordinator = Coordinator::start().await;
    let user = User::logged_in(&coordinator).await;
    let spec = "url: 'https://a.example/mcp?k=${KEY}', headers: {x-key: '${KEY}'}";
    user.write("m.yaml", &format!("monitors: {{docs: {{{spec}}}}}"));
    let old = [("KEY", "s3cret 1")];
    user.run_with("apply m.yaml", &old).await.ok();
    let more = "max_agents: 2, labels: {team: a}";
    user.write("m.yaml", &format!("monitors: {{docs: {{{spec}, {more}}}}}"));
    let expected = [
        "headers.x-key: (hidden) -> (hidden)",
        r#"labels.team: (not set) -> "a""#,
        "max_agents: 10 -> 2",
        "url: (hidden) -> (hidden)",
    ];
    let new = [("KEY", "s3cret 2")];
    let json = user.run_with("apply m.yaml --dry-run -o json", &new).await;
    let change = json!({ "pointer": "/max_agents", "before": 10, "after": 2 });
    assert_eq!(json.json()["monitors"][0]["changes"][2], change);
    for line in ["apply m.yaml --dry-run", "apply m.yaml"] {
        let stdout = user.run_with(line, &new).await.ok().stdout;
        let changes: Vec<_> = stdout.lines().skip(1).map(str::trim).collect();
        assert_eq!(changes, expected);
    }
    coordinator.stop().await;
}

#[tokio::test]
async fn prune_deletes_only_what_the_same_source_created() {
    let coordinator = Coordinator::start().await;
    let user = User::logged_in(&coordinator).await;
    let names = async || ids(&get(&coordinator, "monitors").await["monitors"]).join(" ");
    coordinator.put("manual", &json!({ "url": URL })).await;
    user.write("other.json", &file(&["other"]));
    user.run("apply other.json --source b").await.ok();
    user.write("dir/a.json", &file(&["kept"]));
    user.write(
        "dir/sub/b.yml",
        &file(&["gone", "manual", "other", "reused"]),
    );
    user.write("dir/.hidden/c.json", "{");
    user.write("dir/README.md", "{");
    user.run("apply dir --prune").await.fails(2, "--source");
    let misspelt = user.run("apply dri --source a --prune").await;
    misspelt.fails(2, "dri: no such file or directory");
    let prune = "apply dir --source a --prune";
    user.run(prune).await.fails(0, "belongs to source b");
    user.run("monitor edit gone --interval 2m").await.ok();
    user.run("monitor delete reused").await.ok();
    coordinator.put("reused", &json!({ "url": URL })).await;

    user.write("dir/sub/b.yml", "monitors: [");
    user.run(prune).await.fails(7, "b.yml");
    user.write(
        "dir/sub/b.yml",
        r#"{"mcpServers":{"gone":{"url":"no url"}}}"#,
    );
    user.run(prune).await.fails(7, "nothing was deleted");
    std::fs::remove_file(user.path("dir/sub/b.yml")).unwrap();
    let empty = user.run("apply dir/sub --source a --prune").await;
    empty.fails(7, "the directory has no");
    let expected = "unchanged  kept\ndeleted    gone\n";
    let dry_run = user.run(&format!("{prune} --dry-run")).await.ok();
    assert_eq!(dry_run.stdout, expected);
    assert_eq!(names().await, "gone kept manual other reused");
    let coordinator = coordinator.stop().await.start().await;
    assert_eq!(user.run(prune).await.ok().stdout, expected);
    let list = get(&coordinator, "monitors").await;
    assert_eq!(
        ids(&list["monitors"]),
        ["kept", "manual", "other", "reused"]
    );

    user.run("apply other.json --source a --adopt").await.ok();
    let pruned = user.run(&format!("{prune} -o json")).await.json();
    assert_eq!(pruned["pruned"], json!(["other"]));
    coordinator.stop().await;
}

#[tokio::test]
async fn restricted_key_stops_at_the_first_monitor_that_it_may_not_change() {
    let coordinator = Coordinator::start().await;
    let user = User::logged_in(&coordinator).await;
    let key = create_key(&coordinator, "write", &json!(["own"])).await;
    user.write("m.json", &file(&["own", "other"]));
    let as_ci = [("PARALLAX_API_KEY", &*key)];
    let ran = user.run_with("apply m.json", &as_ci).await;
    ran.fails(4, "monitor other: this key is restricted");
    let list = get(&coordinator, "monitors").await;
    assert_eq!(ids(&list["monitors"]), ["own"]);
    coordinator.stop().await;
}

#[tokio::test]
async fn thousands_of_monitors_need_few_requests() {
    let coordinator = Coordinator::start().await;
    let user = User::logged_in(&coordinator).await;
    let spec = |n: usize| {
        // Some monitors are close to the size limit of a request.
        let text = "x".repeat(if n < 3 { 65_300 } else { 0 });
        let calls = json!([{ "name": "t", "arguments": { "text": text } }]);
        let spec = json!({ "url": format!("https://h{n}.example/"), "calls": calls });
        (format!("m{n}"), spec)
    };
    let monitors: Map<String, Value> = (0..2000).map(spec).collect();
    user.write("m.json", &json!({ "monitors": monitors }).to_string());
    let key = create_key(&coordinator, "write", &Value::Null).await;
    let as_ci = [("PARALLAX_API_KEY", &*key)];
    let applied = user.run_with("apply m.json --source a > out", &as_ci).await;
    applied.fails(0, "2000 created");
    let http = coordinator.bound.http;
    let last = support::http_client::send(http, &key, "GET", "/api/v1/agents", "").await;
    let remaining = last.header("ratelimit").unwrap().split([';', '=']).nth(2);
    let remaining: u32 = remaining.unwrap().parse().unwrap();
    assert!(12_000 - remaining < 30, "{remaining}");

    user.write("m.json", &file(&["m7"]));
    let pruned = user.run("apply m.json --source a --prune > out").await;
    pruned.fails(0, "1999 deleted");
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn imported_servers_that_need_a_login_get_a_login_check() {
    use testbed::oauth::{Flaw, Walled};
    use testbed::server::{Dialect, Options, Server};
    let coordinator = Coordinator::start().await;
    let user = User::logged_in(&coordinator).await;
    let open = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let locked = Walled::start(Dialect::Modern, Flaw::None).await.unwrap();
    let file = json!({ "mcpServers": {
        "declared": { "url": open.url(), "oauth": { "clientId": "app" } },
        "locked": { "url": locked.url() },
        "open": { "url": open.url(), "oauth": false },
    } });
    user.write("mcp.json", &file.to_string());
    let apply = async |options: &str| {
        user.run(&format!("apply mcp.json {options}")).await.ok();
        let list = coordinator.call("GET", "/api/v1/monitors", "").await.json();
        [0, 1, 2].map(|n| list["monitors"][n]["spec"]["login_check"] == true)
    };
    assert_eq!(apply("").await, [true, false, false]);
    assert_eq!(apply("--login-check").await, [true, true, false]);
    let added = user
        .run(&format!(
            "monitor add {} --name other --no-wait",
            locked.url()
        ))
        .await;
    added.fails(0, "parallax monitor edit other --login-check");
    drop(locked);
    // A 401 without OAuth asks for an API key.
    open.script(|script| script.status = Some(401));
    assert_eq!(apply("--login-check").await, [true, true, false]);
}
