//! Renders the Markdown for GitHub's step summary.

use std::fmt::Write as _;

use super::Run;
use super::finding::{self, Finding, Level};
use crate::table::micros;

/// Maximum number of findings shown. GitHub limits a summary to 1 MiB.
const MAX_FINDINGS: usize = 50;

/// Renders a heading, a table of steps and a table of findings.
pub(super) fn summary(run: &Run) -> String {
    let report = &run.document.report;
    let mark = if run.code == 0 { "✅" } else { "❌" };
    let mut out = format!("### {mark} {}\n\n", text(&run.line()));
    let _ = writeln!(
        out,
        "Clients: {}\n",
        text(&crate::human::clients_line(
            report,
            run.document.tool_review.as_ref()
        ))
    );
    out.push_str("| step | time | result |\n|---|---:|---|\n");
    for step in &report.steps {
        let mut name = step.step.to_string();
        if let Some(tool) = &step.tool {
            name.push(' ');
            name.push_str(tool);
        }
        let reason = step.reason.map_or("ok", |reason| reason.as_str());
        let detail = step.detail.as_deref().unwrap_or_default();
        let result = format!("{reason} {detail}");
        let (name, time, result) = (text(&name), micros(step.total_us), text(result.trim()));
        let _ = writeln!(out, "| {name} | {time} | {result} |");
    }
    let _ = writeln!(out, "| **total** | {} | |\n", micros(report.total_us));
    out.push_str(&table(&finding::collect_findings(run)));
    out
}

/// Renders the table of findings, or an empty string if there are none.
pub(super) fn table(findings: &[Finding]) -> String {
    let mut out = String::new();
    if !findings.is_empty() {
        out.push_str("| level | id | message | source |\n|---|---|---|---|\n");
        for finding in findings.iter().take(MAX_FINDINGS) {
            let level = match finding.level {
                Level::Error => "error",
                Level::Warning => "warning",
                Level::Note => "note",
            };
            let message = format!("{}{}", finding.origin_prefix(), finding.message);
            let [message, source] = [&message, &finding.source].map(|t| text(t));
            let _ = writeln!(
                out,
                "| {level} | {} | {message} | {source} |",
                text(finding.id)
            );
        }
        out.push('\n');
    }
    out
}

/// Escapes Markdown and HTML syntax as numeric character references, which are always treated as
/// literal text (CommonMark §2.5).
pub(super) fn text(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_ascii_punctuation() && !matches!(c, ',' | ';' | '?' | '%' | '/' | '\'') {
            let _ = write!(out, "&#{};", u32::from(c));
        } else if c.is_control() {
            out.push(' ');
        } else {
            out.push(c);
        }
    }
    out
}

#[cfg(test)]
mod tests {
    #[test]
    fn escapes_markdown_and_html() {
        assert_eq!(
            super::text("a|b `c` <img src=x> [d](e) @team\n#1"),
            "a&#124;b &#96;c&#96; &#60;img src&#61;x&#62; &#91;d&#93;&#40;e&#41; &#64;team &#35;1"
        );
    }
}
