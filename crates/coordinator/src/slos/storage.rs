//! The stored form of SLO counters.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use slo::{BucketKey, Level};
use store::{Collection, DynStore, EntryValue, Position, Store as _, StoreError};
use verdict::Ms;

use super::Tracked;
use super::definition::Rules;
use super::votes::{Changes, VoteHistory};

/// A [`Head`] for each SLO, by name.
const HEADS: Collection = Collection::named("slo-heads");
/// The counts of each bucket, with the ID `<slo> <bucket length> <start>` in seconds.
const BUCKETS: Collection = Collection::named("slo-buckets");
/// The changes of each agent's eligibility, by agent.
const VOTES: Collection = Collection::named("slo-votes");
/// The only entry is the [`Watermark`].
const PROGRESS: Collection = Collection::named("slo-progress");
const WATERMARK_ID: &str = "watermark";
/// Number of entries read at a time.
const PAGE_SIZE: usize = 1000;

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
    pub(super) backfill: Option<Backfill>,
    /// When each of the most recently failing monitors last had a bad probe.
    pub(super) bad_monitors: BTreeMap<String, Ms>,
}

/// The evidence from before an SLO was created that remains to be counted: the positions up to
/// `through` that arrived in `hour` or earlier.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Backfill {
    pub(super) hour: u32,
    pub(super) through: Position,
}

fn entry(collection: Collection, id: &str, value: Option<&impl Serialize>) -> EntryValue {
    EntryValue {
        collection,
        id: id.to_owned(),
        // Serialization fails only for a map with non-string keys, which these types do not have.
        value: value.map(|value| serde_json::to_vec(value).unwrap_or_default()),
    }
}

/// Returns the write that stores an SLO's head, or deletes it if it is `None`.
pub(super) fn head(slo: &str, head: Option<&Head>) -> EntryValue {
    entry(HEADS, slo, head)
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
}

pub(super) async fn load(store: &DynStore) -> Result<Stored, StoreError> {
    let mut stored = Stored::default();
    read_all(store, HEADS, |name, head| {
        stored.slos.insert(name, Tracked::new(head));
    })
    .await?;
    read_all(store, BUCKETS, |id, counts| {
        if let Some((name, key)) = parse_bucket_id(&id)
            && let Some(slo) = stored.slos.get_mut(name)
        {
            slo.series.restore(key, counts);
        }
    })
    .await?;
    read_all(store, VOTES, |agent, changes| {
        stored.votes.agents.insert(agent, changes);
    })
    .await?;
    read_all(store, PROGRESS, |_, mark| stored.watermark = Some(mark)).await?;
    Ok(stored)
}

fn parse_bucket_id(id: &str) -> Option<(&str, BucketKey)> {
    let (rest, start) = id.rsplit_once(' ')?;
    let (name, length) = rest.rsplit_once(' ')?;
    let length: u64 = length.parse().ok()?;
    let level = Level::ALL.into_iter().find(|it| it.seconds() == length)?;
    Some((name, (level, start.parse().ok()?)))
}

/// Passes every entry of a collection to `visit`. An invalid entry is logged and skipped.
async fn read_all<T: DeserializeOwned>(
    store: &DynStore,
    collection: Collection,
    mut visit: impl FnMut(String, T),
) -> Result<(), StoreError> {
    let mut after: Option<String> = None;
    loop {
        let page = store.entries_page(collection, "", after.as_deref(), PAGE_SIZE);
        let page = page.await?;
        let Some((last, _)) = page.last() else {
            return Ok(());
        };
        after = Some(last.clone());
        for (id, bytes) in page {
            match serde_json::from_slice(&bytes) {
                Ok(value) => visit(id, value),
                Err(error) => tracing::warn!(%id, %error, "skipping a corrupt stored SLO entry"),
            }
        }
    }
}
