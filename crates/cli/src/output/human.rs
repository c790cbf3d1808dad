//! Terminal output for a run: the report that determines the exit status, then the summary of the
//! series.

use model::{WidgetReport, WidgetState};
use probe::ignored_proxy_variable;

use super::Run;
use crate::human;
use crate::results::{LoadSummary, RepeatSummary, StepTimes, ValueCount};
use crate::style::{Canvas, Tone};
use crate::table::micros;

/// Maximum rows shown per list. The JSON output has the rest.
const MAX_ROWS: usize = 8;

/// Renders a run. The text ends with a newline.
pub(super) fn render(run: &Run, canvas: Canvas) -> String {
    let document = &run.document;
    let mut out = human::render_reviewed(
        &document.report,
        document.tool_review.as_ref(),
        &document.circumstances,
        canvas,
    );
    if let Some(variable) = ignored_proxy_variable(&document.report) {
        let hint = format!(
            "{variable} is set, but the probe ignored it. If only the proxy leads out, add --proxy env"
        );
        out.push_str(&human::sentence(&hint, Tone::Warn, canvas));
    }
    if let Some(widgets) = &document.widgets {
        out.push_str(&widget_list(widgets, canvas));
    } else if document.has_unchecked_widgets {
        let note = "note: the tools name widgets; add --widgets to check them";
        out.push_str(&human::sentence(note, Tone::Dim, canvas));
    }
    out.push_str(&human::tools::render(&document.tools, canvas));
    if let Some(repeat) = &document.repeat {
        out.push_str(&repeat_table(repeat, canvas));
    }
    if let Some(load) = &document.load {
        out.push_str(&load_table(load, canvas));
    }
    for sentence in run.series_sentences() {
        let tone = if run.code == 0 { Tone::Good } else { Tone::Bad };
        out.push_str(&human::sentence(&sentence, tone, canvas));
    }
    out
}

fn widget_list(widgets: &WidgetReport, canvas: Canvas) -> String {
    if widgets.items.is_empty() {
        return human::sentence("No tool names a widget", Tone::Dim, canvas);
    }
    let mut out = String::new();
    for widget in &widgets.items {
        let tone = match widget.state {
            WidgetState::Ok => Tone::Good,
            WidgetState::Unchecked | WidgetState::Suspected => Tone::Warn,
            WidgetState::Broken => Tone::Bad,
        };
        out.push_str(&human::sentence(&widget.sentence(), tone, canvas));
    }
    if widgets.omitted > 0 {
        let note = format!(
            "Widgets beyond the limit, which were not checked: {}",
            widgets.omitted
        );
        out.push_str(&human::sentence(&note, Tone::Warn, canvas));
    }
    out
}

fn repeat_table(repeat: &RepeatSummary, canvas: Canvas) -> String {
    let mut out = format!(
        "\n {:<16} {:>5}  {:>10}  {:>10}  {:>10}\n",
        "step", "count", "min", "median", "max"
    );
    for StepTimes {
        step,
        count,
        min_us,
        median_us,
        max_us,
    } in &repeat.steps
    {
        let [min, median, max] = [min_us, median_us, max_us].map(|us| micros(*us));
        out.push_str(&format!(
            " {step:<16} {count:>5}  {min:>10}  {median:>10}  {max:>10}\n"
        ));
    }
    out.push_str(&counts("result", &repeat.results, canvas));
    out.push_str(&counts("server", &repeat.servers, canvas));
    out.push_str(&counts("instance", &repeat.instances, canvas));
    out.push_str(&counts("address", &repeat.addresses, canvas));
    out
}

/// Renders a list of values with their counts.
fn counts(label: &str, list: &[ValueCount], canvas: Canvas) -> String {
    let mut out = String::new();
    for ValueCount { value, count } in list.iter().take(MAX_ROWS) {
        let value = model::text::line(value, canvas.width.saturating_sub(22));
        out.push_str(&format!(" {label:<9} {count:>5} × {value}\n"));
    }
    if list.len() > MAX_ROWS {
        out.push_str(&format!(" {label:<9} … {} more\n", list.len() - MAX_ROWS));
    }
    if canvas.unicode {
        out
    } else {
        out.replace('×', "x").replace('…', "...")
    }
}

fn load_table(load: &LoadSummary, canvas: Canvas) -> String {
    let latency = &load.latency_us;
    let mut out = format!(
        "\n latency incl. queueing: min {}  p50 {}  p95 {}  p99 {}  max {}\n",
        micros(latency.min),
        micros(latency.p50),
        micros(latency.p95),
        micros(latency.p99),
        micros(latency.max),
    );
    out.push_str(&counts("result", &load.results, canvas));
    for threshold in &load.thresholds {
        let (mark, tone) = if threshold.held {
            (canvas.pick("\u{2714}", "ok"), Tone::Good)
        } else {
            (canvas.pick("\u{2718}", "X"), Tone::Bad)
        };
        let line = format!("{mark} {}", threshold.sentence());
        out.push_str(&format!(" {}\n", canvas.paint(tone, &line)));
    }
    out
}
