//! Writes values as the Prometheus text format and OpenMetrics require.

use std::borrow::Cow;
use std::fmt::{self, Display};

/// Escapes a label value.
#[must_use]
pub fn label_value(text: &str) -> Cow<'_, str> {
    if !text.bytes().any(|it| matches!(it, b'\\' | b'"' | b'\n')) {
        return text.into();
    }
    let text = text.replace('\\', "\\\\").replace('"', "\\\"");
    text.replace('\n', "\\n").into()
}

/// Formats microseconds as seconds without rounding.
#[must_use]
pub fn seconds(us: u64) -> String {
    display_seconds(us).to_string()
}

/// Like [`seconds`], but does not allocate.
#[must_use]
pub fn display_seconds(us: u64) -> impl Display {
    fmt::from_fn(move |out| write!(out, "{}.{:06}", us / 1_000_000, us % 1_000_000))
}
