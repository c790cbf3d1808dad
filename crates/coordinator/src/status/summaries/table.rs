//! The rows and their indexes.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher as _;
use std::sync::{Arc, Weak};

use model::UrlSecrets;
use verdict::Ms;

use super::changes::DirtySet;
use super::{Class, Declaration, Labels, Row, SecretsByMonitor, Summary};

#[derive(Debug, Default)]
pub(super) struct Table {
    pub(super) rows: BTreeMap<Arc<str>, Row>,
    pub(super) by_class: BTreeMap<Class, BTreeSet<Arc<str>>>,
    /// The monitors by the [`label_hash`] of each of their labels.
    pub(super) by_label: BTreeSet<(u64, Arc<str>)>,
    pub(super) drifting: BTreeSet<Arc<str>>,
    pub(super) with_findings: BTreeSet<Arc<str>>,
    pub(super) with_error_results: BTreeSet<Arc<str>>,
    /// The monitors that have a certificate, by the time at which its warning is due.
    pub(super) by_expiry: BTreeSet<(i64, Arc<str>)>,
    /// Each distinct set of labels, and the number of monitors that have it.
    pub(super) labels: BTreeMap<Arc<Labels>, usize>,
    pub(super) labels_version: u64,
    /// Shared, so that a request does not lock the table for each name in its response.
    pub(super) url_secrets: Arc<SecretsByMonitor>,
    pub(super) subscribers: Vec<Weak<DirtySet>>,
}

impl Table {
    pub(super) fn declare(&mut self, mut monitor: Declaration, now: Ms) {
        let before = self.rows.get(&monitor.name).cloned();
        if let Some(before) = &before {
            if *before.monitor == monitor {
                return;
            }
            monitor.name = Arc::clone(&before.monitor.name);
            self.unindex(before);
            self.release_labels(&before.monitor);
        }
        let known = before.as_ref().map(|row| &row.monitor.labels);
        self.labels_version += u64::from(known != Some(&monitor.labels));
        let shared = self.labels.entry(monitor.labels);
        monitor.labels = Arc::clone(shared.key());
        *shared.or_default() += 1;
        self.by_label.extend(label_keys(&monitor));
        self.set_url_secrets(&monitor.name, monitor.url_secrets.as_ref());
        let row = Row {
            monitor: Arc::new(monitor),
            summary: before
                .as_ref()
                .map_or(Summary::unknown(now), |row| row.summary.clone()),
            is_stale: before.is_none_or(|row| row.is_stale),
        };
        self.index(&row);
        self.rows.insert(Arc::clone(&row.monitor.name), row);
    }

    pub(super) fn remove(&mut self, monitor: &str) {
        if let Some(row) = self.rows.remove(monitor) {
            self.unindex(&row);
            self.release_labels(&row.monitor);
            self.labels_version += 1;
            self.set_url_secrets(&row.monitor.name, None);
        }
    }

    fn set_url_secrets(&mut self, name: &Arc<str>, secrets: Option<&Arc<UrlSecrets>>) {
        if self.url_secrets.get(name) == secrets {
            return;
        }
        let all = Arc::make_mut(&mut self.url_secrets);
        match secrets {
            Some(secrets) => all.insert(Arc::clone(name), Arc::clone(secrets)),
            None => all.remove(name),
        };
    }

    pub(super) fn set_summary(&mut self, monitor: &str, summary: Summary, is_stale: bool) {
        let Some(row) = self.rows.get_mut(monitor) else {
            return;
        };
        if row.summary == summary && row.is_stale == is_stale {
            return;
        }
        let before = row.clone();
        (row.summary, row.is_stale) = (summary, is_stale);
        let after = row.clone();
        self.unindex(&before);
        self.index(&after);
        self.subscribers.retain(|subscriber| {
            let dirty = subscriber.upgrade();
            dirty
                .map(|dirty| dirty.insert(&after.monitor.name))
                .is_some()
        });
    }

    fn index(&mut self, row: &Row) {
        let name = || Arc::clone(&row.monitor.name);
        self.by_class.entry(row.class()).or_default().insert(name());
        if row
            .summary
            .network
            .as_ref()
            .is_some_and(|network| network.findings.is_active())
        {
            self.with_findings.insert(name());
        }
        if !row.summary.results.errors().is_empty() {
            self.with_error_results.insert(name());
        }
        if row.summary.is_drifting {
            self.drifting.insert(name());
        }
        if let Some(at) = row.certificate_due_at() {
            self.by_expiry.insert((at, name()));
        }
    }

    fn unindex(&mut self, row: &Row) {
        let name = &row.monitor.name;
        if let Some(names) = self.by_class.get_mut(&row.class()) {
            names.remove(name);
        }
        self.drifting.remove(name);
        self.with_findings.remove(name);
        self.with_error_results.remove(name);
        if let Some(at) = row.certificate_due_at() {
            self.by_expiry.remove(&(at, Arc::clone(name)));
        }
    }

    fn release_labels(&mut self, monitor: &Declaration) {
        for key in label_keys(monitor) {
            self.by_label.remove(&key);
        }
        let labels = &monitor.labels;
        if let Some(users) = self.labels.get_mut(labels) {
            *users -= 1;
            if *users == 0 {
                self.labels.remove(labels);
            }
        }
    }
}

/// Hashes a label, so that its index needs no copy of the text.
pub(super) fn label_hash(name: &str, value: &str) -> u64 {
    foldhash::quality::FixedState::default().hash_one((name, value))
}

fn label_keys(monitor: &Declaration) -> impl Iterator<Item = (u64, Arc<str>)> {
    let labels = monitor.labels.iter();
    labels.map(|(name, value)| (label_hash(name, value), Arc::clone(&monitor.name)))
}
