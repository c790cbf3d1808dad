//! Transitions. One task writes them, and combines concurrent calls into one transaction.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::MonitorId;
use store::{MAX_TRANSITIONS, NewTransition, StoreError};
use tokio::sync::{mpsc, oneshot};

use crate::PostgresStore;
use crate::database::Fence;
use crate::postgres_store::Shared;
use crate::sql::{Columns as _, sql, unsigned};

/// Maximum number of waiting calls. When the queue is full, a call waits to enter it.
pub(crate) const QUEUE_CAPACITY: usize = 1024;
/// Number of transitions at which a group takes no more calls.
const GROUP_SIZE: usize = 1024;

type Accepted = Result<Vec<bool>, StoreError>;

/// One call of [`append`].
pub(crate) struct Request {
    guard: Option<Fence>,
    rows: Vec<NewTransition>,
    reply: oneshot::Sender<Accepted>,
}

/// Implements [`store::Store::append_transitions`].
pub(crate) async fn append(store: &PostgresStore, rows: Vec<NewTransition>) -> Accepted {
    let (reply, result) = oneshot::channel();
    let request = Request {
        guard: store.guard,
        rows,
        reply,
    };
    store
        .transitions
        .send(request)
        .await
        .map_err(|_| StoreError::Closed)?;
    result.await.map_err(|_| StoreError::Closed)?
}

/// Writes the calls that have arrived during the previous write, until the store is dropped.
pub(crate) async fn run(shared: Arc<Shared>, mut requests: mpsc::Receiver<Request>) {
    while let Some(first) = requests.recv().await {
        let mut groups: BTreeMap<Option<Fence>, Vec<Request>> = BTreeMap::new();
        let (mut next, mut size) = (Some(first), 0);
        while let Some(request) = next {
            size += request.rows.len();
            groups.entry(request.guard).or_default().push(request);
            next = (size < GROUP_SIZE)
                .then(|| requests.try_recv().ok())
                .flatten();
        }
        for (guard, group) in groups {
            let mut results = write(&shared, guard, &group).await.map(Vec::into_iter);
            for request in group {
                let accepted = match &mut results {
                    // Take all results of the call, even after one that is fenced.
                    Ok(results) => Vec::from_iter(results.take(request.rows.len()))
                        .into_iter()
                        .collect(),
                    Err(error) => Err(error.clone()),
                };
                // The caller may have stopped waiting.
                let _ = request.reply.send(accepted);
            }
        }
    }
}

/// Returns the result of each transition. A stale fence affects only the transitions of its shard.
async fn write(
    shared: &Shared,
    guard: Option<Fence>,
    group: &[Request],
) -> Result<Vec<Result<bool, StoreError>>, StoreError> {
    let all: Vec<&NewTransition> = group.iter().flat_map(|request| &request.rows).collect();
    let add = sql("SELECT * FROM parallax.add_transitions($1, $2, $3, $4, $5, $6, $7)")
        .bind_all(all.iter().map(|new| new.monitor.as_str()))
        .bind_all(all.iter().map(|new| new.monitor.lane()))
        .bind_all(all.iter().map(|new| new.fence))
        .bind_all(all.iter().map(|new| new.expected))
        .bind_all(all.iter().map(|new| new.row.as_slice()))
        .bind(MAX_TRANSITIONS)
        .bind(shared.options.feed_capacity.max(1));
    let written = shared.database.write(Vec::from_iter(guard), vec![add]);
    // No transition is invalid, so any other error is the database's, which an operator can repair.
    let rows = written.await.map_err(|error| {
        (error.fenced())
            .unwrap_or_else(|| StoreError::retryable(format_args!("PostgreSQL: {}", error.message)))
    })?;
    let (mut results, mut head) = (Vec::with_capacity(all.len()), None);
    for (new, row) in all.iter().zip(rows) {
        let (fence, position) = (row.number::<u64>(0)?, row.column::<Option<i64>>(1)?);
        head = head.max(position);
        let fenced = StoreError::Fenced {
            shard: new.monitor.lane(),
            fence,
        };
        results.push(if fence == new.fence {
            Ok(position.is_some())
        } else {
            Err(fenced)
        });
    }
    crate::watcher::raise(&shared.feed_head, unsigned(head.unwrap_or_default())?);
    Ok(results)
}

/// Implements [`store::Store::latest_transitions`].
pub(crate) async fn latest(
    store: &PostgresStore,
    monitors: &[MonitorId],
    limit: usize,
) -> Result<Vec<Vec<(u64, Vec<u8>)>>, StoreError> {
    let select = sql("SELECT n - 1, number, body FROM unnest($1) WITH ORDINALITY AS given (id, n), LATERAL (
             SELECT number, body FROM parallax.transitions WHERE monitor = id ORDER BY number DESC LIMIT $2
         ) AS latest ORDER BY n, number DESC");
    let select = select
        .bind_all(monitors.iter().map(MonitorId::as_str))
        .bind(limit);
    let mut found = vec![Vec::new(); monitors.len()];
    for row in store.read(select).await? {
        if let Some(of_monitor) = found.get_mut(row.number::<usize>(0)?) {
            of_monitor.push((row.number(1)?, row.column(2)?));
        }
    }
    Ok(found)
}
