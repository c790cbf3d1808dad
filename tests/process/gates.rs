//! Deploy gates with a real coordinator, real agents and the `parallax` command.

mod releases;

use std::process::Output;
use std::time::Duration;

use serde_json::{Value, json};
use support::cli::Cli;
use support::process::Daemon;
use support::rig::{ALLOW, Canaries, Rig};
use testbed::ca::{Ca, Flaw};
use testbed::server::{Dialect, Options, Server};

const COORDINATOR: [&str; 2] = ["--max-requests-per-minute", "100000"];
/// The normal delay of each response. Jitter on a busy machine is small in comparison.
const DELAY_MS: u64 = 100;

/// Runs `parallax` as a step of a GitHub workflow. Spaces separate the arguments.
async fn parallax(api: &Api, args: &str) -> Output {
    Cli::local()
        .env("PARALLAX_API", &api.url)
        .env("PARALLAX_API_KEY", &api.key)
        .env("GITHUB_ACTIONS", "true")
        .env("GITHUB_OUTPUT", &api.outputs)
        .output(args.split(' '))
        .await
}

/// Runs `parallax`, checks its exit status and returns its stdout.
async fn expect(api: &Api, args: &str, code: i32) -> String {
    let output = parallax(api, args).await;
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    assert_eq!(
        output.status.code(),
        Some(code),
        "{args}\n{stdout}\n{stderr}"
    );
    stdout.into_owned()
}

/// The environment of the command.
struct Api {
    url: String,
    key: String,
    outputs: String,
}

impl Api {
    fn of(rig: &Rig) -> Self {
        Self {
            url: format!("http://{}", rig.http),
            key: rig.key(),
            outputs: rig.path("outputs"),
        }
    }
}

/// Starts a server and registers a monitor for it.
async fn target(rig: &Rig, name: &str, options: Options) -> Server {
    let server = Server::start(options).await.unwrap();
    let gate = json!({ "interval": "1s", "warmup": "1s", "for": "10s", "timeout": "150s" });
    let spec = json!({ "url": server.url(), "gate": gate });
    rig.put_at(&format!("monitors/{name}"), spec).await;
    server
}

/// Starts five agents. `eu-e` cannot reach a server with a certificate from `issuer`, although it
/// passes its self-tests.
async fn agents(rig: &Rig, canaries: &Canaries, issuer: &Ca) -> Vec<Daemon> {
    let both = rig.path("both.pem");
    let canary_roots = std::fs::read_to_string(rig.path("canaries.pem")).unwrap();
    std::fs::write(&both, format!("{canary_roots}{}", issuer.pem())).unwrap();
    let mut agents = Vec::new();
    for name in ["eu-a", "us-b", "ap-c", "sa-d", "eu-e"] {
        let mut args = canaries.args();
        if name != "eu-e" {
            let roots = args.iter().position(|arg| *arg == "--extra-roots").unwrap();
            args[roots + 1] = &both;
        }
        agents.push(rig.agent(name, &name.replace('-', "/"), &args).await);
    }
    agents
}

async fn good_deploy_is_promoted(rig: &Rig, api: &Api) {
    let server = target(rig, "good", Options::new(Dialect::Modern)).await;
    server.script(|script| script.version = "2.0".to_owned());
    let args = "deploy create good --version 2.0 --gate --expect-version 2.0 --max-p95 5s";
    let stdout = expect(api, args, 0).await;
    assert!(stdout.starts_with("PROMOTE after "), "{stdout}");
}

async fn errors_are_rolled_back(rig: &Rig, api: &Api) {
    let server = target(rig, "errors", Options::new(Dialect::Modern)).await;
    // Three of 14 probes fail. With every fifth, the same one of the five agents would always fail.
    let fail_some = async {
        loop {
            let listed = server.log().methods().get("tools/list").copied();
            let status = matches!(listed.unwrap_or_default() % 14, 2 | 5 | 11)
                .then(|| ("tools/list".to_owned(), 500));
            server.script(|script| script.status_on = status.into_iter().collect());
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let stdout = tokio::select! {
        stdout = expect(api, "deploy create errors --version 2.0 --gate -o json", 1) => stdout,
        () = fail_some => unreachable!(),
    };
    let document: Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!(document["decision"], "rollback");
    let errors = &document["gates"][0]["evidence"]["errors"];
    let share = errors["bad"].as_f64().unwrap() / errors["probes"].as_f64().unwrap();
    assert!((0.1..0.35).contains(&share), "{document:#}");
}

async fn tripled_latency_is_rolled_back(rig: &Rig, api: &Api) {
    let server = target(rig, "slow", Options::new(Dialect::Modern)).await;
    server.script(|script| script.delay_ms = DELAY_MS);
    // The probes of the first gate are the baseline of the second.
    expect(api, "deploy create slow --version 1.0 --gate --for 35s", 0).await;
    server.script(|script| script.delay_ms = 3 * DELAY_MS);
    let rolled_back = async |args: &str| {
        let stdout = expect(api, &format!("deploy create {args} --gate --for 2m"), 1).await;
        let headline = stdout.lines().next().unwrap();
        assert!(
            headline.starts_with("ROLLBACK after ") && headline.contains("slow"),
            "{stdout}"
        );
        stdout
    };
    let stdout = rolled_back("slow --version 1.1").await;
    assert!(
        stdout.contains("\nLast promoted version: 1.0\n"),
        "{stdout}"
    );
    // The probes of version 1.1 must not become the baseline, neither of a second attempt nor of a
    // canary that has no history of its own.
    let canary = target(rig, "canary", Options::new(Dialect::Modern)).await;
    canary.script(|script| script.delay_ms = 3 * DELAY_MS);
    tokio::join!(
        rolled_back("slow --version 1.2"),
        rolled_back("canary --version 1.2 --baseline slow"),
    );
}

async fn broken_agent_does_not_prevent_a_promotion(rig: &Rig, api: &Api, issuer: &Ca) {
    let mut options = Options::new(Dialect::Modern);
    options.tls = Some(issuer.loopback(Flaw::None).unwrap());
    // The deploy precedes the first failure, so the agent is not excluded.
    let _server = target(rig, "sick", options).await;
    let stdout = expect(
        api,
        "deploy create sick --version 2.0 --at 1m --gate -o json",
        0,
    )
    .await;
    let document: Value = serde_json::from_str(&stdout).unwrap();
    let errors = &document["gates"][0]["evidence"]["errors"];
    assert!(errors["bad"].as_u64().unwrap() >= 5, "{document:#}");

    let is_regional = |status: &Value| status["verdict"] == "regional";
    rig.until("monitors/sick/status", 60, is_regional).await;
    let stdout = expect(api, "deploy create sick --version 2.1 --gate -o json", 0).await;
    let gate = &serde_json::from_str::<Value>(&stdout).unwrap()["gates"][0];
    assert_eq!(gate["excluded_agents"], json!(["eu-e"]), "{gate:#}");
    assert_eq!(gate["evidence"]["errors"]["bad"], 0, "{gate:#}");
}

async fn gate_without_agents_is_inconclusive(rig: &Rig, api: &Api) {
    rig.put_at("monitors/unwatched", json!({ "regions": ["antarctica"] }))
        .await;
    let junit = expect(api, "gate run unwatched --key a -o junit", 8).await;
    assert!(
        junit.contains(r#"tests="1" failures="0" errors="1""#),
        "{junit}"
    );
    let annotations = expect(api, "gate run unwatched --key a -o github", 8).await;
    assert!(
        annotations.starts_with("::error title=Gate "),
        "{annotations}"
    );
    let outputs = std::fs::read_to_string(&api.outputs).unwrap();
    assert!(outputs.starts_with("decision=inconclusive\n"), "{outputs}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gates_tell_good_deploys_from_bad_ones() {
    let rig = Rig::start(&COORDINATOR).await;
    let (canaries, issuer) = (Canaries::start(&rig).await, Ca::new().unwrap());
    let _agents = agents(&rig, &canaries, &issuer).await;
    let api = Api::of(&rig);
    tokio::join!(
        good_deploy_is_promoted(&rig, &api),
        errors_are_rolled_back(&rig, &api),
        tripled_latency_is_rolled_back(&rig, &api),
        broken_agent_does_not_prevent_a_promotion(&rig, &api, &issuer),
        gate_without_agents_is_inconclusive(&rig, &api),
    );
    let list = expect(&api, "deploy list slow", 0).await;
    let id = list.lines().nth(2).unwrap().split(' ').next().unwrap();
    let shown = expect(&api, &format!("deploy show {id} -o json"), 0).await;
    let all = &serde_json::from_str::<Value>(&shown).unwrap()["comparison"][0];
    let p50 = |period: &str| all[period]["p50_ms"].as_f64().unwrap();
    assert!(p50("after") > p50("before"), "{shown}");
}

#[tokio::test]
async fn deploy_shows_its_worst_gate_first_and_what_an_override_replaced() {
    let rig = Rig::start(&COORDINATOR).await;
    for name in ["a", "b"] {
        rig.put_at(&format!("monitors/{name}"), json!({})).await;
    }
    let api = Api::of(&rig);
    expect(&api, "deploy create a b --version 2 --gate", 8).await;
    expect(&api, "gate override 1 rollback --reason broken", 1).await;
    let promoted = expect(&api, "gate override 2 promote --reason sound", 0).await;
    let own = "sound. The gate itself decided inconclusive after ";
    assert!(promoted.contains(own), "{promoted}");

    let shown = expect(&api, "deploy show 1", 0).await;
    let [worst, other] = ["Gate 1: a 2\nROLLBACK", "Gate 2: b 2\nPROMOTE"].map(|it| shown.find(it));
    assert!(worst.is_some() && worst < other, "{shown}");
    let shown = expect(&api, "deploy show 1 -o json", 0).await;
    let document: Value = serde_json::from_str(&shown).unwrap();
    assert_eq!(document["decision"], "rollback");
    assert_eq!(document["gates"][1]["decision"], "promote");
    let list = expect(&api, "gate list", 0).await;
    let row = "promote (overridden from inconclusive)";
    assert!(list.contains(row), "{list}");
}

#[tokio::test]
async fn command_waits_through_a_crash_and_no_error_looks_like_a_decision() {
    let mut rig = Rig::start(&COORDINATOR).await;
    let _eu = rig.agent("a", "eu/a", &ALLOW).await;
    let _us = rig.agent("b", "us/b", &ALLOW).await;
    rig.put(json!({})).await;
    let api = Api::of(&rig);
    expect(&api, "gate run missing", 2).await;
    expect(&api, "gate show 99", 2).await;
    expect(&api, "deploy create missing --version 1 --gate", 2).await;
    let crash_and_override = async {
        let has_probes = |gate: &Value| gate["evidence"]["errors"]["probes"].as_u64() > Some(1);
        rig.until("gates/1", 60, has_probes).await;
        expect(&api, "gate show 1", 8).await;
        rig.coordinator.take().unwrap().kill();
        expect(&api, "gate show 1", 5).await;
        rig.start_coordinator(&COORDINATOR).await;
        rig.until("gates/1", 60, has_probes).await;
        expect(&api, "gate override 1 promote --reason checked", 0).await;
    };
    let run = expect(&api, "gate run docs --interval 1s --warmup 1s", 0);
    let (stdout, ()) = tokio::join!(run, crash_and_override);
    assert!(stdout.contains("Overridden by "), "{stdout}");
}
