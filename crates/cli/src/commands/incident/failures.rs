//! Formats the failures that an incident keeps.

use api_types::failures::{IncidentDetail, IncidentFailure};
use model::internal::response::MAX_BODY_BYTES;

use crate::table::{join, prose, seconds, text};

/// Returns a paragraph for each failure, between empty lines.
pub(super) fn all(detail: &IncidentDetail) -> String {
    let is_regional = detail.place.is_some();
    let mut paragraphs =
        Vec::from_iter(detail.failures.iter().map(|it| paragraph(it, is_regional)));
    // A slow path has no failed probe.
    if is_regional
        && paragraphs.is_empty()
        && let Some(evidence) = &detail.incident.evidence
    {
        paragraphs.push(format!(
            "  Reproduce   {}\n",
            regional_command(&evidence.monitor)
        ));
    }
    if paragraphs.is_empty() {
        return String::new();
    }
    format!("\n{}\n", paragraphs.join("\n"))
}

/// Returns the command that probes from the agents, since a regional fault may not show from here.
fn regional_command(monitor: &str) -> String {
    format!("parallax monitor probe {}", text(monitor))
}

fn paragraph(failure: &IncidentFailure, is_regional: bool) -> String {
    let mut out = format!("{}\n", prose(&failure.headline()));
    let (at, regions) = (seconds(failure.at), join(&failure.regions, ", "));
    let (monitor, agent) = (text(&failure.monitor), text(&failure.agent));
    let headers = failure.headers.iter();
    let headers = headers.map(|(name, value)| prose(&format!("{name}: {value}")));
    // The bar keeps a server's lines apart from those of Parallax.
    let body = failure.body.lines();
    let body = body.map(|line| format!("| {}", model::text::line(line, MAX_BODY_BYTES)));
    let note = failure
        .body_note
        .iter()
        .map(|it| format!("({})", prose(it)));
    let regional = is_regional.then(|| regional_command(&failure.monitor));
    let local = if is_regional { "Locally" } else { "Reproduce" };
    let facts: [(&str, Vec<String>); 7] = [
        ("Error", vec![prose(failure.words())]),
        (
            "Request ID",
            failure.request_id.iter().map(|id| prose(id)).collect(),
        ),
        (
            "Seen",
            vec![format!(
                "on {monitor} from {regions}; this is the probe of {agent} at {at}"
            )],
        ),
        ("Reproduce", Vec::from_iter(regional)),
        (local, vec![prose(&failure.command)]),
        ("Headers", headers.collect()),
        ("Body", body.chain(note).collect()),
    ];
    for (mut label, lines) in facts {
        for line in lines.iter().filter(|line| !line.is_empty()) {
            out += &format!("  {:<10}  {line}\n", std::mem::take(&mut label));
        }
    }
    out
}
