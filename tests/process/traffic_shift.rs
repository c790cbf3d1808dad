//! The pipeline of the deploy guide, behind Traefik, with Prometheus and pools on the official SDK.

mod traces;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::{Value, json};
use support::process::{Daemon, binary};
use support::real::{RealServer, fixture, installed, installed_for_long_tests, node};
use support::receiver::Receiver;
use support::rig::{ALLOW, Canaries, Rig};
use support::tsdb::{Kind, Tsdb};
use support::wait;
use testbed::free_address;

/// Returns the guide's first block in `language`.
fn documented(language: &str) -> String {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/guides/deploys.md");
    let page = std::fs::read_to_string(path).unwrap();
    let mut blocks = page.split("```");
    let block = blocks.find_map(|block| block.strip_prefix(language)?.strip_prefix('\n'));
    block.expect(language).to_owned()
}

/// Starts a release. With a `fault_file`, its tool `fetch` fails while that file exists.
fn start_pool(real: &Path, version: &str, tools: &[&str], fault_file: Option<&str>) -> RealServer {
    let mut command = node(real);
    command.args([fixture("shift/pool.mjs"), real.join("typescript")]);
    command.envs(fault_file.map(|file| ("FAULT_FILE", file)));
    RealServer::start(command, &[&["{port}", version], tools].concat())
}

/// A mesh that monitors `docs` through Traefik.
struct Site {
    rig: Rig,
    front: SocketAddr,
    /// Receives the messages of the guide's Slack channel.
    slack: Receiver,
    _daemons: Vec<Daemon>,
    _prometheus: Tsdb,
    _canaries: Canaries,
}

impl Site {
    /// Starts everything, with all traffic going to `pool`.
    async fn start(real: &Path, traefik: PathBuf, pool: &RealServer) -> Self {
        let mut rig = Rig::with_server().await;
        let front = free_address();
        let metrics = free_address();
        std::fs::create_dir(rig.path("routes")).unwrap();
        std::fs::copy(fixture("shift/shift-traffic"), rig.path("shift-traffic")).unwrap();
        std::fs::write(rig.path("release.sh"), documented("sh")).unwrap();
        let routed = shell(&rig, pool, pool, "./shift-traffic 0").await;
        assert!(routed.status.success(), "{routed:?}");

        let mut proxy = Command::new(traefik);
        proxy.current_dir(&rig.folder).args([
            "--global.checkNewVersion=false",
            "--global.sendAnonymousUsage=false",
            &format!("--entryPoints.web.address={front}"),
            &format!("--entryPoints.metrics.address={metrics}"),
            "--metrics.prometheus.entryPoint=metrics",
            "--providers.file.directory=routes",
        ]);
        let mut users = node(real);
        users.arg(fixture("shift/users.mjs"));
        users.arg(format!("http://{front}/mcp"));
        let mut daemons = vec![
            Daemon::run(proxy, rig.path("traefik.log").as_ref()),
            Daemon::run(users, rig.path("users.log").as_ref()),
        ];

        let config = json!({
            "global": { "scrape_interval": "1s" },
            "scrape_configs": [{ "job_name": "traefik", "static_configs": [{ "targets": [metrics] }] }],
        });
        let folder = rig.folder.path();
        let prometheus =
            Tsdb::start_scraping(Kind::Prometheus, folder, free_address(), &config).await;
        let answered = r#"traefik_service_requests_total{service="blue@file",code="200"}"#;
        prometheus.until_value(answered, |count| count > 0.0).await;

        let url = format!("http://{}", prometheus.address);
        // A gate needs over 100 probes. Four agents supply them quickly if the request cap allows it.
        let cap = ["--max-requests-per-minute", "100000"];
        let args = [["--prometheus-url", &url], cap, ALLOW].concat();
        rig.start_coordinator(&args).await;
        let canaries = Canaries::start(&rig).await;
        for name in ["eu", "us", "ap", "sa"] {
            let place = format!("{name}/{name}");
            daemons.push(rig.agent(name, &place, &canaries.args()).await);
        }
        Self {
            rig,
            front,
            slack: Receiver::start().await,
            _daemons: daemons,
            _prometheus: prometheus,
            _canaries: canaries,
        }
    }

    /// Adds the guide's route, and a monitor whose gates are short.
    async fn monitor(&self) {
        let slack_url = format!("http://{}/", self.slack.address);
        let cli = self.rig.cli().env("SLACK_URL", slack_url);
        let cli = cli.file("route.yaml", &documented("yaml"));
        cli.run("apply route.yaml").await.assert_status(0);

        // A fixed latency limit keeps a busy machine from causing a rollback.
        let gate = json!({
            "interval": "1s", "warmup": "5s", "for": "20s", "timeout": "3m", "max_p95": "5s",
            "error_rate": { "acceptable": 0.03, "limit": 0.2 },
        });
        let spec = json!({
            "url": format!("http://{}/mcp", self.front), "interval": "10s",
            "calls": [{ "name": "search" }], "gate": gate,
        });
        self.rig.put(spec).await;
        self.rig.until_up().await;
    }

    /// Runs the guide's script. Returns its output, and the weights that it gave to `green`.
    async fn release(
        &self,
        blue: &RealServer,
        green: &RealServer,
        arguments: &str,
    ) -> (Output, String) {
        let shifts = self.rig.path("shifts");
        std::fs::write(&shifts, "").unwrap();
        let output = shell(
            &self.rig,
            blue,
            green,
            &format!("sh release.sh {arguments}"),
        )
        .await;
        (output, std::fs::read_to_string(shifts).unwrap())
    }

    /// Returns the gates of a version, oldest first.
    async fn gates(&self, version: &str) -> Vec<Value> {
        let list = self.rig.get("gates").await;
        let mut gates = list["gates"].as_array().unwrap().clone();
        gates.retain(|gate| gate["version"] == version);
        gates.sort_by_key(|gate| gate["id"].as_u64());
        gates
    }
}

/// Runs a command in the rig's folder, with `parallax`, the admin key and the pools' addresses.
async fn shell(rig: &Rig, blue: &RealServer, green: &RealServer, command: &str) -> Output {
    let programs = binary("parallax").parent().unwrap().display().to_string();
    let mut shell = tokio::process::Command::new("sh");
    shell
        .args(["-c", command])
        .current_dir(&rig.folder)
        .env_clear()
        .env("PATH", format!("{programs}:/usr/bin:/bin"))
        .env("PARALLAX_API", format!("http://{}", rig.http))
        .env("PARALLAX_API_KEY_FILE", rig.path("data/admin.key"))
        .env("BLUE", blue.address().to_string())
        .env("GREEN", green.address().to_string());
    shell.output().await.unwrap()
}

fn decisions(gates: &[Value]) -> Vec<&Value> {
    gates.iter().map(|gate| &gate["decision"]).collect()
}

#[tokio::test]
async fn documented_pipeline_promotes_a_new_tool_and_rolls_back_a_fault_in_its_second_step() {
    let (Some(real), Some(long)) = (installed(), installed_for_long_tests()) else {
        return;
    };
    let traefik = long.join("traefik/bin/traefik");
    if !traefik.exists() {
        eprintln!("skipped: Traefik is not installed; `make real-long` needs micromamba for it");
        return;
    }
    if !Kind::Prometheus.is_installed() {
        return;
    }
    let first = start_pool(&real, "1.0.0", &["search", "fetch"], None);
    let site = Site::start(&real, traefik, &first).await;
    site.monitor().await;

    let tools = ["search", "fetch", "count"];
    let sound = start_pool(&real, "1.1.0", &tools, None);
    let (output, shifts) = site.release(&first, &sound, "1.1.0 1.0.0").await;
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert_eq!(shifts, "10\n50\n100\n");
    assert_eq!(decisions(&site.gates("1.1.0").await), ["promote"; 3]);

    // The monitor does not call the failing tool, so only the PromQL rule can find this fault.
    let faulty = start_pool(&real, "1.2.0", &tools, Some(&site.rig.path("overloaded")));
    let (output, shifts) = site.release(&sound, &faulty, "1.2.0 1.1.0").await;
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert_eq!(shifts, "10\n50\n0\n", "{output:?}");
    let gates = site.gates("1.2.0").await;
    assert_eq!(decisions(&gates), ["promote", "rollback"], "{output:?}");
    assert!(gates[1]["why"].to_string().contains("5xx"), "{output:?}");
    assert_eq!(gates[1]["last_promoted_version"], "1.1.0");

    let deploys = site.rig.get("deploys").await;
    let latest = &deploys["deploys"][0];
    assert_eq!(latest["kind"], "rollback", "{deploys:#}");
    assert_eq!(latest["version"], "1.1.0");
    wait::until(30, "the rollback reaches Slack", async || {
        let messages = site.slack.requests();
        messages
            .iter()
            .any(|message| String::from_utf8_lossy(&message.body).contains("ROLLBACK"))
    })
    .await;
}
