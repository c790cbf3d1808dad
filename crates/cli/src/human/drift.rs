//! Renders the changes from the baseline. Identical changes to several tools share a line.

use model::contract::{Change, ChangeClass, Drift};
use model::{Report, group_changes};

use super::wrap;
use crate::style::{Canvas, Tone};

/// Maximum number of distinct changes shown. The JSON output has more.
const MAX_SHOWN: usize = 20;

/// Renders a report's changes. Returns an empty string if it has no baseline.
pub(super) fn render(report: &Report, canvas: Canvas) -> String {
    let contract = report.contract.as_ref();
    let baseline = contract.and_then(|contract| contract.baseline.as_ref());
    baseline.map_or_else(String::new, |baseline| changes(&baseline.drift, canvas))
}

/// Renders a list of changes, most severe first.
pub(crate) fn changes(drift: &Drift, canvas: Canvas) -> String {
    let mut groups = group_changes(&drift.changes);
    groups.truncate(MAX_SHOWN);
    let mut out: String = groups.iter().map(|group| line(group, canvas)).collect();
    let shown: usize = groups.iter().map(Vec::len).sum();
    let total = drift.total() as usize;
    if total > shown {
        let text = format!("and {} more; see --output json", total - shown);
        out.push_str(&format!("   {}\n", canvas.paint(Tone::Dim, &text)));
    }
    out
}

/// Describes a group of identical changes, and names all of its tools.
fn describe(group: &[&Change]) -> String {
    let change = group[0];
    let mut tools = Vec::from_iter(group.iter().filter_map(|change| change.tool.as_deref()));
    tools.dedup();
    let (subject, names) = if tools.len() > 1 {
        (
            format!("{} tools", tools.len()),
            format!(" ({})", tools.join(", ")),
        )
    } else {
        (tools.concat(), String::new())
    };
    let location = format!("{subject} {}", change.pointer);
    format!(
        "{} {}: {}{names}",
        change.class,
        location.trim(),
        change.what
    )
}

fn line(group: &[&Change], canvas: Canvas) -> String {
    let tone = match group[0].class {
        ChangeClass::Breaking | ChangeClass::SecurityRelevant => Tone::Bad,
        ChangeClass::Additive => Tone::Warn,
        ChangeClass::Cosmetic => Tone::Dim,
    };
    wrap(
        &describe(group),
        canvas.width.saturating_sub(5),
        |n, line| {
            let lead = if n == 0 { " ~ " } else { "     " };
            format!("{lead}{}\n", canvas.paint(tone, line))
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn describes_identical_changes_once() {
        let [first, second] = ["a", "b"].map(|tool| Change {
            class: ChangeClass::Cosmetic,
            tool: Some(tool.to_owned()),
            pointer: "/title".to_owned(),
            what: "x".to_owned(),
        });
        assert_eq!(describe(&[&first]), "cosmetic a /title: x");
        assert_eq!(
            describe(&[&first, &second]),
            "cosmetic 2 tools /title: x (a, b)"
        );
    }
}
