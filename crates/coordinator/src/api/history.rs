//! The handlers that aggregate a monitor's past results.

mod hint;
mod params;
pub(super) mod subject;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use api_types::history::{
    History, HistoryCount, HistoryLatency, HistoryPhase, HistoryPoint, HistorySummary,
};
use api_types::{ObservedHistory, Time, ToolHistory};
use axum::Extension;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use jiff::tz::TimeZone;
use store::{DynStore, History as _};
use window::{Distribution, Level, QUANTILE_ERROR, Rollup};

use super::Shared;
use super::keys::Caller;
use super::monitors::parse_id;
use super::problem::{Id, Problem};
use super::query::{Query, invalid_parameter};
use crate::base::clock::unix_ms;
use crate::history::tools::ToolReader;
use crate::record::Audience;
use params::HistoryQuery;
use subject::Subject;

pub(super) async fn history(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Id(id): Id,
    by_region: Option<Extension<ByRegion>>,
    query: Result<Query, Problem>,
) -> Result<Response, Problem> {
    let subject = Subject::find(&state, &caller, parse_id(&id)?).await?;
    let subject = subject.ok_or_else(|| Problem::no_monitor(&id))?;
    let summary = |rollup, graded| HistorySummary {
        uptime: subject.grading.success(graded),
        ..summary(rollup)
    };
    let now = telemetry::clock::wall();
    let retention = &state.evidence.rollups.retention;
    let query = HistoryQuery::read(
        &query?,
        now,
        retention,
        state.evidence.rollups.complete_until(),
    )?;
    // A pass that ends while the rollups are read is not fully included.
    let as_of = state.evidence.rollups.as_of_ms().map(Time::from_unix_ms);
    let mut aggregate = Aggregate {
        by_region: by_region.map(|_| BTreeMap::new()),
        ..Aggregate::default()
    };
    for (level, part) in query.cover.clone() {
        aggregate
            .read(&state.store, &subject, &query, level, part)
            .await?;
    }
    let points = aggregate.points.iter().map(|(at, rollup)| HistoryPoint {
        at: Time::from_unix_ms(at * 1000),
        summary: summary(rollup, &aggregate.graded_points[at]),
    });
    let history = History {
        monitor: id,
        as_of,
        from: Time::from_unix_ms(query.range.start * 1000),
        to: Time::from_unix_ms(query.range.end * 1000),
        step_seconds: query.step,
        points: points.collect(),
        total: summary(&aggregate.total, &aggregate.graded_total),
        region: query.region.clone(),
        regions: std::mem::take(&mut aggregate.regions),
        percentile_error: QUANTILE_ERROR,
    };

    let period = query.range.start * 1000..query.range.end * 1000;
    let observed_percent = state
        .features
        .record
        .availability(
            &subject.id,
            [period],
            Audience::of_key(caller.monitors.as_ref()),
        )
        .await
        .ok()
        .map(|[availability]| availability.observed_percent);
    let body = ObservedHistory {
        hint: hint::missing_rollups(&query, &history),
        history,
        observed_percent,
    };
    Ok((Extension(Arc::new(aggregate)), axum::Json(body)).into_response())
}

pub(super) async fn tool_latency(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Id(id): Id,
    query: Query,
) -> Result<axum::Json<ToolHistory>, Problem> {
    let subject = Subject::find(&state, &caller, parse_id(&id)?).await?;
    let subject = subject.ok_or_else(|| Problem::no_monitor(&id))?;

    let now = unix_ms(telemetry::clock::wall());
    let (from, to) = query.period(&TimeZone::UTC)?;
    let to = to.map_or(now, unix_ms).min(now);
    let from = from.map_or(to.saturating_sub(store::PIECE_MS), unix_ms);
    if from >= to {
        return Err(invalid_parameter(
            "from",
            "must be in the past and earlier than `to`",
        ));
    }

    let reader = ToolReader {
        store: &state.store,
        monitor: &subject.id,
        visible_from: subject.visible_from,
        retention_hours: state.evidence.rollups.retention.evidence_hours,
    };
    let current = reader.read(from..to).await?;
    Ok(axum::Json(reader.compare(from..to, &current).await?))
}

/// The request extension with which the web UI asks for [`Aggregate::by_region`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct ByRegion;

/// The rollups that have been read so far, merged. The response has them as an extension, because
/// the web UI draws their histograms.
#[derive(Debug, Default)]
pub(crate) struct Aggregate {
    regions: BTreeSet<String>,
    /// Keyed by the start of the interval, in seconds since the Unix epoch.
    pub(crate) points: BTreeMap<u64, Rollup>,
    pub(crate) total: Rollup,
    /// The points and the total as they count towards probe success.
    graded_points: BTreeMap<u64, Rollup>,
    graded_total: Rollup,
    /// The points of each region.
    pub(crate) by_region: Option<BTreeMap<String, BTreeMap<u64, Rollup>>>,
}

impl Aggregate {
    /// Merges the rollups of one level within `part`. Yields to other tasks between store reads.
    async fn read(
        &mut self,
        store: &DynStore,
        subject: &Subject,
        query: &HistoryQuery,
        level: Level,
        part: Range<u64>,
    ) -> Result<(), Problem> {
        let now_ms = unix_ms(telemetry::clock::wall());
        let mut at = part.start;
        while at < part.end {
            let piece_ends = at - at % level.piece_seconds() + level.piece_seconds();
            let end = piece_ends.min(part.end);
            let mut periods = BTreeMap::<u64, Vec<Rollup>>::new();
            for (key, mut rollup) in store.rollups(level, &subject.id, at, end).await? {
                if key.begin * 1000 < subject.visible_from {
                    continue;
                }
                // Rollups from release 0.1.0 have the region as it was typed.
                let region = key.region.to_ascii_lowercase();
                let only = query.region.as_ref();
                let is_selected = only.is_none_or(|only| only.eq_ignore_ascii_case(&region));
                self.regions.insert(region.clone());
                if !is_selected {
                    continue;
                }
                if !query.phases {
                    rollup.phases.clear();
                }
                self.total.merge(&rollup);
                let begin = key.begin - key.begin % query.step;
                self.points.entry(begin).or_default().merge(&rollup);
                if let Some(regions) = &mut self.by_region {
                    let points = regions.entry(region).or_default();
                    points.entry(begin).or_default().merge(&rollup);
                }
                periods.entry(key.begin).or_default().push(rollup);
            }
            for (begin, regions) in periods {
                let period = begin * 1000..now_ms.min((begin + level.seconds()) * 1000);
                let point = self
                    .graded_points
                    .entry(begin - begin % query.step)
                    .or_default();
                for graded in subject.grading.grade(regions.iter(), &period) {
                    self.graded_total.merge(&graded);
                    point.merge(&graded);
                }
            }
            tokio::task::yield_now().await;
            at = end;
        }
        Ok(())
    }
}

pub(crate) fn summary(rollup: &Rollup) -> HistorySummary {
    let results = rollup.results.iter().map(|(result, count)| {
        let (outcome, reason) = result.words();
        HistoryCount {
            outcome: outcome.to_owned(),
            reason: (!reason.is_empty()).then(|| reason.to_owned()),
            count: *count,
        }
    });
    let phases = rollup
        .phases
        .iter()
        .filter_map(|((step, phase), distribution)| {
            Some(HistoryPhase {
                step: (*step).into(),
                phase: (*phase).into(),
                latency: latency(distribution)?,
            })
        });
    HistorySummary {
        uptime: rollup.uptime(),
        results: results.collect(),
        latency: latency(&rollup.duration),
        phases: phases.collect(),
    }
}

#[expect(
    clippy::cast_precision_loss,
    reason = "milliseconds are only for display"
)]
fn millis(us: u64) -> f64 {
    us as f64 / 1000.0
}

fn latency(distribution: &Distribution) -> Option<HistoryLatency> {
    Some(HistoryLatency {
        p50_ms: millis(distribution.quantile(0.5)?),
        p90_ms: millis(distribution.quantile(0.9)?),
        p95_ms: distribution.quantile(0.95).map(millis),
        p99_ms: millis(distribution.quantile(0.99)?),
        max_ms: millis(distribution.max_us()),
        mean_ms: millis(distribution.sum_us() / distribution.count().max(1)),
        samples: distribution.count(),
    })
}
