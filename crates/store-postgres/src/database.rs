//! Connection pools, failover between hosts, time limits and pipelined transactions.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use deadpool::Runtime;
use deadpool::managed::{Object, Pool, PoolError, QueueMode};
use futures_util::future::{join3, maybe_done};
use tokio::sync::Notify;
use tokio_postgres::{Client, Row};

use crate::connector::Connector;
use crate::error::SqlError;
use crate::sql::{Statement, sql};
use crate::tls::Tls;
use crate::{DatabaseUrl, OpenError};

/// The client's time limit for a round trip. It is above the server's limit, whose error is more
/// precise.
pub(crate) const QUERY_TIMEOUT: Duration = Duration::from_secs(6);
/// How long a call waits for a connection while all are in use.
const POOL_TIMEOUT: Duration = Duration::from_secs(5);

/// Starts a transaction. It has its own settings, because a session behind a connection pooler has
/// none. The time limits release the locks of a replica that has frozen.
const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED; \
    SET LOCAL statement_timeout = '5s'; SET LOCAL idle_in_transaction_session_timeout = '5s'; \
    SET LOCAL jit = off; \
    SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'";

/// A lease and the fencing token that must be current for it.
pub(crate) type Fence = (u16, u64);

/// Connections to the host that accepts writes.
pub(crate) struct Database {
    /// The pool of each host.
    hosts: Vec<Pool<Connector>>,
    /// The index of the host that last accepted a connection.
    primary: Arc<AtomicUsize>,
    timeout: Duration,
    /// Notified when one of the connections receives a `NOTIFY`.
    pub(crate) notifications: Arc<Notify>,
}

impl Database {
    /// Creates pools of up to `size` connections, which are opened on demand. `timeout` limits each
    /// round trip.
    pub(crate) fn new(
        url: &DatabaseUrl,
        size: usize,
        timeout: Duration,
    ) -> Result<Self, OpenError> {
        let tls = Arc::new(Tls::new(url.tls.clone())?);
        let notifications = Arc::<Notify>::default();
        let connectors = url.hosts.iter().map(|host| Connector {
            url: url.clone(),
            host: host.clone(),
            tls: Arc::clone(&tls),
            working: Arc::default(),
            notifications: Arc::clone(&notifications),
        });
        Ok(Self {
            hosts: pools(connectors, size)?,
            primary: Arc::default(),
            timeout,
            notifications,
        })
    }

    /// Creates pools of one connection that use the host and address that these pools have found,
    /// and the reverse. A caller that gives up before an unreachable host has timed out would
    /// otherwise never try the next one.
    pub(crate) fn dedicated(&self, timeout: Duration) -> Result<Self, OpenError> {
        let connectors = self.hosts.iter().map(|pool| pool.manager().clone());
        Ok(Self {
            hosts: pools(connectors, 1)?,
            primary: Arc::clone(&self.primary),
            timeout,
            notifications: Arc::clone(&self.notifications),
        })
    }

    /// Takes a connection from the pool, trying the hosts in turn.
    pub(crate) async fn connection(&self) -> Result<Connection, SqlError> {
        let first = self.primary.load(Ordering::Relaxed);
        let mut failures = Vec::new();
        let mut worst = SqlError::network("");
        for index in (first..self.hosts.len()).chain(0..first) {
            let pool = &self.hosts[index];
            let name = &pool.manager().host;
            let error = match pool.get().await {
                Ok(session) => {
                    self.primary.store(index, Ordering::Relaxed);
                    return Ok(Connection {
                        is_pooled: session.is_pooled,
                        session: Some(session),
                        pool: pool.clone(),
                        timeout: self.timeout,
                        is_reusable: true,
                    });
                }
                Err(PoolError::Timeout(_)) => {
                    return Err(SqlError::network(format_args!(
                        "all connections to {name} are busy"
                    )));
                }
                Err(PoolError::Backend(error)) => error,
                Err(_) => SqlError::network("the connection pool is closed"),
            };
            failures.push(format!("{name}: {}", error.message));
            // An error without a known fix counts as a network fault, whatever its code.
            if worst.fix().is_none() && error.fix().is_some() {
                worst = error;
            }
        }
        worst.message = format!("cannot connect to {}", failures.join(", or to "));
        Err(worst)
    }

    /// Runs a statement that changes nothing.
    pub(crate) async fn read(&self, statement: Statement<'_>) -> Result<Vec<Row>, SqlError> {
        self.connection().await?.read(statement).await
    }

    /// Checks the fences and runs the statements, in one transaction and one round trip. Returns
    /// the rows of the last statement.
    pub(crate) async fn write(
        &self,
        fences: Vec<Fence>,
        statements: Vec<Statement<'_>>,
    ) -> Result<Vec<Row>, SqlError> {
        self.begin(fences).await?.commit(statements).await
    }

    /// Prepares a transaction, which starts with its first statements by checking the fences.
    pub(crate) async fn begin(&self, fences: Vec<Fence>) -> Result<Transaction, SqlError> {
        Ok(Transaction {
            connection: self.connection().await?,
            unchecked: Some(fences),
        })
    }
}

fn pools(
    connectors: impl Iterator<Item = Connector>,
    size: usize,
) -> Result<Vec<Pool<Connector>>, SqlError> {
    let pool = |connector: Connector| {
        Pool::builder(connector)
            .max_size(size.max(1))
            // The most recently used backend has the warmest caches.
            .queue_mode(QueueMode::Lifo)
            .runtime(Runtime::Tokio1)
            .wait_timeout(Some(POOL_TIMEOUT))
            .build()
            .map_err(SqlError::network)
    };
    connectors.map(pool).collect()
}

/// A pooled connection. If it is dropped during a call, in a transaction or after an error, it is
/// closed instead of being reused, and the server rolls the transaction back.
pub(crate) struct Connection {
    session: Option<Object<Connector>>,
    /// Whether a connection pooler is in between, so that the session must not be changed.
    pub(crate) is_pooled: bool,
    pool: Pool<Connector>,
    timeout: Duration,
    is_reusable: bool,
}

impl Connection {
    /// Runs a statement by itself. Behind a pooler, it needs a transaction for its time limit.
    pub(crate) async fn read(&mut self, statement: Statement<'_>) -> Result<Vec<Row>, SqlError> {
        let (before, after) = self.is_pooled.then_some((BEGIN, "COMMIT")).unzip();
        let rows = self.exchange(before, &[statement], after).await?;
        self.is_reusable = true;
        Ok(rows)
    }

    /// Sends a script, some statements and another script without waiting in between. Returns the
    /// first error, or the rows of the last statement.
    async fn exchange(
        &mut self,
        before: Option<&str>,
        statements: &[Statement<'_>],
        after: Option<&str>,
    ) -> Result<Vec<Row>, SqlError> {
        self.is_reusable = false;
        let client: &Client = self
            .session
            .as_ref()
            .map(|session| &session.client)
            .ok_or_else(|| SqlError::network("the connection is closed"))?;
        // The futures are first polled, and therefore sent, in this order.
        let queries: Vec<_> = statements
            .iter()
            .map(|statement| statement.query(client))
            .collect();
        let pipeline = join3(
            script(client, before),
            join_in_order(queries),
            script(client, after),
        );
        let result = match tokio::time::timeout(self.timeout, pipeline).await {
            Ok((before, results, after)) => {
                let rows =
                    before.and_then(|()| results.into_iter().try_fold(Vec::new(), |_, rows| rows));
                rows.and_then(|rows| after.map(|()| rows))
                    .map_err(SqlError::from)
            }
            Err(_) => Err(SqlError::network(format_args!(
                "no response within {:?}",
                self.timeout
            ))),
        };
        if result.as_ref().is_err_and(SqlError::is_server_lost) {
            // Otherwise each idle connection would cost another call its timeout.
            drop(self.pool.retain(|_, _| false));
        }
        result
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        if let Some(session) = self.session.take().filter(|_| !self.is_reusable) {
            drop(Object::take(session));
        }
    }
}

/// Like `join_all`, but the first poll is certain to reach every future, in order.
async fn join_in_order<F: Future>(futures: Vec<F>) -> Vec<F::Output> {
    let mut all: Vec<_> = futures.into_iter().map(maybe_done).map(Box::pin).collect();
    std::future::poll_fn(|cx| {
        let polls = all.iter_mut().map(|future| future.as_mut().poll(cx));
        match polls.filter(Poll::is_pending).count() {
            0 => Poll::Ready(()),
            _ => Poll::Pending,
        }
    })
    .await;
    all.iter_mut()
        .filter_map(|future| future.as_mut().take_output())
        .collect()
}

async fn script(client: &Client, text: Option<&str>) -> Result<(), tokio_postgres::Error> {
    match text {
        Some(text) => client.batch_execute(text).await,
        None => Ok(()),
    }
}

/// A transaction. Each call is one round trip, and returns the rows of its last statement.
pub(crate) struct Transaction {
    connection: Connection,
    /// The fences to check. `None` once the transaction has started.
    unchecked: Option<Vec<Fence>>,
}

impl Transaction {
    /// Runs statements and leaves the transaction open.
    pub(crate) async fn run(
        &mut self,
        statements: Vec<Statement<'_>>,
    ) -> Result<Vec<Row>, SqlError> {
        self.send(statements, None).await
    }

    /// Runs a script of several commands, with another time limit than the pool's.
    pub(crate) async fn run_script(
        &mut self,
        text: &str,
        timeout: Duration,
    ) -> Result<(), SqlError> {
        let usual = std::mem::replace(&mut self.connection.timeout, timeout);
        let result = self.send(Vec::new(), Some(text)).await;
        self.connection.timeout = usual;
        result.map(drop)
    }

    /// Runs the last statements and commits.
    pub(crate) async fn commit(
        mut self,
        statements: Vec<Statement<'_>>,
    ) -> Result<Vec<Row>, SqlError> {
        let rows = self.send(statements, Some("COMMIT")).await?;
        self.connection.is_reusable = true;
        Ok(rows)
    }

    /// Rolls back. If that fails, closing the connection has the same effect.
    pub(crate) async fn rollback(mut self) {
        self.connection.is_reusable = self.send(Vec::new(), Some("ROLLBACK")).await.is_ok();
    }

    async fn send(
        &mut self,
        mut statements: Vec<Statement<'_>>,
        end: Option<&str>,
    ) -> Result<Vec<Row>, SqlError> {
        let fences = self.unchecked.take();
        let begin = fences.is_some().then_some(BEGIN);
        if let Some(fences) = fences.filter(|fences| !fences.is_empty()) {
            let (leases, tokens): (Vec<u16>, Vec<u64>) = fences.into_iter().unzip();
            let check = sql("SELECT parallax.check_fences($1, $2)");
            statements.insert(0, check.bind_all(leases).bind_all(tokens));
        }
        self.connection.exchange(begin, &statements, end).await
    }
}
