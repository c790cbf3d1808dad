//! Finds the stored definitions that cannot be decoded. Their readers skip them, so that one row
//! cannot stop the coordinator, and this module has them reported.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use alerting::{Findings, UnreadableRow};
use incident::Subject;
use store::{Collection, DynStore, Kind, Store as _, StoreError, monitor_rows};
use tokio::time::Instant;

use super::Incidents;
use crate::access::keys::KeyRecord;
use crate::base::table::Entries;
use crate::identity::roster;
use crate::monitors::ownership::OWNERSHIP;
use crate::resources::storage as resources;

/// How often the known rows are read again, to notice their repair.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How often all definitions are read.
const SEARCH_INTERVAL: Duration = Duration::from_secs(3600);

/// A kind of entry that users define, and that the coordinator cannot compute again.
#[derive(Debug, Clone, Copy)]
enum Definition {
    Options,
    Ownership,
    Agent,
    Key,
    Resource(resource::Kind),
}

impl Definition {
    fn all() -> Vec<Self> {
        let mut all = vec![Self::Options, Self::Ownership, Self::Agent, Self::Key];
        all.extend(resource::Kind::ALL.iter().copied().map(Self::Resource));
        all
    }

    /// Returns the collection, and the text that precedes the name in an entry's ID.
    fn location(self) -> (Collection, String) {
        match self {
            Self::Options => (monitor_rows::OPTIONS, String::new()),
            Self::Ownership => (OWNERSHIP.collection(), String::new()),
            Self::Agent => (Kind::Agent.into(), String::new()),
            Self::Key => (Kind::ApiKey.into(), String::new()),
            Self::Resource(kind) => (resources::COLLECTION, format!("{kind}/")),
        }
    }

    fn is_readable(self, row: &[u8]) -> bool {
        match self {
            Self::Options => monitor_rows::are_options_readable(row),
            Self::Ownership => OWNERSHIP.is_readable(row),
            Self::Agent => roster::is_readable(row),
            Self::Key => KeyRecord::decode(row).is_ok(),
            Self::Resource(kind) => resources::is_readable(kind, row),
        }
    }

    fn describe(self, name: &str) -> UnreadableRow {
        let noun = match self {
            Self::Options => "options of monitor",
            Self::Ownership => "source of monitor",
            Self::Agent => "agent",
            Self::Key => "API key",
            Self::Resource(kind) => kind.noun(),
        };
        UnreadableRow {
            name: format!("{noun} {}", model::text::line(name, 64)),
            prevents_paging: matches!(
                self,
                Self::Resource(resource::Kind::Channel | resource::Kind::Route)
            ),
        }
    }
}

/// The entries that were unreadable in the latest search.
#[derive(Default)]
struct Search {
    found: Vec<(Definition, Vec<String>)>,
    finished_at: Option<Instant>,
}

impl Search {
    async fn run(store: &DynStore) -> Result<Self, StoreError> {
        let mut found = Vec::new();
        for definition in Definition::all() {
            let (collection, prefix) = definition.location();
            let mut entries = Entries::new(store, collection, &prefix);
            let mut ids = Vec::new();
            while let Some((id, row)) = entries.next().await? {
                if !definition.is_readable(&row) {
                    ids.push(id);
                }
            }
            if !ids.is_empty() {
                found.push((definition, ids));
            }
        }
        Ok(Self {
            found,
            finished_at: Some(Instant::now()),
        })
    }

    /// Returns the monitors and entries that are unreadable now.
    async fn check(&mut self, store: &DynStore) -> Result<Vec<UnreadableRow>, StoreError> {
        if self
            .finished_at
            .is_none_or(|at| at.elapsed() >= SEARCH_INTERVAL)
        {
            *self = Self::run(store).await?;
        }
        let monitors = store.unreadable_monitors().await?.into_iter();
        let mut rows = Vec::from_iter(monitors.map(|id| UnreadableRow {
            name: format!("monitor {id}"),
            prevents_paging: true,
        }));
        for (definition, ids) in &self.found {
            let (collection, prefix) = definition.location();
            for (id, row) in ids.iter().zip(store.read_entries(collection, ids).await?) {
                if row.is_some_and(|row| !definition.is_readable(&row)) {
                    rows.push(definition.describe(&id[prefix.len()..]));
                }
            }
        }
        Ok(rows)
    }
}

impl Incidents {
    /// Keeps a scan from taking an unreadable monitor for deleted or recovered.
    pub(super) async fn skip_unreadable_monitors(
        &self,
        findings: &mut Findings,
    ) -> Result<(), StoreError> {
        let monitors = self.sources.store.unreadable_monitors().await?;
        for id in &monitors {
            let subjects = findings
                .kinds
                .iter()
                .map(|kind| Subject::new(*kind, id.as_str()));
            findings.skipped.extend(subjects);
        }
        *self.unreadable_monitors.lock() = monitors.iter().map(ToString::to_string).collect();
        Ok(())
    }

    /// Keeps the list of unreadable rows current for the scans. Runs until it is aborted.
    pub(crate) async fn watch_unreadable(self: Arc<Self>) {
        let mut search = Search::default();
        loop {
            match search.check(&self.sources.store).await {
                Ok(mut rows) => {
                    let windows = self.sources.maintenance.unreadable().into_iter();
                    rows.extend(windows.map(|id| UnreadableRow {
                        name: format!("maintenance window of monitor {id}"),
                        prevents_paging: false,
                    }));
                    let logged = self.unreadable.lock().replace(rows.clone());
                    let logged = BTreeSet::from_iter(logged.unwrap_or_default());
                    for row in rows.iter().filter(|row| !logged.contains(row)) {
                        tracing::error!(
                            "cannot read the stored {}; replace or delete it",
                            row.name
                        );
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot check the stored definitions; retrying")
                }
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }
}
