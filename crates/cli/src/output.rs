//! Renders the result of a probe run. Each output format has its own module, and all use the same
//! document.

mod args;
mod document;
mod finding;
pub(crate) mod gate;
mod github;
mod gitlab;
mod human;
mod junit;
mod kubernetes;
mod markdown;
mod nagios;
mod probed;
mod prom;
pub(crate) mod regional;
mod sarif;
mod save;
pub(crate) mod verify;
mod xml;

use clap::ValueEnum;

pub(crate) use args::{Location, OutputArgs};
pub(crate) use document::{Document, Run};
pub(crate) use kubernetes::write_termination_message;
pub(crate) use probed::Probed;
pub(crate) use save::{ReportFile, SaveError};

use crate::style::Canvas;

/// Output format of `parallax probe`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// A waterfall chart and a conclusion.
    Human,
    /// The full report. `parallax schema` prints its JSON Schema.
    Json,
    /// One JSON report per line, printed as each probe ends.
    Ndjson,
    /// JUnit XML test results for Jenkins, GitLab and other CI systems.
    Junit,
    /// GitHub Actions annotations, step summary and step outputs.
    Github,
    /// A GitLab Code Quality report.
    Gitlab,
    /// Prometheus text format, for the textfile collector or a Pushgateway.
    Prom,
    /// Nagios plugin output. The exit status follows the Nagios convention: 0, 1, 2 or 3.
    Nagios,
    /// SARIF 2.1.0.
    Sarif,
}

/// Renders a run in the given format.
pub(crate) fn render(run: &Run, format: Format, canvas: Canvas) -> String {
    let text = match format {
        Format::Human => human::render(run, canvas),
        Format::Json => pretty(&run.document),
        Format::Ndjson => line(&run.document),
        Format::Junit => junit::render(run),
        Format::Github => github::annotations(run),
        Format::Gitlab => gitlab::render(run),
        Format::Prom => prom::render(run),
        Format::Nagios => nagios::render(run),
        Format::Sarif => sarif::render(run),
    };
    escape_commands(text, format)
}

/// Escapes workflow commands when running in GitHub Actions. The runner looks for them in all
/// output of a step, whatever its format.
fn escape_commands(text: String, format: Format) -> String {
    if github::is_runner() {
        github::escape_commands(&text, format)
    } else {
        text
    }
}

/// Escapes a message for stderr with [`escape_commands`].
pub(crate) fn escape_message(text: String) -> String {
    escape_commands(text, Format::Human)
}

/// Returns the Nagios UNKNOWN line and exit status for an error of the command itself.
pub(crate) fn nagios_unknown(problem: &str) -> (String, u8) {
    let (line, code) = nagios::unknown(problem);
    (escape_commands(line, Format::Nagios), code)
}

/// Returns the exit status of a run, which depends on the format.
pub(crate) fn exit_code(run: &Run, format: Format) -> u8 {
    match format {
        Format::Nagios => nagios::code(run),
        Format::Human
        | Format::Json
        | Format::Ndjson
        | Format::Junit
        | Format::Github
        | Format::Gitlab
        | Format::Prom
        | Format::Sarif => run.code,
    }
}

/// Writes the Kubernetes termination message and the GitHub step summary and outputs, where they
/// apply. Errors do not fail the run.
pub(crate) fn publish_to_ci(run: &Run, format: Format) {
    write_termination_message(&run.line());
    if format == Format::Github && github::is_runner() {
        github::publish(run);
    }
}

/// Renders an intermediate document as an NDJSON line.
pub(crate) fn streamed(document: &impl serde::Serialize) -> String {
    escape_commands(line(document), Format::Ndjson)
}

/// Serializes a document as one line of JSON.
pub(crate) fn line(document: &impl serde::Serialize) -> String {
    let json = serde_json::to_string(document).unwrap_or_default();
    format!("{json}\n")
}

/// Serializes a document as indented JSON, followed by a newline.
pub(crate) fn pretty(document: &impl serde::Serialize) -> String {
    let json = serde_json::to_string_pretty(document).unwrap_or_default();
    format!("{json}\n")
}

#[cfg(test)]
mod tests;
