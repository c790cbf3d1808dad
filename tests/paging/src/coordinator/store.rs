//! The rows that the incident engine and the outbox have stored.

use std::collections::BTreeMap;

use alerting::Graces;
use incident::{Header, Record, Subject, Track};
use notify::outbox::Table;

/// What survives a restart. Incidents are encoded only then, because that is slow.
#[derive(Debug, Default)]
pub(super) struct Store {
    pub(super) last_id: u64,
    pub(super) graces: Graces,
    pub(super) headers: BTreeMap<u64, Header>,
    pub(super) members: BTreeMap<(u64, String), incident::Member>,
    pub(super) entries: BTreeMap<(u64, u64), incident::Entry>,
    pub(super) tracks: BTreeMap<Subject, Track>,
    pub(super) outbox: BTreeMap<(Table, String), Vec<u8>>,
}

pub(super) fn reread<T: serde::Serialize + serde::de::DeserializeOwned>(row: &T) -> T {
    let bytes = serde_json::to_vec(row).expect("a row can be encoded");
    serde_json::from_slice(&bytes).expect("a stored row can be decoded")
}

impl Store {
    pub(super) fn record(&self, id: u64) -> Option<Record> {
        let mut record = Record::new(reread(self.headers.get(&id)?));
        for ((_, name), member) in self
            .members
            .range((id, String::new())..(id + 1, String::new()))
        {
            record.members.insert(name.clone(), reread(member));
        }
        for ((_, number), entry) in self.entries.range((id, 0)..(id + 1, 0)) {
            record.timeline.insert(*number, reread(entry));
        }
        Some(record)
    }
}
