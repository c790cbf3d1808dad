//! Reads the data of a monitor's charts: its history, histograms, regions and time by phase.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api_types::Time;
use api_types::history::History;
use api_types::incidents::{Incident, IncidentKind};
use http::StatusCode;
use model::MonitorId;
use pages::{Histogram, Percentile, Period, PhaseHistory, RegionHistory};
use rpc::v1::record::Kind;
use store::{EvidenceKey, History as _, Kept, StoreError};
use window::{Distribution, Level, Rollup};

use super::cache::Cache;
use super::client::{decode, encode};
use super::failure::Failure;
use super::visit::Visit;
use crate::api::sessions::{Aggregate, ByRegion, summary};
use crate::base::clock::unix_ms;
use crate::base::latencies::ParsedWindows;
use crate::record::Audience;
use crate::state::AppState;

/// Number of evidence batches read at a time.
const PAGE_SIZE: usize = 256;
/// Maximum age of the raw evidence that is read for the time by phase, in milliseconds. Hourly
/// rollups normally lag by at most two hours.
const MAX_EVIDENCE_MS: u64 = 3 * store::PIECE_MS;
/// The time by phase covers at most this much of the end of a period, in milliseconds.
const MAX_PHASES_MS: u64 = 31 * 24 * store::PIECE_MS;

pub(super) type ChartCache = Cache<Charts, 32>;

/// The data of one monitor over one range.
#[derive(Debug)]
pub(super) struct Charts {
    pub(super) history: History,
    pub(super) histograms: Vec<Histogram>,
    /// For each of [`Percentile::ALL`].
    regions: [Vec<RegionHistory>; Percentile::ALL.len()],
    pub(super) phases: PhaseHistory,
}

impl Charts {
    pub(super) fn regions(&self, percentile: Percentile) -> &[RegionHistory] {
        &self.regions[percentile as usize]
    }
}

/// Returns whether a history includes the latest rollups, so that the API reports the same figures.
pub(super) fn is_current(state: &AppState, history: &History) -> bool {
    history.as_of == state.evidence.rollups.as_of_ms().map(Time::from_unix_ms)
}

/// Returns the charts of a monitor that the key has been allowed to read.
pub(super) async fn load(
    visit: &Visit,
    monitor: &MonitorId,
    period: Period,
) -> Result<Arc<Charts>, Failure> {
    let record = &visit.state().features.record;
    let audience = Audience::of_key(visit.key.monitors.as_ref());
    let visible_from = record.visible_from(monitor, audience).await?;
    let key = format!("{monitor} {visible_from} {}", period.query());
    let is_short = period.to.0.duration_since(period.from.0).as_hours() < 3;
    let max_age = Duration::from_secs(if is_short { 10 } else { 60 });
    let cached = visit.web.charts.get(&key, max_age);
    if let Some(charts) = cached
        && !charts.history.points.is_empty()
        && is_current(visit.state(), &charts.history)
    {
        return Ok(charts);
    }
    let (mut history, rollups) = history(visit, monitor.as_str(), period).await?;
    let histograms = rollups.as_deref().map(histograms).unwrap_or_default();
    let regions = Percentile::ALL.map(|percentile| match &rollups {
        Some(rollups) => regions(rollups, percentile),
        None => Vec::new(),
    });
    let to = period.to.0;
    let oldest = unix_ms(to)
        .saturating_sub(MAX_PHASES_MS)
        .max(visible_from.next_multiple_of(store::PIECE_MS));
    let period = unix_ms(history.from.0).max(oldest)..unix_ms(to);
    history.total.phases = summary(&phases(visit.state(), monitor, period).await?).phases;
    let charts = Charts {
        phases: super::phases::load(visit.state(), monitor, &history, visible_from).await?,
        history,
        histograms,
        regions,
    };
    Ok(visit.web.charts.insert(&key, charts))
}

/// Returns the history of the monitor in an incident's evidence, and that of its regions. The incident's
/// page works without them.
pub(super) async fn around(
    visit: &Visit,
    incident: &Incident,
) -> Option<(History, Vec<RegionHistory>)> {
    let evidence = incident
        .evidence
        .as_ref()
        .filter(|_| incident.kind == IncidentKind::Availability)?;
    let period = Period::around(incident, telemetry::clock::wall().into());
    let (history, rollups) = history(visit, &encode(&evidence.monitor), period)
        .await
        .ok()?;
    Some((history, regions(rollups.as_deref()?, Percentile::P50)))
}

/// Returns a monitor's history, with the rollups from which it was made.
async fn history(
    visit: &Visit,
    monitor: &str,
    period: Period,
) -> Result<(History, Option<Arc<Aggregate>>), Failure> {
    let (from, to) = (period.from.0, period.to.0);
    let path = format!("/monitors/{monitor}/history?from={from}&to={to}");
    let step = period
        .step_seconds()
        .map(|step| format!("&step={}m", step / 60));
    let (api, preferred) = (
        visit.api.with(ByRegion),
        path.clone() + &step.unwrap_or_default(),
    );
    let mut response = match api.fetch(&preferred).await {
        // With a short retention, only a coarser step is available.
        Err(failure) if failure.status == StatusCode::BAD_REQUEST => api.fetch(&path).await?,
        result => result?,
    };
    let rollups = response.extensions_mut().remove::<Arc<Aggregate>>();
    Ok((decode(response).await?, rollups))
}

#[expect(
    clippy::cast_precision_loss,
    reason = "milliseconds are only for display"
)]
fn regions(rollups: &Aggregate, percentile: Percentile) -> Vec<RegionHistory> {
    let point = |(at, rollup): (&u64, &Rollup)| {
        let us = rollup.duration.quantile(percentile.quantile());
        let ms = us.map(|us| us as f64 / 1000.0);
        let results = rollup.results.iter();
        let failed = results.filter(|(result, _)| result.words().0 == "failed");
        let failed = failed.map(|(_, count)| count).sum();
        (Time::from_unix_ms(at * 1000), (ms, failed))
    };
    let regions = rollups.by_region.iter().flatten();
    let regions = regions.map(|(region, points)| RegionHistory {
        region: region.clone(),
        points: points.iter().map(point).collect(),
    });
    regions.collect()
}

fn histograms(rollups: &Aggregate) -> Vec<Histogram> {
    let midpoints = midpoints(&rollups.total.duration);
    let histograms = rollups.points.iter().map(|(at, rollup)| {
        let steps = rollup.duration.steps();
        let buckets = steps.filter_map(|(step, count)| Some((*midpoints.get(&step)?, count)));
        Histogram {
            at: Time::from_unix_ms(at * 1000),
            buckets: buckets.collect(),
        }
    });
    histograms.collect()
}

/// Returns the latency in microseconds that each non-empty bucket stands for, which is the quantile
/// of its last sample.
fn midpoints(distribution: &Distribution) -> BTreeMap<u16, u64> {
    let mut rank = 0;
    let midpoints = distribution.steps().filter_map(|(step, count)| {
        rank += count;
        let share = (rank as f64 - 0.5) / distribution.count() as f64;
        Some((step, distribution.quantile(share)?))
    });
    midpoints.collect()
}

/// Returns a rollup with the phase latencies of a period, in milliseconds since the Unix epoch.
///
/// Minute rollups have no phases, so the hours that are not rolled up yet are read from the latency
/// windows in the raw evidence.
async fn phases(
    state: &AppState,
    monitor: &MonitorId,
    period: std::ops::Range<u64>,
) -> Result<Rollup, StoreError> {
    let (store, level) = (&state.store, Level::Hour);
    let complete_until = state.evidence.rollups.complete_until();
    let mut total = Rollup::default();
    // A rollup counts if any part of its hour is in the period.
    let mut at = period.start / store::PIECE_MS * level.seconds();
    let rolled_up = complete_until.min(period.end / 1000);
    while at < rolled_up {
        let end = (at + 1).next_multiple_of(level.piece_seconds());
        let end = end.min(rolled_up.next_multiple_of(level.seconds()));
        for (_, mut rollup) in store.rollups(level, monitor, at, end).await? {
            rollup.duration = Distribution::default();
            total.merge(&rollup);
        }
        tokio::task::yield_now().await;
        at = end;
    }
    let from_ms = period.start.max(complete_until * 1000);
    let from_ms = from_ms.max(period.end.saturating_sub(MAX_EVIDENCE_MS));
    for hour in EvidenceKey::hour_of(from_ms)..=EvidenceKey::hour_of(period.end) {
        let mut after = 0;
        loop {
            let page = store.lane_evidence(hour, monitor.shard(), after, PAGE_SIZE);
            let page = page.await?;
            let Some(last) = page.last() else { break };
            after = last.key.position;
            let recent = page
                .iter()
                .filter(|it| (from_ms..=period.end).contains(&it.provenance.received_at_ms));
            recent.for_each(|batch| add_windows(&mut total, batch, monitor));
            tokio::task::yield_now().await;
        }
    }
    Ok(total)
}

fn add_windows(total: &mut Rollup, batch: &Kept, monitor: &MonitorId) {
    for (_, bytes) in &batch.records {
        if let Ok(Some(Kind::Window(window))) = rpc::decode_stored(&bytes[..]).map(|it| it.kind)
            && window.monitor_id == monitor.as_str()
        {
            ParsedWindows::parse(window).add_phases_to(total);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_bucket_has_the_latency_of_its_samples() {
        let mut rollup = Rollup::default();
        for us in [7, 7, 7, 90, 200_000, 200_000] {
            rollup.add_outcome(&model::Outcome::Ok, us);
        }
        let found: Vec<u64> = midpoints(&rollup.duration).into_values().collect();
        assert_eq!(found[..2], [7, 90]);
        assert!(
            found.len() == 3 && found[2].abs_diff(200_000) < 2000,
            "{found:?}"
        );
    }
}
