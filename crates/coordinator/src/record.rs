//! Stores the record of each monitor's past, and is its only reader.
//!
//! The crate `record` has the rules. A log belongs to a name, so it needs no status page and outlives
//! its monitor. It is written from the feed and from the stored probes, and read on demand.

pub(crate) mod annotations;
mod cache;
mod follower;
mod gaps;
mod history;
mod measuring;
pub(crate) mod past_outages;
mod probes;
mod retention;
mod rows;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use api_types::Availability;
use model::MonitorId;
use parking_lot::{Mutex, RwLock};
use record::{Context, Gaps, Log, Timeline};
use store::{DynStore, StoreError};
use tokio::sync::Notify;
use verdict::Ms;

use crate::base::clock::unix_ms;
use crate::base::table::Entries;
use crate::history::rollups::Rollups;
use crate::monitors::maintenance::MaintenanceSchedule;
use crate::scheduling::request_budget::RequestBudgets;
use crate::status::access_histories::AccessHistories;
use crate::status::reader::StatusReader;
use cache::Cache;
use gaps::GapRecorder;
pub(crate) use history::History;
pub(crate) use probes::has_arrived_late;
use rows::{HEADS, Window};

/// The components from which the record is written.
#[derive(Debug)]
pub(crate) struct Sources {
    pub(crate) store: DynStore,
    pub(crate) status: StatusReader,
    pub(crate) access: AccessHistories,
    pub(crate) maintenance: Arc<MaintenanceSchedule>,
    pub(crate) budgets: Arc<RequestBudgets>,
    pub(crate) rollups: Arc<Rollups>,
}

/// Decides how much a reader sees of a name that has been given to another server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Audience {
    /// An unrestricted key, or Parallax itself, sees everything.
    Unrestricted,
    /// A key that is restricted to monitors sees only the latest server.
    Restricted,
    /// A status page sees the servers that the name has had since this time, when the page got it.
    PageSince(Ms),
}

/// The record of all monitors.
#[derive(Debug)]
pub(crate) struct Record {
    sources: Sources,
    gaps: GapRecorder,
    /// When a coordinator last ran before this one, or else when this one started.
    started_after: Ms,
    annotations: RwLock<annotations::Loaded>,
    /// Locked from the read of the annotations until they are replaced.
    annotating: tokio::sync::Mutex<()>,
    cache: Cache,
    /// The monitors whose access history has changed since their log was written.
    changed_access: Mutex<BTreeSet<String>>,
    /// Wakes the follower for those.
    wake: Notify,
    /// Locked from the read of a log until its change is committed.
    writing: tokio::sync::Mutex<()>,
    /// Whether the maintenance during the last stop has been stored.
    has_started: AtomicBool,
}

fn now() -> Ms {
    unix_ms(telemetry::clock::wall())
}

impl Record {
    /// Loads the gaps and the annotations. Call this before the maintenance is restored.
    pub(crate) async fn load(sources: Sources) -> Result<Self, StoreError> {
        let gaps = GapRecorder::load(&sources.store).await?;
        let started_after = gaps.current().last_tick().unwrap_or(Ms::MAX).min(now());
        sources.maintenance.report_occurrences(started_after);
        let record = Self {
            sources,
            gaps,
            started_after,
            annotations: RwLock::default(),
            annotating: tokio::sync::Mutex::default(),
            cache: Cache::default(),
            changed_access: Mutex::default(),
            wake: Notify::new(),
            writing: tokio::sync::Mutex::default(),
            has_started: AtomicBool::new(false),
        };
        record.reload_annotations().await?;
        Ok(record)
    }

    /// Writes the record until it is aborted.
    pub(crate) async fn run(self: Arc<Self>) {
        let Sources { store, status, .. } = &self.sources;
        tokio::join!(
            self.gaps.run(store, status),
            self.follow(),
            self.keep_measuring(),
            self.keep_expiring(),
        );
    }

    /// Returns the times in which the coordinator evaluated nothing.
    pub(crate) fn gaps(&self) -> Gaps {
        self.gaps.current()
    }

    /// Returns whether the state at a time can differ from the verdict, because of a gap or an annotation.
    /// This needs no store.
    pub(crate) fn may_differ_from_verdict(&self, monitor: &str, shard: u16, at: Ms) -> bool {
        let annotations = self.annotations.read();
        let is_annotated = annotations
            .by_monitor
            .get(monitor)
            .is_some_and(|own| own.end() >= at);
        is_annotated || self.gaps.has_gap_after(shard, at)
    }

    /// Returns whether a name has a log, even if its monitor was deleted.
    pub(crate) async fn has_log(&self, monitor: &MonitorId) -> Result<bool, StoreError> {
        Ok(HEADS
            .get(&self.sources.store, monitor.as_str())
            .await?
            .is_some())
    }

    /// Returns the names, in order, whose monitors were deleted at or after `since` and not created again.
    pub(crate) async fn deleted_names(&self, since: Ms) -> Result<Vec<String>, StoreError> {
        let (summaries, mut names) = (self.sources.status.summaries(), Vec::new());
        let mut rows = Entries::new(&self.sources.store, HEADS.collection(), "");
        while let Some((name, bytes)) = rows.next().await? {
            if !summaries.has(&name)
                && let Some(head) = HEADS.decode(&name, &bytes)
                && head
                    .name
                    .deletion
                    .is_none_or(|deletion| deletion.at >= since)
            {
                names.push(name);
            }
        }
        Ok(names)
    }

    /// Reports that incidents have concluded something new about a monitor's refusals.
    pub(crate) fn handle_access(&self, monitor: String) {
        self.changed_access.lock().insert(monitor);
        self.wake.notify_one();
    }

    /// Returns what is known about a name during a period, including transitions that the log still lacks.
    pub(crate) async fn history(
        &self,
        monitor: &MonitorId,
        period: &Range<Ms>,
    ) -> Result<History, StoreError> {
        let mut window = self.read(monitor, period).await?;
        self.catch_up(&mut window).await?;
        Ok(window.history)
    }

    async fn read(&self, monitor: &MonitorId, period: &Range<Ms>) -> Result<Window, StoreError> {
        let (gaps, now) = self.gaps.tick(&self.sources.status);
        Window::read(&self.sources.store, monitor, period, &gaps.steps, now).await
    }

    /// Returns a monitor's states. They are valid within `period`.
    pub(crate) async fn timeline(
        &self,
        monitor: &MonitorId,
        period: &Range<Ms>,
        audience: Audience,
    ) -> Result<Timeline, StoreError> {
        let history = self.history(monitor, period).await?;
        Ok(self.timeline_of(&history, audience))
    }

    /// Returns the time before which an audience may see nothing about a name, such as its latencies.
    pub(crate) async fn visible_from(
        &self,
        monitor: &MonitorId,
        audience: Audience,
    ) -> Result<Ms, StoreError> {
        if audience == Audience::Unrestricted {
            return Ok(0);
        }
        let now = now();
        let timeline = self.timeline(monitor, &(now..now), audience).await?;
        Ok(timeline.visible_from())
    }

    /// Returns the states of a history, up to the present.
    pub(crate) fn timeline_of(&self, history: &History, audience: Audience) -> Timeline {
        let mut timeline = self.with_context(history, Timeline::new);
        let row = self
            .sources
            .status
            .summaries()
            .get(history.monitor.as_str());
        let url = row.as_ref().map(|row| &*row.monitor.url);
        timeline.hide_before(history.visible_from(audience, url));
        timeline
    }

    fn with_context<T>(&self, history: &History, read: impl FnOnce(&Log, Context<'_>) -> T) -> T {
        let name = history.monitor.as_str();
        let (gaps, now) = self.gaps.tick(&self.sources.status);
        let mut log = history.log.clone();
        log.handle_transitions(&[], &gaps.steps, now);

        let row = self.sources.status.summaries().get(name);
        let access = self.sources.access.read().get(name).cloned();
        let annotations = self.annotations.read().by_monitor.get(name).cloned();
        let context = Context {
            gaps: &[&gaps, &self.gaps.of_shard(history.monitor.shard())],
            annotations: &annotations.unwrap_or_default(),
            access: access.as_ref().filter(|_| row.is_some()),
            verdict: row
                .filter(|row| !row.is_stale)
                .map(|row| (row.summary.verdict, row.summary.since)),
            now,
        };
        read(&log, context)
    }

    /// Returns a monitor's availability in the elapsed part of each period.
    pub(crate) async fn availability<const N: usize>(
        &self,
        monitor: &MonitorId,
        periods: [Range<Ms>; N],
        audience: Audience,
    ) -> Result<[Availability; N], StoreError> {
        let now = now();
        let start = periods.iter().map(|period| period.start).min();
        let end = periods.iter().map(|period| period.end).max();
        let all = start.unwrap_or(now)..end.unwrap_or(now);
        let timeline = self.timeline(monitor, &all, audience).await?;
        Ok(periods.map(|period| timeline.availability(&(period.start..period.end.min(now)))))
    }
}

impl Audience {
    /// Returns the audience of a key that may be restricted to `monitors`.
    pub(crate) const fn of_key(monitors: Option<&BTreeSet<String>>) -> Self {
        match monitors {
            Some(_) => Self::Restricted,
            None => Self::Unrestricted,
        }
    }
}
