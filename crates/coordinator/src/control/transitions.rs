//! Stores the transitions of each monitor's verdict, and reads them back.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use model::MonitorId;
use model::verdict::Verdict;
use store::{DynStore, NewTransition, Store as _, StoreError};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use verdict::{Ms, Transition};

use crate::ingest::ledger::Ledger;
use crate::status::monitor_states::{MAX_BACKLOG, MonitorStates, UnstoredTransition};
pub(crate) use crate::status::transition_row::{Row, encode};

/// How long to wait after a retryable store error.
pub(super) const RETRY_DELAY: Duration = Duration::from_secs(1);
/// During shutdown, the remaining transitions are abandoned if none is stored for this long.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
/// Number of stored transitions from which an evaluator resumes. They give it the current verdict
/// and the time of the last outage.
const HISTORY_LEN: usize = 50;
/// Maximum number of transitions that are stored with one write.
const MAX_GROUP: usize = 256;

/// Like [`Row::decode`], but returns only the transition.
pub(crate) fn decode(monitor: &MonitorId, seq: u64, bytes: &[u8]) -> Option<Transition> {
    Row::decode(monitor, seq, bytes).map(|row| row.change)
}

/// Returns up to `limit` transitions of a monitor with their numbers, newest first.
pub(crate) async fn recent(
    store: &DynStore,
    monitor: &MonitorId,
    limit: usize,
) -> Result<Vec<(u64, Transition)>, StoreError> {
    let rows = store.transitions(monitor, limit).await?.into_iter();
    let decoded = rows.filter_map(|(seq, bytes)| Some((seq, decode(monitor, seq, &bytes)?)));
    Ok(decoded.collect())
}

/// Returns a monitor's transitions since the last one before `from`, oldest first. Also returns
/// whether some of those have been evicted.
pub(crate) async fn since(
    store: &DynStore,
    monitor: &MonitorId,
    from: Ms,
) -> Result<(Vec<Transition>, bool), StoreError> {
    let mut limit = 8;
    loop {
        let rows = store.transitions(monitor, limit).await?;
        let mut found = Vec::new();
        let mut is_complete = false;
        for transition in rows
            .iter()
            .filter_map(|(seq, bytes)| decode(monitor, *seq, bytes))
        {
            is_complete = transition.at < from;
            found.push(transition);
            if is_complete {
                break;
            }
        }

        if is_complete || rows.len() < limit || limit == store::MAX_TRANSITIONS {
            found.reverse();
            return Ok((
                found,
                !is_complete && rows.last().is_some_and(|(seq, _)| *seq > 1),
            ));
        }
        limit = (limit * 12).min(store::MAX_TRANSITIONS);
    }
}

/// Returns the transitions that a monitor's evaluator needs in order to resume, newest first.
pub(super) async fn history(
    store: &DynStore,
    monitor: &MonitorId,
) -> Result<Vec<Transition>, StoreError> {
    let numbered = recent(store, monitor, HISTORY_LEN).await?.into_iter();
    Ok(numbered.map(|(_, transition)| transition).collect())
}

/// Returns the [`history`] of each monitor, and omits what had no effect after `since`.
///
/// Most monitors have had one verdict for a long time, so this reads more transitions only for the
/// monitors that need them.
pub(super) async fn histories(
    store: &DynStore,
    monitors: &[MonitorId],
    since: Ms,
) -> Result<Vec<Vec<Transition>>, StoreError> {
    let mut histories = vec![Vec::new(); monitors.len()];
    let mut incomplete: Vec<usize> = (0..monitors.len()).collect();
    for limit in [1, 8, HISTORY_LEN] {
        if incomplete.is_empty() {
            break;
        }
        let ids: Vec<MonitorId> = incomplete.iter().map(|at| monitors[*at].clone()).collect();
        let found = store.latest_transitions(&ids, limit).await?;
        for (at, rows) in std::mem::take(&mut incomplete).into_iter().zip(found) {
            let decoded = rows.iter();
            let decoded = decoded.filter_map(|(seq, bytes)| decode(&monitors[at], *seq, bytes));
            histories[at] = decoded.collect();
            let has_more = rows.len() == limit && rows.last().is_some_and(|(seq, _)| *seq > 1);
            // Whether an outage has paged matters for as long as it lasts.
            let is_settled = |it: &Transition| it.at < since && it.verdict != Verdict::Outage;
            if has_more && !histories[at].iter().any(is_settled) {
                incomplete.push(at);
            }
        }
    }
    Ok(histories)
}

/// Moves transitions from the backlog in [`MonitorStates`] to the store, in order and in groups.
#[derive(Debug)]
pub(crate) struct TransitionWriter {
    pub(crate) store: DynStore,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) states: Arc<MonitorStates>,
}

impl TransitionWriter {
    /// Stores transitions until `stop` is cancelled, and then stores the rest of the backlog.
    ///
    /// # Errors
    /// Returns an error if a write fails permanently or another coordinator owns the shard.
    pub(crate) async fn run(self, stop: CancellationToken) -> anyhow::Result<()> {
        let keep_writing = async {
            loop {
                if self.states.backlog_len() > 0 {
                    self.write_with_retries().await?;
                } else {
                    self.states.backlog_changed().await;
                }
            }
        };
        tokio::select! {
            biased;
            () = stop.cancelled() => self.drain().await,
            failure = keep_writing => failure,
        }
    }

    /// Stores the backlog for as long as the store makes progress.
    async fn drain(&self) -> anyhow::Result<()> {
        while self.states.backlog_len() > 0 {
            let write = self.write_with_retries();
            let Ok(written) = tokio::time::timeout(DRAIN_TIMEOUT, write).await else {
                tracing::error!(
                    transitions = self.states.backlog_len(),
                    "stopping with unstored transitions because the store is not accepting writes; \
                     the verdicts are evaluated again after the next start"
                );
                break;
            };
            written?;
        }
        Ok(())
    }

    /// Stores the oldest group of transitions.
    async fn write_with_retries(&self) -> anyhow::Result<()> {
        loop {
            let group = self.states.oldest_unstored_group(MAX_GROUP);
            let Some(monitor) = group.first().map(|oldest| &oldest.monitor) else {
                break;
            };
            match self.write_group(&group, Instant::now().into_std()).await {
                Ok(()) => break,
                Err(error) if error.is_retryable() => {
                    let waiting = self.states.backlog_len();
                    let effect = if waiting < MAX_BACKLOG {
                        ""
                    } else {
                        "; the backlog is full, so monitors with several waiting transitions keep \
                         their current verdict until the store recovers"
                    };
                    tracing::error!(%monitor, %error, waiting, "cannot store a transition; retrying{effect}");
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                Err(error) => {
                    return Err(error).context(format!("storing a transition of `{monitor}`"));
                }
            }
        }
        // An in-memory store never suspends the task, so a long backlog would block the thread.
        tokio::task::yield_now().await;
        Ok(())
    }

    /// Calls [`Self::write_group`] for the oldest transition alone.
    #[cfg(any(test, feature = "simulation"))]
    pub(crate) async fn write(
        &self,
        unstored: &Arc<UnstoredTransition>,
        now: std::time::Instant,
    ) -> Result<(), StoreError> {
        self.write_group(std::slice::from_ref(unstored), now).await
    }

    /// Makes one attempt to store the oldest transitions, which are of different monitors, and to
    /// remove them from the backlog. It is safe to call again after an error or a cancellation,
    /// even if the write was applied.
    async fn write_group(
        &self,
        group: &[Arc<UnstoredTransition>],
        now: std::time::Instant,
    ) -> Result<(), StoreError> {
        for unstored in group {
            unstored.first_attempt.get_or_init(|| now);
        }
        let ids = group.iter().map(|unstored| unstored.monitor.parse());
        let ids: Result<Vec<MonitorId>, _> = ids.collect();
        let ids = ids.map_err(StoreError::permanent)?;
        let newest = self.store.latest_transitions(&ids, 1).await?;
        let mut rows = Vec::with_capacity(group.len());
        for ((unstored, monitor), newest) in group.iter().zip(&ids).zip(newest) {
            let number = newest.first().map_or(0, |(number, _)| *number);
            rows.push(NewTransition {
                fence: self.ledger.fence(monitor.shard()).unwrap_or_default(),
                monitor: monitor.clone(),
                expected: *unstored.previous_number.get_or_init(|| number),
                row: encode(&unstored.transition)?,
            });
        }
        // Only the shard's owner appends. A result of `false` therefore means that an earlier
        // attempt was applied or that the monitor was deleted, and nothing is left to do.
        self.store.append_transitions(rows).await?;
        for (unstored, monitor) in group.iter().zip(&ids) {
            let history = if self.states.is_about_to_unfreeze(&unstored.monitor) {
                Some(history(&self.store, monitor).await?)
            } else {
                None
            };
            self.states.mark_stored(unstored, history.as_deref(), now);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
