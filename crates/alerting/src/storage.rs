//! Describes problems with the coordinator's storage that do not stop it.

use api_types::incidents::{IncidentKind, IncidentSeverity};
use incident::{Ms, Signal};

use crate::findings::{Findings, warning};

/// Maximum number of unreadable rows that a message names. The log names all of them.
const MAX_NAMED: usize = 20;

/// A stored definition that cannot be decoded, and is therefore not in effect.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct UnreadableRow {
    /// What the row defines, such as `monitor docs`.
    pub name: String,
    /// Whether an outage could go unreported without it.
    pub prevents_paging: bool,
}

impl Findings {
    /// Adds the rows that cannot be decoded. `None` means that the store has not been checked yet.
    pub fn add_unreadable(&mut self, rows: Option<&[UnreadableRow]>, now: Ms) {
        const SUBJECT: &str = "the stored definitions";
        let Some(rows) = rows else {
            return self.add(IncidentKind::Mesh, SUBJECT, Signal::Unknown);
        };
        let title = match rows {
            [] => return,
            [only] => format!("Parallax cannot read the stored {}", only.name),
            _ => format!("Parallax cannot read {} stored definitions", rows.len()),
        };
        let mut names = Vec::from_iter(rows.iter().take(MAX_NAMED).map(|row| &*row.name));
        if rows.len() > MAX_NAMED {
            names.push("and others that its log names");
        }
        let summary = format!(
            "The coordinator runs without: {}. If it was downgraded, upgrade it again. Otherwise \
             apply each definition again, or delete the monitor, or revoke the agent or key",
            names.join(", ")
        );
        let mut condition = warning("unreadable_rows", title, summary, now);
        if rows.iter().any(|row| row.prevents_paging) {
            condition.severity = IncidentSeverity::Critical;
            condition.details.summary += ". Until then, an outage can go unreported";
        }
        self.add(IncidentKind::Mesh, SUBJECT, Signal::Failing(condition));
    }
}
