//! A monitor's network findings.

use api_types::network_findings::{NetworkFinding, StatusFindings};

use crate::table::{join, prose, seconds, text};

/// Returns a paragraph for each finding.
pub(super) fn render(status: &StatusFindings) -> String {
    let mut lines = String::new();
    for finding in &status.network_findings {
        lines += &format!(
            "\nnetwork finding: {}, since {}\n  {}\n  agents: {}\n",
            text(finding.title()),
            seconds(finding.since),
            prose(&finding.summary),
            join(&finding.agents, ", ")
        );
        if !finding.addresses.is_empty() {
            lines += &format!("  addresses: {}\n", join(&finding.addresses, ", "));
        }
    }
    lines
}

/// Returns the text that follows the verdict's explanation in the list of monitors.
pub(super) fn note(status: &StatusFindings) -> String {
    if status.network_findings.is_empty() {
        return String::new();
    }
    let titles = status.network_findings.iter().map(NetworkFinding::title);
    format!(" (network findings: {})", join(titles, "; "))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::sample::{self, parse};

    #[test]
    fn status_from_a_released_coordinator_has_no_findings() {
        let status = parse(&sample::response("monitors/docs/status"));
        assert_eq!([render(&status), note(&status)], ["", ""]);
    }

    #[test]
    fn shows_an_unknown_symptom_and_escapes_its_summary() {
        let status = parse(&json!({ "network_findings": [{
            "symptom": "added_later", "since": "2026-01-01T00:00:00.5Z", "summary": "a\u{1b}[2J",
            "place": "region:eu + agent:us-1", "agents": ["eu-1", "us-1"], "addresses": ["192.0.2.1"],
        }] }));
        let expected = r"
network finding: added later from region eu and agent us-1, since 2026-01-01T00:00:00Z
  a\u{1b}[2J
  agents: eu-1, us-1
  addresses: 192.0.2.1
";
        assert_eq!(render(&status), expected);
    }
}
