//! Stores incidents as small rows, with indexes for listing.

use api_types::incidents::{IncidentKind, IncidentState};
use incident::{Engine, Entry, Header, Member, Ms, Record, Subject, Track, Write, member_name};
use serde::{Deserialize, Serialize};
use store::{Collection, DynStore, Store as _, StoreError, Transaction};

use crate::base::table::OnCorrupt::Skip;
use crate::base::table::{Entries, Table, read_or_empty};

/// Holds the next three tables, so that one scan reads a whole incident.
const ROWS: Collection = Collection::named("incidents");
/// The headers, by `ID h`.
const HEADERS: Table<Header> = Table::new(ROWS, Skip);
/// The members, by `ID m NAME`.
const MEMBERS: Table<Member> = Table::new(ROWS, Skip);
/// The timeline entries, by `ID t NUMBER`.
const TIMELINES: Table<Entry> = Table::new(ROWS, Skip);
/// A summary of each incident, by [`descending`] ID.
pub(super) const SUMMARIES: Table<Summary> = Table::named("incident-summaries", Skip);
/// The same for the incidents that are not final, which the engine loads.
pub(super) const CURRENT: Table<Summary> = Table::named("incident-current", Skip);
/// An empty entry for each monitor in each incident, by name and [`descending`] ID.
const BY_MONITOR: Collection = Collection::named("incident-monitors");
/// The subjects that have a problem but are in no incident.
const TRACKS: Table<(Subject, Track)> = Table::named("incident-tracks", Skip);
/// Has one row.
const HEAD: Table<Head> = Table::named("incident-head", Skip);
const HEAD_ID: &str = "head";

/// The entry that every change replaces. A writer with an outdated engine therefore conflicts, so
/// an incident's number is never given out twice.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Head {
    last_id: u64,
    commits: u64,
    /// Whether the verdicts that predate the feed's cursor have been applied.
    pub(super) is_synchronised: bool,
    /// The entry as it is stored.
    #[serde(skip)]
    stored: Option<Vec<u8>>,
}

impl Head {
    /// Returns whether this is still the stored head.
    pub(super) async fn is_current(&self, store: &DynStore) -> Result<bool, StoreError> {
        Ok(read_or_empty(store, HEAD.collection(), HEAD_ID).await? == self.stored)
    }

    /// Makes `transaction` replace the stored head.
    pub(super) fn advance(
        &mut self,
        transaction: Transaction,
        last_id: u64,
        is_synchronised: bool,
    ) -> Result<Transaction, StoreError> {
        (self.last_id, self.is_synchronised) = (last_id, is_synchronised);
        self.commits += 1;
        let new = HEAD.encode(self)?;
        let old = self.stored.replace(new.clone());
        let transaction = transaction.require(HEAD.collection(), HEAD_ID, old);
        Ok(transaction.put(HEAD.collection(), HEAD_ID, new))
    }
}

/// The fields by which incidents are filtered.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Summary {
    pub(super) id: u64,
    pub(super) kind: IncidentKind,
    pub(super) state: IncidentState,
    pub(super) since: Ms,
    pub(super) resolved_at: Option<Ms>,
}

/// Returns a key that sorts the newest incident first.
pub(super) fn descending(id: u64) -> String {
    format!("{:020}", u64::MAX - id)
}

fn prefix(id: u64) -> String {
    format!("{id:020} ")
}

fn monitor_key(monitor: &str, id: u64) -> String {
    format!("{monitor} {}", descending(id))
}

/// Adds a write of the engine to `transaction`.
pub(super) fn add(transaction: Transaction, write: &Write) -> Result<Transaction, StoreError> {
    match write {
        Write::Header { header, .. } => {
            let summary = Summary {
                id: header.id,
                kind: header.kind,
                state: header.state(),
                since: header.began_at(),
                resolved_at: header.resolved_at,
            };
            let current = (!header.is_final).then_some(&summary);
            let transaction = HEADERS.put(transaction, prefix(header.id) + "h", header)?;
            let transaction = SUMMARIES.put(transaction, descending(header.id), &summary)?;
            CURRENT.write(transaction, descending(header.id), current)
        }
        Write::Member(id, name, member) => {
            let transaction =
                MEMBERS.put(transaction, format!("{}m {name}", prefix(*id)), member)?;
            Ok(match member.monitor {
                Some(_) => {
                    transaction.put(BY_MONITOR, monitor_key(member_name(name), *id), Vec::new())
                }
                None => transaction,
            })
        }
        Write::Entry(id, number, entry) => {
            let key = format!("{}t {number:020}", prefix(*id));
            TIMELINES.write(transaction, key, entry.as_ref())
        }
        Write::Track(subject, track) => {
            let key = format!("{} {}", subject.kind, subject.name);
            let row = track.clone().map(|track| (subject.clone(), track));
            TRACKS.write(transaction, key, row.as_ref())
        }
    }
}

/// Reads an incident. Returns `None` if it does not exist.
pub(super) async fn read_record(store: &DynStore, id: u64) -> Result<Option<Record>, StoreError> {
    let prefix = prefix(id);
    let mut rows = Entries::new(store, ROWS, &prefix);
    // The header sorts first.
    let header = rows.next().await?;
    let header = header.and_then(|(key, row)| HEADERS.decode(&key, &row));
    let Some(mut record) = header.map(Record::new) else {
        return Ok(None);
    };
    while let Some((key, row)) = rows.next().await? {
        match key
            .strip_prefix(&prefix)
            .and_then(|key| key.split_once(' '))
        {
            Some(("m", name)) => {
                let member = MEMBERS.decode(&key, &row);
                record
                    .members
                    .extend(member.map(|it| (name.to_owned(), it)));
            }
            Some(("t", number)) => {
                let entry = TIMELINES.decode(&key, &row);
                record
                    .timeline
                    .extend(number.parse::<u64>().ok().zip(entry));
            }
            Some(_) | None => {}
        }
    }
    Ok(Some(record))
}

/// Restores the engine from the store.
pub(super) async fn read_engine(store: &DynStore) -> Result<(Engine, Head), StoreError> {
    let stored = read_or_empty(store, HEAD.collection(), HEAD_ID).await?;
    let head = stored.as_ref().and_then(|row| HEAD.decode(HEAD_ID, row));
    let mut head = Head {
        stored,
        ..head.unwrap_or_default()
    };
    // This prevents the reuse of numbers even if the head is unreadable.
    let newest = store
        .entries_page(SUMMARIES.collection(), "", None, 1)
        .await?;
    let newest = newest.first().and_then(|(key, _)| id_of(key));
    head.last_id = head.last_id.max(newest.unwrap_or_default());
    let mut engine = Engine::new(head.last_id);
    // Only the keys are used, so that a corrupt summary does not hide an open incident.
    for id in ids_in(store, CURRENT.collection(), "").await? {
        if let Some(record) = read_record(store, id).await? {
            engine.restore(record);
        }
    }
    let mut tracks = TRACKS.scan(store, "");
    while let Some((_, (subject, track))) = tracks.next().await? {
        engine.restore_track(subject, track);
    }
    Ok((engine, head))
}

/// Returns the ID at the end of a key of an index.
fn id_of(key: &str) -> Option<u64> {
    Some(u64::MAX - key.rsplit(' ').next()?.parse::<u64>().ok()?)
}

/// Returns the IDs of the incidents whose keys in `index` start with `prefix`.
async fn ids_in(store: &DynStore, index: Collection, prefix: &str) -> Result<Vec<u64>, StoreError> {
    let rows: Vec<_> = Entries::new(store, index, prefix).collect().await?;
    Ok(rows.iter().filter_map(|(key, _)| id_of(key)).collect())
}

/// Returns the IDs of all incidents that a monitor was in.
pub(super) async fn ids_of_monitor(store: &DynStore, name: &str) -> Result<Vec<u64>, StoreError> {
    ids_in(store, BY_MONITOR, &format!("{name} ")).await
}

/// Returns the transaction that deletes an incident.
pub(super) async fn deletion(store: &DynStore, id: u64) -> Result<Transaction, StoreError> {
    let mut transaction = SUMMARIES.delete(Transaction::new(), descending(id));
    let prefix = prefix(id);
    let members = format!("{prefix}m ");
    let mut rows = Entries::new(store, ROWS, &prefix);
    while let Some((key, _)) = rows.next().await? {
        if let Some(name) = key.strip_prefix(&members).map(member_name) {
            transaction = transaction.delete(BY_MONITOR, monitor_key(name, id));
            transaction = super::failures::delete(transaction, id, name);
        }
        transaction = transaction.delete(ROWS, key);
    }
    Ok(CURRENT.delete(transaction, descending(id)))
}
