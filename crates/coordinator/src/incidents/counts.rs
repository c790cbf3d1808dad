//! Counts incidents for the metrics, and logs when they open and resolve.

use std::collections::BTreeMap;

use api_types::incidents::{IncidentKind, IncidentSeverity};
use incident::{Engine, Header};

/// The values of the metrics.
#[derive(Debug, Clone, Default)]
pub(crate) struct Counts {
    /// Unresolved incidents.
    pub(crate) open: BTreeMap<(IncidentKind, IncidentSeverity), u64>,
    /// Openings and reopenings since the coordinator started.
    pub(crate) opened: BTreeMap<IncidentKind, u64>,
    /// Resolutions since the coordinator started.
    pub(crate) resolved: BTreeMap<IncidentKind, u64>,
}

/// Follows the committed changes of incidents.
#[derive(Debug, Default)]
pub(super) struct Counter {
    unresolved: BTreeMap<u64, (IncidentKind, IncidentSeverity)>,
    totals: Counts,
}

impl Counter {
    /// Replaces the unresolved incidents with those of a newly loaded engine.
    pub(super) fn reset(&mut self, engine: &Engine) {
        let headers = engine.records().map(|record| &record.header);
        let open = headers.filter(|header| header.resolved_at.is_none());
        self.unresolved = open.map(|h| (h.id, (h.kind, h.severity))).collect();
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
