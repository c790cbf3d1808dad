//! Renders a run from several regions, in the same formats as a local run.

mod document;
mod human;
mod machine;

pub(crate) use document::{Evaluator, Regional, RegionalRun};
pub(super) use machine::{suites, summary};

use super::{Format, escape_commands, finding, github, gitlab, kubernetes, line, pretty, sarif};
use crate::style::Canvas;

/// Renders a run in the given format.
pub(crate) fn render(run: &RegionalRun, format: Format, canvas: Canvas) -> String {
    let text = match format {
        Format::Human => human::render(run, canvas, false),
        Format::Json => pretty(&run.document),
        Format::Ndjson => line(&run.document),
        Format::Junit => machine::junit(run),
        Format::Github => github::annotations(run),
        Format::Gitlab => gitlab::render(run),
        Format::Prom => machine::prom(run),
        Format::Nagios => machine::nagios(run),
        Format::Sarif => sarif::render(run),
    };
    escape_commands(text, format)
}

/// Renders a run for a terminal. If no probe is unhealthy, the slowest one is shown in full.
pub(crate) fn render_with_waterfall(run: &RegionalRun, canvas: Canvas) -> String {
    escape_commands(human::render(run, canvas, true), Format::Human)
}

/// Returns the exit status of a run, which depends on the format.
pub(crate) fn exit_code(run: &RegionalRun, format: Format) -> u8 {
    match format {
        Format::Nagios => machine::nagios_code(run),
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
pub(crate) fn publish_to_ci(run: &RegionalRun, format: Format) {
    kubernetes::write_termination_message(&run.line());
    if format == Format::Github && github::is_runner() {
        let outputs = github::outputs(&run.line(), run.result_keyword(), &run.reason(), run.code);
        let summary = summary(run);
        github::publish_texts(&summary, &outputs);
    }
}

#[cfg(test)]
mod tests;
