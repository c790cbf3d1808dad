//! Wraps text to the width of a terminal.

use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

use crate::style::terminal_width;

/// Wraps the lines that are wider than the terminal. Output for a pipe stays as it is.
pub(crate) fn paragraphs(text: &str) -> String {
    let lines = text.lines().map(|line| {
        let (indent, rest) = line.split_at(line.len() - line.trim_start().len());
        labelled(indent, rest)
    });
    lines.collect()
}

/// Returns the line `label` + `text`. On a terminal, a long text continues below its own start.
pub(crate) fn labelled(label: &str, text: &str) -> String {
    hanging(label, text, terminal_width().unwrap_or(usize::MAX))
}

/// Like [`labelled`], for a given width.
pub(crate) fn hanging(label: &str, text: &str, width: usize) -> String {
    let room = width.saturating_sub(label.width()).max(1);
    if text.width() <= room {
        return format!("{label}{text}\n");
    }
    let indent = " ".repeat(label.width());
    wrap(text, room, |n, line| {
        format!("{}{line}\n", if n == 0 { label } else { &indent })
    })
}

/// Wraps `text` to `width` columns at spaces, splitting words that are longer than a line. `line`
/// formats each line, given its index.
pub(crate) fn wrap(text: &str, width: usize, line: impl Fn(usize, &str) -> String) -> String {
    let mut rows: Vec<String> = vec![String::new()];
    for word in text.split(' ') {
        let mut word = word;
        while let Some(row) = rows.last_mut() {
            let used = row.width() + usize::from(!row.is_empty());
            if used + word.width() <= width {
                if !row.is_empty() {
                    row.push(' ');
                }
                row.push_str(word);
                break;
            }
            if !row.is_empty() {
                rows.push(String::new());
                continue;
            }
            let cut = fitting(word, width);
            row.push_str(&word[..cut]);
            word = &word[cut..];
            rows.push(String::new());
        }
    }
    let rows = rows.iter().filter(|row| !row.is_empty()).enumerate();
    rows.map(|(n, row)| line(n, row)).collect()
}

/// Returns how many bytes of `word` fit in `width` columns, and always at least one character.
pub(crate) fn fitting(word: &str, width: usize) -> usize {
    let mut used = 0;
    for (at, c) in word.char_indices() {
        used += c.width().unwrap_or(0);
        if used > width && at > 0 {
            return at;
        }
    }
    word.len()
}
