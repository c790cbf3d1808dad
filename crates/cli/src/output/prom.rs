//! Prometheus text format 0.0.4, for the textfile collector or a Pushgateway.
//!
//! Label values come from the user or from fixed lists, never from the server.

use std::fmt::Write as _;

use model::report::Certificate;
use model::{Outcome, Report};
pub(super) use telemetry::label_value as label;
use telemetry::seconds;

use super::Run;

/// Renders the metrics of a run.
pub(super) fn render(run: &Run) -> String {
    let target = label(run.document.report.url.as_url().as_str());
    let mut out = Page::default();
    add(&mut out, run, &format!("target=\"{target}\""));
    out.text()
}

/// Adds the metrics of a run, with `base_labels` on every sample.
pub(super) fn add(out: &mut Page, run: &Run, base_labels: &str) {
    let report = &run.document.report;
    out.family(
        "parallax_probe_success",
        "1 if the command's exit status is 0, otherwise 0.",
    );
    out.sample(base_labels, u8::from(run.code == 0));
    out.family(
        "parallax_probe_exit_status",
        "The exit status of the command.",
    );
    out.sample(base_labels, run.code);
    let help = "1 for the probe's outcome and 0 for the others. Inconclusive means that the prober \
                had a problem and the target's state is unknown.";
    out.family("parallax_probe_outcome", help);
    let outcome = report.outcome.as_str();
    for known in ["ok", "degraded", "failed", "inconclusive"] {
        let labels = format!("{base_labels},outcome=\"{known}\"");
        out.sample(&labels, u8::from(known == outcome));
    }
    if let Some(reason) = report.outcome.reason() {
        let help = "Always 1. The labels give the reason and step of an unsuccessful probe.";
        out.family("parallax_probe_failure_info", help);
        let step = match &report.outcome {
            Outcome::Failed(failure) => failure.step.as_str(),
            Outcome::Ok | Outcome::Degraded { .. } | Outcome::Inconclusive { .. } => "",
        };
        let labels = format!("{base_labels},step=\"{step}\",reason=\"{reason}\"");
        out.sample(&labels, 1);
    }
    durations(out, report, base_labels);
    target_info(out, report, base_labels);
    series(out, run, base_labels);
}

fn durations(out: &mut Page, report: &Report, base_labels: &str) {
    let help = "Time spent on the target and the network in all steps of the last probe, excluding \
                the prober's own processing.";
    out.family("parallax_probe_last_duration_seconds", help);
    out.sample(base_labels, seconds(report.total_us));
    let help = "Duration of each phase of each step in the last probe. Phases do not overlap and \
                add up to parallax_probe_last_duration_seconds.";
    out.family("parallax_probe_last_phase_duration_seconds", help);
    let mut sums: std::collections::BTreeMap<_, u64> = std::collections::BTreeMap::new();
    for step in &report.steps {
        for (phase, us) in &step.phases_us {
            // Sum the calls to all tools, because tool names are not used as labels.
            *sums.entry((step.step, *phase)).or_default() += us;
        }
    }
    for ((step, phase), us) in sums {
        let labels = format!("{base_labels},step=\"{step}\",phase=\"{phase}\"");
        out.sample(&labels, seconds(us));
    }
}

/// Adds metrics about the target: checks, tools, certificate and protocol.
fn target_info(out: &mut Page, report: &Report, base_labels: &str) {
    let checks = report.checks.iter();
    let passed = checks.clone().filter(|check| check.passed).count();
    let help = "Number of checks evaluated, by result.";
    out.family("parallax_probe_checks", help);
    for (word, count) in [
        ("passed", passed),
        ("violated", report.checks.len() - passed),
    ] {
        out.sample(&format!("{base_labels},result=\"{word}\""), count);
    }
    if let Some(tools) = report.tools {
        out.family("parallax_tools", "Number of tools that the server listed.");
        out.sample(base_labels, tools);
    }
    let tls = report.connection.as_ref().and_then(|c| c.tls.as_ref());
    if let Some(tls) = tls
        && let Some(end) = tls.earliest_not_after.or_else(|| earliest(&tls.chain))
    {
        let help = "Earliest expiry in the presented certificate chain as a Unix timestamp.";
        out.family("parallax_probe_tls_cert_expiry_timestamp_seconds", help);
        out.sample(base_labels, tls.or_earlier_classical(end));
    }
    if let (Some(era), Some(revision)) = (report.era, report.protocol_version) {
        let help =
            "Always 1. The labels give the server's MCP era, protocol version and transport.";
        out.family("parallax_probe_info", help);
        let transport = report.transport.map_or("", |transport| transport.as_str());
        let labels = format!(
            "{base_labels},era=\"{era}\",protocol_version=\"{revision}\",transport=\"{transport}\""
        );
        out.sample(&labels, 1);
    }
}

/// Adds the metrics of `--wait` and `--for`.
fn series(out: &mut Page, run: &Run, base_labels: &str) {
    if let Some(wait) = &run.document.wait {
        out.family(
            "parallax_probe_wait_attempts",
            "Number of probes run by --wait.",
        );
        out.sample(base_labels, wait.attempts);
        out.family("parallax_probe_wait_seconds", "Total duration of --wait.");
        out.sample(base_labels, seconds(wait.elapsed_us));
    }
    if let Some(load) = &run.document.load {
        let help =
            "Share of the load test's scheduled probes that failed or did not start in time.";
        out.family("parallax_load_error_ratio", help);
        out.sample(base_labels, load.error_rate);
        let help = "Probe latency in the load test, measured from each probe's scheduled start.";
        out.family("parallax_load_latency_seconds", help);
        let latency = &load.latency_us;
        // The `quantile` label is reserved for summaries, which accumulate over a process's
        // lifetime. This is a gauge.
        for (statistic, us) in [
            ("p50", latency.p50),
            ("p95", latency.p95),
            ("p99", latency.p99),
            ("max", latency.max),
        ] {
            let labels = format!("{base_labels},statistic=\"{statistic}\"");
            out.sample(&labels, seconds(us));
        }
    }
}

fn earliest(chain: &[Certificate]) -> Option<i64> {
    chain.iter().map(|certificate| certificate.not_after).min()
}

/// A set of metric families. All are gauges, because a single run has nothing to accumulate.
/// Samples from several regions are grouped by family, as the format requires.
#[derive(Default)]
pub(super) struct Page {
    families: Vec<(&'static str, String)>,
    current: usize,
}

impl Page {
    pub(super) fn family(&mut self, name: &'static str, help: &str) {
        let known = self.families.iter().position(|(known, _)| *known == name);
        self.current = known.unwrap_or(self.families.len());
        if known.is_none() {
            let head = format!("# HELP {name} {help}\n# TYPE {name} gauge\n");
            self.families.push((name, head));
        }
    }

    pub(super) fn sample(&mut self, labels: &str, value: impl std::fmt::Display) {
        if let Some((name, text)) = self.families.get_mut(self.current) {
            let _ = writeln!(text, "{name}{{{labels}}} {value}");
        }
    }

    pub(super) fn text(self) -> String {
        self.families.into_iter().map(|(_, text)| text).collect()
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn escapes_label_values() {
        assert_eq!(super::label("a\"b\\c\nd"), "a\\\"b\\\\c\\nd");
        assert_eq!(super::seconds(1_000_042), "1.000042");
    }
}
