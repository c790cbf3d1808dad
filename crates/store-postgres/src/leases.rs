//! Replicas and their leases.
//!
//! A lease is valid for as long as its owner has a row in `parallax.replicas`. A renewal updates only
//! that row, and writes lock only the rows of leases, so neither waits for the other. Expiry merely
//! allows another replica to *evict* the owner, that is, to delete its row.

use std::time::Duration;

use model::monitor::LANES;
use store::StoreError;
use tokio_postgres::Row;

use crate::PostgresStore;
use crate::sql::{Columns as _, Statement, sql, unsigned};

/// The lease of the leader. The leases below it are the shards.
pub(crate) const LEADER_LEASE: u16 = LANES;

/// How long a replica that has joined stays valid without a renewal.
const INITIAL_TTL: Duration = Duration::from_secs(10);

/// Identifies one membership of a replica, from its `join` until it leaves or is evicted. Later
/// memberships have higher numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation(pub u64);

/// The result of [`PostgresStore::renew`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Renewal {
    /// The replica still holds its leases.
    Renewed(ClusterView),
    /// The replica has lost all of its leases, and must join again.
    Evicted,
}

/// The replicas and leases at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterView {
    /// The replicas that have not been evicted, ordered by ID.
    pub replicas: Vec<Replica>,
    /// All leases, indexed by their number.
    pub leases: Vec<Lease>,
}

/// A member of the cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct Replica {
    /// The ID with which the replica joined.
    pub id: String,
    /// The replica's current membership.
    pub incarnation: Incarnation,
    /// The data with which the replica joined. It is encrypted in the database.
    pub info: Vec<u8>,
    /// Whether the replica is shutting down.
    pub is_draining: bool,
    /// The time until the replica expires, by the database's clock. Zero if it has expired.
    pub time_left: Duration,
}

impl std::fmt::Debug for Replica {
    /// Omits `info`, which may contain a secret.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Replica")
            .field("id", &self.id)
            .field("incarnation", &self.incarnation)
            .field("is_draining", &self.is_draining)
            .field("time_left", &self.time_left)
            .finish_non_exhaustive()
    }
}

/// The state of a lease.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Lease {
    /// The owner, which may have expired. `None` if the lease is free.
    pub owner: Option<Incarnation>,
    /// The current fencing token.
    pub fence: u64,
}

/// The methods can be retried after an error. They ignore the lease of [`Self::fenced_by`].
impl PostgresStore {
    /// Adds a replica to the cluster for 10 s, and evicts an earlier incarnation with the same ID.
    ///
    /// # Errors
    /// Fails if the database is unavailable.
    pub async fn join(&self, replica_id: &str, info: Vec<u8>) -> Result<Incarnation, StoreError> {
        let sealed = self
            .shared
            .keys
            .ring()
            .seal(&context(replica_id), &info)
            .map_err(StoreError::retryable)?;
        let durable = *self.durable.borrow();
        let insert = sql("INSERT INTO parallax.replicas (incarnation, id, info, expires_us, durable)
             VALUES (parallax.allocate('incarnation', 1), $1, $2, parallax.now_us() + $3, $4)
             ON CONFLICT (id) DO UPDATE SET incarnation = excluded.incarnation, info = excluded.info,
                 is_draining = false, expires_us = excluded.expires_us, durable = excluded.durable
             RETURNING parallax.announce('cluster')");
        let insert = insert
            .bind(replica_id)
            .bind(sealed)
            .bind(micros(INITIAL_TTL))
            .bind(durable);
        let mut statements = vec![insert];
        statements.extend(self.shared.keys.record(replica_id));
        statements
            .push(sql("SELECT incarnation FROM parallax.replicas WHERE id = $1").bind(replica_id));
        Ok(Incarnation(
            self.write_unfenced(statements).await?.number(0)?,
        ))
    }

    /// Makes a replica valid for `ttl` from now, even if it has expired, unless it has been evicted.
    /// This takes one round trip on a connection of its own.
    ///
    /// # Errors
    /// Fails if the database is unavailable.
    pub async fn renew(&self, me: Incarnation, ttl: Duration) -> Result<Renewal, StoreError> {
        let durable = *self.durable.borrow();
        let update = sql(
            "UPDATE parallax.replicas SET expires_us = parallax.now_us() + $2, durable = $3 WHERE incarnation = $1",
        );
        let update = update.bind(me.0).bind(micros(ttl)).bind(durable);
        // The first row holds the leases, and each other row a replica.
        let select = sql("SELECT NULL AS id, 0::bigint, ''::bytea, false, 0::bigint, 0::bigint,
                 array_agg(coalesce(owner, 0) ORDER BY lease), array_agg(fence ORDER BY lease)
             FROM parallax.leases
             UNION ALL
             SELECT id, incarnation, info, is_draining, greatest(expires_us - parallax.now_us(), 0), durable, NULL, NULL
             FROM parallax.replicas ORDER BY id NULLS FIRST");
        let rows = self
            .shared
            .renewals
            .write(Vec::new(), vec![update, select])
            .await?;
        let view = self.parse_view(rows)?;
        if view
            .replicas
            .iter()
            .all(|replica| replica.incarnation != me)
        {
            return Ok(Renewal::Evicted);
        }
        Ok(Renewal::Renewed(view))
    }

    /// Builds the view, and advances the cluster's watermark.
    fn parse_view(&self, rows: Vec<Row>) -> Result<ClusterView, StoreError> {
        let mut view = ClusterView::default();
        let mut watermark = None;
        let (owners, fences): (Vec<i64>, Vec<i64>) = (rows.column(6)?, rows.column(7)?);
        for row in rows.iter().skip(1) {
            let id: String = row.column(0)?;
            let info = self.shared.keys.ring().open(&context(&id), row.column(2)?);
            view.replicas.push(Replica {
                info: info.map_err(|error| {
                    StoreError::permanent(format_args!("replica {id}: {error}"))
                })?,
                id,
                incarnation: Incarnation(row.number(1)?),
                is_draining: row.column(3)?,
                time_left: Duration::from_micros(row.number(4)?),
            });
            // An expired replica without a lease can write nothing, and no claim evicts it soon.
            let is_live = row.number::<u64>(4)? > 0;
            if is_live || owners.contains(&row.column::<i64>(1)?) {
                let durable: u64 = row.number(5)?;
                watermark = Some(durable.min(watermark.unwrap_or(durable)));
            }
        }
        for (owner, fence) in owners.into_iter().zip(fences) {
            let owner = Incarnation(unsigned(owner)?);
            let is_member = view
                .replicas
                .iter()
                .any(|replica| replica.incarnation == owner);
            if !is_member && owner.0 != 0 {
                // An evicted replica can write until a claim advances its fences.
                watermark = None;
            }
            view.leases.push(Lease {
                owner: is_member.then_some(owner),
                fence: unsigned(fence)?,
            });
        }
        crate::watcher::raise(&self.shared.watermark, watermark.unwrap_or_default());
        Ok(view)
    }

    /// Takes those of `leases` that are free or whose owner has expired. Returns the ones that the
    /// replica now owns, with their fences, or none if it has been evicted.
    ///
    /// An expired owner is evicted and loses all of its leases. The call waits for that owner's
    /// open transactions, and its later writes are fenced.
    ///
    /// # Errors
    /// Fails if the database is unavailable.
    pub async fn claim(
        &self,
        me: Incarnation,
        leases: &[u16],
    ) -> Result<Vec<(u16, u64)>, StoreError> {
        let call = |text: &'static str| vec![sql(text).bind(me.0).bind_all(leases.to_vec())];
        // The eviction commits first, so that the owner's renewal does not wait for its own writes.
        self.write_unfenced(call("SELECT parallax.evict($1, $2)"))
            .await?;
        let mut fences = Vec::new();
        for row in self
            .write_unfenced(call("SELECT * FROM parallax.claim($1, $2)"))
            .await?
        {
            fences.push((row.lane(0)?, row.number(1)?));
        }
        self.shared.queue.set_fences(&fences);
        Ok(fences)
    }

    /// Rejects further appends to `leases`, writes the queued evidence, and frees those of them that
    /// the replica owns.
    ///
    /// # Errors
    /// Fails if the database is unavailable.
    pub async fn release(&self, me: Incarnation, leases: &[u16]) -> Result<(), StoreError> {
        self.drain(|shard| leases.contains(&shard)).await?;
        self.write_unfenced(vec![free(me, leases.to_vec())])
            .await
            .map(drop)
    }

    /// Sets whether a replica is shutting down.
    ///
    /// # Errors
    /// Fails if the database is unavailable.
    pub async fn set_draining(&self, me: Incarnation, is_draining: bool) -> Result<(), StoreError> {
        let update = sql(
            "UPDATE parallax.replicas SET is_draining = $2 WHERE incarnation = $1 RETURNING parallax.announce('cluster')",
        );
        self.write_unfenced(vec![update.bind(me.0).bind(is_draining)])
            .await
            .map(drop)
    }

    /// Releases all leases of a replica and removes it from the cluster.
    ///
    /// # Errors
    /// Fails if the database is unavailable.
    pub async fn leave(&self, me: Incarnation) -> Result<(), StoreError> {
        self.drain(|_| true).await?;
        let delete = sql("DELETE FROM parallax.replicas WHERE incarnation = $1").bind(me.0);
        let announce = sql("SELECT parallax.announce('cluster')");
        let statements = vec![delete, free(me, (0..=LEADER_LEASE).collect()), announce];
        self.write_unfenced(statements).await.map(drop)
    }

    /// Implements [`store::Store::take_shard`], which ignores the current owner.
    pub(crate) async fn take(&self, shard: u16) -> Result<u64, StoreError> {
        if shard > LEADER_LEASE {
            return Err(StoreError::permanent(format_args!(
                "there is no shard {shard}"
            )));
        }
        self.drain(|other| other == shard).await?;
        let transfer = sql(
            "SELECT parallax.transfer(ARRAY(SELECT lease FROM parallax.leases WHERE lease = $1 FOR UPDATE), NULL)",
        );
        let select = sql("SELECT fence FROM parallax.leases WHERE lease = $1");
        let fence = self
            .write(vec![transfer.bind(shard), select.bind(shard)])
            .await?
            .number(0)?;
        self.shared.queue.set_fences(&[(shard, fence)]);
        Ok(fence)
    }

    /// Ensures that nothing is queued for the shards that match, because a change of their fences
    /// would otherwise stop the writer.
    async fn drain(&self, matches: impl Fn(u16) -> bool) -> Result<(), StoreError> {
        self.shared.queue.revoke(matches);
        match self.flush().await {
            Err(error) if error.is_retryable() => Err(error),
            // A writer that has stopped has discarded the queue.
            Ok(()) | Err(_) => Ok(()),
        }
    }

    async fn write_unfenced(&self, statements: Vec<Statement<'_>>) -> Result<Vec<Row>, StoreError> {
        Ok(self.shared.database.write(Vec::new(), statements).await?)
    }
}

fn free(owner: Incarnation, leases: Vec<u16>) -> Statement<'static> {
    let transfer = sql("SELECT parallax.transfer(ARRAY(
             SELECT lease FROM parallax.leases WHERE owner = $1 AND lease = ANY ($2) ORDER BY lease DESC FOR UPDATE
         ), NULL)");
    transfer.bind(owner.0).bind_all(leases)
}

pub(crate) fn context(replica_id: &str) -> Vec<u8> {
    [b"replica\0", replica_id.as_bytes()].concat()
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
