//! Formats the failures that an incident keeps.

use api_types::failures::{IncidentDetail, IncidentFailure};
use model::response::MAX_BODY_BYTES;

use crate::table::{join, prose, seconds, text};
use crate::wrap;

/// Returns a paragraph for each failure, between empty lines.
pub(super) fn all(detail: &IncidentDetail) -> String {
    let is_regional = detail.incident.place.is_some();
    let mut paragraphs = Vec::from_iter(detail.failures.iter().map(paragraph));
    // A slow path has no failed probe.
    if is_regional
        && paragraphs.is_empty()
        && let Some(evidence) = &detail.incident.evidence
    {
        paragraphs.push(format!(
            "  Reproduce   {}\n",
            probe_command(&evidence.monitor)
        ));
    }
    if paragraphs.is_empty() {
        return String::new();
    }
    format!("\n{}\n", paragraphs.join("\n"))
}

/// Returns the command that probes from the agents, with the monitor's stored secrets.
fn probe_command(monitor: &str) -> String {
    format!("parallax monitor probe {}", text(monitor))
}

fn paragraph(failure: &IncidentFailure) -> String {
    let mut out = wrap::paragraphs(&prose(&failure.headline()));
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
    let facts: [(&str, Vec<String>); 9] = [
        ("Error", vec![prose(failure.words())]),
        (
            "Request ID",
            failure.request_id.iter().map(|id| prose(id)).collect(),
        ),
        (
            "Trace ID",
            failure.trace_id.iter().map(|id| prose(id)).collect(),
        ),
        (
            "Seen",
            vec![format!(
                "on {monitor} from {regions}; this is the probe of {agent} at {at}"
            )],
        ),
        ("Reproduce", vec![probe_command(&failure.monitor)]),
        ("Locally", vec![prose(&failure.command)]),
        (
            "",
            Vec::from_iter(
                failure
                    .command
                    .contains('$')
                    .then(|| "First set its variables to the monitor's values.".to_owned()),
            ),
        ),
        ("Headers", headers.collect()),
        ("Body", body.chain(note).collect()),
    ];
    for (mut label, lines) in facts {
        // Wrapping would break a command, or separate a server's text from its bar.
        let is_verbatim = matches!(label, "Reproduce" | "Locally" | "Body");
        for line in lines.iter().filter(|line| !line.is_empty()) {
            let label = format!("  {:<10}  ", std::mem::take(&mut label));
            out += &if is_verbatim {
                format!("{label}{line}\n")
            } else {
                wrap::labelled(&label, line)
            };
        }
    }
    out
}
