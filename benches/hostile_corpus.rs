//! Probes every hostile target of the testbed, each from a separate process, and prints the
//! outcome, bytes read, duration and peak memory of each probe.
//!
//! ```text
//! cargo run -p benches --release --bin hostile-corpus [-- NAME-PREFIX]
//! ```
//!
//! Each child process runs the same probe as `parallax probe`, with a step timeout of 3 s and a
//! total timeout of 9 s. It reports its own peak memory (`VmHWM`), which cannot be read from
//! `/proc` after the process has exited.

use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context as _;
use dial::{AddressPolicy, Alpn, Dialer, DialerOptions, Origin, TlsOptions};
use mcp::{ClientInfo, Plan};
use model::Outcome;
use serde::{Deserialize, Serialize};
use testbed::hostile::{self, Behaviour, Hostile};
use tokio::process::Command;
use tokio_util::sync::CancellationToken;

const STEP_TIMEOUT: Duration = Duration::from_secs(3);
const TOTAL_TIMEOUT: Duration = Duration::from_secs(9);
/// The argument that makes this program run as a probing child process.
const CHILD_FLAG: &str = "--probe";

/// The target that a child process must probe, passed as a JSON argument.
#[derive(Debug, Serialize, Deserialize)]
struct ProbeRequest {
    behaviour: String,
    url: String,
    port: u16,
    name_server: Option<SocketAddr>,
}

/// The result that a child process prints as JSON.
#[derive(Debug, Serialize, Deserialize)]
struct Measurement {
    outcome: String,
    bytes: u64,
    millis: u64,
    peak_kib: u64,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match &args[..] {
        [first, request, rest @ ..] if first == CHILD_FLAG => {
            let measurement = probe(&serde_json::from_str(request)?, rest).await?;
            writeln!(
                std::io::stdout(),
                "{}",
                serde_json::to_string(&measurement)?
            )?;
            Ok(())
        }
        [] => measure_all("").await,
        [prefix] => measure_all(prefix).await,
        _ => anyhow::bail!("usage: hostile-corpus [NAME-PREFIX]"),
    }
}

async fn measure_all(prefix: &str) -> anyhow::Result<()> {
    let mut out = std::io::stdout();
    writeln!(out, "| behaviour | outcome | KiB read | ms | peak MiB |")?;
    writeln!(out, "|---|---|---|---|---|")?;
    let (mut count, mut max_bytes, mut max_millis, mut max_kib) = (0, 0, 0, 0);
    for behaviour in hostile::all().filter(|known| known.name.starts_with(prefix)) {
        let measurement = measure(behaviour)
            .await
            .with_context(|| behaviour.name.to_owned())?;
        let (kib, mib) = (
            measurement.bytes.div_ceil(1024),
            format_mib(measurement.peak_kib),
        );
        let Measurement {
            outcome, millis, ..
        } = &measurement;
        writeln!(
            out,
            "| {} | {outcome} | {kib} | {millis} | {mib} |",
            behaviour.name
        )?;
        count += 1;
        max_bytes = max_bytes.max(measurement.bytes);
        max_millis = max_millis.max(measurement.millis);
        max_kib = max_kib.max(measurement.peak_kib);
    }
    let (kib, mib) = (max_bytes.div_ceil(1024), format_mib(max_kib));
    writeln!(
        out,
        "\n{count} behaviours; at most {kib} KiB read, {max_millis} ms, {mib} MiB"
    )?;
    Ok(())
}

/// Formats a number of KiB as MiB with one decimal place.
fn format_mib(kib: u64) -> String {
    let tenths = kib * 10 / 1024;
    format!("{}.{}", tenths / 10, tenths % 10)
}

/// Serves one behaviour and probes it from a child process.
async fn measure(behaviour: &'static Behaviour) -> anyhow::Result<Measurement> {
    let bind = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let hostile = Hostile::start(behaviour, bind).await?;
    let request = ProbeRequest {
        behaviour: behaviour.name.to_owned(),
        url: hostile.url().to_owned(),
        port: hostile.address().port(),
        name_server: hostile.name_server(),
    };
    let mut command = Command::new(std::env::current_exe()?);
    command
        .arg(CHILD_FLAG)
        .arg(serde_json::to_string(&request)?);
    let folder = tempfile::tempdir()?;
    if let Some(pem) = hostile.authority() {
        let file = folder.path().join("ca.pem");
        std::fs::write(&file, pem)?;
        command.arg(file);
    }
    let output = command.stderr(Stdio::inherit()).output().await?;
    anyhow::ensure!(output.status.success(), "{}", output.status);
    Ok(serde_json::from_slice(&output.stdout)?)
}

async fn probe(request: &ProbeRequest, ca_files: &[String]) -> anyhow::Result<Measurement> {
    let behaviour = Behaviour::named(&request.behaviour).context("no such behaviour")?;
    let mut plan = Plan::new(request.url.parse()?, ClientInfo::parallax());
    plan.era = behaviour.era;
    plan.step_timeout = STEP_TIMEOUT;
    plan.total_timeout = TOTAL_TIMEOUT;
    let (origin, allow) = if behaviour.is_remote {
        let own_address = format!("127.0.0.1#{}", request.port);
        (Origin::Remote, vec![own_address.parse()?])
    } else {
        (Origin::Operator, Vec::new())
    };
    let unused_resolver = SocketAddr::from((Ipv4Addr::LOCALHOST, 9));
    let dialer = Dialer::new(DialerOptions {
        name_servers: vec![request.name_server.unwrap_or(unused_resolver)],
        tls: TlsOptions {
            extra_roots: ca_files.iter().map(Into::into).collect(),
            ..TlsOptions::default()
        },
        policy: AddressPolicy::new(allow),
        ..DialerOptions::default()
    })?;
    let job = probe::Job {
        alpn: if behaviour.is_h3() {
            Alpn::Http3
        } else {
            Alpn::Any
        },
        ..probe::Job::new(plan, origin, telemetry::clock::wall())
    };
    let (report, _) = probe::run(&dialer, job, &CancellationToken::new()).await;
    Ok(Measurement {
        outcome: match &report.outcome {
            Outcome::Ok => "ok".to_owned(),
            Outcome::Degraded { .. } => "degraded".to_owned(),
            Outcome::Failed(failure) => format!("{} at {}", failure.reason, failure.step),
            Outcome::Inconclusive { reason } => reason.to_string(),
        },
        bytes: report.received_bytes,
        millis: (report.total_us + report.own_us) / 1000,
        peak_kib: peak_kib(Path::new("/proc/self/status"))?,
    })
}

/// Returns the peak resident memory of this process in KiB.
fn peak_kib(status: &Path) -> anyhow::Result<u64> {
    let text = std::fs::read_to_string(status)?;
    let line = text.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let number = line.and_then(|line| line.split_whitespace().next());
    Ok(number.context("no VmHWM")?.parse()?)
}
