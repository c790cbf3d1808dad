//! Runs scheduled probes and confirmations, and shares the limit on concurrent probes between them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::{Id, JoinError, JoinSet};

use crate::item::{Item, Items};
use crate::metrics::ProbeCause;

/// Extra concurrency reserved for confirmations, so that an outage that uses up all other permits
/// can still be confirmed.
pub(crate) const CONFIRMATION_RESERVE: usize = 16;
/// A probe that started less than this long ago serves as the confirmation. An older one may be
/// hanging, and the verdict needs several results sooner than its timeout would allow.
pub(crate) const FRESH_PROBE: Duration = Duration::from_millis(500);
/// Probes of one monitor that may run at once.
pub(crate) const MAX_OVERLAPPING: usize = 12;

/// A scheduled probe or a confirmation that is in progress.
pub(crate) struct RunningProbe {
    pub(crate) item: Arc<Item>,
    pub(crate) began: Instant,
    pub(crate) is_confirmation: bool,
    pub(crate) calls_tools: bool,
    /// When to report the probe as unusually slow. `None` for confirmations, for monitors that are
    /// not known to be fast, and once reported.
    pub(crate) slow_at: Option<Instant>,
}

impl RunningProbe {
    pub(crate) const fn cause(&self) -> ProbeCause {
        if self.is_confirmation {
            ProbeCause::Confirmation
        } else {
            ProbeCause::Slot
        }
    }
}

/// A probe that has left the pool. Its result is an error if its task panicked.
pub(crate) struct EndedProbe<T> {
    pub(crate) probe: RunningProbe,
    pub(crate) result: Result<T, JoinError>,
}

/// The running probes, each of which produces a `T`.
pub(crate) struct ProbePool<T> {
    tasks: JoinSet<T>,
    running: BTreeMap<Id, RunningProbe>,
    /// The number of permits that scheduled probes and confirmations share.
    max_probes: usize,
}

impl<T: Send + 'static> ProbePool<T> {
    pub(crate) fn new(max_probes: usize) -> Self {
        Self {
            tasks: JoinSet::new(),
            running: BTreeMap::new(),
            max_probes,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.running.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.running.is_empty()
    }

    pub(crate) fn running_mut(&mut self) -> impl Iterator<Item = &mut RunningProbe> {
        self.running.values_mut()
    }

    /// Returns the earliest time at which a running probe becomes slow.
    pub(crate) fn poll_slow(&self) -> Option<Instant> {
        self.running.values().filter_map(|run| run.slow_at).min()
    }

    pub(crate) fn spawn(
        &mut self,
        probe: RunningProbe,
        task: impl Future<Output = T> + Send + 'static,
    ) {
        let id = self.tasks.spawn(task).id();
        self.running.insert(id, probe);
    }

    /// Waits for a probe to end, and frees its permit. Returns `None` if no probe is running.
    pub(crate) async fn join_next(&mut self) -> Option<EndedProbe<T>> {
        let (id, result) = match self.tasks.join_next_with_id().await? {
            Ok((id, output)) => (id, Ok(output)),
            Err(error) => (error.id(), Err(error)),
        };
        let probe = self.running.remove(&id)?;
        Some(EndedProbe { probe, result })
    }

    /// Returns `true` if a scheduled probe of `origin` may start.
    ///
    /// If the agent also monitors other origins, this one must use fewer permits than remain free.
    /// Otherwise an origin whose probes hang could take every permit and starve the rest. With this
    /// rule some permits stay free even if several origins hang at once.
    pub(crate) fn has_permit(&self, origin: &str, items: &Items) -> bool {
        let (free, _) = self.free_permits();
        if free == 0 {
            return false;
        }
        let scheduled = self.running.values().filter(|run| !run.is_confirmation);
        let of_origin = scheduled.filter(|run| run.item.origin == origin).count();
        of_origin < free || !items.has_other_origin(origin)
    }

    /// Checks that a confirmation of `item` is needed and has a permit. Otherwise returns the reason.
    pub(crate) fn may_confirm(
        &self,
        item: &Item,
        with_calls: bool,
        now: Instant,
    ) -> Result<(), &'static str> {
        // A running probe can serve as the confirmation, unless it is an idle-stream probe. Those
        // wait for minutes and would not notice a new failure.
        let covers_request = |run: &RunningProbe| {
            run.item.monitor == item.monitor
                && (run.is_confirmation || item.spec.template.plan.idle.is_none())
        };
        let running = self.running.values().filter(|run| covers_request(run));

        // Overlapping calls of a slow tool can occupy all of a server's workers.
        if with_calls
            && running
                .clone()
                .any(|run| run.is_confirmation && run.calls_tools)
        {
            return Err("a confirmation with tool calls is running and its result will be used");
        }

        let count = running.clone().count();
        let latest = running.map(|run| run.began).max();
        // When many targets hang at once, the permits go to those that have no probe running.
        let is_busy = self.tasks.len() * 2 >= self.max_probes;
        let is_fresh = |began| now.saturating_duration_since(began) < FRESH_PROBE;
        if latest.is_some_and(|began| is_fresh(began) || is_busy || count >= MAX_OVERLAPPING) {
            return Err("a probe of the monitor is running and its result will be used");
        }
        // The last quarter of the shared permits is for scheduled probes.
        let (shared, reserve) = self.free_permits();
        if reserve == 0 && shared <= self.max_probes / 4 {
            return Err("the limit on concurrent probes has been reached");
        }
        Ok(())
    }

    /// Returns the free shared permits, and those in the reserve, which confirmations use first.
    fn free_permits(&self) -> (usize, usize) {
        let confirming = self.running.values().filter(|run| run.is_confirmation);
        let reserved = confirming.take(CONFIRMATION_RESERVE).count();
        let in_use = self.tasks.len() - reserved;
        let shared = self.max_probes.saturating_sub(in_use);
        (shared, CONFIRMATION_RESERVE - reserved)
    }
}
