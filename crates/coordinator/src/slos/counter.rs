//! The task that counts stored evidence.
//!
//! The counts and the watermark are written in one transaction, so each stored probe is counted
//! exactly once, whenever it arrives and whenever the coordinator stops.

mod definitions;
mod recount;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use alerting::{MAX_LEAD_IN, has_led_to_outage};
use slo::Period;
use store::{EntryValue, EvidenceKey, History as _, Store as _, StoreError, Transaction};
use tokio::time::Instant;
use verdict::Ms;

use super::periods::Periods;
use super::scan::{DatedProbe, EvidenceRange, scan};
use super::storage::{self, Watermark};
use super::tally::{Selection, Tally};
use super::votes::VoteHistory;
use super::{Slos, now_ms};
use crate::record::annotations::{REVISIONS, Revision};

/// How often new evidence is counted.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Evidence is counted this long after it was stored, so that the self-tests of failed probes have
/// arrived.
const SETTLE_DELAY: Duration = Duration::from_secs(9);
/// Number of earlier hours that each scan includes. Evidence is timestamped before it is written,
/// and the wall clock can be set back.
const RESCAN_HOURS: u32 = 2;
/// Maximum number of bad probes that are remembered in case an outage is declared.
const MAX_RECENT: usize = 100_000;

/// Counts stored evidence. It is the only writer of the state in [`Slos`].
#[derive(Debug)]
pub(crate) struct Counter {
    slos: Arc<Slos>,
    votes: VoteHistory,
    /// Recent durable positions, oldest first.
    unsettled: VecDeque<(Instant, Watermark)>,
    /// Bad probes of the last [`MAX_LEAD_IN`] that were counted outside an outage.
    recent: Vec<DatedProbe>,
    /// Changes that are in memory but not yet in the store.
    writes: Vec<EntryValue>,
    /// The version of the monitors' labels from which the SLOs' monitors were selected.
    labels_version: Option<u64>,
    /// The monitors of all SLOs. `None` if they have changed.
    selection: Option<Arc<Selection>>,
    /// The recounts that are in progress.
    run: Option<recount::Run>,
}

impl Counter {
    pub(crate) fn new(slos: Arc<Slos>) -> Self {
        let votes = std::mem::take(&mut slos.state.lock().stored_votes);
        let writes = std::mem::take(&mut slos.state.lock().upgrades);
        Self {
            slos,
            votes,
            unsettled: VecDeque::new(),
            recent: Vec::new(),
            writes,
            labels_version: None,
            selection: None,
            run: None,
        }
    }

    /// Counts evidence until the task is aborted.
    pub(crate) async fn run(mut self) {
        let mut changes = self.slos.sources.resources.subscribe();
        loop {
            let next = Instant::now() + POLL_INTERVAL;
            if let Err(error) = self.pass(next).await {
                tracing::error!(%error, "cannot update the SLOs; retrying");
            }
            tokio::select! {
                () = tokio::time::sleep_until(next) => {}
                Ok(()) = changes.changed() => {}
            }
        }
    }

    /// Counts new evidence, and then continues the recounts by at least one step, until `deadline`.
    async fn pass(&mut self, deadline: Instant) -> Result<(), StoreError> {
        // Changes from a failed pass are stored first, so that they cannot accumulate.
        self.commit().await?;
        let status = &self.slos.sources.status;
        for agent in self.votes.update(status, status.now()) {
            let changes = self.votes.agents.get(&agent);
            self.writes.push(storage::votes(&agent, changes));
        }
        self.refresh_definitions().await?;
        self.record_terms();
        // The record decides the exclusions.
        if !self.slos.sources.record.has_started() {
            return self.commit().await;
        }
        self.plan_revisions().await?;
        if let Some(through) = self.settled() {
            self.count_new(through).await?;
            self.revise_failures().await?;
        }
        self.commit().await?;
        while self.continue_recounts().await? {
            self.commit().await?;
            if Instant::now() >= deadline {
                break;
            }
        }
        self.writes.extend(self.slos.evaluate_alerts(now_ms()));
        self.commit().await
    }

    /// Plans to count the periods again that the record has revised.
    async fn plan_revisions(&mut self) -> Result<(), StoreError> {
        let sources = &self.slos.sources;
        let revisions: Vec<(String, Revision)> =
            REVISIONS.scan(&sources.store, "").collect().await?;
        if revisions.is_empty() {
            return Ok(());
        }
        sources.record.reload_annotations().await?;
        for (id, revision) in revisions {
            self.slos.count_again(&revision.monitor, &revision.period);
            self.writes
                .extend(REVISIONS.delete(Transaction::new(), id).writes);
        }
        Ok(())
    }

    /// Notes the durable position, and returns the newest one that can be counted.
    fn settled(&mut self) -> Option<Watermark> {
        let sources = &self.slos.sources;
        let now = Instant::now();
        let latest = self.unsettled.back();
        if latest.is_none_or(|(at, _)| now - *at >= POLL_INTERVAL / 2) {
            let position = *sources.store.durable().borrow();
            let at = now_ms();
            self.unsettled.push_back((now, Watermark { position, at }));
        }
        let is_settled = |(at, _): &(Instant, Watermark)| now - *at >= SETTLE_DELAY;
        let count = self.unsettled.partition_point(is_settled);
        let (at, through) = self.unsettled.drain(..count).next_back()?;
        // The transitions up to that time must be stored, because they decide the exclusions.
        let at = sources.status.clock().wall_at(at.into_std());
        (sources.status.stored_before() > at).then_some(through)
    }

    /// Counts the evidence between the watermark and `through`.
    async fn count_new(&mut self, through: Watermark) -> Result<(), StoreError> {
        let (mut tally, from) = {
            let state = self.slos.state.lock();
            (Tally::new(state.slos.iter()), state.watermark)
        };
        let sources = &self.slos.sources;
        let selection = match self.selection.clone() {
            Some(selection) => selection,
            None => tally.selection().await?,
        };
        self.selection = Some(Arc::clone(&selection));
        let now = now_ms();
        let oldest_recent = now.saturating_sub(MAX_LEAD_IN);
        let capacity = MAX_RECENT.saturating_sub(self.recent.len());
        let mut recent = Vec::new();
        let mut visit = |dated: DatedProbe| {
            let is_bad = tally.count(&selection, &dated, |_| true);
            let is_recent = dated.at >= oldest_recent && recent.len() < capacity;
            if is_bad && is_recent && dated.probe.period != Period::PagedOutage {
                recent.push(dated);
            }
        };
        if through.position > from.position && !selection.shards.is_empty() {
            for hours in self.hours_between(from.at, now).await? {
                let range = EvidenceRange {
                    hours,
                    after: from.position,
                    through: through.position,
                };
                scan(sources, &self.votes, &selection, &range, &mut visit).await?;
            }
        }
        self.recent.extend(recent);
        // The first failures of an outage can be counted before it is declared.
        self.recent.retain(|dated| {
            let current = sources.status.summaries().get(&dated.monitor);
            let is_paged = current
                .map(|row| row.summary)
                .is_some_and(|it| has_led_to_outage(dated.at, it.verdict, it.since, it.lead_in));
            if is_paged {
                tally.mark_paged(&selection, dated);
            }
            !is_paged && dated.at >= oldest_recent
        });
        let mut state = self.slos.state.lock();
        self.writes.extend(tally.apply(&mut state.slos));
        state.watermark = Watermark {
            position: through.position.max(from.position),
            at: through.at,
        };
        Ok(())
    }

    /// Excludes the counted failures that have since led to a regional verdict.
    async fn revise_failures(&mut self) -> Result<(), StoreError> {
        let monitors: Vec<(String, Ms)> = {
            let state = self.slos.state.lock();
            let slos = state.slos.values();
            slos.flat_map(|slo| slo.failures.oldest()).collect()
        };

        let periods = Periods::after_failures(&self.slos.sources, monitors).await?;

        let mut state = self.slos.state.lock();
        let stored_at = state.watermark.at;
        for (name, slo) in &mut state.slos {
            let changed = slo.failures.revise(&periods, stored_at, &mut slo.series);
            let store = |key| storage::bucket(name, key, slo.series.bucket(key));
            self.writes.extend(changed.into_iter().map(store));
        }
        Ok(())
    }

    /// Returns disjoint ranges of the hours in which evidence can have arrived since `from`.
    async fn hours_between(
        &self,
        from: Ms,
        now: Ms,
    ) -> Result<Vec<std::ops::RangeInclusive<u32>>, StoreError> {
        let (from, now) = (EvidenceKey::hour_of(from), EvidenceKey::hour_of(now));
        let first_recent = now.saturating_sub(RESCAN_HOURS);
        let recent = first_recent..=now;
        let mut ranges = vec![recent];
        if from.abs_diff(now) > 1 || from > now {
            // After downtime or a clock jump, the other hours are read only if they have evidence.
            let stored = self.slos.sources.store.evidence_bytes().await?.into_iter();
            let mut hours: Vec<u32> = stored.map(|(hour, _)| hour).collect();
            hours.extend([from, from.saturating_add(1)]);
            hours.sort_unstable();
            hours.dedup();
            hours.retain(|hour| hour + RESCAN_HOURS >= from && !ranges[0].contains(hour));
            ranges.extend(hours.into_iter().map(|hour| hour..=hour));
        }
        Ok(ranges)
    }

    /// Stores the pending changes with the watermark. It is safe to call again after an error,
    /// because the writes hold totals instead of increments.
    async fn commit(&mut self) -> Result<(), StoreError> {
        for (name, slo) in &mut self.slos.state.lock().slos {
            if std::mem::take(&mut slo.is_past_unstored) {
                self.writes.push(storage::past(name, Some(slo)));
            }
            for (monitor, failures) in slo.failures.take_unstored() {
                let write = storage::failures(name, slo.head.incarnation, &monitor, failures);
                self.writes.push(write);
            }
        }
        if self.writes.is_empty() {
            return Ok(());
        }
        let mut transaction = Transaction::new();
        transaction.writes.clone_from(&self.writes);
        let watermark = self.slos.state.lock().watermark;
        transaction.writes.push(storage::watermark(watermark));
        // A transaction without preconditions has no conflicts.
        let _ = self.slos.sources.store.commit(transaction).await?;
        self.writes.clear();
        Ok(())
    }
}
