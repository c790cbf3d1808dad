//! Machine-readable formats for a run from several regions. Each agent gets its own suite, label
//! set or row.

use std::fmt::Write as _;

use model::Outcome;
use model::regional::RegionalResult;

use super::super::markdown::{table, text};
use super::super::{junit, nagios, prom};
use super::RegionalRun;
use super::document::{describe, elapsed_us, from};
use super::finding::HasFindings as _;
use crate::exit;
use crate::table::micros;

pub(super) fn junit(run: &RegionalRun) -> String {
    junit::document(&suites(run))
}

/// Returns one JUnit suite per agent and one for the whole run. If enough regions are healthy,
/// failures in the others are only notes.
pub(in crate::output) fn suites(run: &RegionalRun) -> Vec<junit::Suite> {
    let probe = &run.document.probe;
    let is_bad = run.code != exit::HEALTHY;
    let suite_for = |result: &RegionalResult| {
        let from = from(result);
        let own = run.run_of(result);
        if let Some(own) = own.filter(|own| is_bad || own.code == exit::HEALTHY) {
            return junit::Suite::from_run(&own, &from);
        }
        let kind = result.no_report.as_ref();
        let kind = kind.map_or("unhealthy", |no_report| no_report.reason.as_str());
        let url = probe.url.as_url().as_str();
        junit::Suite::single_case(
            url,
            &from,
            &probe.started_at,
            kind,
            describe(result),
            is_bad,
        )
    };
    let mut suites: Vec<junit::Suite> = probe.results.iter().map(suite_for).collect();
    suites.push(junit::Suite::verdict(
        probe.url.as_url().as_str(),
        run.result_keyword(),
        &run.line(),
        &probe.started_at,
        elapsed_us(run),
        run.code,
    ));
    suites
}

/// Renders metrics for the whole run, and for each agent with `region`, `agent` and `provider`
/// labels.
pub(super) fn prom(run: &RegionalRun) -> String {
    let document = &run.document;
    let target = prom::label(document.probe.url.as_url().as_str());
    let base_labels = format!("target=\"{target}\"");
    let mut out = prom::Page::default();
    out.family(
        "parallax_mesh_probe_success",
        "1 if the command's exit status is 0, otherwise 0.",
    );
    out.sample(&base_labels, u8::from(run.code == exit::HEALTHY));
    let help = "The exit status of the command.";
    out.family("parallax_mesh_probe_exit_status", help);
    out.sample(&base_labels, run.code);
    let help = "1 if every agent that probed in the region found the target healthy, otherwise 0.";
    out.family("parallax_mesh_probe_region_healthy", help);
    for (region, is_ok) in &document.regions {
        let labels = format!("{base_labels},region=\"{}\"", prom::label(region));
        out.sample(&labels, u8::from(*is_ok));
    }
    for result in &document.probe.results {
        let name =
            |text: Option<&String>| prom::label(text.map_or("", String::as_str)).into_owned();
        let labels = format!(
            "{base_labels},region=\"{}\",agent=\"{}\",provider=\"{}\"",
            prom::label(&result.region),
            name(result.agent.as_ref()),
            name(result.provider.as_ref()),
        );
        if let Some(run) = run.run_of(result) {
            prom::add(&mut out, &run, &labels);
        } else if let Some(no_report) = &result.no_report {
            let help = "Always 1. The reason label gives the cause of a missing report.";
            out.family("parallax_mesh_probe_absence_info", help);
            out.sample(&format!("{labels},reason=\"{}\"", no_report.reason), 1);
        }
    }
    out.text()
}

/// Returns the Nagios exit status. A missing report counts as UNKNOWN.
pub(super) fn nagios_code(run: &RegionalRun) -> u8 {
    let results = &run.document.probe.results;
    if run.code == exit::HEALTHY {
        let is_degraded = run.document.verdict == "degraded";
        return u8::from(is_degraded);
    }
    if run.code == exit::INTERRUPTED {
        return nagios::UNKNOWN;
    }
    let mut outcomes = results
        .iter()
        .filter_map(|result| Some(&result.report.as_ref()?.outcome));
    if outcomes
        .clone()
        .any(|outcome| matches!(outcome, Outcome::Failed(_)))
    {
        return 2;
    }
    if outcomes.any(|outcome| matches!(outcome, Outcome::Degraded { .. })) {
        return 1;
    }
    // No probe failed. If every result is conclusive, the run missed `--consecutive` or
    // `--min-regions-ok`, which is CRITICAL.
    let is_conclusive = |outcome: &Outcome| !matches!(outcome, Outcome::Inconclusive { .. });
    let all_conclusive = results.iter().all(|result| {
        let report = result.report.as_ref();
        report.is_some_and(|report| is_conclusive(&report.outcome))
    });
    if all_conclusive && run.code != exit::INTERNAL {
        2
    } else {
        nagios::UNKNOWN
    }
}

/// Renders the Nagios line, with each probe's duration as performance data.
pub(super) fn nagios(run: &RegionalRun) -> String {
    let mut out = nagios::line(nagios_code(run), &run.line());
    out.pop();
    out.push_str(" |");
    for result in &run.document.probe.results {
        if let Some(report) = &result.report {
            // Region and agent names should only contain letters, digits, `-`, `_` and `.`.
            let name = from(result).replace(['\'', '=', '|'], "_");
            let _ = write!(out, " '{name}'={}s;;;0;", nagios::seconds(report.total_us));
        }
    }
    out.push('\n');
    out
}

/// Renders GitHub's step summary: one row per agent, then the findings.
pub(in crate::output) fn summary(run: &RegionalRun) -> String {
    let mark = if run.code == exit::HEALTHY {
        "✅"
    } else {
        "❌"
    };
    let mut out = format!("### {mark} {}\n\n", text(&run.line()));
    out.push_str("| from | time | result |\n|---|---:|---|\n");
    for result in &run.document.probe.results {
        let time = result.report.as_ref().map_or(0, |report| report.total_us);
        let (from, message) = (text(&from(result)), text(&describe(result)));
        let _ = writeln!(out, "| {from} | {} | {message} |", micros(time));
    }
    out.push('\n');
    out.push_str(&table(&run.findings().findings));
    out
}
