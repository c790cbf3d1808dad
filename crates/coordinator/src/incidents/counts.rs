//! Counts incidents for the metrics, and logs when they open and resolve.

use std::collections::{BTreeMap, BTreeSet};

use api_types::incidents::{IncidentKind, IncidentSeverity};
use incident::{Engine, Header, Ms};

use super::WarningLabels;

/// How often the paging subjects and the warnings are listed. That reads every member, so not every commit does it.
const LIST_INTERVAL: Ms = 500;

/// The values of the metrics.
#[derive(Debug, Clone, Default)]
pub(crate) struct Counts {
    /// Unresolved incidents.
    pub(crate) open: BTreeMap<(IncidentKind, IncidentSeverity), u64>,
    /// Openings and reopenings since the coordinator started.
    pub(crate) opened: BTreeMap<IncidentKind, u64>,
    /// Resolutions since the coordinator started.
    pub(crate) resolved: BTreeMap<IncidentKind, u64>,
    /// The paging subjects other than monitors, by the labels `kind` and `reason`.
    pub(crate) critical_in_mesh: BTreeMap<(&'static str, String), u64>,
}

/// Follows the committed changes of incidents.
#[derive(Debug, Default)]
pub(super) struct Counter {
    unresolved: BTreeMap<u64, (IncidentKind, IncidentSeverity)>,
    totals: Counts,
    /// Each paging monitor with the labels `kind` and `scope`.
    pub(super) critical_monitors: BTreeSet<(String, [&'static str; 2])>,
    pub(super) warnings: BTreeSet<WarningLabels>,
    listed_at: Ms,
}

impl Counter {
    /// Replaces the unresolved incidents with those of a newly loaded engine.
    pub(super) fn reset(&mut self, engine: &Engine) {
        let headers = engine.records().map(|record| &record.header);
        let open = headers.filter(|header| header.resolved_at.is_none());
        self.unresolved = open.map(|h| (h.id, (h.kind, h.severity))).collect();
        self.list_critical(engine);
        self.list_warnings(engine);
    }

    /// Follows the members of a committed engine. Every tick commits, so a skipped call is repeated.
    pub(super) fn refresh(&mut self, engine: &Engine, now: Ms) {
        if now.abs_diff(self.listed_at) >= LIST_INTERVAL {
            self.listed_at = now;
            self.list_critical(engine);
            self.list_warnings(engine);
        }
    }

    fn list_warnings(&mut self, engine: &Engine) {
        let warnings = engine.open_alerts(IncidentSeverity::Warning).into_iter();
        self.warnings = warnings.map(WarningLabels::from).collect();
    }

    fn list_critical(&mut self, engine: &Engine) {
        self.critical_monitors.clear();
        self.totals.critical_in_mesh.clear();
        for subject in engine.open_alerts(IncidentSeverity::Critical) {
            // A drill has its own series, so that it neither hides nor imitates a real incident.
            let kind = if subject.is_drill {
                "drill"
            } else {
                subject.kind.as_str()
            };
            if let Some(monitor) = subject.monitor {
                let scope = if subject.is_about_tool {
                    "tool"
                } else {
                    "protocol"
                };
                self.critical_monitors
                    .insert((monitor.to_owned(), [kind, scope]));
            } else {
                let labels = (kind, subject.reason.unwrap_or_default().to_owned());
                *self.totals.critical_in_mesh.entry(labels).or_default() += 1;
            }
        }
    }

    pub(super) fn update(&mut self, header: &Header) {
        let (id, kind, severity) = (header.id, header.kind, header.severity);
        if header.resolved_at.is_none() {
            if self.unresolved.insert(id, (kind, severity)).is_none() {
                tracing::info!(incident = id, %kind, %severity, "incident opened");
                *self.totals.opened.entry(kind).or_default() += 1;
            }
        } else if self.unresolved.remove(&id).is_some() {
            tracing::info!(incident = id, %kind, "incident resolved");
            *self.totals.resolved.entry(kind).or_default() += 1;
        }
    }

    pub(super) fn counts(&self) -> Counts {
        let mut counts = self.totals.clone();
        for key in self.unresolved.values() {
            *counts.open.entry(*key).or_default() += 1;
        }
        counts
    }
}
