//! A monitor's network findings and addresses.

use api_types::network_findings::{AddressStatus, NetworkFinding};
use api_types::status::Status;

use crate::table::{join, optional, prose, seconds, table, text, when};

/// Returns what the monitor ignores, a paragraph for each finding, and a table of the addresses.
pub(super) fn render(status: &Status) -> String {
    let mut lines = String::new();
    for (noun, names) in [
        ("warnings", join(&status.ignore_warnings, ", ")),
        ("tools", join(&status.ignore_tools, ", ")),
    ] {
        if !names.is_empty() {
            lines += &format!("\nignored {noun}: {names}\n");
        }
    }
    if status.ignore_instructions {
        lines += "\nignored changes: the server's instructions\n";
    }
    for finding in &status.network_findings {
        lines += &format!(
            "\nnetwork finding: {}, since {}\n  {}\n  agents: {}\n",
            text(title(finding)),
            seconds(finding.since),
            prose(&finding.summary),
            join(&finding.agents, ", ")
        );
        if !finding.addresses.is_empty() {
            lines += &format!("  addresses: {}\n", join(&finding.addresses, ", "));
        }
    }
    if !status.addresses.is_empty() {
        let header = [
            "ADDRESS",
            "STATE",
            "REASON",
            "SINCE",
            "WORKS FROM",
            "FAILS FROM",
        ];
        let mut rows = vec![header.map(str::to_owned)];
        rows.extend(status.addresses.iter().map(address_row));
        lines += &format!("\n{}", table(&rows));
    }
    lines
}

fn title(finding: &NetworkFinding) -> String {
    let mark = if finding.ignored { " (ignored)" } else { "" };
    finding.title() + mark
}

fn address_row(status: &AddressStatus) -> [String; 6] {
    let agents = |names: &[String]| optional((!names.is_empty()).then(|| names.join(", ")));
    [
        text(status.address),
        text(&status.state),
        optional(status.reason.as_ref()),
        optional(status.since.map(when)),
        agents(&status.ok),
        agents(&status.failing),
    ]
}

/// Returns the text that follows the verdict's explanation in the list of monitors.
pub(super) fn note(status: &Status) -> String {
    if status.network_findings.is_empty() {
        return String::new();
    }
    let titles = status.network_findings.iter().map(title);
    format!(" (network findings: {})", join(titles, "; "))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::sample::{self, parse};

    #[test]
    fn a_plain_status_has_no_findings() {
        let status = parse(&sample::plain_status());
        assert_eq!([render(&status), note(&status)], ["", ""]);
    }

    #[test]
    fn shows_an_unknown_symptom_and_escapes_its_summary() {
        let status = sample::status_with(&json!({ "network_findings": [{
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

    #[test]
    fn lists_each_address_with_its_state() {
        let status = sample::status_with(&json!({ "addresses": [
            { "address": "192.0.2.1", "state": "ok", "ok": ["a", "b"], "failing": [] },
            {
                "address": "192.0.2.2", "state": "bad", "reason": "tcp_timeout",
                "since": "2026-01-01T00:00:00Z", "ok": [], "failing": ["a"],
            },
        ] }));
        let expected = "
ADDRESS    STATE  REASON       SINCE                 WORKS FROM  FAILS FROM
192.0.2.1  ok     -            -                     a, b        -
192.0.2.2  bad    tcp_timeout  2026-01-01T00:00:00Z  -           a
";
        assert_eq!(render(&status), expected);
    }
}
