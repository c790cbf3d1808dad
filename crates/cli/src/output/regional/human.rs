//! Terminal output for a run from several regions: a table, the report of each unhealthy probe,
//! then the conclusion.

use std::collections::BTreeSet;

use model::failure as failure_phrase;
use model::regional::RegionalResult;

use super::document::{describe, from};
use super::{Regional, RegionalRun};
use crate::style::{Canvas, Tone};
use crate::table::{aligned, millis};
use crate::{exit, human};

/// Maximum number of reports shown in full. The JSON output has the rest.
const MAX_REPORTS: usize = 4;

/// Renders a run. The text ends with a newline. With `needs_report`, the slowest report is shown if
/// none is unhealthy.
pub(super) fn render(run: &RegionalRun, canvas: Canvas, needs_report: bool) -> String {
    let Regional { probe, wait, .. } = &run.document;
    let url = canvas.paint(Tone::Bold, probe.url.as_url().as_str());
    let mut out = format!(" {url}\n\n");
    let mut rows = vec![["REGION", "AGENT", "PROVIDER", "RESULT", "TIME"].map(str::to_owned)];
    rows.extend(probe.results.iter().map(row));
    for line in aligned(&rows).lines() {
        let line = model::text::line(line, canvas.width.saturating_sub(2));
        out.push_str(&format!(" {line}\n"));
    }
    let is_bad = |result: &&RegionalResult| run.evaluator.code(result) != exit::HEALTHY;
    let bad: Vec<&RegionalResult> = probe.results.iter().filter(is_bad).collect();
    let reports = probe.results.iter();
    let reports = reports.filter_map(|result| Some((result, result.report.as_ref()?)));
    let mut drawn: Vec<_> = reports.clone().filter(|(it, _)| is_bad(it)).collect();
    let shows_healthy = needs_report && drawn.is_empty();
    if shows_healthy {
        drawn.extend(reports.max_by_key(|(_, report)| report.total_us));
    }
    for (result, report) in drawn.into_iter().take(MAX_REPORTS) {
        let heading = canvas.paint(Tone::Bold, &format!("from {}", from(result)));
        out.push_str(&format!("\n {heading}\n"));
        out.push_str(&human::render(report, canvas));
    }
    out.push('\n');
    for result in bad.iter().filter(|result| result.report.is_none()) {
        let text = format!("{}: {}", from(result), describe(result));
        out.push_str(&human::sentence(&text, Tone::Warn, canvas));
    }
    if !shows_healthy {
        out.push_str(&client_lines(run, canvas));
    }
    let (mark, tone) = match run.code {
        exit::HEALTHY => (canvas.pick("\u{2714}", "ok"), Tone::Good),
        _ => (canvas.pick("\u{2718}", "X"), Tone::Bad),
    };
    let healthy = run
        .document
        .regions
        .values()
        .filter(|is_ok| **is_ok)
        .count();
    let all = run.document.regions.len();
    let text = format!(
        "{mark} {} from {healthy} of {all} regions",
        result_label(run)
    );
    out.push_str(&human::sentence(&text, tone, canvas));
    if let Some(wait) = wait {
        out.push_str(&human::sentence(&wait.sentence(), tone, canvas));
    }
    out
}

/// Returns the distinct client lines of the healthy results, whose reports are not shown.
fn client_lines(run: &RegionalRun, canvas: Canvas) -> String {
    let results = run.document.probe.results.iter();
    let lines: BTreeSet<String> = results
        .filter(|result| run.evaluator.code(result) == exit::HEALTHY)
        .filter_map(|result| result.report.as_ref())
        .map(|report| human::clients(report, canvas))
        .collect();
    lines.into_iter().collect()
}

/// Returns the text that precedes the count of healthy regions in the last line.
fn result_label(run: &RegionalRun) -> &'static str {
    match run.code {
        exit::INTERRUPTED => "interrupted; healthy",
        _ => "healthy",
    }
}

fn row(result: &RegionalResult) -> [String; 5] {
    let shown =
        |text: Option<&String>| text.map_or("-".to_owned(), |text| model::text::line(text, 40));
    let (word, time) = match (&result.report, &result.no_report) {
        (Some(report), _) => (
            plain_result(report),
            millis(Some(report.total_us as f64 / 1000.0)),
        ),
        (None, Some(no_report)) => (no_report.reason.to_string(), "-".to_owned()),
        (None, None) => ("-".to_owned(), "-".to_owned()),
    };
    [
        model::text::line(&result.region, 40),
        shown(result.agent.as_ref()),
        shown(result.provider.as_ref()),
        word,
        time,
    ]
}

fn plain_result(report: &model::Report) -> String {
    let model::Outcome::Failed(failure) = &report.outcome else {
        return crate::results::outcome_label(report);
    };
    let status = report.failed_step().and_then(|it| it.http_status);
    failure_phrase(failure.reason, status, Some(failure.step))
}
