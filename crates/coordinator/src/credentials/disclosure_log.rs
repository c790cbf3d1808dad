//! Records which monitors' secrets were sent to each agent, and when. The secrets themselves are
//! never recorded. After revoking an agent, the operator uses this log to see what to rotate.
//!
//! An entry is written before the secret is sent, and remains after the agent is revoked.

use std::collections::BTreeMap;

use rpc::v1::ScheduleItem;
use serde::{Deserialize, Serialize};
use store::{DynStore, Store as _, StoreError, Transaction};

use crate::base::clock::unix_ms;
use crate::base::limits::MAX_CLUSTER_MONITORS;
use crate::base::table::{Entries, OnCorrupt, Table};
use crate::scheduling::planner::WithheldMonitors;

/// The stored disclosures, by `AGENT/MONITOR`.
const DISCLOSURES: Table<DisclosureTimes> = Table::named("secrets-sent", OnCorrupt::Skip);
/// Number of entries that are evicted at a time.
const EVICTION_BATCH: usize = 1000;
/// Resolution of `last_ms`. It avoids a write every time an agent reconnects or gets a new token.
const RESOLUTION_MS: u64 = 3600 * 1000;
/// Maximum number of monitors recorded per agent, which is twice the limit of a cluster. The
/// least recently sent are evicted.
const MAX_MONITORS: usize = 2 * MAX_CLUSTER_MONITORS;
/// Maximum number of write attempts when another stream of the same agent writes concurrently.
const MAX_WRITE_ATTEMPTS: usize = 8;

/// When a monitor's secrets were sent to an agent, in milliseconds since the Unix epoch.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DisclosureTimes {
    pub(crate) first_ms: u64,
    /// Accurate to within an hour. It is always updated when the monitor's generation changes.
    pub(crate) last_ms: u64,
    /// The monitor's generation at the latest disclosure. Another generation may have other
    /// secrets.
    generation: u64,
}

type Monitors = BTreeMap<String, DisclosureTimes>;

impl DisclosureTimes {
    /// Returns whether this entry already covers a disclosure of `generation` at `now`.
    const fn covers(&self, generation: u64, now: u64) -> bool {
        self.generation == generation && now.saturating_sub(self.last_ms) < RESOLUTION_MS
    }
}

/// The disclosures to one agent.
#[derive(Debug)]
pub(crate) struct DisclosureLog {
    agent: String,
    monitors: Monitors,
    /// Whether the log has been loaded from the store.
    is_read: bool,
}

impl DisclosureLog {
    /// Creates a handle to an agent's log, which is loaded on first use.
    pub(crate) fn new(agent: &str) -> Self {
        Self {
            agent: agent.to_owned(),
            monitors: Monitors::new(),
            is_read: false,
        }
    }

    /// Loads an agent's log.
    pub(crate) async fn open(store: &DynStore, agent: &str) -> Result<Self, StoreError> {
        let mut sent = Self::new(agent);
        sent.read(store).await?;
        Ok(sent)
    }

    async fn read(&mut self, store: &DynStore) -> Result<(), StoreError> {
        let mut monitors = Monitors::new();
        let prefix = self.entry_id("");
        let mut rows = Entries::new(store, DISCLOSURES.collection(), &prefix);
        while let Some((id, row)) = rows.next().await? {
            // An unreadable row still shows that the secrets were sent, although not when.
            let times = DISCLOSURES.decode(&id, &row).unwrap_or_default();
            monitors.insert(id.strip_prefix(&prefix).unwrap_or(&id).to_owned(), times);
        }
        (self.monitors, self.is_read) = (monitors, true);
        Ok(())
    }

    fn entry_id(&self, monitor: &str) -> String {
        format!("{}/{monitor}", self.agent)
    }

    /// Returns the monitors whose secrets were sent, with the times.
    pub(crate) fn monitors(&self) -> impl Iterator<Item = (&String, &DisclosureTimes)> {
        self.monitors.iter()
    }

    /// Records that `items` are about to be sent. If the write fails, returns the monitors that
    /// must be withheld because their disclosure is not on record. A monitor is not withheld if
    /// only its `last_ms` is out of date.
    pub(crate) async fn record(
        &mut self,
        store: &DynStore,
        items: &[ScheduleItem],
    ) -> WithheldMonitors {
        let now = unix_ms(telemetry::clock::wall());
        let with_secrets = items.iter().filter(|item| has_secrets(item));
        let monitors = with_secrets.map(|item| (item.monitor_id.clone(), item.generation));
        let monitors: Vec<(String, u64)> = monitors.collect();
        let Err(error) = self.write(store, &monitors, now).await else {
            return WithheldMonitors::default();
        };
        tracing::debug!(
            agent = %self.agent, %error,
            "failed to record which secrets are sent to the agent"
        );
        let covers = |(monitor, generation): &(String, u64)| {
            let times = self.monitors.get(monitor);
            times.is_some_and(|times| times.generation == *generation)
        };
        let unknown = monitors.into_iter().filter(|one| !covers(one));
        WithheldMonitors {
            monitors: unknown.map(|(monitor, _)| monitor).collect(),
            error: Some(error),
        }
    }

    /// Records that one item is about to be sent outside the agent's schedule. The log is loaded
    /// only if this version of the monitor is not on record yet.
    pub(crate) async fn record_one(
        store: &DynStore,
        agent: &str,
        item: &ScheduleItem,
    ) -> Result<(), StoreError> {
        if !has_secrets(item) {
            return Ok(());
        }
        let mut log = Self::new(agent);
        let known = DISCLOSURES
            .get(store, &log.entry_id(&item.monitor_id))
            .await?;
        if known.is_some_and(|times| times.generation == item.generation) {
            return Ok(());
        }
        let withheld = log.record(store, std::slice::from_ref(item)).await;
        let error = withheld.error.filter(|_| !withheld.monitors.is_empty());
        error.map_or(Ok(()), Err)
    }

    async fn write(
        &mut self,
        store: &DynStore,
        sent: &[(String, u64)],
        now: u64,
    ) -> Result<(), StoreError> {
        if sent.is_empty() {
            return Ok(());
        }
        for _ in 0..MAX_WRITE_ATTEMPTS {
            if !self.is_read {
                self.read(store).await?;
            }
            let changes = changes(&self.monitors, sent, now);
            if changes.is_empty() {
                return Ok(());
            }
            let evicted = oldest_if_full(&self.monitors, changes.len());
            let evicted: Vec<String> = evicted
                .filter(|one| !changes.contains_key(*one))
                .cloned()
                .collect();
            let mut transaction = Transaction::new();
            for monitor in &evicted {
                transaction = DISCLOSURES.delete(transaction, self.entry_id(monitor));
            }
            for (monitor, times) in &changes {
                if !self.monitors.contains_key(monitor) {
                    transaction =
                        transaction.require(DISCLOSURES.collection(), self.entry_id(monitor), None);
                }
                transaction = DISCLOSURES.put(transaction, self.entry_id(monitor), times)?;
            }
            if store.commit(transaction).await?.is_committed() {
                for monitor in &evicted {
                    self.monitors.remove(monitor);
                }
                self.monitors.extend(changes);
                return Ok(());
            }
            // Another stream of the same agent changed the entry, so reload it.
            self.is_read = false;
        }
        let busy = "too many concurrent updates to the log of secrets sent to the agent";
        Err(StoreError::Io(busy.to_owned()))
    }
}

/// Returns the entries that must be written so that `monitors` covers the disclosures in `sent`.
fn changes(monitors: &Monitors, sent: &[(String, u64)], now: u64) -> Monitors {
    let changes = sent.iter().filter_map(|(monitor, generation)| {
        let known = monitors.get(monitor);
        let times = DisclosureTimes {
            first_ms: known.map_or(now, |known| known.first_ms),
            last_ms: now,
            generation: *generation,
        };
        let is_covered = known.is_some_and(|known| known.covers(*generation, now));
        (!is_covered).then(|| (monitor.clone(), times))
    });
    changes.collect()
}

/// Returns a batch of the least recently sent monitors if `added` more would exceed the limit.
fn oldest_if_full(monitors: &Monitors, added: usize) -> impl Iterator<Item = &String> {
    let mut all = Vec::new();
    if monitors.len() + added > MAX_MONITORS && monitors.len() > EVICTION_BATCH {
        all.extend(
            monitors
                .iter()
                .map(|(monitor, times)| (times.last_ms, monitor)),
        );
        all.select_nth_unstable(EVICTION_BATCH);
    }
    all.into_iter()
        .take(EVICTION_BATCH)
        .map(|(_, monitor)| monitor)
}

fn has_secrets(item: &ScheduleItem) -> bool {
    item.probe.as_ref().is_some_and(|probe| {
        !probe.access_token.is_empty()
            || probe.client_certificate.is_some()
            || probe.headers.iter().any(|header| header.secret)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use rpc::v1::{ClientCertificate, Header, ProbeSpec};
    use store::MemoryStore;

    fn item(monitor: &str, probe: ProbeSpec) -> ScheduleItem {
        ScheduleItem {
            monitor_id: monitor.into(),
            probe: Some(probe),
            ..Default::default()
        }
    }

    #[tokio::test]
    async fn records_monitor_names_but_not_secrets() {
        let store = DynStore::new(MemoryStore::new(0));
        let header = Header {
            name: "authorization".into(),
            value: b"s3cret".to_vec(),
            secret: true,
        };
        let items = [
            item("open", ProbeSpec::default()),
            item(
                "keyed",
                ProbeSpec {
                    headers: vec![header],
                    ..Default::default()
                },
            ),
            item(
                "certified",
                ProbeSpec {
                    client_certificate: Some(ClientCertificate {
                        certificates_pem: "PEM".into(),
                        key_pem: b"s3cret".to_vec(),
                    }),
                    ..Default::default()
                },
            ),
            item(
                "signed-in",
                ProbeSpec {
                    access_token: b"t0ken".to_vec(),
                    ..Default::default()
                },
            ),
        ];
        let mut sent = DisclosureLog::open(&store, "eu-1").await.unwrap();
        // Another stream of the same agent writes first.
        let mut other = DisclosureLog::open(&store, "eu-1").await.unwrap();
        assert!(other.record(&store, &items[1..2]).await.monitors.is_empty());
        assert!(sent.record(&store, &items).await.monitors.is_empty());
        let reloaded = DisclosureLog::open(&store, "eu-1").await.unwrap();
        let names: Vec<_> = reloaded.monitors().map(|(name, _)| &name[..]).collect();
        assert_eq!(names, ["certified", "keyed", "signed-in"]);
        let entries = store
            .entries_page(DISCLOSURES.collection(), "", None, 9)
            .await
            .unwrap();
        assert_eq!(entries.len(), 3);
        let bytes = entries.into_iter().flat_map(|(_, bytes)| bytes).collect();
        let text = String::from_utf8(bytes).unwrap();
        assert!(
            !text.contains("s3cret") && !text.contains("t0ken"),
            "{text}"
        );
        assert_eq!(
            DisclosureLog::open(&store, "us-1")
                .await
                .unwrap()
                .monitors()
                .count(),
            0
        );
    }

    #[test]
    fn updates_last_time_hourly_or_on_a_new_generation() {
        let with_disclosures = |mut monitors: Monitors, sent: &[(String, u64)], now| {
            monitors.extend(changes(&monitors, sent, now));
            monitors
        };
        let docs = |generation| [("docs".to_owned(), generation)];
        let times = |last_ms, generation| DisclosureTimes {
            first_ms: 1000,
            last_ms,
            generation,
        };
        let first = with_disclosures(Monitors::new(), &docs(1), 1000);
        assert_eq!(first["docs"], times(1000, 1));
        let soon = with_disclosures(first, &docs(1), 1000 + RESOLUTION_MS - 1);
        assert_eq!(soon["docs"], times(1000, 1));
        let later = with_disclosures(soon, &docs(1), 1000 + RESOLUTION_MS);
        assert_eq!(later["docs"], times(1000 + RESOLUTION_MS, 1));
        let changed = with_disclosures(later, &docs(2), 1001 + RESOLUTION_MS);
        assert_eq!(changed["docs"], times(1001 + RESOLUTION_MS, 2));
    }

    /// Other items are still sent, and a failed write is retried instead of being treated as done.
    #[tokio::test]
    async fn a_full_disk_withholds_only_new_secrets() {
        let memory = MemoryStore::new(0);
        let store = DynStore::new(memory.clone());
        let with_token = |monitor, generation| ScheduleItem {
            generation,
            ..item(
                monitor,
                ProbeSpec {
                    access_token: b"t0ken".to_vec(),
                    ..Default::default()
                },
            )
        };
        let mut sent = DisclosureLog::new("eu-1");
        let before = [with_token("docs", 1), with_token("shop", 1)];
        assert!(sent.record(&store, &before).await.monitors.is_empty());
        memory.set_full(true);
        let items = [
            item("open", ProbeSpec::default()),
            with_token("docs", 1),
            with_token("shop", 2),
            with_token("new", 1),
        ];
        // Try with the same stream and with a new one.
        for sent in [&mut sent, &mut DisclosureLog::new("eu-1")] {
            for _ in 0..2 {
                let withheld = sent.record(&store, &items).await.monitors;
                assert_eq!(withheld.into_iter().collect::<Vec<_>>(), ["new", "shop"]);
            }
        }
        memory.set_full(false);
        assert!(sent.record(&store, &items).await.monitors.is_empty());
        let reloaded = DisclosureLog::open(&store, "eu-1").await.unwrap();
        assert_eq!(reloaded.monitors().count(), 3);
    }
}
