//! Counts the probes of each SLO and evaluates its error budget.
//!
//! The counts are derived from stored evidence and transitions instead of live results, so a restart
//! cannot lose or repeat a probe, and a period can be counted again.

mod alerts;
mod counter;
mod definition;
mod estimate;
mod periods;
mod recent_failures;
mod scan;
mod storage;
mod tally;
mod votes;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use alerting::SloAlerts;
use api_types::Time;
use api_types::slos::{BurnAlert, CheckedSlo, SloResult, SloStatus};
use parking_lot::Mutex;
use slo::{Alerts, Criteria, Month, Past, Series, Staleness, is_countable, staleness};
use store::{DynStore, EntryValue, Store as _, StoreError};
use verdict::Ms;

pub(crate) use counter::Counter;
use definition::{Definition, MonitorIndex};
use recent_failures::RecentFailures;
use storage::{Head, Watermark};
use votes::VoteHistory;

use crate::base::clock::unix_ms;
use crate::record::Record;
use crate::resources::Resources;
use crate::scheduling::request_budget::RequestBudgets;
use crate::status::access_histories::AccessHistories;
use crate::status::reader::StatusReader;
use crate::status::summaries::Summary;

/// Maximum number of monitors that a status names.
const MAX_LISTED_MONITORS: usize = 100;
/// Release 0.1.0 alerted the monitors that had a bad probe within this time.
const LEGACY_ALERT_MS: Ms = 6 * 3_600_000;

/// The components from which SLOs are calculated.
#[derive(Debug)]
pub(crate) struct Sources {
    pub(crate) store: DynStore,
    pub(crate) resources: Arc<Resources>,
    pub(crate) status: StatusReader,
    pub(crate) access: AccessHistories,
    pub(crate) record: Arc<Record>,
    pub(crate) budgets: Arc<RequestBudgets>,
}

impl Sources {
    /// Returns the summary of a monitor. A deleted monitor has had no verdict so far.
    fn summary(&self, monitor: &str) -> Summary {
        let row = self.status.summaries().get(monitor);
        row.map_or_else(|| Summary::unknown(Ms::MAX), |row| row.summary)
    }
}

/// The counts and alerts of all SLOs. [`Counter`] updates them.
#[derive(Debug)]
pub(crate) struct Slos {
    sources: Sources,
    state: Mutex<State>,
    alerts: Mutex<Option<SloAlerts>>,
}

#[derive(Debug)]
struct State {
    slos: BTreeMap<String, Tracked>,
    watermark: Watermark,
    /// The history from the store, until the counter takes it.
    stored_votes: VoteHistory,
    /// See [`storage::Stored::upgrades`]. The counter takes them too.
    upgrades: Vec<EntryValue>,
}

/// The state of one SLO.
#[derive(Debug, Default)]
struct Tracked {
    head: Head,
    past: Past,
    is_past_unstored: bool,
    series: Series,
    failures: RecentFailures,
    /// The selected monitors that exist, in name order.
    monitors: Arc<[String]>,
    pager: Alerts,
    alerts: Vec<BurnAlert>,
}

impl Tracked {
    fn new(mut head: Head) -> Self {
        let now = now_ms();
        // An incident from before an upgrade stays open until its monitors are seen to recover.
        let legacy = std::mem::take(&mut head.bad_monitors).into_iter();
        let legacy = legacy.filter(|(_, at)| now.saturating_sub(*at) <= LEGACY_ALERT_MS);
        let mut open = head.alerting.clone();
        open.extend(legacy.map(|(monitor, _)| (monitor, true)));
        Self {
            pager: Alerts::restore(open, head.recoveries.clone()),
            head,
            ..Self::default()
        }
    }

    /// Returns whether a recount is planned, or is about to be because of the defined `criteria`.
    fn is_counting_again(&self, criteria: Criteria) -> bool {
        let recorded = self.past.terms_before(u64::MAX);
        self.past.next_recount().is_some()
            || self.head.backfill.is_some()
            || recorded.is_some_and(|terms| terms.criteria != criteria)
    }

    fn selects(&self, monitor: &str) -> bool {
        let found = self
            .monitors
            .binary_search_by(|it| it.as_str().cmp(monitor));
        found.is_ok()
    }
}

impl Slos {
    /// Loads the stored counts.
    pub(crate) async fn load(sources: Sources) -> Result<Self, StoreError> {
        let stored = storage::load(&sources.store).await?;
        // Without SLOs, there is nothing to catch up on.
        let watermark = stored.watermark.filter(|_| !stored.slos.is_empty());
        let watermark = watermark.unwrap_or_else(|| Watermark {
            position: *sources.store.durable().borrow(),
            at: now_ms(),
        });
        let state = State {
            slos: stored.slos,
            watermark,
            stored_votes: stored.votes,
            upgrades: stored.upgrades,
        };
        Ok(Self {
            sources,
            state: Mutex::new(state),
            alerts: Mutex::default(),
        })
    }

    /// Returns the status of every SLO in name order, without burn-down series and reports.
    pub(crate) fn statuses(&self) -> Vec<CheckedSlo> {
        let definitions = definition::all(&self.sources.resources);
        let status = |(name, definition): (&String, _)| self.summarise(name, definition, None);
        definitions.iter().map(status).collect()
    }

    /// Like [`Self::statuses`], for the SLOs that select a monitor, and without stale budgets.
    pub(crate) fn of_monitor(&self, monitor: &str) -> Vec<SloStatus> {
        let mut definitions = definition::all(&self.sources.resources);
        let state = self.state.lock();
        definitions.retain(|name, _| state.slos.get(name).is_some_and(|it| it.selects(monitor)));
        drop(state);
        let status = |(name, definition): (&String, _)| self.summarise(name, definition, None);
        let all = definitions.iter().map(status);
        all.map(CheckedSlo::into_current).collect()
    }

    /// Returns the status of an SLO with its burn-down series and the report for `month`, which
    /// defaults to the current one. Returns `None` if the SLO does not exist.
    pub(crate) fn status(&self, name: &str, month: Option<Month>) -> Option<CheckedSlo> {
        let definition = Definition::of(self.sources.resources.snapshot().slos.get(name)?);
        let month = month.unwrap_or_else(|| Month::containing(now_ms() / 1000));
        Some(self.summarise(name, &definition, Some(month)))
    }

    /// Returns the result of each SLO that existed in `period` and selected `monitor` in it, in name
    /// order. The monitor may have been deleted since.
    pub(crate) fn results(&self, monitor: &str, period: &Range<Ms>) -> Vec<SloResult> {
        let time = period.start / 1000..period.end.div_ceil(1000);
        let now = now_ms() / 1000;
        let definitions = definition::all(&self.sources.resources);
        let state = self.state.lock();
        let mut results = Vec::new();
        for (name, definition) in &definitions {
            // The incarnation is the time of creation.
            if let Some(slo) = state.slos.get(name)
                && slo.head.incarnation == definition.incarnation
                && definition.incarnation < period.end
                && !period.is_empty()
                && slo.past.selected(monitor, &time)
            {
                results.push(
                    slo.past
                        .result(name, definition.objective, &slo.series, &time, now),
                );
            }
        }
        results
    }

    /// Plans to count a period again in each SLO that selected `monitor` in it, also in finished
    /// months. The plan is durable after the counter's next commit.
    fn count_again(&self, monitor: &str, period: &Range<Ms>) {
        let time = period.start / 1000..period.end.div_ceil(1000);
        for slo in self.state.lock().slos.values_mut() {
            if slo.past.selected(monitor, &time) {
                slo.past.count_again(time.clone(), now_ms() / 1000);
                slo.is_past_unstored = true;
            }
        }
    }

    /// Returns whether any SLO selects a monitor.
    pub(crate) fn selects(&self, monitor: &str) -> bool {
        let state = self.state.lock();
        state.slos.values().any(|slo| slo.selects(monitor))
    }

    /// Returns the strictest objective, in percent, of each monitor that an SLO selects.
    pub(crate) fn objectives_by_monitor(&self) -> BTreeMap<String, f64> {
        let mut objectives = BTreeMap::new();
        for (name, definition) in definition::all(&self.sources.resources) {
            let monitors = self
                .state
                .lock()
                .slos
                .get(&name)
                .map(|it| it.monitors.clone());
            for monitor in monitors.unwrap_or_default().iter() {
                let strictest: &mut f64 = objectives.entry(monitor.clone()).or_default();
                *strictest = strictest.max(definition.objective.percent);
            }
        }
        objectives
    }

    fn summarise(&self, name: &str, definition: &Definition, month: Option<Month>) -> CheckedSlo {
        let now = now_ms() / 1000;
        let (objective, rules) = (definition.objective, &definition.rules);
        let state = self.state.lock();
        // The counter may not have seen the latest definition yet.
        let tracked = state.slos.get(name);
        let tracked = tracked.filter(|slo| slo.head.incarnation == definition.incarnation);
        let empty = Tracked::default();
        let slo = tracked.unwrap_or(&empty);
        let mut status = SloStatus {
            name: name.to_owned(),
            objective: objective.percent,
            window_days: objective.window_days,
            latency_ms: rules.criteria.latency_ms,
            include_regional: rules.criteria.include_regional,
            as_of: Time::from_unix_ms(state.watermark.at),
            backfilling: tracked.is_none_or(|slo| slo.is_counting_again(rules.criteria)),
            changed_at: slo.head.changed_at.map(Time::from_unix_ms),
            figures: objective.window(&slo.series, now),
            burn_rates: slo::burn_rates(objective, &slo.series, now),
            alerts: slo.alerts.clone(),
            burn_down: month.map_or_else(Vec::new, |_| objective.burn_down(&slo.series, now)),
            report: month.map(|month| {
                let objective = slo
                    .past
                    .objective_before(month.seconds().end, objective, now);
                objective.report(&slo.series, month, now)
            }),
            ..SloStatus::default()
        };
        let is_current = tracked.is_some() && slo.head.rules == *rules;
        let monitors = is_current.then(|| Arc::clone(&slo.monitors));
        let by_counts = staleness(&slo.series, true, now);
        drop(state);
        let monitors = monitors.unwrap_or_else(|| {
            let index = MonitorIndex::new(
                self.sources.status.summaries(),
                [&definition.rules].into_iter(),
            );
            index.select(rules).into()
        });
        status.monitor_count = monitors.len();
        status.monitors = monitors.iter().take(MAX_LISTED_MONITORS).cloned().collect();
        let summaries = self.sources.status.summaries();
        let mut rows = monitors.iter().filter_map(|name| summaries.get(name));
        let is_challenged = |name: &str| {
            self.sources
                .access
                .read()
                .get(name)
                .is_some_and(|it| it.is_challenged(now_ms()))
        };
        let stale = if rows.any(|row| {
            is_countable(row.verdict(), row.monitor.is_paused) || is_challenged(&row.monitor.name)
        }) {
            by_counts
        } else {
            Some(Staleness::NoMonitor)
        };
        let mut checked = CheckedSlo::default();
        checked.observed_percent = status.figures.observed_percent();
        checked.month_observed_percent = status
            .report
            .as_ref()
            .and_then(|report| report.figures.observed_percent());
        (checked.status, checked.stale_reason) = (status, stale.map(|it| it.to_string()));
        checked
    }
}

fn now_ms() -> Ms {
    unix_ms(telemetry::clock::wall())
}
