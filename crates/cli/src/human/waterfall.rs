//! Renders the phases and steps of a probe as a waterfall chart.

use std::net::SocketAddr;

use model::StepTime;
use model::report::{Connection, StepReport};
use model::{Outcome, Phase, Report};

use unicode_width::UnicodeWidthStr as _;

use crate::style::{Canvas, Tone};

const MIN_LABEL_WIDTH: usize = 16;
const MIN_BAR_WIDTH: usize = 7;
/// Columns used by the margins and the time.
const FIXED_WIDTH: usize = 1 + 1 + 1 + 11 + 2;
/// Columns reserved for the note, which fit the longest common one.
const NOTE_WIDTH: usize = 22;

/// One bar: a phase of the first connection, or a step.
struct Row {
    label: String,
    start_us: u64,
    length_us: u64,
    note: String,
    failed: bool,
}

/// Renders the chart, one line per row.
pub(super) fn render(report: &Report, canvas: Canvas) -> String {
    let rows = rows(report);
    let total = rows
        .iter()
        .map(|row| row.start_us + row.length_us)
        .max()
        .unwrap_or(0)
        .max(1);
    let label_width = label_width(&rows, canvas);
    let width = canvas
        .width
        .saturating_sub(FIXED_WIDTH + label_width + NOTE_WIDTH)
        .clamp(MIN_BAR_WIDTH, 48);
    let max_width = canvas
        .width
        .saturating_sub(FIXED_WIDTH + label_width + width);
    let mut out = String::new();
    for row in &rows {
        let bar = bar(row, total, width, canvas);
        let tone = if row.failed { Tone::Bad } else { Tone::Good };
        #[expect(clippy::cast_precision_loss, reason = "only used for display")]
        let millis = row.length_us as f64 / 1000.0;
        let line = format!(
            " {:<label_width$} {} {:>8} ms  {}",
            ellipsis_for(&model::text::line(&row.label, label_width - 1), canvas),
            canvas.paint(tone, &bar),
            format!("{millis:.1}"),
            ellipsis_for(&fit(&row.note, max_width), canvas),
        );
        out.push_str(line.trim_end());
        out.push('\n');
    }
    out
}

/// Returns a width that fits the names of the tools, as far as the terminal allows.
fn label_width(rows: &[Row], canvas: Canvas) -> usize {
    let longest = rows.iter().map(|row| row.label.width() + 1).max();
    let available = canvas
        .width
        .saturating_sub(FIXED_WIDTH + MIN_BAR_WIDTH + NOTE_WIDTH);
    longest.unwrap_or(0).min(available).max(MIN_LABEL_WIDTH)
}

/// Replaces the ellipsis with `~` if the terminal does not support Unicode.
fn ellipsis_for(text: &str, canvas: Canvas) -> String {
    text.replace('\u{2026}', canvas.pick("\u{2026}", "~"))
}

/// Truncates a note to `max_width` columns. Omits it if fewer than 4 are available.
fn fit(note: &str, max_width: usize) -> String {
    if max_width < 4 {
        String::new()
    } else if note.width() <= max_width {
        note.to_owned()
    } else {
        format!(
            "{}\u{2026}",
            &note[..crate::wrap::fitting(note, max_width - 1)]
        )
    }
}

fn rows(report: &Report) -> Vec<Row> {
    let mut rows = Vec::new();
    let mut at = 0;
    for (n, step) in report.steps.iter().enumerate() {
        let mut rest = step.total_us;
        if n == 0 {
            for phase in [Phase::Dns, Phase::Connect, Phase::Tls] {
                let Some(&length_us) = step.phases_us.get(&phase) else {
                    continue;
                };
                rows.push(Row {
                    label: phase.to_string(),
                    start_us: at,
                    length_us,
                    note: connection_note(report, phase, step),
                    failed: step.failed_phase == Some(phase),
                });
                at += length_us;
                rest -= length_us;
            }
        }
        let began = step.phases_us.keys().any(|phase| *phase >= Phase::Send);
        if !began && n == 0 {
            continue; // The first connection failed, and its phases are already shown.
        }
        let label = match &step.tool {
            Some(name) => {
                let method = step.step.method_for_item().unwrap_or_default();
                format!("{} {name}", method.replace('/', "_"))
            }
            None => step.step.to_string(),
        };
        rows.push(Row {
            label,
            start_us: at,
            length_us: rest,
            note: step_note(report, step),
            failed: step.reason.is_some() && matches!(report.outcome, Outcome::Failed(_)),
        });
        at += rest;
    }
    rows
}

fn connection_note(report: &Report, phase: Phase, step: &StepReport) -> String {
    if step.failed_phase == Some(phase) {
        return step
            .reason
            .map(|reason| reason.to_string())
            .unwrap_or_default();
    }
    let Some(connection) = &report.connection else {
        return String::new();
    };
    match phase {
        Phase::Dns => match (connection.resolved.first(), connection.ttl_seconds) {
            (Some(first), ttl) => {
                // Show the address that was used, which may not be the first one resolved.
                let used = connection.address.parse::<SocketAddr>();
                let used = used.map_or_else(|_| first.clone(), |used| used.ip().to_string());
                ttl.map_or_else(|| used.clone(), |ttl| format!("{used} (ttl {ttl})"))
            }
            (None, _) => "address literal".to_owned(),
        },
        Phase::Connect => connect_note(connection),
        Phase::Tls => {
            days_left(report).map_or_else(String::new, |days| format!("certificate {days} d left"))
        }
        Phase::Send | Phase::Wait | Phase::Receive => String::new(),
    }
}

fn connect_note(connection: &Connection) -> String {
    #[expect(clippy::cast_precision_loss, reason = "only used for display")]
    let rtt = connection
        .kernel_rtt_us
        .filter(|rtt| *rtt > 0)
        .map(|rtt| format!("rtt {:.1}", rtt as f64 / 1000.0));
    // The note must fit in about 20 columns.
    match (rtt, connection.retransmits) {
        (Some(rtt), Some(resent @ 1..)) => format!("{rtt}, {resent} resent"),
        (None, Some(resent @ 1..)) => format!("{resent} resent"),
        (Some(rtt), Some(0) | None) => format!("kernel {rtt}"),
        (None, Some(0) | None) => String::new(),
    }
}

fn days_left(report: &Report) -> Option<i64> {
    let tls = report.connection.as_ref()?.tls.as_ref()?;
    let end = tls.not_after()?;
    let started: jiff::Timestamp = report.started_at.parse().ok()?;
    Some((end - started.as_second()).div_euclid(86_400))
}

fn step_note(report: &Report, step: &StepReport) -> String {
    if let Some(reason) = step.reason {
        return reason.to_string();
    }
    if let Some(detail) = &step.detail {
        return detail.clone();
    }
    match StepTime::of(report, step) {
        Some(time) if time.server > 0 && step.exchanges == 1 => {
            format!(
                "server {} + net {}",
                short_millis(time.server),
                short_millis(time.network)
            )
        }
        Some(_) | None => step
            .http_status
            .map(|status| status.to_string())
            .unwrap_or_default(),
    }
}

/// Formats microseconds as milliseconds, in about four columns.
fn short_millis(us: u64) -> String {
    #[expect(clippy::cast_precision_loss, reason = "only used for display")]
    let millis = us as f64 / 1000.0;
    format!("{millis:.0$}", usize::from(millis < 100.0))
}

/// Draws a row's bar in a field of `width` columns, with a resolution of one eighth of a column.
fn bar(row: &Row, total_us: u64, width: usize, canvas: Canvas) -> String {
    let eighths = |us: u64| {
        let scaled = u128::from(us) * (width as u128) * 8 / u128::from(total_us.max(1));
        usize::try_from(scaled).unwrap_or(usize::MAX).min(width * 8)
    };
    let (start, end) = (eighths(row.start_us), eighths(row.start_us + row.length_us));
    let lead = (start / 8).min(width - 1);
    let length = end.saturating_sub(lead * 8).max(1);
    let mut drawn = String::new();
    if canvas.unicode {
        drawn.extend(std::iter::repeat_n('\u{2588}', length / 8));
        let part = [
            '\0', '\u{258f}', '\u{258e}', '\u{258d}', '\u{258c}', '\u{258b}', '\u{258a}',
            '\u{2589}',
        ];
        if length % 8 > 0 {
            drawn.push(part[length % 8]);
        }
    } else {
        drawn.extend(std::iter::repeat_n('#', length.div_ceil(8)));
    }
    let used = lead + drawn.chars().count();
    format!(
        "{}{drawn}{}",
        " ".repeat(lead),
        " ".repeat(width.saturating_sub(used))
    )
}
