//! `parallax doctor`: checks that this host can run a probe, an agent or a CI job, and suggests a
//! fix for each problem. Its only network traffic is DNS lookups, connections to the given hosts
//! and requests to the coordinator's API.

mod agents;
mod authority;
mod bundle;
mod coordinator;
mod host;
mod network;

use std::path::PathBuf;

use clap::Args;
use model::TargetUrl;
use serde::Serialize;

use crate::login::Login;
use crate::redacting_parser::redacted;
use crate::style::{self, Canvas, Tone, When};
use crate::{api, exit};

/// Version of the JSON output. Within a version, fields are only added.
const SCHEMA_VERSION: u32 = 1;

/// Arguments of `parallax doctor`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  parallax doctor --egress mcp.example.com:443
  parallax doctor --api https://mesh.example.com:8443 --api-key-file read.key --state-dir /var/lib/parallax-agent

Exit status: 0 if no check failed, 1 otherwise.")]
pub(crate) struct DoctorArgs {
    /// Check that this address is reachable, such as a target or the coordinator's gRPC port.
    /// Repeatable
    #[arg(long, value_name = "HOST:PORT")]
    egress: Vec<network::HostPort>,
    /// URL of the coordinator's API [default: the one from `parallax login`]
    #[arg(long, env = "PARALLAX_API", value_parser = redacted::<TargetUrl>())]
    api: Option<TargetUrl>,
    /// File containing an API key
    #[arg(long, env = "PARALLAX_API_KEY_FILE")]
    api_key_file: Option<PathBuf>,
    /// PEM file with CA certificates to trust in addition to the system's
    #[arg(long, env = "PARALLAX_API_CA_FILE")]
    api_ca_file: Option<PathBuf>,
    /// File with a `Name: value` header on each line, for a sign-in proxy in front of the coordinator
    #[arg(long, env = "PARALLAX_API_HEADERS_FILE", value_name = "FILE")]
    api_headers_file: Option<PathBuf>,
    /// Check that this data directory of an agent or coordinator is writable and has enough free
    /// space
    #[arg(long, value_name = "DIR")]
    state_dir: Option<PathBuf>,
    /// Fail unless every enrolled agent works
    #[arg(long)]
    require_agents: bool,
    /// Also write a file for a bug report, with versions, settings and the health of agents and channels
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "parallax-bundle.txt")]
    bundle: Option<PathBuf>,
    /// Output format
    #[arg(long, short, default_value = "text")]
    output: Output,
    /// When to use colour
    #[arg(long, value_name = "WHEN", default_value = "auto")]
    color: When,
}

/// Output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Output {
    Text,
    Json,
}

model::closed_words! {
    /// The checks that `doctor` performs.
    pub enum Check ("check") {
        /// The system clock agrees with the coordinator's.
        Clock = "clock",
        /// Host names resolve.
        Dns = "dns",
        /// The host has an IPv6 route to the internet.
        Ipv6 = "ipv6",
        /// A TCP connection to a host and port succeeds.
        Egress = "egress",
        /// Root CA certificates are installed.
        TlsRoots = "tls_roots",
        /// The coordinator's API responds.
        Api = "api",
        /// The API key is accepted. Also reports its scopes.
        ApiKey = "api_key",
        /// The data directory is writable and has enough free space.
        Disk = "disk",
        /// The CLI's version is compatible with the coordinator's.
        Version = "version",
        /// The coordinator's agents work.
        Agents = "agents",
        /// The mesh's root certificate has a recommended key.
        MeshCa = "mesh_ca",
    }
}

model::closed_words! {
    /// The status of one check.
    pub enum Status ("result") {
        /// The check found no problem.
        Pass = "pass",
        /// The check found a problem.
        Fail = "fail",
        /// The check did not run, or its result is only informational.
        Skipped = "skipped",
    }
}

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct CheckResult {
    check: Check,
    result: Status,
    /// What the check observed.
    detail: String,
    /// Suggested fix. Empty if the check passed.
    #[serde(rename = "cure", skip_serializing_if = "String::is_empty")]
    hint: String,
    /// Whether a `skipped` check found a problem that does not affect the exit status.
    #[serde(rename = "warning", skip_serializing_if = "std::ops::Not::not")]
    is_warning: bool,
}

impl CheckResult {
    fn pass(check: Check, detail: impl Into<String>) -> Self {
        Self {
            check,
            result: Status::Pass,
            detail: detail.into(),
            hint: String::new(),
            is_warning: false,
        }
    }

    fn fail(check: Check, detail: impl Into<String>, hint: impl Into<String>) -> Self {
        Self {
            check,
            result: Status::Fail,
            detail: detail.into(),
            hint: hint.into(),
            is_warning: false,
        }
    }

    fn skipped(check: Check, detail: impl Into<String>, hint: impl Into<String>) -> Self {
        Self {
            result: Status::Skipped,
            ..Self::fail(check, detail, hint)
        }
    }

    fn warning(check: Check, detail: impl Into<String>, hint: impl Into<String>) -> Self {
        Self {
            is_warning: true,
            ..Self::skipped(check, detail, hint)
        }
    }
}

/// The JSON output.
#[derive(Debug, Serialize)]
struct Diagnosis {
    schema_version: u32,
    version: &'static str,
    passed: bool,
    checks: Vec<CheckResult>,
}

/// Runs all checks and returns the exit status.
pub(crate) async fn doctor(args: DoctorArgs) -> std::io::Result<u8> {
    let mut checks = Vec::new();
    let stored = || Some(Login::read().ok()??.api);
    let url = args.api.clone().or_else(stored);
    let options = |key| {
        let api = api::Options::new(url.clone()?, key, args.api_ca_file.clone());
        Some(api.with_headers_file(args.api_headers_file.clone()))
    };
    let with_key = options(args.api_key_file.clone()).map(api::Options::with_environment);
    // The health check uses the stored CA certificates and headers, but must not depend on the key.
    let ca_file = with_key.as_ref().and_then(|api| api.ca_file().cloned());
    let headers_file = with_key
        .as_ref()
        .and_then(|api| api.headers_file().cloned());
    let anonymous = url
        .clone()
        .map(|url| api::Options::new(url, None, ca_file).with_headers_file(headers_file));
    let authenticated = with_key.filter(|api| !matches!(api.key(), Ok(None)));
    let health = coordinator::health(anonymous.as_ref()).await;
    checks.push(coordinator::clock(&health));
    checks.extend(network::names_and_egress(&args.egress, url.as_ref()).await);
    checks.insert(2, network::ipv6());
    checks.push(host::tls_roots());
    checks.push(coordinator::api(&health));
    checks.push(coordinator::key(authenticated.as_ref()).await);
    checks.push(host::disk(args.state_dir.as_deref()));
    checks.push(coordinator::version(&health));
    checks.push(agents::check(authenticated.as_ref(), args.require_agents).await);
    checks.extend(authority::check(authenticated.as_ref()).await);

    let mut is_written = true;
    if let Some(path) = &args.bundle {
        is_written = bundle::write(path, &checks, authenticated.as_ref()).await;
    }

    let passed = checks.iter().all(|line| line.result != Status::Fail);
    let text = match args.output {
        Output::Text => text(&checks, Canvas::for_stdout(args.color)),
        Output::Json => {
            let diagnosis = Diagnosis {
                schema_version: SCHEMA_VERSION,
                version: env!("CARGO_PKG_VERSION"),
                passed,
                checks,
            };
            let json = serde_json::to_string_pretty(&diagnosis).unwrap_or_default();
            format!("{json}\n")
        }
    };
    style::print(&text)?;
    Ok(if passed && is_written {
        exit::HEALTHY
    } else {
        exit::UNHEALTHY
    })
}

fn text(checks: &[CheckResult], canvas: Canvas) -> String {
    let mut out = String::new();
    for line in checks {
        let (mark, tone) = match line.result {
            Status::Pass => (canvas.pick("\u{2714}", "ok"), Tone::Good),
            Status::Fail => (canvas.pick("\u{2718}", "X "), Tone::Bad),
            Status::Skipped if line.is_warning => (canvas.pick("!", "! "), Tone::Warn),
            Status::Skipped => (canvas.pick("-", "- "), Tone::Dim),
        };
        let head = canvas.paint(tone, &format!("{mark} {:<10}", line.check));
        out.push_str(&format!(" {head} {}\n", line.detail));
        if !line.hint.is_empty() {
            let indent = " ".repeat(12 + mark.chars().count());
            out.push_str(&format!(
                "{indent} {}\n",
                canvas.paint(Tone::Dim, &line.hint)
            ));
        }
    }
    out
}
