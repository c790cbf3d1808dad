//! GitHub Actions output: annotations, a step summary and step outputs.
//!
//! Sources: "Workflow commands for GitHub Actions" and `ActionCommand` in `actions/runner`. The
//! runner treats a line as a command if it starts with `::` after trimming, or contains the older
//! `##[command]` syntax anywhere.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;

use super::finding::{Findings, HasFindings, Level};
use super::{Format, Run, markdown};
use crate::style;

/// GitHub shows this many annotations per level and step, and silently drops the rest.
const MAX_PER_LEVEL: usize = 10;
/// Maximum message length in characters. GitHub truncates annotations at 4 KiB.
const MAX_MESSAGE: usize = 2000;

/// Returns `true` when running in GitHub Actions.
pub(super) fn is_runner() -> bool {
    std::env::var("GITHUB_ACTIONS").is_ok_and(|value| value == "true")
}

/// Renders the findings of a run as annotations.
pub(super) fn annotations(run: &impl HasFindings) -> String {
    let context = run.findings();
    let findings = &context.findings;
    let mut out = String::new();
    for (level, command) in [
        (Level::Error, "error"),
        (Level::Warning, "warning"),
        (Level::Note, "notice"),
    ] {
        let of_level = findings.iter().filter(|finding| finding.level == level);
        for finding in of_level.take(MAX_PER_LEVEL) {
            let title = format!("{}: {}", finding.id, finding.title);
            let mut message = format!("{}{}", finding.origin_prefix(), finding.message);
            if !finding.source.is_empty() {
                message.push_str(&format!(" [{}]", finding.source));
            }
            out.push_str(&annotation(&context, command, &title, &message));
        }
    }
    if findings.is_empty() {
        out.push_str(&annotation(&context, "notice", "MCP server", &context.line));
    }
    out
}

fn annotation(context: &Findings<'_>, command: &str, title: &str, message: &str) -> String {
    let mut properties = String::new();
    if let Some(location) = context.location {
        let (file, line) = (property(&location.path), location.line);
        properties.push_str(&format!("file={file},line={line},"));
    }
    let (title, message) = (
        property(title),
        data(&model::text::line(message, MAX_MESSAGE)),
    );
    format!("::{command} {properties}title={title}::{message}\n")
}

/// Escapes the message of a workflow command.
pub(super) fn data(text: &str) -> String {
    text.replace('%', "%25")
        .replace('\r', "%0D")
        .replace('\n', "%0A")
}

/// Escapes a property value of a workflow command.
pub(super) fn property(text: &str) -> String {
    data(text).replace(':', "%3A").replace(',', "%2C")
}

/// Escapes anything that the runner would execute as a workflow command, while keeping the text
/// valid in its format. This stops a server from injecting commands.
pub(super) fn escape_commands(text: &str, format: Format) -> String {
    match format {
        Format::Human | Format::Prom | Format::Nagios => escape_plain_text(text),
        // A JSON line never starts with `::`, and `##[` can only occur inside a string.
        Format::Json | Format::Ndjson | Format::Gitlab | Format::Sarif => {
            text.replace("##[", "#\\u0023[")
        }
        // Both patterns can only occur in text and attribute values, where character references are
        // valid.
        Format::Junit => replace_line_prefix(text, "&#58;:").replace("##[", "#&#35;["),
        // Lines in this format start with Parallax's own commands, so `::` stays.
        Format::Github => text.replace("##[", "## ["),
    }
}

fn escape_plain_text(text: &str) -> String {
    replace_line_prefix(text, ": :").replace("##[", "## [")
}

/// Replaces `::` at the start of each line with `replacement`.
fn replace_line_prefix(text: &str, replacement: &str) -> String {
    let line = |line: &str| {
        let start = line.len() - line.trim_start().len();
        let (indent, rest) = line.split_at(start);
        match rest.strip_prefix("::") {
            Some(rest) => format!("{indent}{replacement}{rest}"),
            None => line.to_owned(),
        }
    };
    text.split_inclusive('\n').map(line).collect()
}

/// Appends a run to the step summary and step outputs. Write errors are reported on stderr.
pub(super) fn publish(run: &Run) {
    let outputs = outputs(&run.line(), run.result_keyword(), reason(run), run.code);
    publish_texts(&markdown::summary(run), &outputs);
}

/// Returns the value of the `reason` output.
pub(super) fn reason(run: &Run) -> &'static str {
    let reason = run.document.report.outcome.reason();
    reason.map_or("", |reason| reason.as_str())
}

/// Appends already rendered text to the step summary and step outputs.
pub(super) fn publish_texts(summary: &str, outputs: &str) {
    append("GITHUB_STEP_SUMMARY", summary);
    append("GITHUB_OUTPUT", outputs);
}

/// Renders the step outputs as `name=value` lines. No value contains a newline.
pub(super) fn outputs(line: &str, word: &str, reason: &str, code: u8) -> String {
    let line = model::text::line(line, MAX_MESSAGE);
    format!("verdict={line}\noutcome={word}\nreason={reason}\nexit-code={code}\n")
}

fn append(variable: &str, text: &str) {
    let Some(path) = std::env::var_os(variable).filter(|path| !path.is_empty()) else {
        return;
    };
    let file = File::options()
        .append(true)
        .create(true)
        .open(Path::new(&path));
    let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
    if let Err(error) = written {
        style::eprint(&format!("parallax: ${variable}: {error}\n"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_command_data_and_properties() {
        assert_eq!(data("100%\r\n::error::x"), "100%25%0D%0A::error::x");
        assert_eq!(property("a:b,c%"), "a%3Ab%2Cc%25");
    }

    /// The runner only looks for `::` at the start of a line and for `##[`.
    #[test]
    fn server_cannot_inject_workflow_commands() {
        let hostile = " fine\n  ::add-mask::x\n::error::y\nsaid ##[add-mask]z\n";
        assert_eq!(
            escape_plain_text(hostile),
            " fine\n  : :add-mask::x\n: :error::y\nsaid ## [add-mask]z\n"
        );
    }

    #[test]
    fn escaping_preserves_json_and_xml_values() {
        let text = "##[add-mask]x\n::error::y";
        let json = escape_commands(&serde_json::to_string(&[text]).unwrap(), Format::Json);
        assert!(!json.contains("##["), "{json}");
        assert_eq!(serde_json::from_str::<Vec<String>>(&json).unwrap(), [text]);
        let xml = format!("<a b=\"##[add-mask]x\">{text}</a>");
        let xml = escape_commands(&xml, Format::Junit);
        assert!(!xml.contains("##[") && !xml.contains("\n::"), "{xml}");
        let read = roxmltree::Document::parse(&xml).unwrap();
        assert_eq!(read.root_element().text(), Some(text));
        assert_eq!(read.root_element().attribute("b"), Some("##[add-mask]x"));
    }
}
