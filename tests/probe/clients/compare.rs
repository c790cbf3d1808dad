//! Runs both clients and the probe against a list of servers, and applies the rule.

use std::io::{Seek as _, Write as _};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use model::client::Support;
use model::{Client, ListKind, Outcome, Report};
use serde_json::{Value, json};
use support::{Probe, real};
use tokio::sync::Semaphore;

use super::differences;
use super::oauth::Grant;

/// Time after which a client, or one step of the probe, counts as hanging.
const TIMEOUT: Duration = Duration::from_secs(6);
/// Replaces [`TIMEOUT`] when an unexpected result is confirmed.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(40);
const CONCURRENT_PROBES: usize = 16;

/// A server with a tool named `echo`.
pub(super) struct Target {
    pub(super) name: String,
    pub(super) url: String,
    /// Whether the server has only the modern era, so that the TypeScript client needs version 2.x
    /// and `versionNegotiation`. Otherwise all clients have their default options.
    pub(super) is_modern: bool,
    /// Whether to keep the probe and the Python client from using the modern era.
    pub(super) forces_legacy: bool,
    /// Whether to list resources, resource templates and prompts too.
    pub(super) lists: bool,
    /// How to obtain a token, if the server requires OAuth.
    pub(super) grant: Option<Grant>,
}

impl Target {
    pub(super) fn new(name: &str, url: &str, is_modern: bool) -> Self {
        Self {
            name: name.to_owned(),
            url: url.to_owned(),
            is_modern,
            forces_legacy: false,
            lists: false,
            grant: None,
        }
    }
}

/// Panics unless the probe agrees with the clients on every target, or differs as documented.
pub(super) async fn assert_agreement(real: &Path, targets: Vec<Target>) {
    assert!(!targets.is_empty());
    let all = targets.len();
    let mut problems = compare(real, targets, TIMEOUT).await;
    // On a loaded machine, a short timeout cannot distinguish a hang from a starved process.
    if !problems.is_empty() {
        let suspects = problems.into_iter().map(|(target, _)| target).collect();
        problems = compare(real, suspects, CONFIRMATION_TIMEOUT).await;
    }
    let problems: Vec<_> = problems.into_iter().map(|(_, problem)| problem).collect();
    let count = problems.len();
    assert!(count == 0, "{count} of {all}:\n{}", problems.join("\n"));
}

/// Returns each target with an unexpected result, and a description of that result.
async fn compare(real: &Path, targets: Vec<Target>, timeout: Duration) -> Vec<(Target, String)> {
    let mut typescript = real::node(real);
    typescript.arg(real::fixture("clients/typescript_client.mjs"));
    typescript.arg(real.join("client-typescript"));
    let mut python = Command::new(real.join("client-python/bin/python"));
    python.arg(real::fixture("clients/python_client.py"));
    let (typescript, python, reports) = tokio::join!(
        client_errors(typescript, &targets, timeout),
        client_errors(python, &targets, timeout),
        probe_all(&targets, timeout)
    );
    let mut problems = Vec::new();
    for (index, (target, report)) in targets.into_iter().zip(&reports).enumerate() {
        let errors = [&typescript[index], &python[index]];
        let fails = errors.map(Option::is_some);
        let agrees = match target.grant {
            Some(grant) => grant.agrees(report, fails),
            None => agrees(report, fails),
        };
        let problem = match (agrees, differences::is_deliberate(&target.name)) {
            (true, false) | (false, true) => continue,
            (true, true) => "is listed as a deliberate difference, but agrees",
            (false, false) => "differs",
        };
        let [typescript, python] = errors.map(|error| error.as_deref().unwrap_or("works"));
        let description = format!(
            "{} {problem}\n  TypeScript: {typescript}\n  Python: {python}\n  probe: {}\n  clients: {}",
            target.name,
            report.summary,
            report.clients_line()
        );
        problems.push((target, description));
    }
    problems
}

/// Returns whether a report is right, given which clients fail, in the order of [`Client::ALL`].
fn agrees(report: &Report, fails: [bool; 2]) -> bool {
    let predicted: Vec<_> = report.clients().iter().map(|it| it.support).collect();
    if fails == [true, true] {
        // The report may leave the clients unjudged, for example if authentication is required.
        return matches!(report.outcome, Outcome::Failed(_))
            && !predicted.contains(&Support::Works);
    }
    let mut actual = fails.map(|fails| {
        if fails {
            Support::Fails
        } else {
            Support::Works
        }
    });
    // The probe does not send the Python client's first request to an old server.
    let revision = report.protocol_version.map(model::Revision::as_str);
    if matches!(revision, Some("2024-11-05" | "2025-03-26")) && actual[1] == Support::Works {
        actual[1] = Support::Unknown;
    }
    let is_named = |client: Client| {
        let causes = report.checks.iter().filter(|check| check.breaks(client));
        let mut details = causes.filter_map(|check| check.detail.as_ref());
        details.any(|detail| detail.contains(client.name()))
    };
    let is_right_outcome = match fails.iter().position(|fails| *fails) {
        Some(index) => {
            matches!(report.outcome, Outcome::Degraded { .. }) && is_named(Client::ALL[index])
        }
        None => matches!(report.outcome, Outcome::Ok | Outcome::Degraded { .. }),
    };
    is_right_outcome && predicted == actual
}

/// Runs a client's driver. Returns its error for each target, or `None` where the client works.
async fn client_errors(
    mut driver: Command,
    targets: &[Target],
    timeout: Duration,
) -> Vec<Option<String>> {
    let mut input = tempfile::tempfile().unwrap();
    for target in targets {
        let line = json!({
            "url": target.url, "modern": target.is_modern, "lists": target.lists,
            "legacy": target.forces_legacy, "grant": target.grant.map(Grant::as_str),
            "tool": "echo", "arguments": { "text": "x" }, "timeout": timeout.as_secs(),
        });
        writeln!(input, "{line}").unwrap();
    }
    input.rewind().unwrap();
    let running = tokio::task::spawn_blocking(move || driver.stdin(input).output().unwrap());
    let output = running.await.unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let error = |line: &str| {
        let result: Value = serde_json::from_str(line).unwrap();
        result["error"].as_str().map(str::to_owned)
    };
    let lines = String::from_utf8(output.stdout).unwrap();
    let errors: Vec<_> = lines.lines().map(error).collect();
    assert_eq!(errors.len(), targets.len());
    errors
}

/// Probes each target with the default settings and one tool call.
async fn probe_all(targets: &[Target], timeout: Duration) -> Vec<Report> {
    let dialer = Arc::new(Probe::of(&targets[0].url).dialer());
    let slots = Arc::new(Semaphore::new(CONCURRENT_PROBES));
    let mut running = Vec::new();
    for target in targets {
        let probe = Probe::of(&target.url).with_step_timeout(timeout);
        let mut probe = probe.calling("echo", &json!({ "text": "x" }));
        probe.plan.total_timeout = timeout * 10;
        probe.checks_both_eras = !target.is_modern;
        probe.examines_walls = target.grant.is_some();
        probe.authorizer = target.grant.and_then(Grant::authorizer).map(Arc::new);
        if target.forces_legacy {
            probe.plan.era = model::EraPolicy::Legacy;
        }
        if target.lists {
            probe.plan.lists = ListKind::ALL.iter().copied().collect();
        }
        let slot = Arc::clone(&slots).acquire_owned().await.unwrap();
        let dialer = Arc::clone(&dialer);
        running.push(tokio::spawn(async move {
            let _slot = slot;
            probe.run_with_dialer(&dialer).await.0
        }));
    }
    let mut reports = Vec::new();
    for task in running {
        reports.push(task.await.unwrap());
    }
    reports
}
