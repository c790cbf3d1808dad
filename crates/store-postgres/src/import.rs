//! Fills an empty database with the contents of another store.
//!
//! Each page is written in its own transaction, because a single one would hold a lock for every
//! partition. Until the last transaction, [`IMPORTING`] stands in for the ID of the key, so no
//! replica can connect. The import holds the leader lease's fence, so a second import stops the first.

use std::collections::BTreeSet;
use std::path::Path;

use model::MonitorId;
use store::transfer::{Counters, Page, Spool};
use store::{EvidenceKey, FeedEntry, Kept, RollupKey, StoreError};
use vault::{Key, Keyring};
use window::{Level, Rollup};

use crate::applied::{self, Block, Lanes};
use crate::chunks::{self, Chunk, Chunks};
use crate::codec::Compressor;
use crate::database::{Database, Fence, QUERY_TIMEOUT};
use crate::partitions::{EVIDENCE, Partitions};
use crate::schema::{self, IMPORTING, STEPS};
use crate::sql::{Columns as _, Statement, sql};
use crate::{DatabaseUrl, LEADER_LEASE, OpenError, entries, monitors, rollups};

/// Uncompressed size at which a chunk takes no more batches. A reader decodes whole chunks.
const CHUNK_BYTES: usize = 64 << 10;

/// Returns whether a replica is running, whether an import is unfinished, and whether there is data.
/// A coordinator stores its certificate authority in an entry before it stores anything else.
const INSPECT: &str = "SELECT
    EXISTS (SELECT FROM parallax.replicas WHERE expires_us > parallax.now_us()),
    key_id IS NOT DISTINCT FROM $1,
    EXISTS (SELECT FROM parallax.entries) OR EXISTS (SELECT FROM parallax.monitors)
        OR EXISTS (SELECT FROM parallax.spools) OR EXISTS (SELECT FROM parallax.partitions)
    FROM parallax.schema_info FOR UPDATE";
/// Deletes what an unfinished import has written, except for the partitions.
const CLEAR: &str = "TRUNCATE parallax.monitors, parallax.ordinals, parallax.entries, parallax.spools,
    parallax.applied, parallax.transitions, parallax.feed, parallax.consumers, parallax.rollup_progress";

/// An import in progress. If it is dropped before [`Self::finish`], replicas refuse the database
/// until another import completes.
pub struct Import {
    database: Database,
    keyring: Keyring,
    partitions: Partitions,
    fence: Fence,
}

impl Import {
    /// Creates the schema if necessary, and deletes the data of an unfinished import. `key_file`
    /// holds the master key that will encrypt the database's secrets.
    ///
    /// # Errors
    /// Fails if the database is unreachable, the role lacks privileges, or the database has data.
    pub async fn begin(url: &DatabaseUrl, key_file: &Path) -> Result<Self, OpenError> {
        let keyring = Keyring::new(Key::open_given(key_file)?);
        let database = Database::new(url, 1, QUERY_TIMEOUT)?;
        schema::upgrade(&database, STEPS).await?;
        schema::add_primary_keys(&database).await?;
        let mut transaction = database.begin(Vec::new()).await?;
        let found = transaction.run(vec![sql(INSPECT).bind(IMPORTING)]).await?;
        let (is_in_use, is_unfinished, has_data): (bool, bool, bool) =
            (found.column(0)?, found.column(1)?, found.column(2)?);
        if is_in_use || (has_data && !is_unfinished) {
            return Err(OpenError::Rejected {
                problem: format!("{url} is not empty: a coordinator or an import has used it"),
                fix: "import into a new database, before you start any coordinator on it",
            });
        }
        let take_over =
            "UPDATE parallax.leases SET fence = fence + 1 WHERE lease = $1 RETURNING fence";
        let fence = transaction
            .run(vec![sql(take_over).bind(LEADER_LEASE)])
            .await?;
        let mark = sql("UPDATE parallax.schema_info SET key_id = $1").bind(IMPORTING);
        transaction.commit(vec![mark, sql(CLEAR)]).await?;
        let fence = (LEADER_LEASE, fence.number(0)?);
        for table in Level::ALL.map(rollups::table).into_iter().chain([EVIDENCE]) {
            let drop_oldest = || {
                let statement = sql("SELECT parallax.drop_partition($1, $2)").bind(table);
                database.write(vec![fence], vec![statement.bind(u64::MAX)])
            };
            while drop_oldest().await?.column::<bool>(0)? {}
        }
        Ok(Self {
            database,
            keyring,
            partitions: Partitions::default(),
            fence,
        })
    }

    /// Stores a page. After an error, the import must start again.
    ///
    /// # Errors
    /// Fails if the database does, or with [`StoreError::Fenced`] if another import has begun.
    pub async fn write(&self, page: Page) -> Result<(), StoreError> {
        match page {
            Page::Monitors(all) => self.run(vec![monitors::upsert(&self.keyring, &all)?]).await,
            Page::Ordinals(all) => self.run(vec![insert_ordinals(&all)]).await,
            Page::Entries(all) => self.run(entries::write(&self.keyring, &all)?).await,
            Page::Transitions(all) => self.run(vec![insert_transitions(&all)]).await,
            Page::Feed(all) => self.run(vec![insert_feed(&all)]).await,
            Page::Spools(all) => self.write_spools(&all).await,
            Page::Evidence(all) => self.write_evidence(&all).await,
            Page::RollupProgress(all) => self.run(vec![insert_progress(&all)]).await,
            Page::Rollups(all) => self.write_rollups(all).await,
        }
    }

    /// Stores the counters, and opens the database to replicas.
    ///
    /// # Errors
    /// Fails like [`Self::write`].
    pub async fn finish(self, counters: &Counters) -> Result<(), StoreError> {
        let raise = |name: &'static str, value: u64| {
            let update = "UPDATE parallax.counters SET value = greatest(value, $2) WHERE name = $1";
            sql(update).bind(name).bind(value)
        };
        let offset = sql(
            "UPDATE parallax.counters SET value = greatest($1 - parallax.now_us(), 0)
             WHERE name = 'position_offset'",
        );
        let feed = sql(
            "UPDATE parallax.feed_state SET head = $1, trimmed_through = $2, reserved_through = $3,
             entries = (SELECT count(*) FROM parallax.feed)",
        )
        .bind(counters.feed_head)
        .bind(counters.feed_trimmed_through)
        .bind(counters.feed_position);
        let cursors = sql("INSERT INTO parallax.consumers SELECT * FROM unnest($1, $2)")
            .bind_all(counters.cursors.iter().map(|(name, _)| name.as_str()))
            .bind_all(counters.cursors.iter().map(|(_, position)| *position));
        let statements = vec![
            raise("generation", counters.generation),
            raise("spool_epoch", counters.spool_epoch),
            offset.bind(counters.position),
            // A writer's positions are above its fence, even if the clock is set back.
            sql("UPDATE parallax.leases SET fence = greatest(fence + 1, $1)")
                .bind(counters.fence.max(counters.position)),
            feed,
            cursors,
            sql("UPDATE parallax.schema_info SET key_id = $1").bind(self.keyring.id().to_string()),
        ];
        self.run(statements).await
    }

    async fn run(&self, statements: Vec<Statement<'_>>) -> Result<(), StoreError> {
        self.database.write(vec![self.fence], statements).await?;
        Ok(())
    }

    async fn write_spools(&self, spools: &[Spool]) -> Result<(), StoreError> {
        let mut compressor = Compressor::new();
        let mut blocks = Vec::new();
        for spool in spools.iter().filter(|spool| !spool.applied.is_empty()) {
            // Position 0 is below that of every later batch, which therefore replaces these values.
            let lanes = spool.applied.iter();
            let lanes: Lanes = lanes
                .map(|(lane, applied)| (*lane, (0, applied.clone())))
                .collect();
            let id = (spool.agent.clone(), spool.epoch);
            blocks.push(Block::new(id, (0, 0), &lanes, &mut compressor));
        }
        let insert = sql("INSERT INTO parallax.spools SELECT * FROM unnest($1, $2, $3)")
            .bind_all(spools.iter().map(|spool| spool.agent.as_str()))
            .bind_all(spools.iter().map(|spool| spool.epoch))
            .bind_all(spools.iter().map(|spool| spool.mark.as_slice()));
        self.run(vec![insert, applied::upsert(&blocks)]).await
    }

    async fn write_evidence(&self, batches: &[Kept]) -> Result<(), StoreError> {
        let place = |batch: &Kept| (batch.key.hour, batch.key.lane);
        let mut all = Chunks::new();
        for run in batches.chunk_by(|a, b| place(a) == place(b) && a.key < b.key) {
            let mut bytes = CHUNK_BYTES;
            for batch in run {
                if bytes >= CHUNK_BYTES {
                    all.push((place(batch), Chunk::default()));
                    bytes = 0;
                }
                if let Some((_, chunk)) = all.last_mut() {
                    bytes += chunk.push(batch.key.position, &batch.provenance, &batch.records);
                }
            }
        }
        let mut compressor = Compressor::new();
        for ((hour, _), chunk) in &mut all {
            chunk.compress(&mut compressor);
            let part = u64::from(*hour);
            self.partitions
                .ensure(&self.database, EVIDENCE, part)
                .await?;
        }
        self.run(vec![chunks::insert(&all)]).await
    }

    async fn write_rollups(&self, all: Vec<(RollupKey, Rollup)>) -> Result<(), StoreError> {
        let mut inserts = Vec::new();
        for (level, periods) in rollups::group(all) {
            let parts = periods.keys().map(|(_, at)| at / level.piece_seconds());
            for part in parts.collect::<BTreeSet<_>>() {
                let table = rollups::table(level);
                self.partitions.ensure(&self.database, table, part).await?;
            }
            inserts.push(rollups::insert(level, [&periods]));
        }
        self.run(inserts).await
    }
}

fn insert_ordinals(all: &[(MonitorId, Vec<String>)]) -> Statement<'_> {
    let monitors = all
        .iter()
        .flat_map(|(monitor, agents)| agents.iter().map(|_| monitor.as_str()));
    let agents = all.iter().flat_map(|(_, agents)| agents);
    sql(
        "INSERT INTO parallax.ordinals SELECT monitor, array_agg(agent ORDER BY n)
         FROM unnest($1, $2) WITH ORDINALITY AS given (monitor, agent, n) GROUP BY monitor",
    )
    .bind_all(monitors)
    .bind_all(agents.map(String::as_str))
}

fn insert_transitions(all: &[(MonitorId, u64, Vec<u8>)]) -> Statement<'_> {
    sql("INSERT INTO parallax.transitions SELECT * FROM unnest($1, $2, $3)")
        .bind_all(all.iter().map(|(monitor, ..)| monitor.as_str()))
        .bind_all(all.iter().map(|(_, number, _)| *number))
        .bind_all(all.iter().map(|(.., row)| row.as_slice()))
}

fn insert_feed(all: &[FeedEntry]) -> Statement<'_> {
    sql("INSERT INTO parallax.feed SELECT * FROM unnest($1, $2, $3, $4)")
        .bind_all(all.iter().map(|entry| entry.position))
        .bind_all(all.iter().map(|entry| entry.monitor.as_str()))
        .bind_all(all.iter().map(|entry| entry.number))
        .bind_all(all.iter().map(|entry| entry.row.as_slice()))
}

fn insert_progress(all: &[(Level, EvidenceKey)]) -> Statement<'_> {
    sql("INSERT INTO parallax.rollup_progress SELECT * FROM unnest($1, $2, $3, $4)")
        .bind_all(all.iter().map(|(_, through)| through.hour))
        .bind_all(all.iter().map(|(level, _)| level.as_str()))
        .bind_all(all.iter().map(|(_, through)| through.lane))
        .bind_all(all.iter().map(|(_, through)| through.position))
}
