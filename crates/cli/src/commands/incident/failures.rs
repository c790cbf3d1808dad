//! Formats the failures that an incident keeps.

use api_types::failures::IncidentFailure;
use model::internal::response::MAX_BODY_BYTES;

use crate::table::{join, prose, seconds, text};

/// Returns a paragraph for each failure, between empty lines.
pub(super) fn all(failures: &[IncidentFailure]) -> String {
    let paragraphs: Vec<_> = failures.iter().map(paragraph).collect();
    if paragraphs.is_empty() {
        return String::new();
    }
    format!("\n{}\n", paragraphs.join("\n"))
}

fn paragraph(failure: &IncidentFailure) -> String {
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
    let facts: [(&str, Vec<String>); 6] = [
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
        ("Reproduce", vec![prose(&failure.command)]),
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
