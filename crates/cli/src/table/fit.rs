//! Fits a table into a terminal without dropping any text.

use unicode_width::UnicodeWidthStr as _;

use crate::wrap::{hanging, wrap};

const GAP: usize = 2;

/// Sentences are hard to read in a narrower column.
const MIN_PROSE_WIDTH: usize = 24;

/// A longer word is split. A shorter one stays whole, so that a name can be copied.
const MAX_WORD_WIDTH: usize = 40;

/// Wraps long cells. If that is not enough, the last columns move below each row, with labels.
pub(super) fn with_header<const N: usize>(rows: &[[String; N]], width: usize) -> String {
    let minimums: [usize; N] = std::array::from_fn(|column| minimum_width(rows, column));
    let kept = (1..=N)
        .rfind(|count| total(&minimums[..*count]) <= width)
        .unwrap_or(1);
    let widths = widths(rows, &minimums[..kept], width);
    let mut out = String::new();
    for (index, row) in rows.iter().enumerate() {
        out += &render_row(row, &widths);
        let moved = rows[0].iter().zip(row).skip(kept);
        let moved = moved.filter(|(_, cell)| index > 0 && !matches!(cell.as_str(), "" | "-"));
        for (name, cell) in moved {
            out += &hanging("  ", &format!("{}: {cell}", name.to_lowercase()), width);
        }
    }
    out
}

/// Wraps long cells, and keeps all columns.
pub(super) fn without_header<const N: usize>(rows: &[[String; N]], width: usize) -> String {
    let widths = widths(rows, &[1; N], width);
    rows.iter().map(|row| render_row(row, &widths)).collect()
}

fn total(widths: &[usize]) -> usize {
    widths.iter().sum::<usize>() + GAP * widths.len().saturating_sub(1)
}

fn full_width<const N: usize>(rows: &[[String; N]], column: usize) -> usize {
    rows.iter()
        .map(|row| row[column].width())
        .max()
        .unwrap_or(0)
}

fn minimum_width<const N: usize>(rows: &[[String; N]], column: usize) -> usize {
    let words = rows.iter().flat_map(|row| row[column].split(' '));
    let longest = words.map(str::width).max().unwrap_or(0);
    full_width(rows, column).min(longest.clamp(MIN_PROSE_WIDTH, MAX_WORD_WIDTH))
}

/// Narrows the widest columns until they fit, or have reached their minimums.
fn widths<const N: usize>(rows: &[[String; N]], minimums: &[usize], width: usize) -> Vec<usize> {
    let columns = 0..minimums.len();
    let mut widths = Vec::from_iter(columns.clone().map(|it| full_width(rows, it).min(width)));
    while total(&widths) > width {
        let shrinkable = columns.clone().filter(|it| widths[*it] > minimums[*it]);
        let Some(widest) = shrinkable.max_by_key(|it| widths[*it]) else {
            break;
        };
        widths[widest] -= 1;
    }
    widths
}

fn render_row(row: &[String], widths: &[usize]) -> String {
    let cells = row.iter().zip(widths);
    let cells = Vec::from_iter(
        cells.map(|(cell, width)| wrap(cell, *width, |_, line| format!("{line}\n"))),
    );
    let height = cells
        .iter()
        .map(|cell| cell.lines().count())
        .max()
        .unwrap_or(0);
    let mut out = String::new();
    for index in 0..height {
        let mut line = String::new();
        for (cell, width) in cells.iter().zip(widths) {
            let text = cell.lines().nth(index).unwrap_or_default();
            line += text;
            line += &" ".repeat((width + GAP).saturating_sub(text.width()));
        }
        out += line.trim_end();
        out.push('\n');
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows() -> [[String; 3]; 3] {
        [
            ["NAME", "STATE", "ERROR"],
            [
                "検索",
                "failing",
                "the server closed the connection too early",
            ],
            ["payments-api", "ok", "-"],
        ]
        .map(|row| row.map(String::from))
    }

    #[test]
    fn wraps_a_sentence_within_its_column() {
        let expected = [
            "NAME          STATE    ERROR",
            "検索          failing  the server closed the",
            "                       connection too early",
            "payments-api  ok       -",
        ];
        assert_eq!(Vec::from_iter(with_header(&rows(), 50).lines()), expected);
    }

    #[test]
    fn moves_a_column_without_room_below_its_row() {
        let expected = [
            "NAME          STATE",
            "検索          failing",
            "  error: the server closed the",
            "  connection too early",
            "payments-api  ok",
        ];
        assert_eq!(Vec::from_iter(with_header(&rows(), 40).lines()), expected);
    }

    #[test]
    fn fits_every_width_and_keeps_all_text() {
        let mut rows = rows();
        rows[2] = ["7".repeat(64), "7 ".repeat(20), "7".repeat(196)];
        for width in 40..130 {
            for text in [with_header(&rows, width), without_header(&rows, width)] {
                assert!(text.lines().all(|it| it.width() <= width), "{text}");
                assert_eq!(text.matches('7').count(), 280);
            }
        }
    }
}
