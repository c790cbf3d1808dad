//! The stored form of SLO counters.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use slo::{BucketKey, Level, Past, Recovery};
use store::{DynStore, EntryValue, Position, Store as _, StoreError};
use verdict::Ms;

use super::Tracked;
use super::definition::Rules;
use super::recent_failures::Failure;
use super::votes::{Changes, VoteHistory};
use crate::base::table::OnCorrupt::Skip;
use crate::base::table::Table;

/// A [`Head`] for each SLO, by name.
const HEADS: Table<Head> = Table::named("slo-heads", Skip);
/// The counts of each bucket, with the ID `<slo> <bucket length> <start>` in seconds.
const BUCKETS: Table<slo::Counts> = Table::named("slo-buckets", Skip);
/// The recent failures of each monitor, with the ID `<slo> <monitor>`.
const FAILURES: Table<FailureRow> = Table::named("slo-failures", Skip);
/// The past of each SLO, by name. It is not part of the head, from which a leader of release 0.10.0
/// would drop it.
const PASTS: Table<PastRow> = Table::named("slo-pasts", Skip);
/// The changes of each agent's eligibility, by agent.
const VOTES: Table<Changes> = Table::named("slo-votes", Skip);
/// The only entry is the [`Watermark`].
const PROGRESS: Table<Watermark> = Table::named("slo-progress", Skip);
const WATERMARK_ID: &str = "watermark";

/// All evidence up to `position` has been counted. It had arrived by the time `at`.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Watermark {
    pub(super) position: Position,
    pub(super) at: Ms,
}

/// The state of one SLO, apart from its buckets.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Head {
    /// See [`super::definition::Definition::incarnation`].
    pub(super) incarnation: u64,
    pub(super) rules: Rules,
    pub(super) changed_at: Option<Ms>,
    /// Only releases up to 0.10.0 set it. The counter replaces it with a recount.
    pub(super) backfill: Option<Backfill>,
    /// When each monitor last had a bad probe, as stored by release 0.1.0, which requires the
    /// field. It is written empty.
    pub(super) bad_monitors: BTreeMap<String, Ms>,
    /// The monitors that have an alert, and whether it is critical.
    #[serde(default)]
    pub(super) alerting: BTreeMap<String, bool>,
    /// The progress of those alerts towards their end. Releases up to 0.10.0 do not store it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) recoveries: BTreeMap<String, Recovery>,
}

/// The evidence from before an SLO was created that remains to be counted: the positions up to
/// `through` that arrived in `hour` or earlier.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Backfill {
    hour: u32,
    through: Position,
}

#[derive(Debug, Serialize, Deserialize)]
struct FailureRow {
    /// That of the SLO. Releases up to 0.9.0 do not delete these rows with their SLO.
    incarnation: u64,
    failures: Vec<Failure>,
}

#[derive(Debug, Serialize, Deserialize)]
struct PastRow {
    /// That of the SLO. Releases up to 0.10.0 do not delete this row with its SLO.
    incarnation: u64,
    past: Past,
}

fn entry<T: Serialize>(table: Table<T>, id: &str, value: Option<&T>) -> EntryValue {
    EntryValue {
        collection: table.collection(),
        id: id.to_owned(),
        // Serialization fails only for a map with non-string keys, which these types do not have.
        value: value.map(|value| table.encode(value).unwrap_or_default()),
    }
}

/// Returns the write that stores an SLO's head, or deletes it if it is `None`.
pub(super) fn head(slo: &str, head: Option<&Head>) -> EntryValue {
    entry(HEADS, slo, head)
}

/// Returns the write that stores an SLO's past, or deletes it if `slo` is `None`.
pub(super) fn past(name: &str, slo: Option<&Tracked>) -> EntryValue {
    let row = slo.map(|slo| PastRow {
        incarnation: slo.head.incarnation,
        past: slo.past.clone(),
    });
    entry(PASTS, name, row.as_ref())
}

/// Returns the write that stores a bucket, or deletes it if `counts` is `None`.
pub(super) fn bucket(slo: &str, key: BucketKey, counts: Option<&slo::Counts>) -> EntryValue {
    let (level, start) = key;
    entry(
        BUCKETS,
        &format!("{slo} {} {start}", level.seconds()),
        counts,
    )
}

/// Returns the write that stores a monitor's recent failures, or deletes them if there are none.
pub(super) fn failures(
    slo: &str,
    incarnation: u64,
    monitor: &str,
    failures: Vec<Failure>,
) -> EntryValue {
    let row = (!failures.is_empty()).then_some(FailureRow {
        incarnation,
        failures,
    });
    entry(FAILURES, &format!("{slo} {monitor}"), row.as_ref())
}

pub(super) fn votes(agent: &str, changes: Option<&Changes>) -> EntryValue {
    entry(VOTES, agent, changes)
}

pub(super) fn watermark(watermark: Watermark) -> EntryValue {
    entry(PROGRESS, WATERMARK_ID, Some(&watermark))
}

/// Everything that is stored.
#[derive(Debug, Default)]
pub(super) struct Stored {
    pub(super) slos: BTreeMap<String, Tracked>,
    pub(super) votes: VoteHistory,
    pub(super) watermark: Option<Watermark>,
    /// The writes that store what loading has added to the rows of an older release.
    pub(super) upgrades: Vec<EntryValue>,
}

pub(super) async fn load(store: &DynStore) -> Result<Stored, StoreError> {
    let mut stored = Stored::default();
    let mut heads = HEADS.scan(store, "");
    while let Some((name, head)) = heads.next().await? {
        stored.slos.insert(name, Tracked::new(head));
    }
    let mut buckets = BUCKETS.scan(store, "");
    while let Some((id, counts)) = buckets.next().await? {
        if let Some((name, key)) = parse_bucket_id(&id)
            && let Some(slo) = stored.slos.get_mut(name)
        {
            slo.series.restore(key, counts);
        }
    }
    let mut rows = FAILURES.scan(store, "");
    while let Some((id, row)) = rows.next().await? {
        if let Some((name, monitor)) = id.rsplit_once(' ')
            && let Some(slo) = stored.slos.get_mut(name)
            && slo.head.incarnation == row.incarnation
        {
            slo.failures.restore(monitor.to_owned(), row.failures);
        }
    }
    let mut pasts = PASTS.scan(store, "");
    while let Some((name, row)) = pasts.next().await? {
        if let Some(slo) = stored.slos.get_mut(&name)
            && slo.head.incarnation == row.incarnation
        {
            slo.past = row.past;
        }
    }
    stored.votes.agents = VOTES.scan(store, "").collect().await?;
    stored.watermark = PROGRESS.get(store, WATERMARK_ID).await?;
    add_weights(store, &mut stored).await?;
    Ok(stored)
}

/// Gives the buckets that a release up to 0.10.0 has written their monitors' mean interval.
async fn add_weights(store: &DynStore, stored: &mut Stored) -> Result<(), StoreError> {
    if !stored.slos.values().any(|slo| slo.series.lacks_weights()) {
        return Ok(());
    }

    let monitors = store.monitors().await?;
    for (name, slo) in &mut stored.slos {
        for key in slo.series.weigh(slo.head.rules.mean_interval(&monitors)) {
            stored
                .upgrades
                .push(bucket(name, key, slo.series.bucket(key)));
        }
    }
    Ok(())
}

fn parse_bucket_id(id: &str) -> Option<(&str, BucketKey)> {
    let (rest, start) = id.rsplit_once(' ')?;
    let (name, length) = rest.rsplit_once(' ')?;
    let length: u64 = length.parse().ok()?;
    let level = Level::ALL.into_iter().find(|it| it.seconds() == length)?;
    Some((name, (level, start.parse().ok()?)))
}
