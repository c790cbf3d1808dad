//! `parallax-coordinator --local-agent`, and the README's quick start.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use support::process::{Daemon, binary};
use support::rig::{ALLOW, Canaries, Rig, warnings};
use testbed::free_address;

const LOCAL: [&str; 3] = ["--local-agent", ALLOW[0], ALLOW[1]];

/// Waits until the local agent is connected, and returns all agents.
async fn agents(rig: &Rig) -> Vec<Value> {
    rig.until_logged("link up").await;
    rig.get("agents").await["agents"]
        .as_array()
        .unwrap()
        .clone()
}

/// Returns the commands of the README that start with `parallax`, from the quick start on.
fn quick_start() -> Vec<String> {
    let readme = Path::new(env!("CARGO_MANIFEST_DIR")).join("../README.md");
    let readme = std::fs::read_to_string(readme).unwrap();
    let start = readme.find("\nparallax-coordinator --local-agent").unwrap();
    let block = readme[start..].split("```").next().unwrap();
    block.trim().lines().map(str::to_owned).collect()
}

/// The environment replaces the default ports and canaries, and allows the server on loopback.
#[tokio::test]
async fn quick_start_gives_a_verdict_in_three_commands() {
    let mut rig = Rig::with_server().await;
    let commands = quick_start();
    let [start, login, add] = &commands[..] else {
        panic!("{commands:?}");
    };
    let shell = |line: &str| {
        let line = line.replace("https://mcp.example.com/mcp", &rig.url);
        let (program, args) = line.split_once(' ').unwrap();
        let mut command = Command::new("sh");
        command
            .args(["-c", &format!("exec \"$0\" {args}")])
            .arg(binary(program))
            .current_dir(rig.folder.path())
            .env("HOME", rig.folder.path())
            .env("PARALLAX_CONFIG_DIR", rig.path("config"))
            .env("PARALLAX_GRPC_LISTEN", rig.grpc.to_string())
            .env("PARALLAX_HTTP_LISTEN", rig.http.to_string())
            .env("PARALLAX_API", format!("http://{}", rig.http))
            .env("PARALLAX_ALLOW", "127.0.0.1");
        command
    };
    let (start, rest) = (
        shell(start),
        [shell(login), shell(add), shell("parallax status ")],
    );
    rig.coordinator = Some(Daemon::run(
        start,
        &rig.folder.path().join("coordinator.log"),
    ));
    rig.until_logged("next steps").await;
    let printed = rest.map(|mut command| {
        let output = command.output().unwrap();
        assert!(output.status.success(), "{command:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    });
    // `monitor add` waits at most 30 s for the verdict.
    assert!(printed[1].to_uppercase().contains(": UP"), "{}", printed[1]);
    assert!(printed[2].contains(" UP "), "{}", printed[2]);
}

#[tokio::test]
async fn new_monitor_is_probed_within_seconds() {
    let rig = Rig::start(&[]).await;
    let _agent = rig.agent("a", "eu/a", &ALLOW).await;
    rig.put(json!({ "interval": "24h" })).await;
    rig.until_status(|status| status["regions"][0]["state"] == "ok")
        .await;
}

#[tokio::test]
async fn first_start_logs_the_next_steps_but_not_the_key() {
    let mut rig = Rig::start(&LOCAL).await;
    rig.until_logged("link up").await;
    let (log, key_file) = (rig.log(), rig.path("data/admin.key"));
    let login = format!(
        "parallax login http://{} --api-key-file {key_file}",
        rig.http
    );
    assert!(
        log.contains(&login) && log.contains("parallax monitor add"),
        "{log}"
    );
    assert!(!log.contains("plxk_") && !log.contains("plxj_"), "{log}");
    rig.start_coordinator(&LOCAL).await;
    rig.until_logged("link up").await;
    assert!(!rig.log().contains("next steps"), "{}", rig.log());
}

#[tokio::test]
async fn restarts_keep_one_identity() {
    let mut rig = Rig::start(&LOCAL).await;
    let first = agents(&rig).await;
    assert_eq!((first.len(), &first[0]["id"]), (1, &json!("local")));
    let identity = rig.path("data/local-agent/identity.json");
    let enrolled = std::fs::read(&identity).unwrap();
    rig.start_coordinator(&LOCAL).await;
    assert_eq!(agents(&rig).await.len(), 1);
    rig.coordinator.take().unwrap().kill();
    rig.start_coordinator(&LOCAL).await;
    assert_eq!(agents(&rig).await.len(), 1);
    assert!(
        std::fs::read(&identity).unwrap() == enrolled,
        "it enrolled again"
    );

    let moved = [
        &LOCAL[..],
        &["--local-agent-region=EU", "--local-agent-provider=ovh"],
    ]
    .concat();
    rig.start_coordinator(&moved).await;
    let now = agents(&rig).await;
    assert_eq!(
        json!([now.len(), now[0]["region"], now[0]["provider"]]),
        json!([1, "eu", "ovh"])
    );

    std::fs::write(&identity, "corrupt").unwrap();
    rig.start_coordinator(&moved).await;
    assert_eq!(agents(&rig).await.len(), 1);
    assert_eq!(
        rig.call("POST", "agents/local/revoke", &Value::Null)
            .await
            .status,
        204
    );
    rig.start_coordinator(&moved).await;
    assert_eq!(agents(&rig).await.len(), 1);
    rig.put(json!({})).await;
    rig.until_status(|status| status["regions"][0]["state"] == "ok")
        .await;

    let log = rig.path("coordinator.log");
    assert!(rig.coordinator.take().unwrap().terminate().await.success());
    let log = std::fs::read_to_string(log).unwrap();
    assert!(
        !log.contains("unsent records") && !log.contains("ERROR"),
        "{log}"
    );
}

#[tokio::test]
async fn remote_agent_joins_later_as_a_second_witness() {
    let mut rig = Rig::with_server().await;
    let canaries = Canaries::start(&rig).await;
    rig.start_coordinator(&[&["--local-agent"], &canaries.args()[..]].concat())
        .await;
    rig.put(json!({})).await;
    let alone = rig
        .until_status(|status| status["regions"][0]["state"] == "ok")
        .await;
    assert!(
        warnings(&alone).contains("has only 1 independent agent"),
        "{alone:#}"
    );
    let _remote = rig.agent("remote", "us/vultr", &canaries.args()).await;
    let both = rig
        .until_status(|status| status["witnesses"]["independent_ok"] == 2)
        .await;
    assert_eq!((&both["verdict"], &warnings(&both)[..]), (&json!("up"), ""));
}

#[tokio::test]
async fn blocked_server_and_unreachable_canaries_are_explained() {
    let closed = free_address().to_string();
    let rig = Rig::start(&["--local-agent", "--canaries", &closed]).await;
    rig.until_logged("cannot reach a canary").await;
    rig.until_logged("link up").await;
    let put = rig
        .put(json!({ "url": rig.url.replace("127.0.0.1", "localhost") }))
        .await;
    let fix = "restart parallax-coordinator with `--allow 127.0.0.1,::1`";
    assert!(warnings(&put).contains(fix), "{put:#}");
    let canaries = "agent local: none of the canaries can be reached; restart parallax-coordinator";
    rig.until_status(|status| warnings(status).contains(canaries))
        .await;
}

#[tokio::test]
async fn does_not_replace_another_agent_of_the_same_name() {
    let mut rig = Rig::start(&[]).await;
    drop(rig.agent("local", "eu/a", &[]).await);
    assert!(rig.coordinator.take().unwrap().terminate().await.success());
    let mut command = rig.coordinator_command();
    command.arg("--local-agent");
    rig.coordinator = Some(Daemon::run(command, rig.path("refused.log").as_ref()));
    rig.until_logged("another agent is enrolled under the name `local`")
        .await;
}

#[test]
fn invalid_settings_name_the_flag() {
    for (flag, message) in [
        (
            "--local-agent-region=eu west",
            "local-agent-region: `eu west` is not a valid name",
        ),
        (
            "--local-agent-provider=a/b",
            "local-agent-provider: `a/b` is not a valid name",
        ),
        (
            "--canaries=localhost",
            "canaries: `localhost` is not a valid address",
        ),
    ] {
        let mut command = support::process::command("parallax-coordinator");
        command.args(["check-config", "--local-agent", "--data-dir=data", flag]);
        let output = command.output().unwrap();
        assert_eq!(output.status.code(), Some(78), "{output:?}");
        assert!(
            String::from_utf8_lossy(&output.stderr).contains(message),
            "{output:?}"
        );
    }
}
