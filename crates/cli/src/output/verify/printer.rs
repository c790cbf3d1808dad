//! Writes the result of `parallax verify` to stdout, files and the CI system.

use std::io;
use std::path::Path;

use super::Verification;
use crate::commands::probe::Error;
use crate::output::{
    Format, Probed, ReportFile, escape_commands, escape_message, gate, github, junit, markdown,
    pretty, write_termination_message,
};
use crate::style::{self, Canvas, When};
use crate::table::text;

/// Where the result goes.
pub(crate) struct Destinations<'a> {
    pub(crate) format: Format,
    pub(crate) color: When,
    pub(crate) is_quiet: bool,
    pub(crate) json: Option<&'a Path>,
    pub(crate) junit: Option<&'a Path>,
}

/// Prints the results as the steps end.
pub(crate) struct Printer {
    /// The format of stdout, or `None` if nothing is printed.
    stdout: Option<Format>,
    is_github: bool,
    color: When,
    json: Option<ReportFile>,
    junit: Option<ReportFile>,
}

impl Printer {
    /// Fails if a file cannot be created, before any step has run.
    pub(crate) fn new(to: &Destinations<'_>) -> Result<Self, Error> {
        let junit = to
            .junit
            .map(|path| ReportFile::prepare_for("--junit", path));
        Ok(Self {
            stdout: (!to.is_quiet).then_some(to.format),
            is_github: to.format == Format::Github,
            color: to.color,
            json: to.json.map(ReportFile::prepare).transpose()?,
            junit: junit.transpose()?,
        })
    }

    /// Prints the probe's result at once, because a gate can take minutes.
    pub(crate) fn probe(&self, probed: &Probed) -> io::Result<()> {
        let Some(format @ (Format::Human | Format::Github)) = self.stdout else {
            return Ok(());
        };
        style::print(&probed.render(format, Canvas::for_stdout(self.color)))
    }

    pub(crate) fn warn(&self, warning: &str) {
        if self.stdout.is_some() {
            style::eprint(&escape_message(format!("warning: {warning}\n")));
        }
    }

    /// Writes the rest of the result.
    pub(crate) fn finish(self, result: &Verification) -> Result<(), Error> {
        write_termination_message(&result.message());
        if self.is_github && github::is_runner() {
            github::publish_texts(&summary(result), &outputs(result));
        }
        if let Some(format) = self.stdout {
            let rendered = match format {
                Format::Json => pretty(&result.document()),
                Format::Junit => xml(result),
                Format::Github => annotations(result),
                Format::Human => plain(result),
                Format::Ndjson | Format::Gitlab | Format::Prom | Format::Nagios | Format::Sarif => {
                    String::new()
                }
            };
            style::print(&escape_commands(rendered, format)).map_err(Error::Stdout)?;
        }
        if let Some(error) = result.error() {
            style::eprint(&escape_message(format!("parallax: {}\n", error.message)));
        }
        // Save after printing, so that a full disk cannot hide the result.
        if let Some(file) = self.json {
            file.save(&result.document())?;
        }
        if let Some(file) = self.junit {
            file.save_text(&xml(result))?;
        }
        Ok(())
    }
}

fn plain(result: &Verification) -> String {
    let lines = result.records().into_iter();
    let lines = lines.map(|line| line + "\n").collect::<String>();
    lines + &gate::text::render(result.gate.as_slice())
}

fn xml(result: &Verification) -> String {
    let mut suites: Vec<_> = result.probe.iter().flat_map(Probed::suites).collect();
    suites.extend(result.gate.iter().map(junit::gates::suite));
    suites.extend(result.error().map(|error| {
        let (step, now) = (error.step.as_str(), telemetry::clock::wall().to_string());
        junit::Suite::error("parallax verify", step, &now, result.message())
    }));
    junit::document(&suites)
}

fn annotations(result: &Verification) -> String {
    let lines = result.records().into_iter();
    let mut out: String = lines.map(|line| line + "\n").collect();
    for warning in &result.warnings {
        out += &format!("::warning title=Parallax::{}\n", github::data(warning));
    }
    out.extend(result.gate.iter().map(gate::annotation));
    if let Some(error) = result.error() {
        let (step, message) = (error.step.as_str(), github::data(&result.message()));
        out += &format!("::error title=The {step} step could not finish::{message}\n");
    }
    out
}

/// Renders the Markdown for GitHub's step summary.
fn summary(result: &Verification) -> String {
    let mut out: String = result.probe.iter().map(Probed::summary).collect();
    out.push('\n');
    for line in result.records().iter().chain(&result.warnings) {
        out += &format!("- {}\n", markdown::text(line));
    }
    out.push('\n');
    out.extend(result.gate.iter().map(gate::summary));
    if result.error().is_some() {
        out += &format!("### ❌ {}\n\n", markdown::text(&result.message()));
    }
    out
}

/// Renders the step outputs as `name=value` lines. No value contains a newline.
fn outputs(result: &Verification) -> String {
    let keywords = result.probe.as_ref().map(Probed::keywords);
    let (outcome, reason) = keywords.unwrap_or_default();
    let (gate, deploy) = (result.gate.as_ref(), result.deploy.as_ref());
    let promoted = gate.and_then(|gate| gate.last_promoted_version.as_ref());
    let more = [
        ("failed-step", result.failed_step().map(text)),
        ("changed", Some(text(result.is_changed()))),
        ("deploy-id", deploy.and_then(|deploy| deploy.id).map(text)),
        ("gate-id", gate.map(|gate| text(gate.id))),
        ("decision", gate.map(|gate| text(&gate.decision))),
        ("last-promoted-version", promoted.map(text)),
    ];
    let mut out = github::outputs(&result.message(), outcome, &reason, result.code());
    for (name, value) in more {
        out += &format!("{name}={}\n", value.unwrap_or_default());
    }
    out
}
