//! Compares the CPU time of one-request probes by the agent, blackbox_exporter and the bare loop.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::ensure;
use futures_util::future::try_join_all;
use http::Method;
use serde_json::json;
use tokio::time::Instant;

use super::bare::BareClient;
use super::nginx::Nginx;
use crate::client::Client;
use crate::deployment::MAX_REQUESTS_PER_MINUTE;
use crate::fixture;
use crate::process::{Process, cpu_time, free_addresses};
use crate::table::{count, phase};

/// Number of concurrent probes.
const IN_FLIGHT: usize = 32;
/// The probers take turns, so that a change of the machine's load affects all of them.
const ROUNDS: u32 = 9;
const WARM_UP: Duration = Duration::from_millis(500);

/// A process that serves `/probe` and has a module named `bench`.
pub(super) struct Exporter {
    pub(super) process: Process,
    address: SocketAddr,
}

impl Exporter {
    /// Starts the agent at `program` as an exporter. Its files in `dir` start with `name`.
    pub(super) async fn agent(
        program: &Path,
        dir: &Path,
        name: &str,
        nginx: &Nginx,
    ) -> anyhow::Result<Self> {
        let [address] = free_addresses();
        let config = dir.join(format!("{name}.toml"));
        std::fs::write(&config, "[modules.bench]\nera = \"modern\"\n")?;
        let mut command = Command::new(program);
        command.args(["--exporter-only", "--canaries=", "--allow=127.0.0.1/32"]);
        command.args([
            format!("--http-listen={address}"),
            format!("--http-max-requests-per-minute={MAX_REQUESTS_PER_MINUTE}"),
            format!("--extra-roots={}", nginx.ca_file.display()),
            format!("--config={}", config.display()),
        ]);
        Self::start(&mut command, &dir.join(format!("{name}.log")), address).await
    }

    pub(super) async fn blackbox(dir: &Path, nginx: &Nginx) -> anyhow::Result<Self> {
        let [address] = free_addresses();
        let module = json!({"prober": "http", "timeout": "10s", "http": {
            "method": "POST",
            "preferred_ip_protocol": "ip4",
            "headers": {"Content-Type": "application/json"},
            "body": fixture::discover_request().to_string(),
            "fail_if_body_not_matches_regexp": ["supportedVersions"],
        }});
        let config = dir.join("blackbox.yml");
        std::fs::write(&config, json!({"modules": {"bench": module}}).to_string())?;
        let mut command = Command::new("prometheus-blackbox-exporter");
        // A module's `ca_file` would be read again for every probe.
        command.env("SSL_CERT_FILE", &nginx.ca_file).args([
            format!("--web.listen-address={address}"),
            format!("--config.file={}", config.display()),
        ]);
        Self::start(&mut command, &dir.join("blackbox.log"), address).await
    }

    async fn start(command: &mut Command, log: &Path, address: SocketAddr) -> anyhow::Result<Self> {
        let mut process = Process::spawn(command, log)?;
        process.wait_for_port(address).await?;
        Ok(Self { process, address })
    }
}

enum Prober<'a> {
    Exporter(&'a Exporter),
    /// Runs in this process, which does nothing else at that time.
    Bare(BareClient),
}

impl Prober<'_> {
    fn pid(&self) -> u32 {
        match self {
            Self::Exporter(exporter) => exporter.process.pid(),
            Self::Bare(_) => std::process::id(),
        }
    }

    /// Probes for `length`. Returns the number of probes and their CPU time.
    async fn run(
        &self,
        nginx: &Nginx,
        is_tls: bool,
        length: Duration,
    ) -> anyhow::Result<(u64, Duration)> {
        let (requests, cpu) = (nginx.requests().await?, cpu_time(self.pid())?);
        let end = Instant::now() + length;
        let targets = nginx.addresses(is_tls).iter().cycle().take(IN_FLIGHT);
        let loops = targets.map(|target| self.probe_until(end, *target, is_tls));
        let probes: u64 = try_join_all(loops).await?.into_iter().sum();
        let cpu = cpu_time(self.pid())?.saturating_sub(cpu);
        // nginx also counts the request for its status page.
        let served = nginx.requests().await? - requests - 1;
        ensure!(served == probes, "{probes} probes made {served} requests");
        Ok((probes, cpu))
    }

    async fn probe_until(
        &self,
        end: Instant,
        target: SocketAddr,
        is_tls: bool,
    ) -> anyhow::Result<u64> {
        let mut probes = 0;
        match self {
            Self::Exporter(exporter) => {
                let scheme = if is_tls { "https" } else { "http" };
                let path = format!("/probe?module=bench&target={scheme}://{target}/one");
                let mut client = Client::new(exporter.address, None);
                while Instant::now() < end {
                    let page = client.text(Method::GET, &path, None).await?;
                    ensure!(
                        page.contains("\nprobe_success 1"),
                        "a probe failed:\n{page}"
                    );
                    probes += 1;
                }
            }
            Self::Bare(client) => {
                while Instant::now() < end {
                    client.probe(target, is_tls).await?;
                    probes += 1;
                }
            }
        }
        Ok(probes)
    }
}

/// Runs each prober for `length` in total, and returns their probes per CPU-second as a table cell.
/// The ratios are to the first exporter.
pub(super) async fn compare(
    exporters: &[(&str, Exporter)],
    nginx: &Nginx,
    is_tls: bool,
    length: Duration,
) -> anyhow::Result<String> {
    let mut probers = Vec::from_iter(
        exporters
            .iter()
            .map(|(name, it)| (*name, Prober::Exporter(it))),
    );
    probers.push(("bare loop", Prober::Bare(BareClient::new(&nginx.ca_file)?)));
    let scheme = if is_tls { "https" } else { "http" };
    for (_, prober) in &probers {
        prober.run(nginx, is_tls, WARM_UP).await?;
    }
    let mut totals = vec![(0, Duration::ZERO); probers.len()];
    for _ in 0..ROUNDS {
        for ((name, prober), total) in probers.iter().zip(&mut totals) {
            phase(format_args!("{scheme}: {name}"), prober.pid());
            let (probes, cpu) = prober.run(nginx, is_tls, length / ROUNDS).await?;
            *total = (total.0 + probes, total.1 + cpu);
        }
    }
    let rates = Vec::from_iter(
        totals
            .iter()
            .map(|(probes, cpu)| *probes as f64 / cpu.as_secs_f64()),
    );
    let cells = probers.iter().zip(&rates).map(|((name, _), rate)| {
        format!("{name}: {} ({:.2} ×)", count(*rate as u64), rate / rates[0])
    });
    Ok(Vec::from_iter(cells).join(", "))
}
