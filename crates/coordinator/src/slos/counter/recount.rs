//! Counts the periods again that each SLO's [`Past`] lists.
//!
//! The new counts are collected in memory, while live counting continues. One transaction then
//! replaces the buckets and removes the period from the list. After an error or a restart, the period
//! is therefore counted from its beginning, and no probe is lost or repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use slo::{Buckets, Past, Recount, Series};
use store::{EvidenceKey, History as _, StoreError};

use super::Counter;
use crate::slos::estimate::Estimator;
use crate::slos::periods::Periods;
use crate::slos::scan::{DatedProbe, EvidenceRange, scan};
use crate::slos::storage::{self, Watermark};
use crate::slos::tally::{Selection, Tally};
use crate::slos::{Tracked, now_ms};

const HOUR: u64 = 3600;

/// The first recount of each SLO that has one. They share their reads.
#[derive(Debug)]
pub(super) struct Run {
    jobs: BTreeMap<String, Job>,
    /// The counts from raw probes, by SLO.
    counted: BTreeMap<String, Tracked>,
    selection: Arc<Selection>,
    /// The evidence up to here is read by hour. The rest is read in the last step.
    start: Watermark,
    /// The hours of evidence that remain to be read.
    hours: BTreeSet<u32>,
    /// Probes that started before this second may have expired.
    raw_since: u64,
    /// The monitors whose rollups remain to be read.
    monitors: BTreeSet<String>,
}

#[derive(Debug)]
struct Job {
    recount: Recount,
    past: Past,
    /// See [`Past::criteria_since`]. An edit during the run does not change it.
    first_day: u64,
    /// The counts from rollups.
    estimated: Series,
}

impl Job {
    /// Returns the next job of an SLO, and an empty SLO in which to count its probes.
    fn next(slo: &Tracked) -> Option<(Self, Tracked)> {
        let recount = slo.past.next_recount()?.clone();
        let mut counted = Tracked::default();
        counted.head.incarnation = slo.head.incarnation;
        counted.head.rules.criteria = match slo.past.terms_before(month_end(&recount)) {
            Some(terms) if recount.buckets == Buckets::Days => terms.criteria,
            Some(_) | None => slo.head.rules.criteria,
        };
        counted.monitors = monitors(&slo.past, &recount);
        let job = Self {
            recount,
            past: slo.past.clone(),
            first_day: slo.past.criteria_since(),
            estimated: Series::default(),
        };
        Some((job, counted))
    }

    /// Returns whether a probe is in the period, and arrived while its monitor was selected.
    fn includes(&self, dated: &DatedProbe) -> bool {
        let arrival = dated.timing.received_at..dated.timing.received_at + 1;
        self.recount.time.contains(&dated.timing.at) && self.past.selected(&dated.monitor, &arrival)
    }
}

fn month_end(recount: &Recount) -> u64 {
    slo::Month::containing(recount.time.start).seconds().end
}

fn monitors(past: &Past, recount: &Recount) -> Arc<[String]> {
    past.monitors_since(recount.time.start).cloned().collect()
}

impl Counter {
    /// Reads one hour of evidence or the rollups of one monitor, or completes the run. Returns
    /// `false` if nothing must be counted again.
    pub(super) async fn continue_recounts(&mut self) -> Result<bool, StoreError> {
        let Some(mut run) = self.run.take() else {
            self.run = self.start_run().await?;
            return Ok(self.run.is_some());
        };

        // The oldest hour is the next to expire.
        if let Some(hour) = run.hours.pop_first() {
            let range = EvidenceRange {
                hours: hour..=hour,
                after: 0,
                through: run.start.position,
            };
            self.count_evidence(&mut run, &range).await?;
        } else if let Some(monitor) = run.monitors.pop_first() {
            self.count_rollups(&mut run, &monitor).await?;
        } else {
            self.catch_up(&mut run).await?;
            self.replace_buckets(run);
            return Ok(true);
        }
        self.run = Some(run);
        Ok(true)
    }

    async fn start_run(&self) -> Result<Option<Run>, StoreError> {
        let (mut jobs, mut counted) = (BTreeMap::new(), BTreeMap::new());
        for (name, slo) in &self.slos.state.lock().slos {
            if let Some((job, empty)) = Job::next(slo) {
                jobs.insert(name.clone(), job);
                counted.insert(name.clone(), empty);
            }
        }
        if jobs.is_empty() {
            return Ok(None);
        }

        let stored = self.slos.sources.store.evidence_bytes().await?.into_iter();
        // The store's list of hours can lack the last few minutes.
        let now = EvidenceKey::hour_of(now_ms());
        let latest = [now.saturating_sub(1), now];
        let mut hours: BTreeSet<u32> = stored.map(|(hour, _)| hour).chain(latest).collect();
        let raw_since = hours.first().map_or(0, |hour| u64::from(*hour) * HOUR);
        // A result can arrive in any hour after its probe.
        hours.retain(|hour| {
            let mut periods = jobs.values().map(|job| &job.recount.time);
            periods.any(|time| time.end > raw_since && time.start <= u64::from(*hour) * HOUR)
        });

        let monitors = counted
            .values()
            .flat_map(|slo| slo.monitors.iter().cloned());
        let monitors = monitors.collect();
        let selection = Tally::new(counted.iter()).selection().await?;
        Ok(Some(Run {
            jobs,
            counted,
            selection,
            start: self.slos.state.lock().watermark,
            hours,
            raw_since,
            monitors,
        }))
    }

    async fn count_evidence(&self, run: &mut Run, range: &EvidenceRange) -> Result<(), StoreError> {
        let sources = &self.slos.sources;
        let mut tally = Tally::new(run.counted.iter());
        let mut visit = |dated: DatedProbe| {
            tally.count(&run.selection, &dated, |slo| run.jobs[slo].includes(&dated));
        };
        scan(sources, &self.votes, &run.selection, range, &mut visit).await?;
        // Nothing is stored before the run is complete.
        tally.apply(&mut run.counted);

        let failures = run.counted.values().flat_map(|slo| slo.failures.oldest());
        let failures = failures.collect();
        let periods = Periods::after_failures(sources, failures).await?;
        let stored_at = self.slos.state.lock().watermark.at;
        for slo in run.counted.values_mut() {
            slo.failures.revise(&periods, stored_at, &mut slo.series);
            // This also forgets the monitors that have no failures left.
            slo.failures.take_unstored();
        }
        Ok(())
    }

    async fn count_rollups(&self, run: &mut Run, monitor: &str) -> Result<(), StoreError> {
        let mut estimator = Estimator::new(&self.slos.sources, monitor)?;
        for (name, job) in &mut run.jobs {
            let time = job.recount.time.start..job.recount.time.end.min(run.raw_since);
            if time.is_empty() || !job.past.selected(monitor, &time) {
                continue;
            }
            let criteria = run.counted[name].head.rules.criteria;
            for (hour, counts) in estimator.hours(criteria, time).await? {
                if job.past.selected(monitor, &(hour..hour + HOUR)) {
                    job.estimated.add(hour, &counts);
                }
            }
        }
        // The embedded store never suspends the task.
        tokio::task::yield_now().await;
        Ok(())
    }

    /// Adds the evidence that was counted live during the run.
    async fn catch_up(&self, run: &mut Run) -> Result<(), StoreError> {
        let through = self.slos.state.lock().watermark.position;
        if through <= run.start.position {
            return Ok(());
        }

        // The SLOs may have selected further monitors meanwhile.
        for (name, slo) in &self.slos.state.lock().slos {
            if let (Some(job), Some(counted)) = (run.jobs.get_mut(name), run.counted.get_mut(name))
            {
                job.past.clone_from(&slo.past);
                counted.monitors = monitors(&job.past, &job.recount);
            }
        }
        run.selection = Tally::new(run.counted.iter()).selection().await?;
        for hours in self.hours_between(run.start.at, now_ms()).await? {
            let after = run.start.position;
            let range = EvidenceRange {
                hours,
                after,
                through,
            };
            self.count_evidence(run, &range).await?;
        }
        Ok(())
    }

    fn replace_buckets(&mut self, run: Run) {
        let mut state = self.slos.state.lock();
        for ((name, job), counted) in run.jobs.into_iter().zip(run.counted.into_values()) {
            let slo = state.slos.get_mut(&name);
            let Some(slo) = slo.filter(|slo| slo.head.incarnation == counted.head.incarnation)
            else {
                continue;
            };

            let recount = job.recount;
            let changed = recount.apply(
                &mut slo.series,
                counted.series,
                job.estimated,
                job.first_day,
            );
            let store = |key| storage::bucket(&name, key, slo.series.bucket(key));
            self.writes.extend(changed.into_iter().map(store));
            if recount.buckets == Buckets::Window {
                slo.failures.replace(&recount.time, counted.failures);
            }
            slo.past.finish_recount();
            slo.is_past_unstored = true;
        }
    }
}
