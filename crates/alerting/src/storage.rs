//! Describes problems with the coordinator's storage that do not stop it.

use api_types::Time;
use api_types::incidents::{IncidentKind, IncidentSeverity};
use incident::{Engine, Ms, Observation, Signal, Subject};

use crate::findings::{Findings, warning};

/// Maximum number of unreadable rows that a message names. The log names all of them.
const MAX_NAMED: usize = 20;

/// The embedded store needs about this much free space to start, and to resume writing.
const MIN_RESERVE_BYTES: u64 = 128 << 20;
/// A large disk may stay almost full for good, so its reserve does not grow beyond this.
const MAX_RESERVE_BYTES: u64 = 1 << 30;

/// A stored definition that cannot be decoded, and is therefore not in effect.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct UnreadableRow {
    /// What the row defines, such as `monitor docs`.
    pub name: String,
    /// Whether an outage could go unreported without it.
    pub prevents_paging: bool,
}

/// Damage to the embedded store's write-ahead log. Only a person can end its warning.
#[derive(Debug, Clone)]
pub struct DamagedLog {
    /// Identifies the damage, so that each one has its own warning.
    pub name: String,
    /// The directory in which the log is kept.
    pub folder: String,
    /// A time before which no change was lost.
    pub intact_until: Option<Ms>,
}

impl DamagedLog {
    fn subject(&self) -> Subject {
        Subject::new(IncidentKind::Mesh, format!("the damaged log {}", self.name))
    }

    /// Returns `true` if a person has resolved the warning.
    #[must_use]
    pub fn is_resolved(&self, engine: &Engine) -> bool {
        let subject = self.subject();
        engine
            .records()
            .filter(|record| record.members.contains_key(&subject.name))
            .any(|record| record.render(|_| true).resolved_by.is_some())
    }

    /// Ends the problem if its incident is `id`, which a person is about to resolve. Returns `true`
    /// in that case. The resolution then needs no snooze.
    pub fn accept(&self, engine: &mut Engine, id: u64, now: Ms) -> bool {
        let text = "A person has accepted the state of the store";
        end_by_hand(engine, self.subject(), id, text, now)
    }
}

/// Ends the problem of `subject` if its incident is `id`. Returns `true` in that case.
pub(crate) fn end_by_hand(
    engine: &mut Engine,
    subject: Subject,
    id: u64,
    text: &str,
    now: Ms,
) -> bool {
    if engine.active_incident(&subject) != Some(id) {
        return false;
    }

    let mut observation = Observation::new(subject, Signal::Clear, now);
    text.clone_into(&mut observation.text);
    engine.handle(observation.into(), now);
    true
}

impl Findings {
    /// Adds the damaged logs whose warnings are unresolved.
    pub fn add_damaged_logs(&mut self, logs: &[DamagedLog], now: Ms) {
        for log in logs {
            let period = match log.intact_until {
                Some(at) => format!("after {}", Time::from_unix_ms(at).0.strftime("%F %T UTC")),
                None => "during the run before the damage was found".to_owned(),
            };
            let title = "The coordinator's store was damaged, and recent changes may be undone";
            let summary = format!(
                "Changes made {period} may be undone, including revocations of API keys, agents \
                 and web sessions, edits of monitors, incidents and probe results. Revoke and apply \
                 them again, or restore a later backup. Then check the disk, and resolve this \
                 warning. The damaged write-ahead log is kept in {}",
                log.folder
            );
            let condition = warning("store_damaged", title, summary, now);
            self.signals
                .insert(log.subject(), Signal::Failing(condition));
        }
    }

    /// Adds the free and total bytes of the file system that holds the data directory `folder`.
    pub fn add_disk_space(&mut self, folder: &str, free: u64, total: u64, now: Ms) {
        let reserve = (total / 10).clamp(MIN_RESERVE_BYTES, MAX_RESERVE_BYTES);
        let signal = if free < reserve {
            let title = "The coordinator has little free disk space";
            let summary = format!(
                "Less than {} MiB is free on the disk of {folder}. When it is full, Parallax cannot \
                 store incidents, and may fail to start. Free some space before you restart the \
                 coordinator, and consider a lower `retention-hours`",
                reserve >> 20
            );
            Signal::Failing(warning("disk_space_low", title, summary, now))
        } else if free < reserve + reserve / 2 {
            // The store's own files come and go, which must not end and repeat the warning.
            Signal::Unknown
        } else {
            return;
        };
        self.add_mesh("the coordinator's disk", signal);
    }

    /// Adds the rows that cannot be decoded. `None` means that the store has not been checked yet.
    pub fn add_unreadable(&mut self, rows: Option<&[UnreadableRow]>, now: Ms) {
        const SUBJECT: &str = "the stored definitions";
        let Some(rows) = rows else {
            return self.add_mesh(SUBJECT, Signal::Unknown);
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
        self.add_mesh(SUBJECT, Signal::Failing(condition));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn little_free_space_warns_until_there_is_a_margin() {
        for (free_mib, total_mib, expected) in [
            (0, 300, "warns"),
            (127, 300, "warns"),
            (150, 300, "stays"),
            (230, 300, "ends"),
            (499, 5000, "warns"),
            (1023, 500_000, "warns"),
            (2000, 500_000, "ends"),
        ] {
            let mut findings = Findings::default();
            findings.add_disk_space("/data", free_mib << 20, total_mib << 20, 0);
            let found = match findings.signals.values().next() {
                Some(Signal::Failing(_)) => "warns",
                Some(_) => "stays",
                None => "ends",
            };
            assert_eq!(found, expected, "{free_mib} of {total_mib} MiB");
        }
    }
}
