//! Measures the time for which late results have arrived, and the shares of faults.
//!
//! This runs apart from ingestion and evaluation, so it never delays a verdict. Its work is stored: a
//! note of a backlog, or a log's mark, is removed only after the measurement has been written.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use model::MonitorId;
use record::{Measurement, Quorum, Timeline, measure, whole_slices};
use store::{Store as _, StoreError, Transaction};
use tokio::time::Instant;
use verdict::Ms;

use super::annotations::revise;
use super::follower::Change;
use super::past_outages::{self, Agents, PAST_OUTAGES, PastOutages};
use super::rows::UNMEASURED;
use super::{Audience, History, Record, now, probes};
use crate::base::clock::duration_ms;
use crate::status::backlogs::{BACKLOGS, Backlog};

const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Minimum time between two measurements of the faults that continue.
const FAULT_INTERVAL: Duration = Duration::from_secs(20);
/// The next measurement of faults waits this many times as long as the last one took, so that they use
/// about 2% of a core.
const FAULT_BACKOFF: u32 = 50;
/// A backlog is measured once no late result has arrived for this long, because other agents follow.
const BACKLOG_WAIT: Ms = 8000;
/// The wait ends after this long, even if late results still arrive.
const MAX_BACKLOG_WAIT: Ms = 120_000;
/// The latest probes are left out, because their self-tests have not arrived.
const SELF_TEST_DELAY: Ms = 10_000;
/// A probe that arrives later than this is a backlog.
const RESULT_DELAY: Ms = 150_000;
/// After this many intervals, a run of failures is known to be an outage or not.
const SETTLING_INTERVALS: Ms = 4;
/// Probes are read for this many intervals around a period, because runs of failures begin outside it.
const CONTEXT_INTERVALS: Ms = 8;
/// Assumed for a monitor that no longer exists.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(60);

/// What is to be measured in one shard.
#[derive(Debug, Default)]
struct Work {
    /// When its first unmeasured backlog arrived.
    backlog_since: Option<Ms>,
    faults: BTreeMap<String, Range<Ms>>,
}

/// The measurements that replace those of a period.
struct Measured {
    period: Range<Ms>,
    measurements: Vec<Measurement>,
    settled: Ms,
    /// Whether it has filled recent time with failures, whose next probes can still make them an outage.
    is_provisional: bool,
}

impl Change for Measured {
    fn reach(&self) -> Ms {
        self.period.start
    }

    fn apply(&self, _: &Record, history: &mut History) {
        history
            .log
            .handle_measurements(&self.period, &self.measurements, self.settled);
        if self.is_provisional {
            history.log.require_measurement(self.settled);
        }
    }
}

/// A monitor that is about to be measured.
struct Job {
    history: History,
    agents: Agents,
    interval: Ms,
    period: Range<Ms>,
    verdicts: Timeline,
    quorum: Quorum,
    /// The time of the probes that it needs, if any.
    probes: Option<Range<Ms>>,
}

impl Record {
    /// Measures until it is aborted.
    pub(super) async fn keep_measuring(&self) {
        let (mut faults_due, mut was_ok) = (Instant::now(), true);
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if !self.has_started() || !self.sources.status.is_loaded() {
                continue;
            }
            let started = Instant::now();
            let with_faults = started >= faults_due;
            let result = self.measure_all(with_faults).await;
            if with_faults {
                faults_due = started
                    + (started.elapsed() * FAULT_BACKOFF)
                        .clamp(FAULT_INTERVAL, 30 * FAULT_INTERVAL);
            }
            if let Some(error) = result.as_ref().err().filter(|_| was_ok) {
                tracing::warn!(%error, "cannot add stored results to the history of monitors; retrying");
            }
            was_ok = result.is_ok();
        }
    }

    async fn measure_all(&self, with_faults: bool) -> Result<(), StoreError> {
        let (store, now) = (&self.sources.store, now());
        let mut backlogs: Vec<(String, Backlog)> = BACKLOGS.scan(store, "").collect().await?;
        let ages = || {
            backlogs
                .iter()
                .map(|(_, backlog)| now.abs_diff(backlog.noted_at))
        };
        if ages().any(|age| age < BACKLOG_WAIT) && ages().all(|age| age < MAX_BACKLOG_WAIT) {
            backlogs.clear();
        }

        let mut shards = BTreeMap::<u16, Work>::new();
        for (shard, arrived_at) in backlogs.iter().flat_map(|(_, backlog)| &backlog.shards) {
            let since = shards
                .entry(*shard)
                .or_default()
                .backlog_since
                .get_or_insert(*arrived_at);
            *since = (*since).min(*arrived_at);
        }
        let mut unmeasured = UNMEASURED.scan(store, "");
        while with_faults && let Some((name, since)) = unmeasured.next().await? {
            if let Ok(monitor) = name.parse::<MonitorId>() {
                shards
                    .entry(monitor.shard())
                    .or_default()
                    .faults
                    .insert(name, since..now);
            }
        }

        for (shard, work) in shards {
            match self.measure_shard(shard, work).await {
                Err(error) if !error.is_retryable() => {
                    tracing::error!(%error, shard, "cannot read stored results; they will be missing from uptime");
                }
                result => result?,
            }
        }
        let done = backlogs
            .into_iter()
            .fold(Transaction::new(), |done, (id, _)| {
                BACKLOGS.delete(done, id)
            });
        self.commit(done, std::iter::empty()).await
    }

    async fn measure_shard(&self, shard: u16, work: Work) -> Result<(), StoreError> {
        let mut periods = work.faults;
        if let Some(since) = work.backlog_since {
            for (name, late) in probes::late_periods(&self.sources, shard, since).await? {
                // The probes around a backlog cover its edges.
                let margin = 3 * self.interval(&name) + SELF_TEST_DELAY;
                let late = late.start.saturating_sub(margin)..late.end + margin;
                let period = periods.entry(name).or_insert_with(|| late.clone());
                *period = period.start.min(late.start)..period.end.max(late.end);
            }
        }

        let (mut jobs, now) = (Vec::new(), now());
        for (name, period) in periods {
            if let Ok(monitor) = name.parse() {
                jobs.extend(self.prepare(monitor, &period, now).await?);
            }
        }
        let wanted = jobs
            .iter()
            .filter_map(|job| Some((job.history.monitor.as_str(), job.probes.clone()?)));
        let mut found = probes::read(&self.sources, shard, &wanted.collect()).await?;

        let (mut changes, mut transaction) = (Vec::new(), Transaction::new());
        for job in jobs {
            let probes = found
                .remove(job.history.monitor.as_str())
                .unwrap_or_default();
            // A backlog of days takes too long for a worker that also evaluates verdicts.
            let measuring = tokio::task::spawn_blocking(move || {
                let borrowed = Vec::from_iter(probes.iter().map(probes::StoredProbe::borrowed));
                let measurements = measure(&job.verdicts, &borrowed, job.quorum, &job.period);
                let settled =
                    now.saturating_sub(RESULT_DELAY.max(SETTLING_INTERVALS * job.interval));
                let mut recent = probes.iter().filter(|probe| probe.borrowed().at > settled);
                let measured = Measured {
                    is_provisional: measurements.iter().any(|it| it.fills_after(settled))
                        && recent.any(|probe| probe.failure.is_some()),
                    measurements,
                    period: job.period.clone(),
                    settled,
                };
                (job, probes, measured)
            });
            let (mut job, probes, measured) = measuring.await.map_err(StoreError::permanent)?;

            let before = self.timeline_of(&job.history, Audience::Unrestricted);
            measured.apply(self, &mut job.history);
            let timeline = self.timeline_of(&job.history, Audience::Unrestricted);
            let outages = past_outages::find(&timeline, &job.period, &probes, job.agents, now);
            let monitor = job.history.monitor;
            // SLOs have counted the probes without knowing which outages were only regional.
            if timeline.outages(&job.period) != before.outages(&job.period) {
                transaction = revise(transaction, monitor.as_str(), job.period)?;
            }
            if !outages.is_empty() {
                let row = PastOutages {
                    monitor: monitor.to_string(),
                    outages,
                };
                transaction = PAST_OUTAGES.put(transaction, format!("{monitor} {now}"), &row)?;
            }
            changes.push((monitor, measured));
        }
        self.change(&changes, transaction).await
    }

    fn interval(&self, monitor: &str) -> Ms {
        let interval = monitor
            .parse()
            .ok()
            .and_then(|id| self.sources.budgets.interval(&id));
        duration_ms(interval.unwrap_or(DEFAULT_INTERVAL))
    }

    /// Returns `None` if a monitor had a verdict without a fault throughout the period.
    async fn prepare(
        &self,
        monitor: MonitorId,
        period: &Range<Ms>,
        now: Ms,
    ) -> Result<Option<Job>, StoreError> {
        let mut period = whole_slices(period);
        period.end = period.end.min(now.saturating_sub(SELF_TEST_DELAY));
        let history = self.history(&monitor, &period).await?;
        // The other agents' probes of an earlier measurement may have expired.
        let oldest_probe = self.sources.rollups.evidence_cutoff();
        if history.log.is_measured(&(period.start..oldest_probe)) {
            period.start = oldest_probe;
        }

        let verdicts = self.with_context(&history, Timeline::of_verdicts);
        let measurable = verdicts.measurable(&period);
        if period.is_empty()
            || measurable.is_none() && history.log.head().unmeasured_since().is_none()
        {
            return Ok(None);
        }

        let policy = self
            .sources
            .store
            .monitor(&monitor)
            .await?
            .map(|it| it.spec.policy);
        let policy = policy.unwrap_or_default();
        let row = self.sources.status.summaries().get(monitor.as_str());
        let agents = Agents {
            quorum: row.as_ref().map_or(0, |row| row.summary.quorum).max(2),
            independent: row.map_or(0, |row| row.summary.independent),
        };
        let interval = self.interval(monitor.as_str());
        let context = CONTEXT_INTERVALS * interval;
        Ok(Some(Job {
            probes: measurable.map(|it| it.start.saturating_sub(context)..it.end + context),
            quorum: Quorum {
                agents: agents.quorum as usize,
                is_strict: policy.strict || policy.quorum.is_some(),
                span: duration_ms(policy.least_span()),
            },
            history,
            agents,
            interval,
            period,
            verdicts,
        }))
    }
}
