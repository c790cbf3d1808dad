//! The latest edits of each monitor, for the alerts that follow them. The log itself is locked while it
//! writes, and a page must not wait for that.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use api_types::Time;
use api_types::member_facts::MonitorEdit;
use http::StatusCode;
use parking_lot::Mutex;

use super::Entry;

/// The `operationId` of the call that creates or changes a monitor.
const PUT_MONITOR: &str = "putMonitor";
/// The `operationId` of the call that deletes a monitor.
const DELETE_MONITOR: &str = "deleteMonitor";
/// Attempts to repair a monitor can follow the edit that broke it.
const MAX_EDITS: usize = 8;

/// The edits by monitor, newest first.
#[derive(Debug, Default)]
pub(crate) struct Edits(Mutex<BTreeMap<String, Vec<Edit>>>);

#[derive(Debug)]
struct Edit {
    edit: MonitorEdit,
    keeps_probe: bool,
}

/// Which edits a reader wants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EditKind {
    Any,
    /// One that changes what the probes do or accept.
    OfProbe,
}

impl Edits {
    /// Applies entries of the log, oldest first.
    pub(super) fn record<'a>(&self, entries: impl IntoIterator<Item = &'a Entry>) {
        for entry in entries {
            let Some(monitor) = &entry.target else {
                continue;
            };
            if entry.action == PUT_MONITOR && entry.status == Some(StatusCode::OK.as_u16()) {
                self.add(
                    monitor,
                    MonitorEdit::new(entry.at.into(), entry.actor.clone()),
                    entry.keeps_probe,
                );
            } else if entry.action == DELETE_MONITOR {
                self.0.lock().remove(monitor);
            }
        }
    }

    pub(crate) fn add(&self, monitor: &str, edit: MonitorEdit, keeps_probe: bool) {
        let mut monitors = self.0.lock();
        let edits = monitors.entry(monitor.to_owned()).or_default();
        edits.truncate(MAX_EDITS - 1);
        edits.insert(0, Edit { edit, keeps_probe });
    }

    /// Returns the latest edit of a monitor within a period.
    pub(crate) fn latest(
        &self,
        monitor: &str,
        kind: EditKind,
        period: RangeInclusive<Time>,
    ) -> Option<MonitorEdit> {
        self.0
            .lock()
            .get(monitor)?
            .iter()
            .filter(|known| kind == EditKind::Any || !known.keeps_probe)
            .map(|known| &known.edit)
            .find(|edit| period.contains(&edit.at))
            .cloned()
    }
}
