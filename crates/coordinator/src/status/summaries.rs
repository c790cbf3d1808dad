//! One compact row per monitor, for readers that need many monitors at once.
//!
//! The table has its own lock, so its readers never wait for evidence ingestion. A row has two
//! parts. The [`Declaration`] comes from the monitor's spec. The [`Summary`] comes from its
//! evaluator, which may run on another replica.

mod changes;
mod search;
mod signals;
mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Bound;
use std::sync::Arc;

use alerting::{ExpiryCheck, NetworkState, ResultState};
use model::contract::ChangeClass;
use model::verdict::Verdict;
use model::{ErrorResult, Monitor, MonitorId, UrlSecrets, WidgetReport};
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use verdict::Ms;

pub(crate) use changes::Changes;
pub(crate) use signals::Signals;
use table::Table;

/// Number of rows that a pass over the table visits each time it takes the lock.
const BATCH_SIZE: usize = 256;

/// The labels of a monitor.
pub(crate) type Labels = BTreeMap<String, String>;

/// The state of a monitor's evaluator and contract. Most results do not change it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub(crate) verdict: Verdict,
    pub(crate) since: Ms,
    /// How long before the verdict the failures that led to it may have started.
    pub(crate) lead_in: Ms,
    #[serde(flatten)]
    pub(crate) signals: Signals,
    /// The addresses at which the latest probes have failed, sorted, while the verdict is about a
    /// fault of the server.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) failed_addresses: Vec<IpAddr>,
    /// Whether an agent's latest probe has failed since a change in DNS.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_address_change: bool,
    /// Number of independent agents among the monitor's agents.
    pub(crate) independent: u32,
    pub(crate) quorum: u32,
    /// Whether an agent sees a tool list other than the pinned one.
    pub(crate) is_drifting: bool,
    /// Whether an agent sees a tool list that violates the monitor's requirements.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) rejects_tools: bool,
    /// The most severe class of that change, once the lists have been compared.
    pub(crate) drift_class: Option<ChangeClass>,
    /// Whether any region has a current result for the monitor's current generation, and knows the
    /// server that responded.
    pub(crate) is_probed: bool,
    /// The earliest certificate expiry in those regions, in seconds since the Unix epoch.
    pub(crate) certificate_expires_at: Option<i64>,
    /// The lifetime of that certificate in seconds, if it is short.
    pub(crate) certificate_lifetime: Option<u32>,
    /// `None` if the monitor has had no network finding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) network: Option<Box<NetworkState>>,
    /// Always `true`. Otherwise, a replica of release 0.10.0 ignores `network`.
    pub(crate) lists_findings: bool,
    /// The widgets as most agents see them. `None` without a current report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) widgets: Option<Box<WidgetReport>>,
    pub(crate) results: ResultState,
}

impl Summary {
    /// Returns the summary of a monitor about which nothing is known.
    pub(crate) const fn unknown(since: Ms) -> Self {
        Self {
            verdict: Verdict::Unknown,
            since,
            lead_in: 0,
            signals: Signals::NONE,
            failed_addresses: Vec::new(),
            has_address_change: false,
            independent: 0,
            quorum: 0,
            is_drifting: false,
            rejects_tools: false,
            drift_class: None,
            is_probed: false,
            certificate_expires_at: None,
            certificate_lifetime: None,
            network: None,
            lists_findings: true,
            widgets: None,
            results: ResultState::Unknown,
        }
    }

    /// Converts its times to another clock.
    pub(super) fn convert_times(&mut self, convert: impl Fn(Ms) -> Ms) {
        self.since = convert(self.since);
        self.results.convert_time(&convert);
        if let Some(network) = &mut self.network {
            network.findings = std::mem::take(&mut network.findings).with_times(&convert);
        }
    }
}

/// The parts of a monitor's spec that bulk readers need.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Declaration {
    pub(crate) name: Arc<str>,
    pub(crate) generation: u64,
    pub(crate) is_paused: bool,
    /// Shared by all monitors that have the same labels.
    pub(crate) labels: Arc<Labels>,
    pub(crate) url: Box<str>,
    /// `None` if the monitor's URLs hold no credential.
    pub(crate) url_secrets: Option<Arc<UrlSecrets>>,
    /// Whether the name was derived from the URL, and so contains the host.
    pub(crate) is_named_after_url: bool,
    shard: u16,
    pub(crate) expiry_check: ExpiryCheck,
}

/// A copy of one monitor's row.
#[derive(Debug, Clone)]
pub(crate) struct Row {
    pub(crate) monitor: Arc<Declaration>,
    /// The last summary that the monitor's evaluator reported.
    pub(crate) summary: Summary,
    /// Whether the evaluator has not reported yet, or its replica is gone.
    pub(crate) is_stale: bool,
}

impl Row {
    /// Returns the verdict to show, which is `unknown` if the row is stale.
    pub(crate) const fn verdict(&self) -> Verdict {
        if self.is_stale {
            Verdict::Unknown
        } else {
            self.summary.verdict
        }
    }

    /// Returns when the warning about the certificate is due, in seconds since the Unix epoch.
    pub(crate) fn certificate_due_at(&self) -> Option<i64> {
        let lifetime = self.summary.certificate_lifetime;
        let notice = self.monitor.expiry_check.notice(lifetime);
        Some(self.summary.certificate_expires_at?.saturating_sub(notice))
    }

    fn class(&self) -> Class {
        Class {
            verdict: self.verdict(),
            is_paused: self.monitor.is_paused,
        }
    }
}

/// The monitors whose URLs hold a credential.
pub(crate) type SecretsByMonitor = BTreeMap<Arc<str>, Arc<UrlSecrets>>;

/// The properties by which monitors are counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Class {
    pub(crate) verdict: Verdict,
    pub(crate) is_paused: bool,
}

/// The rows of all monitors.
#[derive(Debug, Default)]
pub(crate) struct Summaries {
    table: Mutex<Table>,
}

impl Summaries {
    /// Adds a monitor or updates its declaration. A new row is stale until its first update.
    pub(crate) fn declare(&self, monitor: &Monitor, now: Ms) {
        let spec = &monitor.spec;
        let url_secrets = UrlSecrets::for_readers(&monitor.id, spec);
        let declaration = Declaration {
            name: monitor.id.as_str().into(),
            generation: monitor.generation,
            is_paused: spec.is_paused(),
            labels: Arc::new(spec.labels.clone()),
            url: spec.url.to_string().into(),
            url_secrets: (!url_secrets.is_empty()).then(|| Arc::new(url_secrets)),
            is_named_after_url: monitor.id == MonitorId::of_url(&spec.url),
            shard: monitor.id.shard(),
            expiry_check: ExpiryCheck::of(spec),
        };
        self.table.lock().declare(declaration, now);
    }

    /// Returns the credentials in the URLs of all monitors.
    pub(crate) fn url_secrets(&self) -> Arc<SecretsByMonitor> {
        Arc::clone(&self.table.lock().url_secrets)
    }

    /// Deletes a monitor's row.
    pub(crate) fn remove(&self, monitor: &str) {
        self.table.lock().remove(monitor);
    }

    /// Replaces a monitor's summary. Does nothing unless the monitor is declared, so that a late
    /// update cannot restore a deleted monitor.
    pub(crate) fn update(&self, monitor: &str, summary: Summary) {
        self.table.lock().set_summary(monitor, summary, false);
    }

    /// Marks the rows of the shards that `is_lost` selects as stale, until their next update.
    pub(crate) fn mark_stale(&self, is_lost: impl Fn(u16) -> bool) {
        for row in self.rows().filter(|row| is_lost(row.monitor.shard)) {
            let (mut table, name) = (self.table.lock(), &row.monitor.name);
            if let Some(summary) = table.rows.get(name).map(|current| current.summary.clone()) {
                table.set_summary(name, summary, true);
            }
        }
    }

    /// Returns a monitor's row, or `None` if the monitor does not exist.
    pub(crate) fn get(&self, monitor: &str) -> Option<Row> {
        self.table.lock().rows.get(monitor).cloned()
    }

    /// Returns the report on a monitor's widgets, unless its row is stale.
    pub(crate) fn widgets(&self, monitor: &str) -> Option<Box<WidgetReport>> {
        let table = self.table.lock();
        let row = table.rows.get(monitor).filter(|row| !row.is_stale)?;
        row.summary.widgets.clone()
    }

    /// Returns the errors that a monitor's tools keep returning, unless its row is stale.
    pub(crate) fn error_results(&self, monitor: &str) -> Vec<ErrorResult> {
        let table = self.table.lock();
        let row = table.rows.get(monitor).filter(|row| !row.is_stale);
        row.map(|row| row.summary.results.errors().to_vec())
            .unwrap_or_default()
    }

    /// Returns `true` if the monitor exists.
    pub(crate) fn has(&self, monitor: &str) -> bool {
        self.table.lock().rows.contains_key(monitor)
    }

    /// Returns the number of monitors.
    pub(crate) fn len(&self) -> usize {
        self.table.lock().rows.len()
    }

    /// Returns a number that increases whenever a monitor is added, deleted or relabelled.
    pub(crate) fn labels_version(&self) -> u64 {
        self.table.lock().labels_version
    }

    /// Returns every row in name order. The lock is held only while a batch is copied, so two rows
    /// may be copied at different times.
    pub(crate) fn rows(&self) -> impl Iterator<Item = Row> {
        let mut start: Bound<Arc<str>> = Bound::Unbounded;
        let next_batch = move || {
            let table = self.table.lock();
            let rest = table
                .rows
                .range::<Arc<str>, _>((start.as_ref(), Bound::Unbounded));
            let batch: Vec<Row> = rest.take(BATCH_SIZE).map(|(_, row)| row.clone()).collect();
            // After a plain unlock, this thread could take the lock again before a waiting writer.
            MutexGuard::unlock_fair(table);
            start = Bound::Excluded(Arc::clone(&batch.last()?.monitor.name));
            Some(batch)
        };
        std::iter::from_fn(next_batch).flatten()
    }

    /// Returns the first name that is not less than `from`.
    pub(crate) fn first_name_from(&self, from: &str) -> Option<Arc<str>> {
        let table = self.table.lock();
        let mut rest = table
            .rows
            .range::<str, _>((Bound::Included(from), Bound::Unbounded));
        rest.next().map(|(name, _)| Arc::clone(name))
    }

    /// Returns the number of monitors in each class that has any.
    pub(crate) fn counts(&self) -> Vec<(Class, usize)> {
        let table = self.table.lock();
        let classes = table.by_class.iter();
        let counts = classes.map(|(class, names)| (*class, names.len()));
        counts.filter(|(_, count)| *count > 0).collect()
    }

    /// Returns the names of the monitors in a class, in order.
    pub(crate) fn names_in(&self, class: Class) -> impl Iterator<Item = Arc<str>> {
        self.keys(move |table| table.by_class.get(&class))
    }

    /// Returns the names of the monitors whose tools differ from their pinned contract.
    pub(crate) fn drifting(&self) -> impl Iterator<Item = Arc<str>> {
        self.keys(|table| Some(&table.drifting))
    }

    /// Returns the names of the monitors that have a network finding.
    pub(crate) fn with_findings(&self) -> impl Iterator<Item = Arc<str>> {
        self.keys(|table| Some(&table.with_findings))
    }

    /// Returns the names of the monitors whose tools keep returning errors.
    pub(crate) fn with_error_results(&self) -> impl Iterator<Item = Arc<str>> {
        self.keys(|table| Some(&table.with_error_results))
    }

    /// Returns the names of the monitors whose certificate is due for a warning at `until`, in
    /// seconds since the Unix epoch.
    pub(crate) fn expiring(&self, until: i64) -> impl Iterator<Item = Arc<str>> {
        let keys = self.keys(|table| Some(&table.by_expiry));
        keys.map_while(move |(at, name)| (at <= until).then_some(name))
    }

    /// Returns the keys of an index in order, and copies them in batches.
    fn keys<K: Ord + Clone>(
        &self,
        index: impl Fn(&Table) -> Option<&BTreeSet<K>>,
    ) -> impl Iterator<Item = K> {
        let mut start: Bound<K> = Bound::Unbounded;
        let next_batch = move || {
            let table = self.table.lock();
            let rest = index(&table)?.range::<K, _>((start.as_ref(), Bound::Unbounded));
            let batch: Vec<K> = rest.take(BATCH_SIZE).cloned().collect();
            MutexGuard::unlock_fair(table);
            start = Bound::Excluded(batch.last()?.clone());
            Some(batch)
        };
        std::iter::from_fn(next_batch).flatten()
    }
}

#[cfg(test)]
mod tests;
