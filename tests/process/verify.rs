//! `parallax verify` and the egress list, with a real coordinator and agents.

use serde_json::{Value, json};
use support::cli::Cli;
use support::rig::{ALLOW, Rig};
use testbed::server::{Dialect, Options, Server};

/// Runs `parallax` with only these variables, checks its exit status and returns its stdout.
async fn parallax(variables: &[(&str, String)], args: &str, code: i32) -> String {
    let cli = Cli::local().envs(variables.iter().cloned());
    cli.run(args).await.assert_status(code).stdout
}

fn api(rig: &Rig) -> Vec<(&'static str, String)> {
    vec![
        ("PARALLAX_API", format!("http://{}", rig.http)),
        ("PARALLAX_API_KEY", rig.key()),
    ]
}

/// Verifies the server as the monitor `docs`, and returns the JSON document.
async fn verify(rig: &Rig, server: &Server, args: &str, code: i32) -> Value {
    let mut variables = api(rig);
    variables.extend([
        ("PARALLAX_VERIFY_URL", server.url()),
        ("PARALLAX_VERIFY_MONITOR", "docs".to_owned()),
        ("PARALLAX_VERIFY_OUTPUT", "json".to_owned()),
        ("PARALLAX_VERIFY_INTERVAL", "20ms".to_owned()),
        ("PARALLAX_VERIFY_WAIT", "1s".to_owned()),
    ]);
    let stdout = parallax(&variables, &format!("verify {args}"), code).await;
    serde_json::from_str(&stdout).unwrap()
}

/// Returns `changed`, and the results for the monitor and the marker.
fn effects(document: &Value) -> Value {
    let result = |step: &str| &document[step]["result"];
    json!([document["changed"], result("monitor"), result("deploy")])
}

async fn server() -> Server {
    Server::start(Options::new(Dialect::Modern)).await.unwrap()
}

#[tokio::test]
async fn registers_only_after_a_pass_and_repeats_without_changes() {
    let (rig, server) = (Rig::start(&[]).await, server().await);
    server.script(|script| script.status = Some(502));
    let failed = verify(&rig, &server, "--version 1", 1).await;
    assert_eq!(failed["failed_step"], "probe");
    assert_eq!(effects(&failed), json!([false, null, null]));
    let created = json!([true, "created", "created"]);
    let planned = verify(&rig, &server, "--version 1 --dry-run", 0).await;
    assert_eq!(effects(&planned), created);
    assert_eq!(rig.get("monitors").await["monitors"], json!([]));

    server.script(|script| script.status = None);
    let args = "--version 1 --monitor-interval 60s --monitor-header X-Api-Key:s3cret-value";
    assert_eq!(effects(&verify(&rig, &server, args, 0).await), created);
    for args in [args, "--version 1", &format!("{args} --dry-run")] {
        let repeated = verify(&rig, &server, args, 0).await;
        assert_eq!(effects(&repeated), json!([false, "unchanged", "unchanged"]));
    }

    server.script(|script| script.status = Some(502));
    let failed = verify(&rig, &server, "--version 2 --monitor-owner x", 1).await;
    assert_eq!(effects(&failed), json!([true, null, "created"]));
    assert_eq!(rig.get("deploys").await["deploys"][0]["result"], "failed");
    server.script(|script| script.status = None);
    let fixed = verify(&rig, &server, "--version 2", 0).await;
    assert_eq!(effects(&fixed), json!([true, "unchanged", "changed"]));
    assert_eq!(
        rig.get("deploys").await["deploys"][0]["result"],
        "succeeded"
    );
}

#[tokio::test]
async fn keeps_the_settings_that_the_options_do_not_name() {
    let (rig, server) = (Rig::start(&[]).await, server().await);
    let spec = json!({
        "url": server.url(), "interval": "5m", "labels": { "team": "search" },
        "headers": { "authorization": "Bearer s3cret-value" }, "paused": true,
    });
    rig.put(spec).await;
    let mut expected = rig.get("monitors/docs").await["spec"].take();
    let document = verify(&rig, &server, "--monitor-label tier=1", 0).await;
    assert_eq!(document["monitor"]["changes"].as_array().unwrap().len(), 1);
    let invalid = verify(&rig, &server, "--monitor-header no-colon", 2).await;
    assert_eq!(invalid["message"], "--monitor-header: expected NAME: VALUE");
    expected["labels"]["tier"] = json!("1");
    assert_eq!(rig.get("monitors/docs").await["spec"], expected);
}

#[tokio::test]
async fn only_monitor_url_moves_a_monitor() {
    let (rig, idle) = (Rig::start(&[]).await, server().await);
    let public = "https://mcp.example.com/mcp?api_key=k3y-0f-the-pub1ic-url";
    rig.put(json!({ "url": public, "paused": true })).await;
    let watched = async || rig.get("monitors/docs").await["spec"]["url"].take();

    let kept = verify(&rig, &idle, "--version 1 --monitor-label tier=1", 0).await;
    assert_eq!(effects(&kept), json!([true, "changed", "created"]));
    let warnings = kept["warnings"].to_string();
    for words in ["https://mcp.example.com/mcp", &idle.url(), "--monitor-url"] {
        assert!(warnings.contains(words), "{warnings}");
    }
    assert!(!kept.to_string().contains("k3y-0f"), "{kept}");

    let moving = format!("--monitor-set url={}", idle.url());
    for args in ["--version 2 --gate", "--gate --dry-run", &moving] {
        let refused = verify(&rig, &idle, args, 2).await;
        assert_eq!(effects(&refused), json!([false, null, null]));
        assert!(refused["message"].to_string().contains("--monitor-url"));
    }
    for args in ["--no-register", &format!("--monitor-url {public}")] {
        let settled = verify(&rig, &idle, &format!("--gate --dry-run {args}"), 0).await;
        assert_eq!(settled["changed"], false);
    }
    assert_eq!(watched().await, public);

    verify(&rig, &idle, &format!("--monitor-url {}", idle.url()), 0).await;
    assert_eq!(watched().await, idle.url());
}

#[tokio::test]
async fn marks_a_monitor_from_a_file_without_changing_it() {
    let (folder, server) = (tempfile::tempdir().unwrap(), server().await);
    let file = json!({ "monitors": { "docs": { "url": server.url() } } });
    std::fs::write(folder.path().join("docs.json"), file.to_string()).unwrap();
    let rig = Rig::start(&["--monitors-dir", folder.path().to_str().unwrap()]).await;
    let is_loaded = |list: &Value| list["monitors"][0]["id"] == "docs";
    rig.until("monitors", 60, is_loaded).await;
    let document = verify(&rig, &server, "--version 1 --monitor-owner x", 0).await;
    assert_eq!(
        effects(&document),
        json!([true, "managed_by_file", "created"])
    );
    assert_eq!(document["warnings"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn gate_decides_the_exit_status() {
    let rig = Rig::start(&["--max-requests-per-minute", "100000"]).await;
    let (_agent, server) = (rig.agent("a", "eu/a", &ALLOW).await, server().await);
    for (id, decision, code) in [
        (1, "promote", 0),
        (2, "rollback", 1),
        (3, "inconclusive", 8),
    ] {
        let args = format!("--version {id} --gate --gate-for 20m --gate-timeout 30m");
        let decide = async {
            let has_started = |list: &Value| list["gates"][0]["id"] == id;
            rig.until("gates", 60, has_started).await;
            let args = format!("gate override {id} {decision} --reason test");
            parallax(&api(&rig), &args, code).await;
        };
        let (document, ()) = tokio::join!(verify(&rig, &server, &args, code), decide);
        let gate = &document["gate"];
        assert_eq!(gate["decision"], decision);
        assert_eq!(gate["deploy"], document["deploy"]["id"]);
        assert_eq!(gate["rules"]["timeout"], "30m");
    }
}

#[tokio::test]
async fn probe_needs_no_coordinator_and_its_absence_is_not_a_rollback() {
    let (mut rig, server) = (Rig::start(&[]).await, server().await);
    let probe = format!("verify {} --consecutive 2 --interval 10ms", server.url());
    parallax(&[], &probe, 0).await;
    rig.coordinator.take().unwrap().kill();
    let junit = rig.path("junit.xml");
    let args = format!("--retry-for 1ms --junit {junit}");
    let failed = verify(&rig, &server, &args, 5).await;
    assert_eq!(failed["failed_step"], "register");
    let xml = std::fs::read_to_string(junit).unwrap();
    assert_eq!(xml.matches("<error ").count(), 1, "{xml}");
    let passed = verify(&rig, &server, "--retry-for 1ms --best-effort", 0).await;
    assert_eq!(passed["warnings"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn egress_list_survives_a_restart_and_omits_revoked_agents() {
    let mut rig = Rig::start(&[]).await;
    let observed = rig.agent("a", "eu/a", &ALLOW).await;
    let labels = json!({ "egress": "198.51.100.7,2001:db8::/64" });
    let request = json!({ "agent": "b", "region": "us", "provider": "b", "labels": labels });
    let declared = rig.enrol(&request, &ALLOW).await;
    let is_seen = |list: &Value| list["agents"][0]["observed"] == "127.0.0.1";
    assert_eq!(rig.until("egress", 60, is_seen).await["complete"], false);
    drop((observed, declared));
    rig.start_coordinator(&[]).await;
    let list = async |args: &str| parallax(&api(&rig), args, 0).await;
    assert_eq!(
        list("agents egress").await,
        "198.51.100.7/32\n2001:db8::/64\n"
    );
    assert_eq!(
        list("agents egress --private --region eu").await,
        "127.0.0.1/32\n"
    );
    list("agents revoke b").await;
    assert_eq!(list("agents egress --private").await, "127.0.0.1/32\n");
}

#[tokio::test]
async fn seven_probes_call_only_marked_tools_every_time() {
    for (hint, expected) in [
        ("readOnlyHint", 7),
        ("idempotentHint", 7),
        ("openWorldHint", 3),
    ] {
        let server = server().await;
        let schema = json!({ "type": "object" });
        let tool = json!({ "name": "echo", "inputSchema": schema, "annotations": { hint: true } });
        server.script(|script| script.tools = Some(vec![tool]));

        let url = server.url();
        let args = format!("verify {url} --call echo --arg text=hi --interval 1ms -o json");
        let document: Value = serde_json::from_str(&parallax(&[], &args, 0).await).unwrap();
        assert_eq!(document["probe"]["wait"]["attempts"], 7);
        assert_eq!(server.log().methods()["tools/call"], expected, "{hint}");
        let steps = document["probe"]["steps"].to_string();
        assert!(steps.contains("tools_call"), "{steps}");
    }
}

#[tokio::test]
async fn a_used_up_quota_is_not_probed_before_its_reset() {
    for (remaining, code, attempts) in [("1000", 0, 7), ("0", 6, 1)] {
        let server = server().await;
        let headers = [
            ("ratelimit-remaining", remaining),
            ("ratelimit-reset", "3600"),
        ];
        let headers = headers.map(|(name, value)| (name.to_owned(), value.to_owned()));
        server.script(|script| script.headers = headers.into());

        let args = format!("verify {} --interval 1ms -o json", server.url());
        let document: Value = serde_json::from_str(&parallax(&[], &args, code).await).unwrap();
        assert_eq!(document["probe"]["wait"]["attempts"], attempts);
        let message = document["message"].to_string();
        assert_eq!(
            message.contains("quota needs a pause"),
            code != 0,
            "{message}"
        );
    }
}
