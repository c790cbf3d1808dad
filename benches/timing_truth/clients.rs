//! Runs the four clients that are compared, and parses the phase timings that each reports.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, SystemTime};

use anyhow::Context as _;
use serde_json::Value;

pub(crate) const ALL: [Client; 4] = [
    Client::Agent,
    Client::Command,
    Client::Curl,
    Client::Blackbox,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Client {
    /// The `/probe` endpoint of a long-running `parallax-agent`, comparable to `blackbox_exporter`.
    Agent,
    /// `parallax probe`, started as a new process for each sample, comparable to curl.
    Command,
    Curl,
    Blackbox,
}

/// Milliseconds by phase. `answer` lasts from the end of the TLS handshake to the first response
/// byte. It replaces `send` and `wait` for clients that do not report them separately.
pub(crate) type Phases = BTreeMap<&'static str, f64>;

/// The timings that one client reported for one exchange.
#[derive(Debug)]
pub(crate) struct Sample {
    pub(crate) client: Client,
    /// The server port that the client connected to.
    pub(crate) port: u16,
    pub(crate) began: SystemTime,
    pub(crate) ended: SystemTime,
    pub(crate) phases: Phases,
}

/// The request that `parallax probe` sends first.
const DISCOVER: &str = r#"{"jsonrpc":"2.0","id":1,"method":"server/discover","params":{"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientInfo":{"name":"timing","version":"1"},"io.modelcontextprotocol/clientCapabilities":{}}}}"#;
const HEADERS: [(&str, &str); 4] = [
    ("Content-Type", "application/json"),
    ("Accept", "application/json, text/event-stream"),
    ("MCP-Protocol-Version", "2026-07-28"),
    ("Mcp-Method", "server/discover"),
];
/// Size in bytes of a header that does not fit into the socket buffers.
const BIG_HEADER_BYTES: usize = 120_000;
const EXPORTER: &str = "127.0.0.1:9115";
const AGENT: &str = "127.0.0.1:9116";
const WRITE_OUT: &str = r#"{"dns":%{time_namelookup},"connect":%{time_connect},"tls":%{time_appconnect},"first":%{time_starttransfer},"end":%{time_total}}"#;

/// The running `blackbox_exporter` and agent processes. They are killed on drop.
pub(crate) struct Exporters(Vec<Child>);

impl Exporters {
    pub(crate) fn start(folder: &Path, ca_file: &Path) -> anyhow::Result<Self> {
        let module = |more: Option<&str>| {
            let mut headers: BTreeMap<&str, &str> = HEADERS.into_iter().collect();
            headers.extend(more.map(|value| ("X-Big", value)));
            serde_json::json!({ "prober": "http", "timeout": "10s", "http": {
                "method": "POST", "headers": headers, "body": DISCOVER,
                "preferred_ip_protocol": "ip4", "tls_config": { "ca_file": ca_file },
            }})
        };
        let big = "x".repeat(BIG_HEADER_BYTES);
        let modules = serde_json::json!({ "mcp": module(None), "big": module(Some(&big)) });
        let file = folder.join("blackbox.yml");
        // JSON is valid YAML.
        std::fs::write(&file, serde_json::json!({ "modules": modules }).to_string())?;
        let mut blackbox = Command::new("prometheus-blackbox-exporter");
        blackbox
            .arg(format!("--config.file={}", file.display()))
            .arg(format!("--web.listen-address={EXPORTER}"));
        let mut agent = Command::new(std::env::current_exe()?.with_file_name("parallax-agent"));
        agent
            .args(["--exporter-only", "--canaries=", "--http-listen", AGENT])
            .args(["--allow=127.0.0.0/8", "--resolver=127.0.0.1:53"])
            // At the default limit, the agent would repeat its last result instead of probing.
            .arg("--http-max-requests-per-minute=1000000")
            .arg("--extra-roots")
            .arg(ca_file);
        let mut running = Self(Vec::new());
        for (mut command, address) in [(blackbox, EXPORTER), (agent, AGENT)] {
            command.stdout(Stdio::null()).stderr(Stdio::null());
            let child = command.spawn().with_context(|| format!("{command:?}"))?;
            running.0.push(child);
            wait_for_listener(address)?;
        }
        Ok(running)
    }
}

fn wait_for_listener(address: &str) -> anyhow::Result<()> {
    for _ in 0..100 {
        if std::net::TcpStream::connect(address).is_ok() {
            return Ok(());
        }
        std::thread::park_timeout(Duration::from_millis(50));
    }
    anyhow::bail!("nothing is listening on {address} after 5 s")
}

impl Drop for Exporters {
    fn drop(&mut self) {
        for child in &mut self.0 {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Makes one client send one request to the server, and returns its timings.
pub(crate) async fn run(
    client: Client,
    name: &str,
    port: u16,
    ca_file: &Path,
    is_big: bool,
) -> anyhow::Result<Sample> {
    let url = format!("https://{name}:{port}/mcp");
    let mut command = match client {
        Client::Agent => scrape(AGENT, &format!("target={url}&debug=true")),
        Client::Command => parallax(&url, ca_file, is_big)?,
        Client::Curl => curl(&url, ca_file, is_big),
        Client::Blackbox => {
            let module = if is_big { "big" } else { "mcp" };
            scrape(EXPORTER, &format!("module={module}&target={url}"))
        }
    };
    let run = move || -> anyhow::Result<_> {
        let began = now();
        let output = command.stderr(Stdio::inherit()).output()?;
        anyhow::ensure!(output.status.success(), "{output:?}");
        Ok((began, now(), String::from_utf8(output.stdout)?))
    };
    let (began, ended, text) = tokio::task::spawn_blocking(run).await??;
    let phases = match client {
        Client::Agent => {
            let json = text.find("\n{").context("no report")?;
            parse_report(&text[json..])?
        }
        Client::Command => parse_report(&text)?,
        Client::Curl => parse_curl(&text)?,
        Client::Blackbox => parse_metrics(&text)?,
    };
    Ok(Sample {
        client,
        port,
        began,
        ended,
        phases,
    })
}

/// Returns the wall-clock time, which is what packet timestamps use.
fn now() -> SystemTime {
    telemetry::clock::wall_as_system_time()
}

fn parallax(url: &str, ca_file: &Path, is_big: bool) -> anyhow::Result<Command> {
    let own = std::env::current_exe()?;
    let mut command = Command::new(own.with_file_name("parallax"));
    command.args([
        "probe",
        url,
        "--era=modern",
        "--output=json",
        "--resolver=127.0.0.1:53",
    ]);
    command.arg("--ca-file").arg(ca_file);
    if is_big {
        command.arg(format!("--header=X-Big: {}", "x".repeat(BIG_HEADER_BYTES)));
    }
    Ok(command)
}

fn curl(url: &str, ca_file: &Path, is_big: bool) -> Command {
    let mut command = Command::new("curl");
    command.args([
        "--silent",
        "--show-error",
        "--http1.1",
        "--output",
        "/dev/null",
    ]);
    command.args(["--write-out", WRITE_OUT, "--data", DISCOVER]);
    command.arg("--cacert").arg(ca_file);
    for (name, value) in HEADERS {
        command.arg("--header").arg(format!("{name}: {value}"));
    }
    if is_big {
        command
            .arg("--header")
            .arg(format!("X-Big: {}", "x".repeat(BIG_HEADER_BYTES)));
    }
    command.arg(url);
    command
}

fn scrape(exporter: &str, query: &str) -> Command {
    let mut command = Command::new("curl");
    command.args(["--silent", "--show-error", "--fail"]);
    command.arg(format!("http://{exporter}/probe?{query}"));
    command
}

fn parse_report(text: &str) -> anyhow::Result<Phases> {
    let mut documents = serde_json::Deserializer::from_str(text).into_iter::<Value>();
    let report = documents.next().context("no report")??;
    let timings = &report["steps"][0]["phases_us"];
    let millis = |phase: &str| timings[phase].as_f64().map_or(0.0, |us| us / 1000.0);
    let mut phases: Phases = ["dns", "connect", "tls", "send", "wait", "receive"]
        .into_iter()
        .map(|phase| (phase, millis(phase)))
        .collect();
    phases.insert("answer", millis("send") + millis("wait"));
    Ok(phases)
}

fn parse_curl(text: &str) -> anyhow::Result<Phases> {
    let timings: BTreeMap<String, f64> = serde_json::from_str(text)?;
    let at = |name: &str| timings.get(name).copied().unwrap_or_default() * 1000.0;
    Ok(Phases::from([
        ("dns", at("dns")),
        ("connect", at("connect") - at("dns")),
        ("tls", at("tls") - at("connect")),
        ("answer", at("first") - at("tls")),
        ("receive", at("end") - at("first")),
    ]))
}

fn parse_metrics(text: &str) -> anyhow::Result<Phases> {
    anyhow::ensure!(text.contains("\nprobe_success 1\n"), "{text}");
    let value = |phase: &str| {
        let name = format!("probe_http_duration_seconds{{phase=\"{phase}\"}} ");
        let line = text.lines().find_map(|line| line.strip_prefix(&name));
        let seconds: f64 = line.with_context(|| format!("no {name}"))?.parse()?;
        anyhow::Ok(seconds * 1000.0)
    };
    Ok(Phases::from([
        ("dns", value("resolve")?),
        ("connect", value("connect")?),
        ("tls", value("tls")?),
        ("answer", value("processing")?),
        ("receive", value("transfer")?),
    ]))
}
