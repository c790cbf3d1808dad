//! Keeps the logs of the pages' monitors, and the coordinator's gaps, up to date and stored.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use model::MonitorId;
use resource::ResourceSet;
use serde::{Deserialize, Serialize};
use status_page::internal::{ClockSteps, Log, Logs, Members, View};
use store::{DynStore, FeedPosition, MAX_TRANSITIONS, Store as _, StoreError, Transaction};
use tokio::sync::Mutex;
use tokio::time::Instant;
use verdict::{Ms, Transition};

use super::gaps::GapRecorder;
use super::{Sources, Spec};
use crate::base::clock::unix_ms;
use crate::base::table::{OnCorrupt, Table};
use crate::control::transitions;
use crate::resources::Resources;
use crate::status::access_histories::AccessHistories;
use crate::status::summaries::Summaries;

const TICK: Duration = Duration::from_secs(1);
/// The gaps are stored every this many ticks, so a killed coordinator's gap starts up to 5 s early.
const GAP_TICKS: u64 = 5;
/// Each read of a monitor's transitions goes back this many times as far as the previous one.
const READ_GROWTH: usize = 16;
/// Maximum number of logs in one transaction.
const BATCH_SIZE: usize = 32;

/// The logs by monitor name.
const LOGS: Table<StoredLog> = Table::named("status-page-logs", OnCorrupt::Skip);
/// The members by page name.
const MEMBERS: Table<Members> = Table::named("status-page-members", OnCorrupt::Skip);

/// The number and time of a transition. The time distinguishes a monitor that was created again.
type Cursor = (u64, Ms);

#[derive(Debug, Serialize, Deserialize)]
struct StoredLog {
    log: Log,
    /// The latest transition in the log.
    cursor: Option<Cursor>,
}

/// Records the history from which pages are built. It runs without visitors too, because a monitor's
/// transitions are deleted with it.
#[derive(Debug)]
pub(super) struct Recorder {
    pub(super) gaps: GapRecorder,
    /// It is not locked during a call to the store.
    state: Mutex<State>,
    /// When the last update began. It is locked during an update.
    updated_at: Mutex<Option<Instant>>,
}

#[derive(Debug, Default)]
struct State {
    pages: BTreeMap<String, Members>,
    logs: Logs,
    cursors: BTreeMap<String, Cursor>,
    /// The resources that `pages` reflects.
    resources: Option<Arc<ResourceSet>>,
    /// The head of the feed and the start of the verdict when each monitor was last read.
    read_at: BTreeMap<String, (FeedPosition, Ms)>,
    unstored_pages: BTreeSet<String>,
    unstored_logs: BTreeSet<String>,
}

fn now() -> Ms {
    unix_ms(telemetry::clock::wall())
}

impl Recorder {
    pub(super) async fn load(store: &DynStore) -> Result<Self, StoreError> {
        let mut state = State {
            pages: MEMBERS.scan(store, "").collect().await?,
            ..State::default()
        };
        let mut rows = LOGS.scan(store, "");
        while let Some((name, StoredLog { log, cursor })) = rows.next().await? {
            state.cursors.extend(cursor.map(|it| (name.clone(), it)));
            state.logs.insert(name, log);
        }
        Ok(Self {
            gaps: GapRecorder::load(store).await?,
            state: Mutex::new(state),
            updated_at: Mutex::default(),
        })
    }

    /// Records until it is aborted. Unstored changes are retried with the next tick.
    pub(super) async fn run(&self, sources: &Sources) {
        // A slow store is no gap, so the ticks do not wait for it.
        let tick = async {
            loop {
                self.gaps.tick(&sources.status);
                tokio::time::sleep(TICK).await;
            }
        };
        let record = async {
            let mut was_ok = true;
            for tick in (0..GAP_TICKS).cycle() {
                let updated = self.update(sources).await;
                let stored = self.store(&sources.store, tick == 0).await;
                let result = updated.and(stored);
                if let Some(error) = result.as_ref().err().filter(|_| was_ok) {
                    tracing::warn!(%error, "cannot record the history of status pages; retrying");
                }
                was_ok = result.is_ok();
                tokio::time::sleep(TICK).await;
            }
        };
        tokio::join!(tick, record);
    }

    /// Replaces the periods that the monitors' logs omit.
    pub(super) async fn set_false_alarms(&self, periods: Vec<(String, Range<Ms>)>) {
        let logs = &mut self.state.lock().await.logs;
        logs.values_mut().for_each(|it| it.false_alarms.clear());
        for (name, period) in periods {
            if let Some(log) = logs.get_mut(&name) {
                log.false_alarms.push(period);
            }
        }
    }

    /// Returns the log of a monitor that is, or was, on a page, unless it is still to be filled.
    pub(super) async fn log(&self, monitor: &str) -> Option<Log> {
        let state = self.state.lock().await;
        if !state.cursors.contains_key(monitor) && !state.read_at.contains_key(monitor) {
            return None;
        }
        state.logs.get(monitor).cloned()
    }

    /// Calls `read` with the present view of a page.
    pub(super) async fn view<T>(&self, page: &Spec, now: Ms, read: impl FnOnce(View) -> T) -> T {
        let state = self.state.lock().await;
        let gaps = self.gaps.current();
        read(View {
            spec: &page.spec,
            members: state.pages.get(&page.name).unwrap_or(&Members::default()),
            logs: &state.logs,
            gaps: &gaps,
            now,
        })
    }

    /// Applies the present specs, transitions and verdicts, unless that has just been done. The specs
    /// and verdicts are applied even if the store cannot be read.
    pub(super) async fn update(&self, sources: &Sources) -> Result<(), StoreError> {
        let mut updated_at = self.updated_at.lock().await;
        let mut state = self.state.lock().await;
        let is_edited = state.apply_specs(&sources.resources, sources.rollups.reference_ms());
        if !is_edited && updated_at.is_some_and(|at| at.elapsed() < TICK / 2) {
            return Ok(());
        }
        *updated_at = Some(Instant::now());
        let (gaps, now) = self.gaps.tick(&sources.status);
        state.apply_steps(&gaps.steps, now);
        let head = *sources.store.feed_head().borrow();
        let summaries = sources.status.summaries();
        let behind = state.apply_verdicts(head, summaries, &sources.access);
        drop(state);
        for (name, read_at) in behind {
            let cursor = self.state.lock().await.cursors.get(&name).copied();
            let (new, is_continued) = read_after(&sources.store, &name, cursor).await?;
            let mut state = self.state.lock().await;
            let (gaps, now) = self.gaps.tick(&sources.status);
            state.apply_transitions(&name, new, is_continued, &gaps.steps, now);
            state.apply_verdict(summaries, &sources.access, &name);
            state.read_at.insert(name, read_at);
            drop(state);
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Stores the changes.
    async fn store(&self, store: &DynStore, with_gaps: bool) -> Result<(), StoreError> {
        self.gaps.store(store, with_gaps).await?;
        loop {
            let (mut state, mut transaction) = (self.state.lock().await, Transaction::new());
            let pages = std::mem::take(&mut state.unstored_pages);
            let logs = std::iter::from_fn(|| state.unstored_logs.pop_first());
            let logs: Vec<String> = logs.take(BATCH_SIZE).collect();
            for name in &pages {
                transaction = MEMBERS.write(transaction, name, state.pages.get(name))?;
            }
            for name in &logs {
                let cursor = state.cursors.get(name).copied();
                let row = state.logs.get(name).cloned();
                let row = row.map(|log| StoredLog { log, cursor });
                transaction = LOGS.write(transaction, name, row.as_ref())?;
            }
            drop(state);
            if transaction.is_empty() {
                return Ok(());
            }
            if let Err(error) = store.commit(transaction).await {
                let mut state = self.state.lock().await;
                state.unstored_pages.extend(pages);
                state.unstored_logs.extend(logs);
                return Err(error);
            }
        }
    }
}

impl State {
    /// Updates the members, and keeps a log for each. Returns `false` if no resource has changed.
    fn apply_specs(&mut self, resources: &Resources, trusted: Ms) -> bool {
        let unreadable = resources.unreadable(resource::Kind::StatusPage);
        let resources = resources.snapshot();
        if (self.resources.as_ref()).is_some_and(|known| Arc::ptr_eq(known, &resources)) {
            return false;
        }
        let specs = &resources.status_pages;
        let deleted = self.pages.extract_if(.., |name, _| {
            !specs.contains_key(name) && !unreadable.contains(name)
        });
        self.unstored_pages.extend(deleted.map(|(name, _)| name));
        for (name, page) in specs {
            let members = self.pages.entry(name.clone()).or_default();
            if members.handle_spec(&page.spec, now(), trusted) {
                self.unstored_pages.insert(name.clone());
            }
        }
        let needed: BTreeSet<&str> = self.pages.values().flat_map(Members::monitors).collect();
        for (name, _) in self.logs.extract_if(.., |it, _| !needed.contains(&**it)) {
            self.cursors.remove(&name);
            self.read_at.remove(&name);
            self.unstored_logs.insert(name);
        }
        for name in needed {
            self.logs.entry(name.to_owned()).or_default();
        }
        self.resources = Some(resources);
        true
    }

    /// Applies every monitor's verdict. Returns the monitors that may have unread transitions, each
    /// with its next value of `read_at`.
    fn apply_verdicts(
        &mut self,
        head: FeedPosition,
        summaries: &Summaries,
        access: &AccessHistories,
    ) -> Vec<(String, (FeedPosition, Ms))> {
        let names: Vec<String> = self.logs.keys().cloned().collect();
        let behind = names.into_iter().filter_map(|name| {
            let read_at = (head, self.apply_verdict(summaries, access, &name)?);
            (self.read_at.get(&name) != Some(&read_at)).then_some((name, read_at))
        });
        behind.collect()
    }

    /// Applies a monitor's verdict or absence. Returns the verdict's start if the log may be behind.
    fn apply_verdict(
        &mut self,
        summaries: &Summaries,
        access: &AccessHistories,
        name: &str,
    ) -> Option<Ms> {
        let log = self.logs.get_mut(name)?;
        let row = summaries.get(name);
        let current = row.as_ref().filter(|row| !row.is_stale);
        let current = current.map(|row| (row.summary.verdict, row.summary.since));
        let is_changed = match &row {
            Some(_) => {
                let has_news = access
                    .read()
                    .get(name)
                    .is_some_and(|it| log.handle_access(it));
                log.handle_verdict(current, now()) || has_news
            }
            None => log.handle_deletion(now()),
        };
        if is_changed {
            self.unstored_logs.insert(name.to_owned());
        }

        let Some((verdict, since)) = current else {
            // The stored transitions are valid without a present verdict. A new log needs them.
            let is_unread = !self.read_at.contains_key(name);
            return is_unread.then_some(row?.summary.since);
        };
        log.may_be_behind(verdict, since).then_some(since)
    }

    fn apply_steps(&mut self, steps: &ClockSteps, now: Ms) {
        for (name, log) in &mut self.logs {
            if log.handle_transitions(&[], steps, now) {
                self.unstored_logs.insert(name.clone());
            }
        }
    }

    fn apply_transitions(
        &mut self,
        name: &str,
        new: Vec<(u64, Transition)>,
        is_continued: bool,
        steps: &ClockSteps,
        now: Ms,
    ) {
        let Some(log) = self.logs.get_mut(name) else {
            return;
        };
        if !is_continued {
            // The monitor was deleted and created again since the last update.
            log.handle_deletion(new.first().map_or(now, |(_, first)| first.at));
            self.cursors.remove(name);
        }

        if let Some((number, last)) = new.last() {
            self.cursors.insert(name.to_owned(), (*number, last.at));
        }
        let new = Vec::from_iter(new.into_iter().map(|(_, transition)| transition));
        if log.handle_transitions(&new, steps, now) || !is_continued {
            self.unstored_logs.insert(name.to_owned());
        }
    }
}

/// Returns a monitor's transitions after `cursor`, oldest first, and whether they continue from it.
async fn read_after(
    store: &DynStore,
    name: &str,
    cursor: Option<Cursor>,
) -> Result<(Vec<(u64, Transition)>, bool), StoreError> {
    let monitor: MonitorId = name.parse().map_err(StoreError::permanent)?;
    let mut limit = cursor.map_or(MAX_TRANSITIONS, |_| 2);
    loop {
        let rows = store.transitions(&monitor, limit).await?;
        let is_all = rows.len() < limit || limit == MAX_TRANSITIONS;
        let decoded = rows.iter().filter_map(|(number, row)| {
            Some((*number, transitions::decode(&monitor, *number, row)?))
        });
        let mut stored: Vec<_> = decoded.collect();
        let is_known = |(number, it): &(u64, Transition)| Some((*number, it.at)) == cursor;
        let known = stored.iter().position(is_known);
        if known.is_some() || is_all {
            stored.truncate(known.unwrap_or(usize::MAX));
            stored.reverse();
            return Ok((stored, known.is_some() || cursor.is_none()));
        }
        limit = (limit * READ_GROWTH).min(MAX_TRANSITIONS);
    }
}

#[cfg(test)]
mod tests {
    use model::{Monitor, MonitorSpec};

    use super::*;

    /// A verdict is stale after a start, and while its shard has no owner.
    #[test]
    fn a_new_log_is_read_once_although_its_verdict_is_stale() {
        let monitor = Monitor {
            id: "docs".parse().unwrap(),
            generation: 1,
            spec: MonitorSpec::new("https://mcp.example.com/mcp".parse().unwrap()),
        };
        let (summaries, access) = (Summaries::default(), AccessHistories::default());
        summaries.declare(&monitor, 1);
        let mut state = State::default();
        state.logs.insert("docs".to_owned(), Log::default());

        let behind = state.apply_verdicts(5, &summaries, &access);
        assert_eq!(behind.len(), 1);

        state.read_at.extend(behind);
        assert_eq!(state.apply_verdicts(6, &summaries, &access), []);
    }
}
