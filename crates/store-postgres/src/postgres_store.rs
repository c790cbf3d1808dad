//! The store's handle, and how it is opened.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use model::MonitorId;
use parking_lot::Mutex;
use store::{DEFAULT_FEED_CAPACITY, FeedPosition, Position, StoreError};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_postgres::Row;

use crate::database::{Database, Fence, QUERY_TIMEOUT, Transaction};
use crate::keys::Keys;
use crate::partitions::Partitions;
use crate::queue::Queue;
use crate::sql::{Columns as _, Statement, sql};
use crate::{DatabaseUrl, OpenError, schema, transitions, watcher, writer};

/// The time limit for a renewal and for a poll. It leaves time to try another connection before a
/// lease expires.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long [`PostgresStore::flush`] waits.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(10);

/// The settings of a [`PostgresStore`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Options {
    /// Whether connecting migrates an older schema. The default is `true`.
    pub migrate: bool,
    /// Maximum number of pooled connections, 8 by default. The store opens two more: one renews the
    /// leases, and one watches for changes.
    pub pool_size: usize,
    /// How long evidence is queued before it is written, at most. The default is 1 s.
    pub flush_interval: Duration,
    /// Maximum number of entries in the transition feed.
    pub feed_capacity: usize,
    /// A second master key, which a rotation can make the database's key while the store is open.
    pub next_key_file: Option<PathBuf>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            migrate: true,
            pool_size: 8,
            flush_interval: Duration::from_secs(1),
            feed_capacity: DEFAULT_FEED_CAPACITY,
            next_key_file: None,
        }
    }
}

/// The state that the handles and the background tasks share.
pub(crate) struct Shared {
    pub(crate) options: Options,
    pub(crate) database: Database,
    pub(crate) renewals: Database,
    pub(crate) keys: Keys,
    pub(crate) queue: Queue,
    pub(crate) partitions: Partitions,
    /// The monitors that could not be decoded when they were last read.
    pub(crate) unreadable: Mutex<BTreeSet<MonitorId>>,
    /// The average number of batches in the chunks that were last read.
    pub(crate) batches_per_chunk: AtomicUsize,
    pub(crate) feed_head: watch::Sender<FeedPosition>,
    /// The position up to which the evidence of all replicas is committed.
    pub(crate) watermark: watch::Sender<Position>,
    pub(crate) cluster_changes: watch::Sender<u64>,
    pub(crate) trust_changes: watch::Sender<u64>,
}

/// A [`Store`](store::Store) in a PostgreSQL database. Clones share the connections.
///
/// Dropping the last clone discards evidence that is not durable yet. Call [`Self::flush`] first to
/// write it. If a flush is fenced, the `durable` channel closes and all later appends fail.
#[derive(Clone)]
pub struct PostgresStore {
    pub(crate) shared: Arc<Shared>,
    /// The lease that every write of this handle checks.
    pub(crate) guard: Option<Fence>,
    /// The position up to which this store's own appends are committed.
    pub(crate) durable: watch::Receiver<Position>,
    /// Whether `Store::durable` returns the cluster's watermark instead.
    pub(crate) uses_watermark: bool,
    pub(crate) transitions: mpsc::Sender<transitions::Request>,
    /// Aborts the background tasks when the last clone is dropped.
    _tasks: Arc<JoinSet<()>>,
}

impl fmt::Debug for PostgresStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PostgresStore")
            .field("guard", &self.guard)
            .finish_non_exhaustive()
    }
}

impl PostgresStore {
    /// Connects to a database, and creates or migrates the schema. `key_file` holds the master key
    /// that encrypts the secrets, and must be the same for all replicas.
    ///
    /// # Errors
    /// Fails if the database is unreachable, the role lacks privileges, the key is wrong, or the
    /// schema has a version that this release cannot use.
    pub async fn connect(
        url: &DatabaseUrl,
        key_file: &Path,
        options: Options,
    ) -> Result<Self, OpenError> {
        let keys = Keys::open(key_file, options.next_key_file.as_deref())?;
        let database = Database::new(url, options.pool_size, QUERY_TIMEOUT)?;
        schema::prepare(&database, &keys, options.migrate).await?;
        let start = sql(
            "SELECT greatest(parallax.position_clock(), (SELECT max(position) FROM parallax.applied)), head FROM parallax.feed_state",
        );
        let start = database.read(start).await?;
        let position = start.number(0)?;
        let notifications = database.dedicated(HEARTBEAT_TIMEOUT)?;
        let renewals = database.dedicated(HEARTBEAT_TIMEOUT)?;
        let shared = Arc::new(Shared {
            options,
            database,
            renewals,
            keys,
            queue: Queue::new(position),
            partitions: Partitions::default(),
            unreadable: Mutex::default(),
            batches_per_chunk: AtomicUsize::new(1),
            feed_head: watch::Sender::new(start.number(1)?),
            watermark: watch::Sender::new(0),
            cluster_changes: watch::Sender::new(0),
            trust_changes: watch::Sender::new(0),
        });
        let (durable_sender, durable) = watch::channel(position);
        let (transitions, requests) = mpsc::channel(transitions::QUEUE_CAPACITY);
        let mut tasks = JoinSet::new();
        tasks.spawn(writer::run(Arc::clone(&shared), durable_sender));
        tasks.spawn(transitions::run(Arc::clone(&shared), requests));
        tasks.spawn(watcher::run(Arc::clone(&shared), notifications));
        Ok(Self {
            shared,
            guard: None,
            durable,
            uses_watermark: false,
            transitions,
            _tasks: Arc::new(tasks),
        })
    }

    /// Returns a handle whose every write fails with [`StoreError::Fenced`] unless `fence` is the
    /// current fencing token of `lease`. That includes the flush of evidence that is appended
    /// through the handle, so a stale handle that appends stops the writer.
    #[must_use]
    pub fn fenced_by(&self, lease: u16, fence: u64) -> Self {
        Self {
            guard: Some((lease, fence)),
            ..self.clone()
        }
    }

    /// Returns a handle whose `durable` channel covers all replicas: no batch at or below its
    /// position can appear later in any lane. The position advances with [`Self::renew`].
    #[must_use]
    pub fn with_cluster_watermark(&self) -> Self {
        Self {
            uses_watermark: true,
            ..self.clone()
        }
    }

    /// Writes the queued evidence now, and waits until it is durable.
    ///
    /// # Errors
    /// Returns a retryable error after 10 s, or the error with which the writer has stopped.
    pub async fn flush(&self) -> Result<(), StoreError> {
        let last = self.shared.queue.request_flush();
        let mut durable = self.durable.clone();
        let reached = async { durable.wait_for(|durable| *durable >= last).await.is_ok() };
        match tokio::time::timeout(FLUSH_TIMEOUT, reached).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(self.shared.queue.failure()),
            Err(_) => Err(StoreError::retryable(format_args!(
                "PostgreSQL has not accepted the queued probe results within {FLUSH_TIMEOUT:?}"
            ))),
        }
    }

    /// Returns a channel that changes when a replica joins, drains, leaves or is evicted, when a
    /// lease changes its owner, and after a reconnection. Renewals and expiry do not change it.
    #[must_use]
    pub fn cluster_changes(&self) -> watch::Receiver<u64> {
        self.shared.cluster_changes.subscribe()
    }

    /// Returns a channel that changes within a second when any replica writes an entry of
    /// `Kind::Agent` or `Kind::Authority`, and after a reconnection.
    #[must_use]
    pub fn trust_changes(&self) -> watch::Receiver<u64> {
        self.shared.trust_changes.subscribe()
    }

    /// Runs a statement that changes nothing.
    pub(crate) async fn read(&self, statement: Statement<'_>) -> Result<Vec<Row>, StoreError> {
        Ok(self.shared.database.read(statement).await?)
    }

    /// Runs statements in one transaction under the handle's lease. Returns the last one's rows.
    pub(crate) async fn write(
        &self,
        statements: Vec<Statement<'_>>,
    ) -> Result<Vec<Row>, StoreError> {
        Ok(self.begin().await?.commit(statements).await?)
    }

    /// Prepares a transaction under the handle's lease.
    pub(crate) async fn begin(&self) -> Result<Transaction, StoreError> {
        Ok(self
            .shared
            .database
            .begin(Vec::from_iter(self.guard))
            .await?)
    }
}
