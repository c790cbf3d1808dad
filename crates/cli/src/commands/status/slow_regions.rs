//! The regions in which a monitor's probes are slower than usual.

use api_types::status::Status;

use crate::table::{millis, text};

/// Returns a paragraph with a line for each slow region, or nothing.
pub(super) fn render(status: &Status) -> String {
    if status.slow_regions.is_empty() {
        return String::new();
    }

    let lines = figures(status).join("\n  ");
    format!(
        "\nslow regions, by their latest probes (P50 and P95 cover up to an hour):\n  {lines}\n"
    )
}

/// Returns the text that follows the verdict's explanation in the list of monitors.
pub(super) fn note(status: &Status) -> String {
    if status.slow_regions.is_empty() {
        return String::new();
    }
    format!(" (slow from {})", figures(status).join("; "))
}

/// Returns one short line for a table in a terminal, or `None` if no region is slow.
pub(super) fn brief(status: &Status) -> Option<String> {
    let (region, slow) = status.slowest_region()?;
    let [current, usual] = [slow.current_ms, slow.usual_ms].map(Some).map(millis);
    let others = match status.slow_regions.len() - 1 {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    Some(format!(
        "slow from {}{others}: {current}, usually {usual}",
        text(region)
    ))
}

fn figures(status: &Status) -> Vec<String> {
    Vec::from_iter(status.slow_regions.iter().map(|(region, slow)| {
        let [current, usual] = [slow.current_ms, slow.usual_ms].map(Some).map(millis);
        format!("{}: {current}, usually {usual}", text(region))
    }))
}
